//! A step of every clock of a cluster deletes nothing at once, and delays nothing for ever.

use std::time::Duration;

use ringlane_batch::{BatchBuilder, BatchFields, Codec, TimestampMs};
use ringlane_client::clock::{ClockStatus, ConfirmClock, DescribeClock};
use ringlane_reactor::sim::{CrashKind, DiskFaults, Options};

use super::{TOPIC, create, insist, put, sum_of_metric, tiered};
use crate::client::{Acks, Client, Member, ProduceSpec};
use crate::multi_broker::Brokers;
use crate::multi_broker::balancing::call;

const YEAR_MS: i64 = 365 * 86_400_000;
/// Everything is kept for a minute, and checked every second.
const SETTINGS: [&str; 10] = [
    "log.retention.ms=60000",
    "log.retention.check.interval.ms=1000",
    "offsets.retention.minutes=1",
    "offsets.retention.check.interval.ms=1000",
    "offsets.topic.num.partitions=1",
    "producer.id.expiration.ms=60000",
    "producer.id.expiration.check.interval.ms=1000",
    "log.cleaner.delete.retention.ms=60000",
    "log.cleaner.backoff.ms=500",
    "ringlane.metrics.listener=0.0.0.0:9404",
];

fn started(count: i32) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(0), count);
    SETTINGS.iter().for_each(|setting| brokers.set(setting));
    brokers.start();
    create(&mut brokers, count as i16);
    brokers
}

fn wait(brokers: &mut Brokers, seconds: u64) {
    brokers.simulation.run_for(Duration::from_secs(seconds));
}

fn step(brokers: &mut Brokers, by_ms: i64) {
    brokers.nodes().for_each(|node| brokers.jump_wall_clock(node, by_ms));
}

fn clock(brokers: &mut Brokers, node: i32) -> ClockStatus {
    brokers.client_of(node, async |mut it| call(&mut it, &DescribeClock {}).await).expect("a clock")
}

fn confirm(brokers: &mut Brokers, node: i32, time_ms: i64) -> bool {
    let confirm = async move |mut it: Client| call(&mut it, &ConfirmClock { time_ms }).await;
    brokers.client_of(node, confirm).is_ok()
}

/// Sets all clocks forward, and has an operator confirm that this time has passed.
pub(super) fn skip_time(brokers: &mut Brokers, by_ms: i64) {
    step(brokers, by_ms);
    confirm_all(brokers);
}

pub(super) fn confirm_all(brokers: &mut Brokers) {
    for node in brokers.nodes() {
        let time_ms = clock(brokers, node).time_ms;
        assert!(confirm(brokers, node, time_ms));
    }
}

/// Writes a record with the time of the first broker.
fn write(brokers: &mut Brokers, key: &[u8], value: Option<&[u8]>) {
    let mut batch = BatchBuilder::new(Codec::None);
    batch.append(TimestampMs(clock(brokers, 1).time_ms), Some(key), value, &[]);
    let batch = batch.finish(&BatchFields::default());
    brokers.client(async move |mut client| {
        let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
        insist(&mut client, async |client| client.produce(&spec).await).await;
    });
}

/// Stores a record, an offset and a producer.
fn store(brokers: &mut Brokers) {
    write(brokers, b"key", Some(b"one"));
    put(brokers, "two");
    brokers.client(async |mut client| {
        let member = Member { group: "g".into(), id: String::new(), generation: -1 };
        insist(&mut client, async |it| it.commit(&member, TOPIC, 0, 1).await).await;
    });
}

fn has_records(brokers: &mut Brokers) -> bool {
    brokers.client(async |mut it| insist(&mut it, async |it| it.start_offset(TOPIC, 0).await).await)
        == 0
}

/// Returns whether the record, the offset and the producer of [`store`] are there.
fn stored(brokers: &mut Brokers) -> [bool; 3] {
    let offset = brokers
        .client(async |mut it| insist(&mut it, async |it| it.committed("g", TOPIC, 0).await).await);
    [has_records(brokers), offset == Some(1), sum_of_metric(brokers, "ringlane_producer_ids ") > 0]
}

#[test]
fn all_expires_at_its_real_age_after_a_step_and_a_restart() {
    for (count, restarts) in [(1, false), (1, true), (3, false), (3, true)] {
        let mut brokers = started(count);
        store(&mut brokers);
        wait(&mut brokers, 20);
        step(&mut brokers, YEAR_MS);
        wait(&mut brokers, 5);
        if restarts {
            brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Power));
            brokers.start();
        }
        wait(&mut brokers, 10);
        assert_eq!(stored(&mut brokers), [true; 3], "{count} brokers, restarts: {restarts}");
        let notice = clock(&mut brokers, 1).notice().expect("a step");
        assert!(notice.contains("365 days"), "{notice}");
        // A restart dates what it replays by its own time.
        wait(&mut brokers, if restarts { 60 } else { 30 });
        assert_eq!(stored(&mut brokers), [false; 3], "{count} brokers, restarts: {restarts}");
    }
}

#[test]
fn what_is_stored_after_a_step_expires_at_its_real_age() {
    let mut brokers = started(1);
    step(&mut brokers, YEAR_MS);
    wait(&mut brokers, 30);
    store(&mut brokers);
    wait(&mut brokers, 50);
    assert_eq!(stored(&mut brokers), [true; 3]);
    wait(&mut brokers, 15);
    assert_eq!(stored(&mut brokers), [false; 3]);
}

