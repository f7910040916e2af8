//! How busy the broker's CPUs, its drive, the network and the generator were under a load. Pure.

use serde::Serialize;

use crate::brokers::{HostLoad, JvmLoad};
use crate::result::RunResult;
use crate::terminal::{micros, thousands};

/// From this share on, a resource is named as the bottleneck.
const BUSY_SHARE: f64 = 0.85;

/// If the drive wrote less than this share of the records, the page cache absorbed the load.
const WRITTEN_SHARE_MIN: f64 = 0.9;

/// Any drive is taken to sustain a fixed rate of so many MB/s.
const DRIVE_MEGABYTES_PER_S_MIN: f64 = 10.0;

/// A route that took less than this share of the bytes is not named.
const ONE_ROUTE_TOLERANCE: f64 = 0.05;

/// An acknowledgement that takes this long has met a stall.
pub(super) const STALL_US: f64 = 100_000.0;

/// One side under one load. What was not measured is null.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Usage {
    target: String,
    /// Of the acknowledged values, before compression.
    pub(super) megabytes_per_s: f64,
    /// Of all brokers of the side together.
    pub(super) broker_cpus: Option<usize>,
    pub(super) broker_cpu_share: Option<f64>,
    /// How its records reached the drive.
    route: Option<String>,
    drive_busy_share: Option<f64>,
    pub(super) drive_megabytes_per_s: Option<f64>,
    /// Of the busiest interface of a broker's host, in its busier direction.
    network_megabytes_per_s: Option<f64>,
    network_share: Option<f64>,
    generator_cpu_share: Option<f64>,
    /// The mean of the rounds.
    pub(super) jvm: Option<JvmLoad>,
    /// At a fixed rate, the seconds in which an acknowledgement took [`STALL_US`] or more.
    pub(super) stalled_seconds: Option<usize>,
}

impl Usage {
    /// `hosts` has the load of the brokers' hosts in each round of `side`.
    pub(super) fn of(side: &RunResult, broker_cpus: Option<usize>, hosts: &[HostLoad]) -> Self {
        let mean = |pick: fn(&HostLoad) -> Option<f64>| {
            let known: Vec<f64> = hosts.iter().filter_map(pick).collect();
            (!known.is_empty()).then(|| known.iter().sum::<f64>() / known.len() as f64)
        };
        let jvms = Vec::from_iter(hosts.iter().filter_map(|load| load.jvm));
        Self {
            broker_cpus,
            jvm: JvmLoad::sum(&jvms, jvms.len()),
            target: side.target.clone(),
            megabytes_per_s: side.rates.acknowledged_per_s * side.record_megabytes(),
            broker_cpu_share: side.server.cpu_share(broker_cpus),
            route: route(side),
            drive_busy_share: mean(|load| load.drive_share),
            drive_megabytes_per_s: mean(|load| Some(load.written_bytes_per_s? / 1e6)),
            network_megabytes_per_s: mean(|load| Some(load.network_bytes_per_s? / 1e6)),
            network_share: mean(|load| load.network_share),
            generator_cpu_share: side.generator.busiest_core,
            stalled_seconds: side.rates.asked_per_s.map(|_| {
                let seconds = side.intervals.iter();
                seconds.filter(|second| second.produce_latency_us.max >= STALL_US).count()
            }),
        }
    }

    /// Its cells in a table, after the load's.
    pub(super) fn row(&self, load: String, side: &RunResult) -> [String; 8] {
        let percent = |share: f64| format!("{:.0} %", share * 100.0);
        let [cpu, drive, mut network, generator] =
            self.shares().map(|(_, share)| share.map_or_else(|| "–".into(), percent));
        if let (None, Some(rate)) = (self.network_share, self.network_megabytes_per_s) {
            network = format!("{rate:.0} MB/s");
        }
        let (name, rate) = (self.target.clone() + side.mark(), self.megabytes_per_s);
        [load, name, format!("{rate:.1}"), cpu, drive, network, generator, self.bottleneck()]
    }

