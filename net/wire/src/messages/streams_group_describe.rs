//! StreamsGroupDescribe (key 89): the topology, members and tasks of streams groups (KIP-1071).

use crate::ErrorCode;

message! {
    /// The request.
    struct StreamsGroupDescribeRequest<'a> {
        group_ids: Vec<&'a str> => since(0);
        include_authorized_operations: bool => since(0);
        include_topology_description: bool => since(1);
    }

    /// The response.
    struct StreamsGroupDescribeResponse<'a> {
        throttle_time_ms: i32 => since(0);
        groups: Vec<DescribedGroup<'a>> => since(0);
    }

    /// An element of `groups` of [`StreamsGroupDescribeResponse`].
    struct DescribedGroup<'a> {
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
        group_id: &'a str => since(0);
        group_state: &'a str => since(0);
        group_epoch: i32 => since(0);
        assignment_epoch: i32 => since(0);
        topology: Option<Topology<'a>> => since(0).nullable_since(0);
        members: Vec<Member<'a>> => since(0);
        authorized_operations: i32 = i32::MIN => since(0);
        topology_description: Option<TopologyDescription<'a>> => since(1).nullable_since(1);
        topology_description_status: i8 => since(1);
        assignor_name: Option<&'a str> => since(1).nullable_since(1).ignorable();
    }

    /// The `topology` of [`DescribedGroup`].
    struct Topology<'a> {
        epoch: i32 => since(0);
        subtopologies: Option<Vec<Subtopology<'a>>> => since(0).nullable_since(0);
    }

    /// An element of `subtopologies` of [`Topology`].
    struct Subtopology<'a> {
        subtopology_id: &'a str => since(0);
        source_topics: Vec<&'a str> => since(0);
        repartition_sink_topics: Vec<&'a str> => since(0);
        state_changelog_topics: Vec<TopicInfo<'a>> => since(0);
        repartition_source_topics: Vec<TopicInfo<'a>> => since(0);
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

    /// An element of `members` of [`DescribedGroup`].
    struct Member<'a> {
        member_id: &'a str => since(0);
        member_epoch: i32 => since(0);
        instance_id: Option<&'a str> => since(0).nullable_since(0);
        rack_id: Option<&'a str> => since(0).nullable_since(0);
        client_id: &'a str => since(0);
        client_host: &'a str => since(0);
        topology_epoch: i32 => since(0);
        process_id: &'a str => since(0);
        user_endpoint: Option<Endpoint<'a>> => since(0).nullable_since(0);
        client_tags: Vec<KeyValue<'a>> => since(0);
        task_offsets: Vec<TaskOffset<'a>> => since(0);
        task_end_offsets: Vec<TaskOffset<'a>> => since(0);
        assignment: Assignment<'a> => since(0);
        target_assignment: Assignment<'a> => since(0);
        is_classic: bool => since(0);
    }

    /// The `user_endpoint` of [`Member`].
    struct Endpoint<'a> {
        host: &'a str => since(0);
        port: u16 => since(0);
    }

    /// An element of `task_offsets` of [`Member`].
    struct TaskOffset<'a> {
        subtopology_id: &'a str => since(0);
        partition: i32 => since(0);
        offset: i64 => since(0);
    }

    /// The `assignment` of [`Member`].
    struct Assignment<'a> {
        active_tasks: Vec<TaskIds<'a>> => since(0);
        standby_tasks: Vec<TaskIds<'a>> => since(0);
        warmup_tasks: Vec<TaskIds<'a>> => since(0);
    }

    /// An element of `active_tasks` of [`Assignment`].
    struct TaskIds<'a> {
        subtopology_id: &'a str => since(0);
        partitions: Vec<i32> => since(0);
    }

    /// The `topology_description` of [`DescribedGroup`].
    struct TopologyDescription<'a> {
        subtopologies: Vec<TopologyDescriptionSubtopology<'a>> => since(1);
        global_stores: Vec<TopologyDescriptionGlobalStore<'a>> => since(1);
    }

    /// An element of `subtopologies` of [`TopologyDescription`].
    struct TopologyDescriptionSubtopology<'a> {
        subtopology_id: &'a str => since(1);
        nodes: Vec<TopologyDescriptionNode<'a>> => since(1);
    }

    /// An element of `nodes` of [`TopologyDescriptionSubtopology`].
    struct TopologyDescriptionNode<'a> {
        name: &'a str => since(1);
        node_type: i8 => since(1);
        source_topics: Vec<&'a str> => since(1);
        sink_topic: Option<&'a str> => since(1).nullable_since(1);
        stores: Vec<&'a str> => since(1);
        successors: Vec<&'a str> => since(1);
    }

    /// An element of `global_stores` of [`TopologyDescription`].
    struct TopologyDescriptionGlobalStore<'a> {
        source: TopologyDescriptionNode<'a> => since(1);
        processor: TopologyDescriptionNode<'a> => since(1);
    }
}
