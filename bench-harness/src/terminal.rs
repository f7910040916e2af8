//! What is shown in the terminal: progress while a run is under way, then a table and a histogram.

use std::cell::Cell;
use std::io::{self, IsTerminal};
use std::ops::RangeBounds;
use std::sync::LazyLock;
use std::sync::mpsc::Sender;
use std::time::Duration;

use comfy_table::presets::NOTHING;
use comfy_table::{CellAlignment, Row, Table};
use indicatif::{ProgressBar, ProgressStyle};

use crate::generator::{Counts, Interval};
use crate::percentiles::Percentiles;
use crate::pulse::Pulse;

/// How progress is shown.
#[derive(Clone, Debug)]
pub struct Live {
    mode: Mode,
    /// What is being measured.
    name: String,
    /// When the last line was written, in ms of the run, and what was acknowledged then.
    shown: Cell<(u64, u64)>,
    pulses: Option<Sender<Pulse>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Mode {
    Quiet,
    /// One line, written over.
    Terminal,
    /// A line now and then.
    Log,
    /// The bar of a longer work that this run is part of.
    Bar(Bar),
}

/// A progress bar on the last line of a terminal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Bar {
    pub(crate) elapsed: Duration,
    pub(crate) left: Duration,
}

/// The last line of standard error, which only a terminal shows.
static STATUS: LazyLock<ProgressBar> = LazyLock::new(ProgressBar::no_length);

fn show_status(template: &str, text: String, done: Duration, whole: Duration) {
    let style = ProgressStyle::with_template(template).expect("a valid template");
    STATUS.set_style(style.progress_chars("#."));
    STATUS.reset();
    STATUS.set_length(whole.as_secs());
    STATUS.set_position(done.as_secs());
    STATUS.set_message(text);
    STATUS.force_draw();
}

impl Bar {
    /// Draws the bar as it is `later`.
    pub(crate) fn draw(self, later: Duration, activity: &str) {
        let (elapsed, left) = (self.elapsed + later, self.left.saturating_sub(later));
        let text = format!("{}  {activity}", Self::words(left));
        show_status("[{bar:20}] {wide_msg}", text, elapsed, elapsed + left);
    }

    pub(crate) fn words(left: Duration) -> String {
        format!("{} min left", left.as_secs().div_ceil(60).max(1))
    }

    pub(crate) fn clear() {
        STATUS.finish_and_clear();
    }
}

/// Between two updates.
const UPDATE_MS: u64 = 1_000;
const LOG_UPDATE_MS: u64 = 5_000;

impl Live {
    /// Shows nothing.
    pub fn quiet() -> Self {
        Self { mode: Mode::Quiet, name: String::new(), shown: Cell::default(), pulses: None }
    }

    /// Shows progress of `name` on standard error.
    pub fn new(name: &str) -> Self {
        let mode = if io::stderr().is_terminal() { Mode::Terminal } else { Mode::Log };
        Self { mode, name: name.to_owned(), shown: Cell::default(), pulses: None }
    }

    /// [`Self::new`], but nothing in a log, where the end of each run is told anyway.
    pub(crate) fn only_on_terminal(name: &str) -> Self {
        if io::stderr().is_terminal() { Self::new(name) } else { Self::quiet() }
    }

    /// Moves `bar` on during the run.
    pub(crate) fn with_bar(name: &str, bar: Bar) -> Self {
        Self { mode: Mode::Bar(bar), name: name.to_owned(), shown: Cell::default(), pulses: None }
    }

    pub(crate) fn send_pulses_to(&mut self, receiver: Sender<Pulse>) {
        self.pulses = Some(receiver);
    }

    /// Passes on an interval that is over, if anybody watches.
    pub(crate) fn send_pulse(&self, pulse: impl FnOnce() -> Pulse) {
        if let Some(pulses) = &self.pulses {
            let _ = pulses.send(pulse());
        }
    }

    pub(crate) fn is_quiet(&self) -> bool {
        self.mode == Mode::Quiet
    }

