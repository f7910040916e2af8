//! A topic is deleted and its name used again, with a crash between: nothing of the old one is in the new one (KIP-516).

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_reactor::{Queue, Rng};

use super::{SEEDS, all, create, put};
use crate::client::{Client, Dialect, Failure, Member, TopicSpec, TransactionalProducer};
use crate::cluster::Cluster;

#[test]
fn a_name_that_is_used_again_starts_empty() {
    for seed in SEEDS {
        let mut cluster = Cluster::serving(seed);
        create(&mut cluster, "orders");
        put(&mut cluster, "orders", "old").expect("a good disk");
        let deleted =
            cluster.client(|mut client| async move { client.delete_topic("orders").await });
        deleted.expect("it is there");
        if seed % 2 == 0 {
            cluster.restart(CrashKind::Power);
        }
        create(&mut cluster, "orders");
        assert_eq!(put(&mut cluster, "orders", "new").ok(), Some(0));
        cluster.restart(if seed % 3 == 0 { CrashKind::Process } else { CrashKind::Power });
        assert_eq!(all(&mut cluster, "orders"), ["new"]);
    }
}

const GROUPS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

async fn commit_once(
    client: &mut Client,
    group: &str,
    is_transactional: bool,
) -> Result<(), Failure> {
    client.find_coordinator(group).await?;
    if !is_transactional {
        let nobody = Member { group: group.to_owned(), id: String::new(), generation: -1 };
        return client.commit(&nobody, "orders", 0, 70).await;
    }
    let identity = TransactionalProducer::begin(client, group, 60_000).await?;
    let mut producer =
        TransactionalProducer::new(client.restarted(), group, Dialect::New, identity);
    let committed = producer.commit_offset(group, "orders", 0, 70).await;
    producer.end(committed.is_ok()).await.and(committed)
}

/// Deletes the topic while all groups commit to it, and returns those that have an offset for the
/// next topic of that name.
async fn inheriting_groups(
    mut client: Client,
    delay: Duration,
    is_transactional: bool,
) -> Vec<&'static str> {
    for group in GROUPS {
        while commit_once(&mut client, group, is_transactional).await.is_err() {
            client.back_off().await;
        }
    }
    let reactor = client.reactor().clone();
    let committing = GROUPS.map(|group| {
        let mut client = client.restarted();
        reactor.spawn(Queue::Client, async move {
            while commit_once(&mut client, group, is_transactional).await.is_ok() {}
        })
    });
    reactor.sleep(delay).await;
    client.delete_topic("orders").await.expect("it is there");
    for task in committing {
        task.await;
    }
    client.create_topic(&TopicSpec::durable("orders", 1)).await.expect("the name is free");
    let mut inheriting = Vec::new();
    for group in GROUPS {
        let committed = client.committed(group, "orders", 0).await;
        inheriting.extend(committed.expect("no commit is pending").map(|_| group));
    }
    inheriting
}

fn assert_no_offset_is_inherited(is_transactional: bool) {
    for seed in SEEDS {
        let (mut cluster, mut rng) = (Cluster::new(Options::seed(seed), 4, &[]), Rng::new(seed));
        cluster.start();
        create(&mut cluster, "orders");
        // Messages between shards then take time.
        cluster.simulation.set_step_time(cluster.broker, Duration::from_micros(50));
        for round in 0..10 {
            let delay = Duration::from_micros(rng.below(20_000));
            let groups = cluster.client(move |it| inheriting_groups(it, delay, is_transactional));
            assert_eq!(groups, [""; 0], "seed {seed}, round {round}");
        }
    }
}

#[test]
fn a_new_topic_inherits_no_commit_that_races_with_the_deletion() {
    assert_no_offset_is_inherited(false);
}

#[test]
fn a_new_topic_inherits_no_transactional_commit_that_races_with_the_deletion() {
    assert_no_offset_is_inherited(true);
}
