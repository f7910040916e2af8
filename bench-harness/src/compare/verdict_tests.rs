//! From made-up rounds to what the page, the summary, the charts and `compare.json` say.

use super::obstacles::Circumstances;
use super::worst_case::Trials;
use super::{
    Judged, Level, Placement, Report, Run, Shape, Shaped, WarmUp, pool, ratios, shapes_table,
    summary,
};
use crate::brokers::HostLoad;
use crate::generator::Drain;
use crate::host::HostFacts;
use crate::page::{page, report_pictures};
use crate::result::{Drained, RunResult};
use crate::validity::Cause;
use crate::validity::tests::{result_of, sound};

/// A trial in which every record takes `ms`.
pub(super) fn run(name: &str, ms: u64) -> Run {
    let mut measured = sound();
    measured.total.produce.reset();
    measured.total.produce.record_n(ms * 1_000_000, 15_000).expect("in range");
    let mut result = RunResult { target: name.into(), ..result_of(&measured) };
    result.server.rss_mib = Some(100.0 * ms as f64);
    (result.server.cpu_us_per_record, result.durability) = (Some(5.0), "disk".into());
    (result, measured)
}

/// `hosts` has the load of the host in the trials of each side.
pub(super) fn judge(runs: &[Vec<Run>; 2], hosts: [HostLoad; 2], given: Circumstances) -> Judged {
    let rounds = runs.each_ref().map(|side| side.iter().map(|run| &run.0).collect());
    let sides: Vec<_> = runs.iter().map(|side| pool(side)).collect();
    let ratios = ratios::ratios(&sides, &rounds);
    let (durability, rate) = (sides[0].durability.clone(), "1000".into());
    let level = Level { durability, rate, is_limit: false, repeated: Vec::new(), sides, ratios };
    let trials = [0, 1].map(|at| Trials::new(&runs[at], &[hosts[at]; 4], Some(1))).into();
    Judged::new(level, &rounds, Circumstances { trials, broker_cpus: Some(1), ..given })
}

/// Four rounds in which `a` takes 1 ms, and `b` so many, by the rules of `--strict`. `change` gets
/// each round of `a`.
fn judged(b_ms: u64, is_warm: bool, change: fn(usize, &mut RunResult)) -> Judged {
    let mut runs = [vec![run("a", 1); 4], vec![run("b", b_ms); 4]];
    runs[0].iter_mut().enumerate().for_each(|(round, run)| change(round, &mut run.0));
    let warm_ups = vec![WarmUp { has_settled: is_warm, ..WarmUp::new("b") }];
    let circumstances = Circumstances { warm_ups, has_fixed_heap: true, ..Default::default() };
    judge(&runs, Default::default(), circumstances)
}

pub(super) fn report(level: Judged) -> Report {
    let mut report = Report {
        brokers: 1,
        rounds: 4,
        placement: Placement::of(&[0, 1]),
        host: HostFacts::default(),
        ..Report::default()
    };
    (report.levels, report.defaults.levels) = (vec![level.clone()], vec![level]);
    report.finish(None);
    report
}

/// Asserts that `cell` is in or below the table that the page and the summary open with, and that
/// `text` is among their verdicts, in `compare.json`, and in the pictures of the produce latency.
pub(super) fn assert_said_everywhere(report: &Report, cell: &str, text: &str) {
    let (page, summary) = (page(report), summary(report));
    for top in [page.split("<figure>").next(), summary.split("\n![]").next()] {
        assert!(top.is_some_and(|top| top.contains(cell)), "not {cell:?} in {top:?}");
    }
    let mut places = vec![
        page.split("<h2>Verdicts").nth(1).expect("verdicts").to_owned(),
        summary.split("## Verdicts").nth(1).expect("verdicts").to_owned(),
        report.to_json()["conclusions"].to_string(),
    ];
    let pictures = report_pictures(report).into_iter().filter(|(name, _)| name.contains("latency"));
    places.extend(pictures.map(|(_, svg)| String::from_utf8(svg).expect("text")));
    assert_eq!(places.len(), 5);
    places.iter().for_each(|place| assert!(place.contains(text), "not {text:?} in {place}"));
}

#[test]
fn a_winner_is_named_with_an_interval() {
    let report = report(judged(2, true, |_, _| {}));
    assert_said_everywhere(&report, "2.00× (2.00–2.00) ahead", "ahead is a, 2.00× (2.00–2.00)");
    let level = &report.to_json()["levels"][0];
    assert!(level["verdicts"][0]["ahead"] == "a" && level["ratios"][0]["low"].is_number());
    assert_eq!(report.levels[0].word("broker memory"), "no conclusion", "the heap is fixed");
}

