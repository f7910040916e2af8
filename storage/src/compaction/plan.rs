//! Decides what to clean, without I/O: the dirty part of a log, whether it is due, and the dirtiest
//! log. It also decides how segments are joined. Kafka has `LogCleanerManager.cleanableOffsets` and
//! `Cleaner.groupSegmentsBySize` for this.

use std::cmp::Ordering;
use std::ops::Range;

use ringlane_batch::{Offset, TimestampMs};

use crate::config::CompactionConfig;
use crate::segment::SegmentView;

/// The part of a log between the offsets that are clean and the first one that must not be touched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Dirty {
    /// The first offset that is not clean.
    pub(crate) first: Offset,
    /// The base of the first segment that is not touched. At least `first`'s segment's base.
    pub(crate) first_uncleanable: Offset,
    /// Bytes of segments before `first`.
    pub(crate) clean_bytes: u64,
    /// Bytes of segments in `first..first_uncleanable`.
    pub(crate) cleanable_bytes: u64,
}

/// Returns the segments that may be cleaned at all: not the active one, and nothing at or above
/// `limit`. That is the lowest of recovery point, high watermark and last stable offset.
pub(crate) fn touchable(segments: &[SegmentView], limit: Offset) -> &[SegmentView] {
    let inactive = &segments[..segments.len().saturating_sub(1)];
    &inactive[..inactive.partition_point(|segment| segment.end <= limit)]
}

/// Returns where the dirty part begins: where the last round ended, but not before the log's start.
pub(crate) fn first_dirty(cleaned_to: Option<Offset>, log_start: Offset) -> Offset {
    cleaned_to.unwrap_or(log_start).max(log_start)
}

/// Returns the dirty part of a log whose `segments` may all be cleaned.
pub(crate) fn dirty(segments: &[SegmentView], first: Offset) -> Dirty {
    let clean = segments.partition_point(|segment| segment.end <= first);
    let bytes = |segments: &[SegmentView]| segments.iter().map(|segment| segment.len).sum();
    Dirty {
        first,
        first_uncleanable: segments.last().map_or(first, |last| last.end),
        clean_bytes: bytes(&segments[..clean]),
        cleanable_bytes: bytes(&segments[clean..]),
    }
}

impl Dirty {
    /// Returns how many keys the dirty part can have.
    pub(crate) fn keys_max(&self) -> u64 {
        self.first_uncleanable.distance_from(self.first).max(1) as u64
    }

    /// Returns how much of the log is dirty, in 0..=1.
    pub(crate) fn ratio(&self) -> f64 {
        match self.clean_bytes + self.cleanable_bytes {
            0 => 0.0,
            total => self.cleanable_bytes as f64 / total as f64,
        }
    }

    /// Returns whether the log is to be cleaned: it is dirty enough, or a record is older than
    /// `max.compaction.lag.ms` (KIP-354).
    pub(crate) fn is_due(&self, config: &CompactionConfig, is_overdue: bool) -> bool {
        let dirty_enough = self.ratio() > config.min_cleanable_dirty_ratio;
        self.cleanable_bytes > 0 && (dirty_enough || is_overdue)
    }

    /// Returns whether there are segments, and a round could only purge tombstones from them.
    pub(crate) fn is_all_clean(&self) -> bool {
        self.clean_bytes > 0 && self.first == self.first_uncleanable
    }

    /// Returns whether a round pays that covers only this `share` of the dirty part. It rewrites
    /// all of the clean part, too.
    pub(crate) fn is_worth_a_part(&self, share: f64) -> bool {
        self.clean_bytes as f64 <= 2.0 * share * self.cleanable_bytes as f64
    }

    /// Orders two logs by which is cleaned first: the greater.
    pub(crate) fn dirtiness(&self, other: &Self) -> Ordering {
        self.ratio().total_cmp(&other.ratio())
    }
}

/// Returns whether a segment whose newest record has this timestamp is too young
/// (`min.compaction.lag.ms`, KIP-58).
pub(crate) fn is_too_young(newest_ms: i64, config: &CompactionConfig, now_ms: i64) -> bool {
    let lag_ms = config.min_compaction_lag_ms;
    lag_ms > 0 && newest_ms > now_ms.saturating_sub(lag_ms)
}

/// Returns whether a dirty segment must be cleaned now, as its first batch has this timestamp
/// (`max.compaction.lag.ms`, KIP-354).
pub(crate) fn is_overdue(first_ms: i64, config: &CompactionConfig, now_ms: i64) -> bool {
    first_ms > 0 && first_ms < now_ms.saturating_sub(config.max_compaction_lag_ms.max(0))
}

/// Returns when a log that gets no more writes is due for the purge of the tombstones that a round
/// has left. A follower may hold them back, so a horizon that has passed is tried again later.
pub(crate) fn purge_time(
    latest_horizon: Option<TimestampMs>,
    config: &CompactionConfig,
    now_ms: i64,
) -> i64 {
    match latest_horizon {
        None => i64::MAX,
        Some(horizon) if horizon.0 > now_ms => horizon.0,
        Some(_) => now_ms.saturating_add(config.max_compaction_lag_ms),
    }
}

/// The limits of one new segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupLimits {
    pub(crate) segment_bytes: u64,
    pub(crate) index_bytes: u64,
}

/// Neighbours that go into one new segment, so that segments do not become ever smaller. Each group
/// holds at least one.
pub(crate) fn groups(segments: &[SegmentView], limits: GroupLimits) -> Vec<Range<usize>> {
    let mut groups: Vec<Range<usize>> = Vec::new();
    for (index, next) in segments.iter().enumerate() {
        match groups.last_mut() {
            Some(group) if fits(&segments[group.clone()], next, limits) => group.end = index + 1,
            _ => groups.push(index..index + 1),
        }
    }
    assert_eq!(groups.iter().map(Range::len).sum::<usize>(), segments.len(), "none is left out");
    groups
}

fn fits(group: &[SegmentView], next: &SegmentView, limits: GroupLimits) -> bool {
    let sum = |of: fn(&SegmentView) -> u64| group.iter().map(of).sum::<u64>() + of(next);
    // Offsets in an index are 32-bit and relative to the base.
    let last_delta = next.end.distance_from(group[0].base) - 1;
    sum(|segment| segment.len) <= limits.segment_bytes
        && sum(|segment| segment.offset_index_bytes) <= limits.index_bytes
        && sum(|segment| segment.time_index_bytes) <= limits.index_bytes
        && last_delta <= i64::from(i32::MAX)
}

#[cfg(test)]
mod tests;
