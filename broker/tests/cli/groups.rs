//! `ringlane consume --group` and `ringlane group`.

use std::io::{BufRead, BufReader};
use std::process::Command;

use serde_json::json;

use crate::support::broker::{Broker, wait_until};
use crate::support::command::{command, end, json, run, run_with};

#[test]
fn a_group_goes_on_where_it_was() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    run_with(&broker, &["produce", "t"], b"a\nb\nc\nd\n");
    let consume = ["consume", "t", "--group", "g", "--until-end"];
    assert_eq!(run(&broker, &[&consume[..], &["-n", "3"]].concat()), "a\nb\nc\n");
    assert_eq!(run(&broker, &consume), "d\n");
    let group = json(&broker, &["group", "describe", "g"]);
    assert_eq!((&group["state"], &group["members"]), (&json!("Empty"), &json!([])));
    let partition = json!({
        "topic": "t", "partition": 0, "committed": 4, "end": 4, "lag": 0, "member": null,
        "behind_ms": 0, "blocked_by": null, "lost_records": 0, "stuck_ms": null,
        "commit_time_ms": group["partitions"][0]["commit_time_ms"].as_i64().expect("a time"),
    });
    assert_eq!(group["partitions"], json!([partition]));
    let listed = json!([{"group": "g", "state": "Empty", "protocol": "consumer"}]);
    assert_eq!(json(&broker, &["group", "list"]), listed);

    assert_eq!(run(&broker, &["group", "delete", "g"]), "deleted g\n");
    let ended = end(command(&broker, &["group", "describe", "g"]), b"");
    assert_eq!(ended.code, Some(1));
    assert!(ended.stderr.contains("`ringlane group list`"), "{}", ended.stderr);
}

#[test]
fn several_groups_are_described_even_if_one_is_missing() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    run_with(&broker, &["produce", "t"], b"a\nb\n");
    run(&broker, &["consume", "t", "--group", "g", "--until-end"]);
    run(&broker, &["consume", "t", "--group", "h", "-n", "1"]);
    let both = json(&broker, &["group", "describe", "g", "h"]);
    assert_eq!([0, 1].map(|at| both[at]["partitions"][0]["lag"].as_i64()), [Some(0), Some(1)]);
    let ended = end(command(&broker, &["group", "describe", "g", "absent", "h"]), b"");
    assert_eq!(ended.code, Some(1));
    assert!(ended.stderr.contains("the group absent does not exist"), "{}", ended.stderr);
    let printed = String::from_utf8_lossy(&ended.stdout);
    assert_eq!(printed.matches("total lag").count(), 2, "{printed}");
}

/// `tail -f` goes on for days: a topic may get partitions meanwhile.
#[test]
fn partitions_that_a_topic_gets_later_are_read() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    run_with(&broker, &["produce", "t"], b"a\n");
    let alone = command(&broker, &["consume", "t"]).spawn().expect("a process");
    let member = command(&broker, &["consume", "t", "--group", "g"]).spawn().expect("a process");
    let mut readers = [alone, member].map(|mut process| {
        let lines = BufReader::new(process.stdout.take().expect("a pipe")).lines();
        (process, lines)
    });
    for (_, lines) in &mut readers {
        assert_eq!(lines.next().expect("a record").expect("text"), "a");
    }
    run(&broker, &["topic", "alter", "t", "--partitions", "2"]);
    run_with(&broker, &["produce", "t", "--partition", "1"], b"b\n");
    for (process, lines) in &mut readers {
        assert_eq!(lines.next().expect("a record").expect("text"), "b");
        process.kill().expect("a child");
        process.wait().expect("a child");
    }
}

/// What comes between two members is read, also by a group that starts at the end.
#[test]
fn a_group_that_has_read_nothing_keeps_its_place() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    run_with(&broker, &["produce", "t"], b"a\n");
    let consume = ["consume", "t", "--group", "g", "--from", "latest", "--until-end"];
    assert_eq!(run(&broker, &consume), "");
    run_with(&broker, &["produce", "t"], b"b\n");
    assert_eq!(run(&broker, &consume), "b\n");
}

