//! What an operator sees and changes in the console, and what others may not.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_client::groups::{self, GroupOffset, GroupType};
use ringlane_reactor::sim::CrashKind;
use ringlane_transport::SecurityProtocol;
use serde_json::{Value, json};

use super::{cluster, get, log_in, open, produce, search_all, secured};
use crate::client::TopicSpec;
use crate::client::admin::configure;
use crate::multi_broker::Brokers;
use crate::multi_broker::browser::Browser;
use crate::multi_broker::scenarios::schema_registry::register;
use crate::multi_broker::scenarios::{TOPIC, create, leader_and_follower, put};
use crate::multi_broker::schemas::{self, schema};

fn quota(entity: Value, value: Value) -> Value {
    json!({ "entity": entity, "key": "producer_byte_rate", "value": value })
}

fn changes() -> [(&'static str, &'static str, Value); 5] {
    [
        ("DELETE", "records?topic=orders", Value::Null),
        ("POST", "quota", quota(json!({ "user": "a" }), json!(1000))),
        ("DELETE", "quota", quota(json!({ "user": "a" }), Value::Null)),
        ("POST", "moves", json!({ "end_maintenance": 1 })),
        ("POST", "offsets?id=billing&topic=orders&partition=0", json!("oldest")),
    ]
}

/// Starts a writable console, with ten records in each of two partitions.
fn with_records() -> Brokers {
    let mut brokers = cluster(1);
    brokers.set("ringlane.console.writable=true");
    brokers.start();
    brokers.client(|mut client| async move {
        client.create_topic(&TopicSpec::durable(TOPIC, 2)).await.unwrap();
        let order = |n| json!({ "id": 9_007_199_254_740_990_i64 + n, "n": n }).to_string().into();
        let values: Vec<_> = (0..10).map(order).collect();
        for partition in 0..2 {
            produce(&mut client, partition, &values, Codec::None).await;
        }
    });
    brokers
}

fn column(rows: &Value, name: &str) -> Value {
    rows.as_array().unwrap_or_else(|| panic!("{rows}")).iter().map(|it| it[name].clone()).collect()
}

async fn status(browser: &Browser, method: &str, path: &str) -> u16 {
    browser.call(method, path, &Value::Null).await.0
}

#[test]
fn a_search_filters_on_a_field_and_an_export_has_larger_pages() {
    with_records().client(|mut client| async move {
        let browser = open(&client);
        for (search, expected) in [
            (json!({ "field": "id = 9007199254740993" }), vec![3]),
            (json!({ "field": "value.n >= 8", "from": "oldest" }), vec![8, 9]),
            (json!({ "field": "n >= 8", "filter": "998" }), vec![8]),
            (json!({ "field": "key != 8" }), vec![]),
        ] {
            assert_eq!(search_all(&browser, search).await, [expected.clone(), expected]);
        }
        let search = async |body: Value| browser.call("POST", "search?topic=orders", &body).await;
        assert_eq!(search(json!({ "field": "id" })).await.0, 400);
        produce(&mut client, 0, &vec![b"x".to_vec(); 300], Codec::None).await;
        let (_, page) = search(json!({ "is_export": true })).await;
        assert_eq!((page["rows"].as_array().unwrap().len(), &page["remaining"]), (250, &json!(70)));
    });
}

#[test]
fn emptying_deletes_only_the_chosen_partitions() {
    with_records().client(|mut client| async move {
        let browser = open(&client);
        let starts = async || column(&browser.get("topic?topic=orders").await.1, "start");
        for partition in ["2", "-1", "", "x"] {
            let path = format!("records?topic=orders&partition={partition}");
            assert_eq!(status(&browser, "DELETE", &path).await, 400, "{partition}");
        }
        assert_eq!(status(&browser, "DELETE", "records?topic=missing").await, 404);
        assert_eq!(status(&browser, "DELETE", "records?topic=orders&partition=1").await, 200);
        assert_eq!(starts().await, json!([0, 10]));
        configure(&mut client, TOPIC, &[("cleanup.policy", "compact")]).await.unwrap();
        let (code, body) = browser.call("DELETE", "records?topic=orders", &Value::Null).await;
        assert!(code == 400 && body.to_string().contains("cleanup.policy"), "{body}");
        configure(&mut client, TOPIC, &[("cleanup.policy", "delete")]).await.unwrap();
        assert_eq!(status(&browser, "DELETE", "records?topic=orders").await, 200);
        assert_eq!(starts().await, json!([10, 10]));
    });
}

