//! The group APIs at the edges of what they mean: empty names, names twice, ids that nobody has.
//! Each answer is the one that Kafka 4.4 gives.

use ringlane_wire::messages as m;
use ringlane_wire::messages::join_group::JoinGroupRequestProtocol;
use ringlane_wire::messages::leave_group::MemberIdentity;
use ringlane_wire::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ringlane_wire::messages::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use ringlane_wire::{ApiKey, ErrorCode, Uuid};

use crate::support::broker::{Broker, wait_until};
use crate::support::raw::{Raw, ask};

/// A broker with the topic "hostile" and loaded groups.
fn broker() -> (Broker, Raw) {
    let broker = Broker::start(&["offsets.topic.num.partitions=1"]);
    super::topic_id(&broker.address);
    let mut connection = Raw::connect(&broker.address);
    let request = m::FindCoordinatorRequest { key: "first", ..Default::default() };
    ask(&mut connection, 3, &request, |answer| assert_eq!(answer.error_code, ErrorCode::NONE));
    wait_until("the groups are loaded", || {
        (commit(&mut connection, 9, "first", Uuid::ZERO) == ErrorCode::NONE).then_some(())
    });
    (broker, connection)
}

/// Commits an offset of the topic "hostile"; from version 10 on of the topic with this id.
fn commit(connection: &mut Raw, version: i16, group_id: &str, topic_id: Uuid) -> ErrorCode {
    let partition = OffsetCommitRequestPartition { committed_offset: 5, ..Default::default() };
    let topic = OffsetCommitRequestTopic { name: "hostile", topic_id, partitions: vec![partition] };
    let request = m::OffsetCommitRequest { group_id, topics: vec![topic], ..Default::default() };
    ask(connection, version, &request, |answer| answer.topics[0].partitions[0].error_code)
}

/// The offset that `commit` committed, or what is there instead.
fn committed(
    connection: &mut Raw,
    version: i16,
    group_id: &str,
    topic_id: Uuid,
) -> (i64, ErrorCode) {
    let topic = OffsetFetchRequestTopics { name: "hostile", topic_id, partition_indexes: vec![0] };
    let group =
        OffsetFetchRequestGroup { group_id, topics: Some(vec![topic]), ..Default::default() };
    let request =
        m::OffsetFetchRequest { groups: vec![group], require_stable: true, ..Default::default() };
    ask(connection, version, &request, |answer| {
        let partition = &answer.groups[0].topics[0].partitions[0];
        (partition.committed_offset, partition.error_code)
    })
}

/// Consumers that assign partitions to themselves may keep their offsets under the empty group id.
#[test]
fn the_empty_group_id_keeps_offsets() {
    let (_broker, mut connection) = broker();
    for version in ApiKey::FindCoordinator.versions() {
        let request = match version {
            0..=3 => m::FindCoordinatorRequest { key: "", ..Default::default() },
            _ => m::FindCoordinatorRequest { coordinator_keys: vec![""], ..Default::default() },
        };
        let error_code = ask(&mut connection, version, &request, |answer| {
            answer.coordinators.first().map_or(answer.error_code, |found| found.error_code)
        });
        assert_eq!(error_code, ErrorCode::NONE, "version {version}");
    }
    assert_eq!(committed(&mut connection, 9, "", Uuid::ZERO), (-1, ErrorCode::NONE));
    assert_eq!(commit(&mut connection, 9, "", Uuid::ZERO), ErrorCode::NONE);
    assert_eq!(committed(&mut connection, 9, "", Uuid::ZERO), (5, ErrorCode::NONE));
    let request = m::DescribeGroupsRequest { groups: vec![""], ..Default::default() };
    ask(&mut connection, 6, &request, |answer| assert_eq!(answer.groups[0].group_state, "Empty"));
    let request = m::DeleteGroupsRequest { groups_names: vec![""] };
    ask(&mut connection, 2, &request, |answer| {
        assert_eq!(answer.results[0].error_code, ErrorCode::NONE);
    });
    assert_eq!(committed(&mut connection, 9, "", Uuid::ZERO), (-1, ErrorCode::NONE));
}