    /// Its cells in the table of routes. `bandwidth` is that of its drives, in MB/s.
    pub(super) fn route_row(
        &self,
        load: String,
        side: &RunResult,
        bandwidth: Option<f64>,
    ) -> [String; 6] {
        let written = self.drive_megabytes_per_s;
        let needed = self.needed_megabytes_per_s(side).filter(|needed| *needed > 0.0);
        let [route, rate, factor, share] = [
            self.route.clone(),
            written.map(|rate| format!("{rate:.1}")),
            written.zip(needed).map(|(rate, needed)| format!("{:.2}", rate / needed)),
            written.zip(bandwidth).map(|(rate, most)| format!("{:.0} %", 100.0 * rate / most)),
        ]
        .map(|cell| cell.unwrap_or_else(|| "–".into()));
        [load, self.target.clone(), route, rate, factor, share]
    }

    /// Its cells in the table of requests and JVMs.
    pub(super) fn request_row(&self, load: String, side: &RunResult) -> [String; 7] {
        let (packing, jvm) = (side.packing, self.jvm);
        let [requests, records, compiler, pauses, pause] = [
            packing.map(|it| thousands(it.per_s)),
            packing.map(|it| format!("{:.1}", it.records_per_batch)),
            self.compiler_share().map(|share| format!("{:.1} %", share * 100.0)),
            jvm.and_then(|it| it.gc_pauses_per_s).map(|rate| format!("{rate:.2}")),
            jvm.and_then(|it| it.mean_pause_us()).map(micros),
        ]
        .map(|cell| cell.unwrap_or_else(|| "–".into()));
        [load, self.target.clone(), requests, records, compiler, pauses, pause]
    }

    /// What the JVMs' compilers took of the brokers' CPUs.
    pub(super) fn compiler_share(&self) -> Option<f64> {
        Some(self.jvm?.compiler_cores / self.broker_cpus? as f64)
    }

