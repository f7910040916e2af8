//! Decides what a follower must do to its log before it can append the leader's batches. Logs are
//! compared by their leader epochs (KIP-101, KIP-279), never by offsets alone.

use ringlane_batch::{LeaderEpoch, Offset};

use crate::incomplete_copy::IncompleteCopy;

/// What two replicas compare of their logs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogSummary {
    /// The log start offset.
    pub start: Offset,
    /// Version 1 of the protocol does not report it.
    pub high_watermark: Option<Offset>,
    /// The log end offset.
    pub end: Offset,
    /// Where each epoch begins, the oldest first.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// Set by a follower that has not finished copying a compacted log.
    pub copy: Option<IncompleteCopy>,
}

impl LogSummary {
    /// A log that has never had a record.
    pub const EMPTY: Self = Self {
        start: Offset::ZERO,
        high_watermark: Some(Offset::ZERO),
        end: Offset::ZERO,
        epochs: Vec::new(),
        copy: None,
    };

    /// Takes the fields in their order, without `copy`.
    pub fn new(
        start: Offset,
        high_watermark: Option<Offset>,
        end: Offset,
        epochs: Vec<(LeaderEpoch, Offset)>,
    ) -> Self {
        Self { start, high_watermark, end, epochs, copy: None }
    }

    fn epoch_end(&self, index: usize) -> Offset {
        self.epochs.get(index + 1).map_or(self.end, |(_, next)| *next)
    }
}

/// The leader's side of a comparison.
pub struct LeaderLog {
    /// Its offsets and epochs.
    pub summary: LogSummary,
    /// The offset before which compaction may have left gaps.
    pub compacted_end: Offset,
    /// The offset after the last tombstone or marker that compaction purged.
    pub purged_end: Offset,
}

impl LeaderLog {
    /// Returns whether `follower` is an incomplete copy of a log with this one's history.
    pub fn continues(&self, follower: &LogSummary) -> bool {
        let LogSummary { epochs, end, .. } = &self.summary;
        let last_batch = follower.epochs.iter().rfind(|(_, start)| *start < follower.end);
        follower.copy.is_some_and(|copy| {
            // A copy that was elected in the meantime has records of its own.
            last_batch.is_none_or(|(epoch, _)| *epoch <= copy.source_epoch)
                && follower.end < copy.required_end
                && copy.is_continued_by(epochs, *end, self.compacted_end)
        })
    }
}

/// What the leader knows of a follower before it sees its log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Standing {
    /// It is in the ISR or the ELR, so it must have every committed record at every moment.
    Electable,
    /// The same under quorum commit, where it may lag. It has shown this leader the log up to this
    /// offset before.
    Member(Offset),
    /// It has copied up to this offset from this leader, which has purged nothing after it since.
    Copying(Offset),
    /// Its records may come from any earlier leader.
    Unknown,
}

/// The result of a comparison.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Divergence {
    /// The logs are equal before this offset, and the follower truncates to it.
    At(Offset),
    /// The follower has nothing that the leader's log continues. It empties its log.
    Disjoint,
    /// The follower has missed tombstones or markers that were purged. It empties its log.
    Purged,
    /// An electable follower lacks committed records.
    FollowerLostRecords,
    /// The leader lacks committed records that an electable follower has.
    LeaderLostRecords,
    /// A member under quorum commit has lost records, or cannot catch up without emptying its log.
    MemberMustLeave,
}

