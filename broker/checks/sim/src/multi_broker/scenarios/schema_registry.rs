//! The schema registry: its ids, its topic, its permissions, and the check of produced records.

use std::time::Duration;

use ringlane_acl::{Operation, Permission, ResourceType};
use ringlane_batch::Codec;
use ringlane_reactor::Queue;
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_transport::SecurityProtocol;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::describe_configs::DescribeConfigsResource;
use ringlane_wire::messages::metadata::MetadataRequestTopic;
use ringlane_wire::messages::{DescribeConfigsRequest, MetadataRequest};
use serde_json::{Value, json};

use super::{TOPIC, create};
use crate::client::admin::{configure, reassign};
use crate::client::{Acks, Failure, ProduceSpec, batch_of, decode};
use crate::multi_broker::schemas::{self, schema};
use crate::multi_broker::secured::Security;
use crate::multi_broker::{Brokers, guarded};

pub(super) fn cluster(count: i32) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(1), count);
    schemas::enable(&mut brokers);
    brokers.set("offsets.topic.segment.bytes=1024");
    brokers.set("log.cleaner.backoff.ms=200");
    brokers.start();
    brokers
}

/// Sends `METHOD PATH` to a broker's registry.
pub(super) fn call(brokers: &mut Brokers, node: i32, request: &str, body: Value) -> (u16, Value) {
    let (host, request) = (brokers.member(node).address.ip(), request.to_owned());
    brokers.client(async move |client| {
        let (method, path) = request.split_once(' ').unwrap();
        schemas::open(client.reactor(), host).call(method, path, &body).await
    })
}

pub(super) fn status(brokers: &mut Brokers, node: i32, request: &str) -> u16 {
    call(brokers, node, request, Value::Null).0
}

/// Returns the id.
pub(super) fn register(brokers: &mut Brokers, node: i32, subject: &str, name: &str) -> i64 {
    let response = call(brokers, node, &format!("POST /subjects/{subject}/versions"), schema(name));
    response.1["id"].as_i64().unwrap_or_else(|| panic!("{response:?}"))
}

pub(super) fn purge(brokers: &mut Brokers, node: i32, subject: &str) {
    for query in ["", "?permanent=true"] {
        assert_eq!(status(brokers, node, &format!("DELETE /subjects/{subject}{query}")), 200);
    }
}

/// Rolls segments with changes that take no id, and lets the cleaner purge the tombstones.
fn compact(brokers: &mut Brokers, node: i32) {
    brokers.client_of(node, async |mut it| schemas::hasten_compaction(&mut it).await).unwrap();
    for level in ["FULL", "NONE"].repeat(15) {
        assert_eq!(call(brokers, node, "PUT /config", json!({ "compatibility": level })).0, 200);
        brokers.simulation.run_for(Duration::from_millis(100));
    }
}

fn schemas_leader(brokers: &mut Brokers) -> i32 {
    let partitions = brokers.wait_in_sync();
    partitions.iter().find(|it| it.topic == "_schemas").and_then(|it| it.leader).unwrap()
}

pub(super) fn produce(
    brokers: &mut Brokers,
    topic: &'static str,
    value: &[u8],
) -> Option<ErrorCode> {
    let batch = batch_of(&[value.to_vec()], Codec::Lz4, None);
    let spec = ProduceSpec { topic, partition: 0, acks: Acks::All, batch };
    let result = brokers.client(async move |mut client| client.produce(&spec).await);
    result.err().map(|failure| failure.code().unwrap())
}

#[test]
fn concurrent_writers_on_three_brokers_get_distinct_ids() {
    let mut brokers = cluster(3);
    let hosts: Vec<_> = brokers.members.iter().map(|member| member.address.ip()).collect();
    let mut ids = brokers.client(async move |client| {
        let start = |number: usize| {
            let registry = schemas::open(client.reactor(), hosts[number % 3]);
            let body = schema(&format!("s{number}"));
            let path = "/subjects/shared/versions";
            let post = async move { registry.call("POST", path, &body).await.1["id"].as_i64() };
            client.reactor().spawn(Queue::Client, post)
        };
        let mut ids = Vec::new();
        for task in (0..18).map(start).collect::<Vec<_>>() {
            ids.extend(task.await);
        }
        ids
    });
    ids.sort_unstable();
    assert_eq!(ids, Vec::from_iter(1..=18));
    let versions = call(&mut brokers, 2, "GET /subjects/shared/versions", Value::Null).1;
    assert_eq!(versions, json!(ids));
}

