//! Copies partitions from their leaders to their followers: a stream, not a poll.
//!
//! ```text
//! follower's shard (follower.rs)              leader's core (leader.rs)
//!   Subscribe: my offsets and epochs  ──────►   compares the logs (ringlane-isr)
//!                                     ◄──────   Align: truncate here, or empty your log
//!   truncates, then Start             ──────►
//!                                     ◄──────   Batches, high watermark and log start
//!   appends, persists, then Ack       ──────►   high watermark moves (ringlane-isr)
//! ```
//!
//! A follower's shard has one connection to each core that leads some of its partitions. An idle
//! partition costs nothing. What a follower does not take yet stays in the leader's log: a stream
//! is bounded by a window (`docs/internals/replication.md`). Throttled replicas pause one by one.
//! Any error ends the partition's subscription, and the next one compares the logs again. The
//! subscriptions are state of the shard (`crate::shard::replication`).

mod confirming;
mod errors;
mod follower;
mod isr;
mod isr_log;
mod leader;
mod message;
mod restarted_leader;
mod truncated;

pub(crate) use confirming::{disputed, forget_unseen_logs, note_role, open_gates};
pub use errors::REPLICATION_ERROR_CAUSES;
pub(crate) use follower::follow;
pub(crate) use isr::keep_in_sync;
pub(crate) use isr_log::note_isr_changes;
pub(crate) use leader::serve;
pub(crate) use truncated::{save as save_truncated, save_segments, save_tail};
