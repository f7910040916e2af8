//! How busy the broker's CPUs, its drive, the network and the generator were under a load. Pure.

use serde::Serialize;

use crate::brokers::HostLoad;
use crate::result::RunResult;
use crate::workload::RecordSize;

/// From this share on, a resource is named as the bottleneck.
const BUSY_SHARE: f64 = 0.85;

/// If the drive wrote less than this share of the records, the page cache absorbed the load.
const WRITTEN_SHARE_MIN: f64 = 0.9;

/// An acknowledgement that takes this long has met a stall.
pub(super) const STALL_US: f64 = 100_000.0;

/// One side under one load. What was not measured is null.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Usage {
    target: String,
    /// Of the acknowledged values, before compression.
    megabytes_per_s: f64,
    broker_cpu_share: Option<f64>,
    drive_busy_share: Option<f64>,
    drive_megabytes_per_s: Option<f64>,
    /// Of the busiest interface of a broker's host, in its busier direction.
    network_megabytes_per_s: Option<f64>,
    network_share: Option<f64>,
    generator_cpu_share: Option<f64>,
    /// At a fixed rate, the seconds in which an acknowledgement took [`STALL_US`] or more.
    pub(super) stalled_seconds: Option<usize>,
}

impl Usage {
    /// `hosts` has the load of the brokers' hosts in each round of `side`.
    pub(super) fn of(side: &RunResult, broker_cpus: Option<usize>, hosts: &[HostLoad]) -> Self {
        let size = side.scenario["record-size"].as_str().and_then(|text| text.parse().ok());
        let (shortest, longest) = size.map_or((0, 0), |size: RecordSize| size.range());
        let mean = |pick: fn(&HostLoad) -> Option<f64>| {
            let known: Vec<f64> = hosts.iter().filter_map(pick).collect();
            (!known.is_empty()).then(|| known.iter().sum::<f64>() / known.len() as f64)
        };
        let cores = side.server.cpu_cores.zip(broker_cpus);
        Self {
            target: side.target.clone(),
            megabytes_per_s: side.rates.acknowledged_per_s * shortest.midpoint(longest) as f64
                / 1e6,
            broker_cpu_share: cores.map(|(used, count)| used / count as f64),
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

    /// Whether the drive is seen to have written too little for the rate to be sustained.
    pub(super) fn is_burst(&self, side: &RunResult) -> bool {
        let is_measured = self.drive_megabytes_per_s.is_some();
        is_measured
            && side.scenario["compression"] == "none"
            && self.page_cache_note(side).is_some()
    }

    /// Says so if a closed loop of `side` was too short to reach the drive's limit.
    pub(super) fn page_cache_note(&self, side: &RunResult) -> Option<String> {
        if side.rates.asked_per_s.is_some() || side.durability != "page-cache" {
            return None;
        }
        let (target, sent) = (&self.target, self.megabytes_per_s);
        match self.drive_megabytes_per_s.filter(|_| side.scenario["compression"] == "none") {
            None => Some(format!("the page cache may have absorbed the load of {target}")),
            Some(written) if written < WRITTEN_SHARE_MIN * sent => Some(format!(
                "the page cache absorbed the load of {target}: the drive wrote {written:.0} of \
                 {sent:.0} MB/s, so a longer run may be slower"
            )),
            Some(_) => None,
        }
    }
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
    assert_eq!(with_drive(1e8).page_cache_note(&side), None);
    let note = with_drive(2e7).page_cache_note(&side).expect("a note");
    assert!(note.contains("wrote 20 of 102 MB/s"), "{note}");
    assert_eq!(Usage::of(&side, None, &[]).bottleneck(), "none seen");
}
