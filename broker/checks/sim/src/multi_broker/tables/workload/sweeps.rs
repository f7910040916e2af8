//! A sweep of orphans deletes by the time in a file's name, so no later commit may use such a time.

use std::future::pending;
use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::Options;

use super::{CATALOG, Lake, MALFORMED, STORE, TOPIC, rows, settings, work_until};
use crate::client::{Acks, Client, ProduceSpec, TopicSpec, batch_of};
use crate::multi_broker::Brokers;

/// Enough for a merge of manifests.
const COMMITS: usize = 4;

async fn load_dead_letters(mut client: Client) -> usize {
    let settings = settings("group.id=iceberg until.end=true");
    for _ in 0..COMMITS {
        let batch = batch_of(&[MALFORMED.to_vec()], Codec::None, None);
        let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
        client.produce(&spec).await.unwrap();
        work_until(&client, settings.clone(), pending()).await.unwrap();
        client.reactor().sleep(Duration::from_secs(10)).await;
    }
    rows(&client, &settings, "shop.lake_dead_letters").await.len()
}

#[test]
fn a_worker_whose_clock_is_late_commits_no_file_that_a_running_sweep_may_delete() {
    let (mut brokers, lake) = (Brokers::new(Options::seed(1), 1), Lake::default());
    lake.store.start(&mut brokers, "lake", STORE);
    lake.catalog.start(&mut brokers, CATALOG);
    brokers.start();
    let began_ms = brokers.client(async |mut client| {
        client.create_topic(&TopicSpec::durable(TOPIC, 1)).await.unwrap();
        client.reactor().wall_clock_ms()
    });
    assert_eq!(brokers.client(load_dead_letters), COMMITS);
    brokers.simulation.jump_wall_clock(brokers.story, -3_600_000);
    assert_eq!(brokers.client(load_dead_letters), 2 * COMMITS);
    let created_ms = |key: &str| key.rsplit('/').next().unwrap()[..13].parse::<i64>().unwrap();
    let objects = lake.store.objects.borrow();
    let too_old = Vec::from_iter(objects.keys().filter(|key| created_ms(key) < began_ms));
    assert!(too_old.is_empty(), "{too_old:#?}");
}
