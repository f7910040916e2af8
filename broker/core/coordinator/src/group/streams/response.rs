//! The response to a StreamsGroupHeartbeat.

use std::collections::BTreeMap;
use std::sync::Arc;

use ringlane_wire::messages::streams_group_heartbeat::{
    self as wire, StreamsGroupHeartbeatResponse,
};

use super::endpoints::Endpoints;
use super::model::{ROLES, Tasks, in_role};
use super::topology::InternalTopic;

/// A condition that a member is told about, with Kafka's number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Status {
    /// The member's topology epoch is below the group's.
    StaleTopology = 0,
    /// A topic that the user creates is missing.
    MissingSourceTopics = 1,
    /// Partition counts do not fit together.
    IncorrectlyPartitionedTopics = 2,
    /// A repartition or changelog topic is missing.
    MissingInternalTopics = 3,
    /// A member has asked all to shut down.
    ShutdownApplication = 4,
    /// The member's tasks are not computed yet.
    AssignmentDelayed = 5,
    /// The member lacks a tag that standbys are spread over.
    MissingClientTags = 6,
}

/// What a member learns from a heartbeat.
#[derive(Debug, Default)]
pub struct Response {
    /// Each condition with a sentence for the member's log.
    pub statuses: BTreeMap<Status, String>,
    /// The internal topics that the caller should create, with the member's permissions.
    pub missing_topics: BTreeMap<String, InternalTopic>,
    pub(super) epoch: i32,
    pub(super) heartbeat_interval_ms: i32,
    pub(super) task_offset_interval_ms: i32,
    pub(super) acceptable_recovery_lag: i64,
    /// `None` if unchanged.
    pub(super) tasks: Option<Tasks>,
    pub(super) endpoints_epoch: i32,
    /// `None` if unchanged.
    pub(super) endpoints: Option<Arc<Endpoints>>,
}

impl Response {
    /// Returns the wire form.
    pub fn to_wire<'a>(&'a self, member_id: &'a str) -> StreamsGroupHeartbeatResponse<'a> {
        let ids = |(subtopology_id, partitions)| wire::TaskIds { subtopology_id, partitions };
        let [active_tasks, standby_tasks, warmup_tasks] =
            ROLES.map(|role| Some(in_role(self.tasks.as_ref()?, role).map(ids).collect()));
        let statuses = self.statuses.iter().map(|(status, status_detail)| wire::Status {
            status_code: *status as i8,
            status_detail,
        });
        let mut statuses = Vec::from_iter(statuses);
        // As in Kafka, a delay comes first.
        statuses.sort_by_key(|it| it.status_code != Status::AssignmentDelayed as i8);
        StreamsGroupHeartbeatResponse {
            member_id,
            member_epoch: self.epoch,
            heartbeat_interval_ms: self.heartbeat_interval_ms,
            task_offset_interval_ms: self.task_offset_interval_ms,
            acceptable_recovery_lag: self.acceptable_recovery_lag,
            status: Some(statuses),
            active_tasks,
            standby_tasks,
            warmup_tasks,
            endpoint_information_epoch: self.endpoints_epoch,
            partitions_by_user_endpoint: self.endpoints.as_deref().map(Endpoints::to_wire),
            ..Default::default()
        }
    }
}