#[test]
fn a_purged_id_is_not_reused_after_compaction_and_a_power_cut() {
    let mut brokers = cluster(1);
    assert_eq!([register(&mut brokers, 1, "a", "a"), register(&mut brokers, 1, "b", "b")], [1, 2]);
    purge(&mut brokers, 1, "b");
    compact(&mut brokers, 1);
    brokers.crash(1, CrashKind::Power);
    brokers.start();
    assert_eq!(register(&mut brokers, 1, "c", "c"), 3);
    assert_eq!(call(&mut brokers, 1, "GET /subjects", Value::Null).1, json!(["a", "c"]));
}

#[test]
fn a_cut_off_leader_denies_no_new_schema_and_catches_up_on_purged_tombstones() {
    let mut brokers = cluster(3);
    let ids = ["kept", "gone"].map(|name| register(&mut brokers, 1, name, name));
    let old = schemas_leader(&mut brokers);
    let other = old % 3 + 1;
    assert_eq!((ids, status(&mut brokers, old, "GET /schemas/ids/2")), ([1, 2], 200));
    brokers.isolate(old);
    while call(&mut brokers, other, "POST /subjects/new/versions", schema("new")).0 != 200 {
        brokers.simulation.run_for(Duration::from_millis(100));
    }
    assert_ne!(status(&mut brokers, old, "GET /schemas/ids/3"), 404);
    assert_eq!(status(&mut brokers, old, "GET /schemas/ids/1"), 200);
    purge(&mut brokers, other, "gone");
    compact(&mut brokers, other);
    brokers.heal();
    brokers.wait_in_sync();
    assert_eq!(call(&mut brokers, old, "GET /subjects", Value::Null).1, json!(["kept", "new"]));
}

#[test]
fn a_cut_off_leader_denies_no_new_schema_when_a_replica_that_it_saw_fenced_is_elected() {
    let mut brokers = cluster(3);
    register(&mut brokers, 1, "a", "a");
    let move_to = |brokers: &mut Brokers, node: i32, replicas: [i32; 2]| {
        let target = [("_schemas", 0, Some(replicas.to_vec()))];
        brokers.client_of(node, async move |mut it| reassign(&mut it, &target).await)
    };
    let old = schemas_leader(&mut brokers);
    let (eligible, third) = (old % 3 + 1, (old + 1) % 3 + 1);
    move_to(&mut brokers, old, [old, eligible]).unwrap();
    brokers.simulation.run_for(Duration::from_secs(1));
    brokers.crash(eligible, CrashKind::Process);
    brokers.wait_without(eligible);
    assert_eq!(status(&mut brokers, old, "GET /schemas/ids/2"), 404, "the controller confirms it");

    brokers.isolate(old);
    brokers.set("ringlane.crash.confirmation.timeout.ms=3000");
    brokers.boot(eligible);
    brokers.simulation.run_for(Duration::from_secs(10));
    move_to(&mut brokers, third, [eligible, third]).unwrap();
    assert_eq!(register(&mut brokers, third, "b", "b"), 2);
    assert_ne!(status(&mut brokers, old, "GET /schemas/ids/2"), 404);
}

#[test]
fn the_topic_is_protected_until_an_operator_says_otherwise() {
    let mut brokers = cluster(1);
    register(&mut brokers, 1, "a", "a");
    brokers.set("ringlane.registry.listener=");
    brokers.stop([1]);
    brokers.start();
    assert_eq!(produce(&mut brokers, "_schemas", b"x"), Some(ErrorCode::INVALID_TOPIC_EXCEPTION));
    brokers.client(async |mut client| {
        let code = |result: Result<(), Failure>| result.err().and_then(|it| it.code());
        assert_eq!(code(client.delete_topic("_schemas").await), Some(ErrorCode::POLICY_VIOLATION));
        let altered = configure(&mut client, "_schemas", &[("cleanup.policy", "delete")]).await;
        assert_eq!(code(altered), Some(ErrorCode::INVALID_CONFIG));
        let release = [("ringlane.registry.protected", "false")];
        configure(&mut client, "_schemas", &release).await.unwrap();
        client.delete_topic("_schemas").await.unwrap();
    });
}

