//! How far a comparison is: a bar on a terminal, and otherwise a line for each load.

use std::cell::Cell;
use std::io::{self, IsTerminal};
use std::time::Duration;

use crate::brokers::Stopwatch;
use crate::terminal::{Bar, Live};

/// The estimates count for this much beside the time that the work so far has really taken.
const TRUST: Duration = Duration::from_secs(240);

/// How much a comparison writes to standard error.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Verbosity {
    Quiet,
    Normal,
    /// A line for each warm-up and trial.
    Verbose,
}

/// The work of a comparison, in estimated time.
#[derive(Clone, Debug)]
pub(crate) struct Progress {
    verbosity: Verbosity,
    since: Cell<Stopwatch>,
    planned: Cell<Duration>,
    done: Cell<Duration>,
    /// The time that had elapsed when `done` last grew.
    done_at: Cell<Duration>,
}

impl Progress {
    pub(crate) fn new(verbosity: Verbosity) -> Self {
        let (planned, done, done_at) = Default::default();
        Self { verbosity, since: Cell::new(Stopwatch::start()), planned, done, done_at }
    }

    pub(super) fn start(&self, planned: Duration) {
        self.since.set(Stopwatch::start());
        self.planned.set(planned);
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.since.get().elapsed()
    }

    /// Adds work that was not foreseen.
    pub(super) fn plan(&self, estimate: Duration) {
        self.planned.set(self.planned.get() + estimate);
    }

    /// Removes work that was foreseen and is left out.
    pub(super) fn skip(&self, estimate: Duration) {
        self.planned.set(self.planned.get().saturating_sub(estimate));
    }

    /// Notes the end of the work that had this estimate.
    pub(super) fn complete(&self, estimate: Duration) {
        self.done.set(self.done.get() + estimate);
        self.done_at.set(self.elapsed());
    }

    pub(super) fn left(&self) -> Duration {
        let left = time_left(self.planned.get(), self.done.get(), self.done_at.get());
        left.saturating_sub(self.elapsed() - self.done_at.get())
    }

    fn bar(&self) -> Option<Bar> {
        let is_shown = self.verbosity != Verbosity::Quiet && io::stderr().is_terminal();
        is_shown.then(|| Bar { elapsed: self.elapsed(), left: self.left() })
    }

    /// Draws the bar, with what is being done.
    pub(super) fn show(&self, activity: &str) {
        self.bar().inspect(|bar| bar.draw(Duration::ZERO, activity));
    }

    /// Returns what keeps the bar moving during a trial.
    pub(super) fn live(&self, activity: &str) -> Live {
        self.bar().map_or_else(Live::quiet, |bar| Live::with_bar(activity, bar))
    }

    /// Says that a load begins, where there is no bar to say it.
    pub(super) fn announce(&self, load: &str) {
        match self.bar() {
            Some(bar) => bar.draw(Duration::ZERO, load),
            None => self.say(Verbosity::Normal, &format!("{load} ({})", Bar::words(self.left()))),
        }
    }

    /// Writes a line, if at least that much is wanted.
    pub(super) fn say(&self, verbosity: Verbosity, line: &str) {
        if self.verbosity == Verbosity::Verbose || self.verbosity == verbosity {
            self.clear();
            eprintln!("{line}");
        }
    }

    pub(super) fn clear(&self) {
        self.bar().inspect(|_| Bar::clear());
    }
}

/// The work that is left, at the pace of the work that is `done` and has `taken` that long.
fn time_left(planned: Duration, done: Duration, taken: Duration) -> Duration {
    planned.saturating_sub(done).mul_f64((taken + TRUST).div_duration_f64(done + TRUST))
}

#[test]
fn the_time_left_follows_the_pace_so_far() {
    let left = |done, taken| {
        let [planned, done, taken] = [960, done, taken].map(Duration::from_secs);
        time_left(planned, done, taken).as_secs()
    };
    assert_eq!([left(0, 0), left(240, 240), left(240, 480), left(999, 999)], [960, 720, 1080, 0]);
}
