//! The life of the logs on this broker's disks.
//!
//! - Startup: `directories` locks `log.dirs`; `metadata_dir`, `links`, `misnamed` and `misplaced`
//!   check what is in them; `recovery` replays the journals.
//! - Maintenance: `retention`, `compaction`, `producer_expiry`, `high_watermarks`, and
//!   `relocation` between disks, which `requested_moves` resumes.
//! - Faults: `scrub` finds damage, `disks` reports and repairs it, `full_disk` logs lack of space.

pub(crate) mod compaction;
pub(crate) mod directories;
pub(crate) mod disks;
mod duplicates;
pub(crate) mod full_disk;
pub(crate) mod high_watermarks;
mod journal_size;
mod links;
pub(crate) mod metadata_dir;
pub mod misnamed;
mod misplaced;
pub(crate) mod producer_expiry;
pub(crate) mod recovery;
pub(crate) mod relocation;
pub(crate) mod requested_moves;
pub(crate) mod retention;
pub(crate) mod scrub;
