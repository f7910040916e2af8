//! Measures one load: the brokers take turns, and an invalid turn is repeated.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use ringlane_reactor::termination_requested;

use super::kept::{Keeper, Owner};
use super::settling::{Settler, Settling};
use super::shapes::{ALL_LATENCIES, load_title};
use super::verdict::needs_more_rounds;
use super::warm::JVM_WARM_UP_MIN;
use super::worst_case::Trials;
use super::{Contender, Plan, Report, Run, Shape, WarmUp, forecast, preheat, ratios, space};
use crate::agents::Outcome;
use crate::brokers::{HostLoad, has_data_in_memory};
use crate::extras::{Commit, Extras};
use crate::generator::{Job, Measured, Options, measure_through};
use crate::host::HostFacts;
use crate::output;
use crate::page::watch::watch;
use crate::result::RunResult;
use crate::scenario::Scenario;
use crate::terminal::thousands;
use crate::units::Rate;
use crate::validity::{Cause, Problem};
use crate::workload::Durability;

/// A broker that acknowledges less than this share of a rate is overloaded, not unlucky.
const OVERLOADED_SHARE: f64 = 0.8;

/// A broker at one durability.
#[derive(Clone, Copy)]
pub(super) struct Series<'a> {
    pub(super) broker: &'a Contender,
    pub(super) durability: Durability,
    /// Whether it is part of the headline.
    pub(super) is_default: bool,
}

impl Series<'_> {
    fn owner(&self) -> Owner {
        (self.broker.name.clone(), self.durability)
    }
}

/// Why a load is measured.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Purpose {
    /// The only rate, or the first of several. It must be valid.
    Base,
    /// A further rate. If it is not sustained, it marks the broker's limit.
    Higher,
    /// The headline's closed loop. Its results go only into `compare.json`.
    FlatOut,
    /// A further load. It is shown even if it is invalid.
    Shape(Shape),
}

/// A load that several series are measured with.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) scenario: Scenario,
    pub(super) rounds: usize,
    pub(super) purpose: Purpose,
    /// The brokers' latest warm-ups count for this load too.
    pub(super) is_warm: bool,
}

impl Step {
    pub(super) fn new(scenario: Scenario, rounds: usize, purpose: Purpose) -> Self {
        Self { scenario, rounds, purpose, is_warm: purpose == Purpose::Higher }
    }

    /// The plan's extras, as the load changes them.
    fn extras(&self, plan: &Plan) -> Extras {
        let extras = Extras { sustain: plan.sustain_for(&self.scenario), ..plan.extras };
        match self.purpose {
            Purpose::FlatOut | Purpose::Shape(Shape::ManyPartitions | Shape::NoLinger) => {
                Extras { sticky: None, ..extras }
            }
            Purpose::Shape(Shape::QuorumCommit) => {
                Extras { commit: Some(Commit::Quorum), ..extras }
            }
            Purpose::Shape(Shape::OneAtATime) => {
                Extras { one_at_a_time: Some(true), sustain: None, ..extras }
            }
            // Random bytes would leave lz4 nothing to do.
            Purpose::Shape(Shape::FanOut) if plan.sample.is_none() => {
                Extras { random_share: extras.random_share.or(Some(0.5)), ..extras }
            }
            _ => extras,
        }
    }

    /// The figures that get further rounds while only their spread prevents a verdict.
    fn figures(&self, plan: &Plan) -> &'static [&'static str] {
        match self.scenario.is_open_loop() || self.extras(plan).is_one_at_a_time() {
            true if plan.is_production => &ALL_LATENCIES,
            true => &["produce p50", "produce p99"],
            false => &["acknowledged rate"],
        }
    }

    /// Whether a trial can append to the topics of the one before.
    fn reuses_topics(&self) -> bool {
        let has_fault = matches!(self.purpose, Purpose::Shape(shape) if shape.fault().is_some());
        !has_fault && self.scenario.history.0 == 0 && self.scenario.retention.0 == 0
    }

    fn title(&self) -> String {
        match self.purpose {
            Purpose::Shape(shape) => shape.title(&self.scenario),
            _ => load_title(&self.scenario),
        }
    }

    /// Its rate, and whether that is the comparison's first.
    pub(super) fn place(&self) -> (Rate, bool) {
        (self.scenario.rate, self.purpose == Purpose::Base)
    }

    /// The estimated time for `turns` turns.
    pub(super) fn length(&self, turns: usize) -> Duration {
        forecast::trial(&self.scenario) * turns as u32
    }
}

