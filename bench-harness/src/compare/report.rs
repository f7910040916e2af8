//! All that a comparison found, and what is said about it before any figure.

use std::collections::BTreeMap;

use serde::Serialize;

use super::java::JavaCheck;
use super::noise::Noise;
use super::settling::Settling;
use super::{Defaults, End, Judged, Placement, Shaped, WarmUp};
use crate::host::HostFacts;
use crate::result::RunResult;
use crate::terminal::micros;

/// The content of `compare.json`.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Report {
    /// Whether every run was valid.
    pub(crate) valid: bool,
    /// Why it ended early, if it did. What is here was measured before.
    pub(crate) stopped: Option<String>,
    /// Runs of each broker at each durability.
    pub(crate) rounds: usize,
    /// Who ran where.
    pub(crate) placement: Placement,
    /// Where it was measured.
    pub(crate) host: HostFacts,
    /// What was typed to get this.
    pub(crate) command: String,
    /// What each broker had done before the first round.
    pub(crate) warm_ups: Vec<WarmUp>,
    /// By durability, and by rate where there are several.
    pub(crate) levels: Vec<Judged>,
    /// Where each ladder of rates ended, and why.
    pub(crate) ends: Vec<End>,
    /// Whether the verdicts can be trusted. Unlike `valid`, it allows for a noisy host.
    pub(crate) trusted: bool,
    /// The number of nodes of each kind.
    pub(crate) brokers: u16,
    /// Whether the loads are those of `--production`, which all count for `valid` and `trusted`.
    #[serde(rename = "production")]
    pub(crate) is_production: bool,
    pub(crate) defaults: Defaults,
    /// What Kafka's own producer measured with each broker.
    pub(crate) java_producer: Vec<JavaCheck>,
    /// The waits for the drives between the trials.
    pub(crate) settling: Settling,
    /// What the drives of the brokers that the comparison started wrote while they were idle.
    pub(crate) drive_megabytes_per_s: Option<f64>,
    /// What else a reader must know, each with a name.
    pub(crate) setup: Vec<(String, String)>,
    /// What each broker ran on, in words.
    pub(crate) hardware: BTreeMap<String, String>,
    /// The comparison had not ended when this was written.
    #[serde(rename = "running")]
    pub(crate) is_running: bool,
    /// Whether each trial has a page of its own while it runs.
    #[serde(skip)]
    pub(crate) has_long_trials: bool,
}

