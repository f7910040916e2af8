//! Streams groups and group settings across ACLs and the loss of their coordinator.

use std::time::Duration;

use ringlane_acl::Operation::{All, Create, Describe, Write};
use ringlane_acl::Permission::{Allow, Deny};
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::DescribeConfigsRequest;
use ringlane_wire::messages::describe_configs::DescribeConfigsResource;

use super::insist;
use crate::client::{Client, TopicSpec, decode};
use crate::multi_broker::Brokers;
use crate::multi_broker::guarded::{self, acl};
use crate::multi_broker::streams::{CHANGELOG, GROUP, INPUT, TASKS, Thread, configure};

async fn beat_until(client: &mut Client, thread: &mut Thread, is_done: impl Fn(&Thread) -> bool) {
    for _ in 0..30 {
        insist(client, async |client| thread.heartbeat(client).await).await;
        if is_done(thread) {
            return;
        }
        client.reactor().sleep(Duration::from_secs(1)).await;
    }
    panic!("no progress: {thread:?}");
}

fn reports(text: &str) -> impl Fn(&Thread) -> bool {
    move |thread| thread.statuses.iter().any(|status| status.contains(text))
}

fn has_all_tasks(thread: &Thread) -> bool {
    thread.active.len() == TASKS as usize
}

#[test]
fn a_thread_keeps_its_epoch_and_tasks_at_a_new_coordinator() {
    let mut brokers = Brokers::serving(0);
    let (mut thread, coordinator) = brokers.client(async |mut client| {
        let mut thread = Thread::new("a".into(), 0, 3);
        beat_until(&mut client, &mut thread, reports(INPUT)).await;
        let input = TopicSpec { replicas: 3, ..TopicSpec::durable(INPUT, TASKS) };
        client.create_topic(&input).await.unwrap();
        beat_until(&mut client, &mut thread, has_all_tasks).await;
        (thread, client.find_coordinator(GROUP).await.unwrap())
    });
    brokers.wait_in_sync();
    brokers.crash(brokers.node_at(coordinator), CrashKind::Power);
    brokers.client(async move |mut client| {
        let epoch = thread.epoch;
        insist(&mut client, async |client| thread.commit(client, 0).await).await;
        beat_until(&mut client, &mut thread, has_all_tasks).await;
        assert_eq!(thread.epoch, epoch);
    });
}

#[test]
fn internal_topics_are_created_with_the_members_permissions() {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    guarded::enable(&mut brokers);
    brokers.start();
    brokers.client(async |mut client| {
        let (client, thread) = (&mut client, &mut Thread::new("a".into(), 0, 1));
        client.create_topic(&TopicSpec::durable(INPUT, TASKS)).await.unwrap();
        insist(client, async |client| client.find_coordinator(GROUP).await).await;
        let on_cluster = |permission, operation| {
            let mut entry = acl(permission, operation, "kafka-cluster");
            entry.resource_type = ringlane_acl::ResourceType::Cluster.code();
            entry
        };

        let acls = [on_cluster(Allow, All), on_cluster(Deny, Create), acl(Deny, Write, CHANGELOG)];
        guarded::create(client, &acls).await.unwrap();
        let denied = thread.heartbeat(client).await.unwrap_err();
        assert_eq!(denied.code(), Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED));
        guarded::create(client, &[acl(Allow, Describe, CHANGELOG)]).await.unwrap();
        beat_until(client, thread, reports("Unauthorized to CREATE")).await;
        guarded::create(client, &[acl(Allow, Create, CHANGELOG)]).await.unwrap();
        beat_until(client, thread, has_all_tasks).await;
    });
}

#[test]
fn concurrent_changes_of_a_groups_settings_are_all_kept() {
    const KEYS: [&str; 3] =
        ["consumer.session.timeout.ms", "share.session.timeout.ms", "streams.session.timeout.ms"];
    let mut brokers = Brokers::serving(0);
    brokers.client(async |mut client| {
        let rejected = configure(&mut client, KEYS[0], "1").await.unwrap_err();
        assert_eq!(rejected.code(), Some(ErrorCode::INVALID_CONFIG));
        let changes = KEYS.map(|key| {
            let mut own = client.restarted();
            let change = async move { configure(&mut own, key, "50000").await };
            client.reactor().spawn(ringlane_reactor::Queue::Client, change)
        });
        for change in changes {
            change.await.unwrap();
        }
    });
    brokers.stop([1]);
    brokers.start();
    brokers.client_of(1, async |mut client| {
        let resource = DescribeConfigsResource {
            resource_type: 32,
            resource_name: GROUP,
            configuration_keys: Some(KEYS.to_vec()),
        };
        let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
        let frame = client.ask(&request).await.unwrap();
        let configs = decode::<DescribeConfigsRequest<'_>>(&frame).results.remove(0).configs;
        assert_eq!(Vec::from_iter(configs.iter().map(|it| it.value)), [Some("50000"); 3]);
    });
}