/// Compares the log of a subscribing follower with its leader's.
pub(super) fn compare(follower: &LogSummary, standing: Standing, leader: &LeaderLog) -> Divergence {
    let own = &leader.summary;
    let mut common = common_end(follower, own);
    let is_resuming = match standing {
        Standing::Electable => return compare_electable(follower, own, common),
        Standing::Member(shown) => return compare_member(follower, leader, common, shown),
        Standing::Copying(copied) => common >= copied,
        Standing::Unknown => false,
    };
    let copy = follower.copy.filter(|_| leader.continues(follower));
    if copy.is_some() {
        common = follower.end;
    } else if common <= leader.compacted_end && !is_resuming {
        // A leader that copied a compacted log takes an epoch to begin at its first surviving
        // batch. The follower's uncommitted records may lie in the gap before that.
        common = common.min(follower.high_watermark.unwrap_or(common));
    }
    if follower.start == own.start {
        common = common.max(own.start);
    } else if common <= follower.start || common < own.start {
        return Divergence::Disjoint;
    }
    let harmless_end = copy.map_or(common, |copy| copy.cleaned_end.max(common));
    if harmless_end < leader.purged_end && !is_resuming {
        return Divergence::Purged;
    }
    Divergence::At(common)
}

/// An electable follower never empties its log: it could be elected before it has copied it again.
fn compare_electable(follower: &LogSummary, leader: &LogSummary, common: Offset) -> Divergence {
    let common = common.max(deleted_end(follower, leader));
    if Some(common) < leader.high_watermark {
        Divergence::FollowerLostRecords
    } else if Some(common) < follower.high_watermark {
        Divergence::LeaderLostRecords
    } else {
        Divergence::At(common)
    }
}

/// A member may lack committed records, but it must keep every one that it has.
fn compare_member(
    follower: &LogSummary,
    leader: &LeaderLog,
    common: Offset,
    shown: Offset,
) -> Divergence {
    let own = &leader.summary;
    let common = common.max(deleted_end(follower, own));
    let only_lags = common == follower.end && common >= own.start.max(leader.purged_end);
    match compare_electable(follower, own, common) {
        Divergence::LeaderLostRecords => Divergence::LeaderLostRecords,
        _ if common < shown => Divergence::MemberMustLeave,
        Divergence::FollowerLostRecords if !only_lags => Divergence::MemberMustLeave,
        _ => Divergence::At(common),
    }
}

/// Deleted records have no epochs to compare, but only committed records are deleted.
fn deleted_end(follower: &LogSummary, leader: &LogSummary) -> Offset {
    follower.start.max(leader.start).min(follower.end).min(leader.end)
}

/// Returns the end of what both logs have. The newest epoch that both know decides: they are equal
/// up to where it ends in the shorter one. Logs that share no epoch share nothing.
pub fn common_end(follower: &LogSummary, leader: &LogSummary) -> Offset {
    for (index, (epoch, _)) in follower.epochs.iter().enumerate().rev() {
        if let Ok(known) = leader.epochs.binary_search_by_key(epoch, |(epoch, _)| *epoch) {
            return follower.epoch_end(index).min(leader.epoch_end(known));
        }
    }
    Offset::ZERO
}

#[cfg(test)]
mod tests {
    use super::Divergence::*;
    use super::Standing::*;
    use super::*;

    /// Takes log start, high watermark and log end.
    fn log(offsets: [i64; 3], epochs: &[(i32, i64)]) -> LogSummary {
        let [start, high_watermark, end] = offsets.map(Offset);
        let epochs = epochs.iter().map(|(epoch, at)| (LeaderEpoch(*epoch), Offset(*at))).collect();
        LogSummary { start, high_watermark: Some(high_watermark), end, epochs, copy: None }
    }

    fn leader(offsets: [i64; 3], epochs: &[(i32, i64)]) -> LeaderLog {
        LeaderLog {
            summary: log(offsets, epochs),
            compacted_end: Offset::ZERO,
            purged_end: Offset::ZERO,
        }
    }

    fn end(follower: &[(i32, i64)], follower_end: i64, leader: &[(i32, i64)], end: i64) -> i64 {
        common_end(&log([0, 0, follower_end], follower), &log([0, 0, end], leader)).0
    }

    #[test]
    fn a_follower_that_only_lacks_records_truncates_nothing() {
        assert_eq!(end(&[(0, 0)], 5, &[(0, 0)], 9), 5);
        assert_eq!(end(&[(0, 0)], 5, &[(0, 0), (1, 7)], 9), 5);
    }

