//! The web console and the probes, used over HTTP.

mod operations;
mod resend;

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_acl::{Operation, Permission};
use ringlane_batch::Codec;
use ringlane_http::ClientConfig;
use ringlane_properties::Properties;
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_transport::{SecurityProtocol, TlsContext, TlsRole, TlsSource};
use serde_json::{Value, json};

use super::{TOPIC, create, insist, leader_and_follower, put};
use crate::client::{Acks, Client, ProduceSpec, TopicSpec, batch_of};
use crate::credentials::KEYS;
use crate::multi_broker::browser::{self, Browser};
use crate::multi_broker::secured::Security;
use crate::multi_broker::{Brokers, guarded};

fn cluster(count: i32) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(1), count);
    browser::enable(&mut brokers);
    brokers
}

pub(super) fn get(brokers: &mut Brokers, node: i32, port: u16, path: &'static str) -> (u16, Value) {
    let base = format!("http://10.0.0.{node}:{port}");
    brokers
        .client(move |client| async move { Browser::new(client.reactor(), base).get(path).await })
}

fn open(client: &Client) -> Browser {
    Browser::new(client.reactor(), "http://10.0.0.1:9480/api/".into())
}

async fn produce(client: &mut Client, partition: i32, values: &[Vec<u8>], codec: Codec) {
    let batch = batch_of(values, codec, None);
    let spec = ProduceSpec { topic: TOPIC, partition, acks: Acks::All, batch };
    insist(client, async |client| client.produce(&spec).await).await;
}

/// Follows the cursors to the end, and returns the offsets of both partitions.
async fn search_all(browser: &Browser, mut search: Value) -> [Vec<i64>; 2] {
    let mut offsets = [Vec::new(), Vec::new()];
    while search["cursor"] != "" {
        let (status, page) = browser.call("POST", "search?topic=orders", &search).await;
        assert_eq!(status, 200, "{page}");
        for row in page["rows"].as_array().unwrap() {
            offsets[row["partition"].as_u64().unwrap() as usize].extend(row["offset"].as_i64());
        }
        search["cursor"] = page["cursor"].clone();
    }
    offsets
}

#[test]
fn paging_returns_each_record_once_in_both_directions() {
    let mut brokers = cluster(1);
    brokers.set("log.segment.bytes=1048576");
    brokers.set("ringlane.journal.file.bytes=1048576");
    brokers.start();
    brokers.client(|mut client| async move {
        client.create_topic(&TopicSpec::durable(TOPIC, 2)).await.unwrap();
        // Some batches exceed a fetch, and one exceeds a page.
        let value = |n: usize| format!("#{n};{}", " ".repeat(if n % 40 == 9 { 70_000 } else { 0 }));
        let values: Vec<_> = (0..130).map(|n| value(n).into_bytes()).collect();
        for batch in values.chunks(7) {
            produce(&mut client, 0, batch, Codec::None).await;
        }
        produce(&mut client, 1, &values, Codec::Lz4).await;
        let browser = open(&client);
        let cases: [(Value, Vec<i64>); 5] = [
            (json!({ "from": "oldest" }), (0..130).collect()),
            (json!({ "from": "newest" }), (0..130).rev().collect()),
            (json!({ "from": { "offset": "125" } }), (125..130).collect()),
            (json!({ "filter": "12;" }), vec![112, 12]),
            (json!({ "from": "oldest", "filter": "^#1?1;", "is_regex": true }), vec![1, 11]),
        ];
        for (search, expected) in cases {
            assert_eq!(search_all(&browser, search).await, [expected.clone(), expected]);
        }
        let (_, whole) = browser.get("record?topic=orders&partition=1&offset=49").await;
        assert_eq!(whole["value"]["content"], value(49));

        let (_, page) = browser.call("POST", "search?topic=orders", &json!({})).await;
        produce(&mut client, 1, &values[..2], Codec::None).await;
        let tail = search_all(&browser, json!({ "after": page["bounds"] })).await;
        assert_eq!(tail, [vec![], vec![131, 130]]);
    });
}

#[test]
fn by_default_it_is_read_only_and_rejects_other_sites() {
    let mut brokers = cluster(1);
    brokers.start();
    create(&mut brokers, 1);
    brokers.client(|client| async move {
        assert_eq!(open(&client).call("DELETE", "topic?topic=orders", &Value::Null).await.0, 403);
        assert_eq!(open(&client).get("topic?topic=missing").await.0, 404);
        for (name, value, status) in [
            ("origin", "http://10.0.0.1:9480", 200),
            ("origin", "http://other.test", 403),
            ("host", "other.test:9480", 403),
            ("content-type", "text/plain", 415),
        ] {
            let mut browser = open(&client);
            browser.headers.insert(name, value.into());
            assert_eq!(browser.call("POST", "search?topic=orders", &json!({})).await.0, status);
        }
    });
}

