//! Tallies the records of both sides by time window, and finds the first difference.
//!
//! Each cluster compacts on its own schedule. A record that only one side has is therefore no
//! difference if it is a tombstone, or if a later record has its key. If too many keys await that
//! proof, a pass follows only the lowest hashes, and leaves the others to further passes.

use std::collections::BTreeMap;

use ringlane_client::mirror::{Audit, Difference, Tally, Window};

use super::digests::Digest;

const WINDOWS_MAX: usize = 256;
const UNEXPLAINED_MAX: usize = 1 << 18;

/// The source's and the copy's record at one offset. At least one is there.
pub(super) type Pair = [Option<Digest>; 2];

#[derive(Default)]
pub(super) struct Ledger {
    is_compacted: bool,
    window_ms: i64,
    windows: BTreeMap<i64, [Tally; 2]>,
    /// By key: the records of one side that no later record has replaced yet.
    unexplained: BTreeMap<u64, Pair>,
    /// The keys that this pass follows. Only the first begins with 0.
    first_key: u64,
    last_key: u64,
    compacted: u64,
    difference: Option<Difference>,
}

impl Ledger {
    pub(super) fn new(window_ms: i64, is_compacted: bool) -> Self {
        Self { window_ms: window_ms.max(1), is_compacted, last_key: u64::MAX, ..Self::default() }
    }

    pub(super) fn has_unexplained(&self) -> bool {
        !self.unexplained.is_empty()
    }

    pub(super) fn has_difference(&self) -> bool {
        self.difference.is_some()
    }

    /// Notes that earlier records with these keys may be compacted.
    pub(super) fn supersede(&mut self, pair: &Pair) {
        for key in pair.iter().flatten().filter_map(|record| record.key) {
            self.unexplained.remove(&key);
        }
    }

    /// Takes pairs in the order of their offsets.
    pub(super) fn add(&mut self, pair: Pair) {
        let record = match pair {
            [Some(record), None] | [None, Some(record)] if self.is_compacted => record,
            _ => return self.add_exact(pair),
        };
        self.supersede(&pair);
        self.compacted += u64::from(self.first_key == 0);
        let needs_proof =
            |key: &u64| !record.is_tombstone && (self.first_key..=self.last_key).contains(key);
        if let Some(key) = record.key.filter(needs_proof) {
            self.unexplained.insert(key, pair);
        }
        if self.unexplained.len() > UNEXPLAINED_MAX
            && let Some((highest, _)) = self.unexplained.pop_last()
        {
            self.last_key = highest - 1;
        }
    }

    /// Like [`Self::add`], where compaction is no excuse.
    pub(super) fn add_exact(&mut self, pair: Pair) {
        self.supersede(&pair);
        if self.first_key == 0 {
            self.count(pair);
        }
    }

    /// Counts what stays unexplained. Returns whether all pairs must be added again.
    pub(super) fn end_pass(&mut self) -> bool {
        self.compacted = self.compacted.saturating_sub(self.unexplained.len() as u64);
        std::mem::take(&mut self.unexplained).into_values().for_each(|pair| self.count(pair));
        let Some(first_key) = self.last_key.checked_add(1) else { return false };
        (self.first_key, self.last_key) = (first_key, u64::MAX);
        true
    }

    fn count(&mut self, pair: Pair) {
        match pair {
            [Some(theirs), Some(own)] if theirs.checksum != own.checksum => {
                self.differ(own.offset, "the records differ");
            }
            [Some(theirs), None] => self.differ(theirs.offset, "the copy lacks the record"),
            [None, Some(own)] => self.differ(own.offset, "the source lacks the record"),
            _ => {}
        }
        for (side, record) in pair.into_iter().enumerate() {
            let Some(Digest { timestamp, checksum, .. }) = record else { continue };
            self.tally(timestamp.max(0), side, Tally { records: 1, checksum: checksum as u32 });
        }
        while self.windows.len() > WINDOWS_MAX {
            self.window_ms *= 2;
            for (start_ms, [source, copy]) in std::mem::take(&mut self.windows) {
                self.tally(start_ms, 0, source);
                self.tally(start_ms, 1, copy);
            }
        }
    }

    fn tally(&mut self, timestamp: i64, side: usize, more: Tally) {
        let tally =
            &mut self.windows.entry(timestamp - timestamp % self.window_ms).or_default()[side];
        tally.records += more.records;
        tally.checksum = tally.checksum.wrapping_add(more.checksum);
    }

    pub(super) fn differ(&mut self, offset: i64, reason: &str) {
        if self.difference.as_ref().is_none_or(|first| offset < first.offset) {
            self.difference = Some(Difference { offset, reason: reason.to_owned() });
        }
    }

    pub(super) fn finish(self) -> Audit {
        let window =
            |(start_ms, [source, copy]): (i64, [Tally; 2])| Window { start_ms, source, copy };
        let mut audit =
            Audit { windows: self.windows.into_iter().map(window).collect(), ..Audit::default() };
        (audit.window_ms, audit.compacted) = (self.window_ms, self.compacted);
        audit.difference = self.difference;
        audit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(offset: i64, key: u64) -> Option<Digest> {
        let (timestamp, checksum) = (offset * 10, key);
        Some(Digest { offset, timestamp, key: Some(key), is_tombstone: false, checksum })
    }

    fn audit(is_compacted: bool, pairs: impl IntoIterator<Item = Pair> + Clone) -> Audit {
        let mut ledger = Ledger::new(10, is_compacted);
        loop {
            pairs.clone().into_iter().for_each(|pair| ledger.add(pair));
            if !ledger.end_pass() {
                return ledger.finish();
            }
        }
    }

    #[test]
    fn only_a_later_record_of_its_key_excuses_a_missing_one() {
        let pairs = [[None, record(0, 1)], [None, record(1, 2)], [record(2, 1); 2]];
        assert_eq!(audit(false, pairs).difference.unwrap().offset, 0);
        let compacted = audit(true, pairs);
        assert_eq!((compacted.compacted, compacted.difference.unwrap().offset), (1, 1));
    }

    #[test]
    fn a_missing_record_is_found_among_more_compacted_keys_than_fit() {
        let keys = UNEXPLAINED_MAX as i64 + 1;
        let old = (0..keys).map(|key| [None, record(key, key as u64)]);
        let new = (0..keys - 1).map(|key| [record(keys + key, key as u64); 2]);
        let audit = audit(true, old.chain(new));
        assert_eq!(audit.difference.unwrap().offset, keys - 1);
        assert_eq!(audit.compacted, keys as u64 - 1);
    }

    #[test]
    fn windows_widen_and_still_show_a_changed_record() {
        let pair = |offset| [record(offset, 1), record(offset, 1 + u64::from(offset == 700))];
        let audit = audit(false, (0..1000).map(pair));
        assert_eq!((audit.window_ms, audit.difference.unwrap().offset), (40, 700));
        let unequal: Vec<_> = audit.windows.iter().filter(|it| it.source != it.copy).collect();
        assert_eq!((unequal.len(), unequal[0].start_ms, unequal[0].copy.records), (1, 7000, 4));
    }
}
