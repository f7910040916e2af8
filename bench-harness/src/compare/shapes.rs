//! The loads that a comparison shows besides its headline, so that neither broker is seen only at
//! its best.

use std::time::Duration;

use clap::ValueEnum;
use ringlane_batch::Codec;
use serde::Serialize;

use super::level::MAXIMUM;
use super::{Judged, closed_loop};
use crate::brokers::Fault;
use crate::result::RunResult;
use crate::scenario::{CONSUMERS_MAX, PRODUCERS_MAX, Scenario};
use crate::terminal::{micros, thousands};
use crate::units::{Rate, Size, Span};
use crate::validity::Cause;
use crate::workload::{Compression, Keys};

/// The shapes that vary the steady load share its rate and these partitions, so that their tails
/// compare.
pub(crate) const STEADY_PARTITIONS: u32 = 12;

/// The default `linger.ms` of Kafka 4's producer.
pub(crate) const JAVA_LINGER: Span = Span(Duration::from_millis(5));

/// A request for each record saturates a broker early.
const NO_LINGER_RATE: f64 = 1_000.0;

/// At that rate, a trial of this length gives p99.9 its samples.
pub(super) const NO_LINGER_TRIAL_MIN: Span = Span(Duration::from_secs(13));

/// The latencies that `--production` shows of a load.
pub(super) const ALL_LATENCIES: [&str; 6] = [
    "produce p50",
    "produce p99",
    "produce p99.9",
    "end to end p50",
    "end to end p99",
    "end to end p99.9",
];

/// The default `buffer.memory` of Kafka 4's producer.
pub(crate) const JAVA_BUFFER: Size = Size(32 << 20);

const KEYED_PARTITIONS: u32 = 48;
const KEYS: u32 = 10_000;
const MANY_PRODUCERS: u32 = 200;
const GROUP_MEMBERS: u32 = 4;
const MANY_PARTITIONS: u32 = 100;
const RETENTION_BYTES_MIN: u64 = 4 << 20;
/// For each second of a turn.
const HISTORY_BYTES: u64 = 50 << 20;
const HISTORY_BYTES_MAX: u64 = 4 << 30;
const BACKLOG_READERS: u32 = 3;

/// In the order of measuring. A killed broker does not return, so that is last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Shape {
    OneAtATime,
    FanOut,
    MaximumKeys,
    Maximum,
    ClientDefaults,
    ManyPartitions,
    NoLinger,
    Heavy,
    Steady,
    Keys,
    ManyProducers,
    ConsumerGroup,
    ThousandPartitions,
    Tls,
    Production,
    Retention,
    ColdReader,
    Backlog,
    QuorumCommit,
    PausedBroker,
    KilledBroker,
}

/// What the brokers of a comparison allow.
#[derive(Clone, Copy, Debug)]
pub(super) struct Facilities {
    /// They are started here, or an agent may pause and kill one.
    pub(super) allows_faults: bool,
    /// Or more.
    pub(super) has_three_replicas: bool,
    pub(super) has_tls: bool,
    /// Their files can be dropped from the page cache.
    pub(super) can_evict: bool,
}

/// One shape, measured or not.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Shaped {
    pub(crate) shape: Shape,
    pub(crate) title: String,
    pub(crate) level: Option<Judged>,
    /// Why there is no level.
    pub(crate) skipped: Option<String>,
}

impl Shape {
    pub(crate) const QUICK: [Self; 4] =
        [Self::ClientDefaults, Self::ManyPartitions, Self::NoLinger, Self::Heavy];

    /// With the steady load, these are the five of `--production`. A JVM's compiler has the most to
    /// do with small requests, so those come first.
    pub(crate) const PRODUCTION: [Self; 4] =
        [Self::OneAtATime, Self::FanOut, Self::MaximumKeys, Self::Maximum];

    /// As `--shapes` has it.
    pub(crate) fn name(self) -> String {
        self.to_possible_value().expect("none is hidden").get_name().to_owned()
    }

    pub(super) fn rounds(self, usual: usize) -> usize {
        if self == Self::KilledBroker { 1 } else { usual }
    }

