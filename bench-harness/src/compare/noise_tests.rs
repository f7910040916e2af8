//! Verdicts on made-up rounds of a noisy host, without `--strict`.

use super::obstacles::Circumstances;
use super::verdict_tests::{assert_said_everywhere, judge, report, run};
use super::{Judged, Limit, Run, Shape, Shaped, WarmUp};
use crate::brokers::HostLoad;
use crate::page::page;
use crate::result::RunResult;
use crate::validity::tests::result_of;

const RATE: &str = "acknowledged rate";
const LEADS: &str = "a, worst case too";

fn weighing() -> Circumstances {
    Circumstances { weighs_noise: true, ..Circumstances::default() }
}

/// Four rounds in which `a` takes 1 ms, and `b` so many. `change` gets each round of `b`.
fn rounds(b_ms: u64, change: impl Fn(usize, &mut Run)) -> [Vec<Run>; 2] {
    let mut runs = [vec![run("a", 1); 4], vec![run("b", b_ms); 4]];
    runs[1].iter_mut().enumerate().for_each(|(round, run)| change(round, run));
    runs
}

fn judged(b_ms: u64, change: impl Fn(usize, &mut Run)) -> Judged {
    judge(&rounds(b_ms, change), Default::default(), weighing())
}

/// Derives the result from what was measured again.
fn refresh((result, measured): &mut Run) {
    let RunResult { target, server, durability, .. } = result.clone();
    *result = RunResult { target, server, durability, ..result_of(measured) };
}

/// The generator sends 2 % of the records 20 ms late.
fn delay(_: usize, run: &mut Run) {
    let total = &mut run.1.total;
    total.lag.record_n(20_000_000, 300).expect("in range");
    total.produce.record_n(20_000_000 + total.produce.min(), 300).expect("in range");
    refresh(run);
}

#[test]
fn a_lead_that_survives_the_noise_is_marked_and_trusted_but_not_valid() {
    let report = report(judged(3, delay));
    let statement = "ahead is a, 3.00× (3.00–3.00), 3.00× in the worst case, noisy host";
    assert_said_everywhere(&report, "3.00× (3.00–3.00) ahead, worst case too", statement);
    assert_said_everywhere(&report, "2.0 % of late records", "host disturbed trials of b");
    let json = report.to_json();
    assert!(json["trusted"] == true && json["valid"] == false);
    assert_eq!(json["levels"][0]["sides"][1]["valid"], false);
    assert!(!page(&report).contains("These results are invalid"));
}

#[test]
fn a_tail_that_the_generator_caused_is_no_lead() {
    let level = judged(1, delay);
    assert_eq!(level.lead("produce p99").as_deref(), Some("21.0× (21.0–21.0) no conclusion"));
    let reason = level.obstacle("produce p99").map(String::as_str);
    assert_eq!(reason, Some("the trials of b were the noisier ones"));
    for figure in ["produce p50", "broker CPU"] {
        assert_eq!(level.word(figure), "about equal, noisy host");
    }
}

#[test]
fn lost_time_is_credited_to_the_slower_broker_only() {
    let quiet = HostLoad::default();
    let stolen = HostLoad { steal_share: Some(0.2), ..quiet };
    for noisy in [stolen, HostLoad { other_cores: Some(0.2), ..quiet }] {
        let word = |rate, hosts| {
            let runs = rounds(1, |_, run| run.0.rates.acknowledged_per_s = rate);
            judge(&runs, hosts, weighing()).word(RATE)
        };
        assert_eq!(word(800.0, [quiet, quiet]), "a, worst case too");
        assert_eq!(word(800.0, [quiet, noisy]), "no conclusion");
        assert_eq!(word(800.0, [noisy, quiet]), "a, worst case too");
        assert_eq!(word(700.0, [quiet, noisy]), "a, worst case too");
        assert_eq!(word(1_250.0, [noisy, quiet]), "no conclusion");
        assert_eq!(word(1_020.0, [quiet, noisy]), "no conclusion", "it may hide a lead");
    }
}

