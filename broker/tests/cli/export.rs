//! `ringlane log dump --export` chooses records by topic id and offset, and says what it lacks.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::logs::{log, segments, stopped};
use crate::support::broker::{Broker, Directory, wait_until};
use crate::support::command::{json, run, run_with};

struct Exported {
    code: Option<i32>,
    offsets: Vec<i64>,
    said: String,
}

impl Exported {
    #[track_caller]
    fn is(&self, code: i32, offsets: Range<i64>, sentence: &str) {
        let expected = (Some(code), &Vec::from_iter(offsets));
        assert_eq!((self.code, &self.offsets), expected, "{}", self.said);
        assert!(self.said.contains(sentence), "{}", self.said);
    }
}

fn export(path: &Path, more: &str) -> Exported {
    let arguments = Vec::from_iter(["dump", "--export"].into_iter().chain(more.split_whitespace()));
    let ended = log(&arguments, path);
    let offset = |line| serde_json::from_str::<Value>(line).expect("JSON")["offset"].as_i64();
    let lines = String::from_utf8(ended.stdout).expect("text");
    let offsets = lines.lines().filter_map(offset).collect();
    Exported { code: ended.code, offsets, said: ended.stderr }
}

/// Creates the topic `t` with `count` records in its partition 0, and returns its id.
fn create(broker: &Broker, options: &[&str], count: usize) -> String {
    run(broker, &[&["topic", "create", "t"], options].concat());
    run_with(broker, &["produce", "t", "--partition", "0"], "value\n".repeat(count).as_bytes());
    json(broker, &["topic", "describe", "t"])["id"].as_str().expect("an id").to_owned()
}

/// Deletes `t`, and waits until there are `count` directories of deleted logs.
fn delete(broker: &Broker, count: usize) -> Vec<PathBuf> {
    run(broker, &["topic", "delete", "t"]);
    wait_until("its logs are deleted", || {
        let all = broker.data_directory().read_dir().ok()?.flatten().map(|entry| entry.path());
        let is_noted =
            |path: &PathBuf| path.join("deletion").metadata().is_ok_and(|it| it.len() > 0);
        let deleted = Vec::from_iter(all.filter(is_noted));
        (deleted.len() == count).then_some(deleted)
    })
}

#[test]
fn the_log_start_divides_a_batch_and_the_journal_has_what_the_segment_lacks() {
    let broker = Broker::start(&[]);
    create(&broker, &["--partitions=1"], 10);
    let data = broker.data_directory();
    export(&data, "--topic t --deleted").is(1, 0..0, "has no deleted records");
    run(&broker, &["topic", "delete-records", "t", "--before", "4"]);
    export(&data, "--topic t --deleted").is(0, 0..4, "t-0: 4 records at the offsets 0..4");
    export(&data, "--topic t").is(0, 4..10, "t-0: 6 records at the offsets 4..10");

    let segment = data.join("t-0/00000000000000000000.log");
    let synced = fs::read(&segment).expect("a segment");
    run_with(&broker, &["produce", "t"], b"only in the journal\n");
    let _directory = broker.kill();
    fs::write(&segment, synced).expect("a segment");
    export(&data, "--topic t").is(0, 4..11, "4..11");
    export(&data.join("t-0"), "").is(0, 4..11, "4..11");
}

#[test]
fn an_export_of_deleted_records_says_which_have_left_the_disk() {
    let broker = Broker::start(&["log.retention.check.interval.ms=100"]);
    create(&broker, &["--partitions=1", "-cretention.ms=1"], 1);
    let data = broker.data_directory();
    let deleted = |base: i64| {
        let file = data.join(format!("t-0/{base:020}.log.deleted"));
        wait_until("the segment is deleted", || file.exists().then_some(()));
        file
    };
    fs::remove_file(deleted(0)).expect("a segment");
    run_with(&broker, &["produce", "t"], b"later\n");
    deleted(1);
    export(&data, "--topic t --deleted").is(0, 1..2, "the offsets before 1 have left the disk");
}

#[test]
fn a_missing_segment_fails_the_export_wherever_it_was() {
    let (_directory, data) = stopped();
    let segments = segments(&data);
    let base = |index: usize| super::logs::name(&segments[index])[..20].parse().expect("a base");
    let (second, third): (i64, i64) = (base(1), base(2));
    fs::remove_file(&segments[1]).expect("a segment");
    let exported = export(&data, "--topic t");
    let offsets = format!("at the offsets 0..{second}, {third}..1100");
    assert!(exported.code == Some(1) && exported.said.contains(&offsets), "{}", exported.said);
    fs::remove_file(&segments[0]).expect("a segment");
    export(&data, "--topic t").is(1, third..1100, &format!("the offsets 0..{third} are missing"));
    fs::remove_file(segments.last().expect("a segment")).expect("a segment");
    assert_eq!(export(&data, "--topic t").code, Some(1));
}

