//! Explains how far a group is behind. Its coordinator knows the offsets, and asks the leaders of
//! their partitions for the first unread records. The metrics and `group describe` both use this.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::{Offset, PartitionIndex};
use ringlane_client::groups::lag::{Explanation, FindUnread, PartitionLag, Unread};
use ringlane_controller::BrokerId;
use ringlane_coordinator::group::Position;
use ringlane_reactor::{Instant, join_all};
use ringlane_sorted::SortedMap;

use crate::cluster::calls;
use crate::partition::{Partition, PartitionKey};
use crate::shard::Shard;

/// Six of Java's automatic commits.
const STUCK_MS: i64 = 30_000;
/// A shorter transaction is ordinary.
const BLOCKED_MS: i64 = 5000;
/// So many of the longest topic names fit one call.
const PARTITIONS_PER_CALL: usize = 3000;
/// A hung leader must leave time for the groups that follow.
const CALL_TIMEOUT: Duration = Duration::from_millis(1500);

/// Returns the lag in each position of each group. What a leader has not reported by `deadline`
/// is unknown.
pub(crate) async fn explain(
    shard: &Rc<Shard>,
    groups: Vec<Vec<Position>>,
    deadline: Instant,
) -> Vec<Vec<PartitionLag>> {
    let positions = Vec::from_iter(groups.iter().flatten());
    let mut unread = Vec::with_capacity(positions.len());
    for chunk in positions.chunks(PARTITIONS_PER_CALL) {
        unread.extend(ask_leaders(shard, chunk, deadline).await);
    }
    let (mut unread, now_ms) = (unread.into_iter(), shard.reactor.wall_clock_ms());
    let of_group = |positions: Vec<Position>| {
        let rows = positions.into_iter().zip(&mut unread).map(|(position, unread)| PartitionLag {
            lag: judge(&position, unread, now_ms),
            records: unread.map(|it| it.records),
            at: (position.topic, position.partition, position.offset),
        });
        rows.collect()
    };
    groups.into_iter().map(of_group).collect()
}

fn judge(position: &Position, unread: Option<Unread>, now_ms: i64) -> Explanation {
    let commit_time_ms = position.times_ms.map(|(committed_ms, _)| committed_ms);
    let Some(unread) = unread else { return Explanation { commit_time_ms, ..Default::default() } };
    let stuck_ms = position.times_ms.and_then(|(committed_ms, moved_ms)| {
        // Consumers that assign partitions themselves show only by their commits that they run.
        let is_running = position.has_reader || now_ms.saturating_sub(committed_ms) < STUCK_MS;
        let can_read = unread.lost == 0 && unread.open_producer_id.is_none();
        let ms = now_ms.saturating_sub(moved_ms).min(unread.age_ms);
        let ms = unread.unblocked_ms.map_or(ms, |since| ms.min(since));
        (is_running && can_read && ms >= STUCK_MS).then_some(ms)
    });
    Explanation {
        behind_ms: Some(unread.age_ms),
        commit_time_ms,
        lost_records: unread.lost,
        stuck_ms,
        blocking_producer_id: unread.open_producer_id.filter(|_| unread.age_ms >= BLOCKED_MS),
    }
}

async fn ask_leaders(
    shard: &Rc<Shard>,
    positions: &[&Position],
    deadline: Instant,
) -> Vec<Option<Unread>> {
    let (image, mut all) = (shard.image.current(), vec![None; positions.len()]);
    let timeout = deadline.saturating_since(shard.reactor.now()).min(CALL_TIMEOUT);
    let mut by_leader = SortedMap::<BrokerId, Vec<usize>>::new();
    for (row, it) in positions.iter().enumerate().filter(|_| !timeout.is_zero()) {
        let partition = image.partition(&it.topic, PartitionIndex(it.partition));
        if let Some(leader) = partition.and_then(|partition| partition.leader) {
            by_leader.entry(leader).or_default().push(row);
        }
    }
    let ask = async |leader: BrokerId, rows: &[usize]| {
        let asked = rows.iter().map(|row| positions[*row]);
        let call =
            FindUnread(asked.map(|it| (it.topic.clone(), it.partition, it.offset)).collect());
        match leader == shard.broker() {
            true => find_unread(shard, call).await,
            false => calls::call(shard, leader, &call).await.unwrap_or_default(),
        }
    };
    let calls = by_leader.iter().map(|(leader, rows)| {
        Box::pin(shard.reactor.timeout(timeout, Box::pin(ask(*leader, rows))))
    });
    for (rows, found) in by_leader.values().zip(join_all(calls.collect()).await) {
        for (row, unread) in rows.iter().zip(found.unwrap_or_default()) {
            all[*row] = unread;
        }
    }
    all
}