    /// Whether a bare server can be given the same load.
    pub(crate) fn has_floor(self) -> bool {
        matches!(self, Self::NoLinger | Self::Heavy | Self::Steady)
    }

    pub(super) fn uses_tls(self) -> bool {
        matches!(self, Self::Tls | Self::Production)
    }

    pub(super) fn fault(self) -> Option<Fault> {
        match self {
            Self::PausedBroker => Some(Fault::Pause),
            Self::KilledBroker => Some(Fault::Kill),
            _ => None,
        }
    }

    /// Whether it has the rate of the steady load.
    pub(super) fn is_steady(self) -> bool {
        self >= Self::Steady && self != Self::Production
    }

    /// Why it cannot be measured at the rate that it was given.
    pub(super) fn lack_of_data(self, scenario: &Scenario) -> Option<&'static str> {
        let is_little = partition_bytes(scenario) < 3 * scenario.retention.0 / 2;
        (self == Self::Retention && is_little).then_some(
            "a trial writes too little data to trigger retention: raise --duration or \
             --record-size",
        )
    }

    /// Why these brokers cannot run it.
    pub(super) fn obstacle(self, facilities: Facilities) -> Option<&'static str> {
        if self.fault().is_some() && !facilities.allows_faults {
            return Some(
                "it pauses or kills a broker of a running cluster: start the last of each \
                 cluster's --broker-agents with --allow-faults",
            );
        }
        if self.uses_tls() && !facilities.has_tls {
            return Some(
                "it needs TLS: name the brokers' TLS listeners with --cluster, and give the \
                 client's TLS settings with --command-config",
            );
        }
        let needs_replicas = self.fault().is_some() || self == Self::QuorumCommit;
        if needs_replicas && !facilities.has_three_replicas {
            return Some("this load needs --brokers 3 and three replicas");
        }
        (matches!(self, Self::ColdReader | Self::Backlog) && !facilities.can_evict)
            .then_some("this load needs Ringlane or Kafka on this host, or with --broker-agents")
    }

    /// `base` has the records and the length of a turn, `flat_out` that of a closed loop. `rate` is
    /// that of the steady load.
    pub(super) fn scenario(
        self,
        (base, rate): (&Scenario, f64),
        flat_out: &Scenario,
        agents: u32,
    ) -> Scenario {
        let ms = |ms| Span(Duration::from_millis(ms));
        let partitions = STEADY_PARTITIONS.max(agents);
        let steady = Scenario {
            rate: Rate::PerSecond(rate),
            partitions,
            producers: base.producers.min(partitions),
            ..closed_loop(base, base.warm_up, base.duration)
        };
        // Setting up many clients or partitions takes long.
        let patience = Span(base.patience.0.max(Duration::from_secs(60)));
        let seconds = base.duration.0.as_secs();
        match self {
            Self::OneAtATime | Self::FanOut | Self::MaximumKeys | Self::Maximum => {
                self.of_an_application(Scenario { patience, ..steady }, base, flat_out)
            }
            // Those of Kafka 4's producer.
            Self::ClientDefaults => {
                Scenario { batch_size: Size(16 << 10), linger: JAVA_LINGER, ..flat_out.clone() }
            }
            // The comparison replaces the rate once it knows what the brokers sustain.
            Self::Heavy => Scenario {
                rate: steady.rate,
                ..Self::ClientDefaults.scenario((base, rate), flat_out, agents)
            },
            Self::ManyPartitions => Scenario {
                partitions: MANY_PARTITIONS.max(base.partitions),
                producers: base.producers.max(4),
                batch_size: Size(128 << 10),
                linger: ms(1),
                ..flat_out.clone()
            },
            Self::NoLinger => {
                Scenario { rate: Rate::PerSecond(NO_LINGER_RATE), linger: ms(0), ..steady }
            }
            Self::Keys => Scenario { keys: Keys::Uniform(KEYS), ..steady },
            Self::ManyProducers => Scenario { producers: MANY_PRODUCERS, patience, ..steady },
            Self::ConsumerGroup => {
                Scenario { readers: 0, groups: 1, consumers: GROUP_MEMBERS, patience, ..steady }
            }
            Self::ThousandPartitions => {
                Scenario { topics: 1, partitions: 1_000, patience, ..steady }
            }
            Self::Retention => {
                let third = partition_bytes(&steady) / 3;
                Scenario { retention: Size(third.max(RETENTION_BYTES_MIN)), ..steady }
            }
            Self::ColdReader => {
                let history = Size((HISTORY_BYTES * seconds).min(HISTORY_BYTES_MAX));
                Scenario { history, history_readers: 1, cold: true, ..steady }
            }
            Self::Backlog => Scenario {
                history_readers: BACKLOG_READERS,
                ..Self::ColdReader.scenario((base, rate), flat_out, agents)
            },
            Self::Tls => Scenario { patience, ..steady },
            // The comparison replaces the rate by a share of this load's own maximum.
            Self::Production => Scenario {
                keys: Keys::Uniform(KEYS),
                compression: Compression(Codec::Lz4),
                topics: 1,
                partitions: 200,
                producers: 10,
                readers: 0,
                groups: 3,
                consumers: 1,
                patience,
                ..steady
            },
            Self::Steady | Self::QuorumCommit | Self::PausedBroker | Self::KilledBroker => steady,
        }
    }

    /// The loads of `--production` have Java's default producer and groups that commit. Their
    /// clients are those of one generator thread, times the producers of `base`.
    fn of_an_application(self, steady: Scenario, base: &Scenario, flat_out: &Scenario) -> Scenario {
        let partitions = base.partitions.max(steady.partitions);
        let plain = Scenario {
            batch_size: Size(16 << 10),
            linger: JAVA_LINGER,
            partitions,
            producers: base.producers,
            readers: 0,
            groups: 1,
            consumers: base.producers.min(partitions).min(CONSUMERS_MAX),
            ..steady
        };
        let keyed = |producers: u32| Scenario {
            keys: Keys::Uniform(KEYS),
            partitions: partitions.max(KEYED_PARTITIONS),
            producers: (base.producers * producers).min(PRODUCERS_MAX),
            // Full buffers take long to drain after a trial, and one is as good as four.
            buffer: Size((base.buffer.0 / u64::from(producers)).max(base.record_size.range().1)),
            ..plain.clone()
        };
        let maximum = |load: Scenario| closed_loop(&load, base.warm_up, flat_out.duration);
        match self {
            Self::OneAtATime => Scenario {
                rate: Rate::Max,
                linger: Span(Duration::ZERO),
                topics: 1,
                partitions: 1,
                producers: 1,
                consumers: 1,
                ..plain
            },
            // The comparison replaces the rate once it knows what the brokers sustain.
            Self::FanOut => {
                Scenario { compression: Compression(Codec::Lz4), groups: 3, ..keyed(2) }
            }
            Self::MaximumKeys => maximum(keyed(4)),
            _ => maximum(plain),
        }
    }

    pub(super) fn title(self, scenario: &Scenario) -> String {
        let rate = load_title(scenario);
        match self {
            Self::OneAtATime => "one at a time".to_owned(),
            Self::FanOut => format!("{rate}, keys, lz4, 3 groups"),
            Self::MaximumKeys => format!("{MAXIMUM}, keys"),
            Self::Maximum => MAXIMUM.to_owned(),
            Self::ClientDefaults => format!("{MAXIMUM}, Java's defaults"),
            Self::ManyPartitions => format!("{MAXIMUM}, {} partitions", scenario.partition_count()),
            Self::Heavy | Self::Steady => rate,
            Self::NoLinger => format!("{rate} without linger"),
            Self::Keys => format!("{rate} with {} keys", thousands(f64::from(KEYS))),
            Self::ManyProducers => format!("{rate} from {MANY_PRODUCERS} producers"),
            Self::ConsumerGroup => format!("{rate} to a consumer group that commits"),
            Self::ThousandPartitions => format!("{rate} over 1,000 partitions"),
            Self::Tls => format!("{rate} over TLS"),
            Self::Production => {
                format!("{rate} with TLS, keys, lz4 and 3 groups")
            }
            Self::QuorumCommit => format!("{rate}, Ringlane commits by quorum"),
            Self::Retention => format!("{rate} beside retention"),
            Self::ColdReader => format!("{rate} beside a cold reader"),
            Self::Backlog => format!("{rate} beside {BACKLOG_READERS} cold readers"),
            Self::PausedBroker => {
                format!("{rate}, a broker pauses for {}", Span(Fault::pause(scenario.duration.0)))
            }
            Self::KilledBroker => format!("{rate}, a broker is killed"),
        }
    }
}

