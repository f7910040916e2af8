//! StreamsGroupHeartbeat (key 88): joins, stays in or leaves a streams group, and returns the
//! member's tasks (KIP-1071).

use crate::ErrorCode;

message! {
    /// The request.
    struct StreamsGroupHeartbeatRequest<'a> {
        group_id: &'a str => since(0);
        member_id: &'a str => since(0);
        member_epoch: i32 => since(0);
        endpoint_information_epoch: i32 => since(0);
        instance_id: Option<&'a str> => since(0).nullable_since(0);
        rack_id: Option<&'a str> => since(0).nullable_since(0);
        rebalance_timeout_ms: i32 = -1 => since(0);
        topology: Option<Topology<'a>> => since(0).nullable_since(0);
        active_tasks: Option<Vec<TaskIds<'a>>> => since(0).nullable_since(0);
        standby_tasks: Option<Vec<TaskIds<'a>>> => since(0).nullable_since(0);
        warmup_tasks: Option<Vec<TaskIds<'a>>> => since(0).nullable_since(0);
        process_id: Option<&'a str> => since(0).nullable_since(0);
        user_endpoint: Option<Endpoint<'a>> => since(0).nullable_since(0);
        client_tags: Option<Vec<KeyValue<'a>>> => since(0).nullable_since(0);
        task_offsets: Option<Vec<TaskOffset<'a>>> => since(0).nullable_since(0);
        task_end_offsets: Option<Vec<TaskOffset<'a>>> => since(0).nullable_since(0);
        shutdown_application: bool => since(0);
    }

    /// The `topology` of [`StreamsGroupHeartbeatRequest`].
    struct Topology<'a> {
        epoch: i32 => since(0);
        subtopologies: Vec<Subtopology<'a>> => since(0);
    }

    /// An element of `subtopologies` of [`Topology`].
    struct Subtopology<'a> {
        subtopology_id: &'a str => since(0);
        source_topics: Vec<&'a str> => since(0);
        source_topic_regex: Vec<&'a str> => since(0);
        state_changelog_topics: Vec<TopicInfo<'a>> => since(0);
        repartition_sink_topics: Vec<&'a str> => since(0);
        repartition_source_topics: Vec<TopicInfo<'a>> => since(0);
        copartition_groups: Vec<CopartitionGroup> => since(0);
    }

    /// An element of `state_changelog_topics` of [`Subtopology`].
    struct TopicInfo<'a> {
        name: &'a str => since(0);
        partitions: i32 => since(0);
        replication_factor: i16 => since(0);
        topic_configs: Vec<KeyValue<'a>> => since(0);
    }

    /// An element of `topic_configs` of [`TopicInfo`].
    struct KeyValue<'a> {
        key: &'a str => since(0);
        value: &'a str => since(0);
    }

    /// An element of `copartition_groups` of [`Subtopology`].
    struct CopartitionGroup {
        source_topics: Vec<i16> => since(0);
        source_topic_regex: Vec<i16> => since(0);
        repartition_source_topics: Vec<i16> => since(0);
    }

    /// An element of `active_tasks` of [`StreamsGroupHeartbeatRequest`].
    struct TaskIds<'a> {
        subtopology_id: &'a str => since(0);
        partitions: Vec<i32> => since(0);
    }

    /// The `user_endpoint` of [`StreamsGroupHeartbeatRequest`].
    struct Endpoint<'a> {
        host: &'a str => since(0);
        port: u16 => since(0);
    }

    /// An element of `task_offsets` of [`StreamsGroupHeartbeatRequest`].
    struct TaskOffset<'a> {
        subtopology_id: &'a str => since(0);
        partition: i32 => since(0);
        offset: i64 => since(0);
    }

    /// The response.
    struct StreamsGroupHeartbeatResponse<'a> {
        throttle_time_ms: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
        member_id: &'a str => since(0);
        member_epoch: i32 => since(0);
        heartbeat_interval_ms: i32 => since(0);
        acceptable_recovery_lag_legacy: i32 => between(0, 0);
        task_offset_interval_ms: i32 => since(0);
        acceptable_recovery_lag: i64 = -1 => since(1).ignorable();
        status: Option<Vec<Status<'a>>> = Some(Vec::new()) => since(0).nullable_since(0);
        active_tasks: Option<Vec<TaskIds<'a>>> => since(0).nullable_since(0);
        standby_tasks: Option<Vec<TaskIds<'a>>> => since(0).nullable_since(0);
        warmup_tasks: Option<Vec<TaskIds<'a>>> => since(0).nullable_since(0);
        topology_description_required: bool => since(1);
        endpoint_information_epoch: i32 => since(0);
        partitions_by_user_endpoint: Option<Vec<EndpointToPartitions<'a>>>
            => since(0).nullable_since(0);
    }

    /// An element of `status` of [`StreamsGroupHeartbeatResponse`].
    struct Status<'a> {
        status_code: i8 => since(0);
        status_detail: &'a str => since(0);
    }

    /// An element of `partitions_by_user_endpoint` of [`StreamsGroupHeartbeatResponse`].
    struct EndpointToPartitions<'a> {
        user_endpoint: Endpoint<'a> => since(0);
        active_partitions: Vec<TopicPartition<'a>> => since(0);
        standby_partitions: Vec<TopicPartition<'a>> => since(0);
    }

    /// An element of `active_partitions` of [`EndpointToPartitions`].
    struct TopicPartition<'a> {
        topic: &'a str => since(0);
        partitions: Vec<i32> => since(0);
    }
}
