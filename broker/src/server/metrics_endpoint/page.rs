//! What the page has, and Prometheus' text format for it. docs/reference/metrics.md derives from the
//! table here and from the counters of a shard.

use std::fmt::{Display, Write};

use ringlane_client::metrics::WITHHELD;
use ringlane_reactor::{BUCKETS_US, Durations};

use crate::shard::metrics::Metrics;

/// The page is no longer. Rows that are added later are left out.
const PAGE_BYTES_MAX: usize = 16 << 20;

/// The labels whose values only those may see who may describe the cluster.
const NAME_LABELS: [&str; 5] = ["topic", "group", "user", "client_id", "endpoint"];

/// What a page does with the series that have one of [`NAME_LABELS`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Names {
    Shown,
    /// They count as left out, which raises an alert.
    Withheld,
    /// No scraper could log in to get them, so an alert would be of no use.
    Omitted,
}

/// How Prometheus takes the values of a family.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    /// It only rises, and begins at 0 with the process.
    Counter,
    /// It rises and falls.
    Gauge,
    /// Counts by duration.
    Histogram,
}

impl Kind {
    /// Returns its name towards Prometheus.
    fn name(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
        }
    }
}

/// `families! { Family: kind, "name", ["label"], "meaning"; … }`
macro_rules! families {
    ($($family:ident: $kind:ident, $name:literal, [$($label:literal),*], $meaning:literal;)+) => {
        /// Values of one name, which differ in their labels.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub(crate) enum Family {
            $(#[doc = $meaning] $family,)+
        }

        impl Family {
            /// All of them, in the order of the page.
            const ALL: &[Self] = &[$(Self::$family,)+];

            /// Returns its row of the table.
            fn row(self) -> Row {
                match self {
                    $(Self::$family => Row {
                        name: concat!("ringlane_", $name).into(),
                        kind: Kind::$kind,
                        labels: &[$($label),*],
                        meaning: $meaning,
                    },)+
                }
            }
        }
    };
}

