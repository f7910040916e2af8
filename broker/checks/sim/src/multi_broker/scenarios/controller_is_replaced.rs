//! Brokers name the successor of a controller at once, and send it the requests that were waiting.

use std::time::Duration;

use ringlane_client::{Admin, NewTopic};
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_wire::ErrorCode;

use super::{SEEDS, describe_quorum};
use crate::client::{Failure, TopicSpec};
use crate::multi_broker::Brokers;

fn create_through(brokers: &mut Brokers, node: i32) -> (Result<(), Failure>, Duration) {
    brokers.client_of(node, async |mut client| {
        let began = client.reactor().now();
        let created = client.create_topic(&TopicSpec::durable("late", 1)).await;
        (created, client.reactor().now() - began)
    })
}

#[test]
fn a_topic_is_created_by_the_successor_of_a_lost_controller() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        let active = brokers.client(async |mut client| describe_quorum(&mut client).await.active);
        brokers.isolate(active);
        let (created, taken) = create_through(&mut brokers, 1 + active % 3);
        assert!(created.is_ok(), "seed {seed}: {created:?}");
        assert!(taken < Duration::from_millis(3500), "seed {seed}: {taken:?}");
    }
}

#[test]
fn without_a_quorum_the_request_times_out() {
    let mut brokers = Brokers::serving(1);
    let active = brokers.client(async |mut client| describe_quorum(&mut client).await.active);
    for node in [active, 1 + active % 3] {
        brokers.crash(node, CrashKind::Process);
    }
    let (created, _) = create_through(&mut brokers, 1 + (active + 1) % 3);
    assert!(matches!(created, Err(Failure::Code(ErrorCode::REQUEST_TIMED_OUT))), "{created:?}");
}

#[test]
fn every_broker_names_the_successor_of_a_killed_controller_before_its_next_heartbeat() {
    for seed in 0..4 {
        let mut brokers = Brokers::new(Options::seed(seed), 7);
        brokers.start();
        brokers.simulation.run_for(Duration::from_secs(2));
        let active = brokers.client(async |mut client| describe_quorum(&mut client).await.active);
        brokers.crash(active, CrashKind::Process);
        brokers.simulation.run_for(Duration::from_millis(250));
        for node in brokers.nodes().filter(|node| *node != active) {
            let ask = async |mut client| describe_quorum(&mut client).await.active;
            let named = brokers.client_of(node, ask);
            assert!(named > 0 && named != active, "seed {seed}: broker {node} names {named}");
        }
    }
}

/// The old controller passes the command on to its successor, and cannot respond.
#[test]
fn a_change_of_topics_does_not_fail_because_its_first_copy_was_committed() {
    for change in ["create", "grow", "delete"] {
        let mut brokers = Brokers::serving(0);
        brokers.simulation.run_for(Duration::from_secs(5));
        let active = brokers.client(async |mut client| describe_quorum(&mut client).await.active);
        let (asked, successor) = (active % 3 + 1, (active + 1) % 3 + 1);
        create_through(&mut brokers, asked).0.expect("the cluster is healthy");
        brokers.cut(active, asked);
        brokers.cut(successor, active);
        let result = brokers.client_of(asked, async move |client| {
            let admin = Admin::new(&client.library().await);
            let result = match change {
                "create" => admin.create_topic(&NewTopic::new("later", 1)).await.map(drop),
                "grow" => admin.create_partitions("late", 2).await,
                _ => admin.delete_topic("late").await,
            };
            result.map_err(|error| error.to_string())
        });
        assert_eq!(result, Ok(()), "{change}");
    }
}
