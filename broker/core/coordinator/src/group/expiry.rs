//! Decides which offsets have expired (KIP-211). Unless their retention is set, offsets stay beyond
//! it while their partitions have the records after them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ringlane_batch::TopicId;
use ringlane_reactor::ClockSteps;

use super::config::GroupConfig;
use super::metadata::Metadata;
use super::offsets::{Expiry, Offsets};
use super::request::Now;

/// How many of the longest abandoned groups a search remembers.
const ABANDONED_MAX: usize = 1_000;

/// The log start offsets of some topics, by partition.
pub type LogStarts = BTreeMap<TopicId, BTreeMap<i32, i64>>;

/// Groups with the time of their last use.
type Abandoned = BTreeSet<(i64, String)>;

/// The periodic search for what has expired.
#[derive(Debug, Default)]
pub(super) struct Search {
    /// The last group that the search in progress has visited.
    pub(super) cursor: Option<String>,
    pub(super) is_paused: bool,
    /// Whether the search in progress only gives origins to the groups of earlier releases.
    pub(super) is_for_origins: bool,
    pub(super) has_given_origins: bool,
    pub(super) clock_steps: ClockSteps,
    pub(super) log_starts: Arc<LogStarts>,
    /// The topics with offsets that expire once the log start has passed them.
    pub(super) wanted: BTreeSet<TopicId>,
    /// The groups that stay only because of those, as the last whole search has found them.
    abandoned: Abandoned,
    next_abandoned: Abandoned,
}

/// One group at one moment.
pub(super) struct Case<'a> {
    pub(super) offsets: &'a Offsets,
    pub(super) expiry: Expiry,
    pub(super) consumes: &'a dyn Fn(&str) -> bool,
    pub(super) config: &'a GroupConfig,
    pub(super) metadata: &'a dyn Metadata,
    pub(super) now: Now,
}

/// What the retention means for one group.
#[derive(Default)]
pub(super) struct Verdict {
    pub(super) expired: Vec<(String, i32)>,
    /// The topics that are gone, or in which the group has long had no offset and no member.
    pub(super) unused_origins: Vec<String>,
    /// The topics of the offsets that stay only for their records.
    pub(super) held: BTreeSet<TopicId>,
    /// Whether the group has lately read a topic without a commit, which may still gain partitions.
    has_recent_origin: bool,
    /// Whether any offset is in use or within its retention.
    pub(super) is_live: bool,
    last_used_ms: i64,
}

impl Verdict {
    /// Returns whether a group that is not live stays as long as there is room.
    pub(super) fn is_held(&self) -> bool {
        self.has_recent_origin || !self.held.is_empty()
    }
}

impl Search {
    /// An offset does not expire while its topic is consumed or a commit of it is pending.
    pub(super) fn judge(&self, case: &Case<'_>) -> Verdict {
        let Case { offsets, expiry, consumes, config, metadata, now } = *case;
        let is_over = |from_ms: i64, period_ms| {
            let now_ms = self.clock_steps.expiry_ms(now.instant, now.wall_clock_ms, period_ms);
            expiry != Expiry::Never && now_ms >= from_ms.saturating_add(period_ms)
        };
        let mut verdict = Verdict { is_live: offsets.has_pending(), ..Verdict::default() };
        for (name, partition, offset, committed_ms) in offsets.dated(metadata) {
            let (from_ms, period_ms) = match offset.expire_timestamp_ms {
                Some(due_ms) => (committed_ms, due_ms.saturating_sub(committed_ms)),
                None => (expiry.start_ms(committed_ms), config.offsets_retention_ms),
            };
            if !is_over(from_ms, period_ms) || consumes(name) || offsets.is_pending(name, partition)
            {
                verdict.is_live = true;
                continue;
            }
            let may_stay = offset.expire_timestamp_ms.is_none()
                && !is_over(from_ms, config.offsets_retention_max_ms)
                && offsets.committed(name, partition, metadata).is_some();
            let topic = metadata.topic(name).filter(|_| may_stay).map(|topic| topic.id);
            let log_start = |id: &TopicId| self.log_starts.get(id)?.get(&partition);
            match topic.filter(|id| log_start(id).is_none_or(|start| *start <= offset.offset)) {
                Some(id) => {
                    verdict.held.insert(id);
                    verdict.last_used_ms = verdict.last_used_ms.max(from_ms);
                }
                None => verdict.expired.push((name.to_owned(), partition)),
            }
        }
        for (name, origin) in offsets.origins.iter() {
            let is_gone = metadata.topic(name).is_none_or(|topic| topic.id != origin.topic_id);
            let has_offsets = offsets.partitions_of(name, metadata).next().is_some();
            let from_ms = expiry.start_ms(origin.since_ms);
            let is_left = !consumes(name) && is_over(from_ms, config.offsets_retention_ms);
            if is_gone || is_left && !has_offsets {
                verdict.unused_origins.push(name.to_owned());
            } else if !has_offsets && config.extends_retention() {
                verdict.has_recent_origin = true;
            }
        }
        verdict
    }

    /// Notes a group without members, whose offsets stay only for their records.
    pub(super) fn note_abandoned(&mut self, id: &str, verdict: &Verdict) {
        self.next_abandoned.insert((verdict.last_used_ms, id.to_owned()));
        if self.next_abandoned.len() > ABANDONED_MAX {
            self.next_abandoned.pop_last();
        }
    }

    /// Notes that every group has been visited.
    pub(super) fn finish(&mut self) {
        self.abandoned = std::mem::take(&mut self.next_abandoned);
        self.is_for_origins = false;
    }

    /// Returns the longest abandoned group of the last search. It may have been used since.
    pub(super) fn take_abandoned(&mut self) -> Option<String> {
        self.abandoned.pop_first().map(|(_, id)| id).filter(|_| !self.is_paused)
    }
}
