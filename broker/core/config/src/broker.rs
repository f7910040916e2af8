//! The broker's settings: Kafka's names, meanings and defaults (`server.properties`), and ours under `ringlane.`.

mod derived;

use ringlane_batch::TimestampType;
use ringlane_properties::Properties;
use ringlane_reactor::Driver;
use ringlane_storage::SegmentWriter;

use super::cluster::{roles, servers, voters};
use super::commit::CommitMode;
use super::connections::{AddressOverrides, ListenerLimits};
use super::group_values::{
    CONSUMER_ASSIGNORS, DEAD_LETTERS_TOPIC, DEFAULT_PROTOCOLS, ISOLATION_LEVELS, SHARE_ASSIGNORS,
    STREAMS_ASSIGNORS, Words, assignors, client_tags, dead_letter_topic, migration_policy, one_of,
    rebalance_protocols,
};
use super::http;
use super::policy::{
    CleanupPolicy, CompressionType, ThrottledReplicas, gzip_level, replica_selector,
    unlimited_or_at_least_one,
};
use super::security;
use super::table::settings;
use super::topic::RECORD_BYTES_MAX;
use super::value::{Endpoints, above_zero, any, not_empty, security_protocol, within};
use super::write_once::DriveSpeed;

const MIB: i32 = 1024 * 1024;

