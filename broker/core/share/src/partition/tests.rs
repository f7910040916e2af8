//! Share partitions over a log in memory, with failovers.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proptest::prelude::*;
use ringlane_batch::{BatchBuilder, BatchFields, BatchView, Codec, Header, TimestampMs};

use super::AcknowledgeType::{Accept, Reject, Release, Renew};
use super::*;

const SECOND: Duration = Duration::from_secs(1);

struct World {
    queue: SharePartition,
    stored: State,
    /// Batches, and whether each is aborted.
    log: Vec<(Bytes, bool)>,
    end: Offset,
    now: Instant,
    is_strict: bool,
}

fn owner(member: u64) -> Owner {
    Owner { member: member.to_string().into(), session: member }
}

impl World {
    fn new(policy: Policy, batch_sizes: &[usize]) -> Self {
        let (stored, now) =
            (State { start_offset: Offset(0), ..State::default() }, Instant::default());
        let queue = SharePartition::load(&stored, policy, now);
        let mut world = Self { queue, stored, log: vec![], end: Offset(0), now, is_strict: false };
        batch_sizes.iter().for_each(|size| world.produce(&vec!["="; *size]));
        world
    }

    /// Appends a record for each `header=value`. Any other text is a compacted record.
    fn produce(&mut self, headers: &[&str]) {
        let mut batch = BatchBuilder::new(Codec::None);
        for (delta, text) in (0..).zip(headers) {
            let Some((key, value)) = text.split_once('=') else { continue };
            let header = Header { key: key.as_bytes(), value: Some(value.as_bytes()) };
            batch.append_at(delta, TimestampMs(self.now_ms()), None, None, &[header]);
        }
        let last_offset_delta = Some(headers.len() as i32 - 1);
        let fields = BatchFields { base_offset: self.end, last_offset_delta, ..Default::default() };
        self.log.push((batch.finish(&fields), false));
        self.end = self.end.plus(headers.len() as i64);
    }

    fn now_ms(&self) -> i64 {
        (self.now.as_nanos() / 1_000_000) as i64
    }

    fn fetch(&mut self, member: u64, records_left: i64) -> Vec<(Range<i64>, i16)> {
        let mut by = Acquisition {
            owner: owner(member),
            records_left,
            is_strict: self.is_strict,
            range_len: 500,
            position: Offset(0),
            now: self.now,
            wall_clock_ms: self.now_ms(),
            acquired: vec![],
        };
        while by.records_left > 0
            && let Some(due) = self.queue.next_read(by.position..self.end)
        {
            by.position = due.start;
            let mut log = self.log.iter().map(|it| (BatchView::parse(&it.0).unwrap(), it.1));
            let (batch, is_aborted) = log.find(|it| it.0.next_offset() > due.start).unwrap();
            self.queue.acquire(&batch, is_aborted, &mut by);
        }
        let plain = |it: &Acquired| (it.offsets.start.0..it.offsets.end.0, it.delivery_count);
        by.acquired.iter().map(plain).collect()
    }

    fn ack(&mut self, member: u64, offsets: Range<i64>, kind: AcknowledgeType) -> bool {
        let mut all = Acknowledgements::default();
        all.push((offsets.start, offsets.end - 1), &[kind as i8], true).unwrap();
        self.queue.acknowledge(&member.to_string(), &all, self.now).is_ok()
    }

    fn pass(&mut self, ms: u64) {
        self.now = self.now + Duration::from_millis(ms);
        self.queue.tick(self.now);
    }

    fn fail_over(&mut self) {
        self.stored.merge(&self.queue.take_change());
        self.queue = SharePartition::load(&self.stored, self.queue.policy, self.now);
    }

    fn lag(&self) -> i64 {
        self.queue.backlog(self.end).lag
    }
}

#[test]
fn the_lag_leaves_out_deleted_records_before_the_state_is_trimmed() {
    let mut world = World::new(Policy::default(), &[10; 3]);
    assert_eq!(world.fetch(1, 10), [(0..10, 1)]);
    let lag_from = |start| world.queue.backlog_in(Offset(start)..world.end).lag;
    assert_eq!([0, 5, 25, 30].map(lag_from), [30, 25, 5, 0]);
}