#[test]
fn a_step_while_all_brokers_are_stopped_counts_once_an_operator_confirms_it() {
    for count in [1, 3] {
        let mut brokers = started(count);
        store(&mut brokers);
        wait(&mut brokers, 2);
        let time_ms = clock(&mut brokers, 1).time_ms;
        brokers.stop(brokers.nodes());
        step(&mut brokers, YEAR_MS);
        brokers.start();
        assert!(!confirm(&mut brokers, 1, time_ms), "the operator has another time");
        wait(&mut brokers, 10);
        assert_eq!(stored(&mut brokers), [true; 3], "{count} brokers");
        confirm_all(&mut brokers);
        wait(&mut brokers, 5);
        assert_eq!(stored(&mut brokers), [false; 3], "{count} brokers");
        brokers.crash(1, CrashKind::Power);
        brokers.start();
        assert!(clock(&mut brokers, 1).steps.is_empty());
    }
}

#[test]
fn a_broker_with_a_new_disk_takes_the_steps_of_the_others() {
    let mut brokers = started(3);
    step(&mut brokers, YEAR_MS);
    brokers.stop([3]);
    brokers.lose_disk(3);
    brokers.start();
    wait(&mut brokers, 5);
    assert!(clock(&mut brokers, 3).notice().is_some_and(|it| it.contains("365 days")));
}

#[test]
fn an_outage_counts_if_another_broker_has_seen_it_pass() {
    let mut brokers = started(3);
    // The others have run for seconds, which is about as long as the second outage.
    for (outage_ms, is_held_back) in [(YEAR_MS, true), (5000, false)] {
        let saved = format!("{} 0\noutage {outage_ms} 0\n", clock(&mut brokers, 3).time_ms);
        brokers.stop([3]);
        let (host, path) =
            (brokers.member(3).host, brokers.member(3).data.clone() + "/clock-steps");
        brokers.simulation.write_file(host, path, saved.as_bytes()).expect("a good disk");
        brokers.start();
        wait(&mut brokers, 3);
        assert_eq!(clock(&mut brokers, 3).steps.len(), usize::from(is_held_back));
    }
}

#[test]
fn a_clock_that_returns_from_the_past_is_held_back_until_the_disk_fills() {
    for is_return in [true, false] {
        let mut brokers = started(1);
        step(&mut brokers, if is_return { -YEAR_MS } else { 0 });
        wait(&mut brokers, 2);
        store(&mut brokers);
        step(&mut brokers, YEAR_MS);
        wait(&mut brokers, 10);
        assert_eq!(stored(&mut brokers), [true; 3]);
        let host = brokers.member(1).host;
        let capacity_bytes = brokers.simulation.disk_bytes(host) * 100 / 96;
        let faults = DiskFaults { capacity_bytes, ..DiskFaults::default() };
        brokers.simulation.set_disk_faults(host, faults);
        wait(&mut brokers, 10);
        assert_eq!(clock(&mut brokers, 1).steps.is_empty(), is_return);
        assert!(is_return || has_records(&mut brokers));
    }
}

#[test]
fn a_step_purges_no_tombstone_and_compacts_no_young_record() {
    for (lag_ms, copies) in [("0", 1), ("60000", 2)] {
        let mut brokers = started(1);
        let settings = [
            ("cleanup.policy", "compact"),
            ("segment.bytes", "100"),
            ("min.cleanable.dirty.ratio", "0.01"),
            ("min.compaction.lag.ms", lag_ms),
        ];
        for (name, value) in settings {
            assert!(tiered::alter_topic(&mut brokers, TOPIC, name, value).is_none());
        }
        let copies_after = |brokers: &mut Brokers, seconds| {
            wait(brokers, seconds);
            for _ in 0..2 {
                // A round of the cleaner needs a new closed segment.
                (0..2).for_each(|_| write(brokers, b"other", Some(b"two")));
                wait(brokers, 3);
            }
            let disk = brokers.simulation.disk_view(brokers.member(1).host);
            let segments = disk.read_files(|it| it.ends_with(".log")).concat();
            segments.windows(6).filter(|it| it == b"doomed").count()
        };
        write(&mut brokers, b"doomed", Some(b"one"));
        write(&mut brokers, b"doomed", None);
        assert_eq!(copies_after(&mut brokers, 0), copies);
        step(&mut brokers, YEAR_MS);
        assert_eq!(copies_after(&mut brokers, 0), copies, "a lag of {lag_ms}");
        assert!(copies_after(&mut brokers, 60) < copies, "a lag of {lag_ms}");
    }
}

#[test]
fn a_step_aborts_no_transaction_also_at_its_next_coordinator() {
    let mut brokers = started(1);
    // The producer's timestamps are not those of any clock.
    assert!(tiered::alter_topic(&mut brokers, TOPIC, "retention.ms", "-1").is_none());
    let mut producer = tiered::begin(&mut brokers, "id", "one");
    wait(&mut brokers, 2);
    step(&mut brokers, YEAR_MS);
    brokers.crash(1, CrashKind::Process);
    brokers.start();
    wait(&mut brokers, 10);
    brokers.client(async move |_| {
        while let Err(failure) = producer.end(true).await {
            assert!(failure.code().is_none_or(crate::workload::passes), "{failure:?}");
            producer.client.back_off().await;
        }
    });
    wait(&mut brokers, 1);
    assert_eq!(tiered::committed(&mut brokers), ["one"]);
}

#[test]
fn a_step_deletes_nothing_in_the_remote_store() {
    let (mut brokers, _store) = tiered::cluster(1, 1, &SETTINGS);
    write(&mut brokers, b"key", Some(b"one"));
    tiered::evict(&mut brokers, 1);
    step(&mut brokers, YEAR_MS);
    wait(&mut brokers, 20);
    assert_eq!(tiered::committed(&mut brokers), ["one"]);
    wait(&mut brokers, 45);
    assert!(!has_records(&mut brokers));
}
