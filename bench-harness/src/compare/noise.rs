//! How much the host disturbed a trial. Pure.

use std::time::Duration;

use serde::Serialize;

use crate::brokers::HostLoad;
use crate::generator::Measured;
use crate::machine::Pauses;
use crate::percentiles::Latencies;
use crate::result::RunResult;
use crate::units::Span;
use crate::validity::{clock_steps_ms, steal_share};

/// A timer that fires sooner after its time is not late.
const LATE_MIN: Duration = Duration::from_millis(1);

/// A host that can have cost a trial more of its time is called noisy.
const NOISY_SHARE: f64 = 0.05;

/// Trials of a quiet host differ by less than this share of their time.
const NOISIER_SHARE: f64 = 0.01;

/// The disturbances of a trial, as `compare.json` holds them. What cannot be seen is zero.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize)]
pub(crate) struct Noise {
    /// What the hypervisor took from the CPUs of the generator's host.
    pub(super) steal_share: f64,
    /// What it took from the broker's CPUs.
    pub(super) broker_steal_share: f64,
    /// The part of that which the generator's CPUs on the same host did not suffer.
    pub(super) excess_steal_share: f64,
    /// What other processes can have taken from the broker's CPUs, or from the generator's.
    pub(super) other_process_share: f64,
    /// The part of that which the comparison's other broker took while it was idle.
    pub(super) idle_broker_share: f64,
    /// Of the time, in which an idle thread of the generator did not run.
    pub(super) paused_share: f64,
    /// Of the records, which the generator sent late enough to change their batches.
    pub(super) late_share: f64,
    /// The steps of the wall clock over the measured time. A VM that was suspended shows one.
    pub(super) clock_step_share: f64,
}

impl Noise {
    pub(super) fn of(result: &RunResult, measured: &Measured, host: &HostLoad) -> Self {
        // There are none if agents generated the load.
        let generator_cpus = result.generator.cpus.len();
        let linger = result.scenario["linger"].as_str().and_then(|text| text.parse::<Span>().ok());
        let late = linger.map_or(LATE_MIN, |linger| LATE_MIN.max(linger.0 / 2));
        let (lag, seconds) = (&measured.total.lag, measured.window.as_secs_f64().max(1e-9));
        let steal_share = steal_share(measured).unwrap_or(0.0);
        let parties = host.cpus.into_iter().chain([generator_cpus]);
        let fewest_cpus = parties.filter(|count| *count > 0).min().unwrap_or(1);
        let broker_steal_share = host.steal_share.unwrap_or(steal_share);
        let excess_steal_share = match host.is_local && generator_cpus > 0 {
            // The host's mean lies halfway between the broker's CPUs and the generator's.
            true => 2.0 * (broker_steal_share - steal_share).max(0.0),
            false => broker_steal_share,
        };
        let of_cpus = |cores: Option<f64>| (cores.unwrap_or(0.0) / fewest_cpus as f64).min(1.0);
        Self {
            steal_share,
            broker_steal_share,
            excess_steal_share,
            other_process_share: of_cpus(host.other_cores),
            idle_broker_share: of_cpus(host.idle_broker_cores),
            paused_share: Pauses::of(&measured.total.pauses).map_or(0.0, |pauses| pauses.share),
            late_share: share_from(lag, late.as_nanos() as u64),
            clock_step_share: clock_steps_ms(measured).sum::<u64>() as f64 / 1e3 / seconds,
        }
    }

    pub(super) fn mean(trials: &[Self]) -> Self {
        Self::combine(|pick| trials.iter().map(pick).sum::<f64>() / trials.len().max(1) as f64)
    }

    /// The highest value of each kind.
    pub(super) fn worst(trials: &[Self]) -> Self {
        Self::combine(|pick| trials.iter().map(pick).fold(0.0, f64::max))
    }

