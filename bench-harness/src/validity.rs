//! Whether a run measured the target, and not the generator, its host or chance. Pure: what was measured in, sentences out.
//! An invalid run is told as such everywhere; a warning is what a reader should know of a valid one.

mod judgement;

use crate::generator::Measured;
use crate::machine::Pauses;
use crate::percentiles::{Latencies, Percentiles, QUANTILES};
use crate::scenario::Scenario;
use crate::terminal::{micros, thousands};
use crate::units::Rate;

pub use judgement::{Cause, Judgement, Problem};

/// The generator may be this late at the 99th percentile. The bound is absolute: one that grew with
/// the measured latency would fail only the faster of two brokers.
const LAG_MAX_US: f64 = 2_000.0;
/// Beyond p99, a lag of this share of the latency gets a warning.
const LAG_SHARE_MAX: f64 = 0.25;
/// Of a core: beyond it a shard's own queueing is part of what it measures.
const CORE_SHARE_MAX: f64 = 0.9;
/// Of the host's CPU time, taken by other guests.
const STEAL_MAX: f64 = 0.05;
const STEAL_WARNING: f64 = 0.01;
/// Between two looks at the clocks a second apart.
const CLOCK_STEP_MAX_MS: u64 = 50;
/// Of the records that were meant to be acknowledged in the measured time.
const SHORTFALL_MAX: f64 = 0.05;
/// Readers that are this far behind at the end have a backlog, and not merely a latency.
const BACKLOG_MIN_S: f64 = 1.0;
/// Samples beyond a percentile from which on it is more than an anecdote.
const SAMPLES_WANTED: f64 = 10.0;

/// Judges a run of `scenario`.
pub fn judge(scenario: &Scenario, measured: &Measured) -> Judgement {
    let mut judgement = Judgement::default();
    judge_end(measured, &mut judgement);
    judge_records(scenario, measured, &mut judgement);
    if scenario.is_open_loop() {
        judge_schedule(scenario, measured, &mut judgement);
    }
    judge_readers(scenario, measured, &mut judgement);
    judge_core(scenario, measured, &mut judgement);
    judge_host(measured, &mut judgement);
    let produce = Percentiles::of(&measured.total.produce);
    let machine = Pauses::of(&measured.total.pauses);
    let tail = machine.and_then(|pauses| pauses.sentence(&produce));
    judgement.warnings.extend(tail.map(|sentence| Cause::Other.with(sentence)));
    if measured.stopped.is_none() {
        judge_past(scenario, measured, &mut judgement);
    }
    // What else is wrong explains few samples, and measuring for longer mends nothing.
    if judgement.invalid.is_empty() {
        judge_samples(measured, &mut judgement);
    }
    judgement
}

fn judge_end(measured: &Measured, judgement: &mut Judgement) {
    let Some(stopped) = &measured.stopped else { return };
    let cause = cause_of_error(measured, Cause::Stopped);
    let because = measured.first_error.as_ref().map(|error| format!(" ({error})"));
    judgement.reject(cause, format!("{stopped}{}", because.unwrap_or_default()));
}

/// Returns `otherwise` unless the run has met a full disk. Agents report a broker's error as text.
fn cause_of_error(measured: &Measured, otherwise: Cause) -> Cause {
    let is_refused = measured.first_error.as_ref().is_some_and(|it| it.contains("STORAGE_ERROR"));
    if measured.is_disk_full || is_refused { Cause::DiskFull } else { otherwise }
}

fn judge_records(scenario: &Scenario, measured: &Measured, judgement: &mut Judgement) {
    let (counts, faults) = (&measured.counts, &measured.faults);
    let (cause, unread) = if measured.stopped.is_some() {
        (Cause::Stopped, "acknowledged records had not been consumed when the run was stopped")
    } else {
        (Cause::Other, "acknowledged records were lost")
    };
    let found = [
        (faults.lost, cause, unread),
        (faults.duplicated, Cause::Other, "records were consumed more than once"),
        (faults.reordered, Cause::Other, "records were consumed out of order"),
        (counts.corrupted, Cause::Other, "consumed records differed from what was sent"),
    ];
    for (count, cause, what) in found.into_iter().filter(|(count, ..)| *count > 0) {
        judgement.reject(cause, format!("{} {what}", thousands(count as f64)));
    }
    let error = measured.first_error.as_deref().unwrap_or("no reason given");
    if counts.failed_transactions > 0 {
        let failed = thousands(counts.failed_transactions as f64);
        judgement.reject(
            cause_of_error(measured, Cause::Other),
            format!("{failed} transactions were not committed ({error})"),
        );
    }
    let unacknowledged = counts.unacknowledged.all;
    if unacknowledged > 0 {
        judgement.reject(
            cause_of_error(measured, Cause::Other),
            format!(
                "{} of {} records were not acknowledged ({error})",
                thousands(unacknowledged as f64),
                thousands(counts.sent.all as f64),
            ),
        );
    }
    let expected = counts.acknowledged.measured * u64::from(scenario.streams_of_readers());
    let is_explained = measured.stopped.is_some() || !judgement.invalid.is_empty();
    if counts.consumed.measured != expected && !is_explained {
        judgement.reject(
            Cause::Other,
            format!(
                "{} records were acknowledged and {} consumed",
                thousands(expected as f64),
                thousands(counts.consumed.measured as f64),
            ),
        );
    }
}