#[test]
fn members_get_whole_batches_unless_their_limit_is_strict() {
    let mut world = World::new(Policy::default(), &[10; 3]);
    assert_eq!(world.fetch(1, 11), [(0..20, 1)]);
    world.is_strict = true;
    assert_eq!(world.fetch(2, 3), [(20..23, 1)]);
    assert_eq!(world.fetch(3, 99), [(23..30, 1)]);
}

#[test]
fn only_the_holder_acknowledges_and_a_failed_request_changes_nothing() {
    let mut world = World::new(Policy::default(), &[5, 5]);
    world.fetch(1, 1);
    world.fetch(2, 1);
    assert!(!world.ack(1, 0..6, Accept) && !world.ack(2, 5..11, Accept));
    assert!(!world.queue.has_change());
    assert!(world.ack(2, 5..10, Accept) && !world.ack(2, 5..10, Accept));
    assert!(world.ack(1, 0..5, Reject));
    assert_eq!((world.lag(), world.queue.take_change().start_offset), (0, Offset(10)));
}

#[test]
fn malformed_acknowledgements_are_refused() {
    let cases: [((i64, i64), &[i8]); 7] = [
        ((4, 9), &[1]),
        ((9, 8), &[1]),
        ((5, i64::MAX), &[1]),
        ((5, 5), &[]),
        ((5, 7), &[1, 1]),
        ((5, 5), &[-1]),
        ((5, 5), &[4]),
    ];
    for (offsets, types) in cases {
        let mut all = Acknowledgements::default();
        all.push((0, 4), &[1, 1, 0, 2, 3], false).unwrap();
        assert!(all.push(offsets, types, false).is_err(), "{offsets:?} {types:?}");
    }
}

#[test]
fn a_lock_ends_with_its_time_or_its_session_unless_it_is_renewed() {
    let mut world = World::new(Policy::default(), &[4]);
    world.fetch(1, 9);
    world.pass(29_999);
    assert!(world.ack(1, 0..1, Renew) && world.fetch(2, 9).is_empty());
    world.pass(1);
    assert_eq!(world.fetch(2, 9), [(1..4, 2)]);
    world.queue.release_session(1, world.now);
    assert_eq!(world.fetch(3, 9), [(0..1, 2)]);
    world.queue.configure(Policy { allows_renewal: false, ..Policy::default() }, world.now);
    assert!(!world.ack(3, 0..1, Renew));
}

#[test]
fn records_that_were_never_sent_keep_their_delivery_count() {
    let mut world = World::new(Policy::default(), &[4]);
    world.fetch(1, 9);
    world.queue.undo(&owner(1), &[Acquired { offsets: Offset(0)..Offset(4), delivery_count: 1 }]);
    assert_eq!(world.fetch(2, 9), [(0..4, 1)]);
}

#[test]
fn locks_are_bounded_and_one_slow_record_blocks_no_others() {
    let mut world = World::new(Policy { locks_max: 10, ..Policy::default() }, &[5, 5, 20_000]);
    assert_eq!(world.fetch(1, 99), [(0..10, 1)]);
    assert_eq!(world.fetch(2, 99), []);
    assert!(world.ack(1, 1..10, Accept));
    assert_eq!(world.fetch(2, 99), [(10..10_009, 1)]);
}

#[test]
fn a_record_that_crashes_its_consumer_is_given_up_alone() {
    for delivery_limit in 2..=10 {
        let policy = Policy { has_dead_letters: true, delivery_limit, ..Policy::default() };
        let mut world = World::new(policy, &[40]);
        while let [(offsets, _)] = &world.fetch(1, 99)[..] {
            let kind = if offsets.contains(&7) { Release } else { Accept };
            assert!(world.ack(1, offsets.clone(), kind));
        }
        world.fail_over();
        let (offsets, reason) = (Offset(7)..Offset(8), Reason::DeliveryLimit);
        let expected = GivenUp { offsets, delivery_count: delivery_limit, reason };
        assert!(world.queue.given_up().eq([expected]), "at {delivery_limit}");
        assert_eq!((world.lag(), world.fetch(1, 99)), (1, vec![]));
        world.queue.settle_dead(Offset(7)..Offset(8));
        assert_eq!(world.lag(), 0);
    }
}

