//! `ringlane-bench compare`: brokers or clusters side by side.

use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use super::clusters::Clusters;
use super::compare_text;
use super::failure::Failure;
use super::run::{PICTURE, print_json, read_sample};
use super::scenario::{Load, complete};
use crate::brokers::Kind;
use crate::compare::{
    self, Contender, JAVA_BUFFER, JAVA_LINGER, Placement, Plan, Progress, ROUNDS, Rates, Report,
    STEADY_PARTITIONS, Setting, Shape, Verbosity, Wanted, closed_loop, summary,
};
use crate::cores::{Cores, load_for};
use crate::output;
use crate::page::{page, page_png, picture_pngs, report_pictures};
use crate::report::Colors;
use crate::scenario::Scenario;
use crate::settings::Settings;
use crate::units::{Rate, Size, Span};
use crate::workload::Durability;

/// Measure Ringlane and stock Apache Kafka side by side, started on this host or already running.
///
/// Begin with --production: three brokers of each kind with three replicas and TLS, under the loads
/// of applications with Java's default clients.
///
/// The Ringlane binary comes from the same build as this program. Kafka is fetched with Maven if
/// needed, and needs Java 17. Both are pinned to the same CPUs, warmed up until their CPU per
/// record stops falling, and measured in turns at each durability: `page-cache` (Kafka's default)
/// and `disk` (Ringlane's default; Kafka with flush.messages=1). The result leads with each
/// broker's default, then compares them at equal durability. A trial that the host disturbed is
/// repeated once.
///
/// A maximum rate is one that a broker sustains: its consumers keep up, and its page cache has
/// stopped absorbing the load. Each trial waits until durable writes to the drive are steady.
///
/// Each row has a ratio, its interval and a verdict: ahead, behind, about equal, or too close to
/// tell. "Worst case too" marks a lead that no effect of the host's noise can explain. A row has
/// "no conclusion", with the reason, if records were lost, a broker did not sustain the load, or
/// the loser's trials were the noisier ones.
/// The exit code is 0 if the verdicts can be trusted, and 3 if they cannot.
///
/// Unless --linger is given, the loads with a rate have the defaults of Java's producer: a linger
/// of 5 ms and sticky partitioning.
///
/// --rates lists the rates at which latency is measured. Without it, --quick or --rate, they are
/// shares of the slower broker's maximum, and the comparison takes under an hour.
///
/// The result is a directory: `index.html`, a self-contained page, `summary.md` and pictures (SVG)
/// for a README, `compare.json` with the ratios, and the files of `run` for each durability, rate
/// and broker, both for each round and for all rounds together. They are written again after each
/// load, so an interrupted comparison keeps its results so far.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane-bench compare --production --out prod      about 35 minutes; open prod/index.html
  ringlane-bench compare --quick --out quick          one broker without TLS, about 25 minutes
  ringlane-bench compare --out full                   each broker to its limit, and every shape
  ringlane-bench compare --defaults --rates 200MB/s,400MB/s,800MB/s --png --out rates
  ringlane-bench compare --brokers 3 --defaults --workload workload.yaml --out replicated
  ringlane-bench compare --from 10k --within 15m --shapes --out limits
  ringlane-bench compare --rate 20k --durability disk --rounds 8 --out durable
  ringlane-bench compare --cluster ringlane=r1:9092 --cluster kafka=k1:9092 --agents a:7000,b:7000 --token-file token --out hosts

To measure another broker, give a shell command that starts it. The broker must listen on
127.0.0.1:$PORT and may write to $DIR. It counts as started when that port is open. You declare its
durability (page-cache or disk), which is not checked:
  ringlane-bench compare --quick --target ringlane --target 'mine:page-cache=my-broker --listen 127.0.0.1:$PORT --data $DIR' --out mine")]