/// Whether what the scenario says of old records happened at all.
fn judge_past(scenario: &Scenario, measured: &Measured, judgement: &mut Judgement) {
    if scenario.history.0 > 0 && measured.history.records == 0 {
        judgement.reject(Cause::Other, "the history readers read nothing during the measurement");
    }
    let server = measured.snapshots.iter().filter_map(|snapshot| snapshot.server?.disk_read_bytes);
    let server: Vec<u64> = server.collect();
    if let ([first, .., last], true) = (server.as_slice(), scenario.cold) {
        let from_disk = last - first;
        // Readers that follow another one find its records in the page cache.
        let history_bytes = measured.history.bytes / u64::from(scenario.history_readers.max(1));
        if from_disk < history_bytes / 2 {
            judgement.reject(Cause::Other, format!(
                "--cold requires the history to be read from disk, but of {} MiB only {} MiB were \
                 read from disk",
                history_bytes >> 20,
                from_disk >> 20,
            ));
        }
    }
    if scenario.retention.0 > 0 && measured.deleted_records == Some(0) {
        judgement.reject(
            Cause::Other,
            "retention deleted nothing: set the target's log.retention.check.interval.ms below the \
             run's duration, or send more data than the partitions retain",
        );
    }
}

fn judge_schedule(scenario: &Scenario, measured: &Measured, judgement: &mut Judgement) {
    let counts = &measured.counts;
    let window = measured.window.as_secs_f64().max(1e-9);
    let is_blocked = counts.blocked.as_secs_f64() > 0.1 * window;
    let Rate::PerSecond(rate) = scenario.rate else { return };
    let reached = acknowledged_in_window(measured) as f64 / window;
    let falls_short = match measured.snapshots.as_slice() {
        [first, .., last] => {
            let sent = last.counts.sent.all - first.counts.sent.all;
            let shortfall = sent as f64 * (1.0 - SHORTFALL_MAX);
            acknowledged_in_window(measured) as f64 <= shortfall
        }
        _ => false,
    };
    let reasons = [
        (
            falls_short,
            Cause::Other,
            "the target does not sustain the rate",
            "lower --rate, or use `sweep` to find the highest rate",
        ),
        (
            is_blocked,
            Cause::Other,
            "the target kept producers waiting for room in their buffers",
            "raise --buffer, or lower the rate",
        ),
        (
            counts.cut_short,
            Cause::GeneratorLimit,
            "the generator does not reach the rate",
            "give it more CPUs with --cpus",
        ),
    ];
    let reason = reasons.into_iter().find(|(holds, ..)| *holds && measured.stopped.is_none());
    if let Some((_, cause, what, remedy)) = reason {
        judgement.reject(cause, format!(
            "{what}: {} of {} records/s were acknowledged during the measurement, so the latencies \
             mostly measure queueing; {remedy}",
            thousands(reached),
            thousands(rate),
        ));
    }
    judge_lag(measured, judgement);
}

fn judge_lag(measured: &Measured, judgement: &mut Judgement) {
    let lag = Percentiles::of(&measured.total.lag);
    let produce = Percentiles::of(&measured.total.produce);
    if lag.p99 > LAG_MAX_US {
        let idle_us = Percentiles::of(&measured.total.pauses).p99;
        let cause = match idle_us >= lag.p99 / 2.0 {
            true => format!(", because the machine paused for {}", micros(idle_us)),
            false => String::new(),
        };
        judgement.reject(Cause::GeneratorLate, format!(
            "the generator was behind its schedule: it sent records {} late at p99, and the limit \
             is {}{cause}",
            micros(lag.p99),
            micros(LAG_MAX_US),
        ));
    } else if lag.p99_9 > LAG_MAX_US.max(LAG_SHARE_MAX * produce.p99_9) {
        judgement.warn(
            Cause::GeneratorLimit,
            format!(
                "above p99, the generator is part of what was measured: it sent records {} late at \
             p99.9",
                micros(lag.p99_9),
            ),
        );
    }
}

