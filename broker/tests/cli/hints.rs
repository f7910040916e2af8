//! What commands say about a mistyped name, and about what they do that may not be meant.

use std::process::{Command, Output};

use crate::support::broker::{Broker, wait_until};
use crate::support::command::{command, end, json, run, run_with};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Checks the exit code of `line`, and returns its standard error.
#[track_caller]
fn said(broker: &Broker, code: i32, line: &str) -> String {
    let ended = end(command(broker, &words(line)), b"x\n");
    assert_eq!(ended.code, Some(code), "{line}: {}", ended.stderr);
    ended.stderr
}

/// The group `billing` has read one of the two records of the topic `orders`.
fn shop(settings: &[&str]) -> Broker {
    let broker = Broker::start(settings);
    run(&broker, &words("topic create orders --partitions 1"));
    run_with(&broker, &words("produce orders"), b"a\nb\n");
    run(&broker, &words("consume orders --group billing -n 1"));
    broker
}

fn ringlane(line: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_ringlane")).args(words(line)).output().expect("it runs")
}

#[test]
fn a_mistyped_name_gets_a_hint() {
    let broker = shop(&["auto.create.topics.enable=false", "log.retension.ms=1"]);
    for (code, line, meant) in [
        (1, "consume order", "orders"),
        (1, "produce order --timeout 1", "orders"),
        (1, "topic describe Orders", "orders"),
        (1, "topic delete odrers other", "orders"),
        (1, "group describe biling", "billing"),
        (1, "group delete biling", "billing"),
        (0, "group reset biling --topic orders --to earliest --dry-run", "billing"),
        (1, "topic create new --config retension.ms=7d", "retention.ms"),
        (1, "topic alter orders --set log.retention.bytes=1", "retention.bytes"),
        (1, "quota set --user u producer_bytes_rate=1", "producer_byte_rate"),
        (0, "topic alter orders --unset retension.ms", "retention.ms"),
        (0, "broker config --unset log.retention.byte", "log.retention.bytes"),
        (
            2,
            "group config billing --set share.auto.ofset.reset=earliest",
            "share.auto.offset.reset",
        ),
    ] {
        let said = said(&broker, code, line);
        assert!(said.contains(&format!("did you mean {meant}?")), "{line}: {said}");
    }
    assert!(!said(&broker, 1, "consume payments").contains("did you mean"));
    assert!(broker.log().contains("did you mean log.retention.ms?"), "{}", broker.log());
}

#[test]
fn a_command_of_another_tool_gets_a_pointer() {
    for (line, meant) in [
        ("topic consume orders", "consume"),
        ("create topic orders", "topic create"),
        ("list groups", "group list"),
        ("topic ls", "topic list"),
        ("cluster health", "cluster status"),
    ] {
        let output = ringlane(line);
        let said = String::from_utf8(output.stderr).expect("text");
        assert_eq!(output.status.code(), Some(2), "{line}");
        assert!(said.contains(&format!("tip: try 'ringlane {meant}'\n\n")), "{line}: {said}");
    }
    assert_eq!(ringlane("version"), ringlane("--version"));
}

#[test]
fn produce_says_that_it_creates_a_topic() {
    let broker = shop(&[]);
    let created = "created the topic order with 1 partition; did you mean orders?\nproduced 1 ";
    let first = said(&broker, 0, "produce order");
    assert!(first.starts_with(created), "{first}");
    assert!(said(&broker, 0, "produce order").starts_with("produced 1 "));
    assert_eq!(said(&broker, 0, "produce other --quiet"), "");
}

#[test]
fn a_time_that_would_be_misread_is_refused() {
    let broker = shop(&[]);
    for line in [
        "consume orders -e --from 1798725600000 --quiet",
        "consume orders -e --from 1798725600 --group new",
        "consume orders --to 1798725600000",
        "consume orders -e --from @1798725600",
        "group reset billing --to 1798725600000",
        "group reset billing --to @1798725600",
        "topic delete-records orders --before 1798725600000",
        "topic delete-records orders --before @1798725600000000",
    ] {
        let said = said(&broker, 2, line);
        assert!(said.contains("2026-12-31T14:00:00Z, write @1798725600000"), "{line}: {said}");
    }
    assert!(!said(&broker, 0, "consume orders -e --from 1").contains("offset"));
}

#[test]
fn a_group_is_described_in_80_columns_with_its_total_lag() {
    let broker = shop(&[]);
    let idle = run(&broker, &words("group describe billing"));
    assert!(idle.contains("\ntotal lag: 1\n"), "{idle}");
    let mut member =
        command(&broker, &words("consume orders -g billing")).spawn().expect("a child");
    let table = wait_until("it has the partition", || {
        Some(run(&broker, &words("group describe billing"))).filter(|it| it.ends_with("ringlane\n"))
    });
    member.kill().and_then(|()| member.wait()).expect("a child");
    assert!(table.lines().all(|line| line.len() <= 80) && table.contains("127.0.0.1"), "{table}");
}

