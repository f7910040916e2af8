//! The slice of seeds that every test run takes, and that a seed replays its run. `RINGLANE_SEED=n` runs that one
//! alone, `RINGLANE_SEEDS=n` so many.

use std::env;
use std::ops::Range;

use crate::seeds::{Outcome, Total, run, try_run};

/// The broker's own allocator is faster than the C library's.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Run in this many tests at the same time, as many seeds each.
const SLICES: u64 = 4;
const SEEDS_A_SLICE: u64 = 12;

/// How many seeds each scenario runs with, in the plain and in the long mode of `.ci/run`. The mode
/// is read at run time, so that both use one build.
pub(crate) struct Seeds {
    pub(crate) plain: u64,
    pub(crate) long: u64,
}

impl IntoIterator for Seeds {
    type Item = u64;
    type IntoIter = Range<u64>;

    fn into_iter(self) -> Range<u64> {
        let is_long = env::var_os("CI_LONG").is_some_and(|value| !value.is_empty());
        0..if is_long { self.long } else { self.plain }
    }
}

fn run_slice(slice: u64) {
    run_seeds(SLICES * SEEDS_A_SLICE, |seed| seed % SLICES == slice, try_run);
}

/// Runs the seeds that `belongs` says of `count`, or of those that the environment asks for.
pub(crate) fn run_seeds(
    count: u64,
    belongs: impl Fn(u64) -> bool,
    try_run: impl Fn(u64) -> Option<Outcome>,
) {
    let (from, to) = range(count);
    let mut total = Total::default();
    for seed in (from..to).filter(|seed| belongs(*seed)) {
        total.add(seed, try_run(seed));
    }
    println!("{total}");
    assert!(total.failed.is_empty(), "{total}");
}

/// Returns the first seed and the end: `count` of them, unless the environment asks for others.
pub(crate) fn range(count: u64) -> (u64, u64) {
    let number = |name: &str| {
        let text = env::var(name).ok()?;
        Some(text.parse::<u64>().unwrap_or_else(|_| panic!("{name}={text}: must be a number")))
    };
    match (number("RINGLANE_SEED"), number("RINGLANE_SEEDS")) {
        (Some(seed), _) => (seed, seed + 1),
        (None, Some(count)) => (0, count),
        (None, None) => (0, count),
    }
}

#[test]
fn every_invariant_holds_in_slice_0() {
    run_slice(0);
}

#[test]
fn every_invariant_holds_in_slice_1() {
    run_slice(1);
}

#[test]
fn every_invariant_holds_in_slice_2() {
    run_slice(2);
}

#[test]
fn every_invariant_holds_in_slice_3() {
    run_slice(3);
}

/// Hash maps with a random state, clocks and addresses of the machine would show here.
#[test]
fn a_seed_replays_its_run() {
    let mut hashes = Vec::new();
    for seed in 0..12 {
        let first = run(seed);
        assert_eq!(first, run(seed));
        hashes.push(first.trace_hash);
    }
    hashes.sort_unstable();
    hashes.dedup();
    assert_eq!(hashes.len(), 12, "another seed is another run");
}
