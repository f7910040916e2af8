//! One segment: a run of batches in a `.log` file, with a sparse offset index and a sparse time
//! index. This is the part of it that the log keeps in memory. `writer` appends to it, `reader`
//! finds batches in it.

pub(crate) mod batch;
mod batch_check;
pub(crate) mod cold_pages;
mod direct_queue;
pub(crate) mod entries;
mod header_check;
mod index;
pub(crate) mod max_timestamps;
mod offset_index;
pub(crate) mod pages;
mod reader;
pub(crate) mod scan;
pub(crate) mod scan_pages;
pub(crate) mod span_reader;
pub(crate) mod swap;
mod time_index;
mod transaction_index;
pub(crate) mod walk;
mod writer;

use std::cell::RefCell;
use std::io;
use std::ops::Deref;
use std::path::Path;
use std::rc::Rc;
use std::sync::{Arc, Weak};

use ringlane_batch::{Offset, TimestampMs};
use ringlane_reactor::{Disk, File, Loan, OpenOptions};

use crate::kafka_files::names::FileKind;
use crate::types::DamagedRange;
use crate::write_buffer::{SpareMemory, WriteBuffer};

pub use batch::Batch;
pub(crate) use batch_check::Expected;
pub(crate) use direct_queue::DirectQueue;
use index::SearchCache;
pub(crate) use index::{Index, IndexEntry, last as last_entry};
pub(crate) use offset_index::{OffsetEntry, can_hold};
use pages::SegmentPages;
pub(crate) use reader::{
    HeaderWindow, Located, ReadBatches, ReadRequest, Source, batch_bytes, first_as_new_as,
    header_at, header_of, headers_near, is_index_fault, largest_from, locate,
    locate_with_preceding, read_batches,
};
pub use scan::{Damage, Found, SegmentScan};
pub(crate) use time_index::{TimeEntry, below as timestamps_below};
pub(crate) use transaction_index::TransactionIndex;
pub(crate) use writer::{DirectWrite, IndexWrite, RollLimits, Writeback};

/// The open files of a segment. Clones share the descriptors.
#[derive(Clone)]
pub(crate) struct Files(Rc<SharedFiles>);

/// See [`Files`].
pub(crate) struct SharedFiles {
    pub(crate) log: File,
    pub(crate) offset_index: File,
    pub(crate) time_index: File,
    /// What the spans of `log` share while there are any: see `log/read/span_bounds.rs`.
    pub(crate) span_loan: RefCell<Weak<Loan>>,
    searches: RefCell<Option<(u64, Rc<Searches>)>>,
}

/// What searches have read of a segment's index files.
#[derive(Default)]
pub(crate) struct Searches {
    offsets: SearchCache<OffsetEntry>,
    times: SearchCache<TimeEntry>,
}

impl Deref for Files {
    type Target = SharedFiles;

    fn deref(&self) -> &SharedFiles {
        &self.0
    }
}

impl Files {
    fn new(log: File, offset_index: File, time_index: File) -> Self {
        let (span_loan, searches) = Default::default();
        Self(Rc::new(SharedFiles { log, offset_index, time_index, span_loan, searches }))
    }

    /// Returns what earlier searches have read. `version` must be another one after the index files
    /// were changed other than by appends.
    pub(crate) fn searches(&self, version: u64) -> Rc<Searches> {
        let mut known = self.0.searches.borrow_mut();
        known.take_if(|(of, _)| *of != version);
        known.get_or_insert_with(|| (version, Rc::default())).1.clone()
    }

    /// Opens the three files of the segment at `base`.
    pub(crate) async fn open(
        disk: &Disk,
        dir: &Path,
        base: Offset,
        options: OpenOptions,
    ) -> io::Result<Self> {
        Ok(Self::new(
            disk.open(&FileKind::Segment.path(dir, base), options).await?,
            disk.open(&FileKind::OffsetIndex.path(dir, base), options).await?,
            disk.open(&FileKind::TimeIndex.path(dir, base), options).await?,
        ))
    }

    pub(crate) fn into_array(self) -> [File; 3] {
        [&self.log, &self.offset_index, &self.time_index].map(File::clone)
    }
}

/// How many damaged ranges of a segment are told apart. More are joined to the last.
const RANGES_MAX: usize = 256;

