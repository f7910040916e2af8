//! `ringlane produce` and `ringlane consume`.

use std::fs;

use crate::support::broker::{Broker, Directory};
use crate::support::command::{command, end, run, run_with};

#[test]
fn lines_with_keys_and_headers_come_back() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    let produce = ["produce", "t", "-K", ":", "--header", "from=here", "--compression", "lz4"];
    run_with(&broker, &produce, "k:v:w\nschl\u{fc}ssel:\nlast:no newline".as_bytes());
    let format = ["consume", "t", "--until-end", "--format", "%t/%p/%o %k=%v [%h]\\n"];
    assert_eq!(
        run(&broker, &format),
        "t/0/0 k=v:w [from=here]\nt/0/1 schl\u{fc}ssel= [from=here]\nt/0/2 last=no newline [from=here]\n"
    );
    let lines = run(&broker, &["consume", "t", "--until-end", "--json", "-n", "2"]);
    let lines: Vec<serde_json::Value> =
        lines.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert_eq!(lines.len(), 2);
    assert_eq!((&lines[0]["key"], &lines[0]["value"]), (&"k".into(), &"v:w".into()));
    assert_eq!(lines[1]["headers"][0]["value"], "here");
}

#[test]
fn a_key_and_tombstones_come_from_options() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    run_with(&broker, &["produce", "t", "--key", "-1"], b"a\nb\n");
    run(&broker, &["produce", "t", "--key", "k", "--tombstone"]);
    run_with(&broker, &["produce", "t", "--tombstone"], b"x\r\n\r\ny\r\n");
    let lines = run(&broker, &["consume", "t", "--until-end", "--json"]);
    let records = lines.lines().map(|line| {
        let record: serde_json::Value = serde_json::from_str(line).expect("JSON");
        format!("{}={}", record["key"].as_str().expect("a key"), record["value"])
    });
    assert_eq!(Vec::from_iter(records), ["-1=\"a\"", "-1=\"b\"", "k=null", "x=null", "y=null"]);
    let format = ["consume", "t", "-n", "1", "--format", "%k{hex} %v{base64}"];
    assert_eq!(run(&broker, &format), "2d31 YQ==");
    let both = end(command(&broker, &["produce", "t", "--key", "k", "-K", ":"]), b"");
    assert_eq!(both.code, Some(2));
}

#[test]
fn a_key_follows_the_partitioner_of_its_topic_and_another_choice_gets_a_warning() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "12"]);
    let produce = |options: &[&str], input: &str| {
        let ended = end(command(&broker, &[&["produce", "t"], options].concat()), input.as_bytes());
        assert_eq!(ended.code, Some(0), "{}", ended.stderr);
        ended.stderr
    };
    let said = produce(&["-K:", "--partitioner", "crc32"], "21:v\nfoobar:v\nabc:v\n");
    assert!(!said.contains("warning"), "{said}");
    let said = produce(&["--tombstone"], "21\nfoobar\nabc\norder-7\n");
    assert!(!said.contains("warning"), "{said}");
    // These are the partitions that librdkafka chooses.
    let lines = run(&broker, &["consume", "t", "--until-end", "--format", "%p%k=%v\\n"]);
    let mut places = Vec::from_iter(lines.lines().filter_map(|line| Some(line.split_once('=')?.0)));
    places.sort_unstable();
    assert_eq!(places.join(" "), "2order-7 421 421 5foobar 5foobar 6abc 6abc");
    let said = produce(&["--key", "abc", "--tombstone", "--partition", "0"], "");
    assert!(said.contains("partition 0, but the key has records in partition 6"), "{said}");
    let said = produce(&["--key", "abc", "--partitioner", "murmur2"], "new");
    assert!(said.contains("goes to partition 3") && said.contains("--partitioner crc32"), "{said}");
    // Values follow the topic too, also without the sample that a warning needs.
    produce(
        &["--json", "--quiet"],
        "{\"key\":\"21\",\"value\":\"v\"}\n{\"key\":\"21\",\"value\":null}\n",
    );
    let lines = run(&broker, &["consume", "t", "--until-end", "--format", "%p %k\\n"]);
    assert_eq!(lines.lines().filter(|line| *line == "4 21").count(), 4, "{lines}");
}

