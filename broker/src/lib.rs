//! The broker as a library, so that the simulation runs the same code as the binary. The order of
//! reading is the order of the data: `listener`, `connection`, `apis`, `shard/router`, `partition`,
//! then the storage crate; answers come back the same way.

pub mod apis;
pub mod client_metrics;
mod cluster;
mod compaction;
pub mod config;
mod connection;
mod controller_place;
mod coordinator;
pub mod descriptors;
mod disks;
mod features;
mod full_disk;
pub mod group;
mod high_watermarks;
mod listener;
mod liveness;
mod log_directories;
mod log_dirs;
pub mod loggers;
mod markers;
mod memory;
mod metrics;
mod metrics_endpoint;
pub mod misnamed;
mod moved;
mod nodes;
mod partition;
mod pattern;
mod peers;
mod preferred_leaders;
mod producer_ids;
pub mod quota;
mod race;
mod recovery;
mod relocation;
mod replication;
mod retention;
mod scrub;
pub mod server;
mod shard;
mod start_error;
mod topic_creation;
pub mod transaction;
mod transaction_effects;

pub use replication::REPLICATION_ERROR_CAUSES;