    fn shares(&self) -> [(&'static str, Option<f64>); 4] {
        [
            ("broker CPU", self.broker_cpu_share),
            ("drive", self.drive_busy_share),
            ("network", self.network_share),
            ("generator", self.generator_cpu_share),
        ]
    }

    fn bottleneck(&self) -> String {
        let busy = self.shares().into_iter().filter(|(_, share)| *share >= Some(BUSY_SHARE));
        let names: Vec<&str> = busy.map(|(name, _)| name).collect();
        if names.is_empty() { "none seen".into() } else { names.join(", ") }
    }

    /// The MB/s that the drives must write for all replicas. Unknown with compression.
    fn needed_megabytes_per_s(&self, side: &RunResult) -> Option<f64> {
        let replicas = side.conditions.clone().map_or(1, |conditions| conditions.replicas.max(1));
        (side.scenario["compression"] == "none").then_some(self.megabytes_per_s * replicas as f64)
    }

    /// Whether the page cache absorbed a rate that the drives are not known to sustain. `proven` is
    /// the most MB/s that they wrote under any load of the comparison.
    pub(super) fn is_burst(&self, side: &RunResult, proven: f64) -> bool {
        let least = side.rates.asked_per_s.map_or(0.0, |_| DRIVE_MEGABYTES_PER_S_MIN);
        let rates = self.drive_megabytes_per_s.zip(self.needed_megabytes_per_s(side));
        side.durability == "page-cache"
            && rates.is_some_and(|(written, needed)| {
                written.max(proven).max(least) < WRITTEN_SHARE_MIN * needed
            })
    }

    /// Says so if a trial of `side` was, or may have been, too short to reach the drive's limit.
    pub(super) fn page_cache_note(&self, side: &RunResult, proven: f64) -> Option<String> {
        let target = &self.target;
        match self.drive_megabytes_per_s.zip(self.needed_megabytes_per_s(side)) {
            None => (side.measures_queueing() && side.durability == "page-cache")
                .then(|| format!("the page cache may have absorbed the load of {target}")),
            Some((written, needed)) => self.is_burst(side, proven).then(|| {
                format!(
                    "the page cache absorbed the load of {target}: the drive wrote {written:.0} of \
                     {needed:.0} MB/s, so a longer run may be slower"
                )
            }),
        }
    }
}

fn route(side: &RunResult) -> Option<String> {
    Some(match (side.durability.as_str(), &side.driver) {
        ("page-cache", _) => "page cache".into(),
        ("disk", None) => "synced segments".into(),
        ("disk", Some(_)) => match side.server.written_once_share? {
            ..ONE_ROUTE_TOLERANCE => "journal".into(),
            share if share > 1.0 - ONE_ROUTE_TOLERANCE => "written once".into(),
            share => format!("journal, {:.0} % once", share * 100.0),
        },
        _ => return None,
    })
}

#[test]
fn the_route_and_the_share_of_the_bandwidth_are_named() {
    use crate::validity::tests::{result_of, sound};

    let cells = |durability: &str, driver: Option<&str>, written_once_share| {
        let (durability, driver) = (durability.into(), driver.map(String::from));
        let mut side = RunResult { durability, driver, ..result_of(&sound()) };
        (side.rates.acknowledged_per_s, side.server.written_once_share) = (1e5, written_once_share);
        let host = HostLoad { written_bytes_per_s: Some(2.048e8), ..HostLoad::default() };
        Usage::of(&side, None, &[host]).route_row(String::new(), &side, Some(800.0))[2..].join("; ")
    };
    assert_eq!(cells("page-cache", None, None), "page cache; 204.8; 2.00; 26 %");
    assert!(cells("disk", None, None).starts_with("synced segments;"));
    let routes = [(0.01, "journal;"), (0.4, "journal, 40 % once;"), (0.98, "written once;")];
    for (share, route) in routes {
        assert!(cells("disk", Some("io_uring"), Some(share)).starts_with(route), "{share}");
    }
    assert!(cells("disk", Some("io_uring"), None).starts_with("–;"));
}

#[test]
fn the_bottleneck_and_a_page_cache_that_absorbs_are_named() {
    use crate::validity::tests::{result_of, sound};

    let mut side = RunResult { durability: "page-cache".into(), ..result_of(&sound()) };
    (side.rates.asked_per_s, side.rates.acknowledged_per_s) = (None, 100_000.0);
    side.server.cpu_cores = Some(1.9);
    let with_drive = |written| {
        let (drive_share, written_bytes_per_s) = (Some(0.5), Some(written));
        Usage::of(
            &side,
            Some(2),
            &[HostLoad { drive_share, written_bytes_per_s, ..HostLoad::default() }],
        )
    };
    let saturated = HostLoad { network_share: Some(0.93), ..HostLoad::default() };
    assert_eq!(Usage::of(&side, None, &[saturated]).bottleneck(), "network");
    assert_eq!(with_drive(1e8).bottleneck(), "broker CPU");
    assert_eq!(with_drive(1e8).page_cache_note(&side, 0.0), None);
    let note = with_drive(2e7).page_cache_note(&side, 0.0).expect("a note");
    assert!(note.contains("wrote 20 of 102 MB/s"), "{note}");
    assert_eq!(Usage::of(&side, None, &[]).bottleneck(), "none seen");
}

#[test]
fn a_burst_counts_all_replicas_and_may_have_a_fixed_rate() {
    use crate::conditions::Conditions;
    use crate::validity::tests::{result_of, sound};

    let mut measured = sound();
    measured.breakdown.conditions = Some(Conditions { replicas: 3, ..Conditions::default() });
    let is_burst = |rate, is_fixed: bool, written_bytes_per_s, proven| {
        let mut side = RunResult { durability: "page-cache".into(), ..result_of(&measured) };
        (side.rates.asked_per_s, side.rates.acknowledged_per_s) = (is_fixed.then_some(rate), rate);
        let host =
            HostLoad { written_bytes_per_s: Some(written_bytes_per_s), ..HostLoad::default() };
        Usage::of(&side, None, &[host]).is_burst(&side, proven)
    };
    for is_fixed in [false, true] {
        assert!(is_burst(100_000.0, is_fixed, 2e8, 200.0), "three replicas need 307 MB/s");
        assert!(!is_burst(100_000.0, is_fixed, 3e8, 300.0));
        assert!(!is_burst(100_000.0, is_fixed, 0.0, 400.0), "another load has shown that much");
    }
    assert!(!is_burst(1_000.0, true, 0.0, 0.0), "any drive writes 3 MB/s");
}