#[test]
fn it_starts_where_it_is_told() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    run_with(&broker, &["produce", "t"], b"a\nb\n");
    run_with(&broker, &["produce", "t"], b"c\n");
    let from = |from: &str| run(&broker, &["consume", "t", "--until-end", "--from", from]);
    assert_eq!(from("earliest"), "a\nb\nc\n");
    assert_eq!(from("1"), "b\nc\n");
    assert_eq!(from("-1"), "c\n");
    assert_eq!(from("-9"), "a\nb\nc\n");
    assert_eq!(from("latest"), "");
    assert_eq!(from("2020-01-01T00:00:00Z"), "a\nb\nc\n");
    assert_eq!(from("2999-01-01T00:00:00Z"), "");
    let stamps = run(&broker, &["consume", "t", "--until-end", "--format", "%T\\n"]);
    let last = stamps.lines().last().expect("three records");
    assert!(from(&format!("@{last}")).ends_with("c\n"));
}

/// What a topic is copied with: bytes that are no text, tombstones, headers and timestamps stay.
#[test]
fn json_that_was_printed_is_taken_back() {
    let broker = Broker::start(&[]);
    for topic in ["a", "b"] {
        run(&broker, &["topic", "create", topic, "--partitions", "1"]);
    }
    let input =
        br#"{"key":"k","value":"v","headers":[{"key":"h","value":null}],"timestamp":1700000000000}
{"key_base64":"/wA=","value":null}
{"value":{"a":1}}
"#;
    run_with(&broker, &["produce", "a", "--json", "--compression", "zstd"], input);
    let printed = |topic: &str| run(&broker, &["consume", topic, "--until-end", "--json"]);
    let first = printed("a");
    run_with(&broker, &["produce", "b", "--json"], first.as_bytes());
    assert_eq!(printed("b"), first.replace(r#""topic":"a""#, r#""topic":"b""#));
    assert_eq!(first.matches("1700000000000").count(), 1, "{first}");
    assert!(first.contains(r#""value":"{\"a\":1}""#), "{first}");

    let ended =
        end(command(&broker, &["produce", "a", "--json"]), b"{\"value\":1}\n{\"vlaue\":1}\n");
    assert_eq!(ended.code, Some(1));
    assert!(ended.stderr.contains("line 2: unknown field \"vlaue\""), "{}", ended.stderr);
}

/// A tree of files through every codec: bytes of all kinds, empty files, files larger than a batch.
#[test]
fn files_come_back_byte_for_byte() {
    let broker = Broker::start(&[]);
    let directory = Directory::new();
    let tree = directory.path("tree");
    fs::create_dir_all(tree.join("a/b")).expect("directories");
    let every_byte: Vec<u8> = (0..=255).cycle().take(700_000).collect();
    for (name, content) in
        [("empty", &b""[..]), ("a/text", b"line\nline\n"), ("a/b/bytes", &every_byte)]
    {
        fs::write(tree.join(name), content).expect("a file");
    }
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        run(&broker, &["topic", "create", codec, "--partitions", "2"]);
        let mut produce = command(
            &broker,
            &["produce", codec, "--compression", codec, "--key-is-path", "--file", "."],
        );
        produce.current_dir(&tree);
        let ended = end(produce, b"");
        assert_eq!(ended.code, Some(0), "{}", ended.stderr);
        assert!(ended.stderr.starts_with("produced 3 records"), "{}", ended.stderr);
        let copy = directory.path(codec);
        run(&broker, &["consume", codec, "--until-end", "--output", copy.to_str().expect("text")]);
        for name in ["empty", "a/text", "a/b/bytes"] {
            let read = |root: &std::path::Path| fs::read(root.join(name)).expect("a file");
            assert!(read(&tree) == read(&copy), "{name} with {codec}");
        }
    }
}

#[test]
fn a_key_that_leads_elsewhere_makes_no_file() {
    let broker = Broker::start(&[]);
    let directory = Directory::new();
    run_with(&broker, &["produce", "t", "-K", ":"], b"../outside:x\n");
    let inside = directory.path("inside");
    let output = ["consume", "t", "--until-end", "--output", inside.to_str().expect("text")];
    let ended = end(command(&broker, &output), b"");
    assert_eq!(ended.code, Some(1));
    assert!(ended.stderr.contains("\"../outside\""), "{}", ended.stderr);
    assert!(!directory.path("outside").exists());
}
