//! Chains as company CAs issue them. The installed JDK confirms each verdict.

use crate::pki::{Pki, is_installed};
use crate::world::{ALLOW_RSA_CRATE, pair_at, run};

/// `root KEY [EXTENSIONS]` starts a chain. `sub` and `leaf` take `EXTENSIONS [SUBJECT] [KEY]` and
/// extend it, signing with the options in `$sign`. A `|` separates extensions. The chain is a
/// client's, or after `dial HOST` that of a server.
pub(crate) const FUNCTIONS: &str = r#"
make_key() {
    case $1 in
        RSA*) options="${1%:*} -pkeyopt rsa_keygen_bits:${1#*:}" ;;
        P-*) options="EC -pkeyopt group:$1" ;;
        *) options=$1 ;;
    esac
    openssl genpkey -algorithm $options -out $key; openssl pkey -in $key -pubout -out $key.pub
}
below() {
    depth=$((depth + 1)); key=${3:-P-256}-$depth$twin; [ -e $key ] || make_key ${3:-P-256}
    cp $key level$depth.key; echo "$1" | tr '|' '\n' > ext
    signer="-CA $last.crt -CAkey $last.key"; [ -n "$last" ] || signer="-key $key"
    last=level$depth
    openssl x509 -new -subj "${2:-/CN=Level $depth}" -force_pubkey $key.pub $signer $sign \
        -days ${days:-9} ${1:+-extfile ext} -out $last.crt
    cat $last.crt $row.chain > longer; mv longer $row.chain; sign=; days=
}
anchor() { mv $row.chain $row.trust; :> $row.chain; }
root() { last=; sub "$2" "" $1; anchor; }
pin() { cat $last.crt >> $row.trust; }
dial() { printf %s $1 > $row.host; }
sub() { below "basicConstraints=CA:TRUE|$1" "$2" $3; }
leaf() { below "$@"; cat $key $row.chain > $row.pem; }
start() { row=$1; depth=0; last=ca; sign=; cp ca.crt $row.trust; :> $row.chain; }
P=1.3.6.1.4.1.32473; POLICY=certificatePolicies=$P; SAN=subjectAltName
ONLY='nameConstraints=critical,permitted'; NOT='nameConstraints=critical,excluded'
EXPLICIT=policyConstraints=critical,requireExplicitPolicy:0
UPN='1.3.6.1.4.1.311.20.2.3;UTF8'
# Permits DNS:a.test, and has an empty IP entry.
BLANK=DER:3010a00e30088206612e7465737430028700
# Excludes O=Shop, written with a full-width S.
WIDE=DER:3019a1173015a4133011310f300d060355040a0c06efbcb3686f70
PSS='-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen'
"#;

const ACCEPTED: &[&str] = &[
    // Keys and signatures.
    "root P-256; sign=-sha512; leaf",
    "root P-384; sign=-sha512; leaf",
    "root P-384; sign=-sha224; leaf",
    "root P-521; sign=-sha256; leaf '' '' P-521",
    "root P-256; sign=-sha1; leaf",
    "root ED25519; leaf '' '' ED25519",
    "root RSA:2048; sign=$PSS:max; leaf",
    "root RSA:1024; sign=\"-sha384 $PSS:20\"; leaf",
    "root RSA:1024; sign=-sha1; leaf '' '' RSA:1024",
    "root RSA-PSS:1024; leaf '' '' RSA-PSS:1024",
    // Flags and usages.
    "leaf basicConstraints=critical,CA:TRUE",
    "leaf extendedKeyUsage=critical,anyExtendedKeyUsage",
    "sub extendedKeyUsage=serverAuth; leaf extendedKeyUsage=clientAuth",
    "leaf 'keyUsage=critical,digitalSignature|nsCertType=client'",
    "leaf $P.9=DER:0500",
    "leaf $SAN=critical,DNS:a.test /",
    "sub; leaf",
    "below basicConstraints=CA:TRUE,pathlen:1; sub; leaf basicConstraints=CA:TRUE",
    "below basicConstraints=CA:TRUE,pathlen:0 /CN=same; sub '' /CN=same; leaf",
    // The same CA, renewed with another spelling of its name.
    "root P-256; leaf; openssl req -x509 -key level1.key -subj '/CN=LEVEL  1' -out $row.trust",
    // An expired copy of the CA precedes the valid one.
    "sub; depth=0; last=ca; days=-1; sub; leaf",
    // Policies.
    "sub certificatePolicies=critical,2.5.29.32.0; leaf certificatePolicies=critical,$P.1",
    "sub \"$POLICY.1|$EXPLICIT\"; leaf $POLICY.1",
    "sub \"$POLICY.1|$EXPLICIT|policyMappings=critical,$P.1:$P.2\"; leaf $POLICY.2",
    "sub \"$POLICY.1|$EXPLICIT\"; sub certificatePolicies=2.5.29.32.0; leaf $POLICY.1",
    "sub policyConstraints=critical,requireExplicitPolicy:2; leaf",
    "sub inhibitAnyPolicy=critical,0; leaf",
    // Name constraints.
    "sub \"$ONLY;dirName:n|[n]|O=Shop\"; leaf '' /O=SHOP/CN=a",
    "sub \"$ONLY;DNS:a.test\"; leaf $SAN=DNS:b.a.test,IP:10.0.0.1 /CN=other",
    "sub \"$ONLY;DNS:a.test\"; leaf '' /CN=b.a.test",
    "sub \"$ONLY;email:a.test\"; leaf $SAN=email:b@a.test",
    "sub \"$ONLY;URI:a.test\"; leaf $SAN=URI:spiffe://a.test/app",
    "sub \"$ONLY;IP:10.0.0.0/255.0.0.0\"; leaf $SAN=IP:10.1.2.3",
    "root P-256 \"$ONLY;DNS:a.test\"; leaf '' /CN=alice",
    "sub \"$ONLY;DNS:a.test\"; leaf '' /CN=4711",
    // Constraints that Java ignores.
    "root P-256 \"$ONLY;DNS:a.test\"; leaf $SAN=DNS:b.a.test,DNS:localhost; dial localhost",
    "root P-256 nameConstraints=$BLANK; leaf $SAN=DNS:a.test",
    "sub \"$ONLY;otherName:$UPN:@a.test\"; pin; leaf \"$SAN=otherName:$UPN:b@a.test\"",
    "sub nameConstraints=$BLANK; leaf $SAN=DNS:b.test",
];