/// A segment as the log knows it.
///
/// Contract: `len` bytes are whole batches. The first are in the `.log` file, the last in the write
/// buffer. A reader copies `len`, the files and the buffer, and may read them while more is
/// appended. Only the last segment of a log is appended to. A segment with a filled buffer keeps
/// its files open.
pub(crate) struct Segment {
    /// At most the offset of its first record; names its files.
    pub(crate) base: Offset,
    /// Bytes of whole batches.
    pub(crate) len: u64,
    /// The last of them, which the file does not have yet.
    write_buffer: WriteBuffer,
    /// The same for batches that bypass the journal. One of the two is always empty.
    direct_queue: DirectQueue,
    /// Memory for the next buffer.
    spare: Option<SpareMemory>,
    pub(crate) offset_index: Index<OffsetEntry>,
    pub(crate) time_index: Index<TimeEntry>,
    /// The index files do not fit the segment, and are not used.
    distrusts_indexes: bool,
    /// The largest timestamp, and the last offset of the first batch with it. `None` while unknown
    /// or without one.
    pub(crate) max_timestamp: Option<TimeEntry>,
    /// It is from the time index file, which may have lost its last entries, or all of them.
    pub(crate) is_max_timestamp_unverified: bool,
    /// How many batches follow the one with that timestamp, until `max_timestamps` has it.
    pub(crate) batches_after_max: u8,
    /// The newest entry of the time index, in the file or in memory.
    time_index_end: Option<TimeEntry>,
    /// The largest timestamp of the first batch. The age for rolling counts from it.
    first_timestamp: TimestampMs,
    /// When the segment was made or opened. Its age counts from there for batches without
    /// timestamps.
    created_ms: i64,
    /// When this process last appended to it, or 0.
    pub(crate) appended_ms: i64,
    /// A random number. It decides by which part of `segment.jitter.ms` this segment is rolled
    /// earlier.
    pub(crate) roll_jitter_seed: u64,
    bytes_since_index_entry: u64,
    /// The write-back of everything before it was asked for.
    writeout_end: u32,
    /// Space up to here is reserved: see `write_buffer/reserve.rs`.
    reserved: u64,
    /// Whether it has got batches since its file last had no space beyond them.
    has_grown: bool,
    /// Open while the segment is appended to, and while index entries wait in memory.
    pub(crate) files: Option<Files>,
    /// The known damage, in order of its position.
    pub(crate) damage: Vec<DamagedRange>,
    /// From its first read on.
    pub(crate) pages: Option<Arc<SegmentPages>>,
    /// Its length when the log was loaded. Nobody knows who read those bytes into the page cache.
    pub(crate) loaded_len: u64,
}

impl Segment {
    /// Returns an empty segment, to append to.
    pub(crate) fn new(base: Offset, files: Files, now_ms: i64) -> Self {
        Self {
            base,
            len: 0,
            write_buffer: WriteBuffer::default(),
            direct_queue: DirectQueue::default(),
            spare: None,
            offset_index: Index::new(0, Vec::new()),
            time_index: Index::new(0, Vec::new()),
            distrusts_indexes: false,
            max_timestamp: None,
            is_max_timestamp_unverified: false,
            batches_after_max: 0,
            time_index_end: None,
            first_timestamp: TimestampMs::NONE,
            created_ms: now_ms,
            appended_ms: 0,
            roll_jitter_seed: 0,
            bytes_since_index_entry: 0,
            writeout_end: 0,
            reserved: 0,
            has_grown: false,
            files: Some(files),
            damage: Vec::new(),
            pages: None,
            loaded_len: 0,
        }
    }

    /// Returns an empty segment with closed files.
    pub(crate) fn closed(base: Offset, now_ms: i64) -> Self {
        Self { created_ms: now_ms, ..Self::complete(base, 0, 0, 0) }
    }

    /// Returns a segment that is complete and synced, with this many entries in its index files.
    /// Its files stay closed.
    pub(crate) fn complete(base: Offset, len: u64, offset_entries: u32, time_entries: u32) -> Self {
        Self {
            base,
            len,
            write_buffer: WriteBuffer::default(),
            direct_queue: DirectQueue::default(),
            spare: None,
            offset_index: Index::new(offset_entries, Vec::new()),
            time_index: Index::new(time_entries, Vec::new()),
            distrusts_indexes: false,
            max_timestamp: None,
            is_max_timestamp_unverified: len > 0 && time_entries == 0,
            batches_after_max: 0,
            time_index_end: None,
            first_timestamp: TimestampMs::NONE,
            created_ms: 0,
            appended_ms: 0,
            roll_jitter_seed: 0,
            bytes_since_index_entry: 0,
            writeout_end: 0,
            reserved: 0,
            has_grown: false,
            files: None,
            damage: Vec::new(),
            pages: None,
            loaded_len: 0,
        }
    }