pub(super) struct Compare {
    /// Compare clusters of three brokers with three replicas and TLS, each at its default
    /// durability, in about 35 minutes.
    ///
    /// The five loads have Java's default producer and consumer groups: the maximum rate without
    /// and with keys; a steady rate; a steady rate with keys, lz4 and three groups; and one record
    /// at a time. A steady rate is a share of the slower cluster's maximum, and is lowered until
    /// neither cluster is near 80 % of its CPUs. The steady load then runs at --rates. With
    /// --cluster, the connections are those of --command-config.
    #[arg(long, conflicts_with_all = ["quick", "rate", "from", "shapes"])]
    #[arg(conflicts_with_all = ["durability", "java_producer"])]
    production: bool,
    /// Run a short comparison of single brokers, with three maximum rates and three latency curves,
    /// in about 25 minutes.
    #[arg(long)]
    quick: bool,
    /// Use TLS for every load, and for replication, with a certificate that is made for the run.
    ///
    /// For running clusters, it checks that --command-config has TLS.
    #[arg(long)]
    tls: bool,
    /// Give no verdict on a load with a disturbed trial or a broker that was still warming up, and
    /// exit with 3 unless `valid` in compare.json is true.
    #[arg(long)]
    strict: bool,
    /// The brokers to compare, in this order: `ringlane`, `kafka`, or `NAME:DURABILITY=COMMAND` for
    /// any other broker [default: ringlane and kafka]
    #[arg(long = "target", value_name = "BROKER")]
    targets: Vec<Kind>,
    /// Start clusters of this many brokers, with up to 3 replicas and min.insync.replicas=2
    /// [default: 1; with --production: 3]
    #[arg(long, value_name = "COUNT", default_value_t = 1, hide_default_value = true)]
    #[arg(default_value_if("production", "true", "3"))]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=9))]
    brokers: u16,
    /// Start both brokers with this setting. For only one of them, write `kafka:KEY=VALUE` or
    /// `ringlane:KEY=VALUE`.
    ///
    /// Kafka's heap and threads are sized for its CPUs; `kafka:heap=8G` overrides the heap. The
    /// result page lists the settings.
    #[arg(long = "set", value_name = "KEY=VALUE", conflicts_with = "cluster")]
    settings: Vec<Setting>,
    /// Put the brokers' data below these directories, one on each drive [default: --out]
    #[arg(long, value_name = "DIR,...", value_delimiter = ',', conflicts_with = "cluster")]
    data_dir: Vec<PathBuf>,
    /// Measure each broker only at its default durability, in half of the time.
    #[arg(long, conflicts_with = "durability")]
    defaults: bool,
    /// The additional load shapes to measure after the rate tests. Without a value: none [default:
    /// all but the first four, which are those of --production; with --quick: the next four; with a
    /// rate: none]
    #[arg(long, value_name = "SHAPE,...", value_delimiter = ',', num_args = 0..)]
    shapes: Option<Vec<Shape>>,
    /// Repeat the steady load with Kafka's own Java producer, and report whether its latencies
    /// agree with the load generator's. This is the default when Kafka is compared without --quick,
    /// a rate or --shapes.
    #[arg(long, conflicts_with = "command_config")]
    java_producer: bool,
    /// Measure latency at these rates: MB/s of the values (200MB/s), records a second (50k), or
    /// shares of the slower broker's maximum (50%).
    ///
    /// The shapes get the lowest. Without a value, --production measures only its five loads
    /// [default: 10% to 100%, and two more rates up to the faster broker's maximum]
    #[arg(long, value_name = "RATE,...", value_delimiter = ',', num_args = 0..)]
    #[arg(conflicts_with_all = ["rate", "from"])]
    rates: Option<Vec<Wanted>>,
    /// Search for each broker's highest rate from here, even if the scenario file sets a rate. The
    /// rate triples until it fails, and then rates in between are tried.
    #[arg(long, value_name = "RATE", conflicts_with_all = ["rate", "quick"])]
    from: Option<Rate>,
    /// The time limit for a broker's warm-up, at the start and again before each load [default:
    /// 3min, and then 1min; quick: 3min; with a rate or --from: 10min]
    #[arg(long, value_name = "TIME")]
    preheat: Option<Span>,
    /// The directory for the result. An earlier result in it is replaced.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// How many times each broker is measured with each load. A verdict needs 3 rounds [default: 6,
    /// or 4 with --quick or several rates, and up to twice as many if the results vary too much]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=1000))]
    rounds: Option<u16>,
    /// The time after which no higher rate is tried and no trial is repeated. Warm-ups do not count
    /// [default: 1h with --from; otherwise, repeats add at most a fifth to the announced time]
    #[arg(long, value_name = "TIME")]
    within: Option<Span>,
    /// Print the contents of `compare.json` on standard output, instead of a table.
    #[arg(long)]
    json: bool,
    /// Also write the picture of latency by throughput to `latency.png` and `latency-dark.png`, and
    /// the page's main charts to `curves.png`.
    #[arg(long, value_parser = super::png_flag)]
    png: bool,
    /// Print only errors on standard error.
    #[arg(long, short)]
    quiet: bool,
    /// Print a line for each warm-up and trial, and all figures before the table.
    #[arg(long, short, conflicts_with = "quiet")]
    verbose: bool,
    #[command(flatten)]
    clusters: Clusters,
    #[command(flatten)]
    load: Load,
}

