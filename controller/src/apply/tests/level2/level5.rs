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

/// Broker 1 may only have started without its disk, and would truncate its log when that is back.
#[test]
fn a_stale_replica_needs_an_operator_if_another_one_is_lost() {
    for (level, leader) in [(MetadataLevel::V4, Some(BrokerId(2))), (MetadataLevel::V5, None)] {
        for order in [["stale", "lost"], ["lost", "stale"], ["released", "stale"]] {
            let mut cluster = Cluster::new(&[1, 2]);
            cluster.apply(Extension::finalize(level));
            cluster.set(ConfigResource::Broker(None), "min.insync.replicas", "2");
            [2, 1].into_iter().for_each(|broker| cluster.fence(broker, true));
            for report in order {
                let (broker, epoch) = cluster.registered(if report == "stale" { 2 } else { 1 });
                let partitions = vec![FIRST];
                cluster.apply(match report {
                    "lost" => Command::ReportLostReplicas { broker, epoch, partitions }.into(),
                    "released" => {
                        let release = crate::ReplicaRelease { broker, epoch, partitions };
                        Extension::ReleaseReplicas(release).into()
                    }
                    _ => {
                        let stale = StaleReplicas { broker, epoch, partitions };
                        Proposal::from(Extension::ReportStaleReplicas(stale))
                    }
                });
            }
            [1, 2].into_iter().for_each(|broker| cluster.fence(broker, false));
            cluster.report(1, Some((None, 0)), true);
            cluster.report(2, Some((Some(0), 5)), true);
            assert_eq!(cluster.state().leader, leader, "{level} {order:?}");
            assert_eq!(cluster.elect_uncleanly(), Some(2));
        }
    }
}