    /// Shows how far the run is, unless that was shown just now. The times: since the first record, left of the warm-up,
    /// and of the whole run.
    pub fn show(
        &self,
        (elapsed, warm_up_left, whole): &(Duration, Duration, Duration),
        counts: &Counts,
        interval: Option<&Interval>,
    ) {
        let tail = || match interval.filter(|_| warm_up_left.is_zero()) {
            None => "warming up".to_owned(),
            Some(interval) => latencies_line(interval),
        };
        self.show_rate(*elapsed, *whole, counts.acknowledged.all, tail);
    }

    /// Like [`Self::show`], with any text after the rate.
    pub(crate) fn show_rate(
        &self,
        elapsed: Duration,
        whole: Duration,
        acknowledged: u64,
        tail: impl FnOnce() -> String,
    ) {
        let now_ms = elapsed.as_millis() as u64;
        let period = if self.mode == Mode::Log { LOG_UPDATE_MS } else { UPDATE_MS };
        let (shown_ms, before) = self.shown.get();
        if self.mode == Mode::Quiet || now_ms < shown_ms + period {
            return;
        }
        self.shown.set((now_ms, acknowledged));
        if let Mode::Bar(bar) = self.mode {
            return bar.draw(elapsed, &self.name);
        }
        let rate = acknowledged.saturating_sub(before) as f64 * 1e3 / (now_ms - shown_ms) as f64;
        let (at, end, rate) = (elapsed.as_secs(), whole.as_secs(), thousands(rate));
        let line = format!("{} {at:>3}/{end} s  {rate} rec/s  {}", self.name, tail());
        match self.mode {
            Mode::Terminal => show_status("{wide_msg}", line, elapsed, whole),
            _ => eprintln!("{line}"),
        }
    }

    /// The run is over: the line is cleared.
    pub fn end(&self) {
        if self.mode == Mode::Terminal {
            STATUS.finish_and_clear();
        }
    }
}

/// Lays out `rows` in columns. Those in `figures` are aligned to the right.
pub(crate) fn columns(
    rows: impl IntoIterator<Item: Into<Row>>,
    figures: impl RangeBounds<usize>,
) -> String {
    let mut table = Table::new();
    table.load_style(NOTHING).add_rows(rows);
    for column in table.column_iter_mut() {
        if figures.contains(&column.index) {
            column.set_cell_alignment(CellAlignment::Right);
        }
        column.set_padding((0, 2));
    }
    table.trim_fmt() + "\n"
}

fn latencies_line(interval: &Interval) -> String {
    let [produce, read, lag] =
        [&interval.produce, &interval.end_to_end, &interval.lag].map(Percentiles::of);
    format!(
        "produce p50 {} p99 {} max {}  end to end p50 {} p99 {}  lag p99 {}",
        micros(produce.p50),
        micros(produce.p99),
        micros(produce.max),
        micros(read.p50),
        micros(read.p99),
        micros(lag.p99),
    )
}

/// Returns a latency in µs in the unit that suits it; a dash where there was none.
pub fn micros(us: f64) -> String {
    match us {
        _ if us < 0.05 => "-".to_owned(),
        _ if us < 10.0 => format!("{us:.1} µs"),
        _ if us < 1_000.0 => format!("{us:.0} µs"),
        _ if us < 10_000.0 => format!("{:.2} ms", us / 1e3),
        _ if us < 1_000_000.0 => format!("{:.1} ms", us / 1e3),
        _ => format!("{:.2} s", us / 1e6),
    }
}

/// A rate in MB/s with at least two digits, without the unit.
pub(crate) fn megabytes(per_s: f64) -> String {
    let decimals = (1.0 - per_s.log10().floor()).clamp(0.0, 6.0) as usize;
    match format!("{per_s:.decimals$}") {
        _ if decimals == 0 => thousands(per_s),
        text => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
    }
}

/// A whole number with separators.
pub fn thousands(number: f64) -> String {
    let digits = format!("{:.0}", number.abs());
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    if number < 0.0 { format!("-{text}") } else { text }
}

#[test]
fn megabytes_keep_two_digits() {
    let shown = [0.0, 0.0512, 2.0, 2.46, 9.99, 200.0005, 1_600.0].map(megabytes);
    assert_eq!(shown, ["0", "0.051", "2", "2.5", "10", "200", "1,600"]);
}
