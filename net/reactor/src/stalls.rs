//! The stall detector: turns of a shard's loop that kept everyone else waiting for too long, be it for a write that the kernel held
//! up, a task that computed, or a CPU that another process had.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use crate::durations::Durations;
use crate::shard::ShardId;

/// A turn that takes longer counts. Tasks are asked to end theirs after a quarter of it.
pub const STALL_MIN: Duration = Duration::from_millis(1);

/// How long tasks run before their shard polls for I/O, not counting the last step of the last one.
pub(crate) const TIME_SLICE: Duration = Duration::from_micros(250);

/// What a shard's stall detector has counted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Stalls {
    /// Turns of [`STALL_MIN`] or more.
    pub turns: u64,
    /// What they took together.
    pub time: Duration,
}

/// A turn that takes longer is logged.
const LOGGED_MIN: Duration = Duration::from_millis(10);

/// The stall detector of one shard.
#[derive(Default)]
pub(crate) struct StallDetector {
    durations: RefCell<Durations>,
    /// The longest poll of the current turn, and the name of its task.
    longest: Cell<(Duration, &'static str)>,
    pub(crate) logs: Cell<bool>,
}

impl StallDetector {
    pub(crate) fn polled(&self, task: &'static str, took: Duration) {
        if took > self.longest.get().0 {
            self.longest.set((took, task));
        }
    }

    pub(crate) fn turn_ended(&self, shard: ShardId, took: Duration) {
        let (_, task) = self.longest.take();
        if took >= STALL_MIN {
            self.durations.borrow_mut().add(took);
        }
        if took >= LOGGED_MIN && self.logs.get() {
            let (task, ms) = (readable(task), took.as_millis());
            tracing::info!(shard = shard.0, task, ms, "reactor stalled");
        }
    }

    pub(crate) fn total(&self) -> Duration {
        self.durations.borrow().total
    }

    pub(crate) fn durations(&self) -> Durations {
        *self.durations.borrow()
    }
}

impl Stalls {
    pub(crate) fn of(durations: &Durations) -> Self {
        Self { turns: durations.buckets.iter().sum(), time: durations.total }
    }
}

/// Shortens the type name of a future to the functions that made it.
fn readable(task: &str) -> String {
    task.replace("::{{closure}}", "").replace("ringlane::", "").chars().take(160).collect()
}

#[test]
fn only_long_turns_count_and_the_longest_poll_names_them() {
    let (detector, ms) = (StallDetector::default(), Duration::from_millis);
    [("a", 1), ("b", 20), ("c", 2)]
        .iter()
        .for_each(|(task, took)| detector.polled(task, ms(*took)));
    assert_eq!(detector.longest.get().1, "b");
    detector.turn_ended(ShardId(0), ms(23));
    detector.turn_ended(ShardId(0), STALL_MIN / 2);
    assert_eq!(Stalls::of(&detector.durations()), Stalls { turns: 1, time: ms(23) });
    assert_eq!(readable("ringlane::logs::scrub::run::{{closure}}"), "logs::scrub::run");
}
