//! Readers and consumer instances of the REST proxy, with callers that are slow or hang up, and
//! topics and leaders that change.

use ringlane_client::route::{Target, call_once};
use ringlane_client::{Admin, Client, NewTopic, Producer, ProducerConfig, ProducerRecord};
use ringlane_reactor::sim::Options;
use ringlane_wire::messages::DescribeTopicPartitionsRequest;
use serde_json::{Value, json};

use super::library::{GROUP, SECOND, committed, fill, poll, run, subscribe};
use super::{TOPIC, create, leader_and_follower};
use crate::multi_broker::Brokers;
use crate::multi_broker::browser::Browser;
use crate::multi_broker::rest::{LOGIN, poll_with_timeout};

const INSTANCE: &str = "/consumers/billing/instances/one";

#[test]
fn a_response_counts_once_it_has_arrived_however_long_that_takes() {
    run(1, async |client, host| {
        fill(client, 0, 1, 400_000).await;
        let caller = subscribe(client, &host, "earliest").await;
        let target = (host.parse().unwrap(), INSTANCE);
        let read =
            |seconds| poll_with_timeout(client.reactor(), target, SECOND * seconds, Some(5000));
        assert_eq!(read(20).await, None);
        assert_eq!(caller.call("POST", "/offsets", &Value::Null).await.0, 200);
        assert_eq!(committed(client).await, [(0, 0)]);
        assert_eq!(read(150).await.expect("the whole response").1[0]["offset"], 0);
        assert_eq!(poll(&caller, 1).await, []);
        assert_eq!(committed(client).await, [(0, 1)]);
    });
}

/// Returns an instance that has polled twice, for one record each time.
async fn after_two_polls(client: &Client, host: &str, commits: Value) -> Browser {
    let mut caller =
        Browser::new(client.reactor(), format!("http://{host}:8082/consumers/{GROUP}"));
    let options =
        json!({ "name": "one", "auto.offset.reset": "earliest", "auto.commit.enable": commits });
    assert_eq!(caller.call("POST", "", &options).await.0, 200);
    caller.base += "/instances/one";
    caller.call("POST", "/subscription", &json!({ "topics": [TOPIC] })).await;
    for offset in 0..2 {
        fill(client, 0, 1, 1).await;
        assert_eq!(poll(&caller, 1).await, [(0, offset)]);
    }
    caller
}

#[test]
fn an_instance_that_is_given_up_commits_its_last_poll_only_if_it_was_told_to() {
    for (commits, path, offset) in
        [(Value::Null, "", 1), (Value::Null, "/subscription", 1), (json!("true"), "", 2)]
    {
        run(1, async move |client, host| {
            let caller = after_two_polls(client, &host, commits).await;
            assert_eq!(caller.call("DELETE", path, &Value::Null).await.0, 204);
            assert_eq!(committed(client).await, [(0, offset)]);
        });
    }
}

#[test]
fn an_instance_whose_caller_is_gone_does_not_commit_its_last_poll() {
    run(1, async |client, host| {
        let caller = after_two_polls(client, &host, json!("true")).await;
        client.reactor().sleep(SECOND * 310).await;
        assert_eq!(caller.get("/subscription").await.0, 404);
        assert_eq!(committed(client).await, [(0, 1)]);
    });
}

#[test]
fn an_instance_skips_aborted_records() {
    run(1, async |client, host| {
        let config = ProducerConfig { transactional_id: Some("shop".into()), ..Default::default() };
        let producer = Producer::new(client, config);
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        producer.send(TOPIC, None, &ProducerRecord::default()).await.unwrap().await.unwrap();
        producer.abort_transaction().await.unwrap();
        let caller = subscribe(client, &host, "earliest").await;
        assert_eq!(poll(&caller, 2).await, []);
        fill(client, 0, 1, 1).await;
        assert_eq!(poll(&caller, 2).await, [(0, 2)]);
    });
}

#[test]
fn an_instance_reads_topics_that_appear_from_their_start() {
    run(1, async |client, host| {
        let leader = subscribe(client, &host, "latest").await;
        poll(&leader, 1).await;
        let mut follower =
            Browser::new(client.reactor(), format!("http://{host}:8082/consumers/{GROUP}"));
        follower.call("POST", "", &json!({ "name": "two" })).await;
        follower.base += "/instances/two";
        follower.call("POST", "/subscription", &json!({ "topics": ["refunds"] })).await;
        assert_eq!(poll(&follower, 3).await, []);
        Admin::new(client).create_topic(&NewTopic::new("refunds", 1)).await.unwrap();
        let producer = Producer::new(client, ProducerConfig::default());
        producer.send("refunds", None, &ProducerRecord::default()).await.unwrap().await.unwrap();
        assert_eq!(poll(&follower, 12).await, [(0, 0)]);
    });
}