/// The runs of one series in one step.
pub(super) struct Turns<'a> {
    pub(super) series: Series<'a>,
    pub(super) runs: Vec<Run>,
    /// The discarded turns, each with the reason.
    pub(super) repeated: Vec<String>,
    /// How the broker was warmed up for this load.
    pub(super) warm_up: WarmUp,
    /// Whether a JVM would be cold after that, even in its best round.
    pub(super) is_cold: bool,
    /// The load of the brokers' hosts in each run, as far as it can be seen.
    pub(super) hosts: Vec<HostLoad>,
}

impl<'a> Turns<'a> {
    pub(super) fn new(series: Series<'a>) -> Self {
        let warm_up = WarmUp::new(&series.broker.name);
        Self {
            series,
            runs: Vec::new(),
            repeated: Vec::new(),
            warm_up,
            is_cold: true,
            hosts: Vec::new(),
        }
    }

    /// How many CPUs the broker may use, if known.
    pub(super) fn cpus(&self, plan: &Plan) -> Option<usize> {
        plan.broker_cpus().or_else(|| self.hosts.first()?.cpus)
    }

    /// The runs, of which there must be one, with their disturbances.
    pub(super) fn trials(&self, plan: &Plan) -> Trials {
        Trials::new(&self.runs, &self.hosts, self.cpus(plan))
    }

    /// Why one of the runs is invalid.
    pub(super) fn problem(&self) -> Option<Problem> {
        self.runs.iter().find_map(|(result, _)| result.problem())
    }

    /// Why the rate was not sustained in one of the runs.
    pub(super) fn shortfall(&self) -> Option<Problem> {
        self.runs.iter().find_map(|(result, _)| result.shortfall())
    }

    /// Whether records were lost, duplicated, changed or reordered, which no rate excuses.
    pub(super) fn is_faulty(&self) -> bool {
        self.runs.iter().any(|(result, run)| result.records.is_faulty(run.stopped.is_some()))
    }
}

/// Runs the steps of a plan.
pub(super) struct Runner<'a> {
    pub(super) plan: &'a Plan,
    pub(super) host: &'a HostFacts,
    pub(super) contenders: &'a [Contender],
    /// Gets the results so far.
    publish: &'a dyn Fn(&Report),
    /// The bandwidth of the drives, if they are ours to write to.
    pub(super) drive_megabytes_per_s: Option<f64>,
    settler: RefCell<Settler>,
    keeper: RefCell<Keeper>,
    /// Set once the host has also disturbed a repeat. Further repeats would fare no better.
    is_host_noisy: Cell<bool>,
    /// The latest warm-up of each series. That for the first rate serves the higher rates too.
    warm_ups: RefCell<BTreeMap<Owner, WarmUp>>,
    /// The time that does not count for the plan's `within`.
    uncounted: Cell<Duration>,
}

impl<'a> Runner<'a> {
    pub(super) fn new(
        plan: &'a Plan,
        host: &'a HostFacts,
        contenders: &'a [Contender],
        publish: &'a dyn Fn(&Report),
    ) -> io::Result<Self> {
        let (is_host_noisy, warm_ups, uncounted) = Default::default();
        // In memory a deletion stalls nothing.
        let mut pids = contenders.iter().flat_map(|broker| broker.pids.iter().copied());
        let drives = if pids.all(has_data_in_memory) { &[] } else { plan.data_directories() };
        let settler = RefCell::new(Settler::new(drives)?);
        let drive_megabytes_per_s = crate::brokers::megabytes_per_s(drives);
        let keeper = RefCell::new(Keeper::new(plan.data_directories(), contenders));
        Ok(Self {
            plan,
            host,
            contenders,
            publish,
            drive_megabytes_per_s,
            settler,
            keeper,
            is_host_noisy,
            warm_ups,
            uncounted,
        })
    }

    pub(super) fn publish(&self, report: &Report) {
        (self.publish)(&report.so_far());
    }

    pub(super) fn settling(&self) -> Settling {
        self.settler.borrow().summary
    }

    fn replicas(&self) -> u64 {
        u64::from(self.plan.extras.replicas.unwrap_or(1).unsigned_abs())
    }

    fn stored_bytes(&self, scenario: &Scenario, records: u64) -> u64 {
        let (shortest, longest) = scenario.record_size.range();
        records * shortest.midpoint(longest) * self.replicas()
    }

