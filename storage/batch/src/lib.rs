//! Reads, builds, checks and compresses Kafka's record batch, version 2, byte for byte. It also has
//! a newtype for every number that identifies a record. It knows nothing of files, sockets or
//! requests.

mod batch;
mod builder;
mod compression;
mod error;
mod marker;
mod record;
mod types;
mod validate;
mod varint;

pub use batch::{
    BatchHeader, BatchView, Batches, TimestampType, batches, crc_append, peek_len, stamp,
    stamp_log_append_time, stamp_producer,
};
pub use builder::{BatchBuilder, BatchFields, StreamingBuilder, recompress};
pub use compression::{Codec, Compression, Decompressor, compress};
pub use error::{BatchError, RecordFault};
pub use marker::EndMarker;
pub use record::{Header, Headers, Record, RecordSet, RecordStream, Records};
pub use types::{
    DurableEndOffset, HighWatermark, LastStableOffset, LeaderEpoch, LogEndOffset, LogStartOffset,
    Offset, ParseTopicIdError, PartitionIndex, ProducerEpoch, ProducerId, RecoveryPoint, Sequence,
    TimestampMs, TopicId,
};
pub use validate::{
    Correction, Inspection, Limits, RecordError, Rejected, ValidBatch, inspect, validate,
    validate_as_stream, validate_with,
};