#[test]
fn a_group_is_moved_while_it_has_no_members() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    run_with(&broker, &["produce", "t"], b"a\nb\nc\nd\n");
    let consume = ["consume", "t", "--group", "g"];
    let until_end = [&consume[..], &["--until-end"]].concat();
    assert_eq!(run(&broker, &until_end), "a\nb\nc\nd\n");
    let reset = ["group", "reset", "g", "--to"];
    let moved = |to: &str, topic: &[&str]| {
        let moved = json(&broker, &[&reset[..], &[to], topic].concat());
        (moved[0]["before"].clone(), moved[0]["committed"].clone())
    };
    assert_eq!(moved("1", &["--dry-run"]), (json!(4), json!(1)));
    assert_eq!(run(&broker, &until_end), "");
    assert_eq!(moved("-1", &[]), (json!(4), json!(3)));
    assert_eq!(run(&broker, &until_end), "d\n");
    assert_eq!(moved("99", &["--topic", "t", "--partition", "0"]), (json!(4), json!(4)));

    let mut member = command(&broker, &consume).spawn().expect("a process");
    wait_until("it is a member", || {
        let group = json(&broker, &["group", "describe", "g"]);
        (!group["members"].as_array().expect("an array").is_empty()).then_some(())
    });
    let ended = end(command(&broker, &[&reset[..], &["earliest"]].concat()), b"");
    assert_eq!(ended.code, Some(1));
    assert!(ended.stderr.contains("stop them before you reset"), "{}", ended.stderr);
    member.kill().expect("a child");
    member.wait().expect("a child");
}

/// Ctrl-C commits and leaves: nobody waits for a session to time out.
#[test]
fn an_interrupted_member_leaves_its_group() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "2"]);
    run_with(&broker, &["produce", "t", "--partition", "1"], b"a\n");
    let mut member =
        command(&broker, &["consume", "t", "--group", "g"]).spawn().expect("a process");
    let mut lines = BufReader::new(member.stdout.take().expect("a pipe")).lines();
    assert_eq!(lines.next().expect("a record").expect("text"), "a");

    let id = member.id().to_string();
    let sent = Command::new("kill").args(["-INT", &id]).status().expect("kill");
    assert!(sent.success());
    let status = wait_until("the member ends", || member.try_wait().expect("a child"));
    assert_eq!(status.code(), Some(0));
    let group = json(&broker, &["group", "describe", "g"]);
    let committed = |partition: usize| &group["partitions"][partition]["committed"];
    assert_eq!(group["state"], json!("Empty"));
    // Also where it has read nothing, as Kafka's consumer does: the next member starts there.
    assert_eq!((committed(0), committed(1)), (&json!(0), &json!(1)));
}

#[test]
fn members_share_the_partitions() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "4"]);
    let member = || command(&broker, &["consume", "t", "--group", "g"]).spawn().expect("a process");
    let mut members = [member(), member()];
    let shares = || {
        // Until the first of them has joined there is no group.
        let described = end(command(&broker, &["group", "describe", "g", "--json"]), b"");
        let group: serde_json::Value = serde_json::from_slice(&described.stdout).ok()?;
        let partitions = group["partitions"].as_array().expect("an array").clone();
        let of = |partition: &serde_json::Value| partition["member"].as_str().map(str::to_owned);
        let mut owners: Vec<String> = partitions.iter().filter_map(of).collect();
        let count = owners.len();
        owners.sort();
        owners.dedup();
        (count == 4 && owners.len() == 2).then_some(())
    };
    wait_until("two members have two partitions each", shares);
    for member in &mut members {
        member.kill().expect("a child");
        member.wait().expect("a child");
    }
}

#[test]
fn a_groups_settings_are_set_checked_and_unset() {
    const KEY: &str = "share.delivery.count.limit";
    let broker = Broker::start(&[]);
    let set = json(&broker, &["group", "config", "g", "--set", &format!("{KEY}=3")]);
    assert_eq!(set, json!([{"name": KEY, "value": "3", "source": "group"}]));
    let high = end(command(&broker, &["group", "config", "g", "--set", &format!("{KEY}=11")]), b"");
    assert!(high.stderr.contains("group.share.max.delivery.count.limit"), "{}", high.stderr);
    let unset = json(&broker, &["group", "config", "g", "--unset", KEY]);
    assert_eq!(unset, json!([{"name": KEY, "value": "5", "source": "default"}]));
}

