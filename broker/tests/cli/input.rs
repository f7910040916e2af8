//! What is given to `ringlane produce` arrives, or it is said what does not.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;
use std::process::Command;

use crate::support::broker::{Broker, Directory};
use crate::support::command::{command, end, run, run_with};

#[test]
fn a_pipe_and_a_file_without_length_are_read_to_their_end() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    let long = vec![b'x'; 300_000];
    run_with(&broker, &["produce", "t", "--file", "/dev/stdin"], &long);
    run(&broker, &["produce", "t", "--file", "/proc/version"]);
    let expected = [&long[..], b"\n", &fs::read("/proc/version").expect("Linux"), b"\n"].concat();
    assert!(run(&broker, &["consume", "t", "--until-end"]).as_bytes() == expected);
}

#[test]
fn of_a_tree_each_file_is_taken_once_and_the_rest_named() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    let directory = Directory::new();
    let tree = directory.path("tree");
    fs::create_dir_all(&tree).expect("a directory");
    fs::write(tree.join("a"), "1").expect("a file");
    fs::write(tree.join(OsStr::from_bytes(b"b\xff")), "2").expect("a file");
    symlink(".", tree.join("loop")).expect("a link");
    symlink("a", tree.join("same")).expect("a link");
    let pipe = Command::new("mkfifo").arg(tree.join("pipe")).status();
    assert!(pipe.expect("mkfifo(1)").success());
    let produce = ["produce", "t", "--quiet", "--file", tree.to_str().expect("text")];
    let ended = end(command(&broker, &produce), b"");
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    assert_eq!(ended.stderr.lines().count(), 2, "{}", ended.stderr);
    assert!(ended.stderr.contains("loop: a link to a directory"), "{}", ended.stderr);
    assert!(ended.stderr.contains("pipe: a pipe"), "{}", ended.stderr);
    assert_eq!(run(&broker, &["consume", "t", "--until-end", "--format", "%v "]), "1 2 1 ");
}

#[test]
fn files_with_their_whole_path_as_key_become_files_again() {
    let broker = Broker::start(&[]);
    let directory = Directory::new();
    let file = directory.path("report");
    fs::write(&file, "text").expect("a file");
    run(&broker, &["produce", "t", "--key-is-path", "--file", file.to_str().expect("text")]);
    let copy = directory.path("copy");
    run(&broker, &["consume", "t", "--until-end", "--output", copy.to_str().expect("text")]);
    let same = copy.join(file.strip_prefix("/").expect("an absolute path"));
    assert_eq!(fs::read_to_string(same).expect("a file"), "text");
}

/// A batch of many lines is longer than either topic takes; Kafka's producer splits it.
#[test]
fn small_lines_fit_into_every_topic() {
    let broker = Broker::start(&[]);
    let lines: String = (0..30_000).map(|number| format!("{number}\n")).collect();
    for setting in ["max.message.bytes=20000", "segment.bytes=50000"] {
        let topic = setting.split('=').next().expect("a name");
        run(&broker, &["topic", "create", topic, "--partitions", "1", "--config", setting]);
        run_with(&broker, &["produce", topic], lines.as_bytes());
        assert!(run(&broker, &["consume", topic, "--until-end"]) == lines, "{setting}");
    }
}
