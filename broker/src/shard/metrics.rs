//! What a shard counts, and how long its requests take. Plain cells: a shard is one thread.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use ringlane_reactor::{Durations, Instant};
use ringlane_sorted::SortedMap;
use ringlane_storage::NoSpan;
use ringlane_wire::{ApiKey, ErrorCode};

/// A count that only rises.
#[derive(Default)]
pub(crate) struct Counter(Cell<u64>);

impl Counter {
    /// Counts one more.
    pub(crate) fn increment(&self) {
        self.add(1);
    }

    /// Counts `count` more.
    pub(crate) fn add(&self, count: u64) {
        self.0.set(self.0.get() + count);
    }

    /// Returns the count so far.
    pub(crate) fn value(&self) -> u64 {
        self.0.get()
    }
}

/// A row is a counter and its meaning. The struct, the log line of a stop, the page for Prometheus
/// and docs/reference/metrics.md derive from it.
macro_rules! counters {
    ($($name:ident, $meaning:literal;)+) => {
        /// The counters of a shard.
        #[derive(Default)]
        pub(crate) struct Metrics {
            $(#[doc = $meaning] pub(crate) $name: Counter,)+
            /// Requests by API.
            requests_by_api: RequestsByApi,
            stages: RefCell<[Durations; ProduceStage::ALL.len()]>,
            /// The pauses in which a connection was not read, because its produces were pending.
            pub(crate) held_back: RefCell<Durations>,
            /// The waits of replication streams for their own window, and for that of history.
            pub(crate) stream_held_back: RefCell<Durations>,
            pub(crate) history_held_back: RefCell<Durations>,
            connections: Rc<Cell<u64>>,
        }

        impl Metrics {
            /// Name and meaning of each counter.
            pub(crate) const COUNTERS: &[(&str, &str)] = &[$((stringify!($name), $meaning),)+];

            /// Returns the values of the counters, each under its name, in the order of the table.
            pub(crate) fn values(&self) -> Vec<(&'static str, u64)> {
                vec![$((stringify!($name), self.$name.value()),)+]
            }
        }
    };
}

counters! {
    connections_refused, "Connections closed for invalid input or at a connection limit.";
    connections_closed, "Connections closed for being idle, or stalled at the memory limit.";
    connections_throttled, "Connections closed because of connection_creation_rate.";
    connections_delayed, "Connections that waited because of max.connection.creation.rate.";
    connections_migrated, "Client connections that moved from this shard to the one that has their partitions.";
    cross_shard_jobs, "Jobs sent to other shards. Each may wake both shards.";
    authorization_denials, "Accesses that the authorizer denied.";
    audit_write_errors, "Failed writes of the audit log.";
    tls_handshakes, "TLS connections accepted.";
    tls_handshake_failures, "TLS handshakes of clients that were rejected or timed out.";
    bytes_received, "Bytes from clients.";
    bytes_sent, "Bytes to clients.";
    bytes_spliced, "Bytes sent to clients with zero-copy.";
    bytes_copied_for_tls, "Bytes that readers copied from files because of TLS.";
    bytes_copied_as_small, "Bytes that readers copied from files because of ringlane.fetch.zero.copy.min.bytes.";
    bytes_copied_as_uncached, "Bytes that readers copied from files because the kernel could not send them from the page cache.";
    bytes_copied_for_open_files, "Bytes that readers copied from files because responses kept too many files open.";
    bytes_copied_for_faults, "Bytes that readers copied from files that were damaged, offline or being replaced.";
    responses_aborted, "Fetch responses whose connection was closed because a read failed while they were sent.";
    requests, "Requests started.";
    replication_bytes_sent, "Bytes that partitions led here sent to their followers.";
    replication_bytes_zero_copy, "Of those, the bytes that stayed in their files, to be sent with zero copy.";
    replication_bytes_received, "Bytes that followers here received from their leaders.";
    isr_shrinks, "Times that a follower left the ISR of a partition led here.";
    isr_expands, "Times that a follower joined the ISR of a partition led here.";
    isr_updates_failed, "Requests to change ISRs that the controller rejected or did not respond to.";
    mirror_bytes, "Bytes that mirrors appended to partitions led here.";
    batches_appended, "Record batches appended.";
    schema_validation_failures, "Record batches rejected because a schema was not registered.";
    partitions_read, "Partition reads for fetch requests.";
    share_records_delivered, "Deliveries of records to share groups, repeated ones included.";
    share_records_accepted, "Records that share consumers accepted.";
    share_records_released, "Records released by a share consumer, or at the end of its session.";
    share_records_rejected, "Records that share consumers rejected.";
    share_locks_expired, "Records whose acquisition lock expired.";
    share_records_exhausted, "Records that reached the delivery limit.";
    share_records_deleted, "Offsets deleted from a log before a share group had settled them.";
    share_records_expired, "Records that a share group skipped because their retention had ended.";
    share_dead_letters, "Dead letters written.";
    share_dead_letter_errors, "Failed attempts to write dead letters.";
    share_state_writes, "Changes of share partitions that their coordinator stored.";
    share_state_errors, "Calls to a share coordinator that failed despite retries.";
    scrubbed_bytes, "Bytes that the scrubber read.";
    damaged_ranges_found, "Damaged ranges of logs that the scrubber found.";
    damaged_ranges_repaired, "Damaged ranges that were repaired from another replica.";
    logs_replaced, "Faulty logs that were deleted, to be replicated again.";
    core_moves, "Replicas that moved to another core of this broker.";
    broker_exits_reported, "Times that this node has asked to fence a broker whose process exited.";
    metadata_partitions_visited, "Partitions that shards visited to apply metadata changes.";
    sasl_logins, "Successful first SASL logins of connections.";
    sasl_logins_failed, "Failed first SASL logins of connections.";
    sasl_reauthentications, "Successful SASL re-authentications.";
    sasl_reauthentications_failed, "Failed SASL re-authentications.";
    sasl_sessions_expired, "Connections closed because their SASL session had expired.";
}

impl Metrics {
    /// Counts `bytes` that were copied from a file for a stream, which perhaps `is_encrypted`.
    pub(crate) fn count_copy(&self, reason: NoSpan, is_encrypted: bool, bytes: usize) {
        let counter = match reason {
            NoSpan::Short if is_encrypted => &self.bytes_copied_for_tls,
            NoSpan::Short => &self.bytes_copied_as_small,
            NoSpan::OpenFiles => &self.bytes_copied_for_open_files,
            _ => &self.bytes_copied_for_faults,
        };
        counter.add(bytes as u64);
    }

    /// Counts a connection until the guard is dropped.
    pub(crate) fn connect(&self) -> Connected {
        self.connections.set(self.connections.get() + 1);
        Connected(self.connections.clone())
    }

    /// Returns how many connections there are now.
    pub(crate) fn connections(&self) -> u64 {
        self.connections.get()
    }

    /// Begins to measure the request in `frame`.
    pub(crate) fn begin(&self, frame: &[u8], now: Instant) -> Measured {
        let key = frame.first_chunk().map(|key| i16::from_be_bytes(*key));
        Measured { api: key.and_then(ApiKey::from_code), began: now }
    }

    /// Takes note of a request that is answered.
    pub(crate) fn end(&self, request: &Measured, now: Instant) {
        if let Some(api) = request.api {
            self.requests_by_api.of(api).borrow_mut().durations.add(now - request.began);
        }
    }

    /// Notes a stage of a produce, and returns its end.
    pub(crate) fn end_stage(&self, stage: ProduceStage, began: Instant, now: Instant) -> Instant {
        self.stages.borrow_mut()[stage as usize].add(now - began);
        now
    }

    pub(crate) fn stage(&self, stage: ProduceStage) -> Durations {
        self.stages.borrow()[stage as usize]
    }

    /// Counts the error codes in the answer to a request of `api`.
    pub(crate) fn count_errors(&self, api: ApiKey, errors: &[ErrorCode]) {
        if errors.is_empty() {
            return;
        }
        let mut requests = self.requests_by_api.of(api).borrow_mut();
        for error in errors {
            *requests.errors.entry(*error).or_default() += 1;
        }
    }

    /// Returns what became of the requests of each API that had any.
    pub(crate) fn by_api(&self) -> Vec<(ApiKey, Requests)> {
        let all = ApiKey::ALL.iter().map(|api| (*api, self.requests_by_api.of(*api).borrow()));
        let had_some = all.filter(|(_, requests)| **requests != Requests::default());
        had_some.map(|(api, requests)| (api, requests.clone())).collect()
    }
}

/// The requests of each API, by its key. Manage, whose key is far beyond Kafka's, comes last.
struct RequestsByApi(Box<[RefCell<Requests>]>);

impl Default for RequestsByApi {
    fn default() -> Self {
        let last = ApiKey::ALL.iter().rfind(|api| **api != ApiKey::Manage);
        Self((0..=last.map_or(0, |api| api.code() + 1)).map(|_| RefCell::default()).collect())
    }
}

impl RequestsByApi {
    fn of(&self, api: ApiKey) -> &RefCell<Requests> {
        &self.0[usize::try_from(api.code()).expect("keys are not negative").min(self.0.len() - 1)]
    }
}

/// A connection, counted while it lasts.
pub(crate) struct Connected(Rc<Cell<u64>>);

impl Drop for Connected {
    fn drop(&mut self) {
        self.0.set(self.0.get().checked_sub(1).expect("a connection ends once"));
    }
}

/// A request that is being answered, and since when.
pub(crate) struct Measured {
    api: Option<ApiKey>,
    began: Instant,
}

impl Measured {
    pub(crate) fn is_produce(&self) -> bool {
        self.api == Some(ApiKey::Produce)
    }

    /// Returns whether clients send it before they count a connection as open.
    pub(crate) fn is_handshake(&self) -> bool {
        use ApiKey::{ApiVersions, SaslAuthenticate, SaslHandshake};
        matches!(self.api, Some(ApiVersions | SaslHandshake | SaslAuthenticate))
    }
}

/// A step of a produce.
#[derive(Clone, Copy)]
pub(crate) enum ProduceStage {
    /// From decoding the request until the partition's shard begins with a batch.
    Queue,
    /// Validation, and the wait for space in the journal and the buffers.
    Append,
    /// Until the leader may acknowledge the batch.
    Disk,
    /// From then until the ISR has it.
    Replication,
    /// Until the socket has taken the response.
    Send,
}

impl ProduceStage {
    pub(crate) const ALL: [Self; 5] =
        [Self::Queue, Self::Append, Self::Disk, Self::Replication, Self::Send];

    pub(crate) fn name(self) -> &'static str {
        ["queue", "append", "disk", "replication", "send"][self as usize]
    }
}

