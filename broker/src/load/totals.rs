//! The broker's counters by topic and by client, for Prometheus. A counter never falls: its whole
//! series ends when its topic is deleted, or its client has been silent for a while.

use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_reactor::Instant;
use ringlane_sorted::SortedMap;

use super::{ClientKey, Counted, Traffic, client_key, entry};

const TOPICS_MAX: usize = 5000;
pub(super) const CLIENTS_MAX: usize = 1000;

/// Longer than `metadata.max.age.ms`, after which even an idle client sends a request.
pub(super) const CLIENT_SILENCE_MAX: Duration = Duration::from_secs(15 * 60);

#[derive(Default)]
pub(crate) struct Totals {
    topics: SortedMap<Option<TopicId>, Traffic>,
    /// Each with the time of the last collection that had it.
    clients: SortedMap<Option<ClientKey>, (Traffic, Instant)>,
}

impl Totals {
    pub(crate) fn add(&mut self, counted: &Counted, now: Instant) {
        for (key, traffic) in &counted.partitions {
            *entry(&mut self.topics, key.map(|(topic, _)| topic), TOPICS_MAX) += *traffic;
        }
        for (key, client) in &counted.clients {
            let key = client_key(&self.clients, key.clone(), CLIENTS_MAX);
            let (total, seen_at) = self.clients.entry(key).or_default();
            *total += client.traffic;
            *seen_at = now;
        }
    }

    /// Removes silent clients, and the topics that do not exist any more.
    pub(crate) fn expire(&mut self, now: Instant, exists: impl Fn(TopicId) -> bool) {
        self.topics.retain(|topic, _| topic.is_none_or(&exists));
        self.clients.retain(|_, (_, seen_at)| now < *seen_at + CLIENT_SILENCE_MAX);
    }

    pub(crate) fn topics(&self) -> Vec<(Option<TopicId>, Traffic)> {
        self.topics.iter().map(|(topic, traffic)| (*topic, *traffic)).collect()
    }

    pub(crate) fn clients(&self) -> Vec<(Option<ClientKey>, Traffic)> {
        self.clients.iter().map(|(key, (traffic, _))| (key.clone(), *traffic)).collect()
    }
}
