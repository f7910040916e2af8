//! What a mistake leaves behind, and the procedures of docs/backup.md, as that page prints them.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::typed::paste;
use crate::support::broker::{Broker, Directory, wait_until};
use crate::support::command::{command, end, run, run_with};

const RECORDS: &str = r#"{"partition":2,"key":"k","value_base64":"/wA=","timestamp":5}
{"partition":0,"value":null,"timestamp":6,"headers":[{"key":"h","value":"\u007f\u202e"}]}
{"partition":2,"key":"k","value":"later","timestamp":7}
"#;

/// Starts a broker with the topic `orders`.
fn with_orders(settings: &[&str]) -> Broker {
    let broker = Broker::start(settings);
    run(&broker, &["topic", "create", "orders", "--partitions", "3", "-c", "retention.ms=-1"]);
    run_with(&broker, &["produce", "orders", "--json", "--keep-partition"], RECORDS.as_bytes());
    broker
}

/// Returns the records of a topic, without its name.
fn records(broker: &Broker, topic: &str) -> Vec<String> {
    let lines = run(broker, &["consume", topic, "--until-end", "--json"]);
    let mut all = Vec::from_iter(lines.lines().map(|line| {
        let mut record: Value = serde_json::from_str(line).expect("JSON");
        record["topic"].take();
        record.to_string()
    }));
    all.sort();
    all
}

/// Runs the commands under a heading, with `directory` in the place of `name`.
fn follow(broker: &Broker, heading: &str, (name, directory): (&str, &Path)) {
    let page = include_str!("../../../docs/backup.md");
    let section = page.split("\n## ").find(|it| it.starts_with(heading)).expect("the heading");
    let blocks = section.split("```sh\n").skip(1).filter_map(|it| it.split("```").next());
    let script = blocks.collect::<String>().replace(&format!(" {name} "), " \"$DATA\" ");
    let mut shell = Command::new("sh");
    shell.arg("-ec").arg(format!("ringlane() {{ \"$RINGLANE\" \"$@\"; }}\n{script}"));
    shell.env("RINGLANE", env!("CARGO_BIN_EXE_ringlane")).env("DATA", directory);
    shell.env("RINGLANE_BOOTSTRAP", &broker.address).current_dir(directory.join(".."));
    let output = shell.output().expect("a shell");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn a_deleted_topic_comes_back_after_a_restart_and_the_log_says_who_deleted_it() {
    let broker = with_orders(&[]);
    let before = records(&broker, "orders");
    assert_eq!(before.len(), 3);
    let deleted = end(command(&broker, &["topic", "delete", "orders"]), b"");
    assert!(deleted.stderr.contains("for 1 minute"), "{}", deleted.stderr);
    let is_trace = |line: &str| {
        line.contains("User:ANONYMOUS at 127.0.0.1:")
            && line.contains("deleted the topic orders")
            && line.contains("--partitions 3 --replication-factor 1 --config retention.ms=-1")
    };
    wait_until("the deletion is logged", || broker.log().lines().any(is_trace).then_some(()));
    wait_until("its directories are renamed", || {
        let names = broker.data_directory().read_dir().ok()?.flatten().map(|it| it.file_name());
        (names.filter(|it| it.to_string_lossy().ends_with("-delete")).count() == 3).then_some(())
    });
    let broker = broker.kill_and_restart();
    follow(&broker, "I deleted the wrong topic", ("ringlane-data", &broker.data_directory()));
    assert_eq!(records(&broker, "orders"), before);
}

#[test]
fn the_directory_above_a_data_directory_does_not_pass_for_an_intact_backup() {
    let backup = Directory::new();
    std::fs::create_dir(backup.path("node-1")).expect("a new directory");
    std::fs::write(backup.path("node-1/meta.properties"), "version=1\n").expect("a new file");
    let mut verify = Command::new(env!("CARGO_BIN_EXE_ringlane"));
    let output = verify.args(["log", "verify"]).arg(backup.path("")).output().expect("a process");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains("node-1; name that instead"), "{said}");
}

#[test]
fn one_topic_comes_out_of_a_backup() {
    let broker = with_orders(&[]);
    // The restart writes what only the journal had.
    let original = broker.kill_and_restart();
    let before = records(&original, "orders");
    let (data, _files) = (original.data_directory(), original.kill());
    let broker = Broker::start(&[]);
    follow(&broker, "Get one topic out of a backup", ("backup", &data));
    assert_eq!(records(&broker, "restored"), before);
}

