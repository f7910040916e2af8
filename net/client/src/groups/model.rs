//! What an administrator sees of a group, whatever its type.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::Serialize;

use super::lag::Explanation;

/// The protocol that a group's members use.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum GroupType {
    /// JoinGroup and SyncGroup. Also a group that only stores offsets.
    #[default]
    Classic,
    /// KIP-848.
    Consumer,
    /// KIP-932.
    Share,
    /// KIP-1071.
    Streams,
}

impl GroupType {
    /// Its name in ListGroups.
    pub fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
        }
    }
}

impl fmt::Display for GroupType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for GroupType {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        [Self::Classic, Self::Consumer, Self::Share, Self::Streams]
            .into_iter()
            .find(|kind| kind.name().eq_ignore_ascii_case(text))
            .ok_or("a group type is classic, consumer, share or streams")
    }
}

/// A group in a list.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Summary {
    /// The group id.
    pub id: String,
    /// Its type.
    #[serde(rename = "type")]
    pub kind: GroupType,
    /// Its state, as the coordinator names it.
    pub state: String,
    /// What its members are, such as `consumer` or `connect`.
    pub protocol_type: String,
}

/// A group with its members.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Group {
    /// The group id.
    pub id: String,
    /// Its type.
    #[serde(rename = "type")]
    pub kind: GroupType,
    /// Its state, as the coordinator names it.
    pub state: String,
    /// The name of its assignor.
    pub assignor: String,
    /// The group epoch. A classic group reports none.
    pub epoch: Option<i32>,
    /// Its members.
    pub members: Vec<Member>,
}

/// A member of a group.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct Member {
    /// The member id.
    pub id: String,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    /// Its `client.id`.
    pub client_id: String,
    /// Where it connects from.
    pub host: String,
    /// The member epoch. A classic group reports none.
    pub epoch: Option<i32>,
    /// The partitions that it reads, by topic.
    pub assigned: BTreeMap<String, Vec<i32>>,
    /// The Kafka Streams instance that runs it.
    pub process_id: Option<String>,
    /// The Kafka Streams tasks that it runs, each as `SUBTOPOLOGY_PARTITION`.
    pub active_tasks: Vec<String>,
    /// The tasks whose state it copies.
    pub standby_tasks: Vec<String>,
}

/// How far a group is in one partition.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct Progress {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The committed offset or, of a share group, the first offset that is not settled.
    pub committed: Option<i64>,
    /// The high watermark, unless the topic was deleted.
    pub end: Option<i64>,
    /// The offsets left to process. Deleted records do not count, nor those that a share group has
    /// settled. Without a commit, they count from the log start.
    pub lag: Option<i64>,
    /// The lag in time, and its cause.
    #[serde(flatten)]
    pub explanation: Explanation,
    /// The ids of the members that read it. Only a share group has several.
    pub members: Vec<String>,
}

/// A group's lag over several partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TotalLag {
    /// The sum of the known lags, if any is known.
    pub lag: Option<i64>,
    /// `lag` lacks a partition that has a commit or a member, because its end is unknown.
    pub is_lower_bound: bool,
    /// The age of the oldest unread record.
    pub behind_ms: Option<i64>,
}

impl TotalLag {
    /// Sums up `rows`.
    pub fn of(rows: &[Progress]) -> Self {
        let is_read = |row: &&Progress| row.committed.is_some() || !row.members.is_empty();
        Self {
            lag: rows.iter().filter_map(|row| row.lag).reduce(i64::saturating_add),
            is_lower_bound: rows.iter().filter(is_read).any(|row| row.lag.is_none()),
            behind_ms: rows.iter().filter_map(|row| row.explanation.behind_ms).max(),
        }
    }
}

/// What a group has committed in a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct GroupOffset {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The next offset that the group reads.
    pub offset: i64,
}