#[test]
fn dead_records_take_no_locks_and_pause_deliveries_at_their_limit() {
    let policy = Policy { has_dead_letters: true, locks_max: 10, ..Policy::default() };
    let mut world = World::new(policy, &[DEAD_RANGES_MAX * 2 + 1]);
    world.is_strict = true;
    for at in (0..DEAD_RANGES_MAX as i64).map(|range| range * 2) {
        assert_eq!(world.fetch(1, 2), [(at..at + 2, 1)]);
        assert!(world.ack(1, at..at + 1, Reject) && world.ack(1, at + 1..at + 2, Accept));
    }
    assert_eq!(world.fetch(1, 2), []);
    world.queue.settle_dead(Offset(0)..Offset(1));
    assert_eq!(world.queue.take_change().start_offset, Offset(2));
    assert_eq!(world.fetch(1, 2).len(), 1);
}

#[test]
fn expiry_gives_up_all_records_that_are_not_locked_and_a_new_leader_knows_why() {
    let base = Policy { has_dead_letters: true, ..Policy::default() };
    let mut world = World::new(Policy { delay_max: SECOND * 60, backoff: SECOND, ..base }, &[]);
    world.produce(&["ringlane-delay-ms=9000", "=", "=", "="]);
    world.fetch(1, 9);
    assert!(world.ack(1, 1..2, Release) && world.ack(1, 2..3, Accept));
    world.produce(&["gap", "=", "gap"]);
    world.produce(&["="]);
    world.log[2].1 = true;
    world.produce(&["="; 3]);
    while let Some(from) = world.queue.next_expiring(Offset(10)) {
        let mut log = world.log.iter().map(|it| (BatchView::parse(&it.0).unwrap(), it.1));
        let (batch, is_aborted) = log.find(|it| it.0.next_offset() > from).unwrap();
        world.queue.expire(&batch, is_aborted, from..Offset(10));
    }
    assert!(world.ack(1, 3..4, Accept));
    world.fail_over();
    assert!(world.queue.given_up().all(|it| it.reason == Reason::Expired));
    let dead = world.queue.given_up();
    let dead = dead.map(|it| (it.offsets.start.0..it.offsets.end.0, it.delivery_count));
    assert_eq!(Vec::from_iter(dead), [(0..1, 0), (1..2, 1), (5..6, 0), (8..10, 0)]);
    assert_eq!(world.fetch(1, 9), [(10..11, 1)]);
}

/// KAFKA-19954.
#[test]
fn a_start_offset_within_a_batch_locks_nothing_twice() {
    let mut world = World::new(Policy::default(), &[100]);
    world.fetch(1, 1);
    assert!(world.ack(1, 0..5, Accept) && world.ack(1, 50..60, Accept));
    world.fail_over();
    assert_eq!(world.fetch(1, 1), [(5..50, 1), (60..100, 1)]);
    assert!(world.ack(1, 5..10, Accept) && world.ack(1, 10..11, Release));
    assert_eq!(world.fetch(2, 99), [(10..11, 2)]);
}

#[test]
fn aborted_compacted_and_deleted_offsets_need_no_acknowledgement() {
    let mut world = World::new(Policy::default(), &[3; 3]);
    world.produce(&["gap", "=", "gap", "=", "gap"]);
    world.log[1].1 = true;
    world.log.remove(2);
    world.queue.trim(Offset(2));
    assert_eq!(world.fetch(1, 99), [(2..3, 1), (10..11, 1), (12..13, 1)]);
    world.queue.trim(Offset(11));
    assert_eq!((world.lag(), world.queue.take_counts().deleted), (3, 2));
}

#[test]
fn the_back_off_doubles_up_to_its_maximum_and_survives_a_failover() {
    let policy = Policy { backoff: SECOND, backoff_max: SECOND * 3, ..Policy::default() };
    let mut world = World::new(policy, &[1]);
    world.fetch(1, 1);
    for (count, wait_ms) in [(2, 1000), (3, 2000), (4, 3000)] {
        assert!(world.ack(1, 0..1, Release));
        if count == 3 {
            world.fail_over();
        }
        world.pass(wait_ms - 1);
        assert_eq!(world.fetch(1, 1), []);
        world.pass(wait_ms / 64 + 2);
        assert_eq!(world.fetch(1, 1), [(0..1, count)]);
    }
}