fn secured(protocol: SecurityProtocol, settings: &[&str]) -> Brokers {
    let mut brokers = cluster(1);
    let security = Security {
        brokers: protocol,
        controllers: protocol,
        mechanism: "PLAIN",
        tls_version: "TLSv1.3",
        has_authorizer: true,
    };
    security.apply(&mut brokers);
    settings.iter().for_each(|setting| brokers.set(setting));
    brokers.start();
    create(&mut brokers, 1);
    brokers.client(|mut client| async move {
        let only_describe = guarded::acl(Permission::Allow, Operation::Describe, TOPIC);
        guarded::create(&mut client, &[only_describe]).await.unwrap();
    });
    brokers
}

async fn log_in(client: &Client, user: &str, password: &str) -> Browser {
    let (reactor, mut config) = (client.reactor(), ClientConfig::default());
    let trust = Properties::from_iter([KEYS.client[2].clone()]);
    let source = TlsSource::read(reactor, &trust).await.unwrap();
    config.tls = TlsContext::build(reactor, source, TlsRole::Client).await.ok();
    let mut browser = Browser::new(reactor, "https://10.0.0.1:9480/api/".into());
    browser.http = ringlane_http::Client::new(reactor, config);
    let credentials = json!({ "user": user, "password": password });
    let (_, login) = browser.call("POST", "session", &credentials).await;
    browser.headers.extend(login["session"].as_str().map(|it| ("x-ringlane-session", it.into())));
    browser
}

#[test]
fn a_session_has_the_rights_of_its_user_and_ends_with_the_password() {
    let settings =
        ["ringlane.console.listener=https://0.0.0.0:9480", "ringlane.console.writable=true"];
    secured(SecurityProtocol::SaslSsl, &settings).client(|client| async move {
        const USER: &str = "user?user=guest&mechanism=SCRAM-SHA-256";
        assert_eq!(log_in(&client, "node", "wrong").await.get("topics").await.0, 401);
        let admin = log_in(&client, "node", "rose").await;
        assert_eq!(admin.call("POST", USER, &json!({ "password": " a\"b " })).await.0, 200);
        let guest = log_in(&client, "guest", " a\"b ").await;
        assert_eq!(guest.get("topics").await.1[0]["name"], TOPIC);
        for path in ["record?topic=orders", "search?topic=orders"] {
            assert_eq!(admin.call("POST", path, &json!({})).await.0, 200, "{path}");
            assert_eq!(guest.call("POST", path, &json!({})).await.0, 403, "{path}");
        }
        let (_, first) = admin.call("POST", "record?topic=orders", &json!({ "value": "a" })).await;
        let from = format!("topic=orders&partition={}&offset=", first["partition"]);
        let resend = format!("record/resend?{from}{}", first["offset"]);
        assert_eq!(guest.call("POST", &resend, &json!({ "topic": TOPIC })).await.0, 403);
        let (_, copy) = admin.call("POST", &resend, &json!({ "topic": TOPIC })).await;
        let (_, copy) = admin.get(&format!("record?{from}{}", copy["offset"])).await;
        assert_eq!(copy["value"]["content"], "a");
        assert_ne!(copy["offset"], first["offset"]);
        admin.call("DELETE", USER, &Value::Null).await;
        assert_eq!((guest.get("topics").await.0, admin.get("topics").await.0), (401, 200));
        admin.call("DELETE", "session", &Value::Null).await;
        assert_eq!(admin.get("topics").await.0, 401);
    });
}

#[test]
fn a_session_ends_after_an_idle_hour_and_after_twelve_hours() {
    let settings = ["ringlane.console.listener=https://0.0.0.0:9480"];
    let mut brokers = secured(SecurityProtocol::SaslSsl, &settings);
    let open_session =
        |client: Client| async move { log_in(&client, "node", "rose").await.headers };
    let (idle, busy) = (brokers.client(open_session), brokers.client(open_session));
    let mut status_after = |minutes: u64, session: &BTreeMap<&'static str, String>| {
        brokers.simulation.run_for(Duration::from_secs(60 * minutes));
        let headers = session.clone();
        brokers.client(|client| async move {
            Browser { headers, ..log_in(&client, "node", "rose").await }.get("topics").await.0
        })
    };
    assert_eq!([status_after(55, &busy), status_after(10, &idle)], [200, 401]);
    for _ in 0..13 {
        assert_eq!(status_after(48, &busy), 200);
    }
    assert_eq!(status_after(35, &busy), 401);
}

