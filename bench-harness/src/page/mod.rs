//! The page of a comparison: one HTML file that loads nothing from outside, readable on a screen, in the dark and on paper.

mod agents;
mod bars;
mod by_rate;
mod chart;
mod diff;
mod document;
mod floor;
mod headline;
mod history;
mod ladder;
mod notes;
mod panels;
mod paper;
mod parts;
mod pictures;
#[cfg_attr(not(feature = "png"), path = "no_png.rs")]
mod png;
mod reading;
mod run;
mod running;
mod shapes;
mod text;
mod trend;
pub(crate) mod watch;

use crate::compare::{Judged, Level, Report};
use crate::floor::Floor;
use crate::output::Named;
use crate::result::{Point, RunResult};
use crate::terminal::{micros, thousands};

use chart::{Chart, Line};
use document::{STYLE, document, reloading_document};
use text::escape;

pub(crate) use diff::{diff_page, diff_png};
pub(crate) use history::history_page;
pub use paper::page as paper_page;
pub(crate) use paper::paper_pictures;
pub(crate) use pictures::report_pictures;
pub(crate) use text::date;

pub(crate) use png::check_png;
pub(crate) use run::{run_page, run_png};

/// A kind of latency.
#[derive(Clone, Copy)]
struct Curve {
    points: fn(&RunResult) -> &Vec<Point>,
    /// The figures whose verdicts its chart shows.
    figures: [&'static str; 2],
}

const PRODUCE: Curve =
    Curve { points: |side| &side.produce_curve, figures: ["produce p50", "produce p99"] };
const END_TO_END: Curve =
    Curve { points: |side| &side.end_to_end_curve, figures: ["end to end p50", "end to end p99"] };

/// The page: the brokers' defaults, then each durability, then the method.
pub(crate) fn page(report: &Report) -> String {
    let Report { defaults, .. } = report;
    let mut body = String::new();
    let title = title(report);
    body.push_str(&format!("<h1>{}</h1>\n", escape(&title)));
    body.extend(report.is_running.then(|| still_running(report)));
    body.push_str(&problems(report));
    body.extend(headline::picture(report));
    body.push_str(&headline::table(report));
    body.push_str(&subtitle(report));
    body.push_str(&headline::section(defaults));
    body.push_str(&conclusions(report));
    body.push_str(&shapes::section(defaults));
    body.push_str(&bottlenecks(report));
    body.push_str(&requests(report));
    body.push_str(&noise(report));
    body.push_str(&floor::section(report));
    for levels in report.levels.chunk_by(|one, other| one.durability == other.durability) {
        match levels {
            [level] => body.push_str(&section(level)),
            _ => body.push_str(&ladder::ladder(levels, report)),
        }
    }
    body.push_str(&facts(report));
    if report.is_running { reloading_document(&title, &body) } else { document(&title, &body) }
}

fn still_running(report: &Report) -> String {
    let trial = match report.has_long_trials {
        true => " <a href=\"running/index.html\">The current trial</a> has a page of its own.",
        false => "",
    };
    format!(
        "<p class=\"note\">The comparison had not ended when this page was written. It is written \
         again after each load.{trial}</p>\n"
    )
}

/// What a comparison is called.
fn title(report: &Report) -> String {
    match report.targets().as_slice() {
        [one, other] => format!("{one} beside {other}"),
        [one] => (*one).to_owned(),
        _ => "Nothing was measured".to_owned(),
    }
}

/// The headline's figures as PNG, or those of each durability if there is no headline.
pub(crate) fn page_png(report: &Report) -> Result<Vec<u8>, String> {
    let Report { defaults, .. } = report;
    let headline: Vec<String> = headline::figures(defaults).into_iter().map(|it| it.1).collect();
    if !headline.is_empty() {
        let figures = Vec::from_iter(headline::picture(report).into_iter().chain(headline));
        return png::png(&format!("{}, default durability", title(report)), &figures);
    }
    let levels = report.levels.chunk_by(|one, other| one.durability == other.durability);
    let figures = levels.flat_map(|levels| match levels {
        [level] => {
            let title = format!("Produce latency, durability {}", level.durability_text());
            vec![curve_chart(&title, level, PRODUCE), bars::costs(level)]
        }
        _ => vec![by_rate::figure(report, levels)],
    });
    png::png(&title(report), &figures.collect::<Vec<_>>())
}

/// The picture of latency by rate as PNG, light and dark. Empty with fewer than two rates.
pub(crate) fn picture_pngs(report: &Report) -> std::io::Result<Vec<Named>> {
    let Some(figure) = headline::picture(report) else { return Ok(Vec::new()) };
    let draw = |(name, is_dark): (&str, bool)| Ok((name.into(), png::of_figure(&figure, is_dark)?));
    [("latency.png", false), ("latency-dark.png", true)].into_iter().map(draw).collect()
}

/// The page of a sweep: latency by rate.
pub(crate) fn sweep_page(results: &[RunResult], bound_us: f64, highest: Option<f64>) -> String {
    let Some(first) = results.first() else { return document("Nothing was measured", "") };
    let title = format!("{}: latency by rate", first.target);
    let found = match highest {
        Some(rate) => format!("up to {} records a second", thousands(rate)),
        None => "at none of the rates that were tried".to_owned(),
    };
    let body = format!(
        "<h1>{}</h1>\n<p class=\"lead\">The 99th percentile stays below {} {found}; durability {}.</p>\n{}<p>{}</p>\n",
        escape(&title),
        micros(bound_us),
        escape(&first.effective_durability()),
        sweep_figure(results),
        escape(&first.host.sentence()),
    );
    document(&title, &body)
}

fn sweep_figure(results: &[RunResult]) -> String {
    let note = |result: &RunResult| {
        let rate = thousands(result.rates.asked_per_s?);
        (!result.valid).then(|| format!("invalid at {rate} records/s{}", result.mark()))
    };
    notes::below(sweep_chart(results).draw(), &Vec::from_iter(results.iter().filter_map(note)))
}

fn sweep_chart(results: &[RunResult]) -> Chart<'static> {
    let mut sorted: Vec<&RunResult> = results.iter().collect();
    sorted.sort_by(|one, other| one.rates.sent_per_s.total_cmp(&other.rates.sent_per_s));
    let line = |name: &str, of: fn(&RunResult) -> f64| Line {
        name: name.to_owned(),
        points: sorted
            .iter()
            .map(|result| (result.rates.asked_per_s.unwrap_or(0.0).log10(), of(result)))
            .collect(),
    };
    let rates = (0..=8).flat_map(|decade| [1.0, 2.0, 5.0].map(|digit| digit * 10f64.powi(decade)));
    Chart {
        title: "Produce latency by requested rate",
        x_label: "records a second",
        x_ticks: rates.map(|rate| (rate.log10(), thousands(rate))).collect(),
        lines: vec![
            line("p50", |result| result.produce_latency_us.p50),
            line("p99", |result| result.produce_latency_us.p99),
        ],
        is_continuous: true,
    }
}

