//! Runs three simulated brokers under faults, for a few seeds. This is a package of its own because
//! all tests of `ringlane-sim` take too long for a plain `cargo test`. To replay a failure, run
//! `.ci/cargo run -p ringlane-sim -- --brokers 3 --seed N`.

use ringlane_sim::multi_broker::seeds::try_run;

fn assert_invariants_hold(seeds: &[u64]) {
    for &seed in seeds {
        assert!(try_run(seed, 3).is_some(), "seed {seed} breaks an invariant");
    }
}

#[test]
fn every_invariant_holds_in_seeds_100_and_101() {
    assert_invariants_hold(&[100, 101]);
}

/// Seed 102 loads Iceberg tables, which a plain `cargo test` does not build.
#[test]
fn every_invariant_holds_in_seeds_103_and_104() {
    assert_invariants_hold(&[103, 104]);
}