/// How long the search for the highest rates may take.
const CLIMB_WITHIN: Span = Span(Duration::from_secs(60 * 60));

/// How long each broker may take to get warm.
const WARM_UP_MAX: Span = Span(Duration::from_secs(10 * 60));
const QUICK_WARM_UP_MAX: Span = Span(Duration::from_secs(3 * 60));
/// For each of many loads, after a first warm-up as long as that of `--quick`.
const LATER_WARM_UP_MAX: Span = seconds(60);

/// A closed loop is measured briefly, because it fills the drive at full speed.
const FLAT_OUT_MAX: Duration = Duration::from_secs(20);
const QUICK_FLAT_OUT_MAX: Duration = Duration::from_secs(6);
const PRODUCTION_FLAT_OUT_MAX: Duration = Duration::from_secs(8);

/// However large its page cache is, Linux by default writes a page back after 30 to 35 s.
const SUSTAIN: Span = seconds(45);

const QUICK_ROUNDS: usize = 4;

const fn seconds(seconds: u64) -> Span {
    Span(Duration::from_secs(seconds))
}

impl Compare {
    pub(super) fn run(self) -> Result<(), Failure> {
        let (png, is_json, is_verbose) = (self.png, self.json, self.verbose);
        let plan = self.plan()?;
        let publish = |so_far: &Report| {
            // The final results may still find room.
            if let Err(Failure::Failed(why)) = write(&plan, so_far) {
                eprintln!("warning: the comparison goes on, but {why}");
            }
        };
        let report = compare::run(&plan, &publish).map_err(Failure::Failed)?;
        if is_json {
            print_json(&report.to_json());
        } else {
            let colors = Colors(io::stdout().is_terminal());
            if is_verbose {
                print!("{}", compare_text::details(&report, colors));
            }
            print!("{}", compare_text::text(&report, colors));
        }
        write(&plan, &report)?;
        if png {
            let mut files = picture_pngs(&report).map_err(|it| Failure::Failed(it.to_string()))?;
            match page_png(&report) {
                Ok(picture) => files.push((PICTURE.into(), picture)),
                // The loads with a chart come last in --production. Why it ended matters more.
                Err(why) if report.stopped.is_some() => {
                    eprintln!("warning: the comparison ended before its pictures: {why}");
                }
                Err(why) => return Err(Failure::Failed(why)),
            }
            output::write(&plan.out, files).map_err(Failure::Failed)?;
        }
        if !is_json {
            println!("page: {}", plan.out.join("index.html").display());
            if !report.pictured().is_empty() {
                let name = if png { "latency.png" } else { "latency.svg" };
                println!("picture: {}", plan.out.join(name).display());
            }
        }
        match (&report.stopped, report.trusted) {
            (Some(sentence), _) => Err(Failure::Failed(format!(
                "{sentence}; the results up to that point are in {}",
                plan.out.display()
            ))),
            (None, false) => {
                Err(Failure::Invalid(format!("a result in {} is invalid", plan.out.display())))
            }
            (None, true) => Ok(()),
        }
    }