#[test]
fn the_empty_group_id_has_no_members() {
    let (_broker, mut connection) = broker();
    let join = m::JoinGroupRequest {
        session_timeout_ms: 10_000,
        protocol_type: "consumer",
        protocols: vec![JoinGroupRequestProtocol { name: "range", metadata: b"" }],
        ..Default::default()
    };
    let invalid = ErrorCode::INVALID_GROUP_ID;
    for version in ApiKey::JoinGroup.versions() {
        ask(&mut connection, version, &join, |answer| {
            assert_eq!(answer.error_code, invalid);
            // KIP-559
            assert_eq!(answer.protocol_name, (version < 7).then_some(""), "version {version}");
        });
    }
    let sync = m::SyncGroupRequest {
        protocol_type: Some("consumer"),
        protocol_name: Some("range"),
        ..Default::default()
    };
    ask(&mut connection, 5, &sync, |answer| assert_eq!(answer.error_code, invalid));
    let heartbeat = m::HeartbeatRequest::default();
    ask(&mut connection, 4, &heartbeat, |answer| assert_eq!(answer.error_code, invalid));
    let members = vec![MemberIdentity::default()];
    let leave = m::LeaveGroupRequest { members, ..Default::default() };
    ask(&mut connection, 5, &leave, |answer| assert_eq!(answer.error_code, invalid));
}

/// KIP-559: from version 5 on a member says which protocol its assignment is for.
#[test]
fn a_member_that_syncs_names_its_protocol() {
    let (_broker, mut connection) = broker();
    let mut error_code = |version, protocol_type, protocol_name| {
        let request = m::SyncGroupRequest {
            group_id: "none",
            protocol_type,
            protocol_name,
            ..Default::default()
        };
        ask(&mut connection, version, &request, |answer| answer.error_code)
    };
    assert_eq!(error_code(4, None, None), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(error_code(5, Some(""), Some("")), ErrorCode::UNKNOWN_MEMBER_ID);
    for (protocol_type, protocol_name) in [(None, None), (Some("a"), None), (None, Some("b"))] {
        let refusal = ErrorCode::INCONSISTENT_GROUP_PROTOCOL;
        assert_eq!(error_code(5, protocol_type, protocol_name), refusal);
    }
}

#[test]
fn a_group_named_twice_is_deleted_once() {
    let (_broker, mut connection) = broker();
    for version in ApiKey::DeleteGroups.versions() {
        assert_eq!(commit(&mut connection, 9, "group", Uuid::ZERO), ErrorCode::NONE);
        let groups_names = vec!["none", "group", "none", "group"];
        let request = m::DeleteGroupsRequest { groups_names };
        ask(&mut connection, version, &request, |answer| {
            let results = answer.results.iter().map(|result| (result.group_id, result.error_code));
            let results: Vec<_> = results.collect();
            let expected = [("none", ErrorCode::GROUP_ID_NOT_FOUND), ("group", ErrorCode::NONE)];
            assert_eq!(results, expected, "version {version}");
        });
    }
}

/// From version 10 on topics have ids. The zero id is nobody's, and no name stands in for it.
#[test]
fn offsets_of_unknown_topic_ids_are_refused() {
    let (broker, mut connection) = broker();
    let known = Uuid(super::topic_id(&broker.address));
    assert_eq!(commit(&mut connection, 10, "group", known), ErrorCode::NONE);
    assert_eq!(committed(&mut connection, 10, "group", known), (5, ErrorCode::NONE));
    let unknown = ErrorCode::UNKNOWN_TOPIC_ID;
    for id in [Uuid::ZERO, Uuid([9; 16])] {
        assert_eq!(commit(&mut connection, 10, "group", id), unknown);
        assert_eq!(committed(&mut connection, 10, "group", id), (-1, unknown));
    }
}