    #[test]
    fn what_an_old_leader_never_replicated_is_truncated() {
        assert_eq!(end(&[(0, 0)], 9, &[(0, 0), (1, 5)], 8), 5);
        // It led once more before it learned of the next leader.
        assert_eq!(end(&[(0, 0), (1, 6)], 9, &[(0, 0), (2, 7)], 8), 6);
    }

    #[test]
    fn logs_without_a_common_epoch_share_nothing() {
        assert_eq!(end(&[(1, 0)], 4, &[(2, 0)], 9), 0);
        assert_eq!(end(&[], 0, &[(2, 0)], 9), 0);
    }

    #[test]
    fn only_a_follower_that_cannot_be_elected_empties_its_log() {
        let (follower, leader) = (log([0, 90, 103], &[(4, 0)]), leader([100; 3], &[(5, 100)]));
        assert_eq!(compare(&follower, Electable, &leader), At(Offset(100)));
        assert_eq!(compare(&follower, Unknown, &leader), Disjoint);
    }

    #[test]
    fn a_log_that_starts_after_the_end_of_an_unclean_leader_is_emptied() {
        let leader = leader([0, 20, 20], &[(0, 0), (1, 10)]);
        assert_eq!(compare(&log([50, 60, 60], &[(0, 50)]), Unknown, &leader), Disjoint);
    }

    #[test]
    fn an_electable_replica_without_committed_records_is_found() {
        let stale = leader([0, 10, 10], &[(0, 0), (1, 10)]);
        let good = leader([0, 30, 30], &[(0, 0)]);
        assert_eq!(compare(&good.summary, Electable, &stale), LeaderLostRecords);
        assert_eq!(compare(&stale.summary, Electable, &good), FollowerLostRecords);
    }

    #[test]
    fn a_member_may_lag_but_leaves_before_it_gives_up_a_record() {
        let check = |follower, shown, leader: &LeaderLog| {
            compare(&log(follower, &[(0, 0)]), Member(Offset(shown)), leader)
        };
        let plain = leader([0, 90, 95], &[(0, 0), (1, 60)]);
        assert_eq!(check([0, 30, 40], 40, &plain), At(Offset(40)));
        assert_eq!(check([0, 30, 40], 41, &plain), MemberMustLeave, "it had more");
        assert_eq!(check([0, 30, 70], 0, &plain), MemberMustLeave, "it diverges too early");
        let trimmed = leader([50, 90, 95], &[(0, 50), (1, 60)]);
        assert_eq!(check([0, 30, 40], 0, &trimmed), MemberMustLeave);
        let purged = LeaderLog { purged_end: Offset(50), ..plain };
        assert_eq!(check([0, 30, 40], 0, &purged), MemberMustLeave);
        let short = leader([0, 20, 20], &[(0, 0), (1, 20)]);
        assert_eq!(check([0, 10, 40], 0, &short), At(Offset(20)));
        assert_eq!(check([0, 30, 40], 0, &short), LeaderLostRecords);
    }

    #[test]
    fn a_follower_that_missed_a_purged_tombstone_copies_the_log_once() {
        let plain = leader([0, 90, 90], &[(0, 0)]);
        let leader = LeaderLog { compacted_end: Offset(60), purged_end: Offset(50), ..plain };
        let late = log([0, 40, 40], &[(0, 0)]);
        assert_eq!(compare(&late, Unknown, &leader), Purged);
        assert_eq!(compare(&late, Copying(Offset(35)), &leader), At(Offset(40)));
        assert_eq!(compare(&log([0, 50, 55], &[(0, 0)]), Unknown, &leader), At(Offset(50)));
        assert_eq!(compare(&log([0, 50, 65], &[(0, 0)]), Unknown, &leader), At(Offset(65)));
    }

