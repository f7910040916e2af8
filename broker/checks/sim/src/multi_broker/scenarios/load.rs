//! The rates of `ringlane top`: across brokers, beside a dead one, and under ACLs.

use std::time::Duration;

use ringlane_acl::Operation::Describe;
use ringlane_acl::Permission::Deny;
use ringlane_client::load::{self, DescribeLoad, Load};
use ringlane_reactor::sim::{CrashKind, Options};

use super::{TOPIC, create, leader_and_follower, put_once};
use crate::client::Client;
use crate::multi_broker::Brokers;
use crate::multi_broker::guarded::{self, acl};

/// Returns the rates of a window in which `meanwhile` ran.
fn watch(brokers: &mut Brokers, meanwhile: impl AsyncFnOnce(&mut Client) + 'static) -> Load {
    brokers.client(async move |mut client| {
        let (library, call) = (client.library().await, DescribeLoad::new(10));
        load::describe(&library, &call).await.expect("a good network");
        meanwhile(&mut client).await;
        client.reactor().sleep(Duration::from_secs(1)).await;
        load::describe(&library, &call).await.expect("a good network")
    })
}

async fn write_and_read(client: &mut Client) {
    let offset = put_once(client, "one").await;
    client.fetch(TOPIC, 0, offset, 0).await.expect("it is there");
}

#[test]
fn the_report_names_the_leader_and_the_brokers_that_are_missing() {
    let mut brokers = Brokers::serving(0);
    create(&mut brokers, 3);
    let (leader, follower) = leader_and_follower(&mut brokers);
    let load = watch(&mut brokers, write_and_read);
    let [partition] = &load.partitions[..] else { panic!("{load:?}") };
    assert_eq!((partition.topic.as_str(), partition.broker), (TOPIC, leader));
    let of = |id| load.brokers.iter().find(|it| it.broker == id).expect("it reports");
    let (rates, seconds) = (load.topics[0].rates, of(leader).seconds);
    assert_eq!((rates.produced_records * seconds).round(), 1.0);
    assert_eq!(rates.fetched_bytes, rates.produced_bytes);
    assert!(of(leader).replication_sent_bytes > 2.0 * rates.produced_bytes, "{load:?}");
    assert!(of(follower).replication_received_bytes > rates.produced_bytes, "{load:?}");

    brokers.crash(follower, CrashKind::Process);
    brokers.wait_without(follower);
    let load = watch(&mut brokers, write_and_read);
    assert_eq!(Vec::from_iter(load.missing.iter().map(|(id, _)| *id)), [follower]);
    assert_eq!(load.topics[0].topic, TOPIC);
}

#[test]
fn a_topic_that_the_caller_may_not_describe_is_left_out_and_its_errors_count_for_the_client() {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    guarded::enable(&mut brokers);
    brokers.start();
    create(&mut brokers, 1);
    let load = watch(&mut brokers, async |client| {
        write_and_read(client).await;
        guarded::create(client, &[acl(Deny, Describe, TOPIC)]).await.expect("a good network");
        assert!(client.fetch(TOPIC, 0, 0, 0).await.is_err(), "an ACL closes the topic");
    });
    assert!(load.topics.is_empty() && load.partitions.is_empty(), "{load:?}");
    let writer = load.clients.iter().find(|client| client.rates.produced_records > 0.0);
    assert!(writer.is_some_and(|client| client.rates.errors > 0.0), "{load:?}");
}
