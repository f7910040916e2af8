//! The core answers as Apache Kafka 4.4.0 did, request by request (`kafka_answers.txt`).

use super::*;

const KAFKA: &str = include_str!("kafka_answers.txt");

/// Where the core differs on purpose: the scenario, what Kafka answered, and what the core does.
const DIFFERENT: &[(&str, &str, &str)] = &[
    // An old epoch must not abort the open transaction of a newer one.
    (
        "2 an instance that comes back with its epoch",
        "init p0/1 => CONCURRENT_TRANSACTIONS",
        "PRODUCER_FENCED",
    ),
    (
        "0 an instance that comes back with its epoch",
        "init p0/0 => CONCURRENT_TRANSACTIONS",
        "PRODUCER_FENCED",
    ),
    // Kafka has done the same since KAFKA-20785.
    (
        "2 a transaction after the other",
        "end-new commit p0/1 => INVALID_TXN_STATE",
        "PRODUCER_FENCED",
    ),
    (
        "2 a new instance fences the old one",
        "end-new commit p0/0 => INVALID_TXN_STATE",
        "PRODUCER_FENCED",
    ),
    (
        "2 a transaction that times out",
        "end-new commit p0/0 => INVALID_TXN_STATE",
        "PRODUCER_FENCED",
    ),
    // The last epoch of a producer id is no reason to fail.
    (
        "2 the epoch is used up by an instance that comes back",
        "init p0/32765 => UNKNOWN_SERVER_ERROR",
        "OK p0/32766",
    ),
    (
        "2 the epoch is used up by an instance that comes back",
        "init p0/3 => UNKNOWN_SERVER_ERROR",
        "PRODUCER_FENCED",
    ),
    (
        "0 the epoch is used up by a fence",
        "init p0/32766 => UNKNOWN_SERVER_ERROR",
        "PRODUCER_FENCED",
    ),
];

/// Returns the producer of `p0/3`: the core's producer ids are given in order, too.
fn named(name: &str) -> Producer {
    let (id, epoch) = name.trim_start_matches('p').split_once('/').unwrap();
    producer(id.parse().unwrap(), epoch.parse().unwrap())
}

fn shown(result: Result<String, TransactionError>) -> String {
    result.map_or_else(|error| error.to_string(), |shown| format!("OK {shown}").trim().to_owned())
}

fn shown_producer(result: Result<Producer, TransactionError>) -> String {
    shown(result.map(|producer| format!("p{}/{}", producer.id, producer.epoch)))
}

impl Shell {
    /// Does what a line of the file asks for, and returns the answer as it is written there.
    fn ask(&mut self, request: &str) -> String {
        let words: Vec<&str> = request.split(' ').collect();
        match words[..] {
            ["init", ..] => self.ask_init(&words[1..]),
            ["bump", times] => {
                let times: usize = times.parse().unwrap();
                shown_producer((0..times).map(|_| self.init()).last().unwrap())
            }
            ["add" | "write", producer, ..] => {
                self.client_version = version(words[0] == "write");
                shown(self.add(named(producer), &words[2..]).map(|()| String::new()))
            }
            ["verify", producer, ..] => self.ask_verify(named(producer), &words[2..]),
            ["end-old" | "end-new", result, producer] => {
                let is_new = words[0] == "end-new";
                self.client_version = version(is_new);
                let ended = match result {
                    "commit" => self.commit(named(producer)),
                    _ => self.abort(named(producer)),
                };
                if is_new { shown_producer(ended) } else { shown(ended.map(|_| String::new())) }
            }
            ["describe"] => self.ask_describe(),
            ["settle"] => {
                self.complete();
                self.ask_describe()
            }
            ["expire"] => {
                self.advance(TIMEOUT_MS as u64);
                self.complete();
                self.ask_describe()
            }
            _ => panic!("no such request: {request}"),
        }
    }

    fn ask_init(&mut self, options: &[&str]) -> String {
        let mut request = self.init_request(None);
        for option in options {
            match *option {
                "two-phase" => request.two_phase_commit = true,
                "keep" => request.keep_prepared = true,
                option if option.starts_with('p') => request.expected = Some(named(option)),
                timeout_ms => request.timeout_ms = timeout_ms.parse().unwrap(),
            }
        }
        let token = self.send_init(request);
        self.settle();
        shown_producer(self.initialized(token))
    }

    fn ask_verify(&self, producer: Producer, names: &[&str]) -> String {
        let wanted = partitions(names);
        match self.transactions.verify(ID, producer, &wanted) {
            Ok(missing) if missing.is_empty() => "OK".to_owned(),
            Ok(missing) if missing == wanted => "TRANSACTION_ABORTABLE".to_owned(),
            Ok(_) => "OK TRANSACTION_ABORTABLE".to_owned(),
            Err(error) => error.to_string(),
        }
    }

    fn ask_describe(&self) -> String {
        match self.transactions.describe(ID) {
            Ok(transaction) => {
                let Producer { id, epoch } = transaction.producer;
                let mut shown = format!("{} p{id}/{epoch}", transaction.state.as_str());
                for (topic, index) in transaction.partitions.iter() {
                    shown += &format!(" {topic}/{index}");
                }
                shown
            }
            Err(error) => error.to_string(),
        }
    }
}

fn version(is_new: bool) -> TransactionVersion {
    if is_new { TransactionVersion::V2 } else { TransactionVersion::V0 }
}

#[test]
fn every_request_is_answered_as_kafka_answers_it() {
    let mut differences = 0;
    for scenario in KAFKA.split("\n== ").skip(1) {
        let (title, requests) = scenario.split_once('\n').unwrap();
        let mut shell = Shell::with(TransactionConfig {
            version: version(title.starts_with('2')),
            two_phase_commit: true,
            ..TransactionConfig::default()
        });
        for line in requests.lines().filter(|line| !line.is_empty()) {
            let (request, kafka) = line.split_once(" => ").unwrap();
            let different = DIFFERENT.iter().find(|(of, what, _)| *of == title && *what == line);
            differences += usize::from(different.is_some());
            let expected = different.map_or(kafka, |(.., ours)| *ours);
            assert_eq!(shell.ask(request), expected, "{title}: {line}");
        }
    }
    assert_eq!(differences, DIFFERENT.len(), "each difference is met once");
}