settings! {
    /// Every setting of a broker.
    BrokerConfig() {
        /// The [security settings](super::SECURITY_SETTINGS) that were given, without defaults.
        security: Properties, security::set
    } {
        /// The connection limits that were given with a listener's prefix.
        listener_limits: ListenerLimits, ListenerLimits::set
    } {
        /// What was given at startup, under the names that were used.
        startup_values: super::StartupValues
    };
    fixed node_id: i32 = 1, "node.id", within(0, 999_999),
        "The id of this node, unique in its cluster.";
    fixed cluster_id: String = String::new(), "ringlane.cluster.id", super::cluster::id,
        "The id of a new cluster. The node rejects another cluster's data and controllers. If \
         unset, a new cluster gets a random id.";
    fixed process_roles: String as List = String::new(), "process.roles", roles,
        "The roles of this node: broker, controller, or broker,controller. Empty means both.";
    fixed controller_quorum_voters: String as List = String::new(), "controller.quorum.voters", voters,
        "Comma-separated voters of the controller quorum, each as ID@host:port. If this and \
         controller.quorum.bootstrap.servers are empty, the node forms a cluster of one, which \
         others may join.";
    fixed controller_quorum_bootstrap_servers: String as List = String::new(), "controller.quorum.bootstrap.servers", servers,
        "Comma-separated host:port addresses of the controllers of the cluster to join.";
    fixed listeners: Endpoints = Endpoints::default(), "listeners", any,
        "Comma-separated addresses to listen on, each as NAME://host:port. An empty host binds all \
         interfaces. If unset, it follows advertised.listeners, or is localhost:9092.";
    fixed advertised_listeners: Endpoints = Endpoints::default(), "advertised.listeners", any,
        "The addresses given to clients and other brokers, if they differ from listeners.";
    fixed listener_security_protocol_map: String = "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT".into(), "listener.security.protocol.map", any,
        "The security protocol of each listener, as comma-separated NAME:PROTOCOL pairs. The \
         protocols are PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL.";
    fixed inter_broker_listener_name: String = String::new(), "inter.broker.listener.name", any,
        "The listener used for traffic between brokers. If unset: the first with \
         security.inter.broker.protocol, or else the first client listener.";
    fixed security_inter_broker_protocol: String = "PLAINTEXT".into(), "security.inter.broker.protocol", security_protocol,
        "Selects the inter-broker listener by its protocol, instead of by its name.";
    fixed log_dirs: String as List = "ringlane-data".into(), "log.dirs", not_empty,
        "Comma-separated data directories, one per disk (KIP-112).";
    dynamic cordoned_log_dirs: String as List = String::new(), "cordoned.log.dirs", any,
        "Comma-separated entries of log.dirs that get no new replicas, or * for all (KIP-1066).";
    fixed metadata_log_dir: String = String::new(), "metadata.log.dir", any,
        "The directory for the cluster metadata log. If unset: the first of log.dirs.";
    fixed num_partitions: i32 = 1, "num.partitions", within(1, 100_000),
        "The default partition count of new topics.";
    fixed default_replication_factor: i16 = 3, "default.replication.factor", within(1, i16::MAX),
        "The default replication factor of new topics. If unset, a cluster of fewer than three \
         brokers uses their number, and such topics grow as brokers join (Kafka: 1).";
    fixed auto_create_topics_enable: bool = true, "auto.create.topics.enable", any,
        "Create a missing topic when a client requests its metadata. If unset, the successor of a \
         recently deleted topic keeps records as long as that one did.";
    fixed delete_topic_enable: bool = true, "delete.topic.enable", any, "Allow clients to delete topics.";
    dynamic min_insync_replicas: i32 = 2, "min.insync.replicas", within(1, i32::MAX),
        "Minimum ISR size for produces with acks=all. Below it they fail with NOT_ENOUGH_REPLICAS, \
         and the high watermark does not advance. If unset, it is 1 for partitions with fewer than \
         three replicas (Kafka: always 1).";
    fixed broker_rack: String = String::new(), "broker.rack", any,
        "The rack or zone of this broker. The replicas of a partition are spread over racks.";
    fixed broker_session_timeout_ms: i32 = 2000, "broker.session.timeout.ms", within(1, i32::MAX),
        "Time without a heartbeat after which the controller fences a broker and elects new \
         leaders for its partitions (Kafka: 9000). At least 9000 while several brokers miss \
         heartbeats.";
    fixed broker_heartbeat_interval_ms: i32 = 200, "broker.heartbeat.interval.ms", within(1, i32::MAX),
        "Time between a broker's heartbeats to the active controller (Kafka: 2000).";
    fixed controlled_shutdown_enable: bool = true, "controlled.shutdown.enable", any,
        "Move partition leadership to other brokers before shutting down.";
    fixed replica_lag_time_max_ms: i64 = 30_000, "replica.lag.time.max.ms", within(1, i64::MAX),
        "A follower that has not caught up with its leader for this long is removed from the ISR.";
    fixed crash_confirmation_timeout_ms: i64 = 300_000, "ringlane.crash.confirmation.timeout.ms",
        within(3_000, i64::MAX),
        "After a crash of several brokers, a leader serves no reads or writes for at most this \
         long, until another replica has confirmed its log, which may be a restored snapshot.";
    dynamic unclean_leader_election_enable: bool = false, "unclean.leader.election.enable", any,
        "Elect an out-of-sync replica when no in-sync or eligible replica is available. \
         Acknowledged records may be lost. Takes effect once set on all live brokers.";
    fixed metadata_auto_upgrade: bool = true, "ringlane.metadata.auto.upgrade", any,
        "Raise ringlane.metadata.version once every node supports the new level. With false on \
         any node, a level of 10 or higher stays, and a rollback remains possible.";
    fixed auto_leader_rebalance_enable: bool = true, "auto.leader.rebalance.enable", any,
        "Periodically move leadership back to each partition's preferred replica.";
    fixed leader_imbalance_check_interval_seconds: i64 = 300, "leader.imbalance.check.interval.seconds", within(1, i64::MAX),
        "Time between checks for partitions not led by their preferred replica.";
    fixed leader_imbalance_per_broker_percentage: i32 = 10, "leader.imbalance.per.broker.percentage", within(0, i32::MAX),
        "Leadership moves back to a broker when others lead more than this percentage of the \
         partitions that prefer it.";
    dynamic balance_continuous: bool = false, "ringlane.balance.continuous", any,
        "Rebalance brokers and cores automatically, and replace the replicas of a broker that \
         stays down.";
    dynamic balance_interval_ms: i64 = 300_000, "ringlane.balance.interval.ms",
        within(1000, i64::MAX),
        "Time between the checks of continuous balancing. Write rates are averaged over it.";
    dynamic balance_dead_broker_ms: i64 = 900_000, "ringlane.balance.dead.broker.ms",
        within(1000, i64::MAX),
        "How long a broker must be down before continuous balancing replaces its replicas.";
    dynamic balance_disk_max_percent: i32 = 85, "ringlane.balance.disk.max.percent", within(1, 100),
        "A rebalance moves replicas off brokers with fuller disks, and fills no disk beyond this.";
    dynamic balance_moves_max: i32 = 16, "ringlane.balance.moves.max", within(1, 256),
        "Maximum number of replicas that the balancer copies to one broker at a time.";
    dynamic balance_throttled_rate: i64 = 50 << 20, "ringlane.balance.throttled.rate",
        within(0, i64::MAX),
        "Maximum bytes per second that a broker sends, and receives, for replica moves by the \
         balancer and Ringlane's commands. Records produced during a move do not count. 0 pauses \
         the copying.";
    fixed replica_selector_class: String = String::new(), "replica.selector.class", replica_selector,
        "Set to org.apache.kafka.common.replica.RackAwareReplicaSelector to let consumers fetch \
         from a replica in their rack (KIP-392). If unset, they fetch from the leader.";
    dynamic leader_replication_throttled_rate: i64 = i64::MAX, "leader.replication.throttled.rate", within(0, i64::MAX),
        "Maximum bytes per second that this broker sends for the replicas in \
         leader.replication.throttled.replicas.";
    dynamic follower_replication_throttled_rate: i64 = i64::MAX, "follower.replication.throttled.rate", within(0, i64::MAX),
        "Maximum bytes per second that this broker receives for the replicas in \
         follower.replication.throttled.replicas.";
    dynamic replica_alter_log_dirs_io_max_bytes_per_second: i64 = i64::MAX, "replica.alter.log.dirs.io.max.bytes.per.second", within(0, i64::MAX),
        "Maximum bytes per second copied when replicas move between this broker's log directories.";
    dynamic leader_replication_throttled_replicas: ThrottledReplicas = ThrottledReplicas::NONE, "leader.replication.throttled.replicas", any,
        "Replicas throttled on the leader side: comma-separated PARTITION:BROKER pairs, or * for \
         all.";
    dynamic follower_replication_throttled_replicas: ThrottledReplicas = ThrottledReplicas::NONE, "follower.replication.throttled.replicas", any,
        "Replicas throttled on the follower side: comma-separated PARTITION:BROKER pairs, or * for \
         all.";
    dynamic message_max_bytes: i32 = 1_048_588, "message.max.bytes", within(0, i32::MAX),
        "Maximum size of a record batch, after compression.";
    dynamic max_decompressed_message_bytes: i32 = RECORD_BYTES_MAX,
        "max.decompressed.message.bytes", within(1, RECORD_BYTES_MAX),
        "Maximum decompressed size of one record in a compressed batch. Checked on produce, not \
         for stored records.";
    dynamic log_segment_bytes: i32 = 1024 * MIB, "log.segment.bytes", within(14, i32::MAX),
        "Size at which the log rolls to a new segment.";
    dynamic log_roll_ms: i64 = 604_800_000, "log.roll.ms", within(1, i64::MAX),
        "Age at which the log rolls to a new segment, even if the active one is not full.";
    dynamic log_roll_jitter_ms: i64 = 0, "log.roll.jitter.ms", within(0, i64::MAX),
        "Maximum random time subtracted from segment.ms, so that segments do not all roll \
         together.";
    dynamic log_retention_ms: i64 = 604_800_000, "log.retention.ms", unlimited_or_at_least_one,
        "A segment is deleted when its newest record is older than this. -1 means no time limit.";
    dynamic log_retention_bytes: i64 = -1, "log.retention.bytes", any,
        "Size of a partition above which its oldest segments are deleted. -1 means no size limit.";
    fixed log_retention_check_interval_ms: i64 = 300_000, "log.retention.check.interval.ms", within(1, i64::MAX),
        "Time between checks for segments that retention can delete.";
    fixed remote_log_storage_system_enable: bool = false,
        "remote.log.storage.system.enable", any,
        "Allow topics to use tiered storage (KIP-405). Needs ringlane.remote.url.";
    fixed remote_url: String = String::new(), "ringlane.remote.url", any,
        "The remote store: s3://BUCKET/PREFIX, or file:///PATH of a directory that all brokers \
         share. Each cluster needs its own prefix.";
    fixed remote_endpoint: String = String::new(), "ringlane.remote.endpoint", any,
        "The URL of the S3 server. Empty means AWS_ENDPOINT_URL, or else Amazon S3.";
    fixed remote_region: String = String::new(), "ringlane.remote.region", any,
        "The bucket's region. Empty means AWS_REGION, that of the AWS profile, or us-east-1.";
    fixed remote_addressing_style: String = "auto".to_owned(),
        "ringlane.remote.addressing.style", any,
        "path sends requests to HOST/BUCKET, and virtual to BUCKET.HOST. auto means virtual at \
         Amazon's own endpoint, unless the bucket's name has dots, and otherwise path.";
    fixed remote_checksum: String = "crc32c".to_owned(), "ringlane.remote.checksum", any,
        "The checksum with which S3 verifies uploads: crc32c, crc32, sha1, sha256, md5 or none.";
    fixed remote_encryption: String = "none".to_owned(), "ringlane.remote.encryption", any,
        "Server-side encryption: sse-s3, sse-kms or sse-c. With none, the bucket's default applies.";
    fixed remote_kms_key_id: String = String::new(), "ringlane.remote.encryption.kms.key.id", any,
        "The id, ARN or alias of the key for sse-kms. Empty means the store's default key.";
    fixed remote_kms_bucket_key_enable: bool = false,
        "ringlane.remote.encryption.kms.bucket.key.enable", any,
        "Ask for an S3 Bucket Key with sse-kms, which saves calls to KMS.";
    fixed remote_instance_role_enable: bool = false, "ringlane.remote.instance.role.enable", any,
        "Without other credentials, use the instance's or container's metadata service.";
    fixed remote_request_timeout_ms: i32 = 30_000,
        "ringlane.remote.request.timeout.ms", within(1, i32::MAX),
        "Time without progress after which a request to S3 or to a file:// store is retried.";
    fixed remote_cache_bytes: i64 = 1 << 30, "ringlane.remote.cache.bytes", within(0, i64::MAX),
        "Disk space for downloaded records. 0 caches only in memory.";
    fixed remote_memory_bytes: i64 = -1, "ringlane.remote.memory.bytes", within(-1, i64::MAX),
        "Memory that all shards share for the caches and transfers of tiered storage. With -1, each \
         has its own limits. Defaults to an eighth of ringlane.memory.bytes if that is less.";
    fixed remote_cache_dir: String = String::new(), "ringlane.remote.cache.dir", any,
        "An existing directory to hold remote.cache. Empty means the first of log.dirs.";
    fixed remote_sweep_interval_ms: i32 = 21_600_000,
        "ringlane.remote.sweep.interval.ms", within(1, i32::MAX),
        "Time between scans for orphaned objects. An election or a failed upload also starts one.";
    fixed remote_log_manager_task_interval_ms: i64 = 30_000,
        "remote.log.manager.task.interval.ms", within(1, i32::MAX as i64),
        "Time between the uploads and retention checks of tiered topics.";
    dynamic remote_copy_max_bytes_per_second: i64 = i64::MAX,
        "remote.log.manager.copy.max.bytes.per.second", within(1, i64::MAX),
        "Maximum rate of this broker's uploads, shared by its busy shards.";
    dynamic remote_fetch_max_bytes_per_second: i64 = i64::MAX,
        "remote.log.manager.fetch.max.bytes.per.second", within(1, i64::MAX),
        "Maximum rate of this broker's downloads, shared by its busy shards.";
    dynamic remote_fetch_max_wait_ms: i32 = 500, "remote.fetch.max.wait.ms", within(1, i32::MAX),
        "How long a fetch with no records yet waits for a download, even past its own max wait.";
    dynamic remote_list_offsets_request_timeout_ms: i64 = 30_000,
        "remote.list.offsets.request.timeout.ms", within(1, i32::MAX as i64),
        "Timeout of ListOffsets on remote records, unless the request sets its own.";
    dynamic log_local_retention_ms: i64 = -2, "log.local.retention.ms", within(-2, i64::MAX),
        "An uploaded segment leaves the local disk when its newest record is older than this. -2 \
         means retention.ms.";
    dynamic log_local_retention_bytes: i64 = -2, "log.local.retention.bytes", within(-2, i64::MAX),
        "Local size of a partition above which uploaded segments leave the disk. -2 means \
         retention.bytes.";
    dynamic log_remote_copy_lag_ms: i64 = 0, "log.remote.copy.lag.ms", within(-1, i64::MAX),
        "A segment is uploaded when its newest record is this old, or by remote.copy.lag.bytes. \
         -1 means local.retention.ms.";
    dynamic log_remote_copy_lag_bytes: i64 = -1, "log.remote.copy.lag.bytes", within(-1, i64::MAX),
        "A segment is uploaded when this many bytes follow it, or by remote.copy.lag.ms. -1 means \
         local.retention.bytes.";
    dynamic log_segment_delete_delay_ms: i64 = 60_000, "log.segment.delete.delay.ms", within(0, i64::MAX),
        "How long the files of a deleted segment or topic stay on disk, unless it is nearly full.";
    dynamic log_index_interval_bytes: i32 = 4096, "log.index.interval.bytes", within(0, i32::MAX),
        "Bytes appended to a log between two entries of its offset index.";
    dynamic log_index_size_max_bytes: i32 = 10 * MIB, "log.index.size.max.bytes", within(4, i32::MAX),
        "Maximum size of a segment's index file. A full index rolls the segment.";
    dynamic log_cleanup_policy: CleanupPolicy = CleanupPolicy::DELETE, "log.cleanup.policy", any,
        "How old records are removed: delete (whole segments, by age and size), compact (keeps the \
         latest record of each key), or both. An empty list keeps everything.";
    dynamic log_cleaner_min_cleanable_ratio: f64 = 0.5, "log.cleaner.min.cleanable.ratio", within(0.0, 1.0),
        "A log is compacted when its fraction of uncompacted bytes exceeds this.";
    dynamic log_cleaner_min_compaction_lag_ms: i64 = 0, "log.cleaner.min.compaction.lag.ms", within(0, i64::MAX),
        "Minimum age of a record before compaction may remove it.";
    dynamic log_cleaner_max_compaction_lag_ms: i64 = i64::MAX, "log.cleaner.max.compaction.lag.ms", within(1, i64::MAX),
        "A log with an uncompacted record older than this is compacted regardless of its dirty \
         ratio.";
    dynamic log_cleaner_delete_retention_ms: i64 = 86_400_000, "log.cleaner.delete.retention.ms", within(0, i64::MAX),
        "How long tombstones and transaction markers are kept after compaction has removed their \
         records.";
    fixed log_cleaner_enable: bool = true, "log.cleaner.enable", any,
        "Run log compaction. If false, compacted topics such as __consumer_offsets grow without \
         limit.";
    dynamic log_cleaner_dedupe_buffer_size: i64 = 128 * MIB as i64, "log.cleaner.dedupe.buffer.size", within(1 << 20, i64::MAX),
        "Memory for compaction's key maps. A key takes 24 bytes. A shard borrows up to three \
         quarters of it for a round; the rest is divided among the shards.";
    dynamic log_cleaner_io_buffer_load_factor: f64 = 0.9, "log.cleaner.io.buffer.load.factor", any,
        "Maximum fill ratio of compaction's key map. Values are clamped to between 0.01 and 0.99.";
    dynamic log_cleaner_io_buffer_size: i32 = 512 * 1024, "log.cleaner.io.buffer.size", within(0, i32::MAX),
        "Size of the I/O buffers of each shard that compacts, at least 1 KiB.";
    dynamic log_cleaner_io_max_bytes_per_second: f64 = f64::MAX, "log.cleaner.io.max.bytes.per.second", above_zero,
        "Limit on the average bytes per second that compaction reads and writes, over all shards.";
    dynamic log_cleaner_backoff_ms: i64 = 15_000, "log.cleaner.backoff.ms", within(0, i64::MAX),
        "How long a shard's cleaner sleeps when no log needs compaction.";
    dynamic durable: bool = true, "ringlane.durable", any,
        "Acknowledge a record only after it is synced to disk. If false, acknowledge it from the \
         page cache, as Kafka does.";
    dynamic commit: CommitMode = CommitMode::Isr, "ringlane.commit", any,
        "When a record is committed: with isr, once every ISR member has it; with quorum, once \
         min.insync.replicas replicas and a majority have it on disk, so a slow replica delays \
         nothing.";
    dynamic retention_by_timestamp: bool = false, "ringlane.retention.by.timestamp", any,
        "Count a record's age from its timestamp alone, as Kafka does, and not from its append if \
         that is later. A record with an old timestamp is then deleted as soon as it arrives.";
    dynamic topic_shards_max: i64 = -1, "ringlane.topic.shards.max", unlimited_or_at_least_one,
        "Maximum shards per broker that hold a topic's replicas, or -1 for all. Applies to new \
         replicas; move existing ones with `ringlane cluster rebalance --shards`.";
    dynamic log_flush_interval_messages: i64 = i64::MAX, "log.flush.interval.messages", within(1, i64::MAX),
        "With ringlane.durable=false: sync a log after this many records, before acknowledging \
         more.";
    dynamic log_flush_interval_ms: i64 = i64::MAX, "log.flush.interval.ms", within(0, i64::MAX),
        "With ringlane.durable=false: maximum time that a record stays unsynced.";
    fixed journal_file_bytes: i32 = 64 * MIB, "ringlane.journal.file.bytes", within(65_536, i32::MAX),
        "Size of each file of a shard's write-ahead journal. A batch above half of this size \
         bypasses the journal.";
    fixed journal_files: i32 = 4, "ringlane.journal.files", within(2, 1024),
        "Number of journal files per shard and log directory. When all are full, produces wait for \
         a checkpoint.";
    fixed journal_group_bytes: i32 = 2 * MIB + 65_536, "ringlane.journal.group.bytes",
        within(65_536, 64 * MIB),
        "Maximum size of one journal write, unless a single batch is larger. An active journal \
         holds up to three buffers of this size.";
    fixed journal_auto_size: bool = true, "ringlane.journal.auto.size", any,
        "Creates journal files when they are needed, and limits them to an eighth of the volume. \
         Defaults to false if the size or the number of files is set.";
    fixed journal_max_bytes: i64 = 1024 * MIB as i64, "ringlane.journal.max.bytes", within(0, i64::MAX),
        "With ringlane.journal.auto.size on a fast drive: the size to which a shard's journal may \
         grow, so that checkpoints are two seconds apart.";
    fixed checkpoint_base_bytes: i32 = 256 << 10, "ringlane.journal.checkpoint.base.bytes", within(0, i32::MAX),
        "Unchanged data in a shard's checkpoint moves to a separate file once it reaches this \
         size. 0 rewrites everything each time.";
    fixed journal_preallocate: bool = true, "ringlane.journal.preallocate", any,
        "Reserves each journal file and fills it with zeros. If false, a file takes space as it is \
         written: its first commits are slower, and a full disk can take the directory offline.";
    fixed journal_pacing: bool = true, "ringlane.journal.pacing.enable", any,
        "Paces small concurrent commits to keep a disk at most half busy.";
    fixed disk_timeout_ms: i32 = 2000, "ringlane.disk.timeout.ms", within(0, i32::MAX),
        "A disk that completes no write for this long counts as hung, and other replicas take over \
         its partitions. 0 disables the check.";
    fixed disk_reserve_bytes: i64 = 32 << 20, "ringlane.disk.reserve.bytes", within(0, i64::MAX),
        "Disk space kept free for deletions and startup, at most 1/40 of the volume. The file \
         .reserve takes the same amount again.";
    fixed journal_bypass_bytes: i32 = 256 * 1024, "ringlane.journal.bypass.bytes",
        within(-1, i32::MAX),
        "A partition with this many bytes waiting for the disk bypasses the journal and writes \
         them only to its segment. -1 sends everything through the journal.";
    fixed journal_bypass_auto: bool = true, "ringlane.journal.bypass.auto", any,
        "Smaller appends also bypass the journal while a drive lacks the bandwidth for it. \
         Defaults to false if ringlane.journal.bypass.bytes is set.";
    fixed journal_bypass_drive: DriveSpeed = DriveSpeed::Auto, "ringlane.journal.bypass.drive", any,
        "With fast, 12 KiB of pending writes bypass the journal, which saves a drive's endurance \
         and costs CPU. With auto or slow, they do not.";
    fixed segment_writer: SegmentWriter = SegmentWriter::Adaptive, "ringlane.segment.writer", any,
        "How busy partitions write their segments: direct (O_DIRECT), cached (page cache), \
         or adaptive, which is direct except for partitions whose readers lag.";
    fixed segment_direct_bytes: i64 = 64 * MIB as i64, "ringlane.segment.direct.bytes",
        within(0, i64::MAX),
        "Size of the cache of recent O_DIRECT writes that serves consumers and followers, per \
         shard and log directory.";
    fixed segment_direct_max_bytes: i64 = 512 * MIB as i64, "ringlane.segment.direct.max.bytes",
        within(0, i64::MAX),
        "The size to which the ringlane.segment.direct.bytes cache may grow on cache misses. \
         Defaults to 0 if that is set. Applies only without ringlane.log.buffer.bytes.";
    fixed erase_deadline_ms: i32 = 3_600_000, "ringlane.erase.deadline.ms", within(300, i32::MAX),
        "Time after a deletion's delay by which journals and caches have lost the deleted records.";
    fixed scrub_bytes_per_second: i64 = 10 * MIB as i64, "ringlane.scrub.bytes.per.second", within(0, i64::MAX),
        "Maximum bytes per second that all shards together read from each device in the background \
         to find corrupt batches. 0 disables this scrubber.";
    fixed scrub_interval_ms: i64 = 604_800_000, "ringlane.scrub.interval.ms", within(1000, i64::MAX),
        "Time between the starts of two scrubber passes over all closed segments.";
    fixed shards: i32 = 0, "ringlane.shards", within(0, 1024),
        "Number of shards: threads that own connections and partitions. 0 runs one per \
         physical core that the process may use.";
    fixed shards_pinned: Option<bool> = None, "ringlane.shards.pinned", any,
        "Whether each shard is pinned to one CPU: true, false or auto. auto pins unless a CPU \
         quota is below the number of allowed CPUs. Set false if brokers share CPUs.";
    fixed reactor: Option<Driver> = None, "ringlane.reactor", any,
        "The I/O backend: io_uring, epoll or auto. auto uses io_uring if the host allows it, and \
         otherwise epoll.";
    fixed core_endpoints: bool = false, "ringlane.core.endpoints", any,
        "Give each shard its own port, after the listener's, so that clients connect directly to \
         the core that owns a partition.";
    fixed controller_listener_names: String as List = String::new(), "controller.listener.names", any,
        "Comma-separated names of the controller listeners. Nodes connect to the first. They are \
         not advertised to clients.";
    fixed metrics_listener: String = "localhost:9404".into(), "ringlane.metrics.listener", metrics_listener,
        "HTTP address for /metrics, /health, /live and /ready: ADDRESS:PORT, or :PORT for all \
         interfaces. Empty disables them. If the port is in use, the broker starts without them.";
    fixed console_listener: String = "localhost:9480".into(), "ringlane.console.listener",
        http::listener,
        "Address of the web console: ADDRESS:PORT, or :PORT for all interfaces. With https://, it \
         uses the ssl.* settings. Empty disables it. If the port is in use, the broker starts \
         without it.";
    fixed console_writable: bool = false, "ringlane.console.writable", any,
        "Allow changes through the console, within its user's ACLs. If false, it is read-only.";
    fixed registry_listener: String = String::new(), "ringlane.registry.listener", http::listener,
        "Address of the schema registry, such as 127.0.0.1:8081, or :8081 for all interfaces. With \
         https://, it uses the ssl.* settings. Empty disables it.";
    fixed registry_compatibility: String = "BACKWARD".into(), "ringlane.registry.compatibility",
        super::schemas::level,
        "The compatibility level of all subjects, until the registry's API sets one: BACKWARD, \
         FORWARD or FULL, one of these with _TRANSITIVE, or NONE.";
    fixed rest_listener: String = String::new(), "ringlane.rest.listener", http::listener,
        "Address of the REST proxy, such as 127.0.0.1:8082, or :8082 for all interfaces. With \
         https://, it uses the ssl.* settings. Empty disables it.";
    fixed webhook_listener: String = String::new(), "ringlane.webhook.listener", http::listener,
        "Address that serves only webhook endpoints, for senders on the internet, such as \
         https://:8443. It works without the REST proxy. Empty disables it.";
    fixed rest_body_max_bytes: i32 = 8 * MIB, "ringlane.rest.body.max.bytes", within(1024, 256 * MIB),
        "Maximum size of a REST proxy produce request's body, or of one record in a stream. Larger \
         ones get HTTP 413.";
    fixed rest_buffer_bytes: i64 = -1, "ringlane.rest.buffer.bytes", within(-1, i64::MAX),
        "Memory that all shards share for the bodies and unread records of the REST proxy and of \
         webhooks. -1 means 768 MiB, or 24 of the largest bodies if that is more. Defaults to a \
         sixteenth of ringlane.memory.bytes if that is less.";
    fixed rest_consumers_max: i32 = 128, "ringlane.rest.consumers.max", within(0, 65_536),
        "Maximum REST proxy consumer instances per caller on this broker. Further ones get HTTP \
         429. The limit for all callers is eight times this.";
    fixed rest_readers_max: i32 = 128, "ringlane.rest.readers.max", within(0, 65_536),
        "Maximum concurrent REST proxy reads without a consumer instance per caller, including \
         event streams. Further ones get HTTP 429. The limit for all callers is eight times this.";
    fixed rest_allowed_origins: String = String::new(), "ringlane.rest.allowed.origins",
        http::origins,
        "Comma-separated origins whose web pages may call the REST proxy, such as \
         https://shop.example.com. https://*.example.com allows a domain.";
    fixed rest_advertised_url: String = String::new(), "ringlane.rest.advertised.url", http::url,
        "The URL at which callers reach the REST proxy, for the links in its responses. Empty \
         takes it from each request's Host and X-Forwarded-* headers.";
    fixed http_allowed_hosts: String = String::new(), "ringlane.http.allowed.hosts", http::hosts,
        "Comma-separated host names of the console, the schema registry and the REST proxy, \
         besides IP addresses, localhost and the advertised hosts. *.example.com allows a domain, \
         and * any name.";
    fixed http_broker_listener_name: String = String::new(), "ringlane.http.broker.listener.name",
        any,
        "The listener that authenticates users of the console, the schema registry and the REST \
         proxy. Empty selects one with SCRAM, PLAIN or OAUTHBEARER or, if no listener \
         authenticates clients, the inter-broker listener.";
    dynamic producer_id_expiration_ms: i32 = 86_400_000, "producer.id.expiration.ms", within(1, i32::MAX),
        "How long a partition keeps the sequence numbers of an inactive idempotent producer.";
    fixed producer_id_expiration_check_interval_ms: i32 = 600_000,
        "producer.id.expiration.check.interval.ms", within(1, i32::MAX),
        "How often all partitions are checked for expired producers.";
    dynamic log_message_timestamp_type: TimestampType = TimestampType::CreateTime, "log.message.timestamp.type", any,
        "CreateTime keeps the producer's timestamps. LogAppendTime replaces them with the broker's \
         time of the append.";
    dynamic log_message_timestamp_before_max_ms: i64 = i64::MAX, "log.message.timestamp.before.max.ms", within(0, i64::MAX),
        "With CreateTime: reject records whose timestamp is more than this far in the past.";
    dynamic log_message_timestamp_after_max_ms: i64 = 3_600_000, "log.message.timestamp.after.max.ms", within(0, i64::MAX),
        "With CreateTime: reject records whose timestamp is more than this far in the future.";
    dynamic compression_type: CompressionType = CompressionType::PRODUCER, "compression.type", any,
        "The codec of stored batches: gzip, snappy, lz4, zstd or uncompressed. The value producer \
         keeps the producer's codec.";
    dynamic compression_gzip_level: i32 = -1, "compression.gzip.level", gzip_level,
        "Compression level if compression.type is gzip. -1 selects gzip's default.";
    dynamic compression_lz4_level: i32 = 9, "compression.lz4.level", within(1, 17),
        "Compression level if compression.type is lz4. 9 selects the fast compressor.";
    dynamic compression_zstd_level: i32 = 3, "compression.zstd.level", within(-131_072, 22),
        "Compression level if compression.type is zstd.";
    fixed spin_us: i64 = 0, "ringlane.spin.us", within(0, 1_000_000),
        "Microseconds that an idle shard polls for work before it sleeps. Polling saves wake-up \
         latency and costs CPU.";
    fixed receive_buffer_bytes: i32 = 2 * MIB, "ringlane.receive.buffer.bytes", within(65_536, i32::MAX),
        "Memory for network receive buffers, per shard.";
    fixed tail_bytes: i64 = 8 * MIB as i64, "ringlane.tail.bytes", within(0, i64::MAX),
        "Size of the cache of recent batches that serves caught-up consumers, per shard and log \
         directory.";
    fixed memory_bytes: i64 = -1, "ringlane.memory.bytes", within(-1, i64::MAX),
        "The memory budget from which the default buffer sizes are derived, and near which the \
         caches shrink. -1 means the container's limit, or the host's memory.";
    fixed decompression_bytes: i64 = 1024 * MIB as i64, "ringlane.decompression.bytes",
        within(1, i64::MAX),
        "Memory that all shards share to validate, recompress and compact large compressed \
         batches. Further batches wait, and one can always proceed.";
    fixed log_buffer_bytes: i64 = -1, "ringlane.log.buffer.bytes", within(-1, i64::MAX),
        "Memory pool that all shards share for write buffers and batch caches. With -1, each has \
         its own limit. Defaults to a quarter of ringlane.memory.bytes if that is less.";
    fixed socket_send_buffer_bytes: i32 = -1, "socket.send.buffer.bytes", any,
        "SO_SNDBUF of accepted connections, including followers'. With -1 the kernel tunes it.";
    fixed socket_receive_buffer_bytes: i32 = -1, "socket.receive.buffer.bytes", any,
        "SO_RCVBUF of accepted connections. With -1 the kernel tunes it.";
    fixed replica_socket_receive_buffer_bytes: i32 = -1, "replica.socket.receive.buffer.bytes", any,
        "SO_RCVBUF of a follower's connections to its leaders. With -1 the kernel tunes it.";
    fixed socket_request_max_bytes: i32 = 100 * MIB, "socket.request.max.bytes", within(1, i32::MAX),
        "Maximum size of a request. The broker closes a connection that sends a larger one.";
    fixed queued_max_request_bytes: i64 = -1, "queued.max.request.bytes", any,
        "Memory for pending requests and unsent responses. At the limit, the broker pauses reading \
         from connections. 0 or less means 512 MiB, or 64 MiB per shard if that is more.";
    fixed connection_requests_max: i32 = 64, "ringlane.connection.requests.max", within(1, 100_000),
        "Maximum requests in flight on one connection. At the limit, the broker pauses reading \
         from it.";
    dynamic max_connections: i32 = i32::MAX, "max.connections", within(0, i32::MAX),
        "Maximum client connections to this broker. Further ones are closed. The default allows \
         one for each 64 KiB of the broker's memory. With the prefix listener.name.NAME., it \
         limits one listener.";
    dynamic max_connections_per_ip: i32 = i32::MAX, "max.connections.per.ip", within(0, i32::MAX),
        "Maximum client connections from one IP address, HTTP included. Further ones are closed.";
    dynamic max_connections_per_ip_overrides: AddressOverrides = AddressOverrides::default(),
        "max.connections.per.ip.overrides", any,
        "Replaces max.connections.per.ip for single hosts, as comma-separated HOST:COUNT pairs.";
    dynamic max_connection_creation_rate: i32 = i32::MAX, "max.connection.creation.rate",
        within(0, i32::MAX),
        "Maximum new client connections per second. Further ones wait. With the prefix \
         listener.name.NAME., it limits one listener.";
    fixed connections_max_idle_ms: i64 = 600_000, "connections.max.idle.ms", unlimited_or_at_least_one,
        "Close a connection that has been idle for this long. A negative value disables the \
         timeout.";
    fixed quota_window_num: i32 = 11, "quota.window.num", within(1, 10_000),
        "Number of sample windows over which client quotas are measured.";
    fixed quota_window_size_seconds: i32 = 1, "quota.window.size.seconds", within(1, 86_400),
        "Length of each sample window for client quotas.";
    fixed controller_quota_window_num: i32 = 11, "controller.quota.window.num", within(1, 10_000),
        "Number of sample windows for controller_mutation_rate, the quota on creating and deleting \
         partitions.";
    fixed controller_quota_window_size_seconds: i32 = 1, "controller.quota.window.size.seconds", within(1, 86_400),
        "Length of each sample window for controller_mutation_rate.";
    fixed telemetry_max_bytes: i32 = MIB, "telemetry.max.bytes", within(1, 64 * MIB),
        "Maximum size of the client metrics in one PushTelemetry request (KIP-714).";
    fixed telemetry_clients_max: i32 = 10_000, "ringlane.metrics.max.clients", within(1, i32::MAX),
        "Maximum number of clients whose pushed metrics a shard keeps.";
    fixed telemetry_kept_bytes_max: i32 = 32 * MIB, "ringlane.metrics.max.client.bytes", within(1, i32::MAX),
        "Maximum total size of the client metrics that a shard keeps.";
    fixed socket_listen_backlog_size: i32 = 1024, "socket.listen.backlog.size", within(1, i32::MAX),
        "Maximum connections waiting to be accepted, per shard (Kafka: 50). The kernel caps it at \
         net.core.somaxconn.";
    fixed max_request_partition_size_limit: i32 = 2000, "max.request.partition.size.limit", within(1, i32::MAX),
        "Maximum partitions in one DescribeTopicPartitions response. Clients page through the \
         rest.";
    fixed fetch_zero_copy_min_bytes: i32 = 65_536, "ringlane.fetch.zero.copy.min.bytes", within(-1, i32::MAX),
        "Fetches of at least this many bytes of a partition are sent from the page cache with zero \
         copy. For clients that check CRCs, the broker then verifies only batch headers, and \
         what it reads from the disk. -1 disables zero copy.";
    fixed fetch_stream_min_bytes: i32 = 65_536, "ringlane.fetch.stream.min.bytes", within(0, i32::MAX),
        "Fetches of at least this many bytes of a partition are read while the response is sent, \
         also without zero copy. A read that fails then closes the connection.";
    fixed fetch_page_cache_bytes: i64 = 4096 * MIB as i64, "ringlane.fetch.page.cache.bytes", within(16 * MIB as i64, i64::MAX),
        "How much of what readers have read from the disk stays in the page cache for other \
         readers. Defaults to a quarter of ringlane.memory.bytes.";
    fixed max_incremental_fetch_session_cache_slots: i32 = 1000, "max.incremental.fetch.session.cache.slots", within(0, i32::MAX),
        "Maximum number of incremental fetch sessions on each shard (KIP-227).";
    fixed fetch_session_partitions_max: i32 = 100_000, "ringlane.fetch.session.max.partitions", within(1, i32::MAX),
        "Maximum number of partitions in all fetch sessions of a shard, again in what it \
         remembers of fetches without a session, and again in the full fetches in progress. Each takes 500 bytes.";
    fixed connection_migration: bool = true, "ringlane.connection.migration.enable", any,
        "Moves a client connection to the shard whose partitions get most of its traffic.";
    fixed fetch_max_bytes: i32 = 55 * MIB, "fetch.max.bytes", within(1024, i32::MAX),
        "Maximum bytes of records in one fetch response. A larger first batch is still returned.";
    fixed group_min_session_timeout_ms: i32 = 6_000, "group.min.session.timeout.ms", within(0, i32::MAX),
        "Minimum session.timeout.ms that a group member may request.";
    fixed group_max_session_timeout_ms: i32 = 1_800_000, "group.max.session.timeout.ms", within(1, i32::MAX),
        "Maximum session.timeout.ms that a group member may request.";
    fixed group_initial_rebalance_delay_ms: i32 = 3_000, "group.initial.rebalance.delay.ms", within(0, i32::MAX),
        "How long the first rebalance of a new group waits for more members.";
    fixed group_max_size: i32 = i32::MAX, "group.max.size", within(1, i32::MAX),
        "Maximum number of members in a classic group.";
    fixed group_pending_members_max: i32 = 10_000, "ringlane.group.max.pending.members", within(1, i32::MAX),
        "Maximum members of a group that have received a member id but not yet joined with it.";
    fixed groups_per_partition_max: i32 = 100_000, "ringlane.group.max.groups.per.partition", within(1, i32::MAX),
        "Maximum number of groups in one partition of __consumer_offsets.";
    fixed group_coordinator_rebalance_protocols: Words = Words::of(DEFAULT_PROTOCOLS),
        "group.coordinator.rebalance.protocols", rebalance_protocols,
        "The enabled group protocols. Classic and share groups do not depend on it.";
    fixed group_consumer_session_timeout_ms: i32 = 45_000,
        "group.consumer.session.timeout.ms", within(1, i32::MAX),
        "A member of a consumer group is removed after this long without a heartbeat.";
    fixed group_consumer_min_session_timeout_ms: i32 = 45_000,
        "group.consumer.min.session.timeout.ms", within(1, i32::MAX),
        "Minimum consumer.session.timeout.ms that a group may set.";
    fixed group_consumer_max_session_timeout_ms: i32 = 60_000,
        "group.consumer.max.session.timeout.ms", within(1, i32::MAX),
        "Maximum consumer.session.timeout.ms that a group may set.";
    fixed group_consumer_heartbeat_interval_ms: i32 = 5_000,
        "group.consumer.heartbeat.interval.ms", within(1, i32::MAX),
        "How often members of a consumer group send heartbeats.";
    fixed group_consumer_min_heartbeat_interval_ms: i32 = 5_000,
        "group.consumer.min.heartbeat.interval.ms", within(1, i32::MAX),
        "Minimum consumer.heartbeat.interval.ms that a group may set.";
    fixed group_consumer_max_heartbeat_interval_ms: i32 = 15_000,
        "group.consumer.max.heartbeat.interval.ms", within(1, i32::MAX),
        "Maximum consumer.heartbeat.interval.ms that a group may set.";
    dynamic group_consumer_assignment_interval_ms: i32 = 1_000,
        "group.consumer.assignment.interval.ms", within(0, i32::MAX),
        "Minimum time between two assignments of a consumer group.";
    fixed group_consumer_min_assignment_interval_ms: i32 = 0,
        "group.consumer.min.assignment.interval.ms", within(0, i32::MAX),
        "Minimum consumer.assignment.interval.ms that a group may set.";
    fixed group_consumer_max_assignment_interval_ms: i32 = 15_000,
        "group.consumer.max.assignment.interval.ms", within(0, i32::MAX),
        "Maximum consumer.assignment.interval.ms that a group may set.";
    dynamic group_consumer_assignor_offload_enable: bool = true,
        "group.consumer.assignor.offload.enable", any,
        "Compute large assignments of a consumer group on a background thread.";
    fixed group_consumer_max_size: i32 = i32::MAX,
        "group.consumer.max.size", within(1, i32::MAX),
        "Maximum number of members in a consumer group.";
    fixed group_consumer_assignors: Words = Words::of(CONSUMER_ASSIGNORS),
        "group.consumer.assignors", assignors(CONSUMER_ASSIGNORS),
        "The assignors that consumer groups may use. The first is the default.";
    fixed group_consumer_migration_policy: String = "bidirectional".into(),
        "group.consumer.migration.policy", migration_policy,
        "Whether a group with members may change between the classic and the consumer protocol: \
         bidirectional, upgrade, downgrade or disabled.";
    fixed group_share_session_timeout_ms: i32 = 45_000,
        "group.share.session.timeout.ms", within(1, i32::MAX),
        "A member of a share group is removed after this long without a heartbeat.";
    fixed group_share_min_session_timeout_ms: i32 = 45_000,
        "group.share.min.session.timeout.ms", within(1, i32::MAX),
        "Minimum share.session.timeout.ms that a group may set.";
    fixed group_share_max_session_timeout_ms: i32 = 60_000,
        "group.share.max.session.timeout.ms", within(1, i32::MAX),
        "Maximum share.session.timeout.ms that a group may set.";
    fixed group_share_heartbeat_interval_ms: i32 = 5_000,
        "group.share.heartbeat.interval.ms", within(1, i32::MAX),
        "How often members of a share group send heartbeats.";
    fixed group_share_min_heartbeat_interval_ms: i32 = 5_000,
        "group.share.min.heartbeat.interval.ms", within(1, i32::MAX),
        "Minimum share.heartbeat.interval.ms that a group may set.";
    fixed group_share_max_heartbeat_interval_ms: i32 = 15_000,
        "group.share.max.heartbeat.interval.ms", within(1, i32::MAX),
        "Maximum share.heartbeat.interval.ms that a group may set.";
    dynamic group_share_assignment_interval_ms: i32 = 1_000,
        "group.share.assignment.interval.ms", within(0, i32::MAX),
        "Minimum time between two assignments of a share group.";
    fixed group_share_min_assignment_interval_ms: i32 = 0,
        "group.share.min.assignment.interval.ms", within(0, i32::MAX),
        "Minimum share.assignment.interval.ms that a group may set.";
    fixed group_share_max_assignment_interval_ms: i32 = 15_000,
        "group.share.max.assignment.interval.ms", within(0, i32::MAX),
        "Maximum share.assignment.interval.ms that a group may set.";
    dynamic group_share_assignor_offload_enable: bool = true,
        "group.share.assignor.offload.enable", any,
        "Compute large assignments of a share group on a background thread.";
    fixed group_share_max_size: i32 = 200,
        "group.share.max.size", within(1, 1_000),
        "Maximum number of members in a share group.";
    fixed group_share_assignors: Words = Words::of(SHARE_ASSIGNORS),
        "group.share.assignors", assignors(SHARE_ASSIGNORS),
        "The assignors that share groups may use. The first is the default.";
    fixed group_share_record_lock_duration_ms: i32 = 30_000,
        "group.share.record.lock.duration.ms", within(1_000, 3_600_000),
        "How long a member holds an acquired record before it is delivered again.";
    fixed group_share_min_record_lock_duration_ms: i32 = 15_000,
        "group.share.min.record.lock.duration.ms", within(1_000, 30_000),
        "Minimum share.record.lock.duration.ms that a group may set.";
    fixed group_share_max_record_lock_duration_ms: i32 = 60_000,
        "group.share.max.record.lock.duration.ms", within(30_000, 3_600_000),
        "Maximum share.record.lock.duration.ms that a group may set.";
    fixed group_share_delivery_count_limit: i32 = 5,
        "group.share.delivery.count.limit", within(2, 10),
        "Maximum number of times that a share group delivers a record.";
    fixed group_share_min_delivery_count_limit: i32 = 2,
        "group.share.min.delivery.count.limit", within(2, 5),
        "Minimum share.delivery.count.limit that a group may set.";
    fixed group_share_max_delivery_count_limit: i32 = 10,
        "group.share.max.delivery.count.limit", within(5, 25),
        "Maximum share.delivery.count.limit that a group may set.";
    fixed group_share_partition_max_record_locks: i32 = 2_000,
        "group.share.partition.max.record.locks", within(100, 10_000),
        "Maximum number of records of one partition that a share group has in flight.";
    fixed group_share_min_partition_max_record_locks: i32 = 100,
        "group.share.min.partition.max.record.locks", within(100, 2_000),
        "Minimum share.partition.max.record.locks that a group may set.";
    fixed group_share_max_partition_max_record_locks: i32 = 4_000,
        "group.share.max.partition.max.record.locks", within(2_000, 10_000),
        "Maximum share.partition.max.record.locks that a group may set.";
    fixed group_share_max_share_sessions: i32 = 2_000,
        "group.share.max.share.sessions", within(1, i32::MAX),
        "Maximum number of share sessions on one core.";
    fixed share_session_partitions_max: i32 = 1_000_000, "ringlane.share.session.max.partitions", within(1, i32::MAX),
        "Maximum number of partitions in all share sessions of a shard.";
    fixed share_loading_partitions_max: i32 = 10_000, "ringlane.share.max.loading.partitions", within(1, i32::MAX),
        "Maximum number of share partitions whose state a shard loads at a time.";
    fixed share_partition_idle_ms: i32 = 60_000, "ringlane.share.partition.idle.ms", within(100, i32::MAX),
        "Time after which an unused share partition without pending records is unloaded.";
    fixed share_partition_max_waiting_ranges: i32 = 10_000,
        "ringlane.share.partition.max.waiting.ranges", within(1, 20_000),
        "Maximum number of offset ranges that a share partition tracks for delayed records and \
         retries. At the limit, later records wait.";
    dynamic share_retention_hold_max_ms: i64 = 3_600_000,
        "ringlane.share.retention.hold.max.ms", within(0, i64::MAX),
        "How long retention waits for a share group's expired, unacknowledged records to be \
         dead-lettered.";
    fixed share_coordinator_state_topic_num_partitions: i32 = 50,
        "share.coordinator.state.topic.num.partitions", within(1, 10_000),
        "Partition count of __share_group_state. Applies only when that topic is created.";
    fixed share_coordinator_state_topic_segment_bytes: i32 = 100 * MIB,
        "share.coordinator.state.topic.segment.bytes", within(1, i32::MAX),
        "segment.bytes of __share_group_state. Applies only when that topic is created.";
    fixed share_coordinator_state_topic_replication_factor: i16 = 3,
        "share.coordinator.state.topic.replication.factor", within(1, i16::MAX),
        "Replication factor of __share_group_state. With fewer brokers, the topic starts with \
         fewer replicas and grows as brokers join.";
    fixed share_coordinator_state_topic_min_isr: i32 = 2,
        "share.coordinator.state.topic.min.isr", within(1, i32::MAX),
        "min.insync.replicas of __share_group_state, set when that topic is created. It is capped \
         at the number of replicas.";
    fixed share_default_isolation_level: String = "read_committed".into(),
        "ringlane.share.default.isolation.level", one_of(ISOLATION_LEVELS),
        "The share.isolation.level of groups that set none.";
    fixed share_default_dead_letter_topic: String = DEAD_LETTERS_TOPIC.into(),
        "ringlane.share.default.deadletter.topic", dead_letter_topic,
        "The dead-letter topic of groups that name none. Empty discards their failed records.";
    fixed share_default_retry_backoff_ms: i32 = 10_000,
        "ringlane.share.default.retry.backoff.ms", within(0, i32::MAX),
        "The backoff of groups that set none. Their first retry does not wait.";
    dynamic errors_deadletterqueue_auto_create_topics_enable: bool = false,
        "errors.deadletterqueue.auto.create.topics.enable", any,
        "Whether the broker creates a share group's dead-letter topic if it is missing.";
    dynamic errors_deadletterqueue_topic_name_prefix: String = "dlq.".into(),
        "errors.deadletterqueue.topic.name.prefix", any,
        "The prefix that every dead-letter topic must have. Empty allows any name.";
    fixed group_streams_session_timeout_ms: i32 = 45_000,
        "group.streams.session.timeout.ms", within(1, i32::MAX),
        "A member of a streams group is removed after this long without a heartbeat.";
    fixed group_streams_min_session_timeout_ms: i32 = 45_000,
        "group.streams.min.session.timeout.ms", within(1, i32::MAX),
        "Minimum streams.session.timeout.ms that a group may set.";
    fixed group_streams_max_session_timeout_ms: i32 = 60_000,
        "group.streams.max.session.timeout.ms", within(1, i32::MAX),
        "Maximum streams.session.timeout.ms that a group may set.";
    fixed group_streams_heartbeat_interval_ms: i32 = 5_000,
        "group.streams.heartbeat.interval.ms", within(1, i32::MAX),
        "How often members of a streams group send heartbeats.";
    fixed group_streams_min_heartbeat_interval_ms: i32 = 5_000,
        "group.streams.min.heartbeat.interval.ms", within(1, i32::MAX),
        "Minimum streams.heartbeat.interval.ms that a group may set.";
    fixed group_streams_max_heartbeat_interval_ms: i32 = 15_000,
        "group.streams.max.heartbeat.interval.ms", within(1, i32::MAX),
        "Maximum streams.heartbeat.interval.ms that a group may set.";
    dynamic group_streams_assignment_interval_ms: i32 = 1_000,
        "group.streams.assignment.interval.ms", within(0, i32::MAX),
        "Minimum time between two assignments of a streams group.";
    fixed group_streams_min_assignment_interval_ms: i32 = 0,
        "group.streams.min.assignment.interval.ms", within(0, i32::MAX),
        "Minimum streams.assignment.interval.ms that a group may set.";
    fixed group_streams_max_assignment_interval_ms: i32 = 15_000,
        "group.streams.max.assignment.interval.ms", within(0, i32::MAX),
        "Maximum streams.assignment.interval.ms that a group may set.";
    dynamic group_streams_assignor_offload_enable: bool = true,
        "group.streams.assignor.offload.enable", any,
        "Compute large assignments of a streams group on a background thread.";
    fixed group_streams_max_size: i32 = i32::MAX,
        "group.streams.max.size", within(1, i32::MAX),
        "Maximum number of members in a streams group.";
    fixed group_streams_assignors: Words = Words::of(STREAMS_ASSIGNORS),
        "group.streams.assignors", assignors(STREAMS_ASSIGNORS),
        "The assignors that streams groups may use. The first is the default.";
    fixed group_streams_initial_rebalance_delay_ms: i32 = 3_000,
        "group.streams.initial.rebalance.delay.ms", within(0, i32::MAX),
        "How long the first assignment of an empty streams group waits for more members.";
    fixed group_streams_num_standby_replicas: i32 = 0,
        "group.streams.num.standby.replicas", within(0, i32::MAX),
        "Standby copies of each stateful task, each in another process.";
    fixed group_streams_max_standby_replicas: i32 = 2,
        "group.streams.max.standby.replicas", within(0, i32::MAX),
        "Maximum streams.num.standby.replicas that a group may set.";
    fixed group_streams_rack_aware_assignment_tags: Words = Words::default(),
        "group.streams.rack.aware.assignment.tags", client_tags,
        "Client tags, such as a zone, whose values should differ between the copies of a task.";
    fixed group_streams_task_offset_interval_ms: i32 = 60_000,
        "group.streams.task.offset.interval.ms", within(1, i32::MAX),
        "How often members report their tasks' changelog offsets.";
    fixed group_streams_min_task_offset_interval_ms: i32 = 15_000,
        "group.streams.min.task.offset.interval.ms", within(1, i32::MAX),
        "Minimum streams.task.offset.interval.ms that a group may set.";
    fixed group_streams_acceptable_recovery_lag: i64 = 10_000,
        "group.streams.acceptable.recovery.lag", within(0, i64::MAX),
        "The changelog lag below which a member regards a task as caught up. It is sent to \
         members.";
    fixed offsets_topic_num_partitions: i32 = 50, "offsets.topic.num.partitions", within(1, 10_000),
        "Partition count of __consumer_offsets. Applies only when that topic is created.";
    fixed offsets_topic_segment_bytes: i32 = 100 * MIB, "offsets.topic.segment.bytes", within(1, i32::MAX),
        "segment.bytes of __consumer_offsets. Applies only when that topic is created.";
    fixed offsets_topic_replication_factor: i16 = 3, "offsets.topic.replication.factor", within(1, i16::MAX),
        "Replication factor of __consumer_offsets. With fewer brokers, the topic starts with fewer \
         replicas and grows as brokers join.";
    fixed offsets_retention_minutes: i32 = 10_080, "offsets.retention.minutes", within(1, i32::MAX),
        "How long committed offsets are kept after their group becomes empty. Unless it is set, \
         an offset then stays until retention has deleted a record after it, for at most a year.";
    fixed offsets_retention_check_interval_ms: i64 = 600_000,
        "offsets.retention.check.interval.ms", within(1, i64::MAX),
        "How often groups are checked for expired offsets.";
    fixed transaction_max_timeout_ms: i32 = 900_000, "transaction.max.timeout.ms", within(1, i32::MAX),
        "Maximum transaction.timeout.ms that a producer may request.";
    fixed transactional_id_expiration_ms: i32 = 604_800_000, "transactional.id.expiration.ms", within(1, i32::MAX), "How long a transactional id is kept after its last transaction.";
    fixed transactional_ids_per_partition_max: i32 = 1_000_000,
        "ringlane.transaction.max.ids.per.partition", within(1, i32::MAX),
        "Maximum number of transactional ids in one partition of __transaction_state.";
    fixed transaction_partitions_max: i32 = 10_000,
        "ringlane.transaction.max.partitions", within(1, i32::MAX),
        "Maximum number of partitions in one transaction.";
    fixed transaction_partition_verification_enable: bool = true, "transaction.partition.verification.enable", any,
        "Verify with the coordinator that a partition is in a transaction before appending its \
         first batch. This prevents hanging transactions (KIP-890).";
    fixed transaction_state_log_num_partitions: i32 = 50, "transaction.state.log.num.partitions", within(1, 10_000),
        "Partition count of __transaction_state. Applies only when that topic is created.";
    fixed transaction_state_log_segment_bytes: i32 = 100 * MIB, "transaction.state.log.segment.bytes", within(1, i32::MAX),
        "segment.bytes of __transaction_state. Applies only when that topic is created.";
    fixed transaction_state_log_replication_factor: i16 = 3, "transaction.state.log.replication.factor", within(1, i16::MAX),
        "Replication factor of __transaction_state. With fewer brokers, the topic starts with \
         fewer replicas and grows as brokers join.";
    fixed transaction_state_log_min_isr: i32 = 2, "transaction.state.log.min.isr", within(1, i32::MAX),
        "min.insync.replicas of __transaction_state, set when that topic is created. It is capped \
         at the number of replicas.";
    fixed offset_metadata_max_bytes: i32 = 4096, "offset.metadata.max.bytes", within(0, i32::MAX),
        "Maximum size of the metadata string in an offset commit.";
}

/// An address or nothing: a check for the rows of a settings table.
fn metrics_listener(text: &str) -> Result<(), String> {
    if text.is_empty() || http::parse_address(text).is_some() {
        return Ok(());
    }
    Err("must be ADDRESS:PORT, such as 127.0.0.1:9404, or :PORT for every address".into())
}

#[cfg(test)]
mod tests;
