//! A comparison in the terminal. The table comes last, where it stays on the screen.

use crate::compare::{End, Judged, Level, Report, Shaped, shapes_table};
use crate::report::Colors;
use crate::terminal::thousands;

/// One screen: the table, and what qualifies it.
pub(super) fn text(report: &Report, colors: Colors) -> String {
    let rows = report.table();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let mut text = report.promises().map_or_else(String::new, |promises| format!("{promises}\n\n"));
    for row in &rows {
        let cell = |(column, cell): (usize, &String)| match (column, width(column).unwrap_or(0)) {
            (0, width) => format!("{cell:<width$}"),
            (3, _) => cell.clone(),
            (_, width) => format!("{cell:>width$}"),
        };
        text += &(row.iter().enumerate().map(cell).collect::<Vec<_>>().join("  ") + "\n");
    }
    for level in report.levels.iter().filter(|level| !level.is_trusted()) {
        text.extend(problems(level, colors).map(|line| line + "\n"));
    }
    text.extend(report.table_notes().iter().map(|note| colors.yellow(note) + "\n"));
    text + "\n"
}

/// What `--verbose` prints before that.
pub(super) fn details(report: &Report, colors: Colors) -> String {
    let conclusions = report.conclusions().into_iter().map(|sentence| format!("\n{sentence}"));
    let parts = [
        table(report, colors),
        usage(report),
        shapes(&report.defaults.shapes),
        conclusions.collect(),
    ];
    parts.concat() + "\n\n"
}

/// The first reason for which each side of `level` is invalid.
fn problems(level: &Judged, colors: Colors) -> impl Iterator<Item = String> {
    level.sides.iter().filter_map(move |side| {
        let (target, problem) = (&side.target, side.own_problems().next()?);
        Some(colors.red(&format!("INVALID: {target}: {problem}")))
    })
}

fn usage(report: &Report) -> String {
    let line = |[load, broker, rate, cpu, drive, network, generator, bottleneck]: [String; 8]| {
        let shares = format!("{cpu:>12}{drive:>7}{network:>11}{generator:>11}");
        format!("  {load:<45}{broker:<34}{rate:>8}{shares}  {bottleneck}\n")
    };
    let notes = report.usage_notes().into_iter().map(|note| note + "\n");
    "\n".to_owned() + &report.usage_table().into_iter().map(line).chain(notes).collect::<String>()
}

fn shapes(shapes: &[Shaped]) -> String {
    if shapes.is_empty() {
        return String::new();
    }
    let line = |[load, broker, rate, p50, p99, max, cpu]: [String; 7]| {
        format!("  {load:<45}{broker:<34}{rate:>10}{p50:>9}{p99:>9}{max:>9}{cpu:>14}\n")
    };
    let notes = shapes.iter().flat_map(Shaped::notes).map(|note| note + "\n");
    "\n".to_owned() + &shapes_table(shapes).into_iter().map(line).chain(notes).collect::<String>()
}

/// The ratios as text.
fn table(report: &Report, colors: Colors) -> String {
    let comparison = &report.comparison;
    let mut text = format!("{}\n{}\n", comparison.host.sentence(), comparison.placement.sentence);
    if let Some(tuning) = &comparison.host.tuning {
        text.push_str(&format!("{}\n", tuning.sentence()));
    }
    for warm_up in &comparison.warm_ups {
        text.push_str(&format!("{}\n", warm_up.sentence()));
    }
    for level in &report.levels {
        text.push_str(&figures(level, level.rounds.max(comparison.rounds)));
        text.push_str(&remarks(level, colors));
    }
    for End { durability, sentence } in &comparison.ends {
        let levels = comparison.levels.iter().filter(|level| level.durability == *durability);
        let lines: Vec<String> = levels.map(Level::in_a_line).collect();
        text.push_str(&format!("\ndurability {durability}\n{}\n{sentence}\n", lines.join("\n")));
    }
    text
}

fn figures(level: &Judged, rounds: usize) -> String {
    let samples = level.sides.first().map_or(0, |side| side.records.acknowledged);
    let mut text = format!(
        "\ndurability {}, {} records/s, {rounds} rounds, {} records each\n",
        level.durability_text(),
        level.rate,
        thousands(samples as f64),
    );
    let mut row = |cells: [&str; 5]| {
        let [figure, first, second, ratio, ahead] = cells;
        let line = format!("  {figure:<20}{first:>20}{second:>20}   {ratio:<24}{ahead}");
        text.push_str(line.trim_end());
        text.push('\n');
    };
    match level.sides.as_slice() {
        [first, second] => {
            row(["", &first.target, &second.target, "ratio (95 % interval)", "ahead"])
        }
        sides => sides.iter().for_each(|side| row(["", &side.target, "", "", ""])),
    }
    for (figure, value) in level.figures_alone() {
        row([&figure, &value, "", "", ""]);
    }
    for ratio in &level.ratios {
        let (figure, values) =
            (&ratio.figure, [ratio.first, ratio.second].map(|of| ratio.show(of)));
        row([figure, &values[0], &values[1], &level.ratio_text(figure), &level.word(figure)]);
    }
    text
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