    #[test]
    fn a_copy_survives_only_the_purges_that_its_source_had_prepared() {
        let check = |cleaned_end, purged_end, epoch_end| {
            let copy = Some(IncompleteCopy {
                source_epoch: LeaderEpoch(0),
                last_batch_epoch: LeaderEpoch(0),
                source_end: Offset(90),
                required_end: Offset(60),
                cleaned_end: Offset(cleaned_end),
            });
            let plain = leader([0, 95, 95], &[(0, 0), (1, epoch_end)]);
            let (compacted_end, purged_end) = (Offset(55), Offset(purged_end));
            let leader = LeaderLog { compacted_end, purged_end, ..plain };
            compare(&LogSummary { copy, ..log([0, 20, 30], &[(0, 0)]) }, Unknown, &leader)
        };
        assert_eq!(check(50, 50, 90), At(Offset(30)));
        assert_eq!(check(50, 51, 90), Purged);
        assert_eq!(check(0, 30, 90), At(Offset(30)));
        assert_eq!(check(50, 50, 59), Purged, "after an unclean election");
    }

    #[test]
    fn a_copy_that_has_led_since_truncates_its_own_records() {
        let copy = Some(IncompleteCopy {
            source_epoch: LeaderEpoch(4),
            last_batch_epoch: LeaderEpoch(4),
            source_end: Offset(90),
            required_end: Offset(60),
            cleaned_end: Offset(60),
        });
        let follower = LogSummary { copy, ..log([0, 40, 40], &[(4, 0), (5, 30)]) };
        let leader = leader([0, 90, 90], &[(4, 0), (6, 90)]);
        assert_eq!(compare(&follower, Unknown, &leader), At(Offset(30)));
    }

    #[test]
    fn a_copying_follower_that_lost_its_tail_does_not_resume_before_a_purged_tombstone() {
        let leader = LeaderLog { purged_end: Offset(50), ..leader([0, 90, 90], &[(0, 0)]) };
        let follower = log([0, 40, 40], &[(0, 0)]);
        assert_eq!(compare(&follower, Copying(Offset(40)), &leader), At(Offset(40)));
        assert_eq!(compare(&follower, Copying(Offset(41)), &leader), Purged);
    }

    #[test]
    fn uncommitted_records_in_the_compacted_part_of_the_leader_are_truncated() {
        let check = |standing, compacted_end| {
            let leader = LeaderLog { compacted_end, ..leader([0, 90, 90], &[(0, 0)]) };
            compare(&log([0, 30, 60], &[(0, 0)]), standing, &leader)
        };
        assert_eq!(check(Unknown, Offset(60)), At(Offset(30)));
        assert_eq!(check(Unknown, Offset(59)), At(Offset(60)));
        assert_eq!(check(Copying(Offset(60)), Offset(60)), At(Offset(60)));
    }

    #[test]
    fn a_follower_keeps_its_log_only_if_it_reaches_the_log_start_of_the_leader() {
        let leader = leader([50, 90, 90], &[(0, 50)]);
        let check = |offsets, epochs| compare(&log(offsets, epochs), Unknown, &leader);
        assert_eq!(check([0, 49, 49], &[(0, 0)]), Disjoint);
        assert_eq!(check([0, 50, 50], &[(0, 0)]), At(Offset(50)));
        assert_eq!(check([0, 70, 70], &[(0, 0)]), At(Offset(70)));
        assert_eq!(check([50, 50, 50], &[]), At(Offset(50)), "it has just been emptied");
        assert_eq!(check([60, 60, 60], &[(0, 60)]), Disjoint, "it would lack 50 to 59");
    }

    #[test]
    fn an_electable_follower_with_exactly_the_committed_records_keeps_them() {
        let leader = leader([0, 30, 40], &[(0, 0)]);
        assert_eq!(compare(&log([0, 30, 30], &[(0, 0)]), Electable, &leader), At(Offset(30)));
    }
}