/// What became of the requests of one API.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Requests {
    /// From the last byte of the request to its answer.
    pub(crate) durations: Durations,
    /// How often each error was in an answer.
    pub(crate) errors: SortedMap<ErrorCode, u64>,
}

impl Requests {
    /// Adds those of another shard.
    pub(crate) fn add(&mut self, other: &Self) {
        self.durations.merge(&other.durations);
        for (error, count) in &other.errors {
            *self.errors.entry(*error).or_default() += count;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn measure(metrics: &Metrics, api: ApiKey, us: u64) {
        let began = Instant::from_nanos(0);
        let request = metrics.begin(&api.code().to_be_bytes(), began);
        metrics.end(&request, began + Duration::from_micros(us));
    }

    #[test]
    fn requests_are_counted_by_api_and_duration() {
        let metrics = Metrics::default();
        measure(&metrics, ApiKey::Produce, 100);
        measure(&metrics, ApiKey::Produce, 101);
        measure(&metrics, ApiKey::Fetch, 60_000_000);
        metrics.end(&metrics.begin(&[0x7f, 0xff], Instant::from_nanos(0)), Instant::from_nanos(1));
        let [(ApiKey::Produce, produce), (ApiKey::Fetch, fetch)] = &metrics.by_api()[..] else {
            panic!("two had requests: {:?}", metrics.by_api());
        };
        assert_eq!(produce.durations.buckets[..3], [1, 1, 0], "a bound is in its bucket");
        assert_eq!(produce.durations.total, Duration::from_micros(201));
        assert_eq!(fetch.durations.buckets.last(), Some(&1));
    }

    #[test]
    fn errors_of_all_shards_add_up() {
        let metrics = Metrics::default();
        let errors = [ErrorCode::NOT_COORDINATOR, ErrorCode::NOT_COORDINATOR];
        metrics.count_errors(ApiKey::Heartbeat, &errors);
        let (_, mut sum) = metrics.by_api().remove(0);
        sum.add(&sum.clone());
        assert_eq!(sum.errors, SortedMap::from([(ErrorCode::NOT_COORDINATOR, 4)]));
    }

    #[test]
    fn connections_are_counted_while_they_last() {
        let metrics = Metrics::default();
        let (first, second) = (metrics.connect(), metrics.connect());
        drop(first);
        assert_eq!(metrics.connections(), 1);
        drop(second);
        assert_eq!(metrics.connections(), 0);
    }
}
