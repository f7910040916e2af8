//! Sets up the broker's log: its output, its filter and its rate limit.

use std::io::{self, IsTerminal};
use std::sync::Arc;

use ringlane::server::RecentWarnings;
use ringlane_command::escape::OneLine;
use ringlane_config::loggers::LogFilter;
use ringlane_reactor::{LogEnd, LogOutput};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};
use tracing_subscriber::fmt::time::{FormatTime, time};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, fmt, reload};

/// The modules that are off log an error for each call or heartbeat that a shutdown interrupts. If
/// Raft has failed instead, its core logs why. `management` logs one for a change of members that
/// must wait, as when a broker joins a new cluster. The caller gets that error, and retries.
const DEFAULT_FILTER: &str = "info,openraft=error,openraft::raft::raft_inner=off,\
    openraft::raft::stream_append=off,openraft::core::heartbeat::worker=off,\
    openraft::raft::api::management=off,glommio=warn";

/// Suppresses the lines of a statement that logs too often.
struct RateLimit(LogOutput);

impl<S: Subscriber> Layer<S> for RateLimit {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        self.0.admits(event)
    }
}

/// Keeps warnings and errors for `ringlane debug bundle`.
struct KeepWarnings(RecentWarnings);

impl<S: Subscriber> Layer<S> for KeepWarnings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let (level, mut line) = (*event.metadata().level(), String::new());
        if level <= Level::WARN {
            let mut writer = Writer::new(&mut line);
            let written = time()
                .format_time(&mut writer)
                .and_then(|()| write!(writer, " {level} "))
                .and_then(|()| EscapedFields.format_fields(writer, event));
            self.0.push(if written.is_ok() { &line } else { event.metadata().name() });
        }
    }
}

/// Escapes the control characters in messages and fields, where clients' names appear.
struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(
        &self,
        writer: Writer<'writer>,
        fields: R,
    ) -> std::fmt::Result {
        DefaultFields::new().format_fields(Writer::new(&mut OneLine(writer)), fields)
    }
}

/// A variable and not a setting, because reading the settings already logs.
fn is_json() -> Result<bool, String> {
    match std::env::var("RINGLANE_LOG_FORMAT").unwrap_or_default().to_lowercase().as_str() {
        "" | "text" => Ok(false),
        "json" => Ok(true),
        other => Err(format!("RINGLANE_LOG_FORMAT must be text or json, not {other:?}")),
    }
}

/// Flushes the log. A JSON log takes the reason for a failure as its last line, and the process
/// exits here, so that standard error holds nothing but JSON.
pub(super) fn finish(last_lines: LogEnd, outcome: Result<(), String>) -> Result<(), String> {
    if let Err(reason) = &outcome
        && is_json()?
        && tracing::enabled!(tracing::Level::ERROR)
    {
        tracing::error!("{reason}");
        drop(last_lines);
        std::process::exit(1);
    }
    outcome
}

/// Logs go to standard error; `RINGLANE_LOG` says how much, as in `RINGLANE_LOG=debug`.
pub(super) fn log_to_stderr(warnings: RecentWarnings) -> Result<(LogEnd, LogFilter), String> {
    let filter =
        EnvFilter::try_from_env("RINGLANE_LOG").unwrap_or_else(|_| EnvFilter::new(DEFAULT_FILTER));
    let (output, last_lines) =
        LogOutput::to_stderr().map_err(|error| format!("cannot start a thread: {error}"))?;
    let limit = RateLimit(output.clone());
    let lines = fmt::layer().with_writer(move || output.clone());
    let lines = if is_json()? {
        lines.json().flatten_event(true).with_span_list(false).boxed()
    } else {
        lines.with_ansi(io::stderr().is_terminal()).fmt_fields(EscapedFields).boxed()
    };
    let (filter, writing) = reload::Layer::new(filter);
    let reading = writing.clone();
    tracing_subscriber::registry()
        .with(lines)
        .with(KeepWarnings(warnings))
        .with(filter)
        .with(limit)
        .init();
    let read = move || reading.with_current(EnvFilter::to_string).unwrap_or_default();
    let write = move |directives: &str| {
        let filter = EnvFilter::try_new(directives).map_err(|error| error.to_string())?;
        writing.reload(filter).map_err(|error| error.to_string())
    };
    Ok((last_lines, LogFilter { read: Arc::new(read), write: Arc::new(write) }))
}

#[test]
fn the_default_filter_hides_only_the_errors_of_an_ordinary_start_or_stop() {
    use tracing::enabled;
    let subscriber = tracing_subscriber::registry().with(EnvFilter::new(DEFAULT_FILTER));
    tracing::subscriber::with_default(subscriber, || {
        assert!(!enabled!(target: "openraft::core::heartbeat::worker", Level::ERROR));
        assert!(!enabled!(target: "openraft::raft::stream_append", Level::ERROR));
        assert!(!enabled!(target: "openraft::raft::api::management", Level::ERROR));
        assert!(enabled!(target: "openraft::core::raft_core", Level::ERROR));
    });
}
