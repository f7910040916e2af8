//! The one table that a comparison opens with: in the terminal, on the page and in the summary.

use std::collections::BTreeSet;

use super::defaults::highest_common;
use super::judged::{credit, short_name};
use super::level::MAXIMUM;
use super::shapes::ALL_LATENCIES;
use super::terms::{jvm_notes, of_broker};
use super::usage::STALL_US;
use super::{Judged, Limit, Report, Shape, Shaped, ratios};
use crate::result::RunResult;
use crate::terminal::{megabytes, micros, thousands};

const RATE: &str = "acknowledged rate";
const CPU: &str = "broker CPU";
const LATENCY: [&str; 5] =
    ["produce p50", "produce p99", "produce p99.9", "end to end p50", "end to end p99"];
const EQUAL_DURABILITY: [&str; 3] = ["produce p50", "produce p99", CPU];

const BY_RATE: [&str; 2] = ["produce p99", "end to end p99"];

const BURST: &str = " (burst)";
const TOO_FEW_SAMPLES: &str = "too few samples";

/// A load of the table, with the figures that get a row.
struct Load<'a> {
    title: String,
    level: &'a Judged,
    figures: Vec<&'static str>,
    /// Whether its rate is also shown in MB/s.
    has_megabytes: bool,
}

impl Report {
    /// The header, and then rows: the load, each broker's value, and the first broker's lead.
    /// Empty if nothing was measured. One broker alone has two columns.
    pub(crate) fn table(&self) -> Vec<Vec<String>> {
        let (loads, names) = (self.table_loads(), self.targets());
        let names = match loads.iter().find(|load| load.level.sides.len() > names.len()) {
            Some(load) => load.level.sides.iter().map(|side| side.target.as_str()).collect(),
            None => names,
        };
        let Some(first) = names.first() else { return Vec::new() };
        let lead = (names.len() == 2).then(|| format!("{}'s lead (95 %)", short_name(first)));
        let header = ["load"].iter().chain(&names).map(|&name| name.to_owned()).chain(lead);
        let mut rows = vec![header.collect()];
        let (closed, open): (Vec<_>, Vec<_>) =
            loads.iter().partition(|load| load.level.measures_queueing());
        rows.extend(closed.into_iter().flat_map(|load| load.rows(self, &names)));
        if let ([first, second], Some(lead)) =
            (self.defaults.limits.as_slice(), self.defaults.limit_lead())
        {
            let [first, second] = [first, second].map(|limit| self.limit_cell(limit));
            rows.push(vec!["highest rate on schedule".into(), first, second, lead]);
        }
        rows.extend(open.into_iter().flat_map(|load| load.rows(self, &names)));
        for shaped in self.defaults.shapes.iter().filter(|shaped| shaped.skipped.is_some()) {
            let mut row = vec!["–".to_owned(); rows[0].len() - 1];
            row[0].clone_from(&shaped.title);
            row.push("not measured".into());
            rows.push(row);
        }
        rows
    }

    fn limit_cell(&self, limit: &Limit) -> String {
        let mut levels = self.defaults.levels.iter();
        let level = levels.find(|level| level.asked_per_s() == limit.sustained_per_s);
        let is_burst = level.is_some_and(|level| self.is_burst(level, &limit.target));
        limit.shown() + if is_burst { BURST } else { "" }
    }

    pub(crate) fn is_burst(&self, level: &Judged, name: &str) -> bool {
        let mut sides =
            level.usage.iter().zip(&level.sides).filter(|(_, side)| side.target == name);
        sides.any(|(usage, side)| usage.is_burst(side, self.proven_megabytes_per_s(name)))
    }