families! {
    RequestDuration: Histogram, "request_duration_seconds", ["api"],
        "Time from a request's last byte to its response, including waits in Fetch and JoinGroup.";
    ProduceStage: Histogram, "produce_stage_seconds", ["stage"],
        "Time per batch in queue, append, disk and replication, and per response in send.";
    ProduceHeldBack: Histogram, "produce_held_back_seconds", [],
        "Pauses in reading from a producer while its requests queued for followers or the disk.";
    ReplicationHeldBack: Histogram, "replication_held_back_seconds", ["window"],
        "Waits of replication for their own window (stream), or for that of copies (history).";
    RequestErrors: Counter, "request_errors_total", ["api", "error"], "Error codes in responses.";
    Connections: Gauge, "connections", [], "Open client connections.";
    AuditDrops: Counter, "audit_events_dropped_total", [],
        "Audit events that were lost because their queue was full.";
    Stalls: Counter, "stalls_total", [], "Event loop stalls: iterations of 1 ms or more.";
    StalledSeconds: Counter, "stalled_seconds_total", [], "Total time of event loop stalls.";
    StallDuration: Histogram, "stall_duration_seconds", [], "Duration of event loop stalls.";
    ShardCpu: Counter, "shard_cpu_seconds_total", ["shard"], "CPU time of a shard's thread.";
    ProcessCpu: Counter, "process_cpu_seconds_total", [], "CPU time of all threads.";
    CpuQuota: Gauge, "cpu_quota", [], "The CPUs that the container may use. Absent without a quota.";
    Memory: Gauge, "memory_bytes", ["use"],
        "The heap by what holds it, such as requests or producers. The rest is other.";
    ProcessMemory: Gauge, "process_memory_bytes", [], "The heap: resident memory of no file.";
    MemoryLimit: Gauge, "memory_limit_bytes", [],
        "ringlane.memory.bytes, or else the container's limit or the host's memory.";
    BuildInfo: Gauge, "build_info", ["version", "metadata_level"],
        "Always 1. Labels: this node's release and highest supported metadata level.";
    BuildCommitInfo: Gauge, "build_commit_info", ["commit"],
        "Always 1. Label: the Git commit of this node's binary.";
    Brokers: Gauge, "brokers", ["state"], "Registered brokers: live or fenced.";
    InMaintenance: Gauge, "brokers_in_maintenance", [],
        "Brokers in maintenance. Rebalances pause while there is one.";
    ActiveController: Gauge, "active_controller", [], "1 on the active controller, else 0.";
    Healthy: Gauge, "healthy", [], "1 while GET /health responds with 200, else 0.";
    HealthFaults: Gauge, "health_faults", ["kind"],
        "Faults of GET /health/cluster that this node detects locally.";
    Unreachable: Gauge, "brokers_unreachable", [],
        "Live neighbours and replication peers that this broker cannot connect to.";
    BrokerDown: Gauge, "broker_down", ["broker", "state"],
        "1 for each broker that is fenced, or that is live and unreachable from this one.";
    Leaders: Gauge, "partitions_led", [], "Partitions that this broker leads.";
    Replicas: Gauge, "partitions_held", [], "Partitions that this broker has a replica of.";
    OutOfSync: Gauge, "replicas_out_of_sync", [],
        "Replicas outside the ISR, for partitions led here.";
    BelowMinIsr: Gauge, "partitions_below_min_isr", [],
        "Partitions led here with an ISR below min.insync.replicas.";
    WithoutLeader: Gauge, "partitions_without_leader", [],
        "Partitions in the cluster without a leader.";
    BalancerMoves: Gauge, "balancer_moves", [], "Running and queued partition moves.";
    BalancerBlocked: Gauge, "balancer_blocked_replicas", [],
        "Replicas that cannot leave a dead or decommissioning broker, up to 1,000.";
    OfflineLogs: Gauge, "logs_offline", [],
        "Offline partition logs here. The broker's log says why.";
    FaultyReplicas: Gauge, "replicas_faulty", ["fault"],
        "Replicas here that are damaged, full, hung or offline, in a cluster of several brokers.";
    DirectoryOnline: Gauge, "log_directory_online", ["directory"],
        "1 if the log directory is online, else 0.";
    DirectoryHung: Gauge, "log_directory_hung", ["directory"],
        "1 after the disk exceeds ringlane.disk.timeout.ms, until it recovers, else 0.";
    DirectoryBytes: Gauge, "log_directory_bytes", ["directory"],
        "Bytes of the logs in a log directory.";
    VolumeBytes: Gauge, "volume_bytes", ["directory"], "Size of a log directory's file system.";
    VolumeFreeBytes: Gauge, "volume_free_bytes", ["directory"], "Free space of a log directory.";
    JournalGroups: Counter, "journal_groups_total", ["directory"],
        "Journal writes. Each commits a group of batches.";
    JournalEntries: Counter, "journal_entries_total", ["directory"], "Batches written to journals.";
    JournalBytes: Counter, "journal_bytes_total", ["directory"], "Bytes written to journals.";
    JournalWaits: Counter, "journal_full_total", ["directory"],
        "Times that a full journal made producers wait for a checkpoint.";
    CommitDuration: Histogram, "commit_duration_seconds", ["directory"],
        "Device latency of a durable journal write.";
    PacedCommits: Counter, "commits_paced_total", ["directory"],
        "Commits that waited for more batches, to keep the device at most half busy.";
    SlowCommits: Counter, "slow_commits_total", ["directory", "cause"],
        "Commits of 50 ms or more, by where most of their time went.";
    BackgroundRate: Gauge, "background_budget_bytes_per_second", ["directory"],
        "Write budget of background work during commits. The read budget is four times this.";
    BackgroundWait: Counter, "background_wait_seconds_total", ["directory"],
        "Time that background work, deletions and cold reads waited for I/O budget.";
    DeviceBandwidth: Gauge, "device_bandwidth_bytes_per_second", ["directory"],
        "Peak or measured write bandwidth. 0 until commits have had a standing queue.";
    DeviceSync: Gauge, "device_sync_seconds", ["directory"],
        "Time per segment to write and sync the last group of segments.";
    DeviceFlush: Gauge, "device_flush_seconds", ["directory"],
        "The shortest durable write to a journal so far.";
    DeviceBreakEven: Gauge, "device_break_even_bytes", ["directory"],
        "Pending bytes at which a partition bypasses the journal of a busy device, else 0.";
    BypassedBytes: Counter, "journal_bypassed_bytes_total", ["directory"],
        "Bytes of durable batches that were written only to their segments.";
    DirectBytes: Counter, "segment_direct_bytes_total", ["directory"],
        "Bytes written to segments with O_DIRECT.";
    SegmentSyncs: Counter, "segment_syncs_total", ["directory"],
        "Syncs of segments that acknowledged batches which bypassed the journal.";
    Checkpoints: Counter, "checkpoints_total", ["directory"], "Rounds of checkpoints.";
    CheckpointSeconds: Counter, "checkpoint_sync_seconds_total", ["directory"],
        "Total sync time of checkpoints.";
    CheckpointSecondsMax: Gauge, "checkpoint_sync_seconds_max", ["directory"],
        "Longest checkpoint sync since startup.";
    Groups: Gauge, "groups", ["state"], "Groups that this broker coordinates.";
    GroupsByType: Gauge, "groups_by_type", ["type", "state"],
        "Groups coordinated here, by type: classic, consumer, share or streams.";
    RemoteStoreUp: Gauge, "remote_store_up", [],
        "1 if this broker can use the remote store, else 0.";
    RemoteRequests: Counter, "remote_requests_total", [],
        "Requests to the remote store, retries included.";
    RemoteErrors: Counter, "remote_errors_total", [],
        "Requests to the remote store that failed.";
    RemoteFailedReads: Counter, "remote_failed_reads_total", [],
        "Reads and searches of remote records that failed for a client.";
    RemoteUploadedBytes: Counter, "remote_uploaded_bytes_total", [],
        "Bytes written to the remote store.";
    RemoteDownloadedBytes: Counter, "remote_downloaded_bytes_total", [],
        "Bytes read from the remote store.";
    RemoteCacheDiskBytes: Gauge, "remote_cache_disk_bytes", [],
        "Disk space of the cache of remote data.";
    RemoteCacheMemoryBytes: Gauge, "remote_cache_memory_bytes", [],
        "Memory of the cache of remote data.";
    RemoteBytes: Gauge, "remote_bytes", ["topic"],
        "Remote size of the partitions led here.";
    RemoteSegments: Gauge, "remote_segments", ["topic"],
        "Remote segments of the partitions led here.";
    RemotePendingBytes: Gauge, "remote_pending_bytes", ["topic"],
        "Size of closed segments that are not uploaded yet.";
    RemoteFailingPartitions: Gauge, "remote_failing_partitions", ["topic"],
        "Partitions led here that cannot upload, or cannot read their remote data.";
    OpenTransactions: Gauge, "transactions_open", [],
        "Transactions coordinated here that are ongoing or wait for their markers.";
    TransactionAge: Gauge, "transaction_age_seconds_max", [],
        "Age of the oldest open transaction coordinated here.";
    LateTransactions: Gauge, "partitions_with_late_transactions", [],
        "Partitions led here with a transaction idle 5 minutes beyond transaction.max.timeout.ms.";
    CertificateExpiry: Gauge, "tls_certificate_expiry_timestamp_seconds", ["listener"],
        "When the certificate in use expires, in Unix time.";
    TrustStoreExpiry: Gauge, "tls_truststore_expiry_timestamp_seconds", ["listener"],
        "When the first certificate of the trust store expires, in Unix time.";
    TlsReloadFailing: Gauge, "tls_reload_failing", ["listener"],
        "1 while a changed key store or trust store is rejected and the old one stays in use.";
    MirrorSourceUp: Gauge, "mirror_source_up", ["mirror"],
        "1 if a mirror's source responds. Only the lowest live broker reports on mirrors.";
    MirrorStopped: Gauge, "mirror_stopped_partitions", ["mirror"],
        "Mirrored partitions that stopped because their source diverged.";
    MirrorErrors: Gauge, "mirror_errors", ["mirror"],
        "Errors in a mirror's status, including one for each skipped or failing topic.";
    MirrorLag: Gauge, "mirror_lag", ["mirror", "topic"],
        "Offsets left to copy, up to the source's last known end offsets.";
    TopicRequests: Counter, "topic_requests_total", ["topic"],
        "Partitions in produce requests, and in fetch responses with records or an error.";
    TopicErrors: Counter, "topic_errors_total", ["topic"],
        "Produced or fetched partitions with an error.";
    TopicProducedBytes: Counter, "topic_produced_bytes_total", ["topic"],
        "Bytes of acknowledged batches.";
    TopicProducedRecords: Counter, "topic_produced_records_total", ["topic"],
        "Acknowledged records.";
    TopicProducedBatches: Counter, "topic_produced_batches_total", ["topic"],
        "Acknowledged batches.";
    TopicFetchedBytes: Counter, "topic_fetched_bytes_total", ["topic"],
        "Bytes of records sent to consumers.";
    TopicColdBytes: Counter, "topic_cold_bytes_total", ["topic"],
        "Bytes fetched from disk or the remote store, excluding share groups.";
    ClientRequests: Counter, "client_requests_total", ["user", "client_id"],
        "Requests of a client, except ApiVersions and logins.";
    ClientErrors: Counter, "client_errors_total", ["user", "client_id"],
        "Error codes in a client's responses.";
    ClientProducedBytes: Counter, "client_produced_bytes_total", ["user", "client_id"],
        "Bytes of a client's acknowledged batches.";
    ClientProducedRecords: Counter, "client_produced_records_total", ["user", "client_id"],
        "Acknowledged records.";
    ClientProducedBatches: Counter, "client_produced_batches_total", ["user", "client_id"],
        "A client's acknowledged batches.";
    ClientFetchedBytes: Counter, "client_fetched_bytes_total", ["user", "client_id"],
        "Bytes of records sent to a client.";
    ClientColdBytes: Counter, "client_cold_bytes_total", ["user", "client_id"],
        "Bytes fetched from disk or the remote store, excluding share groups.";
    ClientThrottled: Counter, "client_throttled_seconds_total", ["user", "client_id"],
        "Time that quotas throttled a client.";
    StableOffsetLag: Gauge, "last_stable_offset_lag_records", ["topic", "partition"],
        "High watermark minus last stable offset of a partition led here.";
    FollowerLag: Gauge, "follower_lag_records", ["topic", "partition"],
        "Records that the slowest replica of a partition led here lacks.";
    StartOffset: Gauge, "partition_start_offset", ["topic", "partition"],
        "Log start offset of this broker's replica.";
    EndOffset: Gauge, "partition_end_offset", ["topic", "partition"],
        "End offset of the visible records of this broker's replica.";
    PartitionBytes: Gauge, "partition_bytes", ["topic", "partition"],
        "Log size of this broker's replica.";
    GroupMembers: Gauge, "group_members", ["group", "type"],
        "Members of a group. On the group's coordinator.";
    GroupOffset: Gauge, "group_offset", ["group", "topic", "partition"],
        "Offset that a group has committed. On the group's coordinator.";
    GroupLag: Gauge, "group_lag_records", ["group", "topic", "partition"],
        "Retained records after the committed offset, or all of them without a commit.";
    GroupLagSeconds: Gauge, "group_lag_seconds", ["group", "topic"],
        "Age of the oldest record that a group has not committed.";
    GroupCommitTime: Gauge, "group_last_commit_timestamp_seconds", ["group", "topic"],
        "Time of a group's last commit.";
    GroupLost: Gauge, "group_lost_records", ["group", "topic"],
        "Offsets that were deleted before a group committed them. Absent if 0.";
    GroupPartitions: Gauge, "group_partitions", ["group", "topic", "state"],
        "Partitions in which a group is stuck, blocked, uncommitted or unknown. Absent if 0.";
    RestCallers: Gauge, "rest_callers", [],
        "Callers of the REST proxy for which it keeps connections to the brokers.";
    RestConsumers: Gauge, "rest_consumers", [], "Consumer instances of the REST proxy.";
    RestReaders: Gauge, "rest_readers", [], "Reads and event streams that the REST proxy serves.";
    RestBuffered: Gauge, "rest_buffered_bytes", [],
        "Memory that the REST proxy holds for bodies and records.";
    RestResponses: Counter, "rest_responses_total", ["status"],
        "HTTP responses of the REST proxy.";
    RestShardResponses: Counter, "rest_shard_responses_total", ["shard"],
        "HTTP responses of the REST proxy, by the shard that has the connection.";
    WebhookDeliveries: Counter, "webhook_deliveries_total", ["endpoint", "result"],
        "Requests to a webhook endpoint: stored, rejected for their secret or signature, or failed.";
    WebhookTopicMissing: Gauge, "webhook_topic_missing", ["endpoint"],
        "1 if the topic of a webhook endpoint does not exist.";
    RegistryAvailable: Gauge, "registry_available", [],
        "1 if the schema registry's last read of _schemas succeeded, else 0.";
    RegistrySubjects: Gauge, "registry_subjects", [], "Subjects, soft-deleted ones included.";
    RegistrySchemas: Gauge, "registry_schemas", [], "Schemas that have an id.";
    RegistrySkipped: Gauge, "registry_skipped_records", [],
        "Records of _schemas that the registry cannot use. The log says why.";
    RegistryWrites: Counter, "registry_writes_total", [],
        "Changes that this broker's registry has committed.";
    RegistryResponses: Counter, "registry_responses_total", ["status"],
        "Responses of the registry's REST API.";
    ShareSessions: Gauge, "share_sessions", [], "Open share sessions.";
    ShareStartOffset: Gauge, "share_start_offset", ["group", "topic", "partition"],
        "Start offset of a share partition. On the share coordinator.";
    ShareLag: Gauge, "share_lag_records", ["group", "topic", "partition"],
        "Offsets that are not settled. On the leader, once the group has fetched from it.";
    ShareLocked: Gauge, "share_locked_records", ["group", "topic", "partition"],
        "Records that members have locked.";
    ShareWaiting: Gauge, "share_waiting_records", ["group", "topic", "partition"],
        "Records that wait for their delay or back-off.";
    ShareDead: Gauge, "share_pending_dead_letters", ["group", "topic", "partition"],
        "Records whose dead letter is not written yet.";
    ShareRangeLimit: Gauge, "share_at_range_limit", ["group", "topic", "partition"],
        "1 while ringlane.share.partition.max.waiting.ranges holds back new records.";
    ClientMetric: Gauge, "client_metric", ["client_id", "instance", "metric", "attributes"],
        "Metrics that clients push for a subscription (KIP-714).";
    ShareQueues: Gauge, "share_loaded_partitions", [],
        "Share partitions that this broker has loaded as their leader. Idle ones are unloaded.";
    ProducerIds: Gauge, "producer_ids", [],
        "Idempotent producers that this broker remembers, summed over its replicas.";
    TransactionalIds: Gauge, "transactional_ids", [],
        "Transactional ids that this broker coordinates.";
    CommittedOffsets: Gauge, "committed_offsets", [],
        "Offsets of the groups that this broker coordinates.";
    LimitUsed: Gauge, "limit_used", ["setting"],
        "How much of a limit the fullest shard, partition, group or transaction uses.";
    LimitMax: Gauge, "limit_max", ["setting"], "The configured limit.";
    ClockSteps: Gauge, "clock_held_back_seconds", [],
        "Steps of the clock in the last seven days that do not count for retention and expiry.";
    ScrubEnded: Gauge, "scrub_pass_end_timestamp_seconds", [],
        "When the scrubber last completed a pass (oldest of all shards). 0 before the first.";
    CleanerDirtyRatio: Gauge, "cleaner_dirty_ratio_max", [],
        "Highest dirty ratio of a log that is due for compaction, or 0.";
    CleanerSinceRound: Gauge, "cleaner_seconds_since_round_max", [],
        "The longest time since a shard's cleaner completed a round or found none due.";
    UncleanableLogs: Gauge, "cleaner_uncleanable_logs", [],
        "Logs that compaction skips after a failure. The broker's log says why.";
    UncleanableBytes: Gauge, "cleaner_uncleanable_bytes", [],
        "Size of uncleanable logs.";
    DeletionBacklog: Gauge, "deletion_backlog_bytes", ["directory"],
        "Bytes of deleted logs and segments that still use disk space.";
    CatchUpBytes: Gauge, "catch_up_left_bytes", ["topic", "partition", "broker"],
        "Bytes that a follower outside the ISR still has to copy from here.";
    CatchUpRate: Gauge, "catch_up_bytes_per_second", ["topic", "partition", "broker"],
        "Copy rate of a follower outside the ISR.";
    CatchUpSeconds: Gauge, "catch_up_left_seconds", ["topic", "partition", "broker"],
        "Time until a follower is in sync. Absent while its lag is not shrinking.";
    RowsLeftOut: Gauge, "rows_left_out", [],
        "Series omitted to limit the response's size, or because the scraper may not see names.";
}

