//! StreamsGroupTopologyDescriptionUpdate (key 93): uploads the processor graph of a streams group,
//! for tools to show.

use crate::ErrorCode;

message! {
    /// The request.
    struct StreamsGroupTopologyDescriptionUpdateRequest<'a> {
        group_id: &'a str => since(0);
        member_id: &'a str => since(0);
        topology_epoch: i32 => since(0);
        topology_description: TopologyDescription<'a> => since(0);
    }

    /// The `topology_description` of [`StreamsGroupTopologyDescriptionUpdateRequest`].
    struct TopologyDescription<'a> {
        subtopologies: Vec<TopologyDescriptionSubtopology<'a>> => since(0);
        global_stores: Vec<TopologyDescriptionGlobalStore<'a>> => since(0);
    }

    /// An element of `subtopologies` of [`TopologyDescription`].
    struct TopologyDescriptionSubtopology<'a> {
        subtopology_id: &'a str => since(0);
        nodes: Vec<TopologyDescriptionNode<'a>> => since(0);
    }

    /// An element of `nodes` of [`TopologyDescriptionSubtopology`].
    struct TopologyDescriptionNode<'a> {
        name: &'a str => since(0);
        node_type: i8 => since(0);
        source_topics: Vec<&'a str> => since(0);
        sink_topic: Option<&'a str> => since(0).nullable_since(0);
        stores: Vec<&'a str> => since(0);
        successors: Vec<&'a str> => since(0);
    }

    /// An element of `global_stores` of [`TopologyDescription`].
    struct TopologyDescriptionGlobalStore<'a> {
        source: TopologyDescriptionNode<'a> => since(0);
        processor: TopologyDescriptionNode<'a> => since(0);
    }

    /// The response.
    struct StreamsGroupTopologyDescriptionUpdateResponse<'a> {
        throttle_time_ms: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
    }
}
