//! A sparse index: entries of a fixed size with growing keys, in a file that is only appended to.
//! The newest entries wait in memory, and are written some at a time. After a crash they come from
//! the shard's checkpoint, or from the batches behind it. So no entry is urgent. The tail of the
//! log, which is read most, is found without the file.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use ringlane_batch::Offset;
use ringlane_reactor::File;

use super::reader::read_fully;

/// How many entries wait in memory before the older half is written.
const TAIL_MAX: usize = 128;
/// A search in the file reads this many entries at once when it has come that close.
pub(super) const BLOCK_ENTRIES: u32 = 256;

/// One entry of an index.
pub(crate) trait IndexEntry: Copy {
    /// Bytes of an entry in the file.
    const LEN: usize;

    /// Adds the entry's bytes; offsets are relative to the segment's base.
    fn encode(&self, base: i64, bytes: &mut Vec<u8>);

    /// Returns the entry in `bytes`, which are `LEN`.
    fn decode(base: i64, bytes: &[u8]) -> Self;
}

/// See the module.
pub(crate) struct Index<E> {
    /// Entries in the file.
    flushed: u32,
    /// The entries behind them.
    tail: Vec<E>,
}

/// Waiting entries of an index, which a worker is to write.
pub(crate) struct EntriesWrite {
    file: File,
    bytes: Arc<Vec<u8>>,
    position: u64,
    /// How many entries the file had, and how many are added.
    flushed: u32,
    count: usize,
}

impl EntriesWrite {
    pub(crate) async fn write(&self) -> io::Result<()> {
        self.file.write_behind(self.bytes.clone(), self.position).await
    }
}

impl<E: IndexEntry> Index<E> {
    /// Returns an index with `flushed` entries in its file, and `tail` behind them.
    pub(crate) fn new(flushed: u32, tail: Vec<E>) -> Self {
        Self { flushed, tail }
    }

    /// Returns all entries, in the file and in memory.
    pub(crate) fn len(&self) -> u32 {
        self.flushed + self.tail.len() as u32
    }

    /// Returns entries in the file.
    pub(crate) fn flushed(&self) -> u32 {
        self.flushed
    }

    /// Returns whether an index file of `max_bytes` has no space for one more entry behind
    /// `reserved`.
    pub(crate) fn is_full(&self, max_bytes: u32, reserved: u32) -> bool {
        let max = (max_bytes as usize / E::LEN) as u32;
        self.len() + reserved >= max
    }

    /// Returns the entries that wait in memory.
    pub(crate) fn tail(&self) -> &[E] {
        &self.tail
    }

    /// Adds an entry behind all others (the caller knows that it belongs there).
    pub(crate) fn push(&mut self, entry: E) {
        self.tail.push(entry);
    }

    /// Returns the last entry in memory for which `before` holds. `None` if the first one does not
    /// match: then ask the file.
    pub(crate) fn find_in_tail(&self, before: impl Fn(&E) -> bool) -> Option<E> {
        let at = self.tail.partition_point(before);
        at.checked_sub(1).map(|at| self.tail[at])
    }

    /// Returns whether any entry waits in memory.
    pub(crate) fn waits(&self) -> bool {
        !self.tail.is_empty()
    }

    /// Returns whether enough entries wait in memory for some to be written.
    pub(crate) fn wants_flush(&self) -> bool {
        self.tail.len() >= TAIL_MAX
    }

    /// Returns the write of `all` waiting entries, or else of the older half if many wait. They
    /// stay in memory until [`Index::end_write`].
    pub(crate) fn begin_write(&self, file: &File, base: i64, all: bool) -> Option<EntriesWrite> {
        let count = match all {
            true => self.tail.len(),
            false if self.wants_flush() => self.tail.len() / 2,
            false => 0,
        };
        if count == 0 {
            return None;
        }
        let mut bytes = Vec::with_capacity(count * E::LEN);
        self.tail[..count].iter().for_each(|entry| entry.encode(base, &mut bytes));
        assert_eq!(bytes.len(), count * E::LEN, "entries are fixed-size");
        let position = u64::from(self.flushed) * E::LEN as u64;
        let (file, flushed) = (file.clone(), self.flushed);
        Some(EntriesWrite { file, bytes: Arc::new(bytes), position, flushed, count })
    }

    /// Notes that `write` has succeeded, unless [`Index::flush`] has written its entries, too.
    pub(crate) fn end_write(&mut self, write: &EntriesWrite) {
        if self.flushed != write.flushed || self.tail.len() < write.count {
            return;
        }
        match write.count == self.tail.len() {
            true => self.tail = Vec::new(),
            false => _ = self.tail.drain(..write.count),
        }
        self.flushed += write.count as u32;
    }

