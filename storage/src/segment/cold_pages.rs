//! Bounds the part of the page cache that readers of old records take.
//!
//! Linux evicts the oldest pages that were used once, and a long replay would so push out the tails
//! of all logs. But other readers often follow the first. So what the drive has read stays cached
//! until more than a capacity of later reads has come, and is then dropped. A range is noted when
//! its first reader has reached it, because readahead that was dropped would be read twice.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use ringlane_reactor::{OpenOptions, Queue, Reactor, SharedCell};

/// Pages are dropped from a multiple of the largest folio on, since a part of one stays cached.
pub(super) const STEP_BYTES: u64 = 2 << 20;
/// A read counts as at least so much, which bounds the number of those that are remembered.
const READ_BYTES_MIN: u64 = 64 << 10;
/// So much is dropped at once, so that a file is not opened for each read.
const DROPPED_BYTES: u64 = 16 << 20;

/// The ranges of segments that the drive has read for readers, oldest first. Clones are the same,
/// also on other shards, as there is one page cache.
#[derive(Clone, Default, Debug)]
pub struct ColdPages(Arc<SharedCell<Reads>>);

#[derive(Default, Debug)]
struct Reads {
    ranges: VecDeque<(Arc<Path>, Range<u64>)>,
    bytes: u64,
}

/// The ranges to drop, by file.
type Surplus = BTreeMap<Arc<Path>, Vec<Range<u64>>>;

impl ColdPages {
    /// Notes that a reader has got `range` of `path` from the drive. Drops what exceeds `capacity`.
    pub(super) fn note(
        &self,
        reactor: &Reactor,
        path: &Arc<Path>,
        range: Range<u64>,
        capacity: u64,
    ) {
        let surplus = self.0.with(|reads| reads.push(path, range, capacity));
        if surplus.is_empty() {
            return;
        }
        let disk = reactor.disk();
        let drop_pages = async move {
            for (path, ranges) in surplus {
                // The pages of a file that has gone went with it.
                let Ok(file) = disk.open(&path, OpenOptions::READ).await else { continue };
                ranges.iter().for_each(|it| file.drop_cached(it.start, it.end - it.start));
            }
        };
        reactor.spawn(Queue::Background, drop_pages).detach();
    }
}

impl Reads {
    fn push(&mut self, path: &Arc<Path>, range: Range<u64>, capacity: u64) -> Surplus {
        let size = |range: &Range<u64>| (range.end - range.start).max(READ_BYTES_MIN);
        self.bytes += size(&range);
        self.ranges.push_back((path.clone(), range));
        let mut surplus = Surplus::new();
        if self.bytes <= capacity {
            return surplus;
        }
        // The newest range is about to be used.
        while self.bytes > capacity - DROPPED_BYTES.min(capacity / 4) && self.ranges.len() > 1 {
            let (path, range) = self.ranges.pop_front().expect("there are several");
            self.bytes -= size(&range);
            let (ranges, start) = (surplus.entry(path).or_default(), range.start);
            let start = start - start % STEP_BYTES;
            match ranges.last_mut().filter(|last| (last.start..=last.end).contains(&start)) {
                Some(last) => last.end = last.end.max(range.end),
                None => ranges.push(start..range.end),
            }
        }
        surplus
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn pages_stay_until_later_reads_exceed_the_capacity_and_the_oldest_go_first() {
        let [a, b] = ["a", "b"].map(|name| Arc::<Path>::from(Path::new(name)));
        let mut reads = Reads::default();
        let mut read = |path, mib: u64| reads.push(path, mib * MIB..(mib + 1) * MIB, 16 * MIB);
        for mib in 0..8 {
            assert!(read(&a, 3 + mib).is_empty() && read(&b, 40 + mib).is_empty());
        }
        let expected = [(a.clone(), 2 * MIB..6 * MIB), (b.clone(), 40 * MIB..42 * MIB)];
        let expected = Surplus::from(expected.map(|(path, range)| (path, Vec::from([range]))));
        assert_eq!(read(&a, 11), expected);
        assert!(read(&a, 12).is_empty(), "there is room again");
    }

    #[test]
    fn tiny_reads_are_not_remembered_without_end() {
        let (path, mut reads) = (Arc::<Path>::from(Path::new("a")), Reads::default());
        for at in 0..1000 {
            reads.push(&path, at..at + 1, MIB);
            assert!(reads.ranges.len() <= 16);
        }
    }
}
