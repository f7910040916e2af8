//! The first request of a group or a transaction succeeds, so that no client backs off.

use ringlane_wire::ErrorCode;
use ringlane_wire::messages::join_group::JoinGroupRequestProtocol;
use ringlane_wire::messages::{
    FindCoordinatorRequest, InitProducerIdRequest, JoinGroupRequest, ShareGroupHeartbeatRequest,
};

use super::{Run, ringlane, text};
use crate::support::broker::Directory;
use crate::support::raw::{Raw, ask};

fn find_coordinator(connection: &mut Raw, key_type: i8) {
    let request = FindCoordinatorRequest { key: "first", key_type, ..Default::default() };
    assert_eq!(ask(connection, 2, &request, |it| it.error_code), ErrorCode::NONE);
}

/// Returns the number of partitions that the member gets at once.
fn join_share_group(connection: &mut Raw, member_id: &str) -> usize {
    let request = ShareGroupHeartbeatRequest {
        group_id: "workers",
        member_id,
        subscribed_topic_names: Some(vec!["orders"]),
        ..Default::default()
    };
    ask(connection, 1, &request, |response| {
        assert_eq!(response.error_code, ErrorCode::NONE);
        let topics = response.assignment.into_iter().flat_map(|it| it.topic_partitions);
        topics.map(|topic| topic.partitions.len()).sum()
    })
}

#[test]
fn the_first_group_transaction_and_share_group_begin_at_once() {
    let temporary = Directory::new();
    let mut run = Run::start(&temporary, &["--json", "--topic", "orders:2"]);
    let ready = run.ready();
    let mut connection = Raw::connect(text(&ready["bootstrap"]));

    find_coordinator(&mut connection, 0);
    let join = JoinGroupRequest {
        group_id: "first",
        session_timeout_ms: 10_000,
        protocol_type: "test",
        protocols: vec![JoinGroupRequestProtocol { name: "any", metadata: b"" }],
        ..Default::default()
    };
    assert_eq!(ask(&mut connection, 0, &join, |it| it.error_code), ErrorCode::NONE);

    find_coordinator(&mut connection, 1);
    let init = InitProducerIdRequest {
        transactional_id: Some("first"),
        transaction_timeout_ms: 10_000,
        ..Default::default()
    };
    assert_eq!(ask(&mut connection, 1, &init, |it| it.error_code), ErrorCode::NONE);

    assert_eq!(join_share_group(&mut connection, "one"), 2);
    assert_eq!(join_share_group(&mut connection, "two"), 1);

    let listed = ringlane(&ready, &["topic", "list", "--internal", "--json"], b"");
    let listed: Vec<serde_json::Value> = serde_json::from_str(&listed).expect("JSON");
    let internal = listed.iter().filter(|topic| topic["internal"] == true);
    assert_eq!(Vec::from_iter(internal.map(|it| it["partitions"].as_u64())), [Some(6); 3]);
}
