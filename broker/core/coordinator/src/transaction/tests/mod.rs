//! A shell for the tests: it drives the core as the broker does, with time that the test moves, and
//! keeps the log that the core wrote.

mod add;
mod as_kafka;
mod bounds;
mod describe;
mod driving;
mod end;
mod init;
mod markers;
mod properties;
mod records;
mod replay;
mod time;
mod turns;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use ringlane_batch::{LeaderEpoch, PartitionIndex, ProducerEpoch, ProducerId};
use ringlane_reactor::Instant;

use super::*;

const ID: &str = "payments";
const TIMEOUT_MS: i32 = 60_000;

/// The core, its clock, what it wants done, and the log that it wrote.
struct Shell {
    transactions: Transactions,
    config: TransactionConfig,
    /// What the producers of this test know.
    client_version: TransactionVersion,
    coordinator_epoch: i32,
    now: Now,
    answers: BTreeMap<RequestToken, Response>,
    appends: VecDeque<Append>,
    producer_ids: VecDeque<ProducerIdRequest>,
    markers: Vec<Markers>,
    log: Vec<Record>,
    next_token: u64,
    next_producer_id: i64,
}

/// Returns partitions from their names: `orders/0`.
fn partitions(names: &[&str]) -> Partitions {
    let parts = names.iter().map(|name| name.split_once('/').unwrap());
    parts.map(|(topic, index)| (topic, PartitionIndex(index.parse().unwrap()))).collect()
}

fn producer(id: i64, epoch: i16) -> Producer {
    Producer { id: ProducerId(id), epoch: ProducerEpoch(epoch) }
}

impl Shell {
    fn new() -> Self {
        Self::with(TransactionConfig::default())
    }

    fn with_version(version: TransactionVersion) -> Self {
        Self::with(TransactionConfig { version, ..TransactionConfig::default() })
    }

    fn with(config: TransactionConfig) -> Self {
        Self {
            transactions: Transactions::new(config.clone(), LeaderEpoch(0)),
            client_version: config.version,
            config,
            coordinator_epoch: 0,
            now: Now { instant: Instant::from_nanos(1), wall_clock_ms: 1_700_000_000_000 },
            answers: BTreeMap::new(),
            appends: VecDeque::new(),
            producer_ids: VecDeque::new(),
            markers: Vec::new(),
            log: Vec::new(),
            next_token: 0,
            next_producer_id: 0,
        }
    }

    fn token(&mut self) -> RequestToken {
        self.next_token += 1;
        RequestToken(self.next_token)
    }

    fn take(&mut self, effects: Effects) {
        for answer in effects.answers {
            let token = answer.token();
            let before = self.answers.insert(token, answer);
            assert!(before.is_none(), "{token:?} is answered once, before: {before:?}");
        }
        self.appends.extend(effects.appends);
        self.producer_ids.extend(effects.producer_ids);
        self.markers.extend(effects.markers);
        self.assert_consistent();
    }

    fn assert_consistent(&self) {
        let entries = &self.transactions.entries;
        entries.values().for_each(coordinator::Entry::assert_consistent);
        let woken = entries.iter().filter_map(|(id, entry)| Some((entry.wake_at?, id.clone())));
        assert!(woken.collect::<std::collections::BTreeSet<_>>() == self.transactions.timers);
    }

    /// Gives producer ids, and stores all records, until nothing but markers is wanted.
    fn settle(&mut self) {
        loop {
            let effects = if let Some(request) = self.producer_ids.pop_front() {
                let id = ProducerId(self.next_producer_id);
                self.next_producer_id += 1;
                self.transactions.allocated(request, Some(id), self.now)
            } else if let Some(append) = self.appends.pop_front() {
                self.log.extend(append.records);
                self.transactions.appended(append.id, Ok(()), self.now)
            } else {
                return;
            };
            self.take(effects);
        }
    }

    /// Writes all markers, and stores what follows.
    fn complete(&mut self) {
        self.settle();
        for markers in std::mem::take(&mut self.markers) {
            let effects = self.transactions.marked(markers.id, &markers.partitions, self.now);
            self.take(effects);
        }
        self.settle();
        assert!(self.markers.is_empty(), "markers are wanted once");
    }

    /// Reports the oldest append as failed.
    fn fail(&mut self, error: AppendError) {
        let append = self.appends.pop_front().expect("an append is under way");
        let effects = self.transactions.appended(append.id, Err(error), self.now);
        self.take(effects);
    }

