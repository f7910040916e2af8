//! What metadata level 5 changes. Below it, images must equal those of the releases without it.

use super::*;

#[test]
fn a_brokers_own_setting_enables_unclean_elections_only_if_all_live_brokers_have_it() {
    let (old, new) = (MetadataLevel::V4, MetadataLevel::V5);
    for (level, enabling, leader) in [
        (old, &[4][..], Some(2)),
        (new, &[4], None),
        (new, &[1, 2, 4], None),
        (new, &[2, 3], Some(2)),
    ] {
        let mut cluster = Cluster::leaderless();
        cluster.apply(Extension::finalize(level));
        cluster.fence(4, true);
        for broker in ids(enabling) {
            let resource = ConfigResource::Broker(Some(broker));
            cluster.set(resource, "unclean.leader.election.enable", "true");
        }
        cluster.report(2, Some((Some(0), 9)), true);
        cluster.report(3, Some((Some(0), 5)), true);
        assert_eq!(cluster.state().leader, leader.map(BrokerId), "{level} {enabling:?}");
    }
}

/// Broker 3 would truncate its log when its disk is back.
#[test]
fn a_stale_replica_needs_an_operator_while_a_directory_of_any_replica_is_missing() {
    for (level, leader) in [(MetadataLevel::V4, Some(BrokerId(2))), (MetadataLevel::V5, None)] {
        let mut cluster = Cluster::leaderless();
        cluster.apply(Extension::finalize(level));
        let (key, value) =
            (3i32.to_be_bytes().into(), RecordValue { version: 0, bytes: Vec::new() });
        let marker = RecordChange::put(RecordKind::MISSING_DIRECTORIES, key, value);
        cluster.apply(Extension::AlterRecords(vec![marker]));
        let ((broker, epoch), partitions) = (cluster.registered(1), vec![FIRST]);
        cluster.apply(Extension::ReportStaleReplicas(StaleReplicas { broker, epoch, partitions }));
        cluster.fence(1, false);
        cluster.report(1, Some((Some(0), 1)), true);
        cluster.report(2, Some((Some(0), 5)), true);
        cluster.report(3, Some((None, 0)), true);
        assert_eq!(cluster.state().leader, leader, "{level}");
        assert_eq!(cluster.elect_uncleanly(), Some(2));
    }
}
