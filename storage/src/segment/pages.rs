//! Remembers which bytes of a segment the drive has read into the page cache, and nobody has
//! checked since. Those are not sent without a check. All shards that read the segment share this.
//!
//! The kernel does not tell which pages it reads ahead, only how many. So all that may be among
//! them counts, until a reader has reached it. Only then may `cold_pages.rs` drop it.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use ringlane_reactor::{File, Reactor, SharedCell};

use super::cold_pages::ColdPages;

/// The kernel reads no further than this ahead of a reader, or than two of its windows.
const READAHEAD_BYTES_MAX: u64 = 32 << 20;
/// Counting the readahead takes two system calls. A shorter read is counted only where the drive
/// has been reading.
const COUNTED_BYTES_MIN: usize = 64 << 10;
/// Linux's first window of readahead has up to so many times the pages of the read that starts it.
const FIRST_WINDOW_FACTOR: u64 = 4;
/// How many ranges a set tells apart. Beyond that, it also takes the smallest gap between them.
const RANGES_MAX: usize = 64;

/// See the module.
pub(crate) struct SegmentPages {
    pub(crate) path: Arc<Path>,
    /// With its capacity.
    cold: (ColdPages, u64),
    state: SharedCell<State>,
}

#[derive(Default)]
struct State {
    unchecked: Ranges,
    /// The part of them that the drive is known to have read for readers.
    from_drive: Ranges,
    /// Spans whose read or check has failed.
    failed: Ranges,
    /// Readahead that a read of headers has started, which waits for no budget.
    unadmitted_bytes: u64,
}

impl State {
    fn expect_from_drive(&mut self, range: Range<u64>) {
        self.unchecked.insert(range.clone());
        self.from_drive.insert(range);
    }
}

/// What [`SegmentPages::read_cached`] has found.
pub(crate) struct CachedRead {
    /// The beginning of the wanted bytes that the page cache had.
    pub(crate) bytes: Vec<u8>,
    /// How much the drive reads because of this read, with the readahead.
    pub(crate) drive_bytes: u64,
}

impl SegmentPages {
    pub(crate) fn new(path: &Path, cold: (ColdPages, u64), unchecked_len: u64) -> Self {
        let pages = Self { path: path.into(), cold, state: SharedCell::default() };
        if unchecked_len > 0 {
            pages.state.with(|state| state.unchecked.insert(0..unchecked_len));
        }
        pages
    }

    /// Like [`File::read_cached`], and notes what the drive reads. That includes the missing bytes,
    /// which the caller reads next.
    pub(crate) fn read_cached(&self, file: &File, at: u64, len: usize) -> io::Result<CachedRead> {
        let is_counted = len >= COUNTED_BYTES_MIN || self.has_unchecked(at..at + len as u64);
        self.read(file, at, len, is_counted)
    }

    /// Like [`Self::read_cached`], but never counts the readahead of a short read.
    pub(crate) fn read_for_search(
        &self,
        file: &File,
        at: u64,
        len: usize,
    ) -> io::Result<CachedRead> {
        self.read(file, at, len, len >= COUNTED_BYTES_MIN)
    }

    fn read(&self, file: &File, at: u64, len: usize, is_counted: bool) -> io::Result<CachedRead> {
        let (end, read) = (at + len as u64, |file: &File| file.read_cached(at, len));
        let (bytes, started) =
            if is_counted { file.count_readahead(read) } else { (read(file), 0) };
        let bytes = bytes?;
        let (missing, page_bytes) = ((len - bytes.len()) as u64, file.page_bytes());
        if missing == 0 && started == 0 {
            return Ok(CachedRead { bytes, drive_bytes: 0 });
        }
        let start = if bytes.is_empty() { at - at % page_bytes } else { at };
        // XFS also refuses cached bytes, while a write holds the file's lock.
        if started > 0 || !file.has_pages(at, len) {
            let ahead = READAHEAD_BYTES_MAX.max(2 * started);
            self.state.with(|state| state.expect_from_drive(start..end + ahead));
            return Ok(CachedRead { bytes, drive_bytes: started.max(missing) });
        }
        // Without a count, the pages may be those that this read has just asked the drive for.
        let ahead = if is_counted { 0 } else { FIRST_WINDOW_FACTOR * (len as u64 + page_bytes) };
        self.state.with(|state| state.unchecked.insert(start..end + ahead));
        Ok(CachedRead { bytes, drive_bytes: if is_counted { 0 } else { missing } })
    }

    /// Leaves it to the next read of a span to wait for the budget of `drive_bytes`.
    pub(crate) fn defer_admission(&self, drive_bytes: u64) {
        self.state.with(|state| {
            state.unadmitted_bytes =
                (state.unadmitted_bytes + drive_bytes).min(READAHEAD_BYTES_MAX);
        });
    }

    pub(crate) fn take_unadmitted(&self) -> u64 {
        self.state.with(|state| std::mem::take(&mut state.unadmitted_bytes))
    }

