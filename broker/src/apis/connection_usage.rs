//! What one connection has used since it was opened: CPU time, topics and a transactional id. It
//! moves to other shards with the connection.

use std::time::Duration;

use ringlane_acl::Operation;
use ringlane_batch::TopicId;
use ringlane_reactor::{Instant, Meter};

/// Reading the clock twice would be a noticeable part of a short poll. So after these first polls,
/// only one in [`SAMPLE_INTERVAL`] is measured, unless the client has a quota for its time.
const EXACT_POLLS: u64 = 256;
/// A prime, so that it does not follow the turns of the reader and the writer.
const SAMPLE_INTERVAL: u32 = 31;

/// Bounds the memory of a connection.
const TOPICS_MAX: usize = 256;
const TRANSACTIONAL_ID_BYTES_MAX: usize = 1024;

#[derive(Default)]
pub(super) struct Usage {
    pub(super) opened_at: Option<Instant>,
    pub(super) cpu: CpuTime,
    /// Sorted. The flag is true for a write.
    pub(super) topics: Vec<(TopicId, bool)>,
    pub(super) has_more_topics: bool,
    pub(super) transactional_id: Option<Box<str>>,
}

impl Usage {
    pub(super) fn note_topic(&mut self, topic: TopicId, operation: Operation) {
        let entry = (topic, operation == Operation::Write);
        match self.topics.binary_search(&entry) {
            Ok(_) => {}
            Err(at) if self.topics.len() < TOPICS_MAX => self.topics.insert(at, entry),
            Err(_) => self.has_more_topics = true,
        }
    }

    pub(super) fn note_transactional_id(&mut self, id: &str) {
        if self.transactional_id.as_deref() != Some(id) {
            self.transactional_id = (id.len() <= TRANSACTIONAL_ID_BYTES_MAX).then(|| id.into());
        }
    }
}

/// The time of a connection's requests, on whichever thread.
#[derive(Default)]
pub(super) struct CpuTime {
    meter: Meter,
    polls: u64,
    /// Whether its client has a `request_percentage`.
    is_limited: bool,
    total: Duration,
    /// What the quota has not been charged for.
    uncharged: Duration,
}

impl CpuTime {
    /// Returns the meter if the next poll is to be measured.
    #[inline]
    pub(super) fn next_poll(&mut self) -> Option<Meter> {
        if self.polls + 1 == EXACT_POLLS {
            self.collect();
        }
        self.polls += 1;
        (self.is_exact() || self.polls.is_multiple_of(SAMPLE_INTERVAL.into()))
            .then(|| self.meter.clone())
    }

    /// Returns the meter if the time `is_limited` from now on.
    #[inline]
    pub(super) fn limit(&mut self, is_limited: bool) -> Option<Meter> {
        if is_limited != self.is_limited {
            self.take_uncharged();
            self.is_limited = is_limited;
        }
        is_limited.then(|| self.meter.clone())
    }

    pub(super) fn take_uncharged(&mut self) -> Duration {
        self.collect();
        std::mem::take(&mut self.uncharged)
    }

    pub(super) fn total(&mut self) -> Duration {
        self.collect();
        self.total
    }

    fn is_exact(&self) -> bool {
        self.is_limited || self.polls < EXACT_POLLS
    }

    fn collect(&mut self) {
        let spent = self.meter.take();
        self.total += spent * if self.is_exact() { 1 } else { SAMPLE_INTERVAL };
        self.uncharged += spent;
    }
}

#[test]
fn a_busy_connection_is_sampled_unless_it_has_a_quota() {
    let mut cpu = CpuTime::default();
    let measured = |cpu: &mut CpuTime| (0..3100).filter_map(|_| cpu.next_poll()).count();
    assert!(measured(&mut cpu) > EXACT_POLLS as usize);
    assert_eq!(measured(&mut cpu), 100);
    assert!(cpu.limit(true).is_some());
    assert_eq!(measured(&mut cpu), 3100);
}

#[test]
fn a_connection_says_that_it_has_forgotten_topics() {
    let mut usage = Usage::default();
    for (id, operation) in (0..=255).flat_map(|id| [(id, Operation::Write); 2]) {
        usage.note_topic(TopicId([id; 16]), operation);
    }
    assert!(!usage.has_more_topics);
    usage.note_topic(TopicId([0; 16]), Operation::Read);
    assert!(usage.has_more_topics && usage.topics.len() == TOPICS_MAX);
}
