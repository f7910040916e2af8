//! The controller reads settings as the brokers do.

use super::*;

#[test]
fn any_case_and_per_broker_values_count_from_level_2_on() {
    let brokers = [None, Some(BrokerId(1))].map(ConfigResource::Broker);
    for resource in brokers.into_iter().chain([ConfigResource::Topic("t".to_owned())]) {
        let mut cluster = Cluster::at_level_1(&[1, 2]);
        cluster.set(resource.clone(), "ringlane.durable", "False");
        cluster.set(resource, "unclean.leader.election.enable", " TRUE");
        let topic = cluster.0.topic("t").expect("it was created").clone();
        assert!(cluster.0.is_durable(&topic) && !cluster.0.allows_unclean_leader(&topic));
        cluster.apply(Extension::finalize(MetadataLevel::V2));
        assert!(!cluster.0.is_durable(&topic) && cluster.0.allows_unclean_leader(&topic));
    }
}

#[test]
fn unregistering_the_broker_with_the_highest_minimum_clears_the_elr() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.set(ConfigResource::Broker(Some(BrokerId(4))), "min.insync.replicas", "2");
    cluster.set_isr(&[1]);
    cluster.fence(4, true);
    assert_eq!(cluster.state().elr, ids(&[2]));
    cluster.apply(Command::UnregisterBroker { broker: BrokerId(4) });
    assert!(cluster.state().elr.is_empty());
}
