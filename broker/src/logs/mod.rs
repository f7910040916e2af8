//! The life of the logs on this broker's disks.
//!
//! - Startup: `directories` locks `log.dirs`; `metadata_dir`, `links` and `misnamed` check what is
//!   in them; `copies` chooses the copy of each log; `recovery` replays the journals.
//! - Maintenance: `retention`, `compaction`, `erasure`, `producer_expiry`, `high_watermarks`, and
//!   `relocation` between disks, which `requested_moves` resumes.
//! - Faults: `scrub` finds damage, `disks` reports and repairs it, `full_disk` logs lack of space.

pub(crate) mod compaction;
mod copies;
pub(crate) mod directories;
pub(crate) mod disks;
pub(crate) mod erasure;
pub(crate) mod full_disk;
pub(crate) mod high_watermarks;
mod journal_size;
mod links;
mod managers;
pub(crate) mod metadata_dir;
pub mod misnamed;
mod offline;
pub(crate) mod producer_expiry;
pub(crate) mod recovery;
pub(crate) mod relocation;
pub(crate) mod requested_moves;
pub(crate) mod retention;
pub(crate) mod scrub;
