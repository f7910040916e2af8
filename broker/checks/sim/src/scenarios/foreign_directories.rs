//! Directories among the logs that are none, though a topic's name leads to them: the controller's own files, and what somebody has
//! put there. Nothing that a client asks for removes them, and no start does.

use std::collections::BTreeMap;
use std::path::Path;

use ringlane_controller::{BrokerId, Command, Controller, NewTopic, Options, Outcome};
use ringlane_reactor::sim::CrashKind;

use super::{SEEDS, all, code, create, put};
use crate::cluster::Cluster;

const CONTROLLERS: &str = "__cluster_metadata";

/// Creates the topic in the controller's data alone, as earlier versions let clients do.
fn create_behind_the_broker(cluster: &mut Cluster) {
    let created = cluster.simulation.block_on(cluster.broker, |reactor| async move {
        let files = Path::new("/data/__cluster_metadata-0");
        let controller = Controller::start(&reactor, files, Options::new(BrokerId(1))).await;
        let controller = controller.expect("the broker has left it in order");
        let topic = NewTopic {
            name: CONTROLLERS.into(),
            id: controller.new_topic_id(),
            partition_count: 2,
            replication_factor: 1,
            assignments: Vec::new(),
            configs: BTreeMap::new(),
        };
        let outcome = controller.submit(Command::CreateTopics(vec![topic])).await;
        controller.stop().await;
        outcome.expect("a good disk")
    });
    assert!(matches!(created, Outcome::TopicsCreated(all) if all.iter().all(Result::is_ok)));
    cluster.crash(CrashKind::Process);
}

#[test]
fn a_topic_of_the_controllers_name_is_not_created() {
    let mut cluster = Cluster::serving(1);
    let created = cluster.client(|mut client| async move {
        client.create_topic(&crate::client::TopicSpec::durable(CONTROLLERS, 1)).await
    });
    assert_eq!(code(created).map(|code| code.name()), Some("INVALID_REQUEST"));
}

#[test]
fn a_topic_of_the_controllers_name_that_is_there_can_be_deleted_without_its_files() {
    for seed in SEEDS {
        let mut cluster = Cluster::serving(seed);
        create(&mut cluster, "orders");
        put(&mut cluster, "orders", "one").expect("a good disk");
        cluster.stop();
        create_behind_the_broker(&mut cluster);
        cluster.start();
        let refused = code(put(&mut cluster, CONTROLLERS, "refused"));
        assert_eq!(refused.map(|code| code.name()), Some("KAFKA_STORAGE_ERROR"));
        let deleted =
            cluster.client(|mut client| async move { client.delete_topic(CONTROLLERS).await });
        deleted.expect("it is there");
        create(&mut cluster, "others");
        cluster.restart(if seed % 2 == 0 { CrashKind::Power } else { CrashKind::Process });
        assert_eq!(all(&mut cluster, "orders"), ["one"], "seed {seed}");
        assert_eq!(put(&mut cluster, "others", "two").ok(), Some(0), "seed {seed}");
    }
}

#[test]
fn what_somebody_has_put_beside_the_logs_stays() {
    let photo = "/data/holidays-2026/photo.jpg";
    let mut cluster = Cluster::serving(1);
    cluster.stop();
    cluster.simulation.write_file(cluster.broker, photo, b"the sea").expect("room");
    cluster.start();
    assert_eq!(cluster.simulation.read_file(cluster.broker, photo).ok(), Some(b"the sea".into()));
}
