//! Webhooks while a topic or a broker is in trouble, or bodies are large.

use ringlane_client::{Admin, NewTopic};
use ringlane_reactor::sim::Options;
use ringlane_reactor::{Either, join_all, race};
use serde_json::json;

use super::library::{SECOND, recreate, run};
use super::{TOPIC, create, insist, leader_and_follower};
use crate::client::{TopicSpec, admin};
use crate::multi_broker::Brokers;
use crate::multi_broker::browser::{self, Browser};

/// Both topics have one leader, whose responses on a connection keep their order.
#[test]
fn a_topic_that_waits_for_its_follower_holds_up_no_other() {
    let mut brokers = Brokers::new(Options::seed(1), 3);
    brokers.nodes().for_each(|node| brokers.set_shards(node, 1));
    brokers.set("ringlane.rest.listener=0.0.0.0:8082");
    brokers.start();
    create(&mut brokers, 2);
    let (leader, follower) = leader_and_follower(&mut brokers);
    brokers.client(async move |mut client| {
        client.create_topic(&TopicSpec::durable("healthy", 1)).await.unwrap();
        let target = [("healthy", 0, Some(vec![leader]))];
        insist(&mut client, async |client| admin::reassign(client, &target).await).await;
    });
    brokers.simulation.run_for(SECOND * 10);
    let url = format!("http://{}:8082/webhooks/", brokers.member(leader).address.ip());
    let post = move |topic: &'static str, delay, reactor: ringlane_reactor::Reactor| {
        let mut browser = Browser::new(&reactor, url.clone());
        let config = ringlane_http::ClientConfig {
            request_timeout: SECOND * 60,
            ..ringlane_http::ClientConfig::default()
        };
        browser.http = ringlane_http::Client::new(&reactor, config);
        Box::pin(async move {
            reactor.sleep(delay).await;
            let began = reactor.now();
            (browser.call("POST", topic, &json!(1)).await.0, reactor.now() - began < SECOND / 2)
        })
    };
    let both = async move |client: crate::client::Client| {
        let posts = [(TOPIC, SECOND / 100), ("healthy", SECOND / 5)];
        join_all(posts.map(|(to, delay)| post(to, delay, client.reactor().clone())).into()).await
    };
    assert_eq!(brokers.client_of(leader, both.clone()), [(200, true); 2]);
    brokers.stall(follower);
    assert_eq!(brokers.client_of(leader, both), [(503, false), (200, true)]);
}

#[test]
fn a_key_finds_its_partition_in_a_topic_that_was_created_again_with_fewer() {
    run(8, async |client, host| {
        let sender = Browser::new(client.reactor(), format!("http://{host}:8082/webhooks/{TOPIC}"));
        let post = async || sender.call("POST", "?key=a", &json!(1)).await.1["partition"].as_i64();
        assert!(post().await > Some(0));
        recreate(client, 1).await;
        assert_eq!(post().await, Some(0));
    });
}

#[test]
fn a_broker_that_is_cut_off_fails_its_health_checks_and_deliveries_until_it_is_back() {
    let mut brokers = Brokers::new(Options::seed(1), 3);
    brokers.set("ringlane.rest.listener=0.0.0.0:8082");
    brokers.set("ringlane.webhook.listener=0.0.0.0:8090");
    brokers.start();
    create(&mut brokers, 3);
    let (leader, follower) = leader_and_follower(&mut brokers);
    // Returns the status of each request, and how long the delivery took.
    let probe = |brokers: &mut Brokers, node| {
        let host = brokers.member(node).address.ip();
        brokers.client_of(node, async move |client| {
            let (reactor, mut config) = (client.reactor(), ringlane_http::ClientConfig::default());
            let mut sender = Browser::new(reactor, format!("http://{host}:"));
            config.request_timeout = SECOND * 60;
            sender.http = ringlane_http::Client::new(reactor, config);
            let (began, records) = (reactor.now(), json!({ "records": [{}] }));
            let webhook = sender.call("POST", &format!("8082/webhooks/{TOPIC}"), &json!(1)).await.0;
            let batch = sender.call("POST", &format!("8082/topics/{TOPIC}"), &records).await.0;
            let checks = [sender.get("8082/").await.0, sender.get("8090/").await.0];
            ([webhook, batch, checks[0], checks[1]], reactor.now() - began)
        })
    };
    assert_eq!(probe(&mut brokers, leader).0, [200; 4]);
    brokers.isolate(leader);
    // The first delivery is under way when the broker notices.
    for time_max in [SECOND * 15, SECOND / 2] {
        let (statuses, took) = probe(&mut brokers, leader);
        assert!(statuses == [503; 4] && took < time_max, "{statuses:?} after {took:?}");
    }
    assert_eq!(probe(&mut brokers, follower).0, [200; 4]);
    brokers.heal();
    brokers.wait_in_sync();
    assert_eq!(probe(&mut brokers, leader).0, [200; 4]);
}