#[test]
fn a_pattern_changes_nothing_in_the_topic_of_the_registry() {
    let broker = shop(&[]);
    run(&broker, &words("topic create _schemas --config cleanup.policy=compact"));
    assert!(!run(&broker, &words("topic list")).contains("_schemas"));
    assert!(run(&broker, &words("topic list --internal")).contains("_schemas"));
    for line in ["alter --set retention.ms=1d", "delete-records --before latest", "delete"] {
        let said = said(&broker, 0, &format!("topic {line} --regex .*"));
        assert!(said.contains("skipping _schemas"), "{line}: {said}");
    }
    assert!(!run(&broker, &words("topic describe _schemas")).contains("retention.ms"));
    let left = json(&broker, &words("topic list"));
    assert!(left[0]["name"] == "_schemas" && left[1].is_null(), "{left}");
}

#[test]
fn records_of_a_compacted_topic_stay_with_the_reason() {
    let broker = shop(&[]);
    run(&broker, &words("topic create state --config cleanup.policy=compact"));
    run_with(&broker, &words("produce state -K :"), b"k:v\n");
    let refused = said(&broker, 1, "topic delete-records orders state --before latest");
    assert!(refused.contains("alter state --set cleanup.policy=compact,delete"), "{refused}");
    assert_eq!(run(&broker, &words("consume orders -e")), "a\nb\n");
}

#[test]
fn a_terminal_gets_a_hint_at_decode() {
    let broker = shop(&[]);
    run_with(&broker, &words("produce avro"), b"\0\0\0\0\x07\x02a\n");
    let hints = |arguments: &str| {
        let line = format!("\"$RINGLANE\" consume {arguments} -e -b {}", broker.address);
        let mut script = Command::new("script");
        script.args(["-qec", &line, "/dev/null"]).env("SHELL", "/bin/sh");
        let output = script.env("RINGLANE", env!("CARGO_BIN_EXE_ringlane")).output();
        String::from_utf8_lossy(&output.expect("script(1)").stdout).matches("--decode").count()
    };
    assert_eq!(["avro", "orders", "avro >/dev/null"].map(hints), [1, 0, 0]);
}

#[test]
fn bash_completes_names() {
    let broker = shop(&[]);
    run(&broker, &["consume", "orders", "-e", "--group", "b $(id)"]);
    let script = r#"source <("$0" completion bash); COMP_LINE="ringlane $1"
        COMP_POINT=${#COMP_LINE}; read -ra COMP_WORDS <<<"$COMP_LINE"
        COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); _ringlane_names "$0" "${COMP_WORDS[-1]}" ""
        echo "${COMPREPLY[*]}""#;
    for (line, names) in [
        ("consume -b BROKER or", "orders"),
        ("topic delete --bootstrap=BROKER --dry-run first or", "orders"),
        ("group reset -b BROKER billing --topic=or", "orders"),
        ("group describe -b BROKER b", r"b\ \$\(id\) billing"),
        ("group config -b BROKER g --unset share.auto", "share.auto.offset.reset"),
        ("topic create new -c retention.", "retention.ms= retention.bytes="),
        ("start --set log.dirs", "log.dirs="),
        ("topic create -b BROKER or", ""),
        ("consume -b BROKER --format or", ""),
    ] {
        let line = line.replace("BROKER", &broker.address);
        let mut bash = Command::new("bash");
        let output = bash.args(["-c", script, env!("CARGO_BIN_EXE_ringlane"), &line]).output();
        let printed = String::from_utf8(output.expect("bash").stdout).expect("text");
        assert_eq!(printed.trim_end(), names, "{line}");
    }
}

#[test]
fn the_script_for_zsh_asks_for_names_and_needs_no_compinit() {
    let script = String::from_utf8(ringlane("completion zsh").stdout).expect("text");
    let count = |part: &str| script.matches(part).count();
    assert_eq!(["\n_ringlane() {", "\n_ringlane_options() {", "&& compinit"].map(count), [1; 3]);
    assert_eq!(count("\n'*::"), 0);
}

#[test]
fn shards_are_called_shards_and_the_old_spellings_work() {
    let broker = shop(&["ringlane.shards=1"]);
    for line in ["set-shard orders 0 --broker 1 --shard 0", "set-core orders 0 --broker 1 --core 0"]
    {
        assert!(run(&broker, &words(&format!("cluster {line}"))).contains("to shard 0 "));
    }
    for line in ["top", "cluster moves", "cluster rebalance --cores --dry-run", "cluster --help"] {
        let text = run(&broker, &words(line)).to_lowercase();
        assert!(!text.contains("core"), "{line}: {text}");
    }
    run(&broker, &words("cluster rebalance --shards --dry-run"));
}
