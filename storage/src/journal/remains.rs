//! Which bytes of one journal file may still hold records, and which of them are due for erasure.

use std::ops::Range;

/// Two generations of ranges. What a group overwrites leaves the older one, so a file that is
/// written again within a generation has nothing to erase.
#[derive(Default)]
pub(super) struct Remains {
    /// Written before the last [`Remains::age`], and not since.
    old: Ranges,
    /// Written since.
    new: Ranges,
}

impl Remains {
    pub(super) fn note_written(&mut self, range: Range<u64>) {
        self.old.remove(&range);
        self.new.insert(range);
    }

    pub(super) fn note_erased(&mut self, range: &Range<u64>) {
        self.old.remove(range);
    }

    /// Makes everything old that has been written.
    pub(super) fn age(&mut self) {
        self.new.0.drain(..).for_each(|range| self.old.insert(range));
    }

    /// Returns the first `bytes_max` of the first old range.
    pub(super) fn next_old(&self, bytes_max: u64) -> Option<Range<u64>> {
        self.old.0.first().map(|range| range.start..range.end.min(range.start + bytes_max))
    }

    pub(super) fn old_bytes(&self) -> u64 {
        self.old.0.iter().map(|range| range.end - range.start).sum()
    }
}

/// Sorted ranges that do not touch each other. Groups follow each other, so there are few.
#[derive(Default)]
struct Ranges(Vec<Range<u64>>);

impl Ranges {
    fn insert(&mut self, range: Range<u64>) {
        let first = self.0.partition_point(|it| it.end < range.start);
        let end = self.0.partition_point(|it| it.start <= range.end);
        let join = |all: Range<u64>, it: Range<u64>| all.start.min(it.start)..all.end.max(it.end);
        let joined = self.0.drain(first..end).fold(range, join);
        self.0.insert(first, joined);
    }

    fn remove(&mut self, range: &Range<u64>) {
        let first = self.0.partition_point(|it| it.end <= range.start);
        let end = self.0.partition_point(|it| it.start < range.end);
        if first < end {
            let rests = [self.0[first].start..range.start, range.end..self.0[end - 1].end];
            self.0.splice(first..end, rests.into_iter().filter(|it| !it.is_empty()));
        }
    }
}

#[test]
fn what_is_overwritten_within_a_generation_is_not_old() {
    let mut remains = Remains::default();
    [0..4, 4..60, 0..10].into_iter().for_each(|range| remains.note_written(range));
    assert_eq!(remains.next_old(100), None);
    remains.age();
    [10..20, 20..50, 0..4].into_iter().for_each(|range| remains.note_written(range));
    assert_eq!(remains.old.0, [4..10, 50..60]);
    assert_eq!((remains.next_old(2), remains.old_bytes()), (Some(4..6), 16));
    remains.note_erased(&(4..10));
    remains.age();
    assert_eq!(remains.old.0, [0..4, 10..60], "what was not erased stays due");
}
