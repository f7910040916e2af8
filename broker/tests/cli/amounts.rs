//! Times, sizes and paths as people type them.

use std::fs;
use std::process::Command;

use ringlane_wire::ErrorCode;
use ringlane_wire::messages::CreateTopicsRequest;
use ringlane_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use serde_json::Value;

use crate::support::broker::{Broker, Directory, Launch, set, wait_until};
use crate::support::command::{command, end, json, run, run_with};
use crate::support::raw::{Raw, ask};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn value(rows: &Value, name: &str) -> String {
    let row = rows.as_array().expect("an array").iter().find(|row| row["name"] == name);
    row.expect("a setting")["value"].as_str().expect("text").to_owned()
}

#[test]
fn every_command_with_settings_takes_units() {
    let broker = Broker::start(&["log.retention.hours=2w", "log.segment.bytes=64MiB"]);
    let of_topic = |name| value(&json(&broker, &words("topic describe t"))["configs"], name);
    run(&broker, &words("topic create t --config retention.bytes=1GiB --timeout 1m"));
    assert_eq!(of_topic("retention.bytes"), "1073741824");
    assert_eq!(of_topic("retention.ms"), "1209600000");
    assert_eq!(of_topic("segment.bytes"), "67108864");
    run(&broker, &words("topic alter t --set retention.ms=7d"));
    assert_eq!(of_topic("retention.ms"), "604800000");

    let file = "apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaTopic\nmetadata: {name: t}\n\
                spec: {config: {retention.ms: 12h, retention.bytes: 500MB}}\n";
    run_with(&broker, &words("apply -f -"), file.as_bytes());
    assert_eq!(of_topic("retention.ms"), "43200000");
    assert_eq!(of_topic("retention.bytes"), "500000000");
    // A dry run that finds a difference exits with 3.
    run_with(&broker, &words("apply -f - --dry-run"), file.as_bytes());

    run(&broker, &words("broker config --set log.roll.ms=1h30m"));
    wait_until("the broker has it", || (of_topic("segment.ms") == "5400000").then_some(()));
    run(&broker, &words("group config g --set consumer.session.timeout.ms=50s"));
    let of_group = json(&broker, &words("group config g"));
    assert_eq!(value(&of_group, "consumer.session.timeout.ms"), "50000");
    run(&broker, &words("quota set --client-id etl producer_byte_rate=10MB/s"));
    assert_eq!(json(&broker, &words("quota list"))[0]["value"].as_f64(), Some(1e7));
}

#[test]
fn a_bad_amount_is_refused_with_the_forms_that_are_taken() {
    let broker = Broker::start(&[]);
    for (line, reason) in [
        ("topic create t -c retention.ms=1GiB", "a number of milliseconds, or a time such as 30s"),
        ("topic create t -c retention.bytes=7d", "a number of bytes, or a size such as 500MB"),
        ("topic create t -c retention.ms=1.5", "retention.ms: must be a whole number)"),
        ("topic create t -c segment.bytes=4GiB", "to 2147483647"),
        ("broker config --set log.retention.ms=1M", "log.retention.ms=1M: must be a number of"),
    ] {
        let ended = end(command(&broker, &words(line)), b"");
        assert!(ended.code == Some(1) && ended.stderr.contains(reason), "{}", ended.stderr);
    }
    let directory = Directory::new();
    let (_, log) = Launch::new(&directory, &set(&["log.retention.hours=90m"])).ended();
    assert!(log.contains("log.retention.hours=90m: must be a whole number of hours"), "{log}");
}

#[test]
fn the_protocol_takes_no_units() {
    let broker = Broker::start(&[]);
    let configs = vec![CreatableTopicConfig { name: "retention.ms", value: Some("7d") }];
    let topic = CreatableTopic {
        name: "t",
        num_partitions: 1,
        replication_factor: 1,
        configs,
        ..Default::default()
    };
    let request =
        CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, validate_only: false };
    let mut connection = Raw::send(&broker.address, &[]);
    let code = ask(&mut connection, 7, &request, |response| response.topics[0].error_code);
    assert_eq!(code, ErrorCode::INVALID_CONFIG);
}

#[test]
fn a_path_may_begin_with_the_home_directory() {
    let home = Directory::new();
    let (place, work) = (home.path("").display().to_string(), home.path("work"));
    fs::create_dir_all(work.join("~/old")).expect("a directory");
    let settings = "listeners=PLAINTEXT://127.0.0.1:0\nmetadata.log.dir=~/metadata\n";
    fs::write(home.path("server"), settings).expect("a file");
    let script = format!(r#"cd {place}work && HOME={place} exec "$0" "$@""#);
    let arguments = ["--config=~/server", "--set=log.dirs=~/old,~/new"].map(String::from);
    let mut launch = Launch::by_shell(&script, &home, &arguments);
    let address = wait_until("it is ready", || launch.address());
    // An earlier release has made `~/old` below the working directory.
    for directory in ["work/~/old", "new", "metadata"] {
        assert!(home.path(directory).join("meta.properties").exists(), "{directory}");
    }

    let client = format!("bootstrap.servers={address}\nssl.truststore.location=~/ca.pem\n");
    fs::write(home.path("client"), client).expect("a file");
    for line in [
        "profile create p --command-config=~/client",
        "produce t --file=~/server --profile p",
        "consume t -e --output=~/copy --command-config=$HOME/client",
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ringlane"));
        command.args(words(line)).env_clear().env("HOME", &place).current_dir(&work);
        let output = command.output().expect("it runs");
        assert!(output.status.success(), "{line}: {output:?}");
    }
    let read = |path| fs::read_to_string(home.path(path)).expect("a file");
    assert_eq!(read("copy/t-0-0"), settings);
    let profile = read(".config/ringlane/profiles/p.properties");
    assert!(profile.contains(&format!("location={place}ca.pem\n")), "{profile}");
}
