//! A cluster with TLS and SASL fails over, replays from its seed, and keeps out an impostor.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_transport::SecurityProtocol;

use super::{all, assert_equal_replicas, create, leader_and_follower, put};
use crate::credentials::{KEYS, PORTS};
use crate::multi_broker::Brokers;
use crate::multi_broker::secured::Security;

fn serving(protocol: SecurityProtocol) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(1), 3);
    let security = Security {
        brokers: protocol,
        controllers: protocol,
        mechanism: "PLAIN",
        tls_version: "TLSv1.3",
        has_authorizer: true,
    };
    security.apply(&mut brokers);
    brokers.start();
    create(&mut brokers, 3);
    brokers
}

#[test]
fn a_secured_failover_loses_nothing_and_replays() {
    let run = |protocol| {
        let mut brokers = serving(protocol);
        put(&mut brokers, "before");
        let (leader, _) = leader_and_follower(&mut brokers);
        brokers.crash(leader, CrashKind::Process);
        put(&mut brokers, "after");
        brokers.start();
        assert_eq!(all(&mut brokers), ["before", "after"], "{protocol}");
        let hash = brokers.simulation.trace_hash();
        assert_equal_replicas(brokers);
        hash
    };
    for (protocol, _) in PORTS {
        assert_eq!(run(protocol), run(protocol), "{protocol}");
    }
}

#[test]
fn a_node_whose_certificate_lacks_its_host_name_gets_no_metadata() {
    let mut brokers = serving(SecurityProtocol::SaslSsl);
    brokers.stop([3]);
    KEYS.client.iter().for_each(|(key, value)| brokers.set(&format!("{key}={value}")));
    brokers.boot(3);
    brokers.simulation.run_for(Duration::from_secs(5));
    assert!(!brokers.member(3).is_ready());
    put(&mut brokers, "the others go on");
}