impl Report {
    /// The names of the brokers that have results, in the order of `--target`.
    pub(crate) fn targets(&self) -> Vec<&str> {
        let sides = self.levels.iter().flat_map(|level| &level.sides);
        let mut names = Vec::new();
        // A comparison that ended early may have only shapes.
        let warmed = self.warm_ups.iter().filter(|_| self.levels.is_empty()).map(|it| &it.target);
        for name in sides.map(|side| &side.target).chain(warmed).map(String::as_str) {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names.sort_by_key(|name| self.warm_ups.iter().position(|it| it.target == *name));
        names
    }

    /// Sorts the levels by durability and rate, and judges the whole.
    pub(super) fn finish(&mut self, stopped: Option<String>) {
        for levels in [&mut self.levels, &mut self.defaults.levels] {
            levels.sort_by_key(|level| {
                (level.durability == "disk", level.asked_per_s().map(f64::to_bits))
            });
        }
        let is_faulty = |side: &RunResult| side.records.is_faulty(side.has_unread_records());
        let is_whole = stopped.is_none()
            && !self.defaults.shapes.iter().flat_map(Shaped::sides).any(is_faulty);
        self.stopped = stopped;
        self.valid = is_whole && self.essential().all(|level| level.is_usable());
        self.trusted = is_whole && self.essential().all(Judged::is_trusted);
    }

    /// The results so far of a comparison that goes on.
    pub(super) fn so_far(&self) -> Self {
        let mut copy = Self { is_running: true, ..self.clone() };
        copy.finish(None);
        (copy.valid, copy.trusted) = (false, false);
        copy
    }

    /// The rates of the picture: those at the brokers' defaults, or else at the first durability.
    /// Empty if there are fewer than two.
    pub(crate) fn pictured(&self) -> &[Judged] {
        let durabilities = self.levels.chunk_by(|one, other| one.durability == other.durability);
        let mut all = [self.defaults.levels.as_slice()].into_iter().chain(durabilities);
        all.find(|levels| levels.len() > 1).unwrap_or_default()
    }

    /// The loads whose invalid results make the comparison invalid.
    pub(crate) fn essential(&self) -> impl Iterator<Item = &Judged> {
        let shapes = self.defaults.shapes.iter().filter(|_| self.is_production);
        self.levels.iter().chain(shapes.filter_map(|shaped| shaped.level.as_ref()))
    }

    /// The most MB/s that the drives of `target` were seen to write. Brokers that the comparison
    /// has started share their drives.
    pub(super) fn proven_megabytes_per_s(&self, target: &str) -> f64 {
        let (loads, are_shared) = (self.loads(), !self.placement.brokers.is_empty());
        let sides = loads.iter().flat_map(|(_, level)| level.usage.iter().zip(&level.sides));
        let own = sides.filter(|(_, side)| are_shared || side.target == target);
        own.filter_map(|(usage, _)| usage.drive_megabytes_per_s).fold(0.0, f64::max)
    }

    pub(crate) fn to_json(&self) -> serde_json::Value {
        let mut json = serde_json::to_value(self).expect("plain values");
        json["conclusions"] = self.conclusions().into_iter().chain(self.noise_sentence()).collect();
        json["table"] = self.table().into();
        json
    }

    /// Every load that was measured, with a title, each result once.
    pub(crate) fn loads(&self) -> Vec<(String, &Judged)> {
        let flat_out = self.defaults.flat_out.iter().map(|level| (level.load(), level));
        let title = |level: &Judged| format!("{}, {}", level.load(), level.durability);
        let levels = self.levels.iter().map(|level| (title(level), level));
        let shapes = self.defaults.shapes.iter();
        let shapes =
            shapes.filter_map(|shaped| Some((shaped.title.clone(), shaped.level.as_ref()?)));
        flat_out.chain(levels).chain(shapes).collect()
    }

    /// The verdicts on the main figures of each load, with their reasons.
    pub(crate) fn conclusions(&self) -> Vec<String> {
        let (defaults, mut all) = (&self.defaults, Vec::new());
        let mut add = |title: &str, level: &Judged, figures: &[&str]| {
            all.extend(level.statements(figures).iter().map(|text| format!("{title}, {text}")));
        };
        for (level, figures) in defaults.tabulated() {
            add(&level.load(), level, figures);
        }
        for shaped in &defaults.shapes {
            shaped.level.iter().for_each(|level| add(&shaped.title, level, level.main_figures()));
        }
        for level in self.levels.iter().filter(|_| defaults.common().is_none()) {
            let title = format!("{}, durability {}", level.load(), level.durability_text());
            add(&title, level, level.main_figures());
        }
        all.extend(defaults.limit_statement());
        all.extend(self.java_producer.iter().map(JavaCheck::sentence));
        all
    }

    /// How busy everything was: a header, and a row for each side of each load.
    pub(crate) fn usage_table(&self) -> Vec<[String; 8]> {
        let header =
            ["load", "broker", "MB/s", "broker CPU", "drive", "network", "generator", "bottleneck"];
        let mut rows = vec![header.map(str::to_owned)];
        for (mut title, level) in self.loads() {
            let sides = level.usage.iter().zip(&level.sides);
            rows.extend(sides.map(|(usage, side)| usage.row(std::mem::take(&mut title), side)));
        }
        rows
    }

    /// How records reached the drives: a header, and a row for each side of each load.
    pub(crate) fn route_table(&self) -> Vec<[String; 6]> {
        let header = ["load", "broker", "route", "drive MB/s", "for a byte", "of its bandwidth"];
        let mut rows = vec![header.map(str::to_owned)];
        for (mut title, level) in self.loads() {
            for (usage, side) in level.usage.iter().zip(&level.sides) {
                let proven = self.proven_megabytes_per_s(&side.target);
                let bandwidth = self.drive_megabytes_per_s.map(|measured| measured.max(proven));
                rows.push(usage.route_row(std::mem::take(&mut title), side, bandwidth));
            }
        }
        rows
    }

    /// What explains that table.
    pub(crate) fn route_notes(&self) -> Vec<String> {
        let routes = "the journal writes each byte twice. The figures are what the drives wrote \
             for all processes, and that for each byte of a replica";
        let bandwidth = match self.drive_megabytes_per_s {
            Some(rate) => format!(
                "the drives wrote {rate:.0} MB/s before the first trial. That or the most of any \
                 load counts as their bandwidth"
            ),
            None => "the bandwidth is known only for drives of brokers that the comparison starts"
                .to_owned(),
        };
        vec![routes.to_owned(), bandwidth]
    }

    /// What the producers sent and what the JVMs did: a header, and a row for each side of each
    /// load.
    pub(crate) fn request_table(&self) -> Vec<[String; 7]> {
        let header =
            ["load", "broker", "requests/s", "in a batch", "compiler", "GCs/s", "GC pause"];
        let mut rows = vec![header.map(str::to_owned)];
        for (mut title, level) in self.loads() {
            let sides = level.usage.iter().zip(&level.sides);
            rows.extend(sides.map(|(it, side)| it.request_row(std::mem::take(&mut title), side)));
        }
        rows
    }

    /// What explains that table.
    pub(crate) fn request_notes(&self) -> Vec<String> {
        let note = "the first two figures are the produce requests, and the records in a batch. \
             The others are of a JVM: the share of its CPUs that its compiler took, which is part \
             of its CPU time and is near zero once it is warm; the pauses of its garbage \
             collector, summed over the brokers; and their mean length";
        vec![note.to_owned()]
    }

    /// What qualifies the table of how busy everything was.
    pub(crate) fn usage_notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for (title, level) in self.loads() {
            let sides = level.usage.iter().zip(&level.sides);
            let own = sides.filter_map(|(usage, side)| {
                usage.page_cache_note(side, self.proven_megabytes_per_s(&side.target))
            });
            notes.extend(own.map(|note| format!("{title}: {note}")));
        }
        notes.extend(self.settling.sentence().into_iter().chain(self.stalls()));
        notes.push(
            "the broker's CPU is the share of its CPUs that it used, or that of one CPU which its \
             busiest thread used, whichever is higher"
                .into(),
        );
        notes.push(
            "the drive column is the share of time in which the drive was busy with requests of \
             any process. A drive with deep queues can still do more at 100 %. The network column \
             is the use of the busiest interface on a broker's host, in MB/s if its link speed is \
             unknown"
                .into(),
        );
        notes
    }

