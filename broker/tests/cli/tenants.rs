//! A shared cluster: `ringlane rule`, `ringlane connection`, the use of topics, and a group's lag.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use serde_json::{Value, json};

use super::transactions::metrics;
use crate::support::broker::{Broker, wait_until};
use crate::support::command::{self, command, end};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns all output, after checking the exit code.
#[track_caller]
fn exits(code: i32, broker: &Broker, line: &str, input: &str) -> String {
    let ended = end(command(broker, &Vec::from_iter(line.split(' '))), input.as_bytes());
    let text = String::from_utf8_lossy(&ended.stdout).into_owned() + &ended.stderr;
    assert_eq!(ended.code, Some(code), "{line}: {text}");
    text
}

#[track_caller]
fn run(broker: &Broker, line: &str) -> String {
    exits(0, broker, line, "")
}

fn object(broker: &Broker, line: &str) -> Value {
    command::json(broker, &Vec::from_iter(line.split(' ')))
}

fn config(broker: &Broker, key: &str, value: &str) -> ClientConfig {
    ClientConfig::new().set("bootstrap.servers", &broker.address).set(key, value).clone()
}

#[test]
fn a_rule_refuses_creations_changes_and_dry_runs_and_its_budget_is_shown() {
    let broker = Broker::start(&[]);
    run(&broker, "topic create ml.old --partitions 2");
    let said = run(&broker, "rule set ml. --max total.bytes=3GiB --max partitions=2");
    assert!(said.contains("existing topics break a rule (1)"), "{said}");
    run(&broker, "topic create ml.a --partitions 2 --config retention.bytes=1MiB");
    for line in [
        "topic create ml.b --config retention.bytes=1GiB",
        "topic create ml.b --dry-run",
        "topic create ml.b ml.c -c retention.bytes=500MiB -c segment.bytes=100MiB --dry-run",
        "topic alter ml.a --partitions 3",
        "topic alter ml.a --unset retention.bytes --dry-run",
    ] {
        let said = exits(1, &broker, line, "");
        assert!(said.contains("in the rule for the prefix 'ml.'"), "{said}");
    }
    let producer: BaseProducer = config(&broker, "client.id", "auto").create().expect("a producer");
    let asked = producer.client().fetch_metadata(Some("ml.auto"), TIMEOUT).expect("a response");
    assert!(format!("{:?}", asked.topics()[0].error()).contains("POLICY_VIOLATION"));
    assert_eq!(object(&broker, "rule violations")[0]["topic"], "ml.old");
    let usage = &object(&broker, "rule usage ml.")["prefixes"][0];
    let found = ["partitions", "reserved_bytes", "unlimited_topics"].map(|key| usage[key].clone());
    assert_eq!(json!(found), json!([4, 2 * (1025_u64 << 20), 1]));
    run(&broker, "rule delete ml.");
    run(&broker, "topic create ml.b");
}

#[test]
fn apply_judges_the_topics_of_its_files_together_and_by_their_rules() {
    let broker = Broker::start(&[]);
    let files = |budget: usize| {
        let topics = ["a", "b"].map(|name| {
            format!(
                "---\napiVersion: kafka.strimzi.io/v1\nkind: KafkaTopic\n\
                 metadata: {{name: ml.{name}}}\nspec: {{partitions: 2}}\n"
            )
        });
        format!(
            "apiVersion: ringlane/v1\nkind: TopicRule\nmetadata: {{name: ml}}\nspec:\n  \
             prefix: ml.\n  max: {{total.partitions: {budget}, retention.ms: 7d}}\n  \
             allow: {{ringlane.durable: true}}\n{}",
            topics.concat()
        )
    };
    let said = exits(1, &broker, "apply -f - --dry-run", &files(3));
    assert!(said.contains("total.partitions<=3"), "{said}");
    run(&broker, "rule set ml. --max total.partitions=1");
    assert!(exits(0, &broker, "apply -f -", &files(4)).contains("made 3 changes"));
    let exported = command::run(&broker, &["export"]);
    for text in [files(4), exported.clone()] {
        exits(0, &broker, "apply -f - --dry-run", &text);
    }
    assert!(exported.contains("TopicRule"), "{exported}");
}

#[test]
fn the_list_of_topics_says_when_each_was_written_and_read() {
    let broker = Broker::start(&[]);
    run(&broker, "topic create idle read written");
    for topic in ["read", "written"] {
        exits(0, &broker, &format!("produce {topic}"), "one\n");
    }
    run(&broker, "consume read --from earliest -e");
    let topics = object(&broker, "topic list");
    let known =
        |at: usize| ["last_write_time_ms", "last_read_time_ms"].map(|key| topics[at][key].is_i64());
    assert_eq!([0, 1, 2].map(known), [[false, false], [true, true], [true, false]]);
}