#[test]
fn a_short_retention_is_named_in_words_and_its_segments_can_be_read_back() {
    let by_timestamp = "ringlane.retention.by.timestamp=true";
    let broker = with_orders(&["log.retention.check.interval.ms=100", by_timestamp]);
    let alter = ["topic", "alter", "orders", "--set", "retention.ms=6m"];
    let planned = end(command(&broker, &[&alter[..], &["--dry-run"]].concat()), b"");
    assert!(planned.stderr.contains("retention.ms=6m means 6 minutes"), "{}", planned.stderr);
    assert!(String::from_utf8_lossy(&planned.stdout).contains("this deletes up to about"));
    let deletions = ["topic delete orders", "topic delete-records orders --before latest"];
    for arguments in [&*alter.join(" "), deletions[0], deletions[1]] {
        let (code, shown) = paste(&broker, "", arguments, "n\n");
        assert!(shown.contains(" B of orders") && code == Some(1), "{arguments}: {shown}");
    }
    assert_eq!(records(&broker, "orders").len(), 3);
    assert_eq!(paste(&broker, "", &alter.join(" "), "y\n").0, Some(0));
    let count = |text: &str| broker.log().matches(text).count();
    wait_until("both expire", || (count("because of retention.ms=360000") == 2).then_some(()));
    assert_eq!(count("altered the topic orders: set retention.ms=360000"), 1);
    let exported = |more: &[&str]| {
        let arguments = [&["dump", "--topic", "orders", "--export"], more].concat();
        let output = super::logs::log(&arguments, &broker.data_directory());
        String::from_utf8_lossy(&output.stdout).lines().count()
    };
    assert_eq!([exported(&[]), exported(&["--deleted"])], [0, 3]);
}

#[test]
fn apply_asks_at_a_terminal_before_it_deletes_records() {
    let broker = with_orders(&[]);
    let file = broker.data_directory().with_file_name("topics.yaml");
    let apply = |name: &str, more: &str, reply: &str| {
        let head = "apiVersion: kafka.strimzi.io/v1\nkind: KafkaTopic";
        let spec = "{partitions: 3, config: {retention.ms: 1000}}";
        std::fs::write(&file, format!("{head}\nmetadata: {{name: {name}}}\nspec: {spec}\n"))
            .unwrap();
        paste(&broker, "", &format!("apply -f {} {more}", file.display()), reply)
    };
    let prune = "--prune o --prune-unmanaged";
    for (code, shown) in [apply("orders", "", "n\n"), apply("other", prune, "n\n")] {
        assert!(code == Some(1) && shown.contains(" B of orders"), "{shown}");
    }
    assert_eq!(records(&broker, "orders").len(), 3);
    assert_eq!(apply("other", &format!("{prune} --yes"), "").0, Some(0));
    assert!(!run(&broker, &["topic", "list"]).contains("orders"));
}

#[test]
fn broker_config_asks_at_a_terminal_before_an_unset_deletes_records() {
    let broker = Broker::start(&["log.retention.bytes=1"]);
    let config =
        |more: &str, reply: &str| paste(&broker, "", &format!("broker config {more}"), reply);
    assert_eq!(config("--set log.retention.bytes=-1", "").0, Some(0));
    assert_eq!(config("--set log.retention.bytes=-1 --broker 1", "").0, Some(0));
    run(&broker, &["topic", "create", "inherits"]);
    run(&broker, &["topic", "create", "own", "--config", "retention.bytes=-1"]);
    for topic in ["inherits", "own"] {
        assert_eq!(paste(&broker, "", &format!("produce {topic}"), "kept\n\x04").0, Some(0));
    }
    // The cluster's value still covers the one of the startup.
    let (code, shown) = config("--unset log.retention.bytes --broker 1", "");
    assert!(code == Some(0) && !shown.contains("continue?"), "{shown}");
    let (code, shown) = config("--unset log.retention.bytes", "n\n");
    assert!(code == Some(1) && shown.contains(" B of inherits"), "{shown}");
    assert!(!shown.contains("of own"), "{shown}");
    assert!(run(&broker, &["broker", "config", "log.retention.bytes"]).contains("cluster"));
    assert_eq!(config("--unset log.retention.bytes", "y\n").0, Some(0));
}

#[test]
fn a_question_names_its_cluster() {
    let broker = with_orders(&[]);
    let (code, shown) = paste(&broker, "", "topic delete orders", "n\n");
    let question = format!(" at {}? [y/N]", broker.address);
    assert!(code == Some(1) && shown.contains(&question), "{shown}");
}

#[test]
fn a_profile_is_not_called_current_while_a_variable_selects_another_cluster() {
    let directory = Directory::new();
    let profile = |variable: (&str, &str), arguments: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ringlane"));
        command.env_clear().env("XDG_CONFIG_HOME", directory.path("")).envs([variable]);
        let output = command.arg("profile").args(arguments.split(' ')).output().expect("it runs");
        let said = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        (output.status.success(), said)
    };
    let same = ("RINGLANE_BOOTSTRAP", "localhost:1");
    assert!(profile(same, "create staging --bootstrap 127.0.0.1:1").0);
    assert!(profile(same, "use staging").0 && profile(same, "list").1.contains(" yes "));
    for other in [("RINGLANE_BOOTSTRAP", "127.0.0.1:2"), ("RINGLANE_PROFILE", "production")] {
        let (is_success, said) = profile(other, "use staging");
        assert!(!is_success && said.contains(&format!("unset {}", other.0)), "{said}");
        assert!(!profile(other, "list").1.contains(" yes "));
    }
}
