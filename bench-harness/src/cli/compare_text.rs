//! A comparison in the terminal. The table comes last, where it stays on the screen.

use crate::compare::{End, Judged, Report, Shaped, shapes_table, terms};
use crate::report::Colors;
use crate::terminal::{columns, thousands};

/// One screen: the table, and what qualifies it.
pub(super) fn text(report: &Report, colors: Colors) -> String {
    let mut text = report.promises().map_or_else(String::new, |promises| format!("{promises}\n"));
    text.extend(terms(report).into_iter().map(|line| line + "\n"));
    text += "\n";
    text += &aligned(&report.table());
    let loads = report.loads();
    for level in report.essential().filter(|level| !level.is_trusted()) {
        let title = loads.iter().find(|(_, known)| std::ptr::eq(*known, level));
        let title = title.map_or_else(|| level.load(), |(title, _)| title.clone());
        text.extend(problems(&title, level, colors).map(|line| line + "\n"));
    }
    text.extend(report.table_notes().iter().map(|note| colors.yellow(note) + "\n"));
    text + "\n"
}

/// Returns a header and its rows in columns, or nothing if a comparison ended before any result.
fn aligned(rows: &[Vec<String>]) -> String {
    if rows.len() > 1 { columns(rows, 1..3) } else { String::new() }
}

/// What `--verbose` prints before that.
pub(super) fn details(report: &Report, colors: Colors) -> String {
    let conclusions = report.conclusions().into_iter().map(|sentence| format!("\n{sentence}"));
    let parts = [
        table(report, colors),
        usage(report),
        format!("\n{}", columns(report.request_table(), 2..)),
        shapes(&report.defaults.shapes),
        conclusions.collect(),
    ];
    parts.concat() + "\n\n"
}

/// The first reason for which each side of `level` is invalid.
fn problems(title: &str, level: &Judged, colors: Colors) -> impl Iterator<Item = String> {
    level.sides.iter().filter_map(move |side| {
        let (target, problem) = (&side.target, side.own_problems().next()?);
        Some(colors.red(&format!("INVALID: {target}: {problem} ({title})")))
    })
}

fn usage(report: &Report) -> String {
    let lines = |notes: Vec<String>| String::from_iter(notes.into_iter().map(|note| note + "\n"));
    let (usage, routes) =
        (columns(report.usage_table(), 2..7), columns(report.route_table(), 3..6));
    format!("\n{usage}{}\n{routes}{}", lines(report.usage_notes()), lines(report.route_notes()))
}

fn shapes(shapes: &[Shaped]) -> String {
    if shapes.is_empty() {
        return String::new();
    }
    let notes: String = shapes.iter().flat_map(Shaped::notes).map(|note| note + "\n").collect();
    format!("\n{}{notes}", columns(shapes_table(shapes), 2..))
}

/// The ratios as text.
fn table(report: &Report, colors: Colors) -> String {
    let mut text = format!("{}\n{}\n", report.host.sentence(), report.placement.sentence);
    if let Some(tuning) = &report.host.tuning {
        text.push_str(&format!("{}\n", tuning.sentence()));
    }
    for warm_up in &report.warm_ups {
        text.push_str(&format!("{}\n", warm_up.sentence()));
    }
    for level in &report.levels {
        text.push_str(&figures(level, level.rounds.max(report.rounds)));
        text.push_str(&remarks(level, colors));
    }
    for End { durability, sentence } in &report.ends {
        let levels = report.levels.iter().filter(|level| level.durability == *durability);
        let lines: Vec<String> = levels.map(|level| level.in_a_line()).collect();
        text.push_str(&format!("\ndurability {durability}\n{}\n{sentence}\n", lines.join("\n")));
    }
    text
}

fn figures(level: &Judged, rounds: usize) -> String {
    let samples = level.sides.first().map_or(0, |side| side.records.acknowledged);
    let title = format!(
        "\ndurability {}, {} records/s, {rounds} rounds, {} records each\n",
        level.durability_text(),
        level.rate,
        thousands(samples as f64),
    );
    let mut rows = Vec::new();
    let mut row = |cells: [&str; 5]| rows.push(cells.map(str::to_owned));
    match level.sides.as_slice() {
        [first, second] => {
            row(["", &first.target, &second.target, "ratio (95 % interval)", "ahead"])
        }
        sides => sides.iter().for_each(|side| row(["", &side.target, "", "", ""])),
    }
    for (figure, value) in level.shown_figures() {
        row([&figure, &value, "", "", ""]);
    }
    for ratio in level.shown_ratios() {
        let (figure, values) =
            (&ratio.figure, [ratio.first, ratio.second].map(|of| ratio.show(of)));
        row([figure, &values[0], &values[1], &level.ratio_text(figure), &level.word(figure)]);
    }
    title + &columns(rows, 1..3)
}

fn remarks(level: &Judged, colors: Colors) -> String {
    let mut lines = level.statements(level.main_figures());
    lines.extend(level.repeated.iter().map(|round| format!("measured once more: {round}")));
    for side in &level.sides {
        let (target, tail) = (&side.target, side.machine_sentence());
        let tail = tail.filter(|_| !side.is_disturbed());
        lines.extend(tail.map(|sentence| colors.yellow(&format!("note: {target}: {sentence}"))));
        lines.extend(side.own_problems().map(|sentence| match level.is_limit {
            true => format!("{target}{}: {sentence}", side.mark()),
            false => colors.red(&format!("INVALID: {target}: {sentence}")),
        }));
    }
    lines.into_iter().map(|line| line + "\n").collect()
}

#[test]
fn a_table_without_results_has_no_header() {
    let rows = [["load", "broker"], ["steady", "kafka"]].map(|row| row.map(String::from).to_vec());
    assert_eq!(aligned(&rows), "load    broker\nsteady   kafka\n");
    assert_eq!(aligned(&rows[..1]), "");
}