    /// Lets time pass, stopping at every deadline on the way.
    fn advance(&mut self, ms: u64) {
        let end = self.now.instant + Duration::from_millis(ms);
        while self.now.instant < end {
            let next = self.transactions.next_deadline().unwrap_or(end);
            let passed = next.clamp(self.now.instant, end).saturating_since(self.now.instant);
            let passed = passed.max(Duration::from_nanos(1));
            self.now.instant = self.now.instant + passed;
            self.now.wall_clock_ms += passed.as_millis() as i64;
            let effects = self.transactions.tick(self.now);
            self.take(effects);
        }
    }

    /// Another broker loads the log. Nobody who waits is answered any more.
    fn restart(&mut self) {
        let mut replay = Replay::new();
        for record in &self.log {
            replay.apply(&record.key, record.value.as_deref()).unwrap();
        }
        self.coordinator_epoch += 1;
        let epoch = LeaderEpoch(self.coordinator_epoch);
        let (transactions, effects) = replay.finish(self.config.clone(), epoch, self.now);
        self.transactions = transactions;
        self.appends.clear();
        self.producer_ids.clear();
        self.markers.clear();
        self.take(effects);
    }

    fn init_request(&mut self, expected: Option<Producer>) -> InitRequest {
        InitRequest {
            token: self.token(),
            transactional_id: ID.to_owned(),
            timeout_ms: TIMEOUT_MS,
            expected,
            two_phase_commit: false,
            keep_prepared: false,
        }
    }

    fn send_init(&mut self, request: InitRequest) -> RequestToken {
        let token = request.token;
        let effects = self.transactions.init(request, self.now);
        self.take(effects);
        token
    }

    fn init_as(&mut self, expected: Option<Producer>) -> Result<Producer, TransactionError> {
        let request = self.init_request(expected);
        let token = self.send_init(request);
        self.settle();
        self.initialized(token)
    }

    fn init(&mut self) -> Result<Producer, TransactionError> {
        self.init_as(None)
    }

    fn initialized(&self, token: RequestToken) -> Result<Producer, TransactionError> {
        match self.answers.get(&token) {
            Some(Response::Init(_, result)) => *result,
            other => panic!("expected an answer to InitProducerId, got {other:?}"),
        }
    }

    fn send_add(&mut self, producer: Producer, names: &[&str]) -> RequestToken {
        let token = self.token();
        let request = AddRequest {
            token,
            transactional_id: ID.to_owned(),
            producer,
            partitions: partitions(names),
            client_version: self.client_version,
        };
        let effects = self.transactions.add(request, self.now);
        self.take(effects);
        token
    }

    fn add(&mut self, producer: Producer, names: &[&str]) -> Result<(), TransactionError> {
        let token = self.send_add(producer, names);
        self.settle();
        self.added(token)
    }

    fn added(&self, token: RequestToken) -> Result<(), TransactionError> {
        match self.answers.get(&token) {
            Some(Response::Add(_, result)) => *result,
            other => panic!("expected an answer to AddPartitionsToTxn, got {other:?}"),
        }
    }

    fn send_end(&mut self, producer: Producer, result: TransactionResult) -> RequestToken {
        let token = self.token();
        let request = EndRequest {
            token,
            transactional_id: ID.to_owned(),
            producer,
            result,
            client_version: self.client_version,
        };
        let effects = self.transactions.end(request, self.now);
        self.take(effects);
        token
    }

    /// Ends a transaction, whose markers stay to be written.
    fn end(
        &mut self,
        producer: Producer,
        result: TransactionResult,
    ) -> Result<Producer, TransactionError> {
        let token = self.send_end(producer, result);
        self.settle();
        self.ended(token)
    }

    fn commit(&mut self, producer: Producer) -> Result<Producer, TransactionError> {
        self.end(producer, TransactionResult::Commit)
    }

    fn abort(&mut self, producer: Producer) -> Result<Producer, TransactionError> {
        self.end(producer, TransactionResult::Abort)
    }

    fn ended(&self, token: RequestToken) -> Result<Producer, TransactionError> {
        match self.answers.get(&token) {
            Some(Response::End(_, result)) => *result,
            other => panic!("expected an answer to EndTxn, got {other:?}"),
        }
    }

    fn state(&self) -> TransactionState {
        self.transactions.describe(ID).unwrap().state
    }

    /// Returns a producer with an open transaction.
    fn open(&mut self, names: &[&str]) -> Producer {
        let producer = self.init().unwrap();
        self.add(producer, names).unwrap();
        producer
    }
}
