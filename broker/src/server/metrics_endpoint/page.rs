//! What the page has, and Prometheus' text format for it. docs/reference/metrics.md derives from the
//! table here and from the counters of a shard.

use std::fmt::{Display, Write};

use ringlane_reactor::{BUCKETS_US, Durations};

use crate::shard::metrics::Metrics;

/// The page is no longer. Rows that are added later are left out.
const PAGE_BYTES_MAX: usize = 16 << 20;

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
    RequestDuration: Histogram, "request_duration_seconds", ["api"], "Time from the last byte of a request to its answer. Fetches wait for records, joins for members.";
    ProduceStage: Histogram, "produce_stage_seconds", ["stage"],
        "Time of a batch in each stage: queue, append, disk, replication. For send, of a response.";
    ProduceHeldBack: Histogram, "produce_held_back_seconds", [],
        "Pauses in which a producer was not read, because its produces waited for followers or the disk.";
    RequestErrors: Counter, "request_errors_total", ["api", "error"], "Error codes in answers.";
    Connections: Gauge, "connections", [], "Connections of clients.";
    AuditDrops: Counter, "audit_events_dropped_total", [],
        "Audit events that were lost because their queue was full.";
    Stalls: Counter, "stalls_total", [], "Iterations of an event loop that took 1 ms or more.";
    StalledSeconds: Counter, "stalled_seconds_total", [], "The time that these iterations took.";
    StallDuration: Histogram, "stall_duration_seconds", [], "The same iterations by duration.";
    ShardCpu: Counter, "shard_cpu_seconds_total", ["shard"], "CPU time of a shard's thread.";
    Memory: Gauge, "memory_bytes", ["use"],
        "Memory of requests, write_buffers, direct_writes, batch_cache and remote_cache.";
    BuildInfo: Gauge, "build_info", ["version", "metadata_level"],
        "Always 1. Its labels are this node's release and the highest level that it supports.";
    BuildCommitInfo: Gauge, "build_commit_info", ["commit"],
        "Always 1. Its label is the commit that this node's binary was built from.";
    Brokers: Gauge, "brokers", ["state"], "Registered brokers: live or fenced.";
    InMaintenance: Gauge, "brokers_in_maintenance", [],
        "Brokers in maintenance. Rebalances pause while there is one.";
    ActiveController: Gauge, "active_controller", [], "1 on the active controller, else 0.";
    Healthy: Gauge, "healthy", [], "1 while GET /health responds with 200, else 0.";
    HealthFaults: Gauge, "health_faults", ["kind"],
        "The faults of GET /health/cluster that this node knows without asking another.";
    Unreachable: Gauge, "brokers_unreachable", [],
        "Live neighbours and replication peers that this broker cannot connect to.";
    BrokerDown: Gauge, "broker_down", ["broker", "state"],
        "1 for each broker that is fenced, or that is live and unreachable from this one.";
    Leaders: Gauge, "partitions_led", [], "Partitions that this broker leads.";
    Replicas: Gauge, "partitions_held", [], "Partitions that this broker has a replica of.";
    OutOfSync: Gauge, "replicas_out_of_sync", [], "Replicas that are not in sync, of the partitions led here.";
    BelowMinIsr: Gauge, "partitions_below_min_isr", [], "Partitions led here that refuse acks=all: too few replicas are in sync.";
    WithoutLeader: Gauge, "partitions_without_leader", [], "Partitions of the cluster that nobody leads.";
    BalancerMoves: Gauge, "balancer_moves", [], "Running and queued moves of the cluster.";
    BalancerBlocked: Gauge, "balancer_blocked_replicas", [],
        "Replicas that cannot leave a dead or decommissioning broker, up to 1,000.";
    OfflineLogs: Gauge, "logs_offline", [], "Logs of this broker that cannot be used. Its log says why.";
    FaultyReplicas: Gauge, "replicas_faulty", ["fault"],
        "Replicas here that are damaged, full, hung or offline, in a cluster of several brokers.";
    DirectoryOnline: Gauge, "log_directory_online", ["directory"], "1 for a log directory that works, else 0.";
    DirectoryHung: Gauge, "log_directory_hung", ["directory"],
        "1 from when its disk has hung for ringlane.disk.timeout.ms until it has recovered, else 0.";
    DirectoryBytes: Gauge, "log_directory_bytes", ["directory"], "Bytes of the logs in a log directory.";
    VolumeBytes: Gauge, "volume_bytes", ["directory"], "Size of the file system of a log directory.";
    VolumeFreeBytes: Gauge, "volume_free_bytes", ["directory"], "What is free of it.";
    JournalGroups: Counter, "journal_groups_total", ["directory"], "Writes to the journals: each acknowledges a group of batches.";
    JournalEntries: Counter, "journal_entries_total", ["directory"], "Batches in them.";
    JournalBytes: Counter, "journal_bytes_total", ["directory"], "Bytes of these writes.";
    JournalWaits: Counter, "journal_full_total", ["directory"], "How often produces waited for a checkpoint because a journal was full.";
    CommitDuration: Histogram, "commit_duration_seconds", ["directory"],
        "Time that the device took for a durable write to a journal.";
    PacedCommits: Counter, "commits_paced_total", ["directory"],
        "Commits that waited for more batches, to keep the device at most half busy.";
    SlowCommits: Counter, "slow_commits_total", ["directory", "cause"],
        "Commits of 50 ms or more, by where most of their time went.";
    BackgroundRate: Gauge, "background_budget_bytes_per_second", ["directory"],
        "What background work may write while there are commits. It may read four times as much.";
    BackgroundWait: Counter, "background_wait_seconds_total", ["directory"],
        "How long background work, deletions and cold reads waited for that budget.";
    DeviceBandwidth: Gauge, "device_bandwidth_bytes_per_second", ["directory"],
        "The most written in a second, or as measured. 0 until commits have had a standing queue.";
    DeviceSync: Gauge, "device_sync_seconds", ["directory"],
        "The time to write and sync the last group of segments, for each of them.";
    DeviceFlush: Gauge, "device_flush_seconds", ["directory"],
        "The shortest durable write to a journal so far.";
    DeviceBreakEven: Gauge, "device_break_even_bytes", ["directory"],
        "While the device is too busy for the journal, a partition with this many pending bytes \
         writes them once. Else 0.";
    BypassedBytes: Counter, "journal_bypassed_bytes_total", ["directory"],
        "Bytes of durable batches that were written only to their segments.";
    DirectBytes: Counter, "segment_direct_bytes_total", ["directory"],
        "Bytes written to segments with O_DIRECT.";
    SegmentSyncs: Counter, "segment_syncs_total", ["directory"],
        "Syncs of segments that acknowledged batches which bypassed the journal.";
    Checkpoints: Counter, "checkpoints_total", ["directory"], "Rounds of checkpoints.";
    CheckpointSeconds: Counter, "checkpoint_sync_seconds_total", ["directory"], "What their syncs took.";
    CheckpointSecondsMax: Gauge, "checkpoint_sync_seconds_max", ["directory"], "The longest of them since the start.";
    Groups: Gauge, "groups", ["state"], "Groups that this broker coordinates.";
    GroupsByType: Gauge, "groups_by_type", ["type", "state"],
        "The same by type: classic, consumer, share or streams.";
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
        "Size of their closed segments that are not uploaded yet.";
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
        "Partitions whose source no longer continues the copy.";
    MirrorErrors: Gauge, "mirror_errors", ["mirror"],
        "Errors in a mirror's status, including one for each skipped or failing topic.";
    MirrorLag: Gauge, "mirror_lag", ["mirror", "topic"],
        "Offsets that remain to be copied, by the source's last known ends.";
    TopicRequests: Counter, "topic_requests_total", ["topic"],
        "Partitions in produces, and in fetch responses with records or an error.";
    TopicErrors: Counter, "topic_errors_total", ["topic"],
        "Those of them with an error.";
    TopicProducedBytes: Counter, "topic_produced_bytes_total", ["topic"],
        "Bytes of acknowledged batches.";
    TopicProducedRecords: Counter, "topic_produced_records_total", ["topic"],
        "Records in them.";
    TopicProducedBatches: Counter, "topic_produced_batches_total", ["topic"],
        "Acknowledged batches.";
    TopicFetchedBytes: Counter, "topic_fetched_bytes_total", ["topic"],
        "Bytes of records sent to consumers.";
    TopicColdBytes: Counter, "topic_cold_bytes_total", ["topic"],
        "Of these, the bytes from a disk or the remote store. Share groups are left out.";
    ClientRequests: Counter, "client_requests_total", ["user", "client_id"],
        "Requests of a client, except ApiVersions and logins.";
    ClientErrors: Counter, "client_errors_total", ["user", "client_id"],
        "Error codes in its responses.";
    ClientProducedBytes: Counter, "client_produced_bytes_total", ["user", "client_id"],
        "Bytes of its acknowledged batches.";
    ClientProducedRecords: Counter, "client_produced_records_total", ["user", "client_id"],
        "Records in them.";
    ClientProducedBatches: Counter, "client_produced_batches_total", ["user", "client_id"],
        "Its acknowledged batches.";
    ClientFetchedBytes: Counter, "client_fetched_bytes_total", ["user", "client_id"],
        "Bytes of records sent to it.";
    ClientColdBytes: Counter, "client_cold_bytes_total", ["user", "client_id"],
        "Of these, the bytes from a disk or the remote store. Share groups are left out.";
    ClientThrottled: Counter, "client_throttled_seconds_total", ["user", "client_id"],
        "The throttle times in its responses, which quotas cause.";
    StableOffsetLag: Gauge, "last_stable_offset_lag_records", ["topic", "partition"],
        "High watermark minus last stable offset of a partition led here.";
    FollowerLag: Gauge, "follower_lag_records", ["topic", "partition"], "Records that the slowest replica of a partition led here lacks.";
    StartOffset: Gauge, "partition_start_offset", ["topic", "partition"],
        "Log start offset of a partition that this broker has a replica of.";
    EndOffset: Gauge, "partition_end_offset", ["topic", "partition"], "End of the visible records of a partition that this broker has a replica of.";
    PartitionBytes: Gauge, "partition_bytes", ["topic", "partition"], "Size of its log here.";
    GroupMembers: Gauge, "group_members", ["group", "type"],
        "Members of a group. On the group's coordinator.";
    GroupOffset: Gauge, "group_offset", ["group", "topic", "partition"], "Offset that a group has committed. On the group's coordinator.";
    GroupLag: Gauge, "group_lag_records", ["group", "topic", "partition"], "Retained records after that offset, where the coordinator has a replica of the partition.";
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
        "First offset that a share group has not settled. On the share coordinator.";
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
    ClientMetric: Gauge, "client_metric", ["client_id", "instance", "metric", "attributes"], "What clients report of themselves, where a subscription asks for it (KIP-714).";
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
    LimitMax: Gauge, "limit_max", ["setting"], "The value of that limit.";
    ScrubEnded: Gauge, "scrub_pass_end_timestamp_seconds", [],
        "When the scrubber last ended a whole pass, on the shard where that is longest ago. 0 before the first.";
    CleanerDirtyRatio: Gauge, "cleaner_dirty_ratio_max", [],
        "The dirty share of the dirtiest log that is due for compaction, or 0.";
    CleanerSinceRound: Gauge, "cleaner_seconds_since_round_max", [],
        "The longest time since a shard's cleaner completed a round or found none due.";
    UncleanableLogs: Gauge, "cleaner_uncleanable_logs", [],
        "Logs that compaction skips after a failure. The broker's log says why.";
    UncleanableBytes: Gauge, "cleaner_uncleanable_bytes", [],
        "Their size.";
    DeletionBacklog: Gauge, "deletion_backlog_bytes", ["directory"],
        "Bytes of deleted logs and segments that still take space on its file system.";
    CatchUpBytes: Gauge, "catch_up_left_bytes", ["topic", "partition", "broker"],
        "What a replica outside the ISR still has to copy of a partition led here.";
    CatchUpRate: Gauge, "catch_up_bytes_per_second", ["topic", "partition", "broker"],
        "How fast it copies.";
    CatchUpSeconds: Gauge, "catch_up_left_seconds", ["topic", "partition", "broker"],
        "When it will be in sync. Absent while it does not gain on the producers.";
    RowsLeftOut: Gauge, "rows_left_out", [], "Rows of partitions and groups that this page has no room for.";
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
}

impl Page {
    /// Begins a page with the counters of all shards.
    pub(crate) fn new(counters: impl Fn(&str) -> u64) -> Self {
        let mut text = String::new();
        for (name, meaning) in Metrics::COUNTERS {
            let row = counter(name, meaning);
            let _ = writeln!(text, "{}{} {}", head(&row), row.name, counters(name));
        }
        let families = vec![String::new(); Family::ALL.len()];
        Self { counters: text, families, bytes: 0, left_out: 0 }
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
        let mut page = Page::new(|name| u64::from(name == "requests"));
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
        let mut page = Page::new(|_| 0);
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
        let mut page = Page::new(|_| 0);
        let topic = "t".repeat(1 << 20);
        for partition in 0..20 {
            page.add(Family::PartitionBytes, &[&topic, &partition.to_string()], 0);
        }
        let text = page.finish();
        assert!(text.len() < PAGE_BYTES_MAX + (2 << 20));
        assert!(text.ends_with("\nringlane_rows_left_out 4\n"), "16 have room, and one more");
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