    /// Writes all waiting entries inline. On an error they stay in memory.
    pub(crate) fn flush(&mut self, file: &File, base: i64) -> io::Result<()> {
        if let Some(write) = self.begin_write(file, base, true) {
            file.write_at(&write.bytes, write.position)?;
            self.end_write(&write);
        }
        Ok(())
    }
}

/// What searches have read of one index file, so that the next ones take one system call or none.
/// It is valid while the file is only appended to.
pub(crate) struct SearchCache<E> {
    /// The first entries of the blocks at which searches have branched, by their number.
    pivots: RefCell<BTreeMap<u32, E>>,
    /// The block in which the last search ended, with the number of its first entry.
    block: RefCell<(u32, Vec<E>)>,
}

impl<E> Default for SearchCache<E> {
    fn default() -> Self {
        Self { pivots: RefCell::default(), block: RefCell::default() }
    }
}

impl<E: IndexEntry> SearchCache<E> {
    /// Returns the last of the first `count` entries of `file` that matches `before`. Matching
    /// entries come first.
    pub(crate) async fn last_where(
        &self,
        file: &File,
        base: Offset,
        count: u32,
        before: impl Fn(&E) -> bool,
    ) -> io::Result<Option<E>> {
        Ok(self.search(file, base.0, count, &before).await?.1.filter(before))
    }

    async fn search(
        &self,
        file: &File,
        base: i64,
        count: u32,
        before: impl Fn(&E) -> bool,
    ) -> io::Result<(u32, Option<E>)> {
        // Blocks up to `low` begin with a match, unless it is 0. Those from `high` on do not.
        let (mut low, mut high) = (0, count.div_ceil(BLOCK_ENTRIES));
        while high - low > 1 {
            let middle = low.midpoint(high);
            let known = self.pivots.borrow().get(&middle).copied();
            let pivot = match known {
                Some(pivot) => pivot,
                None => read_entries::<E>(file, base, middle * BLOCK_ENTRIES, 1).await?[0],
            };
            if known.is_none() {
                self.pivots.borrow_mut().insert(middle, pivot);
            }
            (low, high) = if before(&pivot) { (middle, high) } else { (low, middle) };
        }
        let first = low * BLOCK_ENTRIES;
        let len = BLOCK_ENTRIES.min(count - first);
        let has_block =
            |(start, block): &(u32, Vec<E>)| *start == first && block.len() == len as usize;
        if !has_block(&self.block.borrow()) {
            self.block.replace((first, read_entries(file, base, first, len).await?));
        }
        let (_, block) = &*self.block.borrow();
        // Where the entries are in no order, the block's first is before the rest still.
        let within = block.partition_point(&before).max(usize::from(low > 0));
        Ok((first + within as u32, within.checked_sub(1).map(|at| block[at])))
    }
}

/// Returns how many of the first `count` entries of a file match `before`, and the last of them.
/// Matching entries come first.
pub(crate) async fn search<E: IndexEntry>(
    file: &File,
    base: i64,
    count: u32,
    before: impl Fn(&E) -> bool,
) -> io::Result<(u32, Option<E>)> {
    SearchCache::default().search(file, base, count, before).await
}

/// Searches as [`search`] does, for the entries below `offset`. A power cut may have left the file
/// longer than its synced part. The synced entries are all below `offset`. Zeros and other entries
/// may follow them.
pub(crate) async fn search_synced<E: IndexEntry>(
    file: &File,
    base: Offset,
    count: u32,
    offset: Offset,
    offset_of: impl Fn(&E) -> Offset,
) -> io::Result<(u32, Option<E>)> {
    // Zeros look like the base, so the search may end among them, but never before them.
    let found = search(file, base.0, count, |entry: &E| offset_of(entry) < offset).await?;
    let (mut below, mut last) = found;
    while let Some(entry) = &last {
        let at = offset_of(entry);
        if at < offset && (at > base || below == 1) {
            break;
        }
        below -= 1;
        last = match below {
            0 => None,
            _ => read_entries::<E>(file, base.0, below - 1, 1).await?.pop(),
        };
    }
    Ok((below, last))
}

/// Returns the last of the `count` entries in a file, which were synced.
pub(crate) async fn last<E: IndexEntry>(
    file: &File,
    base: Offset,
    count: u32,
) -> io::Result<Option<E>> {
    match count.checked_sub(1) {
        Some(at) => Ok(read_entries(file, base.0, at, 1).await?.pop()),
        None => Ok(None),
    }
}

pub(super) async fn read_entries<E: IndexEntry>(
    file: &File,
    base: i64,
    first: u32,
    count: u32,
) -> io::Result<Vec<E>> {
    let len = count as usize * E::LEN;
    let bytes = read_fully(file, u64::from(first) * E::LEN as u64, len).await?;
    if bytes.len() < len {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(bytes.chunks_exact(E::LEN).map(|entry| E::decode(base, entry)).collect())
}