#[test]
fn one_partition_is_reset_and_a_topic_knows_its_groups() {
    with_records().client(|client| async move {
        let (browser, library) = (open(&client), client.library().await);
        let at = |partition| GroupOffset { topic: TOPIC.into(), partition, offset: 10 };
        groups::set_offsets(&library, "billing", GroupType::Classic, &[at(0), at(1)])
            .await
            .unwrap();
        for (partition, expected) in [("2", 400), ("1", 428), ("1&confirmed", 200)] {
            let path = format!("offsets?id=billing&topic=orders&partition={partition}");
            let (status, body) = browser.call("POST", &path, &json!({ "offset": "4" })).await;
            assert_eq!(status, expected, "{body}");
            let question = "this makes billing repeat up to 6 of the records of orders";
            assert_eq!(body["error"] == question, status == 428, "{body}");
        }
        let (_, group) = browser.get("group?id=billing").await;
        assert_eq!(column(&group["progress"], "committed"), json!([10, 4]));
        for (topic, expected) in [(TOPIC, json!([[TOPIC], 6])), ("other", json!([[], null]))] {
            let path = format!("groups/summaries?topic={topic}");
            let (_, found) = browser.call("POST", &path, &json!(["billing"])).await;
            assert_eq!(json!([found[0]["topics"], found[0]["lag"]]), expected);
            assert_eq!(json!([found[0]["members"], found[0]["is_lower_bound"]]), json!([0, false]));
        }
        assert_eq!(status(&browser, "DELETE", "records?topic=__consumer_offsets").await, 400);
    });
}

#[test]
fn quotas_are_set_listed_and_deleted() {
    with_records().client(|client| async move {
        let browser = open(&client);
        let own = quota(json!({ "client-id": "<default>", "user": null }), json!(1e6));
        assert_eq!(browser.call("POST", "quota", &own).await.0, 200);
        for bad in [
            quota(json!({}), json!(1)),
            quota(json!({ "user": "a" }), json!(0)),
            quota(json!({ "user": "a" }), Value::Null),
            quota(json!({ "ip": "10.0.0.9" }), json!(1)),
            quota(json!({ "planet": "a" }), json!(1)),
            json!({ "entity": { "user": "a" }, "key": "unknown", "value": 1 }),
        ] {
            let (code, body) = browser.call("POST", "quota", &bad).await;
            assert_eq!(code, 400, "{:.200} for {:.80}", body.to_string(), bad.to_string());
        }
        assert_eq!(browser.get("quotas").await.1, json!([own]));
        assert_eq!(browser.call("DELETE", "quota", &own).await.0, 200);
        assert_eq!(browser.get("quotas").await.1, json!([]));
    });
}

#[test]
fn a_read_only_console_lists_schemas_and_changes_nothing() {
    let mut brokers = cluster(1);
    brokers.start();
    assert_eq!(get(&mut brokers, 1, 9480, "/api/subjects"), (200, Value::Null));
    brokers.stop([1]);
    schemas::enable(&mut brokers);
    brokers.start();
    create(&mut brokers, 1);
    for (subject, name) in [("a", "first"), ("a", "second"), (":.eu:Part", "part")] {
        register(&mut brokers, 1, subject, name);
    }
    brokers.client(|client| async move {
        let browser = open(&client);
        for (method, path, body) in changes() {
            assert_eq!(browser.call(method, path, &body).await.0, 403, "{method} {path}");
        }
        let subjects = async |path| column(&browser.get(path).await.1["subjects"], "subject");
        assert_eq!(subjects("subjects").await, json!([":.eu:Part", "a"]));
        assert_eq!(subjects("subjects?contains=pAR").await, json!([":.eu:Part"]));
        let (_, subject) = browser.get("subject?subject=a").await;
        assert_eq!(column(&subject["versions"], "version"), json!([2, 1]));
        assert_eq!(subject["compatibility"], "NONE");
        let (_, first) = browser.get("schema?subject=a&version=1").await;
        assert!(first["text"].as_str().unwrap().contains("first"), "{first}");
        for (path, expected) in [
            ("subject?subject=b", 404),
            ("subject?subject=", 422),
            ("schema?subject=a&version=-1", 404),
            ("schema?subject=a&version=x", 400),
        ] {
            assert_eq!(browser.get(path).await.0, expected, "{path}");
        }
    });
}