/// The figure of a sweep as PNG.
///
/// # Errors
/// A sentence: no font, or nothing was measured.
pub(crate) fn sweep_png(results: &[RunResult]) -> Result<Vec<u8>, String> {
    let target = results.first().map_or("", |first| &first.target);
    png::png(&format!("{target}: latency by rate"), &[sweep_figure(results)])
}

/// The load in one line.
fn subtitle(report: &Report) -> String {
    let Some(side) = report.levels.first().and_then(|level| level.sides.first()) else {
        return String::new();
    };
    let mut sides = report.levels.iter().flat_map(|level| &level.sides);
    let has_quorum = sides.any(|side| side.scenario["commit"] == "quorum");
    let count = |key: &str| side.scenario[key].as_u64().unwrap_or(1);
    format!(
        "<p>Records of {}, {} partitions, replication factor {}{}. Unless a load says otherwise, producers have a linger of {}{}. \
         <a href=\"#method\">Method</a></p>\n",
        escape(side.scenario["record-size"].as_str().unwrap_or("?")),
        count("topics") * count("partitions"),
        count("replicas"),
        if has_quorum { ", quorum commit in Ringlane" } else { "" },
        escape(side.scenario["linger"].as_str().unwrap_or("?")),
        if side.scenario["sticky"] == true { " and sticky partitioning" } else { "" },
    )
}

