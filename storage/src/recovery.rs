//! Brings the logs back at a start. First the journals are replayed into the segments
//! (`replay.rs`), then each log is loaded from them (`load.rs`).

pub(crate) mod aborted;
mod complete;
pub(crate) mod departed;
pub(crate) mod load;
pub(crate) mod loss;
pub(crate) mod missing;
pub(crate) mod plan;
pub(crate) mod proof;
pub(crate) mod recovered;
pub(crate) mod refused;
mod remainders;
pub(crate) mod removal;
pub(crate) mod replay;
mod rewrite;
pub(crate) mod salvage;
pub(crate) mod short;
pub(crate) mod start;
pub(crate) mod torn;
