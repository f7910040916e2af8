//! A comparison in the terminal. The table comes last, where it stays on the screen.

use crate::compare::{End, Judged, Report, Shaped, shapes_table, terms};
use crate::report::Colors;
use crate::terminal::thousands;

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
    if rows.len() <= 1 {
        return String::new();
    }
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let cell = |(column, cell): (usize, &String)| match (column, width(column).unwrap_or(0)) {
        (0, width) => format!("{cell:<width$}"),
        (3, _) => cell.clone(),
        (_, width) => format!("{cell:>width$}"),
    };
    let line = |row: &Vec<String>| Vec::from_iter(row.iter().enumerate().map(cell)).join("  ");
    rows.iter().map(|row| line(row) + "\n").collect()
}

/// What `--verbose` prints before that.
pub(super) fn details(report: &Report, colors: Colors) -> String {
    let conclusions = report.conclusions().into_iter().map(|sentence| format!("\n{sentence}"));
    let parts = [
        table(report, colors),
        usage(report),
        format!("\n{}", shape_lines(report.request_table())),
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

/// The least widths of the columns that name the load and the broker.
const LOAD_WIDTH_MIN: usize = 45;
const BROKER_WIDTH_MIN: usize = 34;

/// The spaces after the longest cell of such a column.
const GAP: usize = 2;

/// The widths of the first two columns, which name the load and the broker, with their gaps.
fn name_widths<const N: usize>(rows: &[[String; N]]) -> (usize, usize) {
    let width = |column: usize, least: usize| {
        rows.iter().map(|row| row[column].chars().count() + GAP).fold(least, usize::max)
    };
    (width(0, LOAD_WIDTH_MIN), width(1, BROKER_WIDTH_MIN))
}

fn usage(report: &Report) -> String {
    let notes: String = report.usage_notes().into_iter().map(|note| note + "\n").collect();
    format!("\n{}{notes}", usage_lines(report.usage_table()))
}

fn usage_lines(rows: Vec<[String; 8]>) -> String {
    let (load_width, broker_width) = name_widths(&rows);
    let line = |[load, broker, rate, cpu, drive, network, generator, bottleneck]: [String; 8]| {
        let shares = format!("{cpu:>12}{drive:>7}{network:>11}{generator:>11}");
        format!("  {load:<load_width$}{broker:<broker_width$}{rate:>8}{shares}  {bottleneck}\n")
    };
    rows.into_iter().map(line).collect()
}

fn shapes(shapes: &[Shaped]) -> String {
    if shapes.is_empty() {
        return String::new();
    }
    let notes: String = shapes.iter().flat_map(Shaped::notes).map(|note| note + "\n").collect();
    format!("\n{}{notes}", shape_lines(shapes_table(shapes)))
}

fn shape_lines(rows: Vec<[String; 7]>) -> String {
    let (load_width, broker_width) = name_widths(&rows);
    let line = |[load, broker, rate, p50, p99, max, cpu]: [String; 7]| {
        let figures = format!("{rate:>10}{p50:>11}{p99:>9}{max:>9}{cpu:>14}");
        format!("  {load:<load_width$}{broker:<broker_width$}{figures}\n")
    };
    rows.into_iter().map(line).collect()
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
    for (figure, value) in level.shown_figures() {
        row([&figure, &value, "", "", ""]);
    }
    for ratio in level.shown_ratios() {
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

#[cfg(test)]
mod tests {
    use super::*;

    /// A header, and a row with these names.
    fn rows<const N: usize>(load: &str, broker: &str) -> Vec<[String; N]> {
        let row = |names: [&str; 2]| -> [String; N] {
            std::array::from_fn(|column| names.get(column).copied().unwrap_or("1").to_owned())
        };
        vec![row(["load", "broker"]), row([load, broker])]
    }

    #[test]
    fn a_long_title_keeps_a_gap_and_the_columns_stay_aligned() {
        let broker = "a broker with a very long name (did not hold)";
        for length in [43, 44, 45, 46, 120] {
            let title = "µ".repeat(length);
            for text in [usage_lines(rows(&title, broker)), shape_lines(rows(&title, broker))] {
                assert!(text.contains(&format!("{title}  {broker}  ")), "{text}");
                let widths: Vec<usize> = text.lines().map(|line| line.chars().count()).collect();
                assert_eq!(widths[0], widths[1], "{text}");
            }
        }
    }

    #[test]
    fn a_table_without_results_has_no_header() {
        let rows = Vec::from_iter(rows::<2>("steady", "kafka").into_iter().map(Vec::from));
        assert_eq!(aligned(&rows), "load    broker\nsteady   kafka\n");
        assert_eq!(aligned(&rows[..1]), "");
    }

    #[test]
    fn short_names_get_the_least_widths() {
        let short: Vec<[String; 7]> = rows("steady", "kafka");
        assert_eq!(name_widths(&short), (LOAD_WIDTH_MIN, BROKER_WIDTH_MIN));
    }
}