#[test]
fn a_topic_that_a_consumer_has_asked_for_is_as_safe_as_the_registrys_own() {
    let mut brokers = Brokers::new(Options::seed(1), 3);
    schemas::enable(&mut brokers);
    brokers.set("auto.create.topics.enable=true");
    brokers.set("num.partitions=3");
    brokers.set("min.insync.replicas=1");
    brokers.set("offsets.topic.replication.factor=3");
    brokers.start();
    brokers.client(async |mut client| {
        let topic = MetadataRequestTopic { name: Some("_schemas"), ..Default::default() };
        let (topics, allow_auto_topic_creation) = (Some(vec![topic]), true);
        let request = MetadataRequest { topics, allow_auto_topic_creation, ..Default::default() };
        client.ask(&request).await.unwrap();
    });
    assert_eq!(register(&mut brokers, 1, "a", "a"), 1);
    brokers.client_of(1, async |mut client| {
        let resources = vec![DescribeConfigsResource {
            resource_type: 2,
            resource_name: "_schemas",
            configuration_keys: Some(vec!["min.insync.replicas"]),
        }];
        let request = DescribeConfigsRequest { resources, ..Default::default() };
        let frame = client.ask(&request).await.unwrap();
        let response = decode::<DescribeConfigsRequest<'_>>(&frame);
        assert_eq!(response.results[0].configs[0].value, Some("2"));
    });
}

#[test]
fn a_topic_takes_only_registered_schemas_and_takes_them_at_once() {
    let mut brokers = cluster(3);
    create(&mut brokers, 3);
    let on = [("confluent.value.schema.validation", "true")];
    brokers.client(async move |mut it| configure(&mut it, TOPIC, &on).await).unwrap();
    brokers.simulation.run_for(Duration::from_millis(500));
    let refused = Some(ErrorCode::INVALID_RECORD);
    assert_eq!(produce(&mut brokers, TOPIC, b"plain text"), refused);
    for node in brokers.nodes() {
        let (value, name) = ([0, 0, 0, 0, node as u8, 42], format!("s{node}"));
        assert_eq!(produce(&mut brokers, TOPIC, &value), refused);
        register(&mut brokers, node, "elsewhere", &name);
        assert_eq!(produce(&mut brokers, TOPIC, &value), refused);
        register(&mut brokers, node, "orders-value", &name);
        assert_eq!(produce(&mut brokers, TOPIC, &value), None);
    }
}

pub(super) fn secured() -> Brokers {
    let mut brokers = Brokers::new(Options::seed(1), 1);
    let (protocol, tls_version) = (SecurityProtocol::SaslPlaintext, "TLSv1.3");
    let (mechanism, has_authorizer) = ("PLAIN", true);
    Security { brokers: protocol, controllers: protocol, mechanism, tls_version, has_authorizer }
        .apply(&mut brokers);
    schemas::enable(&mut brokers);
    brokers.start();
    brokers
}

#[test]
fn many_serializers_may_log_in_at_once() {
    let mut brokers = secured();
    register(&mut brokers, 1, "a", "a");
    brokers.stop([1]);
    brokers.start();
    brokers.client(async |client| {
        let start = |_| {
            let registry = schemas::open(client.reactor(), [10, 0, 0, 1].into());
            client.reactor().spawn(Queue::Client, async move { registry.get("/subjects").await })
        };
        for task in (0..40).map(start).collect::<Vec<_>>() {
            assert_eq!(task.await, (200, json!(["a"])));
        }
    });
}