/// A name on the page.
struct Row {
    /// With the prefix `ringlane_`.
    name: String,
    kind: Kind,
    /// What tells its values apart.
    labels: &'static [&'static str],
    meaning: &'static str,
}

fn counter(name: &str, meaning: &'static str) -> Row {
    Row { name: format!("ringlane_{name}_total"), kind: Kind::Counter, labels: &[], meaning }
}

/// The page as it is written: the values of a family stand together, whenever they come.
pub(crate) struct Page {
    counters: String,
    families: Vec<String>,
    bytes: usize,
    left_out: usize,
    names: Names,
    has_withheld: bool,
}

impl Page {
    /// Begins a page with the counters of all shards.
    pub(crate) fn new(names: Names, counters: impl Fn(&str) -> u64) -> Self {
        let mut text = String::new();
        for (name, meaning) in Metrics::COUNTERS {
            let row = counter(name, meaning);
            let _ = writeln!(text, "{}{} {}", head(&row), row.name, counters(name));
        }
        let families = vec![String::new(); Family::ALL.len()];
        Self { counters: text, families, bytes: 0, left_out: 0, names, has_withheld: false }
    }

    /// Adds a value; `labels` are those of the family, in order.
    ///
    /// # Panics
    /// When there are more or fewer.
    pub(crate) fn add(&mut self, family: Family, labels: &[&str], value: impl Display) {
        self.add_row(family, "", labels, None, value);
    }