/// The title of a load that is no shape.
pub(super) fn load_title(scenario: &Scenario) -> String {
    match scenario.rate {
        Rate::PerSecond(rate) => format!("{} records/s", thousands(rate)),
        Rate::Max => format!("{MAXIMUM}, batches of {}", scenario.batch_size),
    }
}

/// The least that the measured time writes to one partition at a fixed rate.
fn partition_bytes(scenario: &Scenario) -> u64 {
    let Rate::PerSecond(rate) = scenario.rate else { return 0 };
    let records = rate as u64 * scenario.duration.0.as_secs() / scenario.partition_count();
    records.saturating_mul(scenario.record_size.range().0)
}

/// A header, and a row for each side of each shape that was measured. A shape with a backlog has
/// further rows, with the rate of all its readers.
pub(crate) fn table(shapes: &[Shaped]) -> Vec<[String; 7]> {
    let header = ["load", "broker", "records/s", "p50", "p99", "slowest", "CPU a record"];
    let mut rows = vec![header.map(str::to_owned)];
    for shaped in shapes {
        for (number, side) in shaped.sides().iter().enumerate() {
            let latency = &side.produce_latency_us;
            // The latencies of a closed loop are those of a queue.
            let open = |us| if side.measures_queueing() { "–".into() } else { micros(us) };
            let is_accepted = shaped.level.as_ref().is_some_and(|level| level.accepts(side));
            rows.push([
                if number == 0 { shaped.title.clone() } else { String::new() },
                format!(
                    "{}, {}{}",
                    side.target,
                    side.effective_durability(),
                    if is_accepted { side.mark() } else { " (invalid)" }
                ),
                thousands(side.rates.acknowledged_per_s),
                open(latency.p50),
                open(latency.p99),
                open(latency.max),
                side.server
                    .cpu_us_per_record
                    .map_or_else(|| "–".into(), |us| format!("{us:.1} µs")),
            ]);
        }
        let drained = shaped.sides().iter().filter_map(|side| Some((side, side.history.as_ref()?)));
        for (number, (side, drained)) in drained.enumerate() {
            let mut row = ["–"; 7].map(str::to_owned);
            row[0] = if number == 0 { "its backlog is read at".into() } else { String::new() };
            (row[1], row[2]) = (side.target.clone(), thousands(drained.records_per_s));
            rows.push(row);
        }
    }
    rows
}