    fn plan(self) -> Result<Plan, Failure> {
        let is_short = self.quick || self.production;
        let over_workload =
            if is_short { self.pace(&Rates::None, self.brokers).0 } else { Settings::default() };
        let mut file = self.load.read(over_workload, self.quiet)?;
        let rates = self.rates(file.seeks_rate, file.settings.rate.is_some())?;
        if file.seeks_rate || rates != Rates::None || self.production {
            file.settings.rate = None;
        }
        file.settings = self.clusters.apply(file.settings)?;
        let clusters = self.clusters.probe()?;
        let smallest = clusters.iter().map(|cluster| cluster.brokers as u16).min();
        let brokers = smallest.unwrap_or(self.brokers);
        file.extras.replicas = match smallest {
            // The clusters' own defaults may differ.
            Some(count) => file.extras.replicas.or(Some(count.clamp(1, 3) as i16)),
            None => self.replicas(file.extras.replicas)?,
        };
        let (kinds, placement) = match clusters.is_empty() {
            true => (self.kinds()?, Placement::of_clusters(&Cores::of_this_host(), self.brokers)),
            false => (Vec::new(), self.clusters.placement(&clusters)?),
        };
        let has_tls = self.has_tls(&kinds, &clusters)?;
        let given = file.settings;
        let has_loaders = clusters.iter().any(|cluster| cluster.fleet.loader_count() > 0);
        let sustain = match file.extras.sustain.take() {
            Some(_) if has_loaders => {
                return Err(Failure::Usage("--sustain does not work with --agents".into()));
            }
            // Waiting for the page cache in every trial would double the time of `--production`.
            given if self.production => given.or((!has_loaders).then_some(seconds(0))),
            given => given.or((!has_loaders).then_some(SUSTAIN)),
        };
        // Whoever sets a linger describes a producer of their own.
        if given.linger.is_none() && clusters.iter().all(|cluster| cluster.fleet.has_sticky()) {
            file.extras.sticky.get_or_insert(true);
        }
        let is_ladder = !is_short && rates != Rates::None;
        let has_rate = given.rate.is_some() || self.rates.is_some();
        let (defaults, rounds) = self.pace(&rates, brokers);
        let defaults = Settings { linger: Some(JAVA_LINGER), ..defaults };
        let load = default_load(&clusters, &placement);
        let defaults = defaults.or(if self.production { of_an_application(load) } else { load });
        let rounds = self.rounds.map_or(rounds, usize::from);
        let scenario = complete(given.clone().or(defaults), &file.extras)?;
        clusters
            .iter()
            .try_for_each(|it| it.fleet.check(&scenario, &file.extras))
            .map_err(Failure::Usage)?;
        let declared =
            kinds.iter().map(Kind::declared).chain(clusters.iter().map(|it| it.declared));
        let declared: Vec<Durability> = declared.flatten().collect();
        let [first_warm_up_max, warm_up_max] = self.warm_up_limits(&rates);
        let only_defaults = self.defaults || self.production;
        let both = vec![Durability::PageCache, Durability::Disk];
        let is_full =
            is_ladder && !has_rate && self.shapes.is_none() && kinds.contains(&Kind::Kafka);
        Ok(Plan {
            is_strict: self.strict,
            may_add_rounds: self.rounds.is_none(),
            checks_java_producer: self.java_producer || is_full,
            levels: if only_defaults { both } else { levels(&declared, scenario.durability)? },
            kinds,
            only_defaults,
            has_tls,
            is_production: self.production,
            sizes_trials: given.duration.is_none() || self.production && !self.load.has_duration(),
            settings: self.settings.clone(),
            work: self.work()?,
            clusters,
            brokers,
            rate: (!is_ladder).then_some(scenario.rate),
            rate_rounds: self.rounds.map_or(QUICK_ROUNDS, usize::from),
            flat_out: self.flat_out(&given, &scenario, &rates),
            sustain,
            has_flat_out: !has_rate && !self.production,
            shapes: self.shapes(has_rate),
            within: self.within.or(matches!(rates, Rates::Climb(_)).then_some(CLIMB_WITHIN)),
            rates,
            command: command(),
            rounds,
            first_warm_up_max,
            warm_up_max,
            sample: read_sample(&scenario)?,
            scenario,
            extras: file.extras,
            placement,
            out: self.out,
            progress: Progress::new(match (self.quiet, self.verbose) {
                (true, _) => Verbosity::Quiet,
                (false, false) => Verbosity::Normal,
                (false, true) => Verbosity::Verbose,
            }),
        })
    }

    /// Whether the brokers that are started get TLS everywhere.
    fn has_tls(&self, kinds: &[Kind], clusters: &[Contender]) -> Result<bool, Failure> {
        if let Some(plain) = clusters.iter().find(|cluster| self.tls && !cluster.has_tls()) {
            return Err(Failure::Usage(format!(
                "--tls: the clients reach {} without TLS; name its TLS listeners in --cluster, and \
                 give the client's TLS settings with --command-config",
                plain.name
            )));
        }
        if self.tls && kinds.iter().any(|kind| kind.declared().is_some()) {
            return Err(Failure::Usage(
                "--tls configures only ringlane and kafka: start another broker yourself, and \
                 measure it with --cluster and --command-config"
                    .into(),
            ));
        }
        Ok((self.tls || self.production) && self.clusters.is_empty())
    }

    /// The time for a broker's first and later warm-ups.
    fn warm_up_limits(&self, rates: &Rates) -> [Span; 2] {
        let limits = match self.quick {
            _ if self.production || *rates == Rates::Shares => {
                [QUICK_WARM_UP_MAX, LATER_WARM_UP_MAX]
            }
            true => [QUICK_WARM_UP_MAX; 2],
            false => [WARM_UP_MAX; 2],
        };
        limits.map(|longest| self.preheat.unwrap_or(longest))
    }

