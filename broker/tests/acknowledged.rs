//! A record that was acknowledged is served once and in order: at once, after `kill -9`, and by
//! another broker after its leader was killed.

use std::ops::Range;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::broker::{Broker, Directory, Launch, wait_until};
use crate::support::command::end;
use crate::support::members::{BROKERS, addresses, launch};
use crate::support::ports::free_ports;

/// Runs a command against the brokers at `bootstrap`, and returns its output.
fn run(bootstrap: &str, arguments: &[&str], input: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ringlane"));
    command.args(arguments).args(["--bootstrap", bootstrap]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let ended = end(command, input.as_bytes());
    assert_eq!(ended.code, Some(0), "{arguments:?}: {}", ended.stderr);
    String::from_utf8(ended.stdout).expect("text")
}

/// The command succeeds only when every record is acknowledged.
fn produce(bootstrap: &str, numbers: Range<u32>) {
    let lines: String = numbers.map(|number| format!("order {number}\n")).collect();
    run(bootstrap, &["produce", "orders"], &lines);
}

fn assert_holds(bootstrap: &str, count: u32) {
    let found = run(bootstrap, &["consume", "orders", "--until-end", "--format", r"%o %v\n"], "");
    for (offset, line) in found.lines().enumerate() {
        assert_eq!(line, format!("{offset} order {offset}"));
    }
    assert_eq!(found.lines().count(), count as usize);
}

fn partition(bootstrap: &str) -> Value {
    let topic = run(bootstrap, &["topic", "describe", "orders", "--json"], "");
    serde_json::from_str::<Value>(&topic).expect("JSON")["partitions"][0].take()
}

#[test]
fn one_broker_serves_its_records_after_each_kill() {
    let mut broker = Broker::start(&["ringlane.shards=2"]);
    run(&broker.address, &["topic", "create", "orders", "--partitions", "1"], "");
    for count in [1000, 2000, 3000] {
        produce(&broker.address, count - 1000..count);
        broker = broker.kill_and_restart();
        assert_holds(&broker.address, count);
    }
}

#[test]
fn three_brokers_fail_over_when_the_leader_is_killed() {
    let directory = Directory::new();
    let first_port = free_ports(2 * BROKERS);
    let start = |index: u16| launch(&directory, first_port, index, 1);
    let mut brokers: Vec<Option<Launch>> = (0..BROKERS).map(|index| Some(start(index))).collect();
    for broker in brokers.iter_mut().flatten() {
        wait_until("the broker is ready", || broker.address());
    }
    let bootstrap = &addresses(first_port);
    let create = ["topic", "create", "orders", "--partitions", "1", "--replication-factor", "3"];
    run(bootstrap, &create, "");
    produce(bootstrap, 0..1000);
    for count in [2000, 3000] {
        let leader = wait_until("all replicas are in sync", || {
            let partition = partition(bootstrap);
            (partition["isr"].as_array()?.len() == 3).then(|| partition["leader"].as_u64())?
        });
        let index = leader as u16 - 1;
        // Dropping a broker kills it.
        brokers[usize::from(index)] = None;
        produce(bootstrap, count - 1000..count);
        assert_holds(bootstrap, count);
        let restarted = brokers[usize::from(index)].insert(start(index));
        wait_until("the broker is ready again", || restarted.address());
    }
}