    /// Restores the bytes and index entries before the recovery point, which are known to be good.
    pub(crate) fn resume(
        &mut self,
        len: u64,
        indexes: (Index<OffsetEntry>, Index<TimeEntry>),
        first_timestamp: TimestampMs,
        max_timestamp: Option<TimeEntry>,
    ) {
        assert!(self.len == 0 && self.offset_index.len() == 0, "only a fresh segment resumes");
        self.len = len;
        self.writeout_end = u32::try_from(len).unwrap_or(u32::MAX);
        (self.offset_index, self.time_index) = indexes;
        self.first_timestamp = first_timestamp;
        self.max_timestamp = max_timestamp;
        self.time_index_end = max_timestamp;
        // The checkpoint does not have their number.
        self.batches_after_max = u8::MAX;
    }

    /// Returns whether the index files count.
    pub(crate) fn trusts_indexes(&self) -> bool {
        !self.distrusts_indexes
    }

    /// Returns entries in the time index file that may be asked.
    pub(crate) fn time_entries(&self) -> u32 {
        if self.trusts_indexes() { self.time_index.flushed() } else { 0 }
    }

    /// Stops using the index files. A complete segment gets the entries of `anew`, in memory.
    pub(crate) fn distrust_indexes(&mut self, anew: Option<Segment>) {
        self.distrusts_indexes = true;
        if let Some(anew) = anew {
            self.offset_index = anew.offset_index;
            self.time_index = anew.time_index;
            self.max_timestamp = anew.max_timestamp;
        }
    }

    /// Returns what rolling by time counts from.
    pub(crate) fn first_timestamp(&self) -> TimestampMs {
        self.first_timestamp
    }

    /// Returns when the segment was made or scanned; 0 for one that was found complete.
    pub(crate) fn created_ms(&self) -> i64 {
        self.created_ms
    }

    /// Notes a damaged range; whether it was unknown.
    pub(crate) fn note_damage(&mut self, range: DamagedRange) -> bool {
        let is_known = |known: &DamagedRange| {
            known.positions.start <= range.positions.start
                && range.positions.end <= known.positions.end
        };
        if self.damage.iter().any(is_known) {
            return false;
        }
        let at = self.damage.partition_point(|known| known.positions.start < range.positions.start);
        // A look that came further than an earlier one replaces what that knew.
        let end =
            self.damage[at..].partition_point(|known| known.positions.start < range.positions.end);
        self.damage.splice(at..at + end, [range]);
        if self.damage.len() > RANGES_MAX {
            let last = self.damage.pop().expect("there are many");
            let before = self.damage.last_mut().expect("there are many");
            before.positions.end = last.positions.end;
            before.offsets.end = last.offsets.end;
        }
        let apart = |pair: &[DamagedRange]| pair[0].positions.end <= pair[1].positions.start;
        assert!(self.damage.windows(2).all(apart), "damaged ranges lie apart: {:?}", self.damage);
        true
    }

    /// Returns the damaged range that holds `offset`.
    pub(crate) fn damage_at(&self, offset: Offset) -> Option<&DamagedRange> {
        self.damage.iter().find(|damage| damage.offsets.contains(&offset))
    }

    /// Returns the view of a reader of `files` that looks for `offset`.
    pub(crate) fn source(&self, files: Files, searches: Rc<Searches>, offset: Offset) -> Source {
        let before = |entry: &OffsetEntry| entry.offset < offset;
        Source {
            files,
            searches,
            base: self.base,
            end: Offset(i64::MAX),
            len: self.len,
            write_buffer: self.write_buffer.clone(),
            direct_queue: self.direct_queue.clone(),
            history: None,
            disk_read_bytes: None,
            counted_page: Default::default(),
            is_search: Default::default(),
            pages: None,
            buffered_from: self.file_len(),
            floor: 0,
            offset_entries: if self.trusts_indexes() { self.offset_index.flushed() } else { 0 },
            start: self.offset_index.find_in_tail(before).map(|entry| entry.position),
        }
    }
}

/// A segment, as planning sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SegmentView {
    pub(crate) base: Offset,
    /// Where the next one begins, or the log ends.
    pub(crate) end: Offset,
    /// Bytes of batches.
    pub(crate) len: u64,
    /// Entries of the offset index in its file.
    pub(crate) offset_entries: u32,
    /// Bytes of both index files.
    pub(crate) offset_index_bytes: u64,
    pub(crate) time_index_bytes: u64,
}
