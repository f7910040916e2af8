//! The picture to pass on: produce and end-to-end latency against MB/s, with the conditions of the
//! measurement. It must be understood without the page.

use super::notes;
use super::panels::{self, Dot, Row};
use super::text::{date, escape};
use crate::compare::{Judged, Report};
use crate::percentiles::Percentiles;
use crate::result::RunResult;
use crate::terminal::megabytes;
use crate::units::Span;

const TITLE_HEIGHT: f64 = 36.0;
const GAP: f64 = 10.0;
/// The room for a marker before a line of the legend.
const INDENT: f64 = 46.0;
const LEGEND_LINE_HEIGHT: f64 = 20.0;

/// Each kind of latency: its title, and its name in a figure's.
type Kind = (&'static str, &'static str, fn(&RunResult) -> Percentiles);

const KINDS: [Kind; 2] = [
    ("Produce latency: until the record is acknowledged", "produce", |it| it.produce_latency_us),
    ("End-to-end latency: until a consumer has it", "end to end", |it| it.end_to_end_latency_us),
];

/// The picture of `levels`, which have ascending rates.
pub(super) fn figure(report: &Report, levels: &[Judged]) -> String {
    let mut brokers: Vec<&RunResult> = Vec::new();
    for side in levels.iter().flat_map(|level| &level.sides) {
        if brokers.iter().all(|known| known.target != side.target) {
            brokers.push(side);
        }
    }
    let names = Vec::from_iter(brokers.iter().map(|side| name(side))).join(" and ");
    let title = escape(&format!("Latency by throughput: {names}"));
    let mut svg = String::new();
    let mut top = TITLE_HEIGHT + notes::draw(&subtitle(report, &brokers), TITLE_HEIGHT, &mut svg);
    top = legend(levels, &brokers, top + GAP, &mut svg) + GAP;
    for kind in KINDS {
        top = panels::draw(&row(kind, levels, &brokers), top + GAP, &mut svg);
    }
    top = panels::draw_key(top + GAP, &mut svg);
    let height = top + GAP + notes::draw(&footnotes(report, levels), top + GAP, &mut svg);
    // Long names need a smaller title.
    let class = if title.chars().count() > 58 { "title" } else { "head" };
    format!(
        "<figure>\n<svg viewBox=\"0 0 {} {height}\" role=\"img\" aria-label=\"{title}\">\n\
         <text class=\"{class}\" x=\"0\" y=\"24\">{title}</text>\n{svg}</svg>\n</figure>\n",
        panels::WIDTH
    )
}

fn row((title, prefix, of): Kind, levels: &[Judged], brokers: &[&RunResult]) -> Row {
    let panel = |percentile: &'static str| {
        let dot = |level: &Judged, broker: &RunResult| {
            let side = level.sides.iter().find(|side| side.target == broker.target)?;
            let (_, us) = of(side).named().into_iter().find(|it| it.0 == percentile)?;
            let is_held = side.shortfall().is_none();
            let is_shown = us > 0.0 && level.has_samples(&format!("{prefix} {percentile}"));
            is_shown.then_some(Dot { megabytes_per_s: side.asked_megabytes_per_s()?, us, is_held })
        };
        let line = |broker: &&RunResult| levels.iter().filter_map(|it| dot(it, broker)).collect();
        (percentile, brokers.iter().map(line).collect())
    };
    Row { title, panels: ["p50", "p99", "p99.9"].map(panel) }
}

/// A broker's name with its release.
fn name(side: &RunResult) -> String {
    let (target, versions) = (&side.target, side.conditions.clone().unwrap_or_default().versions);
    match versions.join(" and ") {
        release if target.starts_with(&release) => target.clone(),
        release if release.starts_with(target) => release,
        release => format!("{target} ({release})"),
    }
}