    /// Keeps what a trial has written, unless the next trial needs the room.
    fn keep_or_delete(&self, series: Series<'_>, scenario: &Scenario, measured: &Measured) {
        let (mut keeper, mut settler) = (self.keeper.borrow_mut(), self.settler.borrow_mut());
        let bytes = self.stored_bytes(scenario, measured.counts.sent.all);
        if !keeper.collect(&series.owner(), bytes) {
            settler.add_deleted(bytes);
        } else if measured.stopped.is_some() || measured.counts.unacknowledged.all > 0 {
            // A record of this trial may still be appended, and the next one would read it.
            settler.add_deleted(keeper.delete());
        } else if keeper.has_room_for_a_trial() {
            keeper.evict(&series.owner(), &series.broker.pids);
        } else {
            self.plan
                .detail("deleting the topics of this load's earlier trials to free disk space");
            settler.summary.early_deletions += 1;
            settler.add_deleted(keeper.delete());
        }
    }

    /// Returns whether there were any.
    pub(super) fn delete_kept_topics(&self) -> bool {
        let bytes = self.keeper.borrow_mut().delete();
        self.settler.borrow_mut().add_deleted(bytes);
        bytes > 0
    }

    /// Frees the space of the last load.
    pub(super) fn end_load(&self) -> io::Result<()> {
        if !self.delete_kept_topics() {
            return Ok(());
        }
        let Plan { work, progress, .. } = self.plan;
        self.settler.borrow_mut().await_space(work, self.contenders, progress)
    }

    /// Warms a series up for the load of `step`. `firsts` are the brokers' first warm-ups.
    pub(super) fn warm_up(
        &self,
        step: &Step,
        series: Series<'_>,
        firsts: &[WarmUp],
    ) -> Result<WarmUp, String> {
        let Series { broker, durability, .. } = series;
        let key = series.owner();
        if step.is_warm {
            return Ok(self.warm_ups.borrow()[&key].clone());
        }
        let first = firsts.iter().find(|first| first.target == broker.name);
        let first = first.expect("every broker is warmed up before the first load");
        let load = (&step.scenario, step.extras(self.plan));
        let warm_up = preheat::with_load(self.plan, broker, durability, load, first)?;
        self.settler.borrow_mut().add_deleted(self.stored_bytes(&step.scenario, warm_up.records));
        self.uncounted.set(self.uncounted.get() + Duration::from_secs_f64(warm_up.seconds));
        self.plan.progress.complete(forecast::warm_up(self.plan));
        self.warm_ups.borrow_mut().insert(key, warm_up.clone());
        Ok(warm_up)
    }

    /// From now on, the plan's `within` counts from zero.
    pub(super) fn restart_clock(&self) {
        self.uncounted.set(self.plan.progress.elapsed());
    }

    /// Whether there is time for `extra` work. With `within`, the `planned` work must fit too.
    pub(super) fn has_time_for(&self, planned: Duration, extra: Duration) -> bool {
        let Plan { progress, within, .. } = self.plan;
        let counted = progress.elapsed().saturating_sub(self.uncounted.get());
        within.map_or(progress.has_slack_for(extra), |limit| counted + planned + extra <= limit.0)
    }

    /// Waits until the disks have done what the last turn left to them. Returns a warning if
    /// that has taken too long.
    pub(super) fn settle(&self) -> io::Result<Option<String>> {
        let Plan { work, progress, .. } = self.plan;
        self.settler.borrow_mut().settle(work, self.contenders, progress)
    }

