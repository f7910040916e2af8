//! `ringlane cluster restart`. Its command asks this test to restart a broker, and waits for it.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

use crate::support::broker::{Directory, Launch, wait_until};
use crate::support::command::end;
use crate::support::members::{BROKERS, addresses, launch, signal};
use crate::support::ports::free_ports;

#[test]
fn a_rolling_restart_stops_at_a_doubt_and_is_resumed() {
    let (directory, port) = (Directory::new(), free_ports(2 * BROKERS));
    let mut brokers: Vec<Launch> =
        (0..BROKERS).map(|index| launch(&directory, port, index, 1)).collect();
    brokers.iter_mut().for_each(|broker| drop(wait_until("it is ready", || broker.address())));
    let command = |line: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ringlane"));
        command.args(line.split(' ')).args(["--bootstrap", &addresses(port)]);
        command
    };
    let run = |line: &str| {
        let output = command(line).output().expect("the binary starts");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (output.status.success(), text)
    };
    let fails = |line: &str, part: &str| {
        let (has_succeeded, text) = run(line);
        assert!(!has_succeeded && text.contains(part), "{line}: {text}");
    };
    for line in
        ["topic create t -p 3 -r 3", "topic create single -p 1 -r 1", "cluster status --check"]
    {
        wait_until(line, || run(line).0.then_some(()));
    }
    fails("cluster restart --command false", "without an outage of single-0");
    assert!(run("topic delete single").0);
    wait_until("nothing is in the way", || run("cluster restart --dry-run").0.then_some(()));
    fails("cluster restart --command false --nodes 2,3", "resume with --nodes 2,3");
    assert!(run("cluster status").1.contains("broker 2 is in maintenance"));
    fails("cluster restart --command false", "broker 2 is in maintenance");
    fails("cluster restart --command true --nodes 2 --wait 1", "broker 2 has not stopped");

    let mut restart = command("cluster restart --nodes 2,3");
    restart.args(["--command", "echo $RINGLANE_NODE_ID; read done"]);
    let mut restart =
        restart.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a child");
    let mut asked =
        BufReader::new(restart.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
    for (index, name) in [(1, "TERM"), (2, "KILL")] {
        assert_eq!(asked.next(), Some((index + 1).to_string()));
        let broker = &mut brokers[usize::from(index)];
        signal(broker, name);
        wait_until("it has ended", || broker.status());
        *broker = launch(&directory, port, index, 1);
        writeln!(restart.stdin.as_ref().expect("a pipe")).expect("it reads");
    }
    assert_eq!(asked.next().as_deref(), Some("restarted the nodes 2,3"));
    assert!(restart.wait().expect("our child").success());
    let (is_healthy, status) = run("cluster status --check");
    assert!(is_healthy && !status.contains("maintenance"), "{status}");

    signal(&brokers[2], "KILL");
    wait_until("it is fenced", || run("cluster status").1.contains("fenced").then_some(()));
    fails("cluster restart --command false", "broker 3 is fenced");
    fails("cluster restart --command false --dead-first --nodes 1,3", "resume with --nodes 3,1");
}

#[test]
fn a_broker_with_an_offline_log_restarts_first_and_without_maintenance() {
    let (directory, port) = (Directory::new(), free_ports(2 * BROKERS));
    let mut brokers: Vec<Launch> =
        (0..BROKERS).map(|index| launch(&directory, port, index, 1)).collect();
    brokers.iter_mut().for_each(|broker| drop(wait_until("it is ready", || broker.address())));
    let run = |line: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ringlane"));
        command.args(line.split(' ')).args(["--bootstrap", &addresses(port)]);
        let output = command.output().expect("the binary starts");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    run("topic create single -p 3 -r 1");
    let index = wait_until("broker 2 has its log", || {
        (0..3).find(|index| directory.path(&format!("data-1/single-{index}")).exists())
    });
    // A broker watches only the segments that it has open.
    let mut produce = Command::new(env!("CARGO_BIN_EXE_ringlane"));
    produce.args(["produce", "single", "--partition", &index.to_string(), "-b", &addresses(port)]);
    produce.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    assert_eq!(end(produce, b"one\n").code, Some(0));
    std::fs::remove_dir_all(directory.path(&format!("data-1/single-{index}")))
        .expect("it is there");
    wait_until("the status names it", || {
        run("cluster status").contains("broker 2 leads 1 partition with an offline").then_some(())
    });
    let restart = "cluster restart --allow-outage --command false --nodes 1,2,3";
    assert!(run(restart).contains("the cluster is not healthy"));
    let stopped = run(&format!("{restart} --dead-first"));
    assert!(stopped.contains("has failed") && stopped.contains("--nodes 2,1,3"), "{stopped}");
    assert!(!run("cluster status").contains("maintenance"));
}