/// A rate is sustained only if it is also read. Reading after the measured time does not count.
fn judge_readers(scenario: &Scenario, measured: &Measured, judgement: &mut Judgement) {
    let [first, .., last] = measured.snapshots.as_slice() else { return };
    // Late readers have a backlog on purpose.
    if scenario.late_readers > 0 || measured.stopped.is_some() {
        return;
    }
    let readers = f64::from(scenario.streams_of_readers());
    let window = measured.window.as_secs_f64().max(1e-9);
    let written = acknowledged_in_window(measured) as f64 / window;
    let read = (last.counts.consumed.all - first.counts.consumed.all) as f64 / readers / window;
    let backlog = last.counts.acknowledged.all as f64 - last.counts.consumed.all as f64 / readers;
    // Records of an open transaction cannot be read yet.
    let allowed_s = BACKLOG_MIN_S + scenario.transaction_duration.0.as_secs_f64();
    if read >= written * (1.0 - SHORTFALL_MAX) || backlog <= written * allowed_s {
        return;
    }
    let [read, written, backlog] = [read, written, backlog].map(thousands);
    let sentence = format!(
        "the readers did not keep up: they consumed {read} of {written} records/s, and ended {backlog} \
         records behind"
    );
    match scenario.is_open_loop() {
        true => judgement.reject(Cause::ReadersBehind, sentence),
        // The loop asks for no rate: its figure is that of writing alone.
        false => judgement.warn(Cause::ReadersBehind, sentence),
    }
}

/// Acknowledged between the first and the last snapshot.
pub fn acknowledged_in_window(measured: &Measured) -> u64 {
    match measured.snapshots.as_slice() {
        [first, .., last] => last.counts.acknowledged.all - first.counts.acknowledged.all,
        _ => 0,
    }
}

fn judge_core(scenario: &Scenario, measured: &Measured, judgement: &mut Judgement) {
    let Some(share) = measured.busiest_core.filter(|&share| share > CORE_SHARE_MAX) else { return };
    let sentence = format!(
        "a core of the generator was saturated: {:.0} % of its time was used",
        share * 100.0
    );
    match scenario.is_open_loop() {
        true => judgement.reject(Cause::GeneratorSaturated, sentence),
        // The target may take more than it was given: the rate is a lower bound.
        false => judgement
            .warn(Cause::GeneratorSaturated, format!("{sentence}; the target may be faster")),
    }
}

/// The share of the CPU time of the generator's host that the hypervisor took.
pub(crate) fn steal_share(measured: &Measured) -> Option<f64> {
    let mut hosts = measured.snapshots.iter().filter_map(|snapshot| snapshot.host);
    let first = hosts.next()?;
    Some(hosts.next_back()?.steal_since(first))
}

/// By how much the wall clock was set, each time.
pub(crate) fn clock_steps_ms(measured: &Measured) -> impl Iterator<Item = u64> {
    let offsets = measured.snapshots.windows(2);
    let steps = offsets.map(|pair| pair[1].clock_offset_ms.abs_diff(pair[0].clock_offset_ms));
    steps.filter(|&step| step > CLOCK_STEP_MAX_MS)
}

fn judge_host(measured: &Measured, judgement: &mut Judgement) {
    if let Some(steal) = steal_share(measured) {
        let sentence =
            format!("the hypervisor took {:.1} % of the CPU time for other guests", steal * 100.0);
        match steal {
            _ if steal > STEAL_MAX => judgement.reject(Cause::Host, sentence),
            _ if steal > STEAL_WARNING => judgement.warn(Cause::Host, sentence),
            _ => {}
        }
    }
    if let Some(step) = clock_steps_ms(measured).max() {
        judgement
            .reject(Cause::Host, format!("the wall clock was set by {step} ms during the run"));
    }
}

fn judge_samples(measured: &Measured, judgement: &mut Judgement) {
    let kinds = [("produce", &measured.total.produce), ("end-to-end", &measured.total.end_to_end)];
    for (kind, latencies) in kinds {
        let samples = latencies.len();
        if let Some((name, needed)) = first_beyond(latencies, 1.0) {
            judgement.reject(Cause::TooFewSamples, format!(
                "{} samples are too few for {name} of the {kind} latency: {} are needed, so measure for longer",
                thousands(samples as f64),
                thousands(needed),
            ));
        } else if let Some((name, _)) = first_beyond(latencies, SAMPLES_WANTED) {
            judgement.warn(Cause::TooFewSamples, format!(
                "{name} of the {kind} latency is imprecise, because only {} samples lie above it",
                (samples as f64 * (1.0 - quantile(name))).round(),
            ));
        }
    }
}

/// The first percentile with fewer than `wanted` samples beyond it, and how many samples it needs in all.
fn first_beyond(latencies: &Latencies, wanted: f64) -> Option<(&'static str, f64)> {
    let needed = |quantile: f64| (wanted / (1.0 - quantile)).round();
    let short = QUANTILES.iter().find(|(_, quantile)| (latencies.len() as f64) < needed(*quantile));
    short.map(|(name, quantile)| (*name, needed(*quantile)))
}

fn quantile(name: &str) -> f64 {
    QUANTILES.iter().find(|(known, _)| *known == name).map_or(0.0, |(_, quantile)| *quantile)
}

#[cfg(test)]
pub(crate) mod tests;
