//! Metrics of groups. Abandoned groups can outnumber the others by far, so all are ranked first,
//! and only the offsets that fit the page are copied.

use std::cmp::Reverse;
use std::future::ready;
use std::rc::Rc;

use ringlane_coordinator::group::{GroupSummary, Groups};
use ringlane_reactor::ShardId;
use ringlane_sorted::SortedMap;

use super::metrics_endpoint::{Family, Page};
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

/// Adds the rows of `groups`, in their order, until the page is full.
pub(super) async fn add_rows(
    page: &mut Page,
    shard: &Rc<Shard>,
    mut groups: &[RankedGroup],
    bounds: &Bounds<'_>,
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
            ready(Vec::from_iter(own.map(|(_, id)| offsets_of(shard, id))).into_iter())
        };
        let mut copied = shard.router.call_all(shard, copy).await;
        for RankedGroup { summary, shard: owner, .. } in chunk {
            let id = summary.group_id.as_str();
            page.add(
                Family::GroupMembers,
                &[id, summary.group_type.as_str()],
                summary.member_count,
            );
            let offsets = copied.get_mut(usize::from(owner.0)).and_then(Iterator::next);
            for (topic, index, offset) in offsets.unwrap_or_default() {
                let labels = [id, &topic, &index.to_string()];
                page.add(Family::GroupOffset, &labels, offset);
                if let Some((start, end)) = bounds.get(&(topic.as_str(), index)) {
                    page.add(Family::GroupLag, &labels, (end - offset.max(*start)).max(0));
                }
                shard.reactor.yield_if_due().await;
            }
        }
        groups = rest;
    }
    page.leave_out(groups.iter().map(|group| 1 + group.offsets).sum());
}

/// Returns the topic, the partition and the value of each offset of a group.
fn offsets_of(shard: &Shard, id: &str) -> Vec<(String, i32, i64)> {
    let mut offsets = Vec::new();
    for coordinator in shard.groups.all() {
        coordinator.sample(|groups| {
            let all = groups.all_committed(id);
            offsets.extend(all.map(|(topic, index, at)| (topic.to_owned(), index, at.offset)));
        });
    }
    offsets
}
