//! The settings of a log, and of what the logs of a shard share. Names and defaults are Kafka's.

use std::time::Duration;

use ringlane_batch::TimestampType;

use crate::journal::JournalConfig;

/// The largest segment: positions in the offset index are signed 32-bit numbers.
pub(crate) const SEGMENT_BYTES_MAX: u64 = i32::MAX as u64;

/// The settings of one log. Each may change while the log is open ([`crate::Log::set_config`]). The
/// next append obeys.
#[derive(Clone, Debug, PartialEq)]
pub struct LogConfig {
    /// `segment.bytes`: a batch that would make the active segment larger starts a new one. At most
    /// `i32::MAX`.
    pub segment_bytes: u64,
    /// `segment.ms`: a batch whose largest timestamp is this much later than the segment's first
    /// starts a new one.
    pub segment_ms: i64,
    /// `segment.jitter.ms`: the largest random time by which a segment is complete earlier.
    pub segment_jitter_ms: i64,
    /// `retention.ms`: segments are removed when all of their records are older. Negative: never.
    pub retention_ms: i64,
    /// `retention.bytes`: the oldest segments are removed as long as the others have this many
    /// bytes. Negative: never.
    pub retention_bytes: i64,
    /// `ringlane.retention.by.timestamp`: a record's age ignores when it was appended.
    pub retention_by_timestamp: bool,
    /// `cleanup.policy` contains `delete`: the two bounds of retention apply.
    pub cleanup_deletes: bool,
    /// `file.delete.delay.ms`: how long the files of a removed segment stay, under another name.
    pub file_delete_delay_ms: i64,
    /// `index.interval.bytes`: at least this many bytes of batches lie between two index entries.
    pub index_interval_bytes: u32,
    /// `segment.index.bytes`: an index of this size is full, and a new segment starts.
    pub segment_index_bytes: u32,
    /// `message.timestamp.type`: whether batches keep the producer's timestamps or get the time of
    /// the append.
    pub timestamp_type: TimestampType,
    /// `producer.id.expiration.ms`: producers that were silent for longer are forgotten, at the
    /// next checkpoint of the log or by `Producers::expire`.
    pub producer_id_expiration_ms: i64,
    /// Whether appends go to the journal. Otherwise they reach the disk with the next checkpoint,
    /// or by the next two settings.
    pub durable: bool,
    /// `flush.messages`: a log that is not durable is synced after this many records, before more
    /// are acknowledged.
    pub flush_messages: u64,
    /// `flush.ms`: how long after an append the log is synced. Negative or `i64::MAX`: never.
    pub flush_ms: i64,
    /// How the log is compacted; `None` when `cleanup.policy` does not contain `compact`.
    pub compaction: Option<CompactionConfig>,
}

impl Default for LogConfig {
    fn default() -> Self {
        Self {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 3600 * 1000,
            segment_jitter_ms: 0,
            retention_ms: 7 * 24 * 3600 * 1000,
            retention_bytes: -1,
            retention_by_timestamp: false,
            cleanup_deletes: true,
            file_delete_delay_ms: 60_000,
            index_interval_bytes: 4096,
            segment_index_bytes: 10 << 20,
            timestamp_type: TimestampType::CreateTime,
            producer_id_expiration_ms: 24 * 3600 * 1000,
            durable: true,
            flush_messages: i64::MAX as u64,
            flush_ms: i64::MAX,
            compaction: None,
        }
    }
}

impl LogConfig {
    /// `flush.ms`, if it is set.
    pub(crate) fn flush_interval(&self) -> Option<Duration> {
        let set = (0..i64::MAX).contains(&self.flush_ms);
        set.then(|| Duration::from_millis(self.flush_ms.unsigned_abs()))
    }

    /// `segment_bytes`, within what positions can express.
    pub(crate) fn segment_bytes_bounded(&self) -> u64 {
        self.segment_bytes.min(SEGMENT_BYTES_MAX)
    }
}