    /// Adds a histogram.
    pub(crate) fn add_durations(&mut self, family: Family, labels: &[&str], durations: &Durations) {
        let mut count = 0;
        let bounds = BUCKETS_US.iter().map(|us| seconds(*us).to_string());
        for (bound, more) in bounds.chain(["+Inf".into()]).zip(durations.buckets) {
            count += more;
            self.add_row(family, "_bucket", labels, Some(&bound), count);
        }
        self.add_row(family, "_sum", labels, None, durations.total.as_secs_f64());
        self.add_row(family, "_count", labels, None, count);
    }

    fn add_row(
        &mut self,
        family: Family,
        suffix: &str,
        labels: &[&str],
        bound: Option<&str>,
        value: impl Display,
    ) {
        if self.bytes > PAGE_BYTES_MAX {
            self.left_out += 1;
            return;
        }
        let row = family.row();
        assert_eq!(labels.len(), row.labels.len(), "{} has its labels", row.name);
        if self.names != Names::Shown && row.labels.iter().any(|it| NAME_LABELS.contains(it)) {
            self.left_out += usize::from(self.names == Names::Withheld);
            self.has_withheld = true;
            return;
        }
        let text = &mut self.families[family as usize];
        let before = text.len();
        text.push_str(&row.name);
        text.push_str(suffix);
        let named = row.labels.iter().copied().zip(labels.iter().copied());
        for (index, (name, value)) in named.chain(bound.map(|bound| ("le", bound))).enumerate() {
            text.push(if index == 0 { '{' } else { ',' });
            let _ = write!(text, "{name}=\"{}\"", escaped(value));
        }
        if !labels.is_empty() || bound.is_some() {
            text.push('}');
        }
        let _ = writeln!(text, " {value}");
        self.bytes += text.len() - before;
    }