#[test]
fn a_commit_fails_if_a_rebalance_has_taken_records_of_the_last_poll() {
    run(2, async |client, host| {
        fill(client, 0, 1, 1).await;
        fill(client, 1, 1, 1).await;
        let first = subscribe(client, &host, "earliest").await;
        assert_eq!(poll(&first, 1).await.len(), 2);
        let mut second =
            Browser::new(client.reactor(), format!("http://{host}:8082/consumers/{GROUP}"));
        second.call("POST", "", &json!({ "name": "two" })).await;
        second.base += "/instances/two";
        second.call("POST", "/subscription", &json!({ "topics": [TOPIC] })).await;
        second.get("/records").await;
        client.reactor().sleep(SECOND * 10).await;
        assert_eq!(first.call("POST", "/offsets", &Value::Null).await.1["error_code"], 40903);
    });
}

#[test]
fn readers_that_stall_are_refused_at_the_memory_bound_until_they_hang_up() {
    const RECORD_BYTES: usize = 400_000;
    const RECORDS: usize = 10;
    run(1, async |client, host| {
        fill(client, 0, RECORDS, RECORD_BYTES).await;
        let request = format!(
            "GET /topics/{TOPIC}/partitions/0/records?offset=0&format=binary&max_bytes=8000000 \
             HTTP/1.1\r\nHost: {host}\r\nAuthorization: {LOGIN}\r\n\r\n"
        );
        let read_status = async || {
            let address = format!("{host}:8082").parse().unwrap();
            let stream = client.reactor().connect(address).await.unwrap();
            stream.write_all(vec![request.clone().into()]).await.unwrap();
            let mut head = Vec::new();
            while head.len() < 12 {
                head.extend_from_slice(&stream.read().await.unwrap());
            }
            (String::from_utf8_lossy(&head[9..12]).into_owned(), stream)
        };
        // Base64 takes four bytes for three. A response counts with its buffer, of up to twice
        // that.
        let fitting = (128_usize << 20).div_ceil(RECORDS * RECORD_BYTES / 3 * 4);
        let mut stalled = Vec::new();
        loop {
            let (status, stream) = read_status().await;
            if status == "429" {
                break;
            }
            stalled.push(stream);
            assert!(status == "200" && stalled.len() <= fitting, "{status}, {}", stalled.len());
        }
        assert!(stalled.len() >= fitting / 2, "only {} readers fit", stalled.len());
        drop(stalled);
        client.reactor().sleep(SECOND).await;
        assert_eq!(read_status().await.0, "200");
    });
}

/// A successor may have served that offset, and a browser never resumes a stream after a 416.
#[test]
fn a_leader_that_may_have_been_replaced_does_not_call_an_offset_out_of_range() {
    let mut brokers = Brokers::new(Options::seed(1), 3);
    brokers.set("ringlane.rest.listener=0.0.0.0:8082");
    brokers.start();
    create(&mut brokers, 2);
    let (leader, follower) = leader_and_follower(&mut brokers);
    let host = brokers.member(leader).address.ip();
    let read_beyond_end = move |client: crate::client::Client| async move {
        let browser = Browser::new(client.reactor(), format!("http://{host}:8082"));
        let path = format!("/topics/{TOPIC}/partitions/0/records?offset=5");
        browser.call("GET", &path, &Value::Null).await.1["error_code"].clone()
    };
    assert_eq!(brokers.client(read_beyond_end), 41601);
    brokers.isolate(follower);
    assert_eq!(brokers.client(read_beyond_end), 50003, "a member of the ISR is silent");
    brokers.simulation.run_for(SECOND * 15);
    let members = brokers.client_of(leader, async |client| {
        let request = DescribeTopicPartitionsRequest::default();
        let library = client.library().await;
        let frame = call_once(&library, Target::Any, &request).await.unwrap();
        let topics = frame.decode::<DescribeTopicPartitionsRequest<'_>>().unwrap().topics;
        let state = &topics.iter().find(|topic| topic.name == Some(TOPIC)).unwrap().partitions[0];
        (state.isr_nodes.clone(), state.eligible_leader_replicas.clone())
    });
    assert_eq!(members, (vec![leader], Some(vec![follower])));
    assert_eq!(brokers.client(read_beyond_end), 50003, "a member of the ELR is silent");
}
