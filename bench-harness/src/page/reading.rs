//! Rates over time: how fast records were acknowledged and read, and the readers' backlog.

use super::chart::{Chart, Line};
use super::{notes, seconds_ticks};
use crate::percentiles::interval_length;
use crate::result::{RunResult, Second};
use crate::terminal::thousands;

/// Three charts with a line for each of `results`.
pub(super) fn charts(results: &[RunResult]) -> String {
    let invalid: Vec<String> = results.iter().filter_map(RunResult::invalid_note).collect();
    let draw = |title, points: fn(&RunResult) -> Vec<(f64, f64)>| {
        let line = |side: &RunResult| Line { name: side.target.clone(), points: points(side) };
        let lines: Vec<Line> = results.iter().map(line).collect();
        let (x_label, x_ticks) = ("seconds of measured time", seconds_ticks(&lines));
        let chart = Chart { title, x_label, x_ticks, lines, is_continuous: true };
        notes::below(chart.draw_in(step_name), &invalid)
    };
    draw("Produce rate: acknowledged records a second", |it| rate(it, |at| at.acknowledged as f64))
        + &draw("Consume rate: records a second for each reader", consume_rate)
        + &draw("Backlog: unread records, counted from the start of each round", backlog)
}

/// The axis is logarithmic, so its lowest step also stands for none.
fn step_name(count: f64) -> String {
    if count <= 1.0 { "0 or 1".to_owned() } else { thousands(count) }
}

/// How often every record is read.
fn readers(result: &RunResult) -> f64 {
    let count = |key: &str| result.scenario[key].as_f64().unwrap_or(0.0);
    (count("readers") + count("groups")).max(1.0)
}

fn consume_rate(result: &RunResult) -> Vec<(f64, f64)> {
    rate(result, |at| at.consumed as f64 / readers(result))
}

fn rate(result: &RunResult, records: impl Fn(&Second) -> f64) -> Vec<(f64, f64)> {
    let starts = std::iter::once(0.0).chain(result.intervals.iter().map(|at| at.second));
    let point = |(start, at): (f64, &Second)| {
        (at.second, (records(at) / (at.second - start).max(1e-3)).max(1.0))
    };
    starts.zip(&result.intervals).map(point).collect()
}

fn backlog(result: &RunResult) -> Vec<(f64, f64)> {
    let duration = result.duration();
    let per_round = duration.div_duration_f64(interval_length(duration)).ceil() as usize;
    let mut points = Vec::new();
    for round in result.intervals.chunks(per_round.max(1)) {
        let mut unread = 0.0;
        for at in round {
            unread += at.acknowledged as f64 - at.consumed as f64 / readers(result);
            points.push((at.second, unread.max(1.0)));
        }
    }
    points
}

#[test]
fn the_backlog_starts_again_with_each_round() {
    use crate::generator::Interval;
    use crate::validity::tests::{result_of, sound};

    let mut measured = sound();
    measured.intervals.push(Interval::empty());
    let mut result = result_of(&measured);
    (result.scenario["duration"], result.scenario["readers"]) = ("2s".into(), 2.into());
    let base = Second { acknowledged: 100, consumed: 120, ..result.intervals[0] };
    result.intervals = [1.0, 2.0, 3.0].map(|second| Second { second, ..base }).into();
    assert_eq!(backlog(&result), [(1.0, 40.0), (2.0, 80.0), (3.0, 40.0)]);
    assert_eq!(consume_rate(&result)[2], (3.0, 60.0));
}
