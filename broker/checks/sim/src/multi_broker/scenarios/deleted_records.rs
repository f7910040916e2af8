//! After each way of deleting, no file of any broker has the record.

use std::time::Duration;

use ringlane_batch::{BatchBuilder, BatchFields, Codec, TimestampMs};
use ringlane_reactor::sim::{CrashKind, Options};

use super::{TOPIC, all, create, insist, leader_and_follower, put};
use crate::client::admin::{configure, delete_records};
use crate::client::{Acks, ProduceSpec};
use crate::cluster::DATA;
use crate::multi_broker::Brokers;

pub(super) const SECRET: &str = "customer@example.com";
const KEY: &str = "customer-4711";
pub(super) const SETTINGS: [&str; 4] = [
    "ringlane.erase.deadline.ms=9000",
    "log.segment.delete.delay.ms=1000",
    "log.retention.check.interval.ms=500",
    "log.cleaner.backoff.ms=500",
];
/// The deadline and the delay above, and the time until a log has deleted the record.
pub(super) const PATIENCE: Duration = Duration::from_secs(14);

/// Returns the files that have [`SECRET`].
pub(super) fn holders(brokers: &Brokers) -> Vec<String> {
    holders_of(brokers, SECRET)
}

fn holders_of(brokers: &Brokers, text: &str) -> Vec<String> {
    let mut holders = Vec::new();
    for node in brokers.nodes() {
        let host = brokers.member(node).host;
        for path in brokers.simulation.files(host) {
            let bytes = brokers.simulation.read_file(host, &path).unwrap_or_default();
            if bytes.windows(text.len()).any(|bytes| bytes == text.as_bytes()) {
                holders.push(format!("{node}:{path}"));
            }
        }
    }
    holders
}

fn write(brokers: &mut Brokers, value: Option<&'static str>) {
    brokers.client(async move |mut client| {
        let mut batch = BatchBuilder::new(Codec::None);
        let now = TimestampMs(client.reactor().wall_clock_ms());
        batch.append(now, Some(KEY.as_bytes()), value.map(str::as_bytes), &[]);
        let batch = batch.finish(&BatchFields::default());
        let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
        insist(&mut client, async |client| client.produce(&spec).await).await;
    });
}

fn alter(brokers: &mut Brokers, settings: &'static [(&str, &str)]) {
    brokers.client(async move |mut client| {
        insist(&mut client, async |client| configure(client, TOPIC, settings).await).await;
    });
}

fn delete_topic(brokers: &mut Brokers) {
    brokers.client(async |mut client| {
        insist(&mut client, async |client| client.delete_topic(TOPIC).await).await;
    });
}

fn with_the_secret() -> Brokers {
    let mut brokers = Brokers::new(Options::seed(0), 3);
    SETTINGS.iter().for_each(|setting| brokers.set(setting));
    brokers.start();
    create(&mut brokers, 3);
    write(&mut brokers, Some(SECRET));
    let in_journals = holders(&brokers).iter().filter(|it| it.ends_with(".journal")).count();
    assert_eq!(in_journals, 3);
    brokers
}

fn assert_erased(brokers: &mut Brokers) {
    brokers.simulation.run_for(PATIENCE);
    assert_eq!(holders(brokers), [""; 0]);
}

#[test]
fn a_tombstone_in_an_idle_segment_erases_the_record() {
    let mut brokers = with_the_secret();
    alter(&mut brokers, &[("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1000")]);
    write(&mut brokers, None);
    assert_erased(&mut brokers);
}

#[test]
fn retention_erases_the_record_also_after_a_power_cut() {
    let mut brokers = with_the_secret();
    brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Power));
    brokers.start();
    alter(&mut brokers, &[("retention.ms", "1000")]);
    assert_erased(&mut brokers);
}

#[test]
fn delete_records_erases_the_record() {
    let mut brokers = with_the_secret();
    brokers.client(async |mut client| {
        insist(&mut client, async |client| delete_records(client, TOPIC, 0, 1).await).await;
    });
    assert_erased(&mut brokers);
}

#[test]
fn the_deletion_of_a_topic_erases_the_record_also_on_a_broker_that_was_down() {
    let mut brokers = with_the_secret();
    let (_, follower) = leader_and_follower(&mut brokers);
    brokers.crash(follower, CrashKind::Power);
    delete_topic(&mut brokers);
    brokers.start();
    assert!(holders(&brokers).iter().any(|file| file.contains("-stray/")));
    assert_erased(&mut brokers);
}