/// The load, the clusters and the hardware. What differs between the brokers has a line for each.
fn subtitle(report: &Report, brokers: &[&RunResult]) -> Vec<String> {
    let hardware = |side: &RunResult| report.hardware.get(&side.target).cloned();
    let cluster = |side: &RunResult| side.conditions.clone().map(|it| it.without_versions());
    let lines = |part: &dyn Fn(&RunResult) -> Option<String>| {
        let all = Vec::from_iter(brokers.iter().filter_map(|it| Some((&it.target, part(it)?))));
        match all.windows(2).all(|pair| pair[0].1 == pair[1].1) {
            true => Vec::from_iter(all.into_iter().take(1).map(|it| it.1)),
            false => all.iter().map(|(target, line)| format!("for {target}: {line}")).collect(),
        }
    };
    [lines(&load), lines(&cluster), lines(&hardware)].concat()
}

fn load(side: &RunResult) -> Option<String> {
    let text = |key: &str| side.scenario[key].as_str();
    let count = |key: &str| side.scenario[key].as_u64().unwrap_or(0);
    let counted = |count: u64, noun: &str| match count {
        0 => None,
        1 => Some(format!("1 {noun}")),
        _ => Some(format!("{count} {noun}s")),
    };
    let chosen = |key: &str| Some(format!("{key} {}", text(key).filter(|it| *it != "none")?));
    let parts = [
        Some(format!("records of {}", text("record-size")?)),
        counted(count("topics") * count("partitions"), "partition"),
        counted(count("producers"), "producer"),
        counted(count("groups"), "consumer group"),
        counted(count("readers"), "reader"),
        text("acks").map(|acks| format!("acks={acks}")),
        chosen("linger"),
        text("batch-size").map(|size| format!("batches of {size}")),
        chosen("keys"),
        chosen("compression"),
    ];
    Some(Vec::from_iter(parts.into_iter().flatten()).join(", "))
}

/// A column for each broker: its marker, the highest rate that it held, and what its
/// acknowledgement means. Returns where that ends.
fn legend(levels: &[Judged], brokers: &[&RunResult], top: f64, svg: &mut String) -> f64 {
    let mut bottom = top;
    for (number, broker) in brokers.iter().enumerate() {
        let (left, mut y) = (number as f64 * panels::WIDTH / 2.0, top);
        panels::draw_sample(number, (left, top + 14.0), svg);
        let sides = levels.iter().flat_map(|level| &level.sides);
        let held = sides.filter(|side| side.target == broker.target && side.shortfall().is_none());
        let held = match held.filter_map(RunResult::asked_megabytes_per_s).reduce(f64::max) {
            Some(rate) => format!("{} held {} MB/s", name(broker), megabytes(rate)),
            None => format!("{} held no rate", name(broker)),
        };
        let promise = broker.promise().replacen(&broker.target, "It", 1);
        let heading = format!("title value-{number}");
        for (class, text, chars_max) in [(&*heading, held, 40), ("label", promise, 52)] {
            for line in notes::wrap(&text, chars_max) {
                y += LEGEND_LINE_HEIGHT;
                panels::text(class, (left + INDENT, y), &escape(&line), svg);
            }
        }
        bottom = bottom.max(y);
    }
    bottom
}

