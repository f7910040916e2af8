//! Data directories that a released version left are opened whole. The archive holds two of commit d44df7c, both with two shards
//! and short journals: `clean` was stopped in order, `killed` with `kill -9` while the journal alone had the last records.
//! Beside each lies what that version itself found there: `topic partition offset key value timestamp headers` of every
//! record, and the committed offsets of its group.
//!
//! No archive is ever written again: a change that cannot read one breaks every directory in use.

mod cluster;
mod features;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::support::broker::{Broker, Directory, set};
use crate::support::command::{json, run, run_with};

const ARCHIVES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored");
/// The commits of the releases after the first, which have archives of their own.
const RELEASES: [&str; 8] =
    ["af9a175", "7d27956", "c4b946f", "3bb6b4f", "9ec7010", "2ae81bf", "792c2c9", "ce49e2b"];
const TOPICS: [&str; 4] = ["codecs", "segments", "compacted", "page-cache"];

/// By topic, partition and offset; of the compacted topic by key, which has the newest record only.
type Records = BTreeMap<(String, String), String>;

fn extract(archive: &str) -> Directory {
    let (directory, archive) = (Directory::new(), Path::new(ARCHIVES).join(archive));
    let status =
        Command::new("tar").arg("-xf").arg(archive).current_dir(directory.path("")).status();
    assert!(status.expect("tar runs").success());
    directory
}

/// Unpacks the directory `name` for a broker. Returns what must be found there: records, and lines about the group.
fn unpack(name: &str) -> (Directory, Records, Vec<String>) {
    let directory = extract("d44df7c.tar.gz");
    fs::rename(directory.path(name), directory.path("data")).expect("it was unpacked");
    let expected = fs::read_to_string(directory.path(&format!("{name}.txt"))).expect("text");
    let (group, lines): (Vec<&str>, Vec<&str>) =
        expected.lines().partition(|line| line.starts_with("group "));
    (directory, records(lines), group.into_iter().map(str::to_string).collect())
}

fn records<'a>(lines: impl IntoIterator<Item = &'a str>) -> Records {
    let mut records: Vec<(i64, (String, String), String)> = Vec::new();
    for line in lines {
        let fields: Vec<&str> = line.splitn(5, ' ').collect();
        let offset: i64 = fields[2].parse().expect("an offset");
        let place = match fields[0] {
            "compacted" => fields[3].to_string(),
            _ => format!("{} {offset:05}", fields[1]),
        };
        records.push((offset, (fields[0].to_string(), place), line.to_string()));
    }
    records.sort();
    records.into_iter().map(|(_, place, line)| (place, line)).collect()
}

/// All that consumers find.
fn found(broker: &Broker) -> Records {
    let format = ["--format", r"%t %p %o %k %v %T %h\n", "--until-end", "--quiet"];
    let all = TOPICS.map(|topic| run(broker, &[&["consume", topic][..], &format].concat()));
    records(all.iter().flat_map(|text| text.lines()))
}

fn committed(broker: &Broker) -> Vec<String> {
    let group = json(broker, &["group", "describe", "readers"]);
    let line = |partition: &serde_json::Value| {
        let topic = partition["topic"].as_str().expect("a name");
        format!("group readers {topic} {} {}", partition["partition"], partition["committed"])
    };
    let partitions = group["partitions"].as_array().expect("an array").iter();
    partitions.filter(|partition| !partition["committed"].is_null()).map(line).collect()
}

fn start(directory: Directory, shards: u32) -> Broker {
    let shards = format!("ringlane.shards={shards}");
    let journal = ["ringlane.journal.files=2", "ringlane.journal.file.bytes=65536"];
    Broker::start_in(directory, set(&[&[shards.as_str()][..], &journal].concat()))
}

fn check(broker: &Broker, expected: &Records, group: &[String]) {
    let found = found(broker);
    for (place, line) in expected {
        assert_eq!(found.get(place), Some(line), "{place:?}");
    }
    assert_eq!(found.len(), expected.len(), "nothing else is there");
    assert_eq!(committed(broker), group);
}

fn verify(directory: &Path) {
    let directory = directory.to_str().expect("a plain path");
    let ringlane = env!("CARGO_BIN_EXE_ringlane");
    let verified = Command::new(ringlane).args(["log", "verify", directory]).output();
    let verified = verified.expect("the binary runs");
    assert!(verified.status.success(), "{}", String::from_utf8_lossy(&verified.stdout));
}

#[test]
fn a_directory_that_was_left_cleanly_is_opened_whole() {
    let (directory, expected, group) = unpack("clean");
    verify(&directory.path("data"));
    check(&start(directory, 2), &expected, &group);
}

#[test]
fn a_directory_of_a_killed_broker_is_opened_whole_and_goes_on() {
    let (directory, expected, group) = unpack("killed");
    let broker = start(directory, 2);
    check(&broker, &expected, &group);
    // With another number of shards, and again after a crash.
    let broker = start(broker.kill(), 1);
    check(&broker, &expected, &group);
    let next = expected.keys().filter(|(topic, _)| topic == "segments").count();
    run_with(&broker, &["produce", "segments", "--quiet"], b"one more\n");
    let from = next.to_string();
    let last = run(&broker, &["consume", "segments", "--from", &from, "--until-end", "--quiet"]);
    assert_eq!(last, "one more\n");
}