#[test]
fn a_connection_is_found_by_its_topic_and_closed() {
    let broker = Broker::start(&[]);
    run(&broker, "topic create orders other");
    let producer: BaseProducer = config(&broker, "client.id", "shop").create().expect("a producer");
    producer.send(BaseRecord::<str, str>::to("orders").payload("one")).expect("queued");
    producer.flush(TIMEOUT).expect("written");
    assert_eq!(object(&broker, "connection list --topic other"), json!([]));
    assert_eq!(object(&broker, "connection list --user alice"), json!([]));
    let found = &object(&broker, "connection list --topic orders --user ANONYMOUS")[0];
    let fields = ["client_id", "software", "writes", "reads"].map(|key| found[key].clone());
    assert_eq!(json!(fields), json!(["shop", "librdkafka", ["orders"], []]));
    assert!(found["cpu_us"].as_u64() > Some(0), "{found}");
    exits(2, &broker, "connection close", "");
    let address = found["address"].as_str().expect("a text");
    assert!(run(&broker, &format!("connection close --address {address}")).contains("closed 1 "));
    wait_until("it is closed", || {
        broker.log().contains("an administrator has closed").then_some(())
    });
    assert_eq!(object(&broker, &format!("connection list --address {address}")), json!([]));
}

#[test]
fn a_lag_names_its_transaction_and_its_loss_and_a_reset_skips_one_record() {
    let broker = Broker::start(&["ringlane.metrics.listener=127.0.0.1:0"]);
    run(&broker, "topic create t");
    let producer: BaseProducer =
        config(&broker, "transactional.id", "pay").create().expect("a producer");
    producer.init_transactions(TIMEOUT).expect("a new id");
    let write = || {
        producer.begin_transaction().expect("none is open");
        producer.send(BaseRecord::<str, str>::to("t").payload("x")).expect("queued");
        producer.flush(TIMEOUT).expect("written");
    };
    write();
    producer.commit_transaction(TIMEOUT).expect("committed");
    write();
    producer.abort_transaction(TIMEOUT).expect("aborted");
    run(&broker, "group reset g --topic t --to 1");
    let row = || object(&broker, "group describe g")["partitions"][0].clone();
    wait_until("the marker is written", || (row()["lag"] == 3).then_some(()));
    assert_eq!(row()["behind_ms"], 0, "markers and aborted records are no work");
    write();
    let blocker =
        wait_until("it is old", || Some(row()["blocked_by"].clone()).filter(Value::is_object));
    assert_eq!(
        json!([blocker["transactional_id"], blocker["user"]]),
        json!(["pay", "User:ANONYMOUS"])
    );
    assert!(run(&broker, "group describe g").contains("ringlane transaction fence pay"));
    assert!(metrics(&broker).contains(r#"partitions{group="g",topic="t",state="blocked"} 1"#));
    let writers = object(&broker, "connection list --transactional-id pay --topic t");
    assert_eq!(writers.as_array().map(Vec::len), Some(1), "{writers}");
    producer.commit_transaction(TIMEOUT).expect("committed");

    exits(2, &broker, "group reset g --topic t --to +1", "");
    run(&broker, "group reset g --topic t -p 0 --to +1");
    assert_eq!(row()["committed"], 3, "the aborted record at offset 2 is the next one");
    exits(1, &broker, "group reset g --topic t -p 0 --to +2", "");
    run(&broker, "topic delete-records t --before 5");
    assert!(run(&broker, "group describe g").contains("up to 2 records were deleted unread"));
    assert!(metrics(&broker).contains(r#"ringlane_group_lost_records{group="g",topic="t"} 2"#));
}

#[test]
fn a_partition_without_a_commit_has_a_lag() {
    let broker = Broker::start(&["group.initial.rebalance.delay.ms=0"]);
    run(&broker, "topic create t");
    // A timestamp in the future must not hide the time that the records have waited.
    let future = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis();
    let poison = format!(r#"{{"value":"poison","timestamp":{}}}"#, future + 3_000_000);
    exits(0, &broker, "produce t --json", &poison);
    exits(0, &broker, "produce t", "next\n");
    run(&broker, "topic create left");
    exits(0, &broker, "produce left", "unread\n");
    run(&broker, "group reset g --topic left --to 0");
    let mut config = config(&broker, "group.id", "g");
    config.set("enable.auto.commit", "false").set("auto.offset.reset", "earliest");
    let consumer: BaseConsumer = config.create().expect("a consumer");
    consumer.subscribe(&["t"]).expect("a valid name");
    wait_until("it has a record", || Some(consumer.poll(Duration::from_millis(100))?.is_ok()));
    let row = &object(&broker, "group describe g")["partitions"][1];
    assert!(row["lag"] == 2 && row["behind_ms"].as_i64() > Some(0), "{row}");
    assert!(run(&broker, "group describe g").contains("no member reads left"));
}
