//! The controller's files: `log` is the Raft log, `vote` the vote, `snapshot` the image at some
//! index, and `identity` says whose directory it is. `frame.rs` draws them.

pub(super) mod format1;
pub(super) mod frame;
pub(super) mod generation;
pub(super) mod identity;
mod in_place;
pub(super) mod log;
pub(super) mod log_file;
pub(super) mod on_disk;
pub(super) mod records;
pub(super) mod snapshot;
pub(super) mod space;
pub(super) mod state_machine;
pub(super) mod vote_file;
