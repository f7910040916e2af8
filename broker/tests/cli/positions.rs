//! Topics whose offsets are not all records: their last records, and their copies.

use std::process::Command;
use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use crate::support::broker::{Broker, wait_until};
use crate::support::command::{json, run, run_with};

const TIMEOUT: Duration = Duration::from_secs(60);

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// The topic `t` has committed 0 1 2 and 3, and then aborted x 40 times and y.
fn with_transactions() -> Broker {
    let broker = Broker::start(&["transaction.state.log.num.partitions=1"]);
    run(&broker, &words("topic create t --partitions 1"));
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", &broker.address).set("transactional.id", "id");
    let producer: BaseProducer = config.set("compression.type", "lz4").create().expect("valid");
    producer.init_transactions(TIMEOUT).expect("a new id");
    for (values, commits) in [("012", true), ("3", true), (&"x".repeat(40), false), ("y", false)] {
        producer.begin_transaction().expect("none is open");
        for value in values.as_bytes().chunks(1) {
            producer.send(BaseRecord::<str, [u8]>::to("t").payload(value)).expect("queued");
        }
        producer.flush(TIMEOUT).expect("written");
        match commits {
            true => producer.commit_transaction(TIMEOUT).expect("committed"),
            false => producer.abort_transaction(TIMEOUT).expect("aborted"),
        }
    }
    wait_until("the last marker is written", || {
        let moved = json(&broker, &words("group reset g --topic t --to latest --dry-run"));
        (moved[0]["committed"] == 49).then_some(())
    });
    broker
}

#[test]
fn the_last_records_are_counted_without_markers_and_aborted_ones() {
    let broker = with_transactions();
    let consume = |options: &str| run(&broker, &words(&format!("consume t -f %v {options}")));
    assert_eq!(consume("--from -1 -e --isolation-level read_uncommitted"), "y");
    assert_eq!(consume("--from -3 -e --isolation-level read_uncommitted"), "xxy");
    assert_eq!(consume("-e"), "0123");
    assert_eq!(consume("--from -0 -e"), "");
    assert_eq!(consume("--from -1 -e --isolation-level read_committed"), "3");
    assert_eq!(consume("--from -3 -e --isolation-level read_committed"), "123");
    assert_eq!(consume("--from -9 -e --isolation-level read_committed"), "0123");
    assert_eq!(consume("--from -3 --to -1 --isolation-level read_committed"), "12");

    run(&broker, &words("group reset g --topic t --to -2"));
    assert_eq!(consume("--group g -e --isolation-level read_uncommitted"), "xy");
    run(&broker, &words("group reset g --to -2 --isolation-level read_committed"));
    assert_eq!(consume("--group g -e --isolation-level read_committed"), "23");
    run(&broker, &words("topic delete-records t --before -2 --isolation-level read_committed"));
    assert_eq!(consume("-e --isolation-level read_committed"), "23");
    run(&broker, &words("topic delete-records t --before -2"));
    assert_eq!(consume("-e --isolation-level read_uncommitted"), "xy");
}

#[test]
fn the_last_records_are_counted_across_what_compaction_removed() {
    let broker = Broker::start(&["log.cleaner.backoff.ms=50"]);
    let create = "topic create t --partitions 1 --config cleanup.policy=compact \
                  --config segment.ms=1 --config min.cleanable.dirty.ratio=0";
    run(&broker, &words(create));
    let produce = words("produce t -K :");
    run_with(&broker, &produce, format!("a:1\nb:2\n{}", "c:3\n".repeat(500)).as_bytes());
    let all = wait_until("the topic is compacted", || {
        // A record rolls the segment.
        run_with(&broker, &produce, b"d:4\n");
        let all = run(&broker, &words("consume t -e -f %v"));
        all.starts_with("1234").then_some(all)
    });
    let last = wait_until("compaction has not changed the topic meanwhile", || {
        let count = run(&broker, &words("consume t -e -f %v")).len();
        let last = run(&broker, &words(&format!("consume t -e -f %v --from -{}", count - 1)));
        (run(&broker, &words("consume t -e -f %v")).len() == count).then_some(last)
    });
    assert!(last.starts_with("234"), "{last} of {all}");
}

#[test]
fn the_copy_in_the_help_has_only_committed_records() {
    let broker = with_transactions();
    let help = run(&broker, &["produce", "--help"]);
    let pipe =
        help.lines().find(|line| line.contains("ringlane produce copy")).expect("an example");
    let pipe = pipe.replace("ringlane ", "\"$0\" ").replace("orders", "t");
    let mut shell = Command::new("sh");
    shell.args(["-c", &pipe, env!("CARGO_BIN_EXE_ringlane")]);
    assert!(shell.env("RINGLANE_BOOTSTRAP", &broker.address).status().expect("sh").success());
    assert_eq!(run(&broker, &words("consume copy -e -f %v")).len(), 4);
}