    /// The default times of a turn, and the default number of rounds.
    fn pace(&self, rates: &Rates, brokers: u16) -> (Settings, usize) {
        let (warm_up, duration, rounds) = match (self.quick, rates) {
            _ if self.production => (1, 10, ROUNDS),
            // At 1,000 records/s, so long gives p99.9 its samples.
            (true, _) => (1, 13, QUICK_ROUNDS),
            // With every shape, that ends within an hour.
            (false, Rates::Shares) => (1, 8, QUICK_ROUNDS),
            (false, Rates::Listed(_) | Rates::Climb(_)) => (5, 20, QUICK_ROUNDS),
            (false, Rates::None) => (10, 60, ROUNDS),
        };
        let settings = Settings {
            warm_up: Some(seconds(warm_up)),
            duration: Some(seconds(duration)),
            // Several cold JVMs on few cores take long over their first topic.
            patience: (brokers > 1).then_some(seconds(30)),
            ..Settings::default()
        };
        (settings, rounds)
    }

    /// The closed loop for the highest rate, with large batches unless the user chose a size.
    fn flat_out(&self, given: &Settings, scenario: &Scenario, rates: &Rates) -> (Scenario, usize) {
        let longest = match (self.production, self.quick) {
            (true, _) => PRODUCTION_FLAT_OUT_MAX,
            (false, true) => QUICK_FLAT_OUT_MAX,
            (false, false) => FLAT_OUT_MAX,
        };
        let is_brief = self.quick || *rates == Rates::Shares && !self.production;
        let rounds = self.rounds.map_or(if is_brief { QUICK_ROUNDS } else { ROUNDS }, usize::from);
        let warm_up = given.warm_up.unwrap_or(seconds(1));
        let scenario = Scenario {
            batch_size: given.batch_size.unwrap_or(Size(512 << 10)),
            linger: given.linger.unwrap_or(Span(Duration::from_millis(5))),
            ..closed_loop(scenario, warm_up, Span(scenario.duration.0.min(longest)))
        };
        (scenario, rounds)
    }

    fn shapes(&self, has_rate: bool) -> Vec<Shape> {
        let wanted = match &self.shapes {
            Some(shapes) => shapes.as_slice(),
            None if self.production => &Shape::PRODUCTION,
            None if has_rate => &[],
            None if self.quick => &Shape::QUICK,
            None => &Shape::value_variants()[Shape::PRODUCTION.len()..],
        };
        let is_needed = |shape: &Shape| match shape {
            Shape::Steady => self.java_producer,
            Shape::ClientDefaults => wanted.contains(&Shape::Heavy),
            _ => false,
        };
        let is_wanted = |shape: &Shape| wanted.contains(shape) || is_needed(shape);
        Shape::value_variants().iter().copied().filter(is_wanted).collect()
    }

    fn kinds(&self) -> Result<Vec<Kind>, Failure> {
        let kinds = match self.targets.len() {
            0 => vec![Kind::Ringlane, Kind::Kafka],
            _ => self.targets.clone(),
        };
        if kinds.len() > 2 || (kinds.len() == 2 && kinds[0].name() == kinds[1].name()) {
            return Err(Failure::Usage("--target: name each broker once".into()));
        }
        if (self.brokers > 1 || self.production)
            && kinds.iter().any(|kind| kind.declared().is_some())
        {
            return Err(Failure::Usage(
                "--brokers and --production start only ringlane and kafka: start another cluster \
                 yourself, and measure it with --cluster or `run --replicas`"
                    .into(),
            ));
        }
        Ok(kinds)
    }

    fn replicas(&self, given: Option<i16>) -> Result<Option<i16>, Failure> {
        let brokers = self.brokers as i16;
        match given {
            Some(count) if count > brokers => {
                Err(Failure::Usage(format!("{count} replicas need --brokers {count}")))
            }
            _ => Ok(given.or((brokers > 1).then_some(brokers.min(3)))),
        }
    }

    /// Directories of this comparison's own, so that removing them harms nothing else.
    fn work(&self) -> Result<Vec<PathBuf>, Failure> {
        let (name, mut work) = (format!("ringlane-compare-{}", std::process::id()), Vec::new());
        for root in &self.data_dir {
            let real = root.canonicalize().ok().filter(|real| real.is_dir());
            let own = real.map(|real| real.join(&name));
            let wrong =
                || format!("--data-dir: {} is not a directory, or is listed twice", root.display());
            work.push(
                own.filter(|own| !work.contains(own)).ok_or_else(|| Failure::Usage(wrong()))?,
            );
        }
        if work.is_empty() {
            let own = std::path::absolute(self.out.join(name));
            work.push(own.map_err(|error| Failure::Usage(format!("--out: {error}")))?);
        }
        Ok(work)
    }