fn introduction(report: &Report) -> String {
    let Some(side) = report.levels.first().and_then(|level| level.sides.first()) else {
        return String::new();
    };
    let rates = || report.levels.iter().filter_map(|level| level.sides.first()?.rates.asked_per_s);
    let most = rates().fold(0.0, f64::max);
    let load = match side.rates.asked_per_s {
        Some(rate) if most > rate => {
            format!("{} to {} records a second, rate by rate", thousands(rate), thousands(most))
        }
        Some(rate) => format!("{} records a second", thousands(rate)),
        None => "records at its maximum rate (a closed loop, so latencies mostly measure queueing)"
            .into(),
    };
    let setting = |name: &str| side.scenario[name].as_str().unwrap_or("?").to_owned();
    format!(
        "<p>Each broker was sent {load}, {} each, over {} partitions, in {} rounds of alternating \
         order, on {}. {}.</p>\n<p>Latency is measured from each record's <em>scheduled</em> send \
         time, so a stall counts against every record that was due during it. Every record that \
         was acknowledged was read back and verified.</p>\n{}",
        escape(&setting("record-size")),
        side.scenario["partitions"],
        report.rounds,
        escape(&date(side.started_ms)),
        escape(&capitalized(&report.placement.sentence)),
        warm_ups(report),
    )
}

/// What the brokers had done before, and the rule by which that was enough.
fn warm_ups(report: &Report) -> String {
    let items = report
        .warm_ups
        .iter()
        .map(|warm_up| format!("<li>{}</li>\n", escape(&capitalized(&warm_up.sentence()))));
    let items: String = items.collect();
    match items.is_empty() {
        true => items,
        false => format!(
            "<p>Each broker was warmed up at its maximum rate first, and again with each load \
             before that load was measured. A warm-up ends at its time limit, or when two trials \
             in a row (five for a JVM) use at least 95 % of the lowest earlier CPU time per \
             record. A JVM goes on while its compiler takes a tenth of its CPU time, and may use \
             all CPUs meanwhile if the comparison started it. The first \
             warm-ups:</p>\n<ul>\n{items}</ul>\n"
        ),
    }
}

fn capitalized(sentence: &str) -> String {
    let mut chars = sentence.chars();
    chars.next().map_or_else(String::new, |first| first.to_uppercase().chain(chars).collect())
}

/// What makes the figures unusable, in red; and what qualifies them.
fn problems(report: &Report) -> String {
    let (mut items, mut is_disturbed) = (Vec::new(), false);
    if let Some(stopped) = &report.stopped {
        items.push(format!("the comparison ended early: {stopped}"));
    }
    for level in report.essential().filter(|level| !level.is_trusted()) {
        for side in &level.sides {
            let of = |sentence: &crate::validity::Problem| {
                let Level { durability, rate, .. } = &**level;
                format!("{}, {durability}, {rate} records/s: {sentence}", side.target)
            };
            items.extend(side.own_problems().map(of));
            is_disturbed |= side.is_disturbed();
        }
    }
    items.extend(is_disturbed.then(|| "the host disturbed the measurement".to_owned()));
    if items.is_empty() {
        return String::new();
    }
    let items: String = items.iter().map(|item| format!("<li>{}</li>", escape(item))).collect();
    format!(
        "<div class=\"invalid\"><strong>These results are invalid.</strong><ul>{items}</ul></div>\n"
    )
}

/// The verdicts with all their reasons.
fn conclusions(report: &Report) -> String {
    let item = |sentence: &String| format!("<li>{}.</li>\n", escape(&capitalized(sentence)));
    let items: String = report.conclusions().iter().map(item).collect();
    match items.is_empty() {
        true => items,
        false => format!("<section>\n<h2>Verdicts</h2>\n<ul>\n{items}</ul>\n</section>\n"),
    }
}

/// How busy everything was, and whether the readers kept up with the closed loop.
fn bottlenecks(report: &Report) -> String {
    if report.loads().is_empty() {
        return String::new();
    }
    let table = shapes::table_with_notes(&report.usage_table(), &report.usage_notes());
    let flat_out = report.defaults.flat_out.as_ref().map(|level| {
        format!("<p>The consumers at the maximum rate:</p>\n{}", reading::charts(&level.sides))
    });
    let routes = shapes::table_with_notes(&report.route_table(), &report.route_notes());
    let charts = flat_out.unwrap_or_default();
    format!("<section>\n<h2>Bottlenecks</h2>\n{table}{routes}{charts}</section>\n")
}