    /// How noisy the host was: a header, and the worst trial of each side of each load.
    pub(crate) fn noise_table(&self) -> Vec<[String; 7]> {
        let header =
            ["load", "broker", "steal", "other processes", "pauses", "late records", "time lost"];
        let mut rows = vec![header.map(str::to_owned)];
        for (mut title, level) in self.loads() {
            for (side, trials) in level.sides.iter().zip(&level.noise) {
                let by_loss = |a: &&Noise, b: &&Noise| a.lost_share().total_cmp(&b.lost_share());
                let Some(worst) = trials.iter().max_by(by_loss) else { continue };
                let [steal, others, pauses, late, lost] = worst.cells();
                let (load, name) = (std::mem::take(&mut title), side.target.clone());
                rows.push([load, name, steal, others, pauses, late, lost]);
            }
        }
        rows
    }

    /// What explains that table.
    pub(crate) fn noise_notes(&self) -> Vec<String> {
        let table = "each row shows the broker's most disturbed trial. The last column is the \
             largest share of time that the trial can have lost, assuming that the broker and the \
             generator always waited for each other";
        let rule = "a lead holds in the worst case too if it remains after the other broker's rate \
             is corrected for the lost time, its latencies for the measured delays, and the \
             resource use of both is shifted against the leader by the share of time lost. A lead \
             that does not is withheld if the other broker's trials were the noisier ones";
        let has_rule = self.loads().iter().any(|(_, level)| level.weighs_noise);
        [table].into_iter().chain(has_rule.then_some(rule)).map(str::to_owned).collect()
    }

    /// Says in one sentence how noisy the host was.
    pub(super) fn noise_sentence(&self) -> Option<String> {
        let loads = self.loads();
        let levels = || loads.iter().map(|(_, level)| level);
        let is_weighed = levels().any(|level| level.weighs_noise);
        if let Some(sentence) = self.disturbances().filter(|_| !is_weighed) {
            return Some(sentence);
        }
        let trials: Vec<Noise> = levels().flat_map(|level| level.noise.concat()).collect();
        let [steal, others, pauses, late, _] = Noise::worst(&trials).cells();
        let host = if levels().any(|level| level.is_noisy) { "noisy" } else { "quiet" };
        let rule = match is_weighed {
            true => ". \"Worst case too\" marks a lead that all of this noise cannot explain",
            false => "",
        };
        (!trials.is_empty()).then(|| {
            format!(
                "the host was {host}: a trial had up to {steal} of CPU steal, {others} of CPU use \
                 by other processes, {pauses} of time in machine pauses and {late} of late \
                 records{rule}"
            )
        })
    }

    /// One sentence for all results that the host disturbed, which are not listed one by one.
    fn disturbances(&self) -> Option<String> {
        let loads = self.loads();
        let sides: Vec<&RunResult> = loads.iter().flat_map(|(_, level)| &level.sides).collect();
        let disturbed: Vec<_> = sides.iter().filter(|side| side.is_disturbed()).collect();
        let lag_us = disturbed.iter().map(|side| side.generator.lag_us.p99).reduce(f64::max)?;
        let pauses = disturbed.iter().filter_map(|side| Some(side.machine?.pause_us.p99));
        Some(format!(
            "this host disturbed {} of {} results, which are invalid: at p99 the load generator \
             was up to {} late, and an idle thread up to {}. Use a quieter host, or more CPUs \
             for the generator",
            disturbed.len(),
            sides.len(),
            micros(lag_us),
            micros(pauses.fold(0.0, f64::max)),
        ))
    }
}
