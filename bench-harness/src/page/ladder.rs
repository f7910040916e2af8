//! Several rates at one durability: latency by rate, a table, and each rate in detail for who wants it.

use super::text::escape;
use super::{by_rate, detail, heading};
use crate::compare::{Judged, Level, Report};
use crate::terminal::{micros, thousands};
use crate::units::Rate;

/// The section of `levels`, which are of one durability.
pub(super) fn ladder(levels: &[Judged], report: &Report) -> String {
    let mut html = format!("<section>\n{}", heading(&levels[0]));
    for end in report.ends.iter().filter(|end| end.durability == levels[0].durability) {
        html.push_str(&format!("<p>The highest rate: {}.</p>\n", escape(&end.sentence)));
    }
    // The picture that the page opens with is not repeated, nor one of its brokers alone.
    let pictured = report.pictured();
    let brokers = pictured.first().map_or(0, |level| level.sides.len());
    if !std::ptr::eq(pictured, levels) && levels[0].sides.len() >= brokers {
        html.push_str(&by_rate::figure(report, levels));
    }
    html.push_str(&table(levels));
    for level in levels {
        let verdict = if level.is_limit { ", with an invalid result" } else { "" };
        html.push_str(&format!(
            "<details>\n<summary>{} records a second in detail{verdict}</summary>\n{}</details>\n",
            rate(level),
            detail(level),
        ));
    }
    html + "</section>\n"
}

fn rate(level: &Level) -> String {
    match level.rate.parse() {
        Ok(Rate::PerSecond(rate)) => thousands(rate),
        _ => level.rate.clone(),
    }
}

fn table(levels: &[Judged]) -> String {
    let mut html = "<table class=\"rates\">\n<thead><tr><th>records a second</th><th>broker</th><th>p50</th><th>p99</th><th>p99.9</th>\
                    <th>slowest</th><th>end to end p99</th><th>CPU a record</th></tr></thead>\n<tbody>\n"
        .to_owned();
    for level in levels {
        for (number, side) in level.sides.iter().enumerate() {
            let produce = &side.produce_latency_us;
            let cpu = side
                .server
                .cpu_us_per_record
                .map_or_else(|| "–".into(), |us| format!("{us:.1} µs"));
            let target = escape(&side.target) + side.mark();
            html.push_str(&format!(
                "<tr><td>{}</td><td>{target}</td><td>{}</td><td>{}</td><td>{}</td><td>{}</td><td>{}</td><td>{cpu}</td></tr>\n",
                if number == 0 { rate(level) } else { String::new() },
                micros(produce.p50),
                micros(produce.p99),
                micros(produce.p99_9),
                micros(produce.max),
                micros(side.end_to_end_latency_us.p99),
            ));
        }
    }
    html + "</tbody>\n</table>\n"
}