    fn table_loads(&self) -> Vec<Load<'_>> {
        let defaults = &self.defaults;
        let load = |title: String, level, figures: &[&[&'static str]]| {
            let mut figures = figures.concat();
            if Judged::measures_queueing(level) && !figures.contains(&RATE) {
                figures = vec![RATE];
            }
            Load { title, level, figures, has_megabytes: self.is_production }
        };
        let usual: &[&[&str]] =
            &[if self.is_production { &ALL_LATENCIES } else { &LATENCY }, &[CPU]];
        let mut loads = Vec::new();
        for level in defaults.flat_out.iter().chain(defaults.common()) {
            loads.push(load(title(level), level, usual));
        }
        for level in self.at_equal_durability() {
            let place = match level.sides[0].effective_durability().as_str() {
                "disk" => "on disk".to_owned(),
                "page-cache" => "in the page cache".to_owned(),
                _ => level.durability_text(),
            };
            let title = format!("{}, both {place}", title(level));
            loads.push(load(title, level, &[&EQUAL_DURABILITY]));
        }
        for level in self.levels.iter().filter(|_| defaults.common().is_none()) {
            loads.push(load(
                format!("{}, {}", title(level), level.durability_text()),
                level,
                usual,
            ));
        }
        let mut shapes = Vec::from_iter(&defaults.shapes);
        // They were measured from the smallest requests to the largest.
        if self.is_production {
            shapes.reverse();
        }
        for shaped in shapes {
            let figures = figures_of(shaped.shape);
            loads.extend(shaped.level.iter().map(|of| load(shaped.title.clone(), of, figures)));
        }
        for level in defaults.levels.iter().filter(|_| defaults.levels.len() > 1) {
            let rate = level.sides.first().and_then(RunResult::asked_megabytes_per_s);
            loads
                .extend(rate.map(|it| load(format!("{} MB/s", megabytes(it)), level, &[&BY_RATE])));
        }
        loads
    }

    /// For each durability but the headline's, the highest rate that both brokers held.
    fn at_equal_durability(&self) -> Vec<&Judged> {
        let Some(headline) = self.defaults.common() else { return Vec::new() };
        let is_new =
            |level: &&Judged| headline.sides.iter().any(|side| side.durability != level.durability);
        let durabilities = self.levels.chunk_by(|one, other| one.durability == other.durability);
        durabilities.filter_map(highest_common).filter(is_new).collect()
    }

    /// Says in one sentence what an acknowledgement means for each broker.
    pub(crate) fn promises(&self) -> Option<String> {
        let mut promises: Vec<String> = Vec::new();
        for side in self.table_loads().iter().flat_map(|load| &load.level.sides) {
            if promises.iter().all(|known| !known.starts_with(&format!("{} ", side.target))) {
                promises.push(side.promise());
            }
        }
        // Without a headline, each row names its durability.
        let is_per_row = self.defaults.common().is_none()
            && self.levels.windows(2).any(|pair| pair[0].durability != pair[1].durability);
        let how = if self.defaults.common().is_some() { "by default" } else { "as measured" };
        (!promises.is_empty() && !is_per_row).then(|| format!("{how}, {}", promises.join("; ")))
    }

    /// What a reader of the table must know.
    pub(crate) fn table_notes(&self) -> Vec<String> {
        let loads = self.table_loads();
        let burst = self.table().concat().iter().any(|cell| cell.ends_with(BURST)).then(|| {
            "burst: the drive never wrote 90 % of what all replicas of that load need, so a longer \
             run may be slower. A trial is too short to fill the page cache: raise --sustain, or \
             --duration at a fixed rate"
                .to_owned()
        });
        // The headline's rate is in the table twice.
        let mut seen = BTreeSet::new();
        let rates = loads.iter().filter_map(|load| load.level.rate_sentence.clone());
        let rates = rates.filter(|sentence| seen.insert(sentence.clone()));
        let skipped = self.defaults.shapes.iter().filter_map(Shaped::skipped_note);
        let obstacles = loads.iter().filter_map(|load| {
            let mut shown = load.figures.iter().filter(|figure| load.level.has_samples(figure));
            let reason = shown.find_map(|figure| load.level.obstacle(figure))?;
            Some(format!("no conclusion at {}: {reason}", load.title))
        });
        let credits = self.targets().into_iter().filter_map(|name| {
            let is_credited = |load: &&Load| load.level.warming_up().iter().any(|of| of == name);
            let titles = Vec::from_iter(loads.iter().filter(is_credited).map(|load| &*load.title));
            (!titles.is_empty()).then(|| format!("{} at: {}", credit(name), titles.join("; ")))
        });
        let qualifying = obstacles.chain(credits).chain(burst).chain(jvm_notes(self));
        rates.chain(skipped).chain(qualifying).chain(self.noise_sentence()).collect()
    }

