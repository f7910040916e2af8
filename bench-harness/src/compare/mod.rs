//! Two brokers or clusters side by side. They run already, or are started here on the same CPUs.
//! Both are warmed up and measured in turns, so that a disturbance of the host affects both.

mod announcement;
mod bounds;
mod climb;
mod configure;
mod contender;
mod defaults;
mod finding;
mod forecast;
mod java;
mod judged;
mod kept;
mod ladder;
mod level;
mod noise;
#[cfg(test)]
mod noise_tests;
mod obstacles;
mod orders;
mod pool;
mod preheat;
mod progress;
mod rates;
mod ratios;
mod report;
mod settling;
mod shapes;
mod sizing;
mod space;
mod summary;
mod table;
mod terms;
mod tls;
mod turns;
mod usage;
mod verdict;
#[cfg(test)]
mod verdict_tests;
mod warm;
mod worst_case;

use std::path::PathBuf;
use std::time::Duration;

use ringlane_reactor::{allowed_cpus, termination_requested};
use serde::{Deserialize, Serialize};

use crate::agents::Outcome;
use crate::brokers::{
    Broker, DELETE_SOON, Kind, Scratch, file_system, remove_files, remove_results, watch_host,
};
use crate::cores::Cores;
use crate::extras::Extras;
use crate::generator::{Job, Options};
use crate::host::HostFacts;
use crate::output;
use crate::page::watch;
use crate::result::RunResult;
use crate::scenario::Scenario;
use crate::schedule::Arrival;
use crate::units::{Rate, Size, Span};
use crate::workload::Durability;

#[cfg(test)]
pub(crate) use announcement::length;
pub(crate) use configure::{Resources, Setting, for_host, without_secret};
pub(crate) use contender::{Contender, Named};
pub(crate) use defaults::{Defaults, Limit};
pub(crate) use judged::Judged;
pub use level::Level;
pub(crate) use pool::{Run, pool};
pub(crate) use progress::{Progress, Verbosity};
pub(crate) use rates::{Rates, Wanted};
pub use ratios::Ratio;
pub(crate) use ratios::in_a_line;
pub(crate) use report::Report;
pub(crate) use shapes::{
    JAVA_BUFFER, JAVA_LINGER, STEADY_PARTITIONS, Shape, Shaped, table as shapes_table,
};
pub(crate) use summary::{picture, summary};
pub(crate) use terms::terms;
pub use warm::WarmUp;

/// The rounds that tell a fifth less throughput from none, where trials vary by 5 %. The number is
/// even, so that each broker goes first equally often.
pub(crate) const ROUNDS: usize = 6;

/// What is to be compared.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// The brokers to start.
    pub(crate) kinds: Vec<Kind>,
    /// What the user passes to them.
    pub(crate) settings: Vec<Setting>,
    /// Directories for their data, one on each drive. They are made here, and removed at the end.
    pub(crate) work: Vec<PathBuf>,
    /// The clusters that run already.
    pub(crate) clusters: Vec<Contender>,
    /// Whether the brokers that are started have TLS for every load, and between them.
    pub(crate) has_tls: bool,
    /// Whether the loads are those of `--production`. `rate` is then only an estimate.
    pub(crate) is_production: bool,
    /// Whether a load whose rate is found by probing also gets the duration that its samples need.
    pub(crate) sizes_trials: bool,
    pub(crate) levels: Vec<Durability>,
    /// Whether each broker is measured only at its default durability.
    pub(crate) only_defaults: bool,
    /// The number of nodes of each kind.
    pub(crate) brokers: u16,
    /// The rate of the headline. Without it, that is the highest of `rates` that both brokers hold.
    pub(crate) rate: Option<Rate>,
    pub(crate) rates: Rates,
    /// The rounds at each of `rates`.
    pub(crate) rate_rounds: usize,
    /// The closed loop with large batches, and its number of rounds.
    pub(crate) flat_out: (Scenario, usize),
    /// By how much the warm-up and the measured time of a closed loop are extended at most.
    /// `None` with agents that generate load, which cannot bound their backlog.
    pub(crate) sustain: Option<Span>,
    /// Whether the headline has that loop.
    pub(crate) has_flat_out: bool,
    /// Further loads, in order. They have as many rounds as the closed loop.
    pub(crate) shapes: Vec<Shape>,
    /// No rate but the first is begun, and no round repeated, when it would not be over by then.
    /// Without it, every planned rate is measured, and the announced time limits further rounds.
    pub(crate) within: Option<Span>,
    /// What was typed to get this.
    pub(crate) command: String,
    pub(crate) rounds: usize,
    /// Whether a load gets up to twice its rounds while they vary too much for a verdict.
    pub(crate) may_add_rounds: bool,
    /// Whether any disturbance prevents a verdict, instead of counting against the leader.
    pub(crate) is_strict: bool,
    /// Whether Kafka's own producer repeats the steady load.
    pub(crate) checks_java_producer: bool,
    /// How long each broker is warmed up at most: at first, and again for each load.
    pub(crate) first_warm_up_max: Span,
    pub(crate) warm_up_max: Span,
    pub(crate) scenario: Scenario,
    pub(crate) extras: Extras,
    pub(crate) sample: Option<Vec<u8>>,
    pub(crate) placement: Placement,
    pub(crate) out: PathBuf,
    pub(crate) progress: Progress,
}

