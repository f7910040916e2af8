//! What a cluster reports about its mirrors. Their JSON form is the output of `--json`.

use serde::{Deserialize, Serialize};

/// The state of a mirror.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MirrorState {
    /// It follows its source.
    #[default]
    Active,
    /// It copies nothing until it is resumed.
    Paused,
    /// All its topics take writes.
    Promoted,
    /// It was deleted, and some of its topics are still read-only.
    Deleted,
}

/// The state of a topic that a mirror selects.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TopicState {
    /// It is a read-only copy.
    #[default]
    Mirroring,
    /// Some of its partitions cannot continue.
    Stopped,
    /// It is not copied.
    Skipped,
    /// It takes writes.
    Promoted,
}

/// One mirror.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct MirrorStatus {
    /// Its name.
    pub name: String,
    /// Its state.
    pub state: MirrorState,
    /// The source's bootstrap addresses.
    pub source: Vec<String>,
    /// The id of the source cluster.
    pub source_cluster_id: String,
    /// Goes before the name of each copy.
    pub prefix: String,
    /// Bytes per second. 0 means no limit.
    pub throttle: u64,
    /// Offsets that remain to be copied. `None` unless that is known for every partition.
    pub lag: Option<i64>,
    /// When the source last reported its offsets, in ms since the Unix epoch.
    pub last_contact_ms: Option<i64>,
    /// What keeps topics, settings, ACLs or group offsets from following.
    pub errors: Vec<String>,
    /// What the source has and the mirror does not copy, each with its remedy.
    #[serde(default)]
    pub left_out: Vec<String>,
    /// Its topics, by name.
    pub topics: Vec<TopicStatus>,
}

/// One topic of a mirror.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct TopicStatus {
    /// Its name in this cluster.
    pub name: String,
    /// Its name in the source.
    pub source_name: String,
    /// Its state.
    pub state: TopicState,
    /// The sum of its partitions' lags, if all are known.
    pub lag: Option<i64>,
    /// Why it is skipped, or the first error of a partition.
    pub error: Option<String>,
    /// Its partitions, in order.
    pub partitions: Vec<PartitionStatus>,
}

/// One partition of a mirror topic.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct PartitionStatus {
    /// Its index.
    pub partition: i32,
    /// The high watermark of the copy, or the offset at which it was promoted.
    pub end: Option<i64>,
    /// The last known high watermark of the source.
    pub source_end: Option<i64>,
    /// Offsets that remain to be copied.
    pub lag: Option<i64>,
    /// Whether the source's log no longer continues the copy.
    pub is_stopped: bool,
    /// Why it is stopped, or what is being retried.
    pub error: Option<String>,
}

/// The result of a check.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Checked {
    /// The id of the source cluster.
    pub source_cluster_id: String,
    /// The selected topics, by their names in the source.
    pub topics: Vec<String>,
    /// Their partitions.
    pub partitions: usize,
    /// The groups whose offsets would follow.
    pub groups: usize,
    /// The ACLs that would be created.
    pub acls: usize,
    /// What would not work, the worst first.
    pub findings: Vec<Finding>,
}

/// Something that would not be mirrored.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Finding {
    /// How much it matters.
    pub severity: Severity,
    /// What it concerns, such as `topic orders`.
    pub subject: String,
    /// The cause and the remedy.
    pub message: String,
}

/// How much a finding matters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Records or offsets would be missing.
    Error,
    /// Something must be set up by hand, or behaves differently.
    Warning,
}

/// The progress or the result of a promotion.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Promotion {
    /// Whether the topics take writes.
    pub is_done: bool,
    /// What the promotion waits for.
    pub waiting_for: Option<String>,
    /// The promoted partitions.
    pub partitions: Vec<PromotedPartition>,
    /// What may be missing, and what still uses the source.
    pub warnings: Vec<String>,
}

/// One partition of a promotion.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct PromotedPartition {
    /// The name of the copy.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// Everything before this offset was copied.
    pub end: i64,
    /// The last known high watermark of the source.
    pub source_end: Option<i64>,
    /// The transactions that were still open.
    pub aborted_transactions: usize,
}

/// The comparison of one partition's committed records with its source's.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Audit {
    /// The name of the copy.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The first compared offset.
    pub start: i64,
    /// The offset after the last compared one.
    pub end: i64,
    /// The source's high watermark when the comparison began.
    pub source_end: i64,
    /// Records that compaction has removed on one side only.
    pub compacted: u64,
    /// The width of the windows.
    pub window_ms: i64,
    /// The windows that have records, by the records' timestamps.
    pub windows: Vec<Window>,
    /// The first difference.
    pub difference: Option<Difference>,
}

/// The comparison of a mirror's groups with the source's.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct GroupAudit {
    /// The first differences, a sentence each.
    pub differences: Vec<String>,
    /// What could not be compared.
    pub warnings: Vec<String>,
}

/// The records of one time window.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Window {
    /// Its start, in ms since the Unix epoch.
    pub start_ms: i64,
    /// In the source.
    pub source: Tally,
    /// In this cluster.
    pub copy: Tally,
}

/// A count of records and their checksum.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Tally {
    /// The number of records.
    pub records: u64,
    /// Covers offsets, timestamps, keys, values and headers.
    pub checksum: u32,
}

/// Where a copy differs from its source.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Difference {
    /// The offset.
    pub offset: i64,
    /// How it differs.
    pub reason: String,
}