    /// Counts the stalls that remained in the loads with a fixed rate.
    pub(crate) fn stalls(&self) -> Option<String> {
        let (loads, mut parts) = (self.loads(), Vec::new());
        for name in self.targets() {
            let counts = of_broker(&loads, name)
                .filter_map(|(usage, side)| Some((usage.stalled_seconds?, side.intervals.len())));
            let (stalled, all) = counts.reduce(|sum, one| (sum.0 + one.0, sum.1 + one.1))?;
            parts.push(format!("{stalled} of {all} with {name}"));
        }
        let stall = micros(STALL_US);
        let parts = (!parts.is_empty()).then(|| parts.join(", and "))?;
        Some(format!("seconds at a fixed rate with a stall of {stall} or more: {parts}"))
    }
}

fn figures_of(shape: Shape) -> &'static [&'static [&'static str]] {
    match shape {
        Shape::ClientDefaults | Shape::Maximum | Shape::MaximumKeys => &[&[RATE, CPU]],
        Shape::OneAtATime => &[&[RATE], &ALL_LATENCIES, &[CPU]],
        Shape::FanOut => &[&ALL_LATENCIES, &[CPU]],
        Shape::Heavy => &[&LATENCY, &[CPU]],
        Shape::NoLinger => &[&LATENCY],
        _ => &[&["produce p99"]],
    }
}

fn title(level: &Judged) -> String {
    match level.asked_per_s() {
        None if !level.measures_queueing() => "one at a time".to_owned(),
        Some(rate) => format!("{} records/s", thousands(rate)),
        None => {
            let size = level.sides.first().and_then(|side| side.scenario["batch-size"].as_str());
            format!("{MAXIMUM}, batches of {}", size.unwrap_or("?"))
        }
    }
}

impl Load<'_> {
    fn rows(&self, report: &Report, names: &[&str]) -> Vec<Vec<String>> {
        let row = |&figure: &&str| {
            let label = match figure {
                RATE => self.title.clone(),
                _ => format!("{}: {figure}", self.title.replace(" records/s", "/s")),
            };
            let mut cells = Vec::from_iter(names.iter().map(|it| self.value(report, it, figure)));
            cells.iter().flatten().next()?;
            cells.extend((names.len() == 2).then(|| self.level.lead(figure)));
            if !self.level.has_samples(figure) {
                cells.fill(None);
                *cells.last_mut()? = Some(TOO_FEW_SAMPLES.into());
            }
            let cells = cells.into_iter().map(|cell| cell.unwrap_or_else(|| "–".into()));
            Some([label].into_iter().chain(cells).collect())
        };
        self.figures.iter().filter_map(row).collect()
    }

    fn value(&self, report: &Report, name: &str, figure: &str) -> Option<String> {
        let mut sides = self.level.usage.iter().zip(&self.level.sides);
        let (usage, side): (_, &RunResult) = sides.find(|(_, side)| side.target == name)?;
        let mark = match (self.level.accepts(side), report.is_burst(self.level, name)) {
            (false, _) if self.level.is_limit => side.mark(),
            (false, _) => " (invalid)",
            (true, true) => BURST,
            (true, false) => "",
        };
        let text = ratios::shown(side, figure)?.replace(" records/s", "/s").replace("/record", "");
        Some(match usage.megabytes_per_s {
            _ if figure != RATE || !self.has_megabytes => text + mark,
            rate @ ..10.0 => format!("{rate:.1} MB/s, {text}{mark}"),
            rate => format!("{rate:.0} MB/s, {text}{mark}"),
        })
    }
}