/// Who runs where.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The CPUs that both brokers are pinned to.
    pub brokers: Vec<usize>,
    /// The generator's.
    pub generator: Vec<usize>,
    /// What a reader must know of it.
    pub sentence: String,
}

impl Placement {
    /// Half of `cpus` for the brokers, the rest for the generator; all of them for both where there is only one.
    pub fn of(cpus: &[usize]) -> Self {
        assert!(!cpus.is_empty(), "a process runs somewhere");
        if cpus.len() > 1 {
            let (brokers, generator) = cpus.split_at(cpus.len() / 2);
            return Self::apart(brokers, generator);
        }
        let sentence = "the brokers and the load generator share the only CPU: latencies include \
                        waiting for each other";
        Self { brokers: cpus.to_vec(), generator: cpus.to_vec(), sentence: sentence.to_owned() }
    }

    fn apart(brokers: &[usize], generator: &[usize]) -> Self {
        let remark = match brokers.len() + generator.len() {
            2 => "; with only two CPUs, any other activity on the host disturbs one of them",
            _ => "",
        };
        let (first, second) = (list(brokers), list(generator));
        let sentence =
            format!("both brokers on CPU {first}, the load generator on CPU {second}{remark}");
        Self { brokers: brokers.to_vec(), generator: generator.to_vec(), sentence }
    }

    /// Half of the physical cores for clusters of `count` brokers, so that no thread of the
    /// generator runs on a broker's SMT sibling.
    pub(crate) fn of_clusters(cores: &Cores, count: u16) -> Self {
        let (brokers, generator) = (cores.first_half(), cores.generator_threads(true));
        let mut placement = match brokers.is_empty() {
            true => Self::of(&allowed_cpus()),
            false => Self::apart(&brokers, &generator),
        };
        if count > 1 {
            let sentence = placement.sentence.replace("both brokers", "all brokers");
            placement.sentence = format!(
                "clusters of {count} brokers on shared disks, with CPU, memory and disk writes \
                 summed; {sentence}"
            );
        }
        placement
    }
}

