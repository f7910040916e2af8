//! Clients saturate one broker. Whatever other nodes need of it goes on.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_transport::SecurityProtocol;

use super::{create, describe_quorum, put_once};
use crate::client::PartitionDescription;
use crate::multi_broker::Brokers;
use crate::multi_broker::operator::lead_everything;
use crate::multi_broker::secured::Security;

/// No step for a client runs during a test.
const FOR_EVER: Duration = Duration::from_secs(3600);

/// Returns a cluster and its active controller.
fn serving(protocol: SecurityProtocol) -> (Brokers, i32) {
    let mut brokers = Brokers::new(Options::seed(1), 3);
    if protocol != SecurityProtocol::Plaintext {
        let (mechanism, tls_version, has_authorizer) = ("PLAIN", "TLSv1.3", true);
        Security {
            brokers: protocol,
            controllers: protocol,
            mechanism,
            tls_version,
            has_authorizer,
        }
        .apply(&mut brokers);
    }
    brokers.start();
    create(&mut brokers, 3);
    let active = brokers.client(async |mut client| describe_quorum(&mut client).await.active);
    (brokers, active)
}

fn partitions(brokers: &mut Brokers, node: i32) -> Vec<PartitionDescription> {
    brokers.client_of(node, async |mut client| client.partitions().await).expect("a response")
}

#[test]
fn a_saturated_controller_fences_nobody_and_goes_on_following() {
    let (mut brokers, busy) = serving(SecurityProtocol::Plaintext);
    let idle = busy % 3 + 1;
    lead_everything(&mut brokers, idle);
    let before = brokers.wait_in_sync();
    brokers.set_crowd(busy, FOR_EVER);
    brokers.simulation.run_for(Duration::from_secs(40));
    let began = brokers.simulation.now();
    brokers.client_of(idle, async |mut client| put_once(&mut client, "beside the crowd").await);
    assert!(brokers.simulation.now() < began + Duration::from_secs(1));
    assert_eq!(partitions(&mut brokers, idle), before);
}

#[test]
fn a_broker_rejoins_the_isr_of_a_saturated_leader() {
    for protocol in [SecurityProtocol::Plaintext, SecurityProtocol::SaslSsl] {
        let (mut brokers, busy) = serving(protocol);
        let (restarted, idle) = (busy % 3 + 1, (busy + 1) % 3 + 1);
        lead_everything(&mut brokers, busy);
        let before = brokers.wait_in_sync();
        brokers.set_crowd(busy, FOR_EVER);
        brokers.crash(restarted, CrashKind::Process);
        brokers.simulation.run_for(Duration::from_secs(15));
        assert!(!partitions(&mut brokers, idle)[0].is_whole(), "{protocol}");
        brokers.boot(restarted);
        brokers.simulation.run_for(Duration::from_secs(10));
        let after = partitions(&mut brokers, idle).remove(0);
        assert!(after.is_whole() && after.leader == before[0].leader, "{protocol}: {after:?}");
    }
}

#[test]
fn a_saturated_broker_hands_its_partitions_over_when_it_stops() {
    let (mut brokers, busy) = serving(SecurityProtocol::Plaintext);
    lead_everything(&mut brokers, busy);
    brokers.set_crowd(busy, FOR_EVER);
    brokers.simulation.stop(brokers.member(busy).host);
    brokers.simulation.run_for(Duration::from_secs(2));
    let leader = partitions(&mut brokers, busy % 3 + 1)[0].leader;
    assert!(leader.is_some_and(|leader| leader != busy), "{leader:?}");
}
