//! Limits how many lines each log statement writes, and counts those that it suppresses.

use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::time::{Duration, Instant};

use tracing::field::Field;
use tracing::{Event, Level};

const WINDOW: Duration = Duration::from_secs(10);

/// Lines of one statement in a window. Generous, because each may name another partition.
const LINES_MAX: usize = 100;

/// The same after a window that suppressed lines.
const SUSTAINED_LINES_MAX: usize = 5;

/// Lines with the same text in a window.
const REPEATS_MAX: usize = 3;

/// The level, file and line number of a log statement.
pub(crate) type Statement = (Level, &'static str, u32);

/// The current window of each statement that has logged.
#[derive(Default)]
pub(crate) struct LogLimit(BTreeMap<Statement, Window>);

struct Window {
    end: Instant,
    lines_max: usize,
    written: Vec<String>,
    suppressed: u64,
    last_suppressed: String,
}

impl Window {
    fn new(now: Instant, lines_max: usize) -> Self {
        let (written, last_suppressed) = Default::default();
        Self { end: now + WINDOW, lines_max, written, suppressed: 0, last_suppressed }
    }
}

/// Returns the statement and the text of an event, or `None` if it is never suppressed.
pub(crate) fn describe(event: &Event<'_>) -> Option<(Statement, String)> {
    let metadata = event.metadata();
    if *metadata.level() > Level::INFO || metadata.target() == module_path!() {
        return None;
    }
    let mut text = format!("{}:", metadata.target());
    event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
        let _ = match field.name() {
            "message" => write!(text, " {value:?}"),
            name => write!(text, " {name}={value:?}"),
        };
    });
    Some(((*metadata.level(), metadata.file()?, metadata.line()?), text))
}

/// Logs a summary at the level of the lines that it stands for.
pub(crate) fn report((level, summary): (Level, String)) {
    match level {
        Level::ERROR => tracing::error!("{summary}"),
        Level::WARN => tracing::warn!("{summary}"),
        _ => tracing::info!("{summary}"),
    }
}

impl LogLimit {
    /// Counts a line. Returns 0 if it may be written, else how many its window has suppressed.
    pub(crate) fn count(&mut self, statement: Statement, text: String, now: Instant) -> u64 {
        let window = self.0.entry(statement).or_insert_with(|| Window::new(now, LINES_MAX));
        if window.end <= now && window.suppressed == 0 {
            *window = Window::new(now, LINES_MAX);
        }
        if window.written.len() < window.lines_max
            && window.written.iter().filter(|written| **written == text).count() < REPEATS_MAX
        {
            window.written.push(text);
            return 0;
        }
        window.last_suppressed = text;
        window.suppressed += 1;
        window.suppressed
    }

    /// Returns when the next summary is due.
    pub(crate) fn next_summary(&self) -> Option<Instant> {
        self.0.values().filter(|window| window.suppressed > 0).map(|window| window.end).min()
    }

    /// Returns the summaries that are due, or `all`, and starts new windows for their statements.
    pub(crate) fn take_summaries(&mut self, now: Instant, all: bool) -> Vec<(Level, String)> {
        let mut summaries = Vec::new();
        for ((level, ..), window) in &mut self.0 {
            if window.suppressed > 0 && (all || window.end <= now) {
                let (count, last) = (window.suppressed, &window.last_suppressed);
                summaries.push((*level, format!("suppressed {count} lines like: {last}")));
                *window = Window::new(now, SUSTAINED_LINES_MAX);
            }
        }
        summaries
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATEMENT: Statement = (Level::WARN, "a.rs", 1);

    #[test]
    fn repeats_are_counted_and_hide_no_other_line() {
        let (mut limit, now) = (LogLimit::default(), Instant::now());
        let counts = ["a"; 5].map(|text| limit.count(STATEMENT, text.into(), now));
        assert_eq!(counts, [0, 0, 0, 1, 2]);
        assert_eq!(limit.count(STATEMENT, "b".into(), now), 0);
        assert_eq!(limit.count((Level::WARN, "a.rs", 2), "a".into(), now), 0);
        assert_eq!(limit.take_summaries(now, false), []);
        assert_eq!(limit.next_summary(), Some(now + WINDOW));
        let summary = (Level::WARN, "suppressed 2 lines like: a".to_owned());
        assert_eq!(limit.take_summaries(now, true), [summary]);
        assert_eq!(limit.next_summary(), None);
    }

    #[test]
    fn a_lasting_flood_shrinks_to_a_few_lines_until_it_pauses() {
        let (mut limit, start) = (LogLimit::default(), Instant::now());
        let written = [0, 1, 2, 5].map(|window| {
            let now = start + WINDOW * window;
            let lines = (0..1000).filter(|n| limit.count(STATEMENT, n.to_string(), now) == 0);
            let written = lines.count();
            assert_eq!(limit.take_summaries(now + WINDOW, false).len(), 1);
            written
        });
        assert_eq!(written, [LINES_MAX, SUSTAINED_LINES_MAX, SUSTAINED_LINES_MAX, LINES_MAX]);
    }
}