#[test]
fn noise_that_hits_both_brokers_alike_only_costs_the_second_grade() {
    let noisy = HostLoad { other_cores: Some(0.1), ..HostLoad::default() };
    let runs = rounds(1, |_, run| run.0.rates.acknowledged_per_s = 1_075.0);
    let report = report(judge(&runs, [noisy; 2], weighing()));
    assert_eq!(
        report.levels[0].lead(RATE).as_deref(),
        Some("0.93× (0.93–0.93) behind, noisy host")
    );
    let json = report.to_json();
    let mut verdicts = json["levels"][0]["verdicts"].as_array().into_iter().flatten();
    let rate = verdicts.find(|verdict| verdict["figure"] == RATE).expect("a verdict");
    assert!(rate["ahead"] == "b" && rate["holds_in_worst_case"] == false, "{rate}");
}

#[test]
fn the_idle_broker_excuses_no_loss() {
    let runs = rounds(1, |_, run| run.0.rates.acknowledged_per_s = 1_075.0);
    let word = |idle_broker_cores| {
        let busy = HostLoad { other_cores: Some(0.08), idle_broker_cores, ..HostLoad::default() };
        judge(&runs, [busy, HostLoad::default()], weighing()).word(RATE)
    };
    assert_eq!([None, Some(0.08)].map(word), ["no conclusion", "b, noisy host"]);
}

#[test]
fn a_cost_that_the_noise_can_have_lowered_lacks_the_second_grade() {
    let runs = rounds(1, |_, run| run.0.server.cpu_us_per_record = Some(4.0));
    let word = |other_cores| {
        let hosts = [HostLoad::default(), HostLoad { other_cores, ..HostLoad::default() }];
        judge(&runs, hosts, weighing()).word("broker CPU")
    };
    assert_eq!(
        [None, Some(0.2), Some(5.0)].map(word),
        ["b, worst case too", "b, noisy host", "b, noisy host"]
    );
}

#[test]
fn a_broker_that_is_warming_up_is_credited_with_its_best_round() {
    let level = |costs: [f64; 4]| {
        let mut runs = rounds(1, |round, run| run.0.server.cpu_us_per_record = Some(costs[round]));
        for (run, cost) in runs[0].iter_mut().zip([8.0, 7.0, 6.0, 5.0]) {
            run.0.server.cpu_us_per_record = Some(cost);
        }
        judge(&runs, Default::default(), Circumstances { native: vec!["a".into()], ..weighing() })
    };
    let close = level([12.0, 10.5, 9.0, 7.5]).lead("broker CPU");
    assert_eq!(close.as_deref(), Some("1.50× (1.50–1.50) no conclusion"));
    let clear = level([24.0, 21.0, 18.0, 15.0]);
    assert_eq!(clear.word("broker CPU"), "a, worst case too");
    assert_eq!(clear.word("produce p50"), "no conclusion", "it may overtake");
    let credit = "was still warming up, and is credited with its best round";
    assert_said_everywhere(&report(clear), credit, credit);
}

#[test]
fn a_handicap_without_a_bound_allows_only_the_lead_of_that_broker() {
    let cold = |name: &str, is_cold| {
        let warm_ups = vec![WarmUp::new(name)];
        let circumstances = Circumstances { warm_ups, is_cold: [is_cold; 2], ..weighing() };
        judge(&rounds(3, |_, _| {}), Default::default(), circumstances).word("produce p50")
    };
    assert_eq!(
        [cold("b", true), cold("b", false), cold("a", true)],
        ["no conclusion", LEADS, LEADS]
    );
    let saturated = judged(3, |_, run| run.0.server.cpu_cores = Some(0.9));
    assert_eq!(saturated.word("produce p50"), "no conclusion");
    let limited = |rate| {
        let level = judged(1, |_, run| {
            run.0.rates.acknowledged_per_s = rate;
            run.0.judgement.warn(crate::validity::Cause::GeneratorSaturated, "saturated");
        });
        level.word(RATE)
    };
    assert_eq!(
        [500.0, 1_030.0, 2_000.0].map(limited),
        ["no conclusion", "no conclusion", "b, worst case too"]
    );
}

