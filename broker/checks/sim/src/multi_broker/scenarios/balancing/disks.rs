//! Cordoned log directories, and the throttle of the moves that Ringlane's commands start.

use std::time::Duration;

use ringlane_client::balance::{Change, Describe, DryRun, THROTTLE_SETTING};
use ringlane_client::log_dirs::{self, LogDir};
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_wire::ErrorCode;

use super::{TOPIC, all, ask, assign, create, load, put, started};
use crate::client::{TopicSpec, admin};
use crate::multi_broker::Brokers;
use crate::multi_broker::balancing::{draining, set, throttle, wait_for};

fn with_two_disks(count: i32, settings: &[&str]) -> (Brokers, [String; 2]) {
    let mut brokers = Brokers::new(Options::seed(0), count);
    settings.iter().for_each(|setting| brokers.set(setting));
    let paths = brokers.add_directories();
    brokers.start();
    (brokers, paths)
}

fn cordon(brokers: &mut Brokers, node: i32, value: &str) -> Option<ErrorCode> {
    let value = value.to_owned();
    let altered =
        brokers.client(async move |it| draining::cordon(&it.library().await, node, &value).await);
    brokers.simulation.run_for(Duration::from_secs(1));
    altered.err().and_then(|error| error.code())
}

fn directories(brokers: &mut Brokers, node: i32) -> Vec<LogDir> {
    brokers.client(async move |it| log_dirs::describe(&it.library().await, node).await).unwrap()
}

fn counts(brokers: &mut Brokers, node: i32) -> Vec<usize> {
    directories(brokers, node).iter().map(|directory| directory.logs.len()).collect()
}

fn try_create(brokers: &mut Brokers, name: &str, replicas: i16) -> Option<ErrorCode> {
    let spec = TopicSpec { replicas, ..TopicSpec::durable(name, 6) };
    let created = brokers.client(async move |mut it| it.create_topic(&spec).await);
    brokers.simulation.run_for(Duration::from_secs(1));
    created.err().and_then(|failure| failure.code())
}

#[test]
fn a_cordoned_directory_gets_no_log_also_after_a_restart() {
    let (mut brokers, [first, second]) = with_two_disks(1, &[]);
    create(&mut brokers, 1);
    assert_eq!(cordon(&mut brokers, 1, "/elsewhere"), Some(ErrorCode::INVALID_REQUEST));
    let for_all = brokers.client(async |mut it| set(&mut it, "cordoned.log.dirs", "*").await);
    assert_eq!(for_all.unwrap_err().code(), Some(ErrorCode::INVALID_REQUEST));
    assert_eq!(cordon(&mut brokers, 1, &second), None);
    brokers.stop([1]);
    brokers.start();
    assert_eq!(try_create(&mut brokers, "new", 1), None);
    let described = directories(&mut brokers, 1);
    assert_eq!(Vec::from_iter(described.iter().map(|it| it.cordoned)), [false, true]);
    assert_eq!(counts(&mut brokers, 1), [7, 0]);
    let to = second.clone();
    let moved = brokers.client(async move |mut it| it.move_log(TOPIC, 0, &to).await);
    assert_eq!(moved.unwrap_err().code(), Some(ErrorCode::INVALID_REPLICA_ASSIGNMENT));
    assert_eq!(cordon(&mut brokers, 1, &format!("{first},{second}")), None);
    assert_eq!(try_create(&mut brokers, "none", 1), Some(ErrorCode::INVALID_REPLICATION_FACTOR));
}

#[test]
fn a_broker_whose_directories_are_all_cordoned_gets_no_replica() {
    let mut brokers = started(3, &[]);
    create(&mut brokers, 2);
    assign(&mut brokers, &[1, 2]);
    assert_eq!(cordon(&mut brokers, 3, "*"), None);
    assert_eq!(try_create(&mut brokers, "wide", 3), Some(ErrorCode::INVALID_REPLICATION_FACTOR));
    assert_eq!(try_create(&mut brokers, "narrow", 2), None);
    let assignments = [("narrow", 0, Some(vec![1])), (TOPIC, 0, Some(vec![1, 3]))];
    let refused = brokers.client(async move |mut it| admin::reassign(&mut it, &assignments).await);
    assert_eq!(refused.unwrap_err().code(), Some(ErrorCode::INVALID_REPLICA_ASSIGNMENT));
    let status = wait_for(&mut brokers, |status| status.moves.is_empty());
    assert_eq!(Vec::from_iter(status.brokers.iter().map(|it| it.replicas)), [7, 6, 0]);
    let plan = ask(&mut brokers, DryRun(Change::Rebalance));
    assert!(plan.moves.iter().all(|planned| !planned.to.contains(&3)), "{plan:?}");
    assert_eq!(cordon(&mut brokers, 3, ""), None);
    assign(&mut brokers, &[1, 3]);
}

#[test]
fn a_cordon_from_startup_yields_to_internal_topics_and_to_a_dynamic_value() {
    let mut brokers = started(1, &["cordoned.log.dirs=*"]);
    brokers.simulation.run_for(Duration::from_secs(1));
    assert_eq!(try_create(&mut brokers, "early", 1), Some(ErrorCode::INVALID_REPLICATION_FACTOR));
    brokers.client(async |mut client| {
        super::insist(&mut client, async |client| client.find_coordinator("group").await).await
    });
    assert_eq!(cordon(&mut brokers, 1, ""), None);
    assert_eq!(try_create(&mut brokers, "late", 1), None);
}

#[test]
fn a_commands_reassignment_obeys_the_throttle_and_kafkas_does_not() {
    let mut brokers = started(3, &["ringlane.balance.throttled.rate=0", "min.insync.replicas=1"]);
    create(&mut brokers, 1);
    assign(&mut brokers, &[1]);
    put(&mut brokers, "one");
    brokers.client(async |mut client| {
        let assignments = [(TOPIC, 0, Some(vec![1, 2]))];
        throttle(&mut client, &assignments).await.unwrap();
        admin::reassign(&mut client, &assignments).await.unwrap();
    });
    brokers.stop([1]);
    brokers.start();
    brokers.simulation.run_for(Duration::from_secs(5));
    let moving = ask(&mut brokers, Describe::default()).moves.remove(0);
    assert!(moving.copied_bytes == 0 && moving.stuck.unwrap().contains("throttle"));
    assign(&mut brokers, &[1, 3]);
    assign(&mut brokers, &[1, 2]);
    assert_eq!(all(&mut brokers), ["one"]);
}

#[test]
fn a_commands_move_between_directories_stays_throttled_after_a_crash() {
    let (mut brokers, _) = with_two_disks(1, &["ringlane.balance.throttled.rate=0"]);
    create(&mut brokers, 1);
    brokers.client(|client| load(client, &[0], 4));
    let codes = brokers.client(async |client| {
        let library = client.library().await;
        let to = log_dirs::describe(&library, 1).await?.remove(1);
        draining::move_logs(&library, &to, &[(TOPIC, 0)]).await
    });
    assert_eq!(codes.unwrap(), [ErrorCode::NONE]);
    brokers.crash(1, CrashKind::Power);
    brokers.start();
    brokers.simulation.run_for(Duration::from_secs(5));
    assert_eq!(counts(&mut brokers, 1), [1, 1], "the log and its copy");
    brokers.client(async |mut it| set(&mut it, THROTTLE_SETTING, "1000000").await).unwrap();
    brokers.simulation.run_for(Duration::from_secs(2));
    assert_eq!(counts(&mut brokers, 1), [0, 1]);
}
