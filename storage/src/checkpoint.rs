//! Checkpoints: in each round all changed logs of a shard become durable, and one file records
//! that.

mod base;
pub(crate) mod log_part;
pub(crate) mod log_state;
pub(crate) mod rounds;
pub(crate) mod shard_file;
pub(crate) mod shard_state;
pub(crate) mod unwritable;
pub(crate) mod writeout;