#[test]
fn offsets_are_copied_from_a_group_or_a_file_and_the_list_has_the_lag() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    run_with(&broker, &["produce", "t"], b"a\nb\nc\nd\n");
    run(&broker, &["group", "reset", "one", "--topic", "t", "--to", "1"]);
    run(&broker, &["group", "reset", "copy", "--from-group", "one"]);
    let from_file = ["group", "reset", "filed", "--from-file", "/dev/stdin"];
    run_with(&broker, &from_file, "\u{feff}t,0,3\r\n".as_bytes());
    assert_ne!(end(command(&broker, &from_file), b"t,0,0\nt,1,0\n").code, Some(0));
    let listed = json(&broker, &["group", "list", "--lag"]);
    let lags = [0, 1, 2].map(|at| json!([listed[at]["group"], listed[at]["lag"]]));
    assert_eq!(json!(lags), json!([["copy", 3], ["filed", 1], ["one", 3]]));
    assert_eq!(run(&broker, &["group", "list"]).split_whitespace().nth_back(1), Some("3"));
}

#[test]
fn the_lag_does_not_count_deleted_records() {
    let broker = Broker::start(&["ringlane.metrics.listener=127.0.0.1:0"]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    run_with(&broker, &["produce", "t"], b"a\nb\nc\nd\ne\n");
    run(&broker, &["group", "reset", "g", "--topic", "t", "--to", "1"]);
    run(&broker, &["group", "reset", "jobs", "--share", "--topic", "t", "--to", "1"]);
    run(&broker, &["topic", "delete-records", "t", "--before", "3"]);
    for group in ["g", "jobs"] {
        assert_eq!(json(&broker, &["group", "describe", group])["partitions"][0]["lag"], 2);
    }
    let page = super::transactions::metrics(&broker);
    for line in [
        r#"ringlane_group_lag_records{group="g",topic="t",partition="0"} 2"#,
        r#"ringlane_partition_start_offset{topic="t",partition="0"} 3"#,
    ] {
        assert!(page.lines().any(|found| found == line), "{line} in {page}");
    }
}

#[test]
fn a_range_of_offsets_or_times_is_consumed() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    run_with(&broker, &["produce", "t"], b"a\nb\nc\nd\n");
    let range = |from, to| run(&broker, &["consume", "t", "--from", from, "--to", to]);
    assert_eq!(range("1", "3"), "b\nc\n");
    assert_eq!(range("3", "99"), "d\n");
    assert_eq!(range("-1h", "-1"), "a\nb\nc\n");
    assert_eq!(range("earliest", "-1h"), "");
}

#[test]
fn a_reset_shows_what_it_skips_or_repeats_and_asks_at_a_terminal() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    run_with(&broker, &["produce", "t"], b"a\nb\nc\nd\ne\n");
    let typed = |options: &str, reply| {
        super::typed::paste(&broker, "", &format!("group reset g --topic t {options}"), reply)
    };
    assert_eq!(typed("--to 1", "").0, Some(0), "a new group has nothing to lose");
    for (to, sentence) in [("latest", "g skip up to 4 "), ("earliest", "g repeat up to 1 ")] {
        let (code, shown) = typed(&format!("--to {to}"), "n\n");
        assert!(code == Some(1) && shown.contains(sentence), "{shown}");
    }
    run(&broker, &["topic", "delete-records", "t", "--before", "2"]);
    let row = &json(&broker, &["group", "reset", "g", "--to", "latest", "--dry-run"])[0];
    assert_eq!(json!([row["before"], row["skipped"], row["repeated"]]), json!([1, 3, 0]));
    assert_eq!((typed("--to 4", "y\n").0, typed("--to 3 --yes", "").0), (Some(0), Some(0)));
    assert_eq!(run(&broker, &["consume", "t", "--group", "g", "-e"]), "d\ne\n");
}