    fn combine(over_trials: impl Fn(fn(&Self) -> f64) -> f64) -> Self {
        Self {
            steal_share: over_trials(|noise| noise.steal_share),
            broker_steal_share: over_trials(|noise| noise.broker_steal_share),
            excess_steal_share: over_trials(|noise| noise.excess_steal_share),
            other_process_share: over_trials(|noise| noise.other_process_share),
            idle_broker_share: over_trials(|noise| noise.idle_broker_share),
            paused_share: over_trials(|noise| noise.paused_share),
            late_share: over_trials(|noise| noise.late_share),
            clock_step_share: over_trials(|noise| noise.clock_step_share),
        }
    }

    /// The share of the time that the trial can have lost. At worst the broker and the generator
    /// each waited for all that was taken from the other.
    pub(super) fn lost_share(&self) -> f64 {
        // These three measure the same pauses.
        let generator = self.steal_share.max(self.paused_share).max(self.late_share);
        let broker = self.broker_steal_share.max(self.steal_share);
        (generator + broker + self.other_process_share + self.clock_step_share).min(1.0)
    }

    /// The part that can have delayed the broker while the generator was on time, so that the
    /// length of those delays is not known.
    pub(super) fn untimed_share(&self) -> f64 {
        self.excess_steal_share + self.other_process_share + self.clock_step_share
    }

    /// The part that the hypervisor took, from either.
    pub(super) fn stolen_share(&self) -> f64 {
        (self.steal_share + self.broker_steal_share.max(self.steal_share)).min(1.0)
    }

    /// Whether `own` trials lost clearly more time than the `others` in most rounds.
    ///
    /// The idle broker does not count. An idle Kafka takes more CPU than an idle Ringlane, so every
    /// loss of Ringlane would be excused, and none of Kafka.
    pub(super) fn is_worse(own: &[Self], others: &[Self]) -> bool {
        let lost = |noise: &Self| noise.lost_share() - noise.idle_broker_share;
        let worse =
            own.iter().zip(others).filter(|(own, other)| lost(own) - lost(other) > NOISIER_SHARE);
        2 * worse.count() > own.len()
    }

    pub(super) fn is_noisy(&self) -> bool {
        self.lost_share() > NOISY_SHARE
    }

    /// Steal, other processes, pauses, late records and the lost time, for a table.
    pub(super) fn cells(&self) -> [String; 5] {
        let steal = self.steal_share.max(self.broker_steal_share);
        let pauses = self.paused_share + self.clock_step_share;
        [steal, self.other_process_share, pauses, self.late_share, self.lost_share()]
            .map(|share| format!("{:.1} %", share * 100.0))
    }
}

fn share_from(delays: &Latencies, least_ns: u64) -> f64 {
    // `count_between` would clamp a bound beyond the histogram's range to its last bucket.
    let late = if delays.max() < least_ns { 0 } else { delays.count_between(least_ns, u64::MAX) };
    late as f64 / delays.len().max(1) as f64
}

#[test]
fn every_disturbance_of_a_trial_adds_to_the_lost_time() {
    let mut measured = crate::validity::tests::sound();
    let mut result = crate::validity::tests::result_of(&measured);
    result.generator.cpus = vec![8, 9];
    assert_eq!(Noise::of(&result, &measured, &HostLoad::default()), Noise::default());
    let last = &mut measured.snapshots[1];
    last.host.as_mut().expect("a host").steal = 30;
    last.clock_offset_ms += 600;
    measured.total.lag.record_n(5_000_000, 1_000).expect("in range");
    let (cpus, steal_share, other_cores) = (Some(8), Some(0.015), Some(0.2));
    let host = HostLoad { cpus, steal_share, other_cores, ..HostLoad::default() };
    for (is_local, untimed_steal) in [(true, 0.01), (false, 0.015)] {
        let noise = Noise::of(&result, &measured, &HostLoad { is_local, ..host });
        assert!((noise.lost_share() - (0.015 + 0.0625 + 0.1 + 0.04)).abs() < 1e-9, "{noise:?}");
        assert!((noise.untimed_share() - (untimed_steal + 0.1 + 0.04)).abs() < 1e-9, "{noise:?}");
    }
}