/// What the producers sent, and what the JVMs did.
fn requests(report: &Report) -> String {
    if report.loads().is_empty() {
        return String::new();
    }
    let table = shapes::table_with_notes(&report.request_table(), &report.request_notes());
    format!("<section>\n<h2>Requests and JVMs</h2>\n{table}</section>\n")
}

/// How the host disturbed each load. Empty if that is not known.
fn noise(report: &Report) -> String {
    let rows = report.noise_table();
    if rows.len() == 1 {
        return String::new();
    }
    let table = shapes::table_with_notes(&rows, &report.noise_notes());
    format!("<section>\n<h2>Noise</h2>\n{table}</section>\n")
}

fn section(level: &Judged) -> String {
    format!("<section>\n{}{}</section>\n", heading(level), detail(level))
}

/// The heading of a durability, with what it promises.
fn heading(level: &Level) -> String {
    let effective = level.sides.first().map(RunResult::effective_durability).unwrap_or_default();
    let promise = match effective.as_str() {
        "disk" => "an acknowledged record is on disk",
        "page-cache" => "an acknowledged record is in the page cache, and not yet on disk",
        "unknown" | "" => "as the brokers are configured",
        other => &format!("in effect {other}"),
    };
    format!("<h2>Durability {}: {promise}</h2>\n", escape(&level.durability))
}

/// All of a level.
fn detail(level: &Judged) -> String {
    let mut html = String::new();
    html.push_str(&verdict(level));
    html.push_str(&parts::machine(&level.sides));
    let curves: [(&str, Curve); 2] = [
        ("Produce latency: until the record is acknowledged", PRODUCE),
        ("End-to-end latency: until a reader has the record", END_TO_END),
    ];
    for (title, curve) in curves {
        html.push_str(&curve_chart(title, level, curve));
    }
    html.push_str(&time_chart(
        "Produce latency over time: the 99th percentile of each second",
        level,
    ));
    html.push_str(&reading::charts(&level.sides));
    html.push_str(&parts::past(&level.sides));
    html.push_str(&notes::below(parts::partitions(&level.sides), &invalid_notes(&level.sides)));
    html.push_str(&parts::leaders(&level.sides));
    html.push_str(&bars::costs(level));
    html.push_str(&ratios(level));
    html
}

/// The two figures that most people look for, in words.
fn verdict(level: &Level) -> String {
    let [first, second] = level.sides.as_slice() else { return String::new() };
    let row = |side: &RunResult| {
        format!(
            "<strong>{}</strong> acknowledged half of the records within {}, 99 % within {}, and the slowest after {}",
            escape(&side.target),
            micros(side.produce_latency_us.p50),
            micros(side.produce_latency_us.p99),
            micros(side.produce_latency_us.max),
        )
    };
    format!("<p>{}; {}.</p>\n", row(first), row(second))
}

fn lines<'a>(level: &'a Level, points: impl Fn(&'a RunResult) -> Vec<(f64, f64)>) -> Vec<Line> {
    let line = |side: &'a RunResult| Line { name: side.target.clone(), points: points(side) };
    level.sides.iter().map(line).collect()
}

/// Where a quantile is drawn: the tail is what is looked at.
fn tail(quantile: f64) -> f64 {
    -(1.0 - quantile).log10()
}

const TAIL_TICKS: [(&str, f64); 6] = [
    ("50 %", 0.5),
    ("90 %", 0.9),
    ("99 %", 0.99),
    ("99.9 %", 0.999),
    ("99.99 %", 0.9999),
    ("99.999 %", 0.99999),
];

fn invalid_notes(results: &[RunResult]) -> Vec<String> {
    results.iter().filter_map(RunResult::invalid_note).collect()
}

fn curve_chart(title: &str, level: &Judged, curve: Curve) -> String {
    curves_above(title, level, curve, None)
}