#[test]
fn a_new_password_replaces_the_old_one_for_every_mechanism() {
    let settings =
        ["ringlane.console.listener=https://0.0.0.0:9480", "ringlane.console.writable=true"];
    secured(SecurityProtocol::SaslSsl, &settings).client(|client| async move {
        let admin = log_in(&client, "node", "rose").await;
        for (bits, password) in [(256, "old"), (512, "new")] {
            let path = format!("user?user=guest&mechanism=SCRAM-SHA-{bits}");
            assert_eq!(admin.call("POST", &path, &json!({ "password": password })).await.0, 200);
        }
        for (password, status) in [("old", 401), ("new", 200)] {
            assert_eq!(log_in(&client, "guest", password).await.get("topics").await.0, status);
        }
    });
}

#[test]
fn internal_topics_are_not_deleted() {
    let mut brokers = cluster(1);
    brokers.set("ringlane.console.writable=true");
    brokers.start();
    create(&mut brokers, 1);
    brokers.client(|client| async move {
        let browser = open(&client);
        // Looking for the group's coordinator creates the topic.
        assert_eq!(browser.get("group?id=missing").await.0, 404);
        for (topic, status) in [("__consumer_offsets", 400), (TOPIC, 200)] {
            let path = format!("topic?topic={topic}");
            assert_eq!(browser.call("DELETE", &path, &Value::Null).await.0, status, "{topic}");
        }
    });
}

#[test]
fn the_console_never_uses_the_certificate_of_its_broker() {
    let mut brokers = secured(SecurityProtocol::Ssl, &["ssl.client.auth=requested"]);
    assert_eq!(get(&mut brokers, 1, 9480, "/api/settings?topic=orders").0, 403);
    let mut brokers = secured(SecurityProtocol::Ssl, &[]);
    assert_eq!(get(&mut brokers, 1, 9480, "/").0, 0, "no listener takes a password");
}

#[test]
fn a_broker_that_hangs_is_named_within_seconds() {
    let mut brokers = cluster(3);
    brokers.start();
    create(&mut brokers, 3);
    assert_eq!(get(&mut brokers, 2, 9480, "/api/overview").1["faults"], json!([]));
    brokers.client(|client| async move {
        // The session has a connection to every broker by now.
        let browser = Browser::new(client.reactor(), "http://10.0.0.2:9480/api/".into());
        assert_eq!(browser.get("topics").await.0, 200);
    });
    brokers.stall(1);
    let (status, overview) = get(&mut brokers, 2, 9480, "/api/overview");
    assert_eq!(status, 200, "{overview}");
    let faults = overview["faults"].as_array().unwrap();
    assert!(faults.iter().any(|it| it["text"] == "broker 1 does not respond"), "{faults:?}");
}

#[test]
fn a_broker_is_ready_only_once_its_replicas_are_in_sync() {
    let mut brokers = cluster(3);
    let probe = |brokers: &mut Brokers, node, path| get(brokers, node, 9404, path).0;
    brokers.boot(1);
    brokers.simulation.run_for(Duration::from_secs(1));
    let statuses = ["/live", "/ready", "/health", "/metrics"].map(|it| probe(&mut brokers, 1, it));
    assert_eq!(statuses, [200, 503, 503, 503], "it waits for a quorum");
    brokers.start();
    create(&mut brokers, 3);
    let (leader, follower) = leader_and_follower(&mut brokers);
    brokers.crash(follower, CrashKind::Process);
    brokers.wait_without(follower);
    put(&mut brokers, "missed");
    let (_, overview) = get(&mut brokers, leader, 9480, "/api/overview");
    assert_eq!(overview["health"]["examples"], json!([["under_replicated", TOPIC, 0]]));
    assert_eq!(overview["reports"][1]["sample"]["cores"].as_array().map(Vec::len), Some(2));

    // The controllers' slow commits separate the end of the fence from the return to the ISR.
    (1..=3).for_each(|node| brokers.set_disk_latency(node, Duration::from_millis(50)));
    brokers.boot(follower);
    let mut reasons = String::new();
    while let (0 | 503, reason) = get(&mut brokers, follower, 9404, "/ready") {
        reasons.push_str(reason.as_str().unwrap_or_default());
        brokers.simulation.run_for(Duration::from_millis(1));
        assert!(reasons.len() < 200_000, "it does not become ready: {reason}");
    }
    assert!(reasons.contains("not in sync yet, such as orders-0"), "{reasons}");
    let (_, overview) = get(&mut brokers, follower, 9480, "/api/overview");
    assert_eq!(overview["health"]["faults"], json!({}));
}
