//! The records that a share group has settled after its start offset. Kafka's APIs tell a client
//! only their number, so a mirror asks a Ringlane source with a call of its own.

use std::ops::Range;

use ringlane_client::manage::Call;
use serde::{Deserialize, Serialize};

/// The call. Its response has one element for each partition.
#[derive(Serialize, Deserialize)]
pub struct DescribeSettled {
    /// The share group.
    pub group: String,
    /// The topic's name.
    pub topic: String,
    /// At most [`Self::PARTITIONS_MAX`] indexes.
    pub partitions: Vec<i32>,
}

impl DescribeSettled {
    /// Bounds the size of a response.
    pub const PARTITIONS_MAX: usize = 16;
}

impl Call for DescribeSettled {
    const NAME: &'static str = "mirror.settled";
    type Response = Vec<Settled>;
}

/// What a share group has settled in one partition.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Settled {
    /// Every record before this offset.
    pub start: i64,
    /// Later ones, as ascending pairs of a first offset and an end.
    pub ranges: Vec<(i64, i64)>,
}

impl Settled {
    /// The records of further ranges are delivered again. This many fit into a message.
    const RANGES_MAX: usize = 10_000;

    /// Takes disjoint `ranges` in ascending order.
    pub fn new(start: i64, ranges: impl Iterator<Item = Range<i64>>) -> Self {
        let ranges = ranges.map(|range| (range.start, range.end));
        Self { start, ranges: ranges.take(Self::RANGES_MAX).collect() }
    }
}