/// With a part of the error.
const REFUSED: &[(&str, &str)] = &[
    ("root RSA:1024; sign=-md5; leaf", "unsupported signature algorithm"),
    ("root RSA:768; leaf", "CN=Level 1, which has an unsupported key"),
    (
        "root P-521; cp $row.trust t; start $row; twin=b; root P-521; leaf; mv t $row.trust",
        "trusted CA",
    ),
    (
        "root RSA:1024; cp $row.trust t; start $row; twin=b; root RSA:1024; sign=$PSS:max; leaf
         mv t $row.trust",
        "trusted CA",
    ),
    ("leaf $P.9=critical,DER:0500", "critical extension"),
    ("sub $P.9=critical,DER:0500; leaf", "critical extension"),
    ("leaf crlDistributionPoints=critical,URI:http://a.test", "critical extension"),
    ("leaf keyUsage=keyEncipherment", "digitalSignature"),
    ("leaf extendedKeyUsage=serverAuth", "client authentication"),
    ("leaf nsCertType=server", "nsCertType"),
    ("leaf $SAN=DNS:a.test /", "empty subject"),
    ("below basicConstraints=CA:FALSE; leaf", "may not sign"),
    ("below $SAN=DNS:a.test; leaf", "may not sign"),
    ("below; leaf", "may not sign"),
    ("sub keyUsage=digitalSignature; leaf", "may not sign"),
    ("below basicConstraints=CA:TRUE,pathlen:0; sub; leaf", "pathlen"),
    ("days=-1; sub; leaf", "which expired"),
    ("sub \"$POLICY.1|$EXPLICIT\"; leaf $POLICY.2", "requires a policy"),
    ("sub \"$POLICY.1|$EXPLICIT\"; leaf", "requires a policy"),
    ("sub policyConstraints=critical,requireExplicitPolicy:1; leaf", "requires a policy"),
    ("sub \"$POLICY.1|$EXPLICIT|policyMappings=$P.1:$P.2\"; leaf $POLICY.1", "requires a policy"),
    (
        "sub \"$POLICY.1|$EXPLICIT,inhibitPolicyMapping:0\"
         sub \"$POLICY.1|policyMappings=$P.1:$P.2\"; leaf $POLICY.2",
        "requires a policy",
    ),
    (
        "sub \"$POLICY.1|$EXPLICIT|inhibitAnyPolicy=critical,0\"
         leaf certificatePolicies=2.5.29.32.0",
        "requires a policy",
    ),
    (
        "leaf \"certificatePolicies=critical,@p|[p]|policyIdentifier=$P.1|CPS=http://a.test\"",
        "qualifiers",
    ),
    ("sub \"$ONLY;dirName:n|[n]|O=Shop\"; leaf '' /O=Other/CN=a", "name constraints"),
    ("sub \"$NOT;dirName:n|[n]|O=Shop\"; leaf '' /O=shop/CN=a", "name constraints"),
    ("sub \"$ONLY;dirName:n|[n]|O=Shop\"; sub; leaf '' /O=Shop/CN=a", "name constraints"),
    ("sub \"$ONLY;DNS:a.test\"; leaf $SAN=DNS:a.test,DNS:ba.test", "name constraints"),
    ("sub \"$ONLY;DNS:a.test\"; leaf '' /CN=b.test", "name constraints"),
    ("sub \"$ONLY;DNS:a.test\"; sub \"$ONLY;DNS:b.test\"; leaf $SAN=DNS:b.test", "constraints"),
    ("sub \"$NOT;DNS:a.test\"; leaf $SAN=DNS:b.A.test", "name constraints"),
    ("sub \"$ONLY;email:a.test\"; leaf '' /CN=a/emailAddress=a@b.test", "name constraints"),
    ("sub \"$ONLY;URI:a.test\"; leaf $SAN=URI:spiffe://b.a.test/app", "name constraints"),
    ("sub \"$ONLY;IP:10.0.0.0/255.0.0.0\"; leaf $SAN=IP:11.1.2.3", "name constraints"),
    ("sub \"$ONLY;IP:10.0.0.0/255.0.0.0\"; leaf '' /CN=11.1", "name constraints"),
    ("sub nameConstraints=critical,$BLANK; leaf $SAN=DNS:a.test", "name constraints"),
    ("sub \"$NOT;URI:spiffe://a.test\"; leaf $SAN=URI:spiffe://a.test/app", "name constraints"),
    ("sub \"$NOT;DNS:a.test.\"; leaf $SAN=DNS:b.a.test.", "name constraints"),
    ("sub \"$ONLY;DNS:a.test\"; leaf '' /CN=b.test+CN=b.a.test", "name constraints"),
    ("sub nameConstraints=critical,$WIDE; leaf '' /O=Shop/CN=a", "name constraints"),
    ("leaf nsCertType=DER:0303004000", "nsCertType"),
    ("leaf $SAN=DNS:xn--*.a.test; dial xn--bcher-kva.a.test", "host name"),
];