#[test]
fn native_code_without_a_warm_up_is_not_called_cold() {
    let warm_ups = vec![WarmUp::new("a"), WarmUp::new("b")];
    let given = Circumstances { warm_ups, native: vec!["a".into()], ..weighing() };
    let mut report = report(judge(&rounds(3, |_, _| {}), Default::default(), given));
    report.defaults.limits = Vec::from(["a", "b"].map(|name| Limit {
        target: name.into(),
        sustained_per_s: Some(1_000.0),
        failed_per_s: None,
        is_lower_bound: true,
        sentence: String::new(),
        noise: None,
    }));
    let said = report.conclusions().concat();
    assert!(said.contains("b was not warm") && !said.contains("a was not warm"), "{said}");
}

#[test]
fn a_stall_is_not_excused_by_other_processes_that_ran_for_less_time_or_beside_both() {
    let runs = rounds(1, |_, run| {
        run.1.total.produce.record_n(150_000_000, 30).expect("in range");
        refresh(run);
    });
    let word = |cores: [f64; 2]| {
        let hosts = cores.map(|cores| HostLoad { other_cores: Some(cores), ..HostLoad::default() });
        judge(&runs, hosts, weighing()).word("produce p99.9")
    };
    assert_eq!([[0.0, 0.005], [0.012, 0.012]].map(word), [LEADS; 2]);
    assert_eq!([[0.0, 0.012], [0.02, 0.02]].map(word), ["no conclusion", "a"]);
}

#[test]
fn a_wrong_record_or_a_load_that_was_not_held_voids_every_row() {
    let faults: [fn(&mut Run); 4] = [
        |run| run.1.faults.lost = 1,
        |run| run.1.faults.duplicated = 1,
        |run| run.1.counts.corrupted = 1,
        |run| run.1.snapshots[1].counts.acknowledged.all = 10_000,
    ];
    for fault in faults {
        let report = report(judged(3, |round, run| {
            if round == 2 {
                fault(run);
            }
            delay(round, run);
        }));
        assert!(!report.trusted);
        assert!(report.table()[1..].iter().all(|row| row[3].ends_with(") no conclusion")));
    }
}

#[test]
fn too_few_samples_void_only_the_percentiles_that_need_more() {
    let level = judged(3, |_, run| {
        run.1.total.produce.reset();
        run.1.total.produce.record_n(3_000_000, 11_000).expect("in range");
        refresh(run);
    });
    assert_eq!(["produce p99", "produce p99.9"].map(|it| level.word(it)), [LEADS, "no conclusion"]);
    let report = report(level);
    assert_eq!(report.table()[3], ["1,000/s: produce p99.9", "–", "–", "too few samples"]);
    assert!(!page(&report).contains("<td>produce p99.9</td>"));
}

#[test]
fn disturbed_figures_without_verdicts_are_not_trusted() {
    let two_rounds = rounds(3, delay).map(|side| side[..2].to_vec());
    assert!(!report(judge(&two_rounds, Default::default(), weighing())).trusted);
}

#[test]
fn the_table_has_both_brokers_at_each_durability() {
    let in_page_cache = |_, run: &mut Run| run.0.durability = "page-cache".into();
    let mut both = rounds(2, in_page_cache);
    both[0].iter_mut().for_each(|run| in_page_cache(0, run));
    let mut report = report(judged(2, in_page_cache));
    report.levels = vec![judge(&both, Default::default(), weighing()), judged(3, |_, _| {})];
    let table = report.table();
    let lead = |label: &str| table.iter().find(|row| row[0] == label).map(|row| &row[3][..4]);
    assert_eq!(lead("1,000/s, both in the page cache: produce p50"), Some("2.00"));
    assert_eq!(lead("1,000/s, both on disk: produce p99"), Some("3.00"));
    assert_eq!(lead("1,000/s: broker CPU"), Some("1.00"));
}

#[test]
fn the_table_has_end_to_end_rows_and_names_what_was_not_measured() {
    let mut report = report(judged(3, |_, _| {}));
    let (title, skipped) = ("a broker is killed".to_owned(), Some("it needs three".to_owned()));
    report.defaults.shapes.push(Shaped { shape: Shape::KilledBroker, title, level: None, skipped });
    let table = report.table();
    assert!(table.iter().any(|row| row[0] == "1,000/s: end to end p99"));
    assert_eq!(table[table.len() - 1], ["a broker is killed", "–", "–", "not measured"]);
    assert_eq!(report.table_notes()[0], "a broker is killed: not measured; it needs three");
}