fn list(cpus: &[usize]) -> String {
    cpus.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// Where a ladder of rates ended.
#[derive(Clone, Debug, Serialize)]
pub struct End {
    /// At this durability.
    pub durability: String,
    /// Why there.
    pub sentence: String,
}

/// Compares. What was measured is written as soon as it is known, and `publish` gets the results so
/// far after each load.
///
/// # Errors
/// A sentence, when nothing could be measured.
pub(crate) fn run(plan: &Plan, publish: &dyn Fn(&Report)) -> Result<Report, String> {
    // From here on a request to end is not lost, whether a shard runs to hear it or not.
    interrupted()?;
    // The Java producer is among Kafka's jars.
    let needed = || plan.kinds.iter().chain(plan.checks_java_producer.then_some(&Kind::Kafka));
    for kind in needed() {
        kind.check()?;
    }
    for kind in needed() {
        let prepared = kind.prepare();
        // Who interrupts a build or a download is not told that it failed.
        interrupted()?;
        prepared?;
    }
    announcement::announce(plan);
    plan.remove_earlier();
    output::write(&plan.out, vec![plan.scenario_file(&plan.scenario)])?;
    let work = plan.work.iter().map(|directory| Scratch::create(directory));
    let work = work.collect::<Result<Vec<_>, _>>()?;
    plan.rate.map_or(Ok(()), |_| plan.check_space(&plan.scenario))?;
    if plan.has_tls_listeners() {
        output::write(&plan.work[0], tls::files())?;
    }
    let remote = plan.clusters.iter().find_map(|cluster| cluster.fleet.broker_host());
    let host = remote.unwrap_or_else(|| HostFacts::read(&plan.work[0]));
    let outcome = start(plan, &host).and_then(|brokers| {
        let mut report = Report {
            rounds: plan.rounds,
            placement: plan.placement.clone(),
            host: host.clone(),
            command: plan.command.clone(),
            brokers: plan.brokers,
            is_production: plan.is_production,
            has_long_trials: watch::is_long(&plan.scenario),
            setup: plan.setup(&host),
            ..Report::default()
        };
        let contenders = plan.contenders(&brokers)?;
        report.hardware.extend(contenders.iter().map(|it| (it.name.clone(), it.hardware(&host))));
        let runner = turns::Runner::new(plan, &host, &contenders, publish)
            .map_err(|error| format!("the drive cannot be probed: {error}"))?;
        let stopped = climb::run(&runner, &mut report).err();
        watch::remove(&plan.running());
        runner.delete_kept_topics();
        report.settling = runner.settling();
        report.drive_megabytes_per_s = runner.drive_megabytes_per_s;
        report.finish(stopped);
        Ok(report)
    });
    plan.progress.clear();
    work[0].keep_logs(&plan.out.join("broker-logs"));
    outcome
}

/// # Errors
/// When the program was asked to end.
fn interrupted() -> Result<(), String> {
    match termination_requested() {
        true => Err("interrupted before anything was measured".into()),
        false => Ok(()),
    }
}

fn start(plan: &Plan, host: &HostFacts) -> Result<Vec<Broker>, String> {
    let start = |kind: &Kind| {
        plan.progress.show(&format!("starting {}", kind.name()));
        let (directory, cpus) = (plan.work[0].join(kind.name()), &plan.placement.brokers);
        let settings = plan.settings_of(kind, host);
        let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
        match plan.brokers {
            1 => kind.start(&directory, cpus, &settings),
            count => kind.start_cluster(count, &directory, cpus, &settings),
        }
    };
    let brokers: Result<Vec<Broker>, String> = plan.kinds.iter().map(start).collect();
    interrupted()?;
    let brokers = brokers?;
    for broker in &brokers {
        plan.detail(&format!("{} was ready after {:.1} s", broker.name, broker.start_s));
    }
    Ok(brokers)
}

/// Checks that the sides of a level have the durability that its heading claims.
fn refuse_unequal(sides: &[RunResult]) -> Result<(), String> {
    let first = &sides[0];
    let Some(other) = sides.iter().find(|side| side.durability != first.durability) else {
        return Ok(());
    };
    Err(format!(
        "{} has durability {} and {} has durability {}: their acknowledgements give different \
         guarantees, so they cannot be compared",
        first.target, first.durability, other.target, other.durability
    ))
}

/// Returns `scenario` as a closed loop in which all readers are at the tail.
pub(crate) fn closed_loop(scenario: &Scenario, warm_up: Span, duration: Span) -> Scenario {
    Scenario {
        rate: Rate::Max,
        arrival: Arrival::Constant,
        warm_up,
        duration,
        backlog: Span(Duration::ZERO),
        late_readers: 0,
        history: Size(0),
        history_readers: 0,
        cold: false,
        retention: Size(0),
        ..scenario.clone()
    }
}

impl Plan {
    fn say(&self, line: &str) {
        self.progress.say(Verbosity::Normal, line);
    }

    /// Writes a line for `--verbose`.
    fn detail(&self, line: &str) {
        self.progress.say(Verbosity::Verbose, line);
    }

    /// The setting `sustain` of a trial with `scenario`.
    fn sustain_for(&self, scenario: &Scenario) -> Option<Span> {
        let has_old_records = scenario.late_readers > 0 || scenario.history.0 > 0;
        self.sustain.filter(|_| !scenario.is_open_loop() && !has_old_records)
    }

    fn contenders(&self, started: &[Broker]) -> Result<Vec<Contender>, String> {
        let contender = |(broker, kind): (&Broker, &Kind)| {
            let contender = Contender::started(broker, kind);
            // A setting may have changed its durability.
            if !self.settings.iter().any(|setting| setting.applies_to(kind)) {
                return Ok(contender);
            }
            let Contender { name, address: addresses, pids, fleet, .. } = contender;
            Contender::probe(
                &Named { name, declared: None, addresses },
                fleet,
                pids,
                &Options::default(),
            )
        };
        let running = self.clusters.iter().cloned().map(Ok);
        let all = started.iter().zip(&self.kinds).map(contender).chain(running);
        let mut all = all.collect::<Result<Vec<_>, _>>()?;
        let pids = Vec::from_iter(all.iter().flat_map(|broker| broker.pids.clone()));
        for broker in &mut all {
            broker.idle_pids =
                pids.iter().copied().filter(|pid| !broker.pids.contains(pid)).collect();
            if self.has_tls {
                *broker = tls::secured(broker, &self.work[0]);
            }
        }
        Ok(all)
    }

    /// The durability at which `broker` runs the shapes.
    fn durability_of(&self, broker: &Contender) -> Durability {
        let own = broker.default_durability;
        if self.levels.contains(&own) { own } else { self.levels[0] }
    }

    /// The CPUs that the brokers of one kind use together, if they are started here. Each node has
    /// an equal part of the placement's, or all share them.
    fn broker_cpus(&self) -> Option<usize> {
        let (cpus, nodes) = (self.placement.brokers.len(), usize::from(self.brokers));
        (cpus > 0).then_some(if cpus < nodes { cpus } else { cpus - cpus % nodes })
    }

    fn scenario_file(&self, scenario: &Scenario) -> output::Named {
        ("scenario.toml".into(), self.extras.write_with(scenario).into_bytes())
    }

    /// The settings that `kind` is started with, besides its addresses.
    fn settings_of(&self, kind: &Kind, host: &HostFacts) -> Vec<String> {
        let resources = Resources {
            cpus: self.placement.brokers.len() / usize::from(self.brokers),
            memory_mib: host.memory_mib / u64::from(self.brokers),
            directories: self.work.len(),
        };
        let mut settings = for_host(kind, resources);
        settings.push(DELETE_SOON.to_owned());
        settings.extend(configure::log_dirs(kind, &self.work, self.brokers));
        if self.scenario.retention.0 > 0 || self.shapes.contains(&Shape::Retention) {
            settings.extend(kind.busy_retention().iter().map(|&setting| setting.to_owned()));
        }
        if self.has_tls_listeners() {
            settings.extend(tls::settings(kind, &self.work[0], self.brokers, self.has_tls));
        }
        if self.is_production {
            // The default of 50 partitions would idle through every load, which only slows Kafka.
            // Waiting for further members would add 3 s to each trial.
            let groups = ["offsets.topic.num.partitions=3", "group.initial.rebalance.delay.ms=0"];
            settings.extend(groups.map(str::to_owned));
        }
        if self.brokers > 1 {
            let replicas = self.extras.replicas.unwrap_or(1);
            settings.push(format!("min.insync.replicas={}", replicas.min(2)));
        }
        configure::merge(kind, settings, &self.settings)
    }

    /// Whether the brokers that are started here also listen for TLS.
    fn has_tls_listeners(&self) -> bool {
        let is_known = |kind: &Kind| kind.declared().is_none();
        (self.has_tls || self.shapes.iter().any(|shape| shape.uses_tls()))
            && self.clusters.is_empty()
            && self.kinds.iter().all(is_known)
    }

    /// The builds and settings of the brokers that are started, and the agents with their hosts.
    fn setup(&self, host: &HostFacts) -> Vec<(String, String)> {
        let configured = self.kinds.iter().filter(|kind| kind.declared().is_none());
        let settings = |kind: &Kind| {
            let shown: Vec<_> =
                self.settings_of(kind, host).iter().map(|it| without_secret(it)).collect();
            (format!("settings of {}", kind.name()), shown.join(", "))
        };
        let build = |kind: &Kind| Some((format!("build of {}", kind.name()), kind.build()?));
        let builds = self.kinds.iter().filter_map(build);
        let mut rows: Vec<_> = builds.chain(configured.map(settings)).collect();
        for directory in self.data_directories() {
            rows.extend(file_system(directory).map(|found| ("file system".to_owned(), found)));
        }
        for agent in self.clusters.iter().flat_map(|cluster| cluster.fleet.reports(&[])) {
            let row = (format!("{} agent {}", agent.role, agent.address), agent.host.sentence());
            if rows.iter().all(|(name, _)| *name != row.0) {
                rows.push(row);
            }
        }
        rows
    }

    /// The directories of the brokers that are started here.
    fn data_directories(&self) -> &[PathBuf] {
        if self.kinds.is_empty() { &[] } else { &self.work }
    }

    fn check_space(&self, scenario: &Scenario) -> Result<(), String> {
        let replicas = u64::from(self.extras.replicas.unwrap_or(1).unsigned_abs());
        match self.data_directories() {
            [] => Ok(()),
            directories => space::check(directories, scenario, replicas),
        }
    }

    /// The directory with the page of a long trial while it runs.
    fn running(&self) -> PathBuf {
        self.out.join("running")
    }

    /// The directory of a broker's results. `is_first`: at the comparison's first rate.
    fn side(&self, durability: Durability, (rate, is_first): (Rate, bool), name: &str) -> PathBuf {
        let kind = name.split(' ').next().unwrap_or(name);
        let level = self.out.join(durability.to_string());
        match self.rate.is_some() && is_first {
            true => level.join(kind),
            false => level.join(format!("rate-{rate}")).join(kind),
        }
    }

    /// Removes what an earlier comparison left: results of two must not be taken for one.
    fn remove_earlier(&self) {
        let is_ours = self.out.join("compare.json").exists();
        let levels = [Durability::PageCache, Durability::Disk].map(|level| level.to_string());
        for folder in levels.iter().map(String::as_str).chain(["shapes"]).filter(|_| is_ours) {
            remove_results(&self.out.join(folder), &output::FILE_NAMES);
        }
        // This comparison may draw none, and the old picture would then be passed on as its own.
        if is_ours {
            remove_files(&self.out, &["latency.svg", "latency.png", "latency-dark.png"]);
        }
    }

    fn job(
        &self,
        broker: &Contender,
        durability: Durability,
        (scenario, extras): (&Scenario, Extras),
        name: &str,
    ) -> (Job, Options) {
        // A broker of which it is declared is not told.
        let durability = broker.declared.map_or(durability, |_| Durability::Target);
        let job = Job {
            target: broker.address.clone(),
            scenario: Scenario { durability, ..scenario.clone() },
            // Without a sample of the user's, only the shape `production` has one.
            sample: self.sample.clone().or_else(|| scenario.sample.is_some().then(orders::sample)),
            cpus: self.placement.generator.clone(),
            server_pid: broker.pids.first().copied(),
            live: self.progress.live(name),
        };
        let other_pids = broker.pids.iter().skip(1).copied().collect();
        let client = broker.client.clone();
        (job, Options { extras, other_pids, client, ..Options::default() })
    }

    /// Runs a trial. If it fails while a drive is full, that is given as the reason.
    fn watched(
        &self,
        broker: &Contender,
        scenario: &Scenario,
        trial: impl FnOnce() -> Result<Outcome, String>,
    ) -> Result<Outcome, String> {
        let (outcome, host) = watch_host(
            (&broker.pids, &broker.idle_pids),
            self.data_directories(),
            !scenario.is_open_loop(),
            trial,
        );
        let ran_out = host.full.as_deref().map(space::ran_out);
        let failed = |why| format!("{}: {}", broker.name, ran_out.clone().unwrap_or(why));
        let mut outcome = outcome.map_err(failed)?;
        let measured = &mut outcome.measured;
        if ran_out.is_some()
            && (measured.stopped.is_some() || measured.counts.unacknowledged.all > 0)
        {
            (measured.stopped, measured.is_disk_full) = (ran_out, true);
        }
        if let Some(load) = host.during(measured.started_ms, measured.window) {
            outcome.host_load = load;
        }
        Ok(outcome)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brokers_and_generator_share_cpus_only_where_they_must() {
        let of = |cpus: &[usize]| {
            let placement = Placement::of(cpus);
            (placement.brokers, placement.generator)
        };
        assert_eq!(of(&[3]), (vec![3], vec![3]));
        assert_eq!(of(&[0, 1]), (vec![0], vec![1]));
        assert_eq!(of(&[0, 1, 2, 3, 4]), (vec![0, 1], vec![2, 3, 4]));
        assert!(Placement::of(&[3]).sentence.contains("share"));
    }

    #[test]
    fn the_generator_avoids_the_siblings_of_the_brokers() {
        let cores = (0..4).map(|core| vec![core, core + 4]).collect();
        let placement = Placement::of_clusters(&Cores::new(cores, &Vec::from_iter(0..8)), 1);
        assert_eq!((placement.brokers, placement.generator), (vec![0, 4, 1, 5], vec![2, 3]));
    }
}