    /// Fills `all` with runs. They remain if a later one fails.
    pub(super) fn measure(
        &self,
        step: &Step,
        all: &mut [Turns<'_>],
        first_warm_ups: &[WarmUp],
    ) -> Result<(), String> {
        if !all.is_empty() {
            self.plan.progress.announce(&step.title());
        }
        for turns in all.iter_mut() {
            turns.warm_up = self.warm_up(step, turns.series, first_warm_ups)?;
            let mut firsts = first_warm_ups.iter();
            let has_compiled = !step.scenario.is_open_loop()
                || firsts.any(|first| first.target == turns.warm_up.target && first.has_settled);
            turns.is_cold = !turns.warm_up.has_settled
                && (self.plan.warm_up_max.0 < JVM_WARM_UP_MIN || !has_compiled);
        }
        // Only the warm-ups show how much a closed loop will write.
        let fastest = all.iter().filter_map(|turns| turns.warm_up.records_per_s()).reduce(f64::max);
        let mut expected = step.scenario.clone();
        if let (Rate::Max, Some(rate)) = (expected.rate, fastest) {
            expected.rate = Rate::PerSecond(rate);
            self.plan.check_space(&expected)?;
        }
        let trial_bytes = space::least_bytes(&expected).saturating_mul(self.replicas());
        self.keeper.borrow_mut().start_load(trial_bytes);
        let mut rounds = step.rounds;
        for round in 0.. {
            if round == rounds && self.deserves_more_rounds(step, all, rounds) {
                self.plan
                    .detail("the results vary too much for a verdict, so two more rounds follow");
                self.plan.progress.plan(step.length(2 * all.len()));
                rounds += 2;
            } else if round == rounds {
                break;
            }
            for (done, at) in order(round, all.len()).enumerate() {
                let turns_left = (rounds - round) * all.len() - done;
                let turns = &mut all[at];
                // Above a broker's limit, more rounds would show the same.
                if step.purpose != Purpose::Higher || turns.shortfall().is_none() {
                    self.take_turn(&Step { rounds, ..step.clone() }, turns, turns_left)?;
                } else {
                    self.plan.progress.skip(step.length(1));
                }
            }
        }
        Ok(())
    }

    /// Whether only the spread of `rounds` leaves a verdict on the load's main figures open.
    fn deserves_more_rounds(&self, step: &Step, all: &[Turns<'_>], rounds: usize) -> bool {
        let is_open = |one: &Turns<'_>, other: &Turns<'_>| {
            let results = [one, other].map(|turns| turns.runs.iter().map(|run| &run.0).collect());
            let varies = |figure: &&str| needs_more_rounds(&ratios::by_round(&results, figure));
            one.series.broker.name < other.series.broker.name
                && [one, other].iter().all(|turns| !self.is_void(turns))
                && step.figures(self.plan).iter().any(varies)
        };
        self.plan.may_add_rounds
            && step.purpose != Purpose::Higher
            && rounds < 2 * step.rounds
            && self.has_time_for(self.plan.progress.left(), step.length(2 * all.len()))
            && all.iter().any(|one| all.iter().any(|other| is_open(one, other)))
    }

    /// Whether one of the trials so far prevents every verdict.
    fn is_void(&self, turns: &Turns<'_>) -> bool {
        if self.plan.is_strict { turns.problem().is_some() } else { turns.shortfall().is_some() }
    }

    fn take_turn(&self, step: &Step, turns: &mut Turns<'_>, left: usize) -> Result<(), String> {
        let round = turns.runs.len() + 1;
        let (mut run, mut load) = self.run(step, turns.series, round, 0)?;
        // Once a round has voided the step, no repeat saves it.
        if let Some(problem) = run.0.problem()
            && !self.is_void(turns)
            && may_be_chance(&run)
            && is_worth_repeating(step.purpose, &run.0, self.is_host_noisy.get())
            && self.has_time_for(step.length(left - 1), step.length(1))
        {
            self.plan.detail(&format!("repeating round {round}/{}: {problem}", step.rounds));
            self.plan.progress.plan(step.length(1));
            turns.repeated.push(format!("round {round}, in which {problem}"));
            let was_disturbed = run.0.is_disturbed();
            (run, load) = self.run(step, turns.series, round, 1)?;
            if was_disturbed && run.0.is_disturbed() && !self.is_host_noisy.replace(true) {
                self.plan.say("this host keeps pausing, so disturbed trials are not repeated");
            }
        }
        // A broker that stalls at a higher rate has only shown its limit.
        let is_fatal =
            matches!(step.purpose, Purpose::Base | Purpose::FlatOut) || termination_requested();
        let stopped = run.1.stopped.clone().filter(|_| is_fatal);
        turns.hosts.push(load);
        turns.runs.push(run);
        stopped.map_or(Ok(()), |why| Err(format!("{}: {why}", turns.series.broker.name)))
    }

    /// Runs one trial. Round 0 is a probe, which is part of no result.
    pub(super) fn run(
        &self,
        step: &Step,
        series: Series<'_>,
        round: usize,
        repeats: usize,
    ) -> Result<(Run, HostLoad), String> {
        let Series { broker, durability, .. } = series;
        let (plan, rate, target) = (self.plan, step.scenario.rate, &broker.name);
        let name = match round {
            0 => format!("{}: {target}, probe at {rate}", step.title()),
            _ => format!("{}: {target}, round {round}/{}", step.title(), step.rounds),
        };
        plan.progress.show(&name);
        let unsettled = self.settle().map_err(|error| error.to_string())?;
        let (mut job, options) =
            plan.job(broker, durability, (&step.scenario, step.extras(plan)), &name);
        let _watching = watch(&mut job, &name, &plan.running());
        let keeper = self.keeper.borrow().sender().filter(|_| step.reuses_topics());
        let reused = self.keeper.borrow().topics_of(&series.owner());
        let options = Options { keeper, reused, ..options };
        let outcome =
            plan.watched(broker, &step.scenario, || take(step.purpose, broker, &job, &options))?;
        let host = broker.fleet.broker_host().unwrap_or_else(|| self.host.clone());
        let mut result = outcome.result(target, (&job, &options), host);
        result.judgement.warnings.extend(unsettled.map(|sentence| Cause::Other.with(sentence)));
        let measured = outcome.measured;
        if let Some(declared) = broker.declared {
            result.durability = declared.to_string();
        }
        self.keep_or_delete(series, &step.scenario, &measured);
        plan.progress.complete(step.length(1));
        plan.detail(&format!("{name}, {durability}: {}", trial_in_a_line(&result, &measured)));
        if round > 0 && matches!(step.purpose, Purpose::Base | Purpose::Higher) {
            let folder = format!("round-{round}{}", "-again".repeat(repeats));
            let directory = plan.side(durability, step.place(), target).join(folder);
            output::write(&directory, output::files(&result, &measured))?;
        }
        match &measured.stopped {
            // A lost agent must not pass for the broker's limit.
            Some(why) if outcome.is_aborted => Err(format!("{target}: {why}")),
            _ => Ok(((result, measured), outcome.host_load)),
        }
    }
}

fn trial_in_a_line(result: &RunResult, measured: &Measured) -> String {
    let line = ratios::in_a_line(result);
    if result.rates.asked_per_s.is_some() {
        return line;
    }
    let warm_up = measured.counts.sent.all - measured.counts.sent.measured;
    let [rate, warm_up] = [result.rates.acknowledged_per_s, warm_up as f64].map(thousands);
    format!("{rate} records/s for {:.0} s, after {warm_up} records  {line}", result.seconds)
}

/// Every second round is reversed, so that neither broker always follows the other, and a steady
/// drift of the host cancels out.
fn order(round: usize, count: usize) -> impl Iterator<Item = usize> {
    (0..count).map(move |at| if round.is_multiple_of(2) { at } else { count - 1 - at })
}

/// Measures one turn. A shape's fault hits the last node.
fn take(
    purpose: Purpose,
    broker: &Contender,
    job: &Job,
    options: &Options,
) -> Result<Outcome, String> {
    let fault = if let Purpose::Shape(shape) = purpose { shape.fault() } else { None };
    if let Some(fault) = fault.filter(|_| broker.fleet.allows_faults()) {
        return broker.fleet.clone().with_fault(fault).measure(job, options);
    }
    let Some((fault, &pid)) = fault.zip(broker.pids.last()) else {
        return broker.fleet.measure(job, options);
    };
    // The costs of a process that ends in the turn cannot be read.
    let job = Job { server_pid: None, ..job.clone() };
    let options = Options { other_pids: Vec::new(), ..options.clone() };
    measure_through(&job, &options, fault, pid).map(Outcome::local)
}

/// Whether an invalid run might be valid the next time. Lost records must not be measured away.
fn may_be_chance((result, measured): &Run) -> bool {
    let asked = result.rates.asked_per_s.unwrap_or(0.0);
    let is_overloaded =
        result.rates.acknowledged_per_s < OVERLOADED_SHARE * asked && result.shortfall().is_some();
    measured.stopped.is_none() && !result.records.is_faulty(false) && !is_overloaded
}

/// A trial that the broker itself spoiled counts, or its stalls would be measured away. Only a rate
/// search gives it a second chance, because one failure ends the search.
fn is_worth_repeating(purpose: Purpose, result: &RunResult, is_host_noisy: bool) -> bool {
    match result.shortfall() {
        Some(_) => purpose == Purpose::Higher,
        None => result.is_disturbed() && !is_host_noisy,
    }
}

#[test]
fn only_a_passing_disturbance_is_measured_away() {
    use crate::validity::tests::{result_of, sound};

    let with = |cause| {
        let mut result = result_of(&sound());
        result.judgement.reject(cause, "why");
        result
    };
    let late = with(Cause::GeneratorLate);
    assert!(is_worth_repeating(Purpose::Base, &late, false));
    assert!(!is_worth_repeating(Purpose::Base, &late, true));
    let slow = with(Cause::Other);
    assert!(!is_worth_repeating(Purpose::Base, &slow, false));
    assert!(is_worth_repeating(Purpose::Higher, &slow, true));
    assert!(!is_worth_repeating(Purpose::Higher, &with(Cause::TooFewSamples), false));
}

#[test]
fn the_brokers_alternate_in_going_first() {
    assert_eq!(Vec::from_iter((0..4).flat_map(|round| order(round, 2))), [0, 1, 1, 0, 0, 1, 1, 0]);
}
