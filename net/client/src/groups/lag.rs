//! The calls by which brokers explain a group's lag.

use serde::{Deserialize, Serialize};

use crate::manage::Call;

/// Asks a group's coordinator how far behind the group is, and why. Needs Describe on the group,
/// and leaves out the topics that the caller may not describe.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExplainLag {
    /// The group id.
    pub group: String,
    /// The start offsets of a share group, which its coordinator does not have.
    pub share_starts: Vec<PartitionOffset>,
}

impl Call for ExplainLag {
    const NAME: &str = "groups.lag";
    type Response = Vec<PartitionLag>;
}

/// A topic, a partition, and the offset from which a group reads. `None` is the log start.
pub type PartitionOffset = (String, i32, Option<i64>);

/// A group in one partition.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PartitionLag {
    /// Where the group is.
    pub at: PartitionOffset,
    /// What is known of its lag.
    pub lag: Explanation,
    /// The offsets that the log has from there on, unless its leader has not responded.
    pub records: Option<i64>,
}

/// How far behind a group is in a partition, and why. Kafka reports none of this.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Explanation {
    /// The age of the first unread record, or 0 if there is none.
    pub behind_ms: Option<i64>,
    /// The time of the last commit, in milliseconds since 1970.
    pub commit_time_ms: Option<i64>,
    /// The offsets that were deleted before the group committed them.
    pub lost_records: i64,
    /// How long a running group has not moved past a record that it could read.
    pub stuck_ms: Option<i64>,
    /// The producer whose open transaction begins at the first unread record. It is -1 unless the
    /// caller may read the topic or describe the cluster.
    pub blocking_producer_id: Option<i64>,
}

/// Asks a leader what its logs have from these offsets on. Only brokers may.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FindUnread(pub Vec<PartitionOffset>);

impl Call for FindUnread {
    const NAME: &str = "partitions.unread";
    /// `None` for a partition that it does not lead, or cannot read.
    type Response = Vec<Option<Unread>>;
}

/// What a log has from one offset on.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Unread {
    /// The offsets up to the high watermark.
    pub records: i64,
    /// The offsets before the log start.
    pub lost: i64,
    /// The age of the first record. Markers and aborted records do not count.
    pub age_ms: i64,
    /// The producer whose open transaction begins with that record.
    pub open_producer_id: Option<i64>,
    /// The time since a transaction was last seen to hold a group back.
    pub unblocked_ms: Option<i64>,
}
