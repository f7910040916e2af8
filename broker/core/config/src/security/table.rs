//! The security settings. Their values stay text, because a listener may override them and because
//! clients' properties go through the same parsers.

use ringlane_sasl::oauth::strimzi;

use crate::table::Setting;
use crate::value::Type;
use Allowed::{AtLeast, Boolean, Class, KafkaClass, List, OneOf, OwnPrincipals, Principals, Text};

/// The values that a setting takes.
#[derive(Clone, Copy, Debug)]
pub(super) enum Allowed {
    /// Checked by the code that uses it.
    Text,
    /// Like `Text`, comma-separated.
    List,
    Boolean,
    AtLeast(i64),
    /// One of these words, in any case.
    OneOf(&'static [&'static str]),
    /// One of these Java classes, whose behaviour is built in.
    Class(&'static [&'static str]),
    /// One of Kafka's standard SASL classes.
    KafkaClass,
    /// `TYPE:NAME`, separated by semicolons.
    Principals,
    /// The same, where a comma between two of them is refused. Kafka takes that for one name.
    OwnPrincipals,
}

/// A row of [`SECURITY_SETTINGS`].
#[derive(Clone, Copy, Debug)]
pub struct SecuritySetting {
    /// Its name, type and meaning.
    pub setting: Setting,
    /// The value that applies if it is unset. Empty if there is none.
    pub default: &'static str,
    pub(super) allowed: Allowed,
}

impl Allowed {
    const fn kind(self) -> Type {
        match self {
            List => Type::List,
            Boolean => Type::Boolean,
            AtLeast(_) => Type::Long,
            Text | OneOf(_) | Class(_) | KafkaClass | Principals | OwnPrincipals => Type::String,
        }
    }
}

pub(crate) const AUTHORIZERS: &[&str] = &[
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
];
const STORE_TYPES: &[&str] = &["JKS", "PKCS12", "PEM", "JCEKS"];
const PRINCIPAL_BUILDER: &str =
    "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";
const ENGINE_FACTORY: &str = "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory";

macro_rules! rows {
    ($($name:literal = $default:literal, $allowed:expr, $doc:literal;)+) => {
        &[$(SecuritySetting {
            setting: Setting { name: $name, doc: $doc, kind: $allowed.kind(), dynamic: false },
            default: $default,
            allowed: $allowed,
        },)+]
    };
}