#[test]
fn delayed_records_take_no_locks_and_keep_their_time_after_a_failover() {
    let policy = Policy { delay_max: SECOND * 60, locks_max: 10, ..Policy::default() };
    let mut world = World::new(policy, &[]);
    world.pass(1000);
    world.produce(&["ringlane-delay-ms=9223372036854775807"; 50]);
    world.produce(&["ringlane-delay-ms=5000", "ringlane-deliver-at=5000", "ringlane-delay-ms=x"]);
    for (wait_ms, due) in [(0, 52), (4100, 51), (1000, 50)] {
        world.pass(wait_ms);
        world.fail_over();
        assert_eq!(world.fetch(1, 99), [(due..due + 1, 1)]);
        assert!(world.ack(1, due..due + 1, Accept));
    }
    world.pass(61_000);
    assert_eq!(world.fetch(1, 99), [(0..50, 1)]);
}

#[test]
fn at_the_range_limit_later_records_wait_until_delays_are_switched_off() {
    let policy = Policy { delay_max: SECOND * 60, waiting_ranges_max: 2, ..Policy::default() };
    let mut world = World::new(policy, &[]);
    world.produce(&["ringlane-delay-ms=1000", "ringlane-delay-ms=2000", "="]);
    assert_eq!(world.fetch(1, 99), []);
    assert!(world.queue.backlog(world.end).is_at_range_limit);
    world.queue.configure(Policy { delay_max: Duration::ZERO, ..policy }, world.now);
    assert_eq!(world.fetch(1, 99), [(0..3, 1)]);
}

#[test]
fn a_steady_stream_with_one_delay_stays_below_the_default_range_limit() {
    for wait in [SECOND, SECOND * 3600, SECOND * 30 * 86_400] {
        let times = (0..20_000).map(|step| Instant::default() + wait / 20_000 * step);
        let ends: BTreeSet<_> = times.map(|now| end_of_wait(now, wait)).collect();
        assert!(ends.len() < Policy::default().waiting_ranges_max);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn no_record_is_lost_locked_twice_or_delivered_after_it_was_accepted(
        steps in prop::collection::vec((0..8_u8, 0..3_u64, 1..9_usize), 1..80),
        waiting_ranges_max in 1..9_usize,
    ) {
        let base = Policy { has_dead_letters: true, locks_max: 12, ..Policy::default() };
        let policy = Policy { delay_max: SECOND * 60, backoff: SECOND, waiting_ranges_max, ..base };
        let mut world = World::new(policy, &[]);
        let (mut locks, mut settled) = (BTreeMap::new(), BTreeSet::new());
        let mut steps = steps.into_iter().map(Some).chain([None; 3000]).zip([1, 3, 6].repeat(2000));
        while let Some((step, idle)) = steps.next().filter(|it| it.0.is_some() || world.lag() > 0) {
            let (kind, member, n) = step.unwrap_or((idle, 0, 8));
            world.is_strict = kind == 2;
            locks.retain(|_, (_, until)| *until > world.now);
            match kind {
                0 => world.produce(&["=", "ringlane-delay-ms=9000", "="].repeat(3)[..n]),
                1 | 2 => for at in world.fetch(member, n as i64).into_iter().flat_map(|it| it.0) {
                    let before = locks.insert(at, (member, world.now + policy.lock_duration));
                    prop_assert!(before.is_none() && !settled.contains(&at));
                },
                3..=5 => for (at, (holder, _)) in (0..n).map_while(|_| locks.pop_last()) {
                    let kind = [Accept, Release, Reject][usize::from(kind - 3)];
                    prop_assert!(world.ack(holder, at..at + 1, kind));
                    settled.extend(Some(at).filter(|_| kind == Accept));
                },
                6 => {
                    world.pass(n as u64 * 3000);
                    for dead in world.queue.given_up().collect::<Vec<_>>() {
                        settled.extend(dead.offsets.start.0..dead.offsets.end.0);
                        world.queue.settle_dead(dead.offsets);
                    }
                }
                _ => {
                    world.fail_over();
                    locks.clear();
                }
            }
            prop_assert_eq!(world.lag(), world.end.0 - settled.len() as i64);
        }
        prop_assert_eq!(world.lag(), 0);
    }
}
