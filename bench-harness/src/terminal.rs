//! What is shown in the terminal: progress while a run is under way, then a table and a histogram.

use std::cell::Cell;
use std::io::{self, IsTerminal, Write};
use std::sync::mpsc::Sender;
use std::time::Duration;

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

impl Bar {
    const CELLS: usize = 20;
    /// A line that wraps cannot be overwritten.
    const COLUMNS: usize = 79;

    /// Draws the bar as it is `later`.
    pub(crate) fn draw(self, later: Duration, activity: &str) {
        eprint!("\r\x1b[K{}", self.line(later, activity));
        let _ = io::stderr().flush();
    }

    fn line(self, later: Duration, activity: &str) -> String {
        let (elapsed, left) = (self.elapsed + later, self.left.saturating_sub(later));
        let filled = (Self::CELLS as f64 * elapsed.div_duration_f64(elapsed + left)) as usize;
        let cells = "#".repeat(filled) + &".".repeat(Self::CELLS - filled);
        format!("[{cells}] {}  {activity}", Self::words(left)).chars().take(Self::COLUMNS).collect()
    }

    pub(crate) fn words(left: Duration) -> String {
        format!("{} min left", left.as_secs().div_ceil(60).max(1))
    }

    pub(crate) fn clear() {
        eprint!("\r\x1b[K");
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
        let (at, whole) = (elapsed.as_secs(), whole.as_secs());
        let head = format!("{} {at:>3}/{whole} s  {} rec/s", self.name, thousands(rate));
        let tail = tail();
        match self.mode {
            Mode::Terminal => eprint!("\r\x1b[K{head}  {tail}"),
            _ => eprintln!("{head}  {tail}"),
        }
        let _ = io::stderr().flush();
    }

    /// The run is over: the line is cleared.
    pub fn end(&self) {
        if self.mode == Mode::Terminal {
            eprint!("\r\x1b[K");
            let _ = io::stderr().flush();
        }
    }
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
fn a_bar_fills_with_the_time_and_fits_one_line() {
    let bar = Bar { elapsed: Duration::from_secs(100), left: Duration::from_secs(700) };
    let line = bar.line(Duration::from_secs(100), &"x".repeat(100));
    assert!(line.starts_with("[#####...............] 10 min left  x"), "{line}");
    assert_eq!(line.len(), 79);
}

#[test]
fn megabytes_keep_two_digits() {
    let shown = [0.0, 0.0512, 2.0, 2.46, 9.99, 200.0005, 1_600.0].map(megabytes);
    assert_eq!(shown, ["0", "0.051", "2", "2.5", "10", "200", "1,600"]);
}
