//! The page of one run.

use super::chart::{Chart, Line};
use super::png::png;
use super::text::{date, escape};
use super::{TAIL_TICKS, agents, document, parts, seconds_ticks, tail};
use crate::agents::AgentReport;
use crate::result::{RunResult, Second};
use crate::terminal::{micros, thousands};

/// The page, with the agents of the run.
pub(crate) fn run_page(result: &RunResult, agents: &[AgentReport]) -> String {
    let results = std::slice::from_ref(result);
    let mut body = format!("<h1>{}</h1>\n", escape(&result.target));
    body.push_str(&introduction(result));
    body.extend(
        result.conditions.clone().map(|it| format!("<p>{}.</p>\n", escape(&it.sentence()))),
    );
    body.push_str(&problems(result));
    let mut rows = vec![
        ("produce", &result.produce_latency_us),
        ("end to end", &result.end_to_end_latency_us),
        ("fetch", &result.fetch_latency_us),
    ];
    rows.extend(result.transactions.iter().map(|of| ("commit", &of.commit_latency_us)));
    rows.push(("own lag", &result.generator.lag_us));
    rows.extend(result.machine.iter().map(|machine| ("machine", &machine.pause_us)));
    body.push_str(&parts::latencies(
        "Latency is measured from each record's scheduled send time. Fetch latency is measured \
         from the request, or from the scheduled send time of its first record if that is later. \
         Own lag is how late the load generator itself was. Machine is how long the whole machine \
         paused.",
        &rows,
    ));
    body.push_str(&parts::machine(results));
    body.extend(figures(result));
    body.push_str(&super::reading::charts(results));
    body.push_str(&parts::past(results));
    body.push_str(&parts::partitions(results));
    body.push_str(&parts::leaders(results));
    body.push_str(&agents::section(agents));
    body.push_str(&facts(result));
    document(&result.target, &body)
}

/// The figures of the page as PNG.
///
/// # Errors
/// A sentence: no font, or nothing was measured.
pub(crate) fn run_png(result: &RunResult) -> Result<Vec<u8>, String> {
    png(&result.target, &figures(result))
}

fn figures(result: &RunResult) -> [String; 2] {
    let invalid = Vec::from_iter(result.invalid_note());
    [curves(result), over_time(result)].map(|figure| super::notes::below(figure, &invalid))
}

fn introduction(result: &RunResult) -> String {
    let asked = match result.rates.asked_per_s {
        Some(rate) => format!("The requested rate was {} records a second", thousands(rate)),
        None if !result.measures_queueing() => "Records were sent one at a time".into(),
        None => {
            "Records were sent at the maximum rate (a closed loop, so latencies mostly measure \
             queueing)"
                .into()
        }
    };
    let records = &result.records;
    format!(
        "<p class=\"lead\">{asked}, {} each; {} were acknowledged a second, half of them within {}, 99 % within {}, the slowest \
         after {}. Durability {}; {}.</p>\n<p>{} records were sent and {} acknowledged in {:.0} s; {} were read back and \
         verified: {} {}, {} duplicated, {} out of order, {} changed.</p>\n",
        escape(result.scenario["record-size"].as_str().unwrap_or("?")),
        thousands(result.rates.acknowledged_per_s),
        micros(result.produce_latency_us.p50),
        micros(result.produce_latency_us.p99),
        micros(result.produce_latency_us.max),
        escape(&result.effective_durability()),
        escape(&date(result.started_ms)),
        thousands(records.sent as f64),
        thousands(records.acknowledged as f64),
        result.seconds,
        thousands(records.consumed as f64),
        records.lost,
        result.lost_or_unread(),
        records.duplicated,
        records.reordered,
        records.corrupted,
    )
}

fn problems(result: &RunResult) -> String {
    if result.judgement.invalid.is_empty() {
        return String::new();
    }
    let items =
        result.judgement.invalid.iter().map(|item| format!("<li>{}</li>", escape(&item.sentence)));
    format!(
        "<div class=\"invalid\"><strong>This result is invalid.</strong><ul>{}</ul></div>\n",
        items.collect::<String>()
    )
}

fn curves(result: &RunResult) -> String {
    let line = |name: &str, curve: &[crate::result::Point]| Line {
        name: name.to_owned(),
        points: curve.iter().map(|point| (tail(point.quantile), point.us)).collect(),
    };
    Chart {
        title: "Latency by percentile",
        x_label: "percentile of the records",
        x_ticks: TAIL_TICKS.map(|(name, quantile)| (tail(quantile), name.to_owned())).to_vec(),
        lines: vec![
            line("produce", &result.produce_curve),
            line("end to end", &result.end_to_end_curve),
        ],
        is_continuous: true,
    }
    .draw()
}

fn over_time(result: &RunResult) -> String {
    let line = |name: &str, of: fn(&Second) -> f64| Line {
        name: name.to_owned(),
        points: result.intervals.iter().map(|at| (at.second, of(at))).collect(),
    };
    let lines = vec![
        line("produce p50", |at| at.produce_latency_us.p50),
        line("produce p99", |at| at.produce_latency_us.p99),
        line("end to end p99", |at| at.end_to_end_latency_us.p99),
        line("machine max", |at| at.machine_pause_max_us.unwrap_or(0.0)),
    ];
    Chart {
        title: "Latency over time: percentiles of each second",
        x_label: "seconds of measured time",
        x_ticks: seconds_ticks(&lines),
        lines,
        is_continuous: true,
    }
    .draw()
}

fn facts(result: &RunResult) -> String {
    let mut rows = parts::host_facts(&result.host);
    let server = &result.server;
    let mut used = |name: &str, value: Option<f64>, unit: &str| {
        rows.extend(value.map(|value| (name.to_owned(), format!("{value:.1} {unit}"))));
    };
    used("broker CPU", server.cpu_us_per_record, "µs a record");
    used("broker CPU in use", server.cpu_cores, "cores");
    used("broker memory", server.rss_mib, "MiB");
    used("broker disk writes", server.disk_bytes_per_record, "bytes a record");
    used("broker disk reads", server.disk_read_mib, "MiB");
    used("generator's busiest core in use", result.generator.busiest_core.map(|s| s * 100.0), "%");
    rows.extend(result.packing.map(|packing| ("sent".to_owned(), packing.sentence())));
    rows.extend(result.settings());
    rows.extend(result.judgement.warnings.iter().map(|note| ("note".to_owned(), note.to_string())));
    format!(
        "<section>\n<h2>Where and how</h2>\n{}{}<p>Measured with ringlane-bench {}; <code>scenario.toml</code> beside this page \
         repeats it. The latency logs (<code>.hlog</code>) are HDR interval logs of version 2, in ns.</p>\n</section>\n",
        parts::facts_table(&rows),
        parts::findings(&result.host),
        env!("CARGO_PKG_VERSION"),
    )
}