impl Shaped {
    pub(crate) fn sides(&self) -> &[RunResult] {
        self.level.as_ref().map_or(&[], |level| &level.sides)
    }

    pub(super) fn skipped_note(&self) -> Option<String> {
        self.skipped.as_ref().map(|why| format!("{}: not measured; {why}", self.title))
    }

    /// Why it was not measured, and what qualifies its figures.
    pub(crate) fn notes(&self) -> Vec<String> {
        let (title, mut notes) = (&self.title, Vec::from_iter(self.skipped_note()));
        for side in self.sides() {
            let saturated = side.judgement.warning(Cause::GeneratorSaturated);
            let problems = side.own_problems().chain(saturated);
            notes.extend(problems.map(|problem| format!("{title}: {}: {problem}", side.target)));
        }
        notes
    }
}

#[test]
fn every_shape_is_a_valid_scenario() {
    use crate::settings::Settings;

    for text in ["duration = '1s'", "duration = '1h'\nproducers = 64\npartitions = 256"] {
        let base = Settings::read(text).and_then(Scenario::new).expect("valid");
        let flat_out = closed_loop(&base, base.warm_up, base.duration);
        for shape in Shape::value_variants() {
            let scenario = shape.scenario((&base, 1e4), &flat_out, 1);
            assert_eq!(Settings::read(&scenario.write()).and_then(Scenario::new), Ok(scenario));
        }
    }
}