/// The sides' curves, and that of `floor`.
fn curves_above(title: &str, level: &Judged, curve: Curve, floor: Option<&Floor>) -> String {
    let points =
        |curve: &[Point]| curve.iter().map(|point| (tail(point.quantile), point.us)).collect();
    let mut lines = lines(level, |side| points((curve.points)(side)));
    let name = "floor: a bare server";
    lines.extend(floor.map(|floor| Line { name: name.into(), points: points(&floor.curve) }));
    let chart = Chart {
        title,
        x_label: "percentile of the records",
        x_ticks: TAIL_TICKS.map(|(name, quantile)| (tail(quantile), name.to_owned())).to_vec(),
        lines,
        is_continuous: true,
    };
    notes::below(chart.draw(), &level.statements(&curve.figures))
}

/// At most eleven round numbers of seconds.
fn seconds_ticks(lines: &[Line]) -> Vec<(f64, String)> {
    let end = lines.iter().flat_map(|line| &line.points).map(|(x, _)| *x).fold(0.0, f64::max);
    let step = [1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0, 500.0, 1000.0, 5000.0]
        .into_iter()
        .find(|step| end / step <= 10.0)
        .unwrap_or(20_000.0);
    (0..=(end / step) as u32)
        .map(|tick| f64::from(tick) * step)
        .map(|at| (at, format!("{at}")))
        .collect()
}

fn time_chart(title: &str, level: &Judged) -> String {
    let points = |side: &RunResult| {
        side.intervals.iter().map(|at| (at.second, at.produce_latency_us.p99)).collect()
    };
    let lines = lines(level, points);
    let chart = Chart {
        title,
        x_label: "seconds of measurement, with the rounds in sequence",
        x_ticks: seconds_ticks(&lines),
        lines,
        is_continuous: true,
    };
    notes::below(chart.draw(), &level.statements(&["produce p99"]))
}

/// All figures: of two brokers side by side, or of one alone.
fn ratios(level: &Judged) -> String {
    let [first, second] = level.sides.as_slice() else {
        return parts::facts_table(&level.shown_figures());
    };
    let mut html = format!(
        "<table>\n<caption>All figures: percentiles of all records, and costs as the median of the \
         rounds. The ratio is {1} divided by {0}, with its 95 % interval. The worst case widens \
         that interval by the possible effect of noise on the host.</caption>\n<thead><tr>\
         <th>figure</th><th>{0}</th><th>{1}</th><th>ratio</th><th>worst case</th><th>ahead</th>\
         </tr></thead>\n<tbody>\n",
        escape(&first.target),
        escape(&second.target),
    );
    for ratio in level.shown_ratios() {
        html.push_str(&format!(
            "<tr><td>{}</td><td>{}</td><td>{}</td><td>{}</td><td>{}</td><td>{}</td></tr>\n",
            escape(&ratio.figure),
            ratio.show(ratio.first),
            ratio.show(ratio.second),
            level.ratio_text(&ratio.figure),
            level.worst_case_text(&ratio.figure),
            escape(&level.word(&ratio.figure)),
        ));
    }
    html.push_str("</tbody>\n</table>\n");
    html
}

fn facts(report: &Report) -> String {
    let Report { setup, .. } = report;
    let mut rows = parts::host_facts(&report.host);
    rows.push(("placement".into(), report.placement.sentence.clone()));
    rows.extend_from_slice(setup);
    let side = report.levels.first().and_then(|level| level.sides.first());
    rows.extend(side.into_iter().flat_map(RunResult::settings));
    for (load, level) in report.loads() {
        let name = format!("measured once more, {load}");
        rows.extend(level.repeated.iter().map(|round| (name.clone(), round.clone())));
        let name = format!("warm-up, {load}");
        rows.extend(level.warm_ups.iter().map(|warm_up| (name.clone(), warm_up.sentence())));
        for side in &level.sides {
            let name = format!("{}, {load}", side.target);
            let notes = side.judgement.invalid.iter().chain(&side.judgement.warnings);
            rows.extend(notes.map(|note| (name.clone(), note.to_string())));
        }
    }
    format!(
        "<section>\n<h2 id=\"method\">Method</h2>\n{}{}{}\
         <p>Measured with ringlane-bench {}: <code>{}</code>. The load is in \
         <code>scenario.toml</code> beside this page. The latency logs (<code>.hlog</code>) are \
         HDR interval logs of version 2, in ns.</p>\n</section>\n",
        introduction(report),
        parts::facts_table(&rows),
        parts::findings(&report.host),
        env!("CARGO_PKG_VERSION"),
        escape(&report.command),
    )
}
