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
