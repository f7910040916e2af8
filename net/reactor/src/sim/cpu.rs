//! The CPU of a simulated host. Tasks normally take no time. On a slow host they queue for one
//! processor, so more work means longer delays, and a host that is asked too much falls behind.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{Instant, Queue, ShardId};

#[derive(Default)]
pub(super) struct Cpu {
    pub(super) step_time: Duration,
    pub(super) steps: u64,
    busy_until: Instant,
    /// How long one round of a queue takes, by its shard and the index of its priority.
    pub(super) crowds: BTreeMap<(ShardId, usize), Duration>,
}

impl Cpu {
    /// Queues one step of a task. Returns when it runs, or `None` if it runs now.
    pub(super) fn reserve(&mut self, now: Instant) -> Option<Instant> {
        self.steps += 1;
        // Steps that were queued while the host was slow still go first.
        self.busy_until = self.busy_until.max(now) + self.step_time;
        (self.busy_until > now).then_some(self.busy_until)
    }

    /// Returns when a task that is ready `now` has passed the crowd in its queue, if there is one.
    pub(super) fn behind_crowd(
        &self,
        shard: ShardId,
        priority: Queue,
        now: Instant,
    ) -> Option<Instant> {
        self.crowds.get(&(shard, priority.index())).filter(|it| !it.is_zero()).map(|it| now + *it)
    }

    /// Returns how long the steps that are queued still take.
    pub(super) fn backlog(&self, now: Instant) -> Duration {
        self.busy_until.saturating_since(now)
    }

    /// Forgets the queue of a process that has ended.
    pub(super) fn clear(&mut self) {
        self.busy_until = Instant::default();
    }
}

#[test]
fn steps_queue_only_on_a_slow_host() {
    let (mut cpu, at) = (Cpu::default(), |ms| Instant::default() + Duration::from_millis(ms));
    assert_eq!(cpu.reserve(at(1)), None);
    cpu.step_time = Duration::from_millis(2);
    assert_eq!([1, 1, 9].map(|ms| cpu.reserve(at(ms))), [3, 5, 11].map(|ms| Some(at(ms))));
    cpu.step_time = Duration::ZERO;
    assert_eq!([10, 11].map(|ms| cpu.reserve(at(ms))), [Some(at(11)), None]);
}
