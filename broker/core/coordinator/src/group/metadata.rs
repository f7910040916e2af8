//! What groups need to know about the cluster: its topics, and each group's settings.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::panic::{RefUnwindSafe, UnwindSafe};

use ringlane_batch::TopicId;

/// The protocol of a group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum GroupType {
    /// JoinGroup and SyncGroup.
    Classic,
    /// KIP-848.
    Consumer,
    /// KIP-932.
    Share,
    /// KIP-1071.
    Streams,
}

impl GroupType {
    /// Returns the name that ListGroups uses.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
        }
    }
}

/// A topic of the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Topic<'a> {
    /// Its id.
    pub id: TopicId,
    /// Its name.
    pub name: &'a str,
    /// At least 1.
    pub partition_count: i32,
}

/// A way to assign the partitions of a consumer group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Assignor {
    /// Gives all members the same number of partitions, and moves few.
    Uniform,
    /// Gives a member the same range of partitions in topics of equal size.
    Range,
}

impl Assignor {
    /// Returns the name that clients set as `group.remote.assignor`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// Reads an entry of `group.consumer.assignors`: a name, or Kafka's class.
    pub fn parse(name: &str) -> Option<Self> {
        match name.trim_start_matches("org.apache.kafka.coordinator.group.assignor.") {
            "uniform" | "UniformAssignor" => Some(Self::Uniform),
            "range" | "RangeAssignor" => Some(Self::Range),
            _ => None,
        }
    }
}

/// The effective settings of one consumer, share or streams group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Settings {
    /// How long a member may go without a heartbeat.
    pub session_timeout_ms: i32,
    /// How often members send one.
    pub heartbeat_interval_ms: i32,
    /// The least time between two target assignments.
    pub assignment_interval_ms: i32,
    /// The most members.
    pub max_size: usize,
    /// Whether large assignments are computed as a [`Job`](super::Job).
    pub offloads_assignor: bool,
    /// Whether a classic group with members may become a consumer group.
    pub allows_upgrade: bool,
    /// Whether a consumer group with members may become a classic group.
    pub allows_downgrade: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            assignment_interval_ms: 1_000,
            max_size: i32::MAX as usize,
            offloads_assignor: true,
            allows_upgrade: true,
            allows_downgrade: true,
        }
    }
}

/// The settings that only a streams group has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StreamsSettings {
    /// Standby copies of each stateful task.
    pub standby_count: usize,
    /// The client tags that the copies of a task are spread over.
    pub rack_tags: Vec<String>,
    /// How long an empty group waits for more members.
    pub initial_delay_ms: i32,
    /// How often members report their changelog offsets.
    pub task_offset_interval_ms: i32,
    /// The lag below which members regard a task as caught up.
    pub acceptable_recovery_lag: i64,
}

impl Default for StreamsSettings {
    fn default() -> Self {
        Self {
            standby_count: 0,
            rack_tags: Vec::new(),
            initial_delay_ms: 3_000,
            task_offset_interval_ms: 60_000,
            acceptable_recovery_lag: 10_000,
        }
    }
}

/// An immutable view of the cluster. A group compares it with its own state at the next heartbeat,
/// so a new view costs nothing per group. The defaults describe a cluster without topics.
pub trait Metadata: Debug + Send + Sync + UnwindSafe + RefUnwindSafe {
    /// Returns a number that rises with each new view.
    fn version(&self) -> u64 {
        0
    }

    /// Finds a topic by name.
    fn topic(&self, _name: &str) -> Option<Topic<'_>> {
        None
    }

    /// Finds a topic by id.
    fn topic_by_id(&self, _id: TopicId) -> Option<Topic<'_>> {
        None
    }

    /// Returns whether a topic was created in the last minutes.
    fn is_new(&self, _id: TopicId) -> bool {
        false
    }

    /// Returns the topics whose whole name matches an RE2 pattern. This is slow: only jobs call it.
    fn matching_topics(&self, _pattern: &str) -> BTreeSet<String> {
        BTreeSet::new()
    }

    /// Returns the settings of a group.
    fn settings(&self, _group_type: GroupType, _group_id: &str) -> Settings {
        Settings::default()
    }

    /// Returns the further settings of a streams group.
    fn streams_settings(&self, _group_id: &str) -> StreamsSettings {
        StreamsSettings::default()
    }

    /// Returns the topics that have a priority in a share group, the highest first.
    fn share_priorities(&self, _group_id: &str) -> Vec<String> {
        Vec::new()
    }

    /// Returns the assignors of consumer groups. The first is the default.
    fn assignors(&self) -> &[Assignor] {
        &[Assignor::Uniform, Assignor::Range]
    }

    /// Returns whether every coordinator can read the records that let added partitions start at 0.
    fn stores_origins(&self) -> bool {
        false
    }

    /// Returns the size of the largest batch that `__consumer_offsets` accepts.
    fn batch_bytes_max(&self) -> usize {
        1 << 20
    }
}

/// The view of a coordinator that was given none.
#[derive(Debug)]
pub(super) struct NoTopics;

impl Metadata for NoTopics {}