/// How to read it, and what qualifies it.
fn footnotes(report: &Report, levels: &[Judged]) -> Vec<String> {
    let sides = || levels.iter().flat_map(|level| level.sides.iter().map(move |it| (level, it)));
    let Some((_, first)) = sides().next() else { return Vec::new() };
    let of_brokers = |what: &str, applies: &dyn Fn(&Judged, &RunResult) -> bool| {
        let mut names =
            Vec::from_iter(sides().filter(|it| applies(it.0, it.1)).map(|it| &*it.1.target));
        names.sort_unstable();
        names.dedup();
        (!names.is_empty()).then(|| format!("{what} {}.", names.join(" and ")))
    };
    let is_cold = |level: &Judged, side: &RunResult| level.unsettled.contains(&side.target);
    let caveats = [
        of_brokers("Records were lost, repeated or changed with", &|_, side| {
            side.records.is_faulty(side.has_unread_records())
        }),
        of_brokers("At some rates, the load generator limited", &|_, side| {
            side.shortfall().is_some_and(|why| why.cause.is_generator())
        }),
        of_brokers("At some rates, only the page cache took the load of", &|level, side| {
            report.is_burst(level, &side.target)
        }),
        of_brokers("The warm-up had not settled for", &is_cold),
        levels.iter().any(|it| it.is_noisy).then(|| "The host was noisy.".into()),
        (!levels.iter().all(|it| it.has_samples("produce p99.9")))
            .then(|| "Percentiles with too few samples are left out: p99.9 needs 50,000.".into()),
        report.stopped.as_ref().map(|_| "The comparison ended early.".into()),
        report.is_running.then(|| "The comparison had not ended.".into()),
    ];
    let shortest = sides().map(|it| it.1.duration()).min().unwrap_or_default();
    let method = format!(
        "Latency counts from each record's scheduled send time, in trials of {}{}. Labels \
         show the latencies at the highest rate that all held. Measured with \
         ringlane-bench {}, {}.",
        if sides().any(|it| it.1.duration() > shortest) { "at least " } else { "" },
        Span(shortest),
        env!("CARGO_PKG_VERSION"),
        date(first.started_ms),
    );
    let caveats = Vec::from_iter(caveats.into_iter().flatten()).join(" ");
    [method, caveats].into_iter().filter(|line| !line.is_empty()).collect()
}

#[test]
fn the_picture_states_its_conditions_and_marks_a_rate_that_was_not_held() {
    use crate::compare::{Level, Placement};
    use crate::conditions::Conditions;
    use crate::validity::tests::{result_of, sound};

    let side = |target: &str, brokers: usize, rate: f64, is_held: bool| {
        let mut measured = sound();
        let (security_protocol, versions) = ("SSL".into(), vec![format!("{target} 1.2")]);
        let conditions = Conditions {
            security_protocol,
            versions,
            brokers,
            replicas: 3,
            ..Conditions::default()
        };
        measured.breakdown.conditions = Some(conditions);
        let mut side =
            RunResult { target: target.into(), durability: "disk".into(), ..result_of(&measured) };
        (side.rates.asked_per_s, side.scenario["record-size"]) = (Some(rate), "1000B".into());
        side.end_to_end_latency_us = side.produce_latency_us;
        side.judgement
            .invalid
            .extend((!is_held).then(|| crate::validity::Cause::Other.with("too slow")));
        side
    };
    let level =
        |rate, holds| Level::of_two([side("a", 3, rate, true), side("<b>", 5, rate, holds)]);
    let mut report = Report {
        brokers: 1,
        trusted: true,
        valid: true,
        rounds: 1,
        placement: Placement::of(&[0]),
        host: crate::host::HostFacts::default(),
        levels: vec![level(200e3, true).into(), level(800e3, false).into()],
        ..Report::default()
    };
    report.hardware.extend(["a", "<b>"].map(|name| (name.into(), "96 CPUs".into())));
    let svg = figure(&report, &report.levels);
    let count = |part: &str| svg.matches(part).count();
    assert_eq!([count("dot-failed-0"), count("dot-failed-1"), count("96 CPUs")], [0, 6, 1]);
    let parts = [
        "a 1.2 and &lt;b&gt; 1.2",
        "Records of 1000B",
        "For a: 3 brokers, 3 replicas",
        "TLS for clients",
        "synced to disk",
        ">800<",
        "a 1.2 held 800 MB/s",
        "&lt;b&gt; 1.2 held 200 MB/s",
    ];
    assert!(parts.iter().all(|part| svg.contains(part)) && !svg.contains("<b>"), "{svg}");
}