    /// `seeks_rate`: the workload asks for the highest rate. `has_rate`: it or a flag has a rate.
    fn rates(&self, seeks_rate: bool, has_rate: bool) -> Result<Rates, Failure> {
        let wrong = |sentence: &str| Err(Failure::Usage(sentence.into()));
        match (self.rates.as_deref(), self.from) {
            (Some([]), _) if self.production => Ok(Rates::None),
            (Some([]), _) => wrong("--rates needs a list, such as 200MB/s,400MB/s"),
            (Some(listed), _) => Ok(Rates::Listed(listed.to_vec())),
            (None, Some(Rate::Max)) => wrong("--from needs a number, not max"),
            (None, Some(Rate::PerSecond(rate))) => Ok(Rates::Climb(Some(rate))),
            (None, None) if self.production => Ok(Rates::Shares),
            (None, None) if self.quick => Ok(Rates::None),
            (None, None) if seeks_rate => Ok(Rates::Climb(None)),
            (None, None) => Ok(if has_rate { Rates::None } else { Rates::Shares }),
        }
    }
}

/// Writes the page and what belongs to it.
fn write(plan: &Plan, report: &Report) -> Result<(), Failure> {
    let json = serde_json::to_vec_pretty(&report.to_json()).expect("plain values");
    let mut files = vec![
        ("compare.json".into(), json),
        ("index.html".into(), page(report).into_bytes()),
        ("summary.md".into(), summary(report).into_bytes()),
    ];
    files.extend(report_pictures(report));
    output::write(&plan.out, files).map_err(Failure::Failed)
}

/// The producers and partitions for the generator's threads, and for the larger running cluster.
fn default_load(clusters: &[Contender], placement: &Placement) -> Settings {
    let loads = clusters.iter().map(|it| it.fleet.default_load(placement.generator.len()));
    loads
        .max_by_key(|load| load.partitions)
        .unwrap_or_else(|| load_for(placement.generator.len(), 0))
}

/// The steady load of `--production`, for the threads that `load` was made for: each has a
/// producer, and a member of one group.
fn of_an_application(load: Settings) -> Settings {
    Settings {
        partitions: load.partitions.max(Some(STEADY_PARTITIONS)),
        groups: Some(1),
        consumers: load.producers,
        buffer: Some(JAVA_BUFFER),
        ..load
    }
}

/// Where records are to be when they are acknowledged: at each in turn.
fn levels(declared: &[Durability], asked: Durability) -> Result<Vec<Durability>, Failure> {
    let asked = match asked {
        Durability::Target => vec![Durability::PageCache, Durability::Disk],
        named => vec![named],
    };
    let can = |level: &Durability| declared.iter().all(|declared| declared == level);
    let levels: Vec<Durability> = asked.into_iter().filter(can).collect();
    match levels.is_empty() {
        true => Err(Failure::Usage(
            "the brokers have no durability in common: use --defaults to compare each at its own \
             default"
                .into(),
        )),
        false => Ok(levels),
    }
}

/// This program's command line, as somebody types it again.
fn command() -> String {
    let words = std::env::args().skip(1).map(|word| crate::compare::without_secret(&word));
    let words = words.map(|word| match word.contains(' ') {
        true => format!("'{word}'"),
        false => word,
    });
    std::iter::once("ringlane-bench".to_owned()).chain(words).collect::<Vec<_>>().join(" ")
}

#[test]
fn the_default_comparisons_are_planned_to_take_under_an_hour() {
    #[derive(clap::Parser)]
    struct Line {
        #[command(flatten)]
        compare: Compare,
    }
    let minutes = |flags: &str| {
        let words = ["compare", "--out", "out"].into_iter().chain(flags.split_whitespace());
        let plan = <Line as clap::Parser>::parse_from(words).compare.plan().expect(flags);
        compare::length(&plan).as_secs() / 60
    };
    for flags in ["", "--brokers 3 --tls", "--production", "--quick"] {
        assert!((15..60).contains(&minutes(flags)), "{flags}: {} min", minutes(flags));
    }
    // On two AMD EPYC cores, this took 30 minutes.
    assert!((26..=34).contains(&minutes("--production --rates")));
}
