//! The section of a comparison's page with the other loads.

use super::text::escape;
use super::{END_TO_END, PRODUCE, bars, capitalized, curve_chart, curves_above, time_chart};
use crate::compare::{Defaults, Shape, Shaped, shapes_table};

/// Empty without shapes.
pub(super) fn section(defaults: &Defaults) -> String {
    if defaults.shapes.is_empty() {
        return String::new();
    }
    let notes: Vec<String> = defaults.shapes.iter().flat_map(Shaped::notes).collect();
    let table = table_with_notes(&shapes_table(&defaults.shapes), &notes);
    let mut html = format!("<section>\n<h2>Other loads</h2>\n{table}");
    html.extend(defaults.shapes.iter().filter_map(|shaped| chart(shaped, defaults)));
    html + "</section>\n"
}

/// A table with its header first, and notes below it.
pub(super) fn table_with_notes<const N: usize>(rows: &[[String; N]], notes: &[String]) -> String {
    let mut html = "<table class=\"rates\">\n".to_owned();
    for (number, row) in rows.iter().enumerate() {
        let tag = if number == 0 { "th" } else { "td" };
        let cells = row.each_ref().map(|cell| format!("<{tag}>{}</{tag}>", escape(cell))).concat();
        html += &format!("<tr>{cells}</tr>\n");
    }
    html += "</table>\n<ul>\n";
    for note in notes {
        html += &format!("<li>{}.</li>\n", escape(&capitalized(note)));
    }
    html + "</ul>\n"
}

/// The throughput of the closed loops, for the headline.
pub(super) fn flat_out(defaults: &Defaults) -> impl Iterator<Item = bars::Group> {
    defaults.shapes.iter().filter_map(|shaped| {
        let level = shaped.level.as_ref().filter(|level| level.measures_queueing())?;
        let title = capitalized(&shaped.title);
        Some(bars::Group { title, ..bars::RATE.under_load(level) })
    })
}

fn chart(shaped: &Shaped, defaults: &Defaults) -> Option<String> {
    let level = shaped.level.as_ref().filter(|level| !level.measures_queueing())?;
    let title = &shaped.title;
    Some(match shaped.shape {
        // The headline has them.
        Shape::NoLinger | Shape::Heavy if defaults.common().is_some() => return None,
        Shape::OneAtATime | Shape::FanOut => [("Produce", PRODUCE), ("End-to-end", END_TO_END)]
            .map(|(kind, curve)| curve_chart(&format!("{kind} latency: {title}"), level, curve))
            .concat(),
        Shape::PausedBroker | Shape::KilledBroker => {
            time_chart(&format!("Produce p99 of each second at {title}"), level)
        }
        shape => {
            let floor = defaults.floor(level).filter(|_| shape.has_floor());
            curves_above(&format!("Produce latency at {title}"), level, PRODUCE, floor)
        }
    })
}
