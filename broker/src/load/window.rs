//! The rates of the last seconds, for `ringlane top` and the console. All watchers share one
//! window. A call closes it if it is long enough, and gets the last one that was closed.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_client::load::{ROWS_MAX, Rates, WINDOW_MIN};
use ringlane_reactor::Instant;
use ringlane_sorted::SortedMap;

use super::{
    ClientKey, ClientTraffic, Counted, PartitionKey, Traffic, client_key, partition_entry,
};

const PARTITIONS_MAX: usize = 50_000;

/// An older window is dropped, because its rates would not be those of the present.
pub(super) const WINDOW_MAX: Duration = Duration::from_secs(10);

/// A caller that has waited for [`WINDOW_MIN`] must get rates, even if its clock is faster.
const CLOCK_TOLERANCE: Duration = Duration::from_millis(200);

/// A shard's counters since its startup.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ShardCounters {
    pub(crate) cpu_time: Duration,
    pub(crate) connections: u64,
    pub(crate) requests: u64,
    pub(crate) received_bytes: u64,
    pub(crate) sent_bytes: u64,
    pub(crate) replication_sent_bytes: u64,
    pub(crate) replication_received_bytes: u64,
    pub(crate) written_once_bytes: u64,
}

#[derive(Default)]
pub(crate) struct Watch {
    open: Option<OpenWindow>,
    closed: Arc<ClosedWindow>,
}

struct OpenWindow {
    since: Instant,
    shards: Vec<ShardCounters>,
    partitions: SortedMap<Option<PartitionKey>, Traffic>,
    clients: SortedMap<Option<ClientKey>, ClientTraffic>,
}

/// The lists are sorted, the busiest first. Without `seconds`, all are empty.
#[derive(Default)]
pub(crate) struct ClosedWindow {
    pub(crate) seconds: f64,
    pub(crate) total: Rates,
    /// The counters of each shard at the start and at the end.
    pub(crate) shards: Vec<(ShardCounters, ShardCounters)>,
    pub(crate) topics: Vec<(Option<TopicId>, Rates)>,
    pub(crate) partitions: Vec<(Option<PartitionKey>, Rates)>,
    pub(crate) clients: Vec<(ClientAndHost, Rates)>,
}

type ClientAndHost = (Option<ClientKey>, Option<IpAddr>);

impl Watch {
    /// Ends the watch if nobody has looked for a while.
    pub(crate) fn expire(&mut self, now: Instant) {
        if self.open.as_ref().is_some_and(|open| now > open.since + WINDOW_MAX) {
            *self = Self::default();
        }
    }

    pub(crate) fn add(&mut self, counted: &Counted) {
        let Some(open) = &mut self.open else { return };
        for (key, traffic) in &counted.partitions {
            *partition_entry(&mut open.partitions, *key, PARTITIONS_MAX) += *traffic;
        }
        for (key, client) in &counted.clients {
            let key = client_key(&open.clients, key.clone(), ROWS_MAX);
            let sum = open.clients.entry(key).or_default();
            sum.traffic += client.traffic;
            sum.host = sum.host.or(client.host);
        }
    }

    /// Returns the newest rates. Call it after a collection, with its time and its counters.
    pub(crate) fn look(&mut self, now: Instant, shards: Vec<ShardCounters>) -> Arc<ClosedWindow> {
        let is_too_short = |open: &OpenWindow| now + CLOCK_TOLERANCE < open.since + WINDOW_MIN;
        if !self.open.as_ref().is_some_and(is_too_short) {
            if let Some(open) = self.open.take() {
                self.closed = Arc::new(open.close(now, &shards));
            }
            let (partitions, clients) = Default::default();
            self.open = Some(OpenWindow { since: now, shards, partitions, clients });
        }
        self.closed.clone()
    }
}

impl OpenWindow {
    fn close(self, now: Instant, shards: &[ShardCounters]) -> ClosedWindow {
        let seconds = (now - self.since).as_secs_f64();
        let (mut total, mut topics) = (Traffic::default(), SortedMap::<_, Traffic>::new());
        self.clients.values().for_each(|client| total += client.traffic);
        for (key, traffic) in &self.partitions {
            *topics.entry(key.map(|(topic, _)| topic)).or_default() += *traffic;
        }
        let clients = self.clients.into_iter().map(|(key, it)| ((key, it.host), it.traffic));
        ClosedWindow {
            seconds,
            total: rates(&total, seconds),
            shards: self.shards.into_iter().zip(shards.iter().copied()).collect(),
            topics: ranked(topics, seconds),
            partitions: ranked(self.partitions, seconds),
            clients: ranked(clients, seconds),
        }
    }
}

fn ranked<K>(all: impl IntoIterator<Item = (K, Traffic)>, seconds: f64) -> Vec<(K, Rates)> {
    let mut all = Vec::from_iter(all.into_iter().map(|(key, it)| (key, rates(&it, seconds))));
    all.sort_by(|a, b| b.1.weight().total_cmp(&a.1.weight()));
    all
}

fn rates(traffic: &Traffic, seconds: f64) -> Rates {
    let (mut rates, rate) = (Rates::default(), |count: u64| count as f64 / seconds);
    rates.requests = rate(traffic.requests);
    rates.errors = rate(traffic.errors);
    rates.produced_bytes = rate(traffic.produced_bytes);
    rates.produced_records = rate(traffic.produced_records);
    rates.produced_batches = rate(traffic.produced_batches);
    rates.fetched_bytes = rate(traffic.fetched_bytes);
    rates.cold_bytes = rate(traffic.cold_bytes);
    rates.throttled_seconds = rate(traffic.throttled_ms) / 1000.0;
    rates
}
