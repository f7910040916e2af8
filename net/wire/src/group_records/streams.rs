//! Record values of streams groups (KIP-1071).

message! {
    /// What a member holds (record type 22).
    struct StreamsGroupCurrentMemberAssignmentValue<'a> {
        member_epoch: i32 => since(0);
        previous_member_epoch: i32 => since(0);
        state: i8 => since(0);
        active_tasks: Vec<TaskIds<'a>> => since(0);
        standby_tasks: Vec<TaskIds<'a>> => since(0);
        warmup_tasks: Vec<TaskIds<'a>> => since(0);
        active_tasks_pending_revocation: Vec<TaskIds<'a>> => since(0);
        standby_tasks_pending_revocation: Vec<TaskIds<'a>> => since(0);
        warmup_tasks_pending_revocation: Vec<TaskIds<'a>> => since(0);
    }

    /// Tasks of one subtopology. A target assignment has no epochs.
    struct TaskIds<'a> {
        subtopology_id: &'a str => since(0);
        partitions: Vec<i32> => since(0);
        assignment_epochs: Option<Vec<i32>> => since(0).nullable_since(0).tag(0);
    }

    /// What a member declared about itself (record type 19).
    struct StreamsGroupMemberMetadataValue<'a> {
        instance_id: Option<&'a str> => since(0).nullable_since(0);
        rack_id: Option<&'a str> => since(0).nullable_since(0);
        client_id: &'a str => since(0);
        client_host: &'a str => since(0);
        rebalance_timeout_ms: i32 = -1 => since(0);
        topology_epoch: i32 => since(0);
        process_id: &'a str => since(0);
        user_endpoint: Option<Endpoint<'a>> => since(0).nullable_since(0);
        client_tags: Vec<KeyValue<'a>> => since(0);
    }

    /// Where a member serves interactive queries.
    struct Endpoint<'a> {
        host: &'a str => since(0);
        port: u16 => since(0);
    }

    /// A client tag.
    struct KeyValue<'a> {
        key: &'a str => since(0);
        value: &'a str => since(0);
    }

    /// The epoch of a group (record type 17).
    struct StreamsGroupMetadataValue<'a> {
        epoch: i32 => since(0);
        metadata_hash: i64 => since(0);
        validated_topology_epoch: i32 = -1 => since(0).tag(0);
        last_assignment_configs: Option<Vec<LastAssignmentConfig<'a>>>
            => since(0).nullable_since(0).tag(1);
        stored_description_topology_epoch: i32 = -1 => since(0).tag(2);
        failed_description_topology_epoch: i32 = -1 => since(0).tag(3);
    }

    /// A setting that the last assignment used.
    struct LastAssignmentConfig<'a> {
        key: &'a str => since(0);
        value: &'a str => since(0);
    }

    /// A member's target assignment (record type 21).
    struct StreamsGroupTargetAssignmentMemberValue<'a> {
        active_tasks: Vec<TaskIds<'a>> => since(0);
        standby_tasks: Vec<TaskIds<'a>> => since(0);
        warmup_tasks: Vec<TaskIds<'a>> => since(0);
    }

    /// The topology of the application (record type 23).
    struct StreamsGroupTopologyValue<'a> {
        epoch: i32 => since(0);
        subtopologies: Vec<Subtopology<'a>> => since(0);
    }

    /// A connected part of the topology.
    struct Subtopology<'a> {
        subtopology_id: &'a str => since(0);
        source_topics: Vec<&'a str> => since(0);
        source_topic_regex: Vec<&'a str> => since(0);
        state_changelog_topics: Vec<TopicInfo<'a>> => since(0);
        repartition_sink_topics: Vec<&'a str> => since(0);
        repartition_source_topics: Vec<TopicInfo<'a>> => since(0);
        copartition_groups: Vec<CopartitionGroup> => since(0);
    }

    /// Topics that need equal partition counts, as indexes into the lists of the subtopology.
    struct CopartitionGroup {
        source_topics: Vec<i16> => since(0);
        source_topic_regex: Vec<i16> => since(0);
        repartition_source_topics: Vec<i16> => since(0);
    }

    /// A setting of an internal topic.
    struct TopicConfig<'a> {
        key: &'a str => since(0);
        value: &'a str => since(0);
    }

    /// A topic.
    struct TopicInfo<'a> {
        name: &'a str => since(0);
        partitions: i32 => since(0);
        replication_factor: i16 => since(0);
        topic_configs: Vec<TopicConfig<'a>> => since(0);
    }
}
