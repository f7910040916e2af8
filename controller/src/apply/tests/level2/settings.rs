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

#[test]
fn a_dedicated_controller_has_settings_from_level_10_on() {
    let (controller, key) = (BrokerId(3000), "max.connections");
    for (level, is_stored) in [(MetadataLevel::V9, false), (MetadataLevel::V10, true)] {
        let mut cluster = Cluster::new(&[1]);
        cluster.apply(Extension::finalize(level));
        let value = crate::RecordValue { version: 1, bytes: Vec::new() };
        let id = controller.0.to_be_bytes().to_vec();
        let features = crate::RecordChange::put(crate::RecordKind::NODE_FEATURES, id, value);
        cluster.apply(Extension::AlterRecords(vec![features]));
        let changes = vec![ConfigChange::Set { key: key.into(), value: "9".into() }];
        let resource = ConfigResource::Broker(Some(controller));
        let alter = Command::AlterConfigs(vec![ConfigAlteration { resource, changes }]);
        let (image, _) = run(cluster.0, [alter]);
        assert_eq!(image.broker_configs(Some(controller)).contains_key(key), is_stored);
    }
}