/// Looks into the logs that this broker leads.
pub(crate) async fn find_unread(shard: &Rc<Shard>, call: FindUnread) -> Vec<Option<Unread>> {
    let image = shard.image.current();
    let keys = call.0.iter().enumerate().filter_map(|(row, (topic, partition, offset))| {
        Some((row, (image.topic(topic)?.id, PartitionIndex(*partition)), *offset))
    });
    let keys = Arc::<[(usize, PartitionKey, Option<i64>)]>::from_iter(keys);
    let on_shard = move |shard: &Rc<Shard>| {
        let (shard, keys) = (shard.clone(), keys.clone());
        async move {
            let mut found = Vec::new();
            for (row, key, offset) in keys.iter() {
                if let Some(partition) = shard.partitions.find(*key).filter(|it| it.leads()) {
                    found.push((*row, unread_in(&shard, &partition, *offset).await));
                    shard.reactor.yield_if_due().await;
                }
            }
            found
        }
    };
    let mut all = vec![None; call.0.len()];
    for (row, unread) in shard.router.call_all(shard, on_shard).await.into_iter().flatten() {
        all[row] = unread;
    }
    all
}

async fn unread_in(shard: &Shard, partition: &Partition, offset: Option<i64>) -> Option<Unread> {
    if partition.hides_records() {
        return None;
    }
    let (start, end) = (partition.log_start(), partition.high_watermark().offset());
    let offset = offset.filter(|offset| *offset >= 0).map_or(start, Offset);
    let from = offset.max(start);
    // The first record on disk is younger than those that only the remote store has.
    let first =
        partition.log.dating().first_record(from.max(partition.local_log_start())..end).await;
    let first = first.ok()?;
    let stable = partition.last_stable_offset().offset();
    let producers = first.filter(|(offset, _)| *offset == stable).map(|_| partition.producers());
    let open = producers.into_iter().flatten().find(|it| it.transaction_start == Some(stable));
    let age_ms = first.map_or(0, |(_, ms)| shard.reactor.wall_clock_ms().saturating_sub(ms).max(0));
    let (now, blocked_at) = (shard.reactor.now(), &partition.usage.blocked_at);
    if open.is_some() && age_ms >= BLOCKED_MS {
        blocked_at.set(Some(now));
    }
    Some(Unread {
        unblocked_ms: blocked_at.get().map(|at| now.saturating_since(at).as_millis() as i64),
        records: (end.0 - from.0).max(0),
        lost: from.0 - offset.0,
        age_ms,
        open_producer_id: open.map(|it| it.producer_id.0),
    })
}

#[test]
fn a_group_is_stuck_only_while_it_runs_and_has_an_old_record_to_read() {
    const NOW_MS: i64 = 1_000_000;
    let judged = |(committed_ago, moved_ago): (i64, i64), has_reader, unread| {
        let times_ms = Some((NOW_MS - committed_ago, NOW_MS - moved_ago));
        let position =
            Position { topic: "t".into(), partition: 0, offset: Some(5), times_ms, has_reader };
        let lag = judge(&position, Some(unread), NOW_MS);
        (lag.stuck_ms, lag.blocking_producer_id)
    };
    let old = Unread { records: 1, age_ms: 60_000, ..Unread::default() };
    assert_eq!(judged((1000, 90_000), true, old), (Some(60_000), None));
    assert_eq!(judged((1000, 40_000), false, old), (Some(40_000), None));
    assert_eq!(judged((90_000, 90_000), false, old), (None, None), "it has stopped");
    assert_eq!(judged((1000, 1000), true, old), (None, None), "it is only slow");
    assert_eq!(judged((1000, 90_000), true, Unread { age_ms: 2000, ..old }), (None, None));
    let freed = Unread { unblocked_ms: Some(2000), ..old };
    assert_eq!(judged((1000, 90_000), true, freed), (None, None), "a transaction has just ended");
    let open = Unread { open_producer_id: Some(7), ..old };
    assert_eq!(judged((1000, 90_000), true, open), (None, Some(7)));
    assert_eq!(judged((1000, 90_000), true, Unread { age_ms: 100, ..open }), (None, None));
}
