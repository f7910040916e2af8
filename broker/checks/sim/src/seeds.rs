//! What all seeds draw and report. Swarm testing (Groce et al., ISSTA 2012): each kind of fault is
//! left out of half of the runs, so that none hides what another would show.

use std::fmt;
use std::panic::{UnwindSafe, catch_unwind};
use std::time::Duration;

use ringlane_reactor::Rng;
use ringlane_reactor::sim::{ClockFaults, DiskFaults, NetworkFaults, Options, Simulation};

/// What a run came to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Outcome {
    /// Which run.
    pub seed: u64,
    /// Equal for equal runs.
    pub trace_hash: u64,
    /// Tasks polled and leaps of time.
    pub steps: u64,
    /// Virtual time.
    pub time: Duration,
    /// How often the broker died.
    pub deaths: u64,
    /// Records that were acknowledged.
    pub acknowledged: usize,
    /// Transactions that were begun, and those whose clients know that they were committed.
    pub transactions: (usize, usize),
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, trace_hash, steps, time, deaths, acknowledged, transactions } = self;
        let (begun, committed) = transactions;
        write!(
            f,
            "seed {seed}: {acknowledged} records acknowledged, {committed} of {begun} transactions \
             committed, {deaths} deaths, {steps} steps in {time:.1?} of virtual time, trace \
             {trace_hash:016x}"
        )
    }
}

/// What many runs came to.
#[derive(Clone, Default, Debug)]
pub struct Total {
    /// Runs that held every invariant.
    pub passed: u64,
    /// Seeds of those that did not.
    pub failed: Vec<u64>,
    deaths: u64,
    acknowledged: usize,
    transactions: (usize, usize),
    steps: u64,
}

impl Total {
    /// Counts a run.
    pub fn add(&mut self, seed: u64, outcome: Option<Outcome>) {
        match outcome {
            Some(outcome) => {
                self.passed += 1;
                self.deaths += outcome.deaths;
                self.acknowledged += outcome.acknowledged;
                self.transactions.0 += outcome.transactions.0;
                self.transactions.1 += outcome.transactions.1;
                self.steps += outcome.steps;
            }
            None => self.failed.push(seed),
        }
    }
}

impl fmt::Display for Total {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { passed, failed, deaths, acknowledged, transactions, steps } = self;
        let (begun, committed) = transactions;
        write!(
            f,
            "{passed} seeds passed, {} failed {failed:?}; {acknowledged} records acknowledged, \
             {committed} of {begun} transactions committed, {deaths} deaths, {steps} steps",
            failed.len()
        )
    }
}

/// Runs `seed`; on failure prints how to replay it.
pub fn try_run(seed: u64) -> Option<Outcome> {
    try_with(&format!("--seed {seed}"), || run(seed))
}

/// Runs `run`; on failure prints that `arguments` replay it.
pub(crate) fn try_with(
    arguments: &str,
    run: impl FnOnce() -> Outcome + UnwindSafe,
) -> Option<Outcome> {
    let outcome = catch_unwind(run).ok();
    if outcome.is_none() {
        // A replay with assertions may stop earlier than a run without them.
        let cargo = if cfg!(debug_assertions) { ".ci/cargo run" } else { "cargo run --release" };
        eprintln!("failed; replay it: {cargo} -p ringlane-sim -- {arguments}");
    }
    outcome
}

/// Runs `seed` with a standalone broker.
///
/// # Panics
/// When an invariant does not hold.
pub fn run(seed: u64) -> Outcome {
    crate::multi_broker::seeds::standalone::run(seed)
}

/// How the broker reads: from memory, from files by itself, or by sending parts of them.
pub(crate) fn draw_reading(seed: u64) -> Vec<&'static str> {
    // Of its own: what the seed means for the rest stays what it was.
    let mut rng = Rng::new(seed ^ 0x0066_6574_6368);
    let tail = ["ringlane.tail.bytes=0", "ringlane.tail.bytes=2000"];
    let zero_copy = "ringlane.fetch.zero.copy.min.bytes=1";
    let tail = (!rng.one_in(3)).then(|| tail[rng.below(2) as usize]);
    let zero_copy = rng.one_in(2).then_some(zero_copy);
    // Also where zero copy is off: with TLS, and with damage.
    let stream = (!rng.one_in(3)).then_some("ringlane.fetch.stream.min.bytes=1");
    tail.into_iter().chain(zero_copy).chain(stream).collect()
}

/// In a third of the seeds, checkpoints have a base, idle queues are unloaded and journals are
/// erased, although the logs are small and the runs are short.
pub(crate) fn draw_upkeep(seed: u64) -> Vec<String> {
    let mut rng = Rng::new(seed ^ 0x7570_6b65_6570);
    if !rng.one_in(3) {
        return Vec::new();
    }
    vec![
        format!("ringlane.journal.checkpoint.base.bytes={}", 100 + rng.below(1000)),
        format!("ringlane.share.partition.idle.ms={}", 200 + rng.below(1000)),
        format!("ringlane.erase.deadline.ms={}", 600 + rng.below(6000)),
    ]
}

/// In a quarter of the seeds, memory is short: the caches shrink and grow, and transfers of tiered
/// storage and work on compressed batches take turns.
pub(crate) fn draw_memory(seed: u64) -> Vec<String> {
    let mut rng = Rng::new(seed ^ 0x6d65_6d6f_7279);
    if !rng.one_in(4) {
        return Vec::new();
    }
    vec![
        format!("ringlane.memory.bytes={}", 128 << 10 << rng.below(4)),
        format!("ringlane.remote.memory.bytes={}", rng.below(3) << 22),
        "ringlane.decompression.bytes=1".into(),
    ]
}

pub(crate) fn draw_options(seed: u64, rng: &mut Rng) -> Options {
    let mut one_in = |n: u64| if rng.one_in(2) { 0 } else { n };
    let (slow_disk, slow, stall, reset) = (one_in(60), one_in(60), one_in(600), one_in(250));
    let (accept_error, jump) = (one_in(10), one_in(40));
    Options {
        disk: DiskFaults {
            slow_one_in: slow_disk,
            sector_bytes: if rng.one_in(2) { 512 } else { 4096 },
            latency_max: Duration::from_micros(20 + rng.below(3_000)),
            ..DiskFaults::default()
        },
        network: NetworkFaults {
            delay_max: Duration::from_micros(100 + rng.below(10_000)),
            slow_one_in: slow,
            stall_one_in: stall,
            reset_one_in: reset,
            accept_error_one_in: accept_error,
            ..NetworkFaults::default()
        },
        clock: ClockFaults { skew_ms_max: 5_000, jump_one_in: jump, jump_ms_max: 3_600_000 },
        // Far above what a run takes: more means that tasks spin.
        step_limit: 2_000_000,
        ..Options::seed(seed)
    }
}

/// A crash falls on one of so many turns of tasks, while others are ready.
const CRASH_TURNS_MAX: u64 = 300;

/// Lets some tasks have their turns: what ends then ends between any two steps.
pub(crate) fn run_turns(simulation: &mut Simulation, rng: &mut Rng) {
    let end = simulation.steps() + rng.below(CRASH_TURNS_MAX);
    simulation.run_until(|simulation| simulation.steps() >= end, Duration::from_secs(1));
}

pub(crate) fn draw_shards(rng: &mut Rng) -> u16 {
    // Each shard has journals of its own, so that many of them make a seed slow.
    match rng.below(32) as usize {
        rare @ ..4 => [6, 8, 12, 16][rare],
        usual => 1 + usual as u16 % 4,
    }
}
