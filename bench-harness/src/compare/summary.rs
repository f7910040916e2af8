//! A comparison as Markdown: for a README, an issue, a mail.

use std::fmt::Write;

use super::{Judged, Level, Report, Shaped, ratios, shapes_table, terms};
use crate::page::date;
use crate::result::RunResult;
use crate::terminal::thousands;
use crate::units::Rate;

/// The figures that a reader of many rates is told at each of them.
const LADDER: [&str; 5] =
    ["produce p50", "produce p99", "produce p99.9", "end to end p99", "broker CPU"];

/// The text, led by the brokers' defaults.
pub(crate) fn summary(report: &Report) -> String {
    let Report { defaults, setup, .. } = report;
    let Some(side) = report.essential().next().and_then(|level| level.sides.first()) else {
        return "Nothing was measured.\n".into();
    };
    let mut text = format!("# {}\n", report.targets().join(" beside "));
    if let Some(stopped) = &report.stopped {
        let _ = write!(text, "\n**It ended early**: {stopped}.\n");
    }
    if report.is_running {
        text.push_str("\n**The comparison had not ended when this was written.**\n");
    }
    headline(report, &mut text);
    let conclusions = report.conclusions();
    if !conclusions.is_empty() {
        text.push_str("\n## Verdicts\n\n");
    }
    text.extend(conclusions.iter().map(|sentence| format!("- {}.\n", capitalized(sentence))));
    shapes(&defaults.shapes, &mut text);
    for levels in report.levels.chunk_by(|one, other| one.durability == other.durability) {
        let names: Vec<&str> = levels[0].sides.iter().map(|side| side.target.as_str()).collect();
        let durability = &levels[0].durability;
        let heading = levels[0].durability_text();
        let _ = write!(text, "\n## Durability {heading}\n\n![]({}.svg)\n\n", picture(durability));
        match levels {
            [level] => whole(level, &names, &mut text),
            _ => ladder(levels, &names, &mut text),
        }
        for level in levels {
            for statement in level.statements(level.main_figures()) {
                let _ = writeln!(text, "\n{}, {statement}.", capitalized(&level.load()));
            }
        }
        for end in report.ends.iter().filter(|end| end.durability == *durability) {
            let _ = write!(text, "\n{}.\n", capitalized(&end.sentence));
        }
        for level in levels {
            for round in &level.repeated {
                let _ = write!(text, "\nRepeated at {} records/s: {round}.\n", rate(level));
            }
        }
        problems(levels, &mut text);
    }
    section("Bottlenecks", &report.usage_table(), &report.usage_notes(), &mut text);
    section("Routes to the drive", &report.route_table(), &report.route_notes(), &mut text);
    section("Requests and JVMs", &report.request_table(), &report.request_notes(), &mut text);
    if let noise @ [_, _, ..] = report.noise_table().as_slice() {
        section("Noise", noise, &report.noise_notes(), &mut text);
    }
    method(report, side, &mut text);
    if !setup.is_empty() {
        text.push('\n');
    }
    text.extend(setup.iter().map(|(name, value)| format!("- {name}: {value}\n")));
    text
}

fn headline(report: &Report, text: &mut String) {
    if !report.pictured().is_empty() {
        text.push_str("\n![](latency.svg)\n");
    }
    text.extend(report.promises().map(|promises| format!("\n{}.\n", capitalized(&promises))));
    text.extend(terms(report).iter().map(|line| format!("\n{}.\n", capitalized(line))));
    text.push('\n');
    table(&report.table(), text);
    let paragraph = |note: String| format!("\n{}.\n", capitalized(&note));
    text.extend(report.table_notes().into_iter().map(paragraph));
    if report.defaults.common().is_some() {
        text.push_str("\n![](defaults-latency.svg)\n");
        text.extend(report.defaults.notes().into_iter().map(paragraph));
    }
}

/// A table with its header first.
fn table(rows: &[impl AsRef<[String]>], text: &mut String) {
    for (number, row) in rows.iter().map(AsRef::as_ref).enumerate() {
        let _ = writeln!(text, "| {} |", row.join(" | "));
        if number == 0 {
            let _ = writeln!(text, "|{}", "---|".repeat(row.len()));
        }
    }
}

fn shapes(shapes: &[Shaped], text: &mut String) {
    if shapes.is_empty() {
        return;
    }
    let notes: Vec<String> = shapes.iter().flat_map(Shaped::notes).collect();
    section("Other loads", &shapes_table(shapes), &notes, text);
}

