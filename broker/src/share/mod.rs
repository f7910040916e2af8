//! The queues of share groups (KIP-932): the I/O around the state machines of `ringlane-share`.
//! `docs/internals/groups.md` follows a record through these files.

pub(crate) mod acquire;
mod cleanup;
mod dead_letters;
mod destination;
mod idle;
pub(crate) mod isolation;
pub(crate) mod persister;
pub(crate) mod priority;
mod remote;
pub(crate) mod retention;
pub(crate) mod start;
pub(crate) mod task;

pub(crate) use cleanup::remove_deleted_topics;
