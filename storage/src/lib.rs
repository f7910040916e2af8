//! A partition's log. It has segments in Kafka's own format, sparse indexes, producer state and
//! leader epochs. A journal makes its appends durable, and recovery brings it back. Storage knows
//! nothing of requests, brokers or replicas.
//!
//! Read it in the order of the data. [`Log::append`] (`log/append.rs`) writes a batch to the active
//! segment (`segment/writer.rs`) and to the shard's [`journal`], which makes it durable. A round of
//! checkpoints (`checkpoint/rounds.rs`) syncs the segments, so that the journal can be recycled.
//! `log/write.rs` says when an append bypasses the journal, and syncs its segment instead.
//! [`Log::read`] (`log/read.rs`) returns the batch. After a crash, `recovery/` finds it again.

mod checkpoint;
mod compaction;
mod config;
mod counted;
mod deletion;
mod error;
pub mod inspect;
pub mod journal;
mod kafka_files;
mod log;
mod log_directory;
mod manager;
mod producer_state;
mod recovery;
mod saved_copies;
mod scrub;
mod segment;
mod types;
mod unfinished;
mod volumes;
mod write_buffer;

pub use checkpoint::shard_state::RoundStats;
pub use compaction::{Cleanable, Cleaned, Cleaner, CleanerStats};
pub use config::{
    CleanerConfig, CompactionConfig, IoConfig, LogConfig, LogManagerConfig, SegmentWriter,
    WriteBufferConfig, WriteOnceConfig,
};
pub use deletion::Deletion;
pub use error::{AppendError, ReadError, StorageError};
pub use kafka_files::high_watermarks::{read_high_watermarks, write_high_watermarks};
pub use kafka_files::meta_properties::MetaProperties;
pub use kafka_files::names::{can_have_copy, partition_directory_name, stray_directory_name};
pub use log::append_times::AppendTime;
pub use log::compacted::CompactionState;
pub use log::copy_source::CopySource;
pub use log::dating::Dating;
pub use log::handover::Handover;
pub use log::patch::Patch;
pub use log::producers::Producers;
pub use log::retention::Retention;
pub use log::write::{BufferMemory, WriteOnceStats};
pub use log::{
    AcknowledgeableListener, BatchBuffer, Fetched, Log, NewLog, NoSpan, Origin, Pace, Relocation,
    Span, SpanPiece, SpanReader, TimestampedOffset,
};
pub use log_directory::{
    CONTROLLER_DATA_MARKER, ClaimedDirectory, Found, LogDirectory, PartitionDirectory,
};
pub use manager::faults::LogFaults;
pub use manager::reserve::{release_reserve_if_full, reserve_bytes};
pub use manager::state::OpenLogs;
pub use manager::{LogManager, SharedResources};
pub use producer_state::ProducerEntry;
pub use producer_state::ages::ProducerAges;
pub use producer_state::verification::{Verification, VerificationGuard};
pub use recovery::load::RecoveryReport;
pub use recovery::recovered::Recovered;
pub use recovery::replay::{Replayed, replay, replay_salvaged};
pub use recovery::salvage::{SalvagedLog, salvage};
pub use saved_copies::{SavedCopy, TRUNCATED_DIRECTORY, TopicOfCopy, saved_copies};
pub use scrub::{ScrubReport, Scrubber};
pub use segment::cold_pages::ColdPages;
pub use types::{
    AbortedTransaction, Appended, DamagedRange, LogKey, OpenTransaction, TransactionVersion,
};
pub use unfinished::remove_unfinished;
