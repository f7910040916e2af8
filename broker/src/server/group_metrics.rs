//! Metrics of groups. Abandoned groups can outnumber the others by far, so all are ranked first,
//! and only the offsets that fit the page are copied.

use std::cmp::Reverse;
use std::future::ready;
use std::rc::Rc;

use ringlane_client::groups::lag::PartitionLag;
use ringlane_coordinator::group::Position;
use ringlane_coordinator::group::{GroupSummary, Groups};
use ringlane_reactor::{Instant, ShardId};
use ringlane_sorted::SortedMap;

use super::metrics_endpoint::{Family, Page};
use crate::lag;
use crate::shard::Shard;

/// One call to the shards copies about so many offsets.
const OFFSETS_AT_ONCE: usize = 2000;
/// More groups are sorted beside the shard.
const SORTED_INLINE_MAX: usize = 2000;

/// The start and the end of the partitions that this broker has a replica of.
pub(super) type Bounds<'a> = SortedMap<(&'a str, i32), (i64, i64)>;

pub(super) struct RankedGroup {
    pub(super) summary: GroupSummary,
    shard: ShardId,
    offsets: usize,
    committed_ms: i64,
}

/// Adds the broker's totals. Returns the groups with members, and then the others by their last
/// commit: consumers that assign partitions themselves are no members.
pub(super) async fn add_totals(
    page: &mut Page,
    shard: &Shard,
    all: Vec<Vec<RankedGroup>>,
) -> Vec<RankedGroup> {
    let is_long = all.iter().map(Vec::len).sum::<usize>() > SORTED_INLINE_MAX;
    let rank = move || {
        let mut all = Vec::from_iter(all.into_iter().flatten());
        all.sort_by_key(|it| (it.summary.member_count == 0).then_some(Reverse(it.committed_ms)));
        let mut states = SortedMap::<&str, SortedMap<&str, usize>>::new();
        for RankedGroup { summary, .. } in &all {
            let types = states.entry(summary.state).or_default();
            *types.entry(summary.group_type.as_str()).or_default() += 1;
        }
        (all, states)
    };
    let (all, states) = shard.reactor.offload(is_long, rank).await;
    for (state, types) in states {
        page.add(Family::Groups, &[state], types.values().sum::<usize>());
        for (group_type, count) in types {
            page.add(Family::GroupsByType, &[group_type, state], count);
        }
    }
    page.add(Family::CommittedOffsets, &[], all.iter().map(|it| it.offsets).sum::<usize>());
    all
}

/// Returns the groups that the shard coordinates, except those that are still loading.
pub(super) async fn list(shard: &Shard) -> Vec<RankedGroup> {
    let next = |groups: &Groups, after: Option<&RankedGroup>| {
        let summary = groups.summary_after(after.map(|it| it.summary.group_id.as_str()))?;
        let times = groups.all_committed(&summary.group_id).map(|it| it.2.commit_timestamp_ms);
        let (offsets, committed_ms) = times.fold((0, 0), |all, ms| (all.0 + 1, ms.max(all.1)));
        Some(RankedGroup { summary, shard: shard.reactor.shard(), offsets, committed_ms })
    };
    let mut all = Vec::new();
    for coordinator in shard.groups.all() {
        let first = all.len();
        while let Some(Some(group)) = coordinator.sample(|it| next(it, all[first..].last())) {
            all.push(group);
            shard.reactor.yield_if_due().await;
        }
    }
    all
}

/// Adds the rows of `groups`, in their order, until the page is full. Their leaders are asked for
/// the lag until `deadline`.
pub(super) async fn add_rows(
    page: &mut Page,
    shard: &Rc<Shard>,
    mut groups: &[RankedGroup],
    (bounds, deadline): (&Bounds<'_>, Instant),
) {
    while !groups.is_empty() && page.room() > 0 {
        let mut rows = 0;
        let last = groups.iter().position(|group| {
            rows += 1 + group.offsets;
            rows >= OFFSETS_AT_ONCE
        });
        let (chunk, rest) = groups.split_at(last.map_or(groups.len(), |last| last + 1));
        let ids = chunk.iter().map(|group| (group.shard, group.summary.group_id.clone()));
        let ids = std::sync::Arc::<[_]>::from_iter(ids);
        let copy = move |shard: &Rc<Shard>| {
            let own = ids.iter().filter(|(owner, _)| *owner == shard.reactor.shard());
            ready(Vec::from_iter(own.map(|(_, id)| positions_of(shard, id))).into_iter())
        };
        let mut copied = shard.router.call_all(shard, copy).await;
        let next = |it: &RankedGroup| copied.get_mut(usize::from(it.shard.0))?.next();
        let positions = chunk.iter().map(next).map(Option::unwrap_or_default).collect();
        for (group, lags) in chunk.iter().zip(lag::explain(shard, positions, deadline).await) {
            let (id, summary) = (group.summary.group_id.as_str(), &group.summary);
            page.add(
                Family::GroupMembers,
                &[id, summary.group_type.as_str()],
                summary.member_count,
            );
            for of_topic in lags.chunk_by(|one, other| one.at.0 == other.at.0) {
                add_topic(page, id, of_topic);
                for PartitionLag { at: (topic, index, offset), records, .. } in of_topic {
                    let labels = [id, topic, &index.to_string()];
                    if let Some(offset) = offset {
                        page.add(Family::GroupOffset, &labels, offset);
                    }
                    let own = bounds.get(&(topic.as_str(), *index));
                    let own =
                        own.map(|(start, end)| (end - offset.unwrap_or(0).max(*start)).max(0));
                    if let Some(records) = records.or(own) {
                        page.add(Family::GroupLag, &labels, records);
                    }
                    shard.reactor.yield_if_due().await;
                }
            }
        }
        groups = rest;
    }
    page.leave_out(groups.iter().map(|group| 1 + group.offsets).sum());
}

/// Adds the rows that sum up a group's partitions of one topic.
fn add_topic(page: &mut Page, group: &str, rows: &[PartitionLag]) {
    let (labels, lags) = ([group, rows[0].at.0.as_str()], || rows.iter().map(|row| row.lag));
    if let Some(ms) = lags().filter_map(|lag| lag.behind_ms).max() {
        page.add(Family::GroupLagSeconds, &labels, ms as f64 / 1e3);
    }
    if let Some(ms) = lags().filter_map(|lag| lag.commit_time_ms).max() {
        page.add(Family::GroupCommitTime, &labels, ms / 1000);
    }
    if let lost @ 1.. = lags().map(|lag| lag.lost_records).sum::<i64>() {
        page.add(Family::GroupLost, &labels, lost);
    }
    type IsIn = fn(&PartitionLag) -> bool;
    let states: [(&str, IsIn); 4] = [
        ("stuck", |row| row.lag.stuck_ms.is_some()),
        ("blocked", |row| row.lag.blocking_producer_id.is_some()),
        ("uncommitted", |row| row.lag.commit_time_ms.is_none() && row.records > Some(0)),
        ("unknown", |row| row.records.is_none()),
    ];
    for (state, is_in) in states {
        if let count @ 1.. = rows.iter().filter(|row| is_in(row)).count() {
            page.add(Family::GroupPartitions, &[labels[0], labels[1], state], count);
        }
    }
}

fn positions_of(shard: &Shard, id: &str) -> Vec<Position> {
    let all =
        shard.groups.all().into_iter().filter_map(|it| it.sample(|groups| groups.positions(id)));
    all.max_by_key(Vec::len).unwrap_or_default()
}