#[test]
fn a_subject_follows_its_own_acls_and_those_of_its_topic() {
    let mut brokers = secured();
    let ids = ["orders-value", "secret"].map(|it| register(&mut brokers, 1, it, &it[..6]));
    brokers.client(async |mut client| {
        let acls = [
            guarded::acl(Permission::Allow, Operation::Write, TOPIC),
            guarded::acl(Permission::Deny, Operation::Write, "@orders-value"),
            guarded::acl(Permission::Deny, Operation::All, "@secret"),
        ];
        guarded::create(&mut client, &acls).await.unwrap();
        let mut stranger = schemas::open(client.reactor(), [10, 0, 0, 1].into());
        stranger.headers.insert("authorization", "Basic Y2xpZW50Ondyb25n".into());
        assert_eq!(stranger.get("/subjects").await.0, 401);
        stranger.headers.remove("authorization");
        assert_eq!(stranger.get("/schemas/ids/1").await.0, 401);
    });
    assert_eq!(
        ids.map(|id| status(&mut brokers, 1, &format!("GET /schemas/ids/{id}"))),
        [200, 403]
    );
    assert_eq!(call(&mut brokers, 1, "GET /subjects", Value::Null).1, json!(["orders-value"]));
    let mut post = |subject, body| {
        call(&mut brokers, 1, &format!("POST /subjects/{subject}/versions"), body).0
    };
    assert_eq!([post("orders-key", schema("k")), post("orders-value", schema("v"))], [200, 403]);
    let references = json!([{ "name": "secret", "subject": "secret", "version": 1 }]);
    assert_eq!(post("other", json!({ "schema": "\"secret\"", "references": references })), 403);
    assert_eq!(status(&mut brokers, 1, "DELETE /subjects/orders-key"), 403);
    assert_eq!(call(&mut brokers, 1, "PUT /mode/open", json!({ "mode": "IMPORT" })).0, 200);
    brokers.client(async |mut client| {
        let mut acl = guarded::acl(Permission::Deny, Operation::AlterConfigs, "kafka-cluster");
        acl.resource_type = ResourceType::Cluster.code();
        guarded::create(&mut client, &[acl]).await.unwrap();
    });
    let last = json!({ "schema": "\"int\"", "id": i32::MAX });
    assert_eq!(call(&mut brokers, 1, "POST /subjects/open/versions", last).0, 403);
}

#[test]
fn a_request_may_name_a_version_a_policy_or_only_metadata() {
    let mut brokers = cluster(1);
    let mut send = |request: &str, body: Value| call(&mut brokers, 1, request, body);
    let object = |properties: Value| {
        let text = json!({ "type": "object", "properties": properties }).to_string();
        json!({ "schemaType": "JSON", "schema": text })
    };
    let (add, empty) = ("POST /subjects/a/versions", object(json!({})));
    let wider = object(json!({ "n": { "type": "string" } }));
    assert_eq!(send("PUT /config", json!({ "compatibility": "FULL" })).0, 200);
    assert_eq!([send(add, empty.clone()).0, send(add, wider.clone()).0], [200, 409]);
    assert_eq!(send("PUT /config/a", json!({ "compatibilityPolicy": "LOGICAL" })).0, 422);
    assert_eq!(send("PUT /config/a", json!({ "compatibilityPolicy": "lenient" })).0, 200);
    let config = json!({ "compatibilityLevel": "FULL", "compatibilityPolicy": "LENIENT" });
    assert_eq!(send("GET /config/a", Value::Null).1, config);
    assert_eq!(send(add, wider.clone()).1["version"], 2);

    let owned = send(add, json!({ "metadata": { "properties": { "owner": "x" } } })).1;
    assert_eq!((&owned["version"], &owned["schema"]), (&json!(3), &wider["schema"]));
    let mut rollback = empty;
    rollback["version"] = json!(-1);
    assert_eq!(send("PUT /config/a", json!({ "compatibilityPolicy": null })).1, json!({}));
    assert_eq!(send(add, rollback.clone()).0, 409);
    assert_eq!(send("POST /subjects/a/versions?force=true", rollback).1["version"], 4);
    let check = "POST /compatibility/subjects/a/versions?verbose=true";
    assert_eq!(send(check, json!({ "schema": "{" })).1["is_compatible"], false);
}
