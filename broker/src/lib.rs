//! The broker as a library, so that the simulation runs the same code as the binary.
//!
//! A request passes `connection`, `apis`, `shard/router` and `partition`, then the storage crate
//! and `replication`. `docs/internals/architecture.md` maps the other modules.

// The layout of some handlers' futures is deeper than the default allows in a release build.
#![recursion_limit = "256"]

pub mod apis;
mod balancing;
mod cluster;
mod connection;
mod coordinator;
mod lag;
mod load;
mod logs;
mod markers;
mod mirror;
mod partition;
mod peers;
pub mod quota;
mod registry;
mod replication;
pub mod security;
pub mod server;
mod shard;
mod share;
mod start_error;
mod tiering;

pub use logs::misnamed;
pub use replication::REPLICATION_ERROR_CAUSES;
pub use shard::descriptors;
