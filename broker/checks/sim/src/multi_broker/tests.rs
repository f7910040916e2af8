//! The slice of seeds of several brokers that every test run takes, and that a seed replays its
//! run. `RINGLANE_SEED=n` runs that one alone, `RINGLANE_SEEDS=n` so many.

use crate::multi_broker::secured::Security;
use crate::multi_broker::seeds::{run, try_run};
use crate::tests::{Seeds, run_seeds};

/// How many cluster seeds the slices take in every test run.
const CLUSTER_SEEDS: u64 = 8;
/// So many tests share them, and run in parallel.
const SLICES: u64 = 4;

fn run_slice(slice: u64) {
    run_seeds(CLUSTER_SEEDS, |seed| seed % SLICES == slice, |seed| try_run(seed, 3));
}

#[test]
fn every_invariant_holds_with_three_brokers_in_slice_0() {
    run_slice(0);
}

#[test]
fn every_invariant_holds_with_three_brokers_in_slice_1() {
    run_slice(1);
}

#[test]
fn every_invariant_holds_with_three_brokers_in_slice_2() {
    run_slice(2);
}

#[test]
fn every_invariant_holds_with_three_brokers_in_slice_3() {
    run_slice(3);
}

/// Its seeds follow those of the slices, so that it also checks the invariants in further runs.
#[test]
fn a_seed_of_three_brokers_replays_its_run() {
    for seed in (Seeds { plain: 1, long: 2 }).into_iter().map(|seed| CLUSTER_SEEDS + seed) {
        assert_eq!(run(seed, 3), run(seed, 3));
    }
}

/// No seed of the slices has clients that use SASL.
#[test]
fn every_invariant_holds_while_passwords_and_tokens_change() {
    let seed = 40;
    assert!(Security::of_seed(seed).is_some_and(|security| security.brokers.has_sasl()));
    assert!(try_run(seed, 3).is_some());
}

#[test]
fn every_invariant_holds_with_iceberg_tables_and_the_rest_proxy() {
    let has_both =
        |seed: &u64| super::tables::draw(*seed).is_some() && super::rest::is_drawn(*seed);
    assert!(try_run((0..).find(has_both).expect("some seed has both"), 3).is_some());
}