/// The result of a handshake with a chain, and Java's.
pub(crate) type Verdict = (Result<(), String>, Result<(), String>);

/// Both sides disable the algorithms in `disabled`, and otherwise have Java's defaults. Returns
/// `None` if the test is skipped.
pub(crate) fn verdicts(scripts: &[&str], disabled: &'static str) -> Option<Vec<Verdict>> {
    // `java` compiles the source that it is given, which a JRE cannot.
    let (pki, count) = (Pki::new().filter(|_| is_installed("javac"))?, scripts.len());
    for (index, script) in scripts.iter().enumerate() {
        pki.run(&format!("{FUNCTIONS}start row{index}; {script}"));
    }
    let names: String = (0..count).map(|index| format!(" row{index}")).collect();
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tls/Verdicts.java");
    let options = "-XX:TieredStopAtLevel=1 --add-exports java.base/sun.security.util=ALL-UNNAMED";
    let java = pki.run(&format!("java {options} '-Ddisabled={disabled}' '{source}'{names}"));
    assert_eq!(java.lines().count(), count, "{java}");
    let host = |index| std::fs::read_to_string(pki.0.join(format!("row{index}.host"))).ok();
    let hosts: Vec<_> = (0..count).map(host).collect();
    let ours = run(&pki, async move |reactor| {
        let mut results = Vec::new();
        for (index, host) in hosts.iter().enumerate() {
            let presenting = format!("keystore.location=/row{index}.pem;{ALLOW_RSA_CRATE}");
            let checking = format!(
                "keystore.location=/node.pem;client.auth=required;\
                 truststore.location=/row{index}.trust;ringlane.ssl.disabled.algorithms={disabled};\
                 ringlane.ssl.strict.name.constraints=false"
            );
            let connected = match host {
                Some(host) => pair_at(&reactor, host, &presenting, &checking).await,
                None => pair_at(&reactor, "localhost", &checking, &presenting).await,
            };
            results.push(connected.map(drop));
        }
        results
    });
    let java = java.lines().map(|line| if line == "trusted" { Ok(()) } else { Err(line.into()) });
    Some(ours.into_iter().zip(java).collect())
}

#[test]
fn what_java_accepts_is_accepted() {
    let Some(verdicts) = verdicts(ACCEPTED, "") else { return };
    let all = ACCEPTED.iter().zip(verdicts);
    let wrong: Vec<_> = all.filter(|(_, verdict)| *verdict != (Ok(()), Ok(()))).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

fn assert_refused(rows: &[(&str, &str)], disabled: &'static str) {
    let scripts: Vec<_> = rows.iter().map(|(script, _)| *script).collect();
    let Some(verdicts) = verdicts(&scripts, disabled) else { return };
    let all = rows.iter().zip(verdicts);
    let is_right = |cause: &str, (ours, java): &Verdict| {
        java.is_err() && ours.as_ref().is_err_and(|error| error.contains(cause))
    };
    let wrong: Vec<_> = all.filter(|(row, verdict)| !is_right(row.1, verdict)).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn what_java_refuses_is_refused() {
    assert_refused(REFUSED, "");
}

#[test]
fn a_disabled_algorithm_is_refused_anywhere_in_a_chain() {
    let rows = [
        ("leaf '' '' RSA:1024", "has an RSA key of 1024 bits"),
        ("sub '' '' RSA:1024; leaf", "CN=Level 1, which has an RSA key"),
        ("root RSA:1024; leaf", "CN=Level 1, which has an RSA key"),
        ("sign=-sha1; leaf", "SHA1withECDSA"),
        ("sign=-sha1; sub; leaf", "CN=Level 1, which has a signature"),
    ];
    assert_refused(&rows, "SHA1, RSA keySize < 2048");
}