#[test]
fn a_lead_above_one_favours_the_first_broker_in_every_row() {
    let level = judged(2, true, |_, run| run.rates.acknowledged_per_s /= 2.0);
    assert_eq!(level.lead("acknowledged rate").as_deref(), Some("0.50× (0.50–0.50) behind"));
    let table = report(level).table();
    assert_eq!(table[0], ["load", "a", "b", "a's lead (95 %)"]);
    let lead = "2.00× (2.00–2.00) ahead";
    assert_eq!(table[1], ["1,000/s: produce p50", "1.00 ms", "2.00 ms", lead]);
}

#[test]
fn equal_brokers_have_no_difference() {
    let report = report(judged(1, true, |_, _| {}));
    assert_said_everywhere(&report, "1.00× (1.00–1.00) about equal", "about equal (1.00–1.00)");
    assert_eq!(report.to_json()["levels"][0]["verdicts"][0]["verdict"], "no difference");
}

#[test]
fn a_cold_broker_prevents_a_conclusion() {
    let report = report(judged(3, false, |_, _| {}));
    assert_said_everywhere(
        &report,
        "conclusion at 1,000 records/s: b was not warm",
        "no conclusion, because b was not warm",
    );
    assert_eq!(report.table()[1][3], "3.00× (3.00–3.00) no conclusion");
    assert!(!page(&report).contains("ahead is"));
}

#[test]
fn an_invalid_trial_is_marked_and_a_pausing_host_is_reported_once() {
    let report = report(judged(3, true, |_, run| {
        run.valid = false;
        run.judgement.reject(Cause::GeneratorLate, "the generator was behind its schedule");
    }));
    assert_said_everywhere(&report, "1.00 ms (invalid)", "a had an invalid trial (disturbed)");
    assert!(!report.trusted);
    let summary = summary(&report);
    assert_eq!(summary.matches("host disturbed 1 of 2 results").count(), 1, "{summary}");
    assert!(!summary.contains("behind its schedule"), "{summary}");
}

#[test]
fn each_obstacle_is_named() {
    let said = |change| judged(3, true, change).statements(&["produce p99"]).concat();
    let falling = said(|round, run| run.server.cpu_us_per_record = Some(9.0 - round as f64));
    assert!(falling.ends_with("a was still warming up in the rounds"), "{falling}");
    let behind = said(|_, run| run.judgement.warn(Cause::ReadersBehind, "behind"));
    assert!(behind.ends_with("the readers of a fell behind"), "{behind}");
    let busy = said(|_, run| run.server.cpu_cores = Some(0.86));
    assert!(busy.ends_with("a used 86 % of its CPUs"), "{busy}");
    let limited = said(|_, run| {
        run.rates.acknowledged_per_s = 500.0;
        run.judgement.warn(Cause::GeneratorSaturated, "saturated");
    });
    assert!(limited.ends_with("the load generator limited a"), "{limited}");
}

#[test]
fn a_native_broker_does_not_warm_up_when_the_host_gets_faster() {
    let round = |cost| {
        let mut result = RunResult { target: "a".into(), ..result_of(&sound()) };
        result.server.cpu_us_per_record = Some(cost);
        result
    };
    let rounds = [9.0, 8.0, 7.0, 6.0].map(round);
    let found = |native| {
        let circumstances = Circumstances { native, ..Circumstances::default() };
        let (figure, all) = (("broker CPU", "us/record"), [rounds.iter().collect()]);
        super::obstacles::find(figure, &rounds[..1], &all, &circumstances).len()
    };
    assert_eq!((found(Vec::new()), found(vec!["a".into()])), (1, 0));
}

#[test]
fn a_backlog_has_rows_for_the_producer_and_for_its_own_rate() {
    let side = |name, seconds| {
        let (mut run, took) = (run(name, 2), std::time::Duration::from_secs(seconds));
        run.1.history = Drain { records: 8000, took, ..Drain::default() };
        run.0.history = Drained::over(&[&run.1.history]);
        vec![run; 4]
    };
    let level = judge(&[side("a", 1), side("b", 4)], Default::default(), Circumstances::default());
    let (title, level) = ("a load".into(), Some(level));
    let rows = shapes_table(&[Shaped { shape: Shape::Backlog, title, level, skipped: None }]);
    let cells: Vec<_> = rows[3..].iter().map(|row| row[..3].join("|")).collect();
    assert_eq!(cells, ["its backlog is read at|a|8,000", "|b|2,000"]);
    assert!(rows[1][4].ends_with("ms"), "the p99 of the producer: {rows:?}");
}
