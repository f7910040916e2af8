//! Three brokers of each release, killed with `kill -9` after committed and aborted transactions,
//! open whole and raise their metadata level. `cluster-COMMIT.txt.xz` is what that release served.

use std::net::TcpListener;
use std::process::Command;

use super::{ARCHIVES, RELEASES, extract};
use crate::support::broker::{Directory, Launch, set, wait_until};

/// The client ports in the stored metadata. Each controller listens on the next port.
const NODES: [(u16, u16); 3] = [(1, 23092), (2, 23102), (3, 23112)];

/// Starts the first `count` nodes.
fn start(directory: &Directory, count: usize) -> Vec<Launch> {
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    wait_until("the stored cluster's ports are free", || {
        NODES.iter().all(|&(_, port)| is_free(port) && is_free(port + 1)).then_some(())
    });
    let voters = NODES.map(|(node, port)| format!("{node}@127.0.0.1:{}", port + 1)).join(",");
    let launch = |&(node, port): &(u16, u16)| {
        let settings = set(&[
            &format!("node.id={node}"),
            &format!("log.dirs={}", directory.path(&format!("cluster/{node}")).display()),
            &format!("listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{}", port + 1),
            &format!("controller.quorum.voters={voters}"),
            "controller.listener.names=CONTROLLER",
            "ringlane.metrics.listener=",
            "ringlane.shards=2",
            "ringlane.journal.file.bytes=1048576",
            "min.insync.replicas=2",
            "ringlane.crash.confirmation.timeout.ms=3000",
            "log.retention.ms=-1",
            "offsets.retention.minutes=2147483647",
        ]);
        Launch::new(directory, &settings)
    };
    let mut brokers = Vec::from_iter(NODES[..count].iter().map(launch));
    for broker in &mut brokers {
        wait_until("the broker is ready", || broker.address());
    }
    brokers
}

fn run(arguments: &[&str]) -> Option<String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ringlane"));
    command.args(arguments).args(["--bootstrap", &format!("127.0.0.1:{}", NODES[0].1)]);
    let output = command.output().expect("the binary runs");
    output.status.success().then(|| String::from_utf8(output.stdout).expect("text"))
}

/// Returns the committed records and offsets as the lines of the listing, sorted.
fn served() -> Option<Vec<String>> {
    let consume = ["consume", "orders", "--isolation-level", "read_committed", "--until-end"];
    let records = run(&[&consume[..], &["--quiet", "--format", r"%t %p %o %k %v %T\n"]].concat())?;
    let group = run(&["group", "describe", "readers", "--json"])?;
    let group: serde_json::Value = serde_json::from_str(&group).expect("JSON");
    let offsets = group["partitions"].as_array()?.iter();
    let offsets = offsets.map(|one| format!("committed {} {}", one["partition"], one["committed"]));
    let mut lines: Vec<String> = records.lines().map(str::to_owned).chain(offsets).collect();
    lines.sort();
    Some(lines)
}

fn level() -> Option<i64> {
    let features = run(&["cluster", "features"])?;
    let row = features.lines().find(|row| row.starts_with("ringlane.metadata.version"))?;
    row.split_whitespace().nth(1)?.parse().ok()
}

fn open(release: &str) {
    let directory = extract(&format!("cluster-{release}.tar.xz"));
    let listing = format!("{ARCHIVES}/cluster-{release}.txt.xz");
    let text = Command::new("xz").args(["-dc", &listing]).output().expect("xz runs").stdout;
    let mut expected: Vec<&str> = str::from_utf8(&text).expect("text").lines().collect();
    assert_eq!(expected.pop(), Some("max.message.bytes 123456"));
    expected.sort_unstable();
    // A node that is down holds the level at 10, but not below it.
    for (count, expected_level) in [(2, 10), (3, 11)] {
        let _brokers = start(&directory, count);
        wait_until("the level is raised", || (level() == Some(expected_level)).then_some(()));
        // The coordinator first has to write the markers that the kill left unwritten.
        wait_until("all that was stored is served", || served().filter(|lines| *lines == expected));
        assert!(run(&["topic", "describe", "orders"]).expect("it exists").contains("123456"));
    }
}

/// One after the other, because they have the same ports.
#[test]
fn a_killed_cluster_of_each_release_is_opened_whole_also_with_a_dead_node() {
    for release in RELEASES {
        eprintln!("release {release}");
        open(release);
    }
}