/// A table with its header first, and notes below it.
fn section<const N: usize>(title: &str, rows: &[[String; N]], notes: &[String], text: &mut String) {
    let _ = writeln!(text, "\n## {title}\n");
    table(rows, text);
    for note in notes {
        let _ = writeln!(text, "\n{}.", capitalized(note));
    }
}

fn method(report: &Report, side: &RunResult, text: &mut String) {
    let setting = |name: &str| side.scenario[name].as_str().unwrap_or("?");
    let _ = writeln!(
        text,
        "\n## Method\n\n`{}`, {}.\n\nOn {}; {}. Records of {} over {} partitions; {} × {} at each \
         rate, in alternating order, each after the drive had settled. Latency is measured from \
         each record's scheduled send time. Every acknowledged record was read back and verified.",
        report.command,
        date(side.started_ms),
        report.host.sentence(),
        report.placement.sentence,
        setting("record-size"),
        side.scenario["partitions"],
        report.rounds,
        setting("duration"),
    );
    for warm_up in &report.warm_ups {
        let _ = write!(text, "\n{}.\n", capitalized(&warm_up.sentence()));
    }
}

/// The name of a durability's picture.
pub(crate) fn picture(durability: &str) -> String {
    format!("latency-{durability}")
}

fn whole(level: &Judged, names: &[&str], text: &mut String) {
    if let [name] = names {
        let _ = writeln!(text, "At {} records a second:\n\n| | {name} |\n|---|---|", rate(level));
        for (figure, value) in level.shown_figures() {
            let _ = writeln!(text, "| {figure} | {value} |");
        }
        return;
    }
    let _ = writeln!(
        text,
        "At {} records a second:\n\n| | {} | ratio (95 % interval) | ahead |\n|---|{}---|---|",
        rate(level),
        names.join(" | "),
        "---|".repeat(names.len()),
    );
    for ratio in level.shown_ratios() {
        let (first, second) = (ratio.show(ratio.first), ratio.show(ratio.second));
        let figure = &ratio.figure;
        let (ratio, ahead) = (level.ratio_text(figure), level.word(figure));
        let _ = writeln!(text, "| {figure} | {first} | {second} | {ratio} | {ahead} |");
    }
}

/// A row for each rate, each cell with the figures of both.
fn ladder(levels: &[Judged], names: &[&str], text: &mut String) {
    let _ = writeln!(
        text,
        "Each cell shows {}. The last column is the second broker's p99 divided by the first \
         broker's (95 % interval).\n\n| records/s | {} | ratio of p99 |\n|---|{}---|",
        names.join(" / "),
        LADDER.join(" | "),
        "---|".repeat(LADDER.len()),
    );
    for level in levels {
        let cell = |figure: &str, name: &str| {
            let side = level.sides.iter().find(|side| side.target == name);
            side.and_then(|side| ratios::shown(side, figure)).unwrap_or_else(|| "–".into())
        };
        let cells = LADDER.map(|figure| {
            names.iter().map(|name| cell(figure, name)).collect::<Vec<_>>().join(" / ")
        });
        let spread = match level.sides.len() {
            2 => format!("{}: {}", level.ratio_text("produce p99"), level.word("produce p99")),
            _ => "–".into(),
        };
        let failed = level.sides.iter().filter(|side| !side.valid);
        let mark: String = failed.map(|side| format!(", {}{}", side.target, side.mark())).collect();
        let _ = writeln!(text, "| {}{mark} | {} | {spread} |", rate(level), cells.join(" | "));
    }
}

fn rate(level: &Level) -> String {
    match level.rate.parse() {
        Ok(Rate::PerSecond(rate)) => thousands(rate),
        _ => level.rate.clone(),
    }
}

fn problems(levels: &[Judged], text: &mut String) {
    for level in levels.iter().filter(|level| !level.is_trusted()) {
        for side in &level.sides {
            for sentence in side.own_problems() {
                let rate = rate(level);
                let _ = write!(
                    text,
                    "\n**Invalid**: {} at {rate} records/s: {sentence}.\n",
                    side.target
                );
            }
        }
    }
}

fn capitalized(sentence: &str) -> String {
    let mut chars = sentence.chars();
    chars.next().map_or_else(String::new, |first| first.to_uppercase().chain(chars).collect())
}
