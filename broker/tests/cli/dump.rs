//! What `ringlane log dump` shows of batches that no plain producer writes, and of growing logs.

use std::fs::{self, OpenOptions};
use std::io::{BufRead, BufReader, Write};
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};

use ringlane_batch::{
    BatchBuilder, BatchFields, Codec, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs,
};
use serde_json::{Value, json};

use super::logs::{log, objects};
use crate::support::broker::Directory;

/// A batch of two records in a transaction, whose sequences begin anew between them, and the marker that ends it, which
/// compaction has seen.
fn transaction() -> Vec<u8> {
    let producer = |sequence| Some((ProducerId(7), ProducerEpoch(1), Sequence(sequence)));
    let fields = BatchFields { is_transactional: true, ..BatchFields::default() };
    let mut records = BatchBuilder::new(Codec::None);
    for value in [b"one", b"two"] {
        records.append(TimestampMs(5), None, Some(value), &[]);
    }
    let records = records.finish(&BatchFields { producer: producer(i32::MAX), ..fields });
    let mut marker = BatchBuilder::new(Codec::None).with_delete_horizon(TimestampMs(99));
    marker.append(TimestampMs(6), Some(&[0, 0, 0, 1]), Some(&[0, 0, 0, 0, 0, 3]), &[]);
    let (base_offset, producer) = (Offset(2), producer(-1));
    let marker = marker.finish(&BatchFields { is_control: true, base_offset, producer, ..fields });
    [&records[..], &marker[..]].concat()
}

#[test]
fn dump_shows_sequences_markers_and_delete_horizons() {
    let directory = Directory::new();
    let file = directory.path("00000000000000000000.log");
    fs::write(&file, transaction()).expect("a file");
    let told = objects(&["dump", "--json", "--records"], &file, 0);
    let fields = ["base_sequence", "last_sequence", "control_type", "coordinator_epoch"];
    let of = |object: &Value| fields.map(|field| object[field].clone());
    let batches: Vec<_> = told.iter().filter(|object| object["type"] == "batch").collect();
    let null = Value::Null;
    assert_eq!(of(batches[0]), [json!(i32::MAX), json!(0), null.clone(), null.clone()]);
    assert_eq!(of(batches[1]), [json!(-1), json!(-1), json!("COMMIT"), json!(3)]);
    assert_eq!((&batches[0]["delete_horizon"], &batches[1]["delete_horizon"]), (&null, &json!(99)));
    let records = told.iter().filter(|object| object["type"] == "record");
    let sequences: Vec<_> = records.map(|record| record["sequence"].clone()).collect();
    assert_eq!(sequences, [json!(i32::MAX), json!(0), null]);

    let text = String::from_utf8(log(&["dump"], &file).stdout).expect("text");
    assert!(text.contains("transactional,control,COMMIT,delete-horizon=99"), "{text}");
}

#[test]
fn an_export_has_only_committed_records_also_if_their_markers_are_in_a_later_segment() {
    // Producer, and a value or the type of a marker.
    let batches =
        [(1, Ok("aborted")), (2, Ok("one")), (1, Err(0)), (1, Ok("two")), (3, Ok("open"))];
    let batches = batches.into_iter().chain([(2, Err(1)), (1, Err(1)), (1, Ok("later"))]);
    let encoded = Vec::from_iter((0..).zip(batches).map(|(offset, (id, content))| {
        let mut batch = BatchBuilder::new(Codec::None);
        match content {
            Ok(value) => batch.append(TimestampMs(5), None, Some(value.as_bytes()), &[]),
            Err(kind) => batch.append(TimestampMs(5), Some(&[0, 0, 0, kind]), Some(&[0; 6]), &[]),
        };
        let producer = Some((ProducerId(id), ProducerEpoch(0), Sequence(0)));
        let (base_offset, is_control) = (Offset(offset), content.is_err());
        let fields = BatchFields { is_transactional: true, ..BatchFields::default() };
        batch.finish(&BatchFields { base_offset, is_control, producer, ..fields }).to_vec()
    }));
    let directory = Directory::new();
    let partition = directory.path("orders-4");
    fs::create_dir(&partition).expect("a directory");
    fs::write(partition.join(format!("{:020}.log.deleted", 0)), encoded[..5].concat())
        .expect("room");
    fs::write(partition.join(format!("{:020}.log", 5)), encoded[5..].concat()).expect("room");
    let doubted = super::logs::log(&["dump", "--export", "--deleted"], &partition);
    let doubts = ["is not a log of a data directory", "the transaction at offset 4 has no marker"];
    assert!(doubts.iter().all(|doubt| doubted.stderr.contains(doubt)), "{}", doubted.stderr);
    assert_eq!(doubted.code, Some(1));
    let told = objects(&["dump", "--export", "--deleted", "--accept-doubts"], &partition, 0);
    let told = Vec::from_iter(told.iter().map(|it| json!([it["partition"], it["value"]])));
    assert_eq!(told, [json!([4, "one"]), json!([4, "two"])]);
}

/// Appends one batch for each of `offsets` to the segment at `base`.
fn append(partition: &Path, base: i64, offsets: Range<i64>) {
    fs::create_dir_all(partition).expect("a directory");
    let path = partition.join(format!("{base:020}.log"));
    let mut file = OpenOptions::new().create(true).append(true).open(path).expect("a file");
    for base_offset in offsets.map(Offset) {
        let mut batch = BatchBuilder::new(Codec::None);
        batch.append(TimestampMs(5), None, Some(b"value"), &[]);
        let batch = batch.finish(&BatchFields { base_offset, ..BatchFields::default() });
        file.write_all(&batch).expect("room");
    }
}

#[test]
fn dump_ends_where_each_log_ended_when_it_began() {
    let directory = Directory::new();
    let [first, second] = ["data/t-0", "data/t-1"].map(|name| directory.path(name));
    // The lines of the first log exceed a pipe, so the command stays there until they are read.
    append(&first, 0, 0..5000);
    append(&second, 0, 0..1);
    let mut command = Command::new(env!("CARGO_BIN_EXE_ringlane"));
    command.args(["log", "dump", "--json"]).arg(directory.path("data")).stdout(Stdio::piped());
    let mut dump = command.spawn().expect("the binary starts");
    let mut output = BufReader::new(dump.stdout.take().expect("a pipe"));
    output.fill_buf().expect("the first lines");
    append(&first, 0, 5000..5100);
    append(&second, 0, 1..11);
    append(&second, 11, 11..12);
    let line_count = output.lines().count();
    assert!(dump.wait().expect("a child").success());
    assert_eq!(line_count, 5001);
}