#[test]
fn an_erased_journal_survives_a_power_cut_and_a_shutdown_leaves_it_empty() {
    let mut brokers = with_the_secret();
    brokers.simulation.run_for(PATIENCE);
    assert!(holders(&brokers).iter().all(|file| file.ends_with(".log")));
    brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Power));
    brokers.start();
    put(&mut brokers, SECRET);
    brokers.stop(brokers.nodes());
    assert!(holders(&brokers).iter().all(|file| file.ends_with(".log")));
    brokers.start();
    assert_eq!(all(&mut brokers), [SECRET; 2]);
}

/// Gives broker 1 each kind of saved copy, and a stray of an unknown topic without the secret.
fn with_saved_copies() -> (Brokers, String) {
    let mut brokers = with_the_secret();
    let host = brokers.member(1).host;
    brokers.stop([1]);
    let metadata =
        brokers.simulation.read_file(host, format!("{DATA}/orders-0/partition.metadata"));
    let metadata = String::from_utf8(metadata.expect("it is there")).expect("text");
    let id = metadata.split_whitespace().last().expect("an id");
    let unknown = format!("{DATA}/lost-0.CQkJCQkJCQkJCQkJCQkJCQ-stray/0.log");
    brokers.simulation.write_file(host, &unknown, b"lost metadata").expect("a good disk");
    for name in [
        "orders-0/000001-0-100.torn".to_owned(),
        format!("truncated/orders-0/{id}.0.1/0.log"),
        format!("truncated/orders-0/{id}.faulty.1/0.log"),
        "truncated/orders-0/faulty.2/0.log".to_owned(),
        format!("orders-0.{id}-stray/0.log"),
        format!("orders-0.{id}.2-stray/0.log"),
        "remote.cache/shard.0/0.block".to_owned(),
    ] {
        let path = format!("{DATA}/{name}");
        brokers.simulation.write_file(host, path, SECRET.as_bytes()).expect("a good disk");
    }
    brokers.start();
    brokers.simulation.run_for(PATIENCE);
    assert_eq!(holders(&brokers).len(), 3 + 6, "only the journals and the cache have lost it");
    (brokers, unknown)
}

#[test]
fn saved_copies_go_with_their_topic_and_those_of_an_unknown_topic_stay() {
    let (mut brokers, unknown) = with_saved_copies();
    delete_topic(&mut brokers);
    assert_erased(&mut brokers);
    assert!(brokers.simulation.files(brokers.member(1).host).contains(&unknown));
}

#[test]
fn saved_copies_go_with_the_retention_which_a_restart_does_not_renew() {
    let (mut brokers, unknown) = with_saved_copies();
    alter(&mut brokers, &[("retention.ms", "40000")]);
    brokers.simulation.run_for(PATIENCE);
    brokers.stop([1]);
    brokers.start();
    assert_eq!(holders(&brokers).iter().filter(|it| !it.contains("/000000000")).count(), 6);
    brokers.simulation.run_for(Duration::from_secs(8));
    assert_erased(&mut brokers);
    assert!(brokers.simulation.files(brokers.member(1).host).contains(&unknown));
}

#[test]
fn saved_copies_outlast_a_short_retention_that_their_topic_does_not_use() {
    let (mut brokers, _) = with_saved_copies();
    alter(&mut brokers, &[("cleanup.policy", "compact"), ("retention.ms", "1000")]);
    brokers.simulation.run_for(PATIENCE);
    assert_eq!(holders(&brokers).len(), 3 + 6);
}

#[test]
fn the_key_of_a_tombstone_leaves_an_idle_log_also_after_a_restart() {
    for restarts in [false, true] {
        let mut brokers = with_the_secret();
        alter(&mut brokers, &[("delete.retention.ms", "30000")]);
        alter(&mut brokers, &[("cleanup.policy", "compact"), ("max.compaction.lag.ms", "2000")]);
        write(&mut brokers, None);
        assert_erased(&mut brokers);
        assert_eq!(holders_of(&brokers, KEY).len(), 3);
        if restarts {
            brokers.stop(brokers.nodes());
            brokers.start();
        }
        brokers.simulation.run_for(Duration::from_secs(20) + PATIENCE);
        assert_eq!(holders_of(&brokers, KEY), [""; 0]);
    }
}
