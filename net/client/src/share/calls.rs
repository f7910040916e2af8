//! What brokers ask each other about the partitions of share groups.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::manage::Call;

/// Asks which topic of `ringlane.share.topic.priority` is the first with due records on a broker.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DueRank {
    /// The share group.
    pub group: String,
}

impl Call for DueRank {
    const NAME: &str = "share.due_rank";
    type Response = Option<usize>;
}

/// Asks for the [`Bounds`] of partitions. Unlike ListOffsets, it needs only ClusterAction.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LogBounds {
    /// Their topic.
    pub topic: String,
    /// Those that the broker does not lead are left out of the response.
    pub partitions: Vec<i32>,
}

/// The log start offset and the high watermark, by partition.
pub type Bounds = BTreeMap<i32, (i64, i64)>;

impl Call for LogBounds {
    const NAME: &str = "share.log_bounds";
    type Response = Bounds;
}

/// Has a leader store the start offsets that `share.auto.offset.reset` gives now.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ResolveStart {
    /// The share group.
    pub group: String,
    /// The partitions, by topic.
    pub partitions: BTreeMap<String, Vec<i32>>,
}

impl Call for ResolveStart {
    const NAME: &str = "share.resolve_start";
    /// Whether it has done so for all of them.
    type Response = bool;
}

/// Keeps a broker from delivering to a member for a few seconds, or ends that.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Isolate {
    /// The share group.
    pub group: String,
    /// The member that is to get the last delivery of a record.
    pub member: String,
    /// Identifies the claim on the member. Of two claims, the lower one wins.
    pub claim: u64,
    /// Whether the claim has ended.
    pub is_over: bool,
}

/// What else a member is involved in.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Involvement {
    /// Whether it holds a lock, or has just ended a session that held one.
    pub is_busy: bool,
    /// The lowest of the other claims on it.
    pub rival: Option<u64>,
}

impl Call for Isolate {
    const NAME: &str = "share.isolate";
    type Response = Involvement;
}