#[test]
fn an_export_fails_unless_the_metadata_is_as_new_as_the_logs() {
    let (_directory, data) = stopped();
    let (elsewhere, name) = (Directory::new(), "__cluster_metadata-0");
    let of = |holder: &Path| format!("--topic t --metadata {}", holder.display());
    export(&data, &of(&data.join("."))).is(0, 0..1100, "0..1100");
    fs::rename(data.join(name), elsewhere.path(name)).expect("the metadata");
    export(&data, "--topic t").is(1, 0..1100, "without __cluster_metadata-0 it is unknown");
    let copy = of(&elsewhere.path(""));
    export(&data, &copy).is(1, 0..1100, "may be older than these logs");
    export(&data, &format!("{copy} --accept-doubts")).is(0, 0..1100, "may be older");
    fs::remove_file(&segments(&data)[1]).expect("a segment");
    assert_eq!(export(&data, &format!("{copy} --accept-doubts")).code, Some(1));
}

#[test]
fn topics_of_one_name_are_told_apart_and_a_leftover_is_no_partition() {
    let broker = Broker::start(&[]);
    let (data, first) = (broker.data_directory(), create(&broker, &["--partitions=2"], 3));
    let deleted = delete(&broker, 2);
    let second = create(&broker, &["--partitions=1"], 5);
    export(&data, "--topic t --deleted").is(0, 0..3, &first);
    delete(&broker, 3);
    let both = export(&data, "--topic t --deleted");
    both.is(1, 0..0, "choose one with --topic-id");
    assert!(both.said.contains(&first) && both.said.contains(&second), "{}", both.said);
    export(&data, &format!("--topic t --deleted --topic-id {second}")).is(0, 0..5, "0..5");

    let moved = deleted.iter().find(|path| super::logs::name(path).starts_with("t-1."));
    fs::write(moved.expect("t-1").join("deletion"), "0\n1\nreplica\n").expect("a file");
    let of_first = format!("--topic t --deleted --topic-id {first}");
    export(&data, &of_first).is(1, 0..3, "the partitions 1 are not in this log directory");
    export(&data, &format!("{of_first} --partition 0")).is(0, 0..3, "0..3");
}

#[test]
fn a_tiered_topic_is_exported_as_far_as_the_disk_has_it() {
    let store = Directory::new();
    let broker = Broker::start(&[
        "remote.log.storage.system.enable=true",
        "remote.log.manager.task.interval.ms=100",
        &format!("ringlane.remote.url=file://{}", store.path("store").display()),
    ]);
    create(&broker, &["-p1", "-cremote.storage.enable=true", "-clocal.retention.ms=1"], 7);
    let data = broker.data_directory();
    let evicted = data.join("t-0/00000000000000000000.log.deleted");
    wait_until("the segment is evicted", || evicted.exists().then_some(()));
    export(&data, "--topic t").is(0, 0..7, "0..7");
    export(&data, "--topic t --deleted").is(1, 0..0, "has no deleted records");
    fs::rename(&evicted, store.path("aside")).expect("a segment");
    export(&data, "--topic t").is(1, 0..0, "the offsets 0..7 are only in the remote store");
    let (_other, without_uploads) = stopped();
    let outdated = format!("--topic t --metadata {}", without_uploads.display());
    export(&data, &outdated).is(1, 0..0, "the offsets before 7 have left the disk");

    for arguments in [
        "topic alter t --set retention.bytes=1",
        "topic alter t --set remote.log.delete.on.disable=true --unset remote.storage.enable",
        "topic delete t",
    ] {
        let (code, shown) = super::typed::paste(&broker, "", arguments, "n\n");
        let is_counted = shown.contains(" B of t") && !shown.contains(" 0 B");
        assert!(code == Some(1) && is_counted && shown.contains("remote store"), "{shown}");
    }
    let deleted = delete(&broker, 1).remove(0);
    export(&data, "--topic t --deleted").is(1, 0..0, "the offsets 0..7 are missing");
    fs::rename(store.path("aside"), deleted.join(super::logs::name(&evicted))).expect("a segment");
    export(&data, "--topic t --deleted").is(0, 0..7, "0..7");
}
