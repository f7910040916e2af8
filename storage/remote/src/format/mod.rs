//! The objects in a bucket, without I/O. `docs/internals/formats.md` describes them.

pub(crate) mod document;
mod manifest;
mod names;
mod segment;
mod transactions;

pub use manifest::{Entry, Epoch, Manifest, TopicDescription};
pub use names::{Directory, ObjectId};
pub(crate) use names::{
    MANIFESTS, PAGES, SEGMENTS, TOMBSTONE_EXTENSION, TOPIC_TOMBSTONE, TOPICS, parse_entry_name,
    topic_directory,
};
pub use segment::{Aborted, SegmentBuilder};
pub(crate) use segment::{Block, SegmentIndex};
pub(crate) use transactions::SegmentTransactions;
pub use transactions::Unmarked;
