//! Bounds of `ringlane consume` that only some partitions have reached.

use std::io::{BufRead, BufReader};

use crate::support::broker::Broker;
use crate::support::command::{command, end, json, run, run_with};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Partition 0 of `t` is empty, 1 has one record, and 2 has four. The topic `empty` has none.
fn uneven() -> Broker {
    let broker = Broker::start(&["group.initial.rebalance.delay.ms=0"]);
    run(&broker, &words("topic create t empty --partitions 3"));
    run_with(&broker, &words("produce t -p 1"), b"x\n");
    run_with(&broker, &words("produce t -p 2"), b"0\n1\n2\n3\n");
    broker
}

#[test]
fn a_short_partition_does_not_keep_the_others_from_being_read() {
    let broker = uneven();
    for (options, expected) in [
        ("--from 2 -e", "23"),
        ("--from 2 -e --isolation-level read_committed", "23"),
        ("empty --from 2 -e", "23"),
        ("-p 0 -p 2 --from 2 -e", "23"),
        ("--from 2 --to 3", "2"),
        ("--from 2 --to 100", "23"),
        ("--from 2 --to -1", "2"),
        ("--from 3 --to 2", ""),
        ("--from 2 -n 2", "23"),
        ("--from 100 -e", ""),
    ] {
        let printed = run(&broker, &words(&format!("consume -f %v t {options}")));
        assert_eq!(printed, expected, "{options}");
    }
    let ended = end(command(&broker, &words("consume t --from 100")), b"");
    assert_eq!(ended.code, Some(1));
    assert!(ended.stderr.contains("no partition has reached offset 100"), "{}", ended.stderr);
}

#[test]
fn a_short_partition_is_printed_once_it_reaches_the_offset() {
    let broker = uneven();
    let mut consume = command(&broker, &words("consume t --from 3 -n 2")).spawn().expect("a child");
    let mut lines = BufReader::new(consume.stdout.take().expect("a pipe")).lines();
    let mut next = || lines.next().expect("a record").expect("text");
    assert_eq!(next(), "3");
    run_with(&broker, &words("produce t -p 0"), b"a\nb\nc\nd\n");
    assert_eq!(next(), "d");
    assert!(consume.wait().expect("a child").success());
}

#[test]
fn a_group_commits_no_offset_beyond_a_short_partition() {
    let broker = uneven();
    assert_eq!(run(&broker, &words("consume t -g some --from 2 -e -f %v")), "23");
    assert_eq!(run(&broker, &words("consume t -g none --from 100 -e -f %v")), "");
    for group in ["some", "none"] {
        let rows = json(&broker, &words(&format!("group reset {group} --to latest --dry-run")));
        let committed = Vec::from_iter((0..3).map(|index| rows[index]["before"].as_i64()));
        assert_eq!(committed, [Some(0), Some(1), Some(4)], "{group}");
    }
}