#[test]
fn the_cluster_and_the_subjects_need_their_permissions() {
    let settings = [
        "ringlane.console.listener=https://0.0.0.0:9480",
        "ringlane.console.writable=true",
        "ringlane.registry.listener=0.0.0.0:8081",
    ];
    let mut brokers = secured(SecurityProtocol::SaslSsl, &settings);
    for subject in ["orders-value", "secret"] {
        let path = format!("/subjects/{subject}/versions");
        brokers.client(async move |client| {
            let mut registry = schemas::open(client.reactor(), [10, 0, 0, 1].into());
            // node:rose
            registry.headers.insert("authorization", "Basic bm9kZTpyb3Nl".into());
            assert_eq!(registry.call("POST", &path, &schema("a")).await.0, 200);
        });
    }
    brokers.client(|client| async move {
        let admin = log_in(&client, "node", "rose").await;
        // An ACL for somebody else ends the access that everyone has to an unprotected name.
        for (resource_type, name) in [(4, "kafka-cluster"), (2, "@secret"), (3, "billing")] {
            let acl = json!({
                "principal": "User:other", "host": "*", "resource_type": resource_type,
                "resource_name": name, "pattern": 3, "operation": 2, "permission": 3,
            });
            assert_eq!(admin.call("POST", "acl", &acl).await.0, 200);
        }
        let guest = log_in(&client, "client", "tulip").await;
        for path in [
            "load",
            "rates?topic=orders",
            "quorum",
            "quotas",
            "replicas?topic=orders",
            "subject?subject=secret",
            "schema?subject=secret&version=1",
        ] {
            assert_eq!((admin.get(path).await.0, guest.get(path).await.0), (200, 403), "{path}");
        }
        let (_, listing) = guest.get("subjects").await;
        assert_eq!(column(&listing["subjects"], "subject"), json!(["orders-value"]));
        for (method, path, body) in changes() {
            assert_eq!(guest.call(method, path, &body).await.0, 403, "{method} {path}");
        }
    });
}

#[test]
fn replicas_rates_and_the_quorum_name_a_broker_that_is_down() {
    let mut brokers = cluster(3);
    brokers.start();
    create(&mut brokers, 3);
    let (leader, follower) = leader_and_follower(&mut brokers);
    let page = |brokers: &mut Brokers, path| get(brokers, leader, 9480, path).1;
    page(&mut brokers, "/api/load");
    put(&mut brokers, "one");
    brokers.simulation.run_for(Duration::from_secs(1));
    let load = page(&mut brokers, "/api/rates?topic=orders");
    assert!(load["topics"][0]["rates"]["produced_bytes"].as_f64() > Some(0.0), "{load}");
    let replicas = page(&mut brokers, "/api/replicas?topic=orders")["replicas"].take();
    assert_eq!(column(&replicas, "broker"), json!([1, 2, 3]));
    for replica in replicas.as_array().unwrap() {
        let is_placed = replica["core"].is_u64() && replica["directory"].is_string();
        assert!(is_placed && replica["bytes"].as_u64() > Some(0), "{replica}");
    }
    let states = |brokers: &mut Brokers| column(&page(brokers, "/api/quorum")["members"], "state");
    let mut expected = json!(["live", "live", "live"]);
    assert_eq!(states(&mut brokers), expected);

    brokers.crash(follower, CrashKind::Process);
    brokers.wait_without(follower);
    brokers.simulation.run_for(Duration::from_secs(15));
    expected[follower as usize - 1] = "down".into();
    assert_eq!(states(&mut brokers), expected);
    for path in ["/api/load", "/api/replicas?topic=orders"] {
        assert_eq!(page(&mut brokers, path)["missing"], json!([[follower, "it is fenced"]]));
    }
}
