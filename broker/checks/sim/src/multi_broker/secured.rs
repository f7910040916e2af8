//! Turns on TLS, SASL, the authorizer and the audit log for a cluster that has not started yet.

use ringlane_reactor::Rng;
use ringlane_transport::SecurityProtocol;

use super::Brokers;
use crate::credentials::{CERTIFIED_NODES, KEYS, PLAIN, PORTS};

pub(super) const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";

/// How the listeners of a cluster are secured.
#[derive(Clone, Copy, Debug)]
pub(super) struct Security {
    /// For clients and replication.
    pub(super) brokers: SecurityProtocol,
    pub(super) controllers: SecurityProtocol,
    /// The SASL mechanism between nodes.
    pub(super) mechanism: &'static str,
    pub(super) tls_version: &'static str,
    pub(super) has_authorizer: bool,
}

impl Security {
    /// One seed in five is secured.
    pub(super) fn of_seed(seed: u64) -> Option<Self> {
        let mut rng = Rng::new(seed ^ 0x7365_6375_7265_6400);
        rng.one_in(5).then(|| Self {
            brokers: PORTS[rng.below(3) as usize].0,
            controllers: PORTS[rng.below(3) as usize].0,
            mechanism: if rng.one_in(4) { "SCRAM-SHA-256" } else { "PLAIN" },
            tls_version: if rng.one_in(4) { "TLSv1.2" } else { "TLSv1.3" },
            has_authorizer: !rng.one_in(4),
        })
    }

    /// The listeners keep their names, so the one called PLAINTEXT is secured, too.
    pub(super) fn apply(self, cluster: &mut Brokers) {
        tracing::info!(security = ?self, "securing the listeners");
        assert!(cluster.members.len() <= CERTIFIED_NODES, "the certificate names every broker");
        let Self { brokers, controllers, mechanism, tls_version, .. } = self;
        if let Some((_, port)) = PORTS.into_iter().find(|(protocol, _)| *protocol == brokers) {
            cluster.members.iter_mut().for_each(|member| member.address.set_port(port));
        }
        let mut set = |key: &str, value: &str| cluster.set(&format!("{key}={value}"));
        let protocols = format!("PLAINTEXT:{brokers},INTERNAL:{brokers},CONTROLLER:{controllers}");
        set("listener.security.protocol.map", &protocols);
        KEYS.node.iter().for_each(|(key, value)| set(key, value));
        set("ssl.client.auth", "required");
        set("ssl.enabled.protocols", tls_version);
        set("ssl.principal.mapping.rules", "RULE:CN=([a-z]+)/$1/");
        set("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256");
        set("sasl.mechanism.inter.broker.protocol", mechanism);
        set("sasl.mechanism.controller.protocol", mechanism);
        set("listener.name.internal.connections.max.reauth.ms", "3000");
        let (login, users) = ("username=node password=rose", "user_node=rose user_client=tulip");
        for listener in ["plaintext", "internal", "controller"] {
            let key = |mechanism| format!("listener.name.{listener}.{mechanism}.sasl.jaas.config");
            set(&key("plain"), &format!("{PLAIN} {login} {users};"));
            set(&key("scram-sha-256"), &format!("{SCRAM} {login};"));
        }
        set("super.users", "User:node");
        if self.has_authorizer {
            set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
            set("allow.everyone.if.no.acl.found", "true");
        }
    }
}

/// Turns the audit log on for one seed in two, with files small enough to be rotated.
pub(super) fn draw_audit_log(cluster: &mut Brokers) {
    if Rng::new(cluster.simulation.seed() ^ 0x6175_6469_7400_0000).one_in(2) {
        tracing::info!("enabling the audit log");
        cluster.set("ringlane.audit.log.file=/audit/log");
        cluster.set("ringlane.audit.log.max.bytes=4096");
        cluster.set("ringlane.audit.log.max.files=2");
    }
}