/// What the logs of a shard share in one directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogManagerConfig {
    /// The sizes of the journal.
    pub journal: JournalConfig,
    /// How many files one group of syncs has in flight.
    pub concurrent_syncs_max: usize,
    /// A round of checkpoints starts when this many bytes were appended since the last one. This
    /// bounds the scan after a crash.
    pub checkpoint_interval_bytes: u64,
    /// A round starts after this time at the latest, if a log has changed.
    pub checkpoint_interval: Duration,
    /// The bounds of the write buffers.
    pub write_buffers: WriteBufferConfig,
    /// Memory for the newest batches, which consumers that keep up read, in bytes. 0 turns the
    /// cache off.
    pub batch_cache_bytes_max: u64,
    /// How many logs keep the files of their active segment open, three descriptors each.
    pub open_logs_max: usize,
    /// When and how appends bypass the journal.
    pub write_once: WriteOnceConfig,
    /// How the logs use their device.
    pub io: IoConfig,
}

impl Default for LogManagerConfig {
    fn default() -> Self {
        Self {
            journal: JournalConfig::default(),
            concurrent_syncs_max: 32,
            checkpoint_interval_bytes: 512 << 20,
            checkpoint_interval: Duration::from_secs(60),
            write_buffers: WriteBufferConfig::default(),
            batch_cache_bytes_max: 8 << 20,
            open_logs_max: 1000,
            write_once: WriteOnceConfig::default(),
            io: IoConfig::default(),
        }
    }
}

/// The bounds of the write buffers of a shard's logs in one directory
/// (docs/internals/decisions.md, 12).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriteBufferConfig {
    /// Bytes of all buffers together, without those that kernel workers are writing.
    pub bytes_max: u64,
    /// The share of one log while there are few logs, on average. The oldest buffer is flushed
    /// first. So logs with equal load are flushed one by one, each with twice as much, and not all
    /// at once.
    pub log_share_bytes: u64,
    /// How many bytes kernel workers may have to write at once. The shard writes what is beyond
    /// that itself; with 0 all of it.
    pub writeback_bytes_max: u64,
    /// How much space is reserved in one step ahead of what these write to a segment; with 0 none
    /// is. A segment with less than a sixteenth of it has none reserved, a device that is nearly
    /// full less.
    pub reserved_step_max: u64,
}

impl Default for WriteBufferConfig {
    fn default() -> Self {
        Self {
            // With 2,000 partitions that is 32 KiB each on average. With an eighth of it the writes
            // were so small that they took a third of the core.
            bytes_max: 64 << 20,
            log_share_bytes: 64 << 10,
            writeback_bytes_max: 16 << 20,
            reserved_step_max: 1 << 20,
        }
    }
}

/// How the batches of busy logs, and those that bypass the journal, reach their segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SegmentWriter {
    /// Through the page cache.
    #[default]
    Cached,
    /// With `O_DIRECT`, as far as memory, free space and the file system allow.
    Direct,
    /// Like `Direct`, but through the page cache for a log whose readers lag.
    Adaptive,
}

/// When and how durable logs bypass the journal (docs/internals/decisions.md, 10).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriteOnceConfig {
    /// A batch bypasses the journal if, with it, this many bytes of its log are not durable yet.
    /// `u64::MAX`: never.
    pub pending_bytes_min: u64,
    /// While the device lacks the bandwidth for the journal, smaller batches bypass it, too: see
    /// [`ringlane_reactor::Device::break_even_bytes`].
    pub follows_device: bool,
    /// A log is busy if it takes this many bytes in a second. Its journaled batches then reach the
    /// segment by the direct writer, too.
    pub busy_bytes_per_second: u64,
    /// A group of at least this many logs gets one sync of the file system, not one for each.
    pub shared_sync_logs_min: usize,
    /// Appends wait while more bytes of their log than this wait for a sync.
    pub pending_bytes_max: u64,
    /// How such batches are written.
    pub writer: SegmentWriter,
    /// Memory for the newest batches of the direct writer. Half of it may be unwritten. Aligned
    /// buffers take up to half as much again.
    pub direct_memory_bytes: u64,
    /// The size of one direct write. It is rounded up to whole blocks.
    pub direct_write_bytes: usize,
}

impl Default for WriteOnceConfig {
    fn default() -> Self {
        Self {
            pending_bytes_min: 256 << 10,
            follows_device: false,
            busy_bytes_per_second: 256 << 10,
            shared_sync_logs_min: 8,
            pending_bytes_max: 32 << 20,
            writer: SegmentWriter::default(),
            direct_memory_bytes: 64 << 20,
            direct_write_bytes: 2 << 20,
        }
    }
}

