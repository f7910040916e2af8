//! What an operator sees of transactions: `consume --isolation-level`, `transaction`, the metrics.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use crate::support::broker::{Broker, Directory, wait_until};
use crate::support::command::{command, end, json, run, run_with};

const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn metrics(broker: &Broker) -> String {
    let address = wait_until("the metrics are served", || {
        Some(broker.log().split_once("metrics: http://")?.1.split_once('/')?.0.to_owned())
    });
    let mut stream = TcpStream::connect(address).expect("it listens");
    stream.write_all(b"GET /metrics HTTP/1.1\r\n\r\n").expect("it reads");
    let mut page = String::new();
    stream.read_to_string(&mut page).expect("text");
    page
}

#[test]
fn an_open_transaction_is_awaited_and_shows_in_the_metrics() {
    let broker = Broker::start(&["ringlane.metrics.listener=127.0.0.1:0"]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", &broker.address).set("transactional.id", "id");
    let producer: BaseProducer = config.create().expect("a producer");
    producer.init_transactions(TIMEOUT).expect("a new id");
    let write = |value| {
        producer.begin_transaction().expect("none is open");
        producer.send(BaseRecord::<str, str>::to("t").payload(value)).expect("queued");
        producer.flush(TIMEOUT).expect("written");
    };
    write("committed");
    producer.commit_transaction(TIMEOUT).expect("committed");
    write("aborted");
    producer.abort_transaction(TIMEOUT).expect("aborted");
    write("open");

    let consume = |options: &str| {
        let line = format!("consume t --isolation-level {options}");
        command(&broker, &Vec::from_iter(line.split(' ')))
    };
    assert_eq!(end(consume("read_uncommitted -e"), b"").stdout, b"committed\naborted\nopen\n");
    let page = metrics(&broker);
    for line in [
        "ringlane_transactions_open 1",
        "ringlane_partitions_with_late_transactions 0",
        "ringlane_last_stable_offset_lag_records{topic=\"t\",partition=\"0\"} 1",
    ] {
        assert!(page.lines().any(|found| found == line), "{line}: {page}");
    }

    run_with(&broker, &["produce", "t"], b"later\n");
    let (all, directory) = ("committed\nopen\nlater\n", Directory::new());
    let waiting = [
        ("-e", all),
        ("-e --group g", all),
        ("--to 2200-01-01", all),
        ("-e --from -2", "open\nlater\n"),
    ]
    .map(|(options, expected)| {
        // A member of a group would wait for the reader of a pipe.
        let path = directory.path(options);
        let mut command = consume(&format!("read_committed {options}"));
        let child = command.stdout(File::create(&path).expect("a file")).spawn().expect("a child");
        (child, path, expected)
    });
    let impatient = end(consume("read_committed -e --timeout 2"), b"");
    assert_eq!((impatient.code, &*impatient.stdout), (Some(1), &b"committed\n"[..]));
    assert!(impatient.stderr.contains("offset 4 of t-0 has not ended"), "{}", impatient.stderr);
    let waiting = waiting.map(|(mut child, path, expected)| {
        let mut said = String::new();
        BufReader::new(child.stderr.as_mut().expect("a pipe")).read_line(&mut said).expect("text");
        assert!(said.contains("waiting for the open transaction at offset 4 of t-0"), "{said}");
        (child, path, expected)
    });
    producer.commit_transaction(TIMEOUT).expect("committed");
    for (mut child, path, expected) in waiting {
        assert!(child.wait().expect("a child").success());
        assert_eq!(fs::read_to_string(path).expect("text"), expected);
    }
}

#[test]
fn only_a_transaction_without_a_coordinator_can_be_aborted() {
    let broker = Broker::start(&["transaction.state.log.num.partitions=1"]);
    let words = |line: &'static str| line.split(' ').collect::<Vec<_>>();
    let rows = |line| json(&broker, &words(line)).as_array().expect("an array").clone();
    run(&broker, &words("topic create t"));
    let _producers = ["hanging", "slow"].map(|id| {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", &broker.address).set("transactional.id", id);
        let producer: BaseProducer = config.create().expect("a producer");
        producer.init_transactions(TIMEOUT).expect("a new id");
        producer.begin_transaction().expect("none is open");
        producer.send(BaseRecord::<str, str>::to("t").payload(id)).expect("queued");
        producer.flush(TIMEOUT).expect("written");
        producer
    });
    assert_eq!(rows("transaction describe slow")[0]["partitions"][0]["topic"], "t");
    run(&broker, &words("transaction fence slow"));
    assert_eq!(rows("transaction list --open").len(), 1);

    let find = "transaction find-hanging --idle-minutes 0";
    let abort = words("transaction abort t --partition 0 --start-offset 0");
    assert!(rows(find).is_empty());
    assert!(end(command(&broker, &abort), b"").stderr.contains("is not hanging"));

    run(&broker, &words("topic delete --internal __transaction_state"));
    let hanging = wait_until("the coordinator has forgotten it", || rows(find).pop());
    assert_eq!(hanging["transaction_start_offset"], 0);
    run(&broker, &abort);
    let producers = rows("transaction producers t");
    assert!(producers.iter().all(|it| it["transaction_start_offset"].is_null()));
}
