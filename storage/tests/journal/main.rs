//! Tests the journal in the simulation and on the real disk (`real_disk.rs`). `scenarios.rs` has
//! scenarios of its writer, `crash.rs` crashes at any of its operations, `damage.rs` disks that lie
//! or decay. `RINGLANE_SEED` replays one seed, `RINGLANE_SEEDS` runs that many.

#[path = "../common/mod.rs"]
mod common;
mod crash;
mod damage;
mod real_disk;
mod scenarios;
mod world;
