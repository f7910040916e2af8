//! Which seeds load Iceberg tables. That workload needs the feature `iceberg`, so that a plain
//! `cargo test` builds neither the worker nor Parquet.

#[cfg(feature = "iceberg")]
mod workload;

use ringlane_reactor::Rng;

#[cfg(feature = "iceberg")]
pub(super) use workload::start;

/// One seed in six has the workload.
pub(super) fn draw(seed: u64) -> Option<Rng> {
    let rng = || Rng::new(seed ^ 0x7461_626c_6573_0000);
    rng().one_in(6).then(rng)
}

/// A seed means the same run in every build, so it cannot go on without its tables.
#[cfg(not(feature = "iceberg"))]
pub(super) fn start(_: &mut super::Brokers, _: &crate::workload::Work, _: i16, _: bool, _: Rng) {
    panic!("this seed loads Iceberg tables: build ringlane-sim with its feature `iceberg`");
}
