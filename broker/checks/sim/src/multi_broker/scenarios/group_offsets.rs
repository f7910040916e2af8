//! A group skips no record because a partition or a topic was added, or its offset has expired.

use std::time::Duration;

use ringlane_client::Admin;
use ringlane_reactor::sim::{CrashKind, Options};

use super::clock_steps::skip_time;
use super::{TOPIC, create, insist, put};
use crate::client::{Client, Member, TopicSpec, admin};
use crate::member::{CONTROLLER_PORT, address};
use crate::multi_broker::Brokers;

const GROUP: &str = "billing";
const DAY_MS: i64 = 86_400_000;

/// Returns a cluster in which the group has committed the offset 1 of two records.
fn committed(seed: u64) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(seed), 3);
    brokers.set(&format!("controller.quorum.voters=1@{}", address(1, CONTROLLER_PORT)));
    [2, 3].into_iter().for_each(|node| brokers.member_mut(node).is_controller = false);
    brokers.set("offsets.retention.check.interval.ms=1000");
    brokers.set("log.retention.ms=-1");
    brokers.start();
    create(&mut brokers, 3);
    ["read", "unread"].into_iter().for_each(|value| _ = put(&mut brokers, value));
    brokers.client(async |mut client| {
        let member = Member { group: GROUP.into(), id: String::new(), generation: -1 };
        insist(&mut client, async |it| it.commit(&member, TOPIC, 0, 1).await).await;
    });
    brokers
}

fn offset(brokers: &mut Brokers, partition: i32) -> Option<i64> {
    brokers.client(async move |mut client| {
        insist(&mut client, async |it| it.committed(GROUP, TOPIC, partition).await).await
    })
}

fn coordinator(brokers: &mut Brokers) -> i32 {
    let found = async |mut it| insist(&mut it, async |it| it.find_coordinator(GROUP).await).await;
    let address = brokers.client(found);
    brokers.node_at(address)
}

#[test]
fn a_coordinator_that_has_not_heard_of_a_partition_does_not_deny_its_offset() {
    // The seed places the coordinator, and the controller's own broker cannot lag.
    let mut clusters = (0..20).map(committed).map(|mut it| (coordinator(&mut it), it));
    let (stale, mut brokers) = clusters.find(|(node, _)| *node != 1).expect("some seed has it");
    let (other, host) = (brokers.member(1).host, brokers.member(stale).host);
    brokers.simulation.block_connections(other, host, Some(CONTROLLER_PORT));
    brokers.simulation.block_connections(host, other, Some(CONTROLLER_PORT));
    let answer = brokers.client_of(1, async |mut client| {
        let admin = Admin::new(&client.library().await);
        admin.create_partitions(TOPIC, 2).await.expect("the controller is there");
        client.committed(GROUP, TOPIC, 1).await
    });
    assert!(answer.is_err(), "it cannot know: {answer:?}");
    brokers.heal();
    assert_eq!(offset(&mut brokers, 1), Some(0));
    brokers.crash(stale, CrashKind::Power);
    brokers.wait_without(stale);
    assert_eq!([0, 1, 2].map(|at| offset(&mut brokers, at)), [Some(1), Some(0), None]);
}

/// Creates a topic, and waits until every running broker knows it.
fn create_later(brokers: &mut Brokers, name: &'static str) {
    let create = async move |mut it: Client| it.create_topic(&TopicSpec::durable(name, 1)).await;
    brokers.client(create).expect("the controller is there");
    brokers.simulation.run_for(Duration::from_secs(1));
}

/// Returns the offset from which a member that joins `group` reads `topic`.
fn first_offset(brokers: &mut Brokers, group: &'static str, topic: &'static str) -> Option<i64> {
    brokers.client(async move |mut client| {
        let joined = insist(&mut client, async |it| it.join_group(group, "").await).await;
        let offset = insist(&mut client, async |it| it.committed(group, topic, 0).await).await;
        client.leave_group(&joined.member).await.expect("it is a member");
        offset
    })
}

#[test]
fn a_topic_that_was_just_created_under_a_group_starts_at_0_also_at_another_coordinator() {
    let mut clusters = (0..20).map(committed).map(|mut it| (coordinator(&mut it), it));
    let (first, mut brokers) = clusters.find(|(node, _)| *node != 1).expect("some seed has it");
    ["soon", "late"].into_iter().for_each(|name| create_later(&mut brokers, name));
    brokers.crash(first, CrashKind::Power);
    brokers.wait_without(first);
    assert_eq!(first_offset(&mut brokers, GROUP, "soon"), Some(0));
    assert_eq!(first_offset(&mut brokers, "younger", "soon"), None);
    brokers.simulation.run_for(Duration::from_secs(15 * 60));
    assert_eq!(first_offset(&mut brokers, GROUP, "late"), None);
}

#[test]
fn a_topic_that_was_just_created_under_a_group_starts_at_0_on_a_single_broker() {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    brokers.start();
    create(&mut brokers, 1);
    assert_eq!(first_offset(&mut brokers, GROUP, TOPIC), None);
    create_later(&mut brokers, "soon");
    assert_eq!(first_offset(&mut brokers, GROUP, "soon"), Some(0));
}

#[test]
fn a_topic_stays_new_across_a_crash_of_the_coordinator_whatever_its_clock_says() {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    brokers.start();
    create(&mut brokers, 1);
    assert_eq!(first_offset(&mut brokers, GROUP, TOPIC), None);
    ["soon", "late"].into_iter().for_each(|name| create_later(&mut brokers, name));
    skip_time(&mut brokers, DAY_MS);
    brokers.crash(1, CrashKind::Power);
    brokers.start();
    assert_eq!(first_offset(&mut brokers, GROUP, "soon"), Some(0));
    assert_eq!(first_offset(&mut brokers, "younger", "soon"), None);
    brokers.simulation.run_for(Duration::from_secs(17 * 60));
    brokers.crash(1, CrashKind::Power);
    brokers.start();
    assert_eq!(first_offset(&mut brokers, GROUP, "late"), None);
}

#[test]
fn an_offset_expires_once_a_record_after_it_is_deleted() {
    let mut brokers = committed(0);
    skip_time(&mut brokers, 30 * DAY_MS);
    for (log_start, expected) in [(1, Some(1)), (2, None)] {
        let delete = async move |mut it| admin::delete_records(&mut it, TOPIC, 0, log_start).await;
        brokers.client(delete).expect("a good network");
        brokers.simulation.run_for(Duration::from_secs(10));
        assert_eq!(offset(&mut brokers, 0), expected);
    }
}