    /// Returns how many more bytes fit.
    pub(crate) fn room(&self) -> usize {
        PAGE_BYTES_MAX.saturating_sub(self.bytes)
    }

    /// Counts rows that were not collected, because there is no room for them.
    pub(crate) fn leave_out(&mut self, rows: usize) {
        self.left_out += rows;
    }

    /// Returns the text.
    pub(crate) fn finish(mut self) -> String {
        self.bytes = 0;
        self.add(Family::RowsLeftOut, &[], self.left_out);
        let mut text = self.counters;
        if self.has_withheld {
            text.insert_str(0, &format!("{WITHHELD}\n"));
        }
        for (family, values) in Family::ALL.iter().zip(self.families) {
            if !values.is_empty() {
                text.push_str(&head(&family.row()));
                text.push_str(&values);
            }
        }
        text
    }
}

/// Returns the two lines above the values of a family.
fn head(row: &Row) -> String {
    let Row { name, kind, meaning, .. } = row;
    format!("# HELP {name} {meaning}\n# TYPE {name} {}\n", kind.name())
}

fn seconds(us: u64) -> f64 {
    us as f64 / 1e6
}

fn escaped(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_a_family_stand_together_under_their_meaning() {
        let mut page = Page::new(Names::Shown, |name| u64::from(name == "requests"));
        page.add(Family::Brokers, &["live"], 2);
        page.add(Family::Connections, &[], 7);
        page.add(Family::Brokers, &["a \"b\"\\\n"], 1);
        let text = page.finish();
        assert!(
            text.contains("# TYPE ringlane_requests_total counter\nringlane_requests_total 1\n")
        );
        let brokers = "# TYPE ringlane_brokers gauge\nringlane_brokers{state=\"live\"} 2\n\
                       ringlane_brokers{state=\"a \\\"b\\\"\\\\\\n\"} 1\n";
        assert!(text.contains(brokers), "{text}");
        assert!(text.contains("\nringlane_connections 7\n"), "{text}");
        assert!(!text.contains("ringlane_groups"), "no values, no family");
    }

    #[test]
    fn the_buckets_of_a_histogram_add_up() {
        let mut durations =
            Durations { total: std::time::Duration::from_millis(3), ..Durations::default() };
        (durations.buckets[0], durations.buckets[15]) = (2, 1);
        let mut page = Page::new(Names::Shown, |_| 0);
        page.add_durations(Family::RequestDuration, &["Fetch"], &durations);
        let text = page.finish();
        for line in [
            "_bucket{api=\"Fetch\",le=\"0.0001\"} 2",
            "_bucket{api=\"Fetch\",le=\"10\"} 2",
            "_bucket{api=\"Fetch\",le=\"+Inf\"} 3",
            "_sum{api=\"Fetch\"} 0.003",
            "_count{api=\"Fetch\"} 3",
        ] {
            assert!(
                text.contains(&format!("\nringlane_request_duration_seconds{line}\n")),
                "{text}"
            );
        }
    }

    #[test]
    fn a_page_without_room_says_what_it_lacks() {
        let mut page = Page::new(Names::Shown, |_| 0);
        let topic = "t".repeat(1 << 20);
        for partition in 0..20 {
            page.add(Family::PartitionBytes, &[&topic, &partition.to_string()], 0);
        }
        let text = page.finish();
        assert!(text.len() < PAGE_BYTES_MAX + (2 << 20));
        assert!(text.ends_with("\nringlane_rows_left_out 4\n"), "16 have room, and one more");
    }

    /// A new label must be listed here or in `NAME_LABELS`.
    #[test]
    fn every_label_is_known_to_be_a_name_or_harmless() {
        let harmless = "api stage window error shard use version metadata_level commit state kind \
            broker fault directory cause type listener mirror status setting";
        for row in Family::ALL.iter().map(|family| family.row()) {
            let is_harmless = |label: &&str| harmless.split(' ').any(|it| it == *label);
            let is_withheld = row.labels.iter().any(|label| NAME_LABELS.contains(label));
            assert!(is_withheld || row.labels.iter().all(is_harmless), "{}", row.name);
        }
    }

    /// docs/reference/metrics.md has this table.
    #[test]
    fn the_manual_has_every_name() {
        let mut rows = String::from("| name | type | labels | meaning |\n|---|---|---|---|\n");
        let counters = Metrics::COUNTERS.iter().map(|(name, meaning)| counter(name, meaning));
        let all = counters.chain(Family::ALL.iter().map(|family| family.row()));
        for Row { name, kind, labels, meaning } in all {
            let labels = if labels.is_empty() { "–".into() } else { labels.join(", ") };
            let _ = writeln!(rows, "| `{name}` | {} | {labels} | {meaning} |", kind.name());
        }
        let page = include_str!("../../../../docs/reference/metrics.md");
        let table = format!("<!-- metrics: begin -->\n\n{rows}\n<!-- metrics: end -->\n");
        assert!(page.contains(&table), "the page needs this table:\n{table}");
    }
}
