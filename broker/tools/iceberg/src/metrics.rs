//! Shows a worker's progress: as metrics for Prometheus, and as a line on a terminal.

use std::fmt::Write;
use std::rc::Rc;
use std::time::Duration;

use ringlane_command::output::overwrite_line;
use ringlane_http::http::StatusCode;
use ringlane_http::{Request, ServerConfig, TEXT, response};
use ringlane_reactor::{Queue, Task};
use tracing::info;

use crate::context::Context;
use crate::error::Error;
use crate::progress::{Board, Progress};

const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";
const DISPLAY_INTERVAL: Duration = Duration::from_secs(1);
/// A log gets every so many lines of the display.
const LOGGED_ONE_IN: u64 = 15;

type Metric = (&'static str, &'static str, fn(&Progress) -> Option<f64>);

/// A name that ends in `_total` is a counter.
const METRICS: [Metric; 14] = [
    ("lag_records", "Offsets of this worker's partitions that are not in the table yet.", |of| {
        Some(of.lag()? as f64)
    }),
    ("stopped", "1 if loading has stopped until an operator intervenes.", |of| {
        Some(u8::from(of.is_stopped() && !of.partitions.is_empty()).into())
    }),
    ("waiting", "1 if the table waits for an operator or for a server.", |of| {
        Some(u8::from(of.problem.is_some() && !of.partitions.is_empty()).into())
    }),
    ("last_commit_timestamp_seconds", "The time of the table's current snapshot.", |of| {
        Some(of.report.last_commit_ms? as f64 / 1000.0)
    }),
    ("commits_total", "Commits of records.", |of| Some(of.counts.commits as f64)),
    ("rows_total", "Rows that were committed.", |of| Some(of.counts.rows as f64)),
    ("files_total", "Data files that were committed.", |of| Some(of.counts.files as f64)),
    ("bytes_total", "Bytes of committed data files.", |of| Some(of.counts.bytes as f64)),
    ("dead_letters_total", "Records that went to the dead-letter table.", |of| {
        Some(of.counts.dead_letters as f64)
    }),
    ("undeclared_total", "Schemaless JSON records with data in _undeclared.", |of| {
        Some(of.counts.misfits as f64)
    }),
    ("errors_total", "Errors that paused or stopped loading.", |of| Some(of.counts.errors as f64)),
    ("gaps_total", "Offset gaps skipped under accept.gaps.", |of| Some(of.counts.gaps as f64)),
    ("deleted_files_total", "Unreferenced files that were deleted.", |of| {
        Some(of.counts.deleted_files as f64)
    }),
    ("upkeep_errors_total", "Failures to expire snapshots or delete files.", |of| {
        Some(of.counts.upkeep_errors as f64)
    }),
];

/// Serves `/metrics` and `/live` until the task is dropped, if a listener is set.
pub(crate) async fn serve(
    context: &Rc<Context>,
    board: &Rc<Board>,
) -> Result<Option<Task<()>>, Error> {
    let Some(address) = context.settings.metrics_listener else { return Ok(None) };
    let (listener, address) =
        ringlane_http::listen(&context.reactor, address).await.map_err(|error| {
            Error::Stopped(format!(
                "cannot listen on {address}: {error}; pass a free port to --metrics"
            ))
        })?;
    info!("metrics: http://{address}/metrics");
    let (reactor, own, board) = (context.reactor.clone(), context.clone(), board.clone());
    let handle = move |request: Request| {
        std::future::ready(match request.uri().path() {
            "/metrics" => {
                response(StatusCode::OK, PROMETHEUS, render(&board, own.memory.used_bytes()))
            }
            "/live" => response(StatusCode::OK, TEXT, "live\n"),
            _ => response(StatusCode::NOT_FOUND, TEXT, "see /metrics\n"),
        })
    };
    let config = ServerConfig { queue: Queue::Client, ..ServerConfig::default() };
    let serving = async move { ringlane_http::serve(&reactor, listener, config, handle).await };
    Ok(Some(context.reactor.spawn(Queue::Client, serving)))
}

fn render(board: &Board, buffered_bytes: usize) -> String {
    let head = |name: &str, help: &str| {
        let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
        format!("# HELP ringlane_iceberg_{name} {help}\n# TYPE ringlane_iceberg_{name} {kind}\n")
    };
    let mut text = head(
        "buffered_bytes",
        "Bytes of memory held by data files that are open or being uploaded.",
    );
    _ = writeln!(text, "ringlane_iceberg_buffered_bytes {buffered_bytes}");
    for (name, help, value) in METRICS {
        text += &head(name, help);
        for (topic, progress) in &*board.borrow() {
            let progress = progress.borrow();
            let table = progress
                .report
                .table
                .replace('\\', "\\\\")
                .replace('"', "\\\"")
                .replace('\n', "\\n");
            if let Some(value) = value(&progress) {
                _ = writeln!(
                    text,
                    "ringlane_iceberg_{name}{{topic=\"{topic}\",table=\"{table}\"}} {value}"
                );
            }
        }
    }
    text
}

/// Says how far a backfill is, for as long as there is one.
pub(crate) async fn display(context: Rc<Context>, board: Rc<Board>) {
    let totals = || {
        let add = |(read, backlog), progress: &Rc<std::cell::RefCell<Progress>>| {
            let progress = progress.borrow();
            (read + progress.counts.records_read, backlog + progress.backlog() as u64)
        };
        board.borrow().values().fold((0, 0), add)
    };
    let (mut start, mut seconds) = (0, 0);
    loop {
        context.reactor.sleep(DISPLAY_INTERVAL).await;
        let (read, backlog) = totals();
        if backlog == 0 || read <= start {
            if seconds > 0 {
                overwrite_line("");
            }
            (start, seconds) = (read, 0);
            continue;
        }
        seconds += 1;
        let (done, rate) = (read - start, (read - start).div_ceil(seconds));
        let (percent, left) = (100 * done / (done + backlog), backlog / rate);
        let line = format!(
            "backfill: {percent} %, {backlog} offsets left, {rate} a second, {left} s to go"
        );
        if seconds.is_multiple_of(LOGGED_ONE_IN) {
            info!("{line}");
        }
        overwrite_line(&line);
    }
}