/// How one log is compacted.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CompactionConfig {
    /// `min.cleanable.dirty.ratio`: a log is cleaned when more than this part of its bytes is
    /// dirty. In 0..=1.
    pub min_cleanable_dirty_ratio: f64,
    /// `min.compaction.lag.ms`: no record younger than this is compacted away (KIP-58).
    pub min_compaction_lag_ms: i64,
    /// `max.compaction.lag.ms`: a log with dirty records older than this is cleaned whatever its
    /// ratio (KIP-354).
    pub max_compaction_lag_ms: i64,
    /// `delete.retention.ms`: how long a tombstone stays after the records that it deletes are gone
    /// (KIP-534).
    pub delete_retention_ms: i64,
}

impl Default for CompactionConfig {
    fn default() -> Self {
        Self {
            min_cleanable_dirty_ratio: 0.5,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            delete_retention_ms: 24 * 3600 * 1000,
        }
    }
}

/// The bounds of a shard's cleaner.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CleanerConfig {
    /// `log.cleaner.dedupe.buffer.size`: the memory for keys, of all cleaners that share a pool.
    pub dedupe_buffer_bytes: u64,
    /// `log.cleaner.io.buffer.load.factor`: how full that memory may become, in 0..1.
    pub load_factor: f64,
    /// `log.cleaner.io.buffer.size`: how many bytes are read or written at once.
    pub io_buffer_bytes: u64,
    /// `log.cleaner.io.max.bytes.per.second`: bytes read and written, on average.
    pub io_max_bytes_per_second: f64,
    /// `log.cleaner.backoff.ms`: how long to wait when no log is due.
    pub backoff_ms: u64,
}

impl Default for CleanerConfig {
    fn default() -> Self {
        Self {
            dedupe_buffer_bytes: 128 << 20,
            load_factor: 0.9,
            io_buffer_bytes: 512 << 10,
            io_max_bytes_per_second: f64::MAX,
            backoff_ms: 15_000,
        }
    }
}

/// How the logs of a shard use their device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IoConfig {
    /// Small groups of the journal keep the device at most half busy.
    pub paces_commits: bool,
    /// Workers do the writes that might block the shard. An append to a log that is not durable
    /// may then return before [`crate::Log::acknowledgeable_end`] covers it.
    pub avoids_blocking: bool,
    /// The journal starts with one file, and gets the others when it needs them.
    pub grows_journal: bool,
    /// The journal's files get their blocks when groups are written, and are not filled with zeros.
    pub keeps_journal_sparse: bool,
    /// Without logs, the journal is not opened until the first one arrives.
    pub defers_journal: bool,
    /// Without logs, the journal and the reserve get their blocks when the first one arrives.
    pub defers_space: bool,
    /// Appends fail when less than this is free, or a fortieth of the file system if that is less.
    pub reserve_bytes: u64,
    /// On a fast device, a journal that grows may get this many files while its size would cause
    /// frequent checkpoints.
    pub journal_files_max: u32,
    /// After a reader has missed it, the cache of directly written batches may grow to this size.
    pub direct_cache_bytes_max: u64,
    /// From this many unchanged bytes on, checkpoints keep them in a base file. 0: never.
    pub checkpoint_base_bytes: u64,
    /// How often the journal erases what it already had the time before. `None`: at a shutdown.
    pub erase_interval: Option<Duration>,
}

impl IoConfig {
    /// Everything is off. A test starts from this to see one mechanism alone.
    pub const MINIMAL: Self = Self {
        paces_commits: false,
        avoids_blocking: false,
        grows_journal: false,
        keeps_journal_sparse: false,
        defers_journal: false,
        defers_space: false,
        reserve_bytes: 0,
        journal_files_max: 0,
        direct_cache_bytes_max: 0,
        checkpoint_base_bytes: 0,
        erase_interval: None,
    };
}

impl Default for IoConfig {
    /// Returns the values of a broker with default settings, for a shard's home directory. The
    /// broker derives `journal_files_max` from the size of the volume.
    fn default() -> Self {
        Self {
            paces_commits: true,
            avoids_blocking: true,
            grows_journal: true,
            keeps_journal_sparse: false,
            defers_journal: false,
            defers_space: true,
            reserve_bytes: 32 << 20,
            journal_files_max: 0,
            direct_cache_bytes_max: 512 << 20,
            checkpoint_base_bytes: 256 << 10,
            erase_interval: Some(Duration::from_secs(20 * 60)),
        }
    }
}