    /// Looks at the page at `probe`, ahead of a reader at `position`. If it is missing, the reader
    /// may follow readahead that a scan or another program began, which goes on without a miss.
    pub(crate) fn look_ahead(&self, file: &File, position: u64, probe: u64) {
        let starts_no_read = || file.count_readahead(|file| file.read_cached(probe, 1)).1 == 0;
        if !self.has_unchecked(probe..probe + 1)
            && !file.try_has_pages(probe, 1).unwrap_or_else(starts_no_read)
        {
            let range = position..position + READAHEAD_BYTES_MAX;
            self.state.with(|state| state.expect_from_drive(range));
        }
    }

    /// Returns whether the drive may have read any of `range` since it was last checked.
    pub(crate) fn has_unchecked(&self, range: Range<u64>) -> bool {
        self.state.with(|state| state.unchecked.overlaps(&range))
    }

    /// Notes that a reader has reached `range`, which consists of intact batches.
    pub(crate) fn note_checked(&self, reactor: &Reactor, range: Range<u64>) {
        let from_drive = self.state.with(|state| {
            state.unchecked.remove(range.clone());
            state.from_drive.remove(range)
        });
        if let Some(range) = from_drive {
            let (cold, capacity) = &self.cold;
            cold.note(reactor, &self.path, range, *capacity);
        }
    }

    /// Notes that something in `range` could not be read, or was damaged.
    pub(crate) fn note_failed(&self, range: Range<u64>) {
        self.state.with(|state| {
            // Other spans of these bytes are on their way.
            state.unchecked.insert(range.clone());
            state.failed.insert(range);
        });
    }

    /// Returns whether a span with a part of `range` has failed.
    pub(crate) fn has_failed(&self, range: Range<u64>) -> bool {
        self.state.with(|state| state.failed.overlaps(&range))
    }
}

/// Ranges in order that do not touch each other. It may hold more than was inserted, never less.
#[derive(Default)]
struct Ranges(Vec<Range<u64>>);

impl Ranges {
    fn overlaps(&self, range: &Range<u64>) -> bool {
        let next = self.0.partition_point(|it| it.end <= range.start);
        self.0.get(next).is_some_and(|it| it.start < range.end)
    }

    fn insert(&mut self, range: Range<u64>) {
        let first = self.0.partition_point(|it| it.end < range.start);
        let end = self.0.partition_point(|it| it.start <= range.end);
        let join = |all: Range<u64>, it: &Range<u64>| all.start.min(it.start)..all.end.max(it.end);
        let joined = self.0[first..end].iter().fold(range, join);
        self.0.splice(first..end, [joined]);
        self.bound();
    }

    /// Returns the part of `range` from the first byte that it held to the last.
    fn remove(&mut self, range: Range<u64>) -> Option<Range<u64>> {
        let first = self.0.partition_point(|it| it.end <= range.start);
        let end = self.0.partition_point(|it| it.start < range.end);
        if first >= end || range.is_empty() {
            return None;
        }
        let held = self.0[first].start..self.0[end - 1].end;
        let rest = [held.start..range.start, range.end..held.end];
        self.0.splice(first..end, rest.into_iter().filter(|it| !it.is_empty()));
        self.bound();
        Some(held.start.max(range.start)..held.end.min(range.end))
    }

    fn bound(&mut self) {
        if self.0.len() > RANGES_MAX {
            let gap = |at: &usize| self.0[*at].start - self.0[at - 1].end;
            let at = (1..self.0.len()).min_by_key(gap).expect("there are many");
            self.0[at - 1].end = self.0.remove(at).end;
        }
    }
}

#[cfg(test)]
mod tests {
    use ringlane_reactor::Rng;

    use super::*;

    #[test]
    fn ranges_hold_what_was_inserted_and_more_only_when_they_are_many() {
        for (len, is_exact) in [(120, true), (4000, false)] {
            let (mut rng, mut ranges) = (Rng::new(len), Ranges::default());
            let mut model = vec![false; len as usize + 8];
            for _ in 0..1500 {
                let (start, is_inserted) = (rng.below(len), rng.one_in(2));
                let range = start..start + 1 + rng.below(8);
                model[range.start as usize..range.end as usize].fill(is_inserted);
                if is_inserted {
                    ranges.insert(range);
                } else {
                    let held =
                        Vec::from_iter(range.clone().filter(|at| ranges.overlaps(&(*at..at + 1))));
                    let hull = held.first().zip(held.last()).map(|(first, last)| *first..last + 1);
                    assert_eq!(ranges.remove(range), hull);
                }
                assert!(ranges.0.len() <= RANGES_MAX);
                for (at, is_held) in (0..).zip(&model) {
                    let overlaps = ranges.overlaps(&(at..at + 1));
                    assert!(overlaps == *is_held || overlaps && !is_exact, "byte {at} of {len}");
                }
            }
        }
    }
}
