//! The page of any two results.

use super::text::{date, escape};
use super::{END_TO_END, PRODUCE, bars, curve_chart, detail, document, png};
use crate::compare::Judged;
use crate::result::RunResult;

/// `notes` say what the sides are, and how they differ.
pub(crate) fn diff_page(level: &Judged, notes: &[String]) -> String {
    let list = |items: Vec<String>| -> String {
        items.iter().map(|item| format!("<li>{}</li>\n", escape(item))).collect()
    };
    let host =
        |it: &RunResult| format!("{}: {}, {}", it.target, date(it.started_ms), it.host.sentence());
    let title = title(level);
    let mut body = format!("<h1>{}</h1>\n<ul>\n{}</ul>\n", escape(&title), list(notes.to_vec()));
    let problems = level.sides.iter().flat_map(|side| {
        side.judgement.invalid.iter().map(|sentence| format!("{}: {sentence}", side.target))
    });
    let problems = list(problems.collect());
    if !problems.is_empty() {
        body += &format!(
            "<div class=\"invalid\"><strong>A result is invalid.</strong>\
             <ul>{problems}</ul></div>\n"
        );
    }
    body += &detail(level);
    body += &format!("<ul>\n{}</ul>\n", list(level.sides.iter().map(host).collect()));
    document(&title, &body)
}

/// The latency curves and the costs as PNG.
pub(crate) fn diff_png(level: &Judged) -> Result<Vec<u8>, String> {
    let figures = [
        curve_chart("Produce latency", level, PRODUCE),
        curve_chart("End-to-end latency", level, END_TO_END),
        bars::costs(level),
    ];
    png::png(&title(level), &figures)
}

fn title(level: &Judged) -> String {
    let side = |side: &RunResult| format!("{} ({})", side.target, side.effective_durability());
    level.sides.iter().map(side).collect::<Vec<_>>().join(" beside ")
}