/// Every security setting, under its name without a listener's prefix.
pub const SECURITY_SETTINGS: &[SecuritySetting] = rows! {
    "ssl.keystore.location" = "", Text,
        "The file with this node's private key and certificate chain: PEM, PKCS#12 or JKS.";
    "ssl.keystore.type" = "JKS", OneOf(STORE_TYPES),
        "JKS, PKCS12, PEM or JCEKS. The file's content takes precedence.";
    "ssl.keystore.password" = "", Text, "The password of a PKCS#12 or JKS key store.";
    "ssl.key.password" = "", Text, "The password of the private key, if it has its own.";
    "ssl.keystore.key" = "", Text, "The private key as PEM text, instead of a file.";
    "ssl.keystore.certificate.chain" = "", Text,
        "The certificate chain of ssl.keystore.key as PEM text.";
    "ssl.truststore.location" = "", Text,
        "The file with the trusted CA certificates: PEM, PKCS#12 or JKS. If unset: the file that \
         -Djavax.net.ssl.trustStore names in KAFKA_OPTS, or else the system's CAs.";
    "ssl.truststore.type" = "JKS", OneOf(STORE_TYPES),
        "JKS, PKCS12, PEM or JCEKS. The file's content takes precedence.";
    "ssl.truststore.password" = "", Text, "The password of a PKCS#12 or JKS trust store.";
    "ssl.truststore.certificates" = "", Text,
        "The trusted CA certificates as PEM text, instead of a file.";
    "ssl.client.auth" = "none", OneOf(&["none", "requested", "required"]),
        "Whether clients present a certificate: none, requested or required. For a SASL_SSL \
         listener, set it with the listener's prefix.";
    "ssl.principal.mapping.rules" = "DEFAULT", Text,
        "Rules that map a certificate's distinguished name to a user name (KIP-371).";
    "ssl.enabled.protocols" = "TLSv1.2,TLSv1.3", List, "The TLS versions that are accepted.";
    "ssl.protocol" = "TLSv1.3", Text, "The highest TLS version to use.";
    "ssl.cipher.suites" = "", List, "The cipher suites, by IANA name. Empty allows all supported.";
    "ssl.endpoint.identification.algorithm" = "https", OneOf(&["https"]),
        "https checks another node's host name against its certificate. Empty disables the check.";
    "ssl.allow.dn.changes" = "", Boolean,
        "Accept a renewed certificate with a different distinguished name. If unset: yes, unless \
         that changes this node's principal for an authorizer.";
    "ssl.allow.san.changes" = "true", Boolean,
        "Accept a renewed certificate that lacks some of the old subject alternative names.";
    "ssl.engine.factory.class" = "", Class(&[ENGINE_FACTORY]), "Only Kafka's default is supported.";
    "ringlane.ssl.disabled.algorithms" = "SHA1", List,
        "Key and signature algorithms rejected in a peer's chain, as in Java's \
         jdk.certpath.disabledAlgorithms: SHA1, RSA keySize < 2048. Empty rejects none.";
    "ringlane.ssl.strict.name.constraints" = "", Boolean,
        "Apply the name constraints that Java ignores, such as those of a CA in the trust store. \
         If unset: those of their entries that can be evaluated.";
    "ringlane.ssl.allow.rsa.crate" = "false", Boolean,
        "Allow an RSA key that is not 2048, 3072 or 4096 bits, or has a small exponent. It signs \
         with the rsa crate, whose timing may leak the key.";
    "ringlane.ssl.reload.interval.ms" = "5000", AtLeast(1),
        "Time between checks for renewed key stores and trust stores.";

    "sasl.enabled.mechanisms" = "GSSAPI", List,
        "The mechanisms of SASL listeners: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, \
         GSSAPI.";
    "sasl.jaas.config" = "", Text,
        "A mechanism's login module and options. Prefix it with listener.name.NAME.MECHANISM.";
    "ringlane.sasl.jaas.file" = "", Text,
        "A JAAS file with a KafkaServer section. If unset: the file that \
         -Djava.security.auth.login.config names in KAFKA_OPTS.";
    "ringlane.sasl.scram.initial.users" = "", Text,
        "Comma-separated SCRAM users to create once, each as \
         SCRAM-SHA-512=[name=NAME,password=PASSWORD].";
    "sasl.mechanism.inter.broker.protocol" = "GSSAPI", Text,
        "The mechanism with which this node logs in to brokers.";
    "sasl.mechanism.controller.protocol" = "GSSAPI", Text,
        "The mechanism with which this node logs in to controllers.";
    "sasl.server.max.receive.size" = "524288", AtLeast(1),
        "Maximum size of a request before login.";
    "ringlane.security.login.timeout.ms" = "", AtLeast(1),
        "Timeout for a new connection's TLS handshake and SASL login, and for its PROXY header. If \
         unset: connections.max.idle.ms, and 10 s for the header.";
    "ringlane.proxy.protocol.trusted.addresses" = "", List,
        "The addresses and CIDR networks of proxies, whose connections must begin with a PROXY \
         header. Prefix it with listener.name.NAME.";
    "connections.max.reauth.ms" = "0", AtLeast(0),
        "Time after which a SASL client must authenticate again (KIP-368). 0 means never.";
    "connection.failed.authentication.delay.ms" = "100", AtLeast(0),
        "Delay before a failed login gets its response.";
    "sasl.server.callback.handler.class" = "", KafkaClass,
        "Only Kafka's classes and Strimzi's OAuth handlers are supported.";
    "sasl.client.callback.handler.class" = "", KafkaClass, "Only Kafka's classes are supported.";
    "sasl.login.callback.handler.class" = "", KafkaClass,
        "Only Kafka's classes and Strimzi's OAuth handlers are supported.";
    "sasl.login.class" = "", KafkaClass, "Only Kafka's classes are supported.";
    "sasl.kerberos.service.name" = "", Text, "The first part of the brokers' Kerberos principal.";
    "sasl.kerberos.principal.to.local.rules" = "DEFAULT", List,
        "Rules that map a Kerberos principal to a user name.";

    "sasl.oauthbearer.jwks.endpoint.url" = "", Text, "The URL of the keys that sign tokens.";
    "sasl.oauthbearer.jwks.endpoint.refresh.ms" = "3600000", AtLeast(1),
        "Time between fetches of the signing keys.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms" = "100", AtLeast(0),
        "Initial wait after a failed fetch of the signing keys.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms" = "10000", AtLeast(0),
        "Maximum wait after a failed fetch of the signing keys.";
    "sasl.oauthbearer.expected.issuer" = "", Text, "The required iss claim of a token.";
    "sasl.oauthbearer.expected.audience" = "", List,
        "A token's aud claim must contain one of these.";
    "sasl.oauthbearer.allow.unverified.issuer" = "false", Boolean,
        "Allow sasl.oauthbearer.expected.issuer to be unset.";
    "sasl.oauthbearer.allow.unverified.audience" = "false", Boolean,
        "Allow sasl.oauthbearer.expected.audience to be unset.";
    "sasl.oauthbearer.clock.skew.seconds" = "30", AtLeast(0),
        "Tolerated difference between this host's clock and the issuer's.";
    "sasl.oauthbearer.sub.claim.name" = "sub", Text, "The claim that holds the user name.";
    "sasl.oauthbearer.token.endpoint.url" = "", Text, "The URL where this node gets its own token.";
    "sasl.oauthbearer.client.credentials.client.id" = "", Text,
        "This node's client id at the token endpoint.";
    "sasl.oauthbearer.client.credentials.client.secret" = "", Text,
        "This node's client secret at the token endpoint.";
    "sasl.oauthbearer.scope" = "", Text, "The scope that this node requests for its token.";
    "sasl.oauthbearer.header.urlencode" = "false", Boolean,
        "URL-encode the client id and secret for the token endpoint.";
    "sasl.oauthbearer.jwt.retriever.class" = "", KafkaClass, "Only Kafka's classes are supported.";
    "sasl.oauthbearer.jwt.validator.class" = "", KafkaClass, "Only Kafka's classes are supported.";
    "ringlane.sasl.oauthbearer.proxy.url" = "", Text,
        "The proxy for identity providers, as http://USER:PASSWORD@HOST:PORT with optional \
         credentials. If unset: -Dhttps.proxyHost or -Dhttp.proxyHost in KAFKA_OPTS.";
    "sasl.login.connect.timeout.ms" = "", AtLeast(1), "Timeout for connecting to the issuer.";
    "sasl.login.read.timeout.ms" = "", AtLeast(1), "Timeout for the issuer's response.";

    "delegation.token.secret.key" = "", Text,
        "The key that signs delegation tokens, the same on all nodes. Empty disables tokens.";
    "delegation.token.max.lifetime.ms" = "604800000", AtLeast(1),
        "Age after which a delegation token cannot be renewed.";
    "delegation.token.expiry.time.ms" = "86400000", AtLeast(1),
        "How long a delegation token is valid without renewal.";
    "delegation.token.expiry.check.interval.ms" = "3600000", AtLeast(1),
        "Time between removals of expired delegation tokens.";

    "authorizer.class.name" = "", Class(AUTHORIZERS),
        "Set to org.apache.kafka.metadata.authorizer.StandardAuthorizer to enforce ACLs. While \
         the cluster has ACLs, a node without it starts only if it is set to an empty value.";
    "super.users" = "", Principals,
        "Principals that may do everything, separated by semicolons: User:admin;User:node.";
    "allow.everyone.if.no.acl.found" = "false", Boolean,
        "Allow every operation on a resource that has no ACL.";
    "ringlane.metrics.allowed.users" = "", OwnPrincipals,
        "With an authorizer: principals, separated by semicolons, who get the metrics that name \
         topics, groups and users without having Describe on the cluster. User:* includes \
         scrapers without a login.";
    "principal.builder.class" = "", Class(&[PRINCIPAL_BUILDER, strimzi::PRINCIPAL_BUILDER]),
        "Only Kafka's default and Strimzi's OAuth builder are supported.";
    "ringlane.remote.access.key.id" = "", Text,
        "The access key id of the remote store. Takes precedence over AWS_ACCESS_KEY_ID.";
    "ringlane.remote.secret.access.key" = "", Text, "The secret of that access key.";
    "ringlane.remote.encryption.customer.secret" = "", Text,
        "The key for ringlane.remote.encryption=sse-c: 32 bytes in Base64.";
    "ringlane.remote.proxy.url" = "", Text,
        "The HTTP proxy for S3 and STS: http://HOST:PORT or http://USER:PASSWORD@HOST:PORT.";
    "ringlane.remote.proxy.bypass" = "", List,
        "Domains, addresses and CIDR blocks that are reached without that proxy, as in NO_PROXY.";
    "ringlane.audit.log.file" = "", Text, "The file of the audit log. Empty disables it.";
    "ringlane.audit.log.max.bytes" = "104857600", AtLeast(4096),
        "Size at which the audit log is rotated.";
    "ringlane.audit.log.max.files" = "10", AtLeast(1), "Number of rotated audit logs to retain.";
};
