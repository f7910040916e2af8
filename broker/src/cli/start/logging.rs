//! Sets up the broker's log: its output, its filter and its rate limit.

use std::io::{self, IsTerminal};
use std::sync::Arc;

use ringlane::loggers::LogFilter;
use ringlane_reactor::{LogEnd, LogOutput};
use tracing::{Event, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

/// `raft_inner` logs an error for each call that a shutdown interrupts. Its callers get that error.
const DEFAULT_FILTER: &str = "info,openraft=error,openraft::raft::raft_inner=off,glommio=warn";

/// Suppresses the lines of a statement that logs too often.
struct RateLimit(LogOutput);

impl<S: Subscriber> Layer<S> for RateLimit {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        self.0.admits(event)
    }
}

/// Logs go to standard error; `RINGLANE_LOG` says how much, as in `RINGLANE_LOG=debug`.
pub(super) fn log_to_stderr() -> Result<(LogEnd, LogFilter), String> {
    let filter =
        EnvFilter::try_from_env("RINGLANE_LOG").unwrap_or_else(|_| EnvFilter::new(DEFAULT_FILTER));
    let (output, last_lines) =
        LogOutput::to_stderr().map_err(|error| format!("cannot start a thread: {error}"))?;
    let limit = RateLimit(output.clone());
    let log = tracing_subscriber::fmt()
        .with_writer(move || output.clone())
        .with_ansi(io::stderr().is_terminal())
        .with_env_filter(filter)
        .with_filter_reloading();
    let (reading, writing) = (log.reload_handle(), log.reload_handle());
    log.finish().with(limit).init();
    let read = move || reading.with_current(EnvFilter::to_string).unwrap_or_default();
    let write = move |directives: &str| {
        let filter = EnvFilter::try_new(directives).map_err(|error| error.to_string())?;
        writing.reload(filter).map_err(|error| error.to_string())
    };
    Ok((last_lines, LogFilter { read: Arc::new(read), write: Arc::new(write) }))
}
