//! Seeds combine all kinds of faults, and each kind takes effect.

use clap::ValueEnum;
use ringlane_reactor::Rng;
use ringlane_reactor::sim::Options;

use super::{Run, standby, try_run};
use crate::coverage::Coverage;
use crate::faults::Fault;
use crate::multi_broker::queues;
use crate::seeds::draw_upkeep;
use crate::tests::run_seeds;

#[test]
fn every_two_kinds_of_faults_meet_in_some_seed() {
    let drawn: Vec<Vec<Fault>> = (0..300).map(Fault::of_seed).collect();
    for a in Fault::value_variants() {
        assert!(drawn.iter().any(|faults| !faults.contains(a)), "{a} is always on");
        for b in Fault::value_variants() {
            let meet = drawn.iter().any(|faults| faults.contains(a) && faults.contains(b));
            assert!(meet, "{a} never meets {b}");
        }
    }
}

/// Injects each kind into a healthy cluster. The scenarios of `replication_errors` cover the rows
/// of replication, and `writing` those of storage, and the next test those of upkeep.
#[test]
fn every_fault_and_every_reaction_of_clients_is_reached() {
    let all = Fault::value_variants().iter().copied();
    let (continuous, injected): (Vec<_>, Vec<_>) = all.partition(|fault| fault.is_continuous());
    let mut unreached = Coverage::take().unreached();
    unreached.retain(|row| row.starts_with("fault") || row.starts_with("client"));
    for seed in 0..30 {
        let is_due = |fault: &Fault| unreached.contains(&format!("fault: {fault}"));
        let due: Vec<Fault> = injected.iter().copied().filter(is_due).take(6).collect();
        let faults = [&continuous[..], &due].concat();
        let mut run = Run::start(Options::seed(seed), 3, &faults, true, Rng::new(seed));
        for fault in due.into_iter().chain([Fault::Stop]) {
            run.nemesis.calm();
            run.nemesis.inject(fault);
            run.nemesis.pause();
        }
        run.verify();
        let missed = Coverage::take().unreached();
        unreached.retain(|row| missed.contains(row));
        if unreached.is_empty() {
            return;
        }
    }
    panic!("never reached: {unreached:?}");
}

#[test]
fn seeds_recover_from_a_checkpoints_base_and_unload_idle_queues() {
    Coverage::install();
    let mut unreached = Coverage::take().unreached();
    unreached.retain(|row| row.starts_with("upkeep"));
    let has_both = |seed: &u64| !draw_upkeep(*seed).is_empty() && queues::draw(*seed).is_some();
    for seed in (0..).filter(has_both).take(12) {
        assert!(try_run(seed, 3).is_some(), "seed {seed} breaks an invariant");
        let missed = Coverage::take().unreached();
        unreached.retain(|row| missed.contains(row));
        if unreached.is_empty() {
            return;
        }
    }
    panic!("never reached: {unreached:?}");
}

/// `RINGLANE_SEEDS=n` runs all seeds with a standby below n.
#[test]
fn a_tiered_standby_equals_its_source_after_unclean_elections() {
    let has_standby = |seed| standby::draw(seed).is_some();
    let first = (0..1000).find(|seed| has_standby(*seed)).expect("one seed in ten has one");
    run_seeds(first + 1, has_standby, |seed| try_run(seed, 3));
}

/// Odd seeds have the slow cleaner.
#[test]
fn a_slow_cleaner_meets_retention_elections_and_wrong_clocks() {
    use Fault::{ClockJump, Compaction, DeleteRecords, Kill, Retention, Stop};
    let (first, end) = crate::tests::range(2);
    for seed in (first..end).map(|number| 2 * number + 1) {
        super::run_with(seed, 3, &[Compaction, Retention, DeleteRecords, Kill, Stop, ClockJump]);
    }
}