#[test]
fn a_record_that_fits_its_topic_only_when_compressed_is_stored_by_every_route() {
    run(1, async |client, host| {
        let configs = vec![("max.message.bytes".into(), "2000".into())];
        let topic = NewTopic { configs, ..NewTopic::new("small", 1) };
        Admin::new(client).create_topic(&topic).await.unwrap();
        let mut sender = Browser::new(client.reactor(), format!("http://{host}:8082/"));
        // Around the limit, and far beyond it.
        for len in (1880..1990).step_by(7).chain([100_000]) {
            let (status, response) =
                sender.call("POST", "webhooks/small", &json!("a".repeat(len))).await;
            assert_eq!(status, 200, "{len}: {response}");
        }
        let text = "b".repeat(100_000);
        let record = json!({ "value": { "type": "STRING", "data": text } });
        let (_, report) =
            sender.call("POST", "v3/clusters/any/topics/small/records", &record).await;
        assert_eq!(report["error_code"], 200, "{report}");
        let random = String::from_iter((0..500).map(|_| client.reactor().random_u64().to_string()));
        assert_eq!(sender.call("POST", "webhooks/small", &json!(random)).await.0, 413);
        sender.headers.insert("content-type", "application/vnd.kafka.string.v2+json".into());
        let records = json!({ "records": [{ "value": "x" }, { "value": text }, { "value": "y" }] });
        let (_, response) = sender.call("POST", "topics/small", &records).await;
        let offset = response["offsets"][0]["offset"].as_i64().unwrap();
        assert_eq!(response["offsets"][2]["offset"], offset + 2, "{response}");
        let path = format!("topics/small/partitions/0/records?offset={}&format=string", offset + 1);
        assert!(sender.get(&path).await.1["records"][0]["value"]["data"] == text);
    });
}

/// Each body is larger than its caller's whole limit, and they arrive on all shards together.
#[test]
fn bodies_beyond_the_memory_bound_wait_and_are_all_stored() {
    const BUFFER_BYTES: usize = 600_000;
    const BODY_BYTES: usize = 150_000;
    let mut brokers = Brokers::new(Options::seed(1), 1);
    brokers.set_shards(1, 3);
    brokers.set("ringlane.rest.listener=0.0.0.0:8082");
    brokers.set(&format!("ringlane.rest.buffer.bytes={BUFFER_BYTES}"));
    brokers.set("log.segment.bytes=1048576");
    brokers.set("ringlane.journal.file.bytes=1048576");
    browser::enable(&mut brokers);
    brokers.start();
    create(&mut brokers, 1);
    let host = brokers.member(1).address.ip();
    brokers.client(async move |client| {
        let (reactor, text) = (client.reactor(), "a".repeat(BODY_BYTES));
        let routes = [
            (format!("webhooks/{TOPIC}"), json!(text)),
            (
                format!("topics/{TOPIC}"),
                json!({ "records": [{ "value": "AAE+".repeat(BODY_BYTES / 4) }] }),
            ),
            (
                format!("v3/clusters/any/topics/{TOPIC}/records"),
                json!({ "value": { "type": "STRING", "data": text } }),
            ),
        ];
        let open = |port| Browser::new(reactor, format!("http://{host}:{port}/"));
        let post = async |(path, body): &(String, _)| open(8082).call("POST", path, body).await;
        let posts = join_all(routes.iter().cycle().take(18).map(|it| Box::pin(post(it))).collect());
        let watch = async {
            let scraper = open(9404);
            loop {
                let (_, page) = scraper.get("metrics").await;
                let mut lines = page.as_str().unwrap().lines();
                let line = lines.find(|it| it.starts_with("ringlane_rest_buffered_bytes")).unwrap();
                let held: usize = line.rsplit(' ').next().unwrap().parse().unwrap();
                // A third is for bodies. One may overdraw it, with its JSON and its records, and
                // each request of version 3 with its overhead.
                let held_max = BUFFER_BYTES / 3 + 3 * BODY_BYTES + 6 * (48 << 10);
                assert!(held <= held_max, "{held} bytes are held");
                reactor.sleep(SECOND / 1000).await;
            }
        };
        let Either::<_, ()>::First(responses) = race(posts, watch).await else { unreachable!() };
        assert!(responses.iter().all(|(status, _)| *status == 200), "{responses:?}");
        let (_, offsets) = open(8082).get(&format!("topics/{TOPIC}/partitions/0/offsets")).await;
        assert_eq!(offsets["end_offset"], 18);
    });
}
