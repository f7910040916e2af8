//! Random producers, failures, lost and late messages and crashes, with the invariants that no order
//! of events may break:
//! - a transaction ends in one way in all its partitions, and in the way that its producer was told;
//! - a producer that a newer instance has fenced neither adds nor ends anything;
//! - each prepared transaction completes, and no partition is left with an open one;
//! - each request is answered once, if its coordinator lives.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

const IDS: [&str; 2] = ["a", "b"];
const TOPIC: &str = "orders";
const PARTITIONS: usize = 3;
const INSTANCES: usize = 4;
const ID_EXPIRATION_MS: i64 = 300_000;

/// What may happen.
#[derive(Clone, Debug)]
enum Event {
    /// The process starts, whatever it was before.
    Start {
        who: usize,
    },
    /// An idle producer does something.
    Act {
        who: usize,
        act: Act,
    },
    /// A producer reads its answer. If it is to ask again, it does.
    See {
        who: usize,
    },
    /// A producer waits no longer, and asks again.
    AskAgain {
        who: usize,
    },
    /// An append ends.
    Stored {
        which: usize,
        outcome: Outcome,
    },
    /// A wish for a producer id is granted, or not.
    Allocated {
        granted: bool,
    },
    /// A partition's leader gets a marker. The answer may be lost, so that it is sent again.
    Mark {
        which: usize,
        is_heard: bool,
    },
    /// Another broker loads the log, with some of what was not yet acknowledged.
    Crash {
        kept: usize,
    },
    Pass {
        ms: u64,
    },
}

#[derive(Clone, Copy, Debug)]
enum Act {
    GoOn,
    Write { partition: usize },
    End(TransactionResult),
}

#[derive(Clone, Copy, Debug)]
enum Outcome {
    Stored,
    /// Reported as failed, and in no log.
    Lost,
    /// Reported as failed, and in the log nevertheless.
    Unknown,
}

fn any_event() -> impl Strategy<Value = Event> {
    let who = || 0..INSTANCES;
    let result = prop_oneof![Just(TransactionResult::Commit), Just(TransactionResult::Abort)];
    let act = prop_oneof![
        1 => Just(Act::GoOn),
        6 => (0..PARTITIONS).prop_map(|partition| Act::Write { partition }),
        3 => result.prop_map(Act::End),
    ];
    let outcome = prop_oneof![
        12 => Just(Outcome::Stored),
        1 => Just(Outcome::Lost),
        1 => Just(Outcome::Unknown),
    ];
    prop_oneof![
        2 => who().prop_map(|who| Event::Start { who }),
        12 => (who(), act).prop_map(|(who, act)| Event::Act { who, act }),
        12 => who().prop_map(|who| Event::See { who }),
        1 => who().prop_map(|who| Event::AskAgain { who }),
        12 => (0..3usize, outcome).prop_map(|(which, outcome)| Event::Stored { which, outcome }),
        3 => prop::bool::weighted(0.9).prop_map(|granted| Event::Allocated { granted }),
        8 => (0..4usize, prop::bool::weighted(0.8))
            .prop_map(|(which, is_heard)| Event::Mark { which, is_heard }),
        1 => (0..3usize).prop_map(|kept| Event::Crash { kept }),
        1 => prop_oneof![Just(1_000), Just(TIMEOUT_MS as u64), Just(ID_EXPIRATION_MS as u64)]
            .prop_map(|ms| Event::Pass { ms }),
    ]
}

/// A producer as it sees itself.
#[derive(Clone, Default)]
struct Instance {
    /// Counts its starts.
    life: u32,
    producer: Option<Producer>,
    /// Its open transaction, by a number of the test.
    transaction: Option<u32>,
    asked: Option<(RequestToken, Request)>,
}

#[derive(Clone, Copy, Debug)]
enum Request {
    Init { expected: Option<Producer> },
    Add { producer: Producer, partition: usize },
    End { producer: Producer, result: TransactionResult },
}

/// A request, and who sent it.
#[derive(Clone, Copy)]
struct Sent {
    who: usize,
    life: u32,
    request: Request,
    /// It makes a new instance, so success fences the others.
    is_new: bool,
    is_fenced: bool,
}

/// What a partition knows of a producer id, and how it takes records and markers.
struct Writer {
    epoch: ProducerEpoch,
    coordinator_epoch: LeaderEpoch,
    open: Option<u32>,
}

#[derive(Default)]
struct World {
    core: Option<Transactions>,
    now_ms: i64,
    coordinator_epoch: i32,
    instances: Vec<Instance>,
    requests: BTreeMap<RequestToken, Sent>,
    answers: BTreeMap<RequestToken, Response>,
    /// The requests that this coordinator has to answer.
    unanswered: BTreeSet<RequestToken>,
    /// The instance that was told of the highest epoch, by transactional id.
    owners: BTreeMap<&'static str, (usize, u32)>,
    log: Vec<Vec<Record>>,
    /// How much of the log no crash takes back.
    committed: usize,
    /// Appends without a report, with their place in the log.
    appends: Vec<(AppendId, usize)>,
    wishes: Vec<ProducerIdRequest>,
    next_producer_id: i64,
    /// Markers on their way, one for each partition.
    markers: Vec<(Markers, usize)>,
    partitions: [BTreeMap<ProducerId, Writer>; PARTITIONS],
    next_transaction: u32,
    /// How each transaction ended in the partitions, and what its producer was told.
    results: BTreeMap<u32, TransactionResult>,
    told: BTreeMap<u32, TransactionResult>,
}

fn config() -> TransactionConfig {
    TransactionConfig { id_expiration_ms: ID_EXPIRATION_MS, ..TransactionConfig::default() }
}

/// Half of the producers know only version 0.
fn client_version(who: usize) -> TransactionVersion {
    if who < INSTANCES / 2 { TransactionVersion::V2 } else { TransactionVersion::V0 }
}

fn id(who: usize) -> &'static str {
    IDS[who % IDS.len()]
}

impl World {
    fn new() -> Self {
        let core = Some(Transactions::new(config(), LeaderEpoch(0)));
        Self { core, instances: vec![Instance::default(); INSTANCES], ..Self::default() }
    }

    fn now(&self) -> Now {
        let nanos = u64::try_from(self.now_ms).unwrap() * 1_000_000;
        Now { instant: Instant::from_nanos(nanos), wall_clock_ms: self.now_ms }
    }

    fn call(&mut self, act: impl FnOnce(&mut Transactions, Now) -> Effects) {
        let now = self.now();
        let effects = act(self.core.as_mut().unwrap(), now);
        self.take(effects);
    }

    fn take(&mut self, effects: Effects) {
        for answer in effects.answers {
            self.check_answer(&answer);
            assert!(self.unanswered.remove(&answer.token()), "{answer:?} is the only answer");
            self.answers.insert(answer.token(), answer);
        }
        for append in effects.appends {
            self.appends.push((append.id, self.log.len()));
            self.log.push(append.records);
        }
        self.wishes.extend(effects.producer_ids);
        for markers in effects.markers {
            let partitions: Vec<_> = markers.partitions.iter().map(|(_, index)| index.0).collect();
            self.markers.extend(partitions.iter().map(|index| (markers.clone(), *index as usize)));
        }
        let entries = &self.core.as_ref().unwrap().entries;
        entries.values().for_each(coordinator::Entry::assert_consistent);
    }

    /// A fenced producer gets no success. Whoever got a new epoch fences the others.
    fn check_answer(&mut self, answer: &Response) {
        let Sent { who, life, request, is_new, is_fenced } = self.requests[&answer.token()];
        let is_success = match answer {
            Response::Init(_, result) | Response::End(_, result) => result.is_ok(),
            Response::Add(_, result) => result.is_ok(),
        };
        assert!(!(is_success && is_fenced), "a fenced producer does nothing: {request:?}");
        if is_success && is_new {
            self.owners.insert(id(who), (who, life));
        }
    }

    fn ask(&mut self, who: usize, request: Request) {
        let token = RequestToken(self.requests.len() as u64);
        let life = self.instances[who].life;
        let is_new = match request {
            Request::Init { expected: None } => true,
            // The transactional id has expired. Anybody may have it.
            Request::Init { .. } => self.core.as_ref().unwrap().describe(id(who)).is_err(),
            _ => false,
        };
        let is_fenced = !is_new && self.owners.get(id(who)) != Some(&(who, life));
        self.requests.insert(token, Sent { who, life, request, is_new, is_fenced });
        self.unanswered.insert(token);
        self.instances[who].asked = Some((token, request));
        let (transactional_id, client_version) = (id(who).to_owned(), client_version(who));
        match request {
            Request::Init { expected } => self.call(|core, now| {
                let timeout_ms = TIMEOUT_MS;
                let (two_phase_commit, keep_prepared) = (false, false);
                core.init(
                    InitRequest {
                        token,
                        transactional_id,
                        timeout_ms,
                        expected,
                        two_phase_commit,
                        keep_prepared,
                    },
                    now,
                )
            }),
            Request::Add { producer, partition } => self.call(|core, now| {
                let index = PartitionIndex(partition as i32);
                let partitions = [(TOPIC, index)].into_iter().collect();
                let request =
                    AddRequest { token, transactional_id, producer, partitions, client_version };
                core.add(request, now)
            }),
            Request::End { producer, result } => self.call(|core, now| {
                let request =
                    EndRequest { token, transactional_id, producer, result, client_version };
                core.end(request, now)
            }),
        }
    }

    fn happen(&mut self, event: &Event) {
        match *event {
            Event::Start { who } => {
                let life = self.instances[who].life + 1;
                self.instances[who] = Instance { life, ..Instance::default() };
                self.ask(who, Request::Init { expected: None });
            }
            Event::Act { who, act } => self.act(who, act),
            Event::See { who } => self.see(who),
            Event::AskAgain { who } => {
                if let Some((_, request)) = self.instances[who].asked {
                    self.ask(who, request);
                }
            }
            Event::Stored { which, outcome } => self.stored(which, outcome),
            Event::Allocated { granted } => {
                if let Some(wish) = self.wishes.pop() {
                    self.next_producer_id += 1;
                    let new_id = granted.then_some(ProducerId(self.next_producer_id));
                    self.call(|core, now| core.allocated(wish, new_id, now));
                }
            }
            Event::Mark { which, is_heard } => self.mark(which, is_heard),
            Event::Crash { kept } => self.crash(kept),
            Event::Pass { ms } => {
                self.now_ms += ms as i64;
                self.call(Transactions::tick);
            }
        }
    }

    fn act(&mut self, who: usize, act: Act) {
        let instance = &self.instances[who];
        let (Some(producer), None) = (instance.producer, instance.asked) else { return };
        match act {
            Act::GoOn => self.ask(who, Request::Init { expected: Some(producer) }),
            Act::Write { partition } => self.ask(who, Request::Add { producer, partition }),
            Act::End(_) if instance.transaction.is_none() => {}
            Act::End(result) => self.ask(who, Request::End { producer, result }),
        }
    }

    /// A producer goes on, asks again, or gives up until it starts anew.
    fn see(&mut self, who: usize) {
        let Some((token, request)) = self.instances[who].asked else { return };
        let Some(answer) = self.answers.get(&token).cloned() else { return };
        self.instances[who].asked = None;
        let result = match answer {
            Response::Init(_, result) | Response::End(_, result) => result.map(Some),
            Response::Add(_, result) => result.map(|()| None),
        };
        match (result, request) {
            (Ok(_), Request::Add { producer, partition }) => self.write(who, producer, partition),
            (Ok(next), Request::Init { .. }) => {
                self.go_on(who, next, TransactionResult::Abort);
            }
            (Ok(next), Request::End { result, .. }) => self.go_on(who, next, result),
            (
                Err(
                    TransactionError::ConcurrentTransactions
                    | TransactionError::CoordinatorLoadInProgress
                    | TransactionError::CoordinatorNotAvailable
                    | TransactionError::NotCoordinator,
                ),
                _,
            ) => self.ask(who, request),
            (Err(_), _) => self.instances[who].producer = None,
        }
    }

    fn go_on(&mut self, who: usize, next: Option<Producer>, result: TransactionResult) {
        let instance = &mut self.instances[who];
        instance.producer = next;
        if let Some(transaction) = instance.transaction.take() {
            self.told.insert(transaction, result);
        }
    }

    /// A producer writes to a partition, whose leader knows it as fenced or not.
    fn write(&mut self, who: usize, producer: Producer, partition: usize) {
        let writer = self.partitions[partition].entry(producer.id).or_insert(Writer {
            epoch: producer.epoch,
            coordinator_epoch: LeaderEpoch(-1),
            open: None,
        });
        if producer.epoch < writer.epoch {
            self.instances[who].producer = None;
            return;
        }
        let transaction = *self.instances[who].transaction.get_or_insert_with(|| {
            self.next_transaction += 1;
            self.next_transaction
        });
        let open = *writer.open.get_or_insert(transaction);
        assert_eq!(open, transaction, "the transaction before has ended");
        writer.epoch = producer.epoch;
    }

    fn stored(&mut self, which: usize, outcome: Outcome) {
        if self.appends.is_empty() {
            return;
        }
        let (append, place) = self.appends.remove(which % self.appends.len());
        let result = match outcome {
            Outcome::Stored => {
                self.committed = self.committed.max(place + 1);
                Ok(())
            }
            Outcome::Lost if place >= self.committed => {
                self.log[place].clear();
                Err(AppendError::Unavailable)
            }
            Outcome::Lost | Outcome::Unknown => Err(AppendError::Unavailable),
        };
        self.call(|core, now| core.appended(append, result, now));
    }

    /// The leader of a partition gets a marker, also one of a coordinator that is gone.
    fn mark(&mut self, which: usize, is_heard: bool) {
        if self.markers.is_empty() {
            return;
        }
        let which = which % self.markers.len();
        let (markers, partition) = self.markers[which].clone();
        let Producer { id, epoch } = markers.producer;
        let writer = self.partitions[partition].entry(id).or_insert(Writer {
            epoch: ProducerEpoch::NONE,
            coordinator_epoch: LeaderEpoch(-1),
            open: None,
        });
        if markers.coordinator_epoch >= writer.coordinator_epoch {
            writer.coordinator_epoch = markers.coordinator_epoch;
            // KIP-1228
            let is_next = match markers.version {
                TransactionVersion::V2 => epoch > writer.epoch,
                _ => epoch >= writer.epoch,
            };
            if is_next {
                writer.epoch = epoch;
                if let Some(transaction) = writer.open.take() {
                    let result = *self.results.entry(transaction).or_insert(markers.result);
                    assert_eq!(result, markers.result, "a transaction ends in one way");
                }
            }
        }
        if is_heard {
            self.markers.remove(which);
            if markers.coordinator_epoch.0 == self.coordinator_epoch {
                let index = PartitionIndex(partition as i32);
                let marked = [(TOPIC, index)].into_iter().collect();
                self.call(|core, now| core.marked(markers.id, &marked, now));
            }
        }
    }

    fn crash(&mut self, kept: usize) {
        self.log.truncate(self.committed + kept);
        self.committed = self.log.len();
        self.appends.clear();
        self.wishes.clear();
        let refused = self.core.take().unwrap().unload();
        let refused: BTreeSet<RequestToken> = refused.iter().map(Response::token).collect();
        assert_eq!(refused, std::mem::take(&mut self.unanswered), "everybody is told");
        for token in refused {
            // As if the broker had said NOT_COORDINATOR.
            self.answers.insert(token, Response::Add(token, Err(TransactionError::NotCoordinator)));
        }
        let mut replay = Replay::new();
        for record in self.log.iter().flatten() {
            replay.apply(&record.key, record.value.as_deref()).unwrap();
        }
        self.coordinator_epoch += 1;
        let epoch = LeaderEpoch(self.coordinator_epoch);
        let (core, effects) = replay.finish(config(), epoch, self.now());
        self.core = Some(core);
        self.take(effects);
    }

    /// The producers are gone and everything works: time alone ends whatever is open.
    fn end(&mut self) {
        for _ in 0..4 {
            while !(self.wishes.is_empty() && self.appends.is_empty() && self.markers.is_empty()) {
                self.happen(&Event::Allocated { granted: true });
                self.happen(&Event::Stored { which: 0, outcome: Outcome::Stored });
                self.happen(&Event::Mark { which: 0, is_heard: true });
            }
            self.happen(&Event::Pass { ms: TIMEOUT_MS as u64 });
        }
        assert!(self.unanswered.is_empty(), "everybody has an answer");
        for transaction in self.core.as_ref().unwrap().list(&ListFilter::default(), self.now()) {
            let is_open = matches!(
                transaction.state,
                TransactionState::Ongoing
                    | TransactionState::PrepareCommit
                    | TransactionState::PrepareAbort
            );
            assert!(!is_open, "{transaction:?} is over");
        }
        for writer in self.partitions.iter().flat_map(BTreeMap::values) {
            assert_eq!(writer.open, None, "no partition waits for ever");
        }
        for (transaction, told) in &self.told {
            assert_eq!(
                self.results.get(transaction),
                Some(told),
                "the producer was told the truth"
            );
        }
    }
}

/// The same cases in every run. Failures are shrunk and shown, not saved beside the sources.
fn cases(count: u32) -> ProptestConfig {
    ProptestConfig {
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(1),
        ..ProptestConfig::with_cases(count)
    }
}

proptest! {
    #![proptest_config(cases(1_000))]

    #[test]
    fn no_order_of_events_breaks_a_transaction(
        events in prop::collection::vec(any_event(), 1..250),
    ) {
        let mut world = World::new();
        for event in &events {
            world.happen(event);
        }
        world.end();
    }
}

proptest! {
    #![proptest_config(cases(30))]

    #[test]
    fn a_crash_at_any_point_breaks_no_transaction(
        events in prop::collection::vec(any_event(), 60),
        kept in 0..3usize,
    ) {
        for point in 0..events.len() {
            let mut world = World::new();
            for (at, event) in events.iter().enumerate() {
                world.happen(event);
                if at == point {
                    world.happen(&Event::Crash { kept });
                }
            }
            world.end();
        }
    }
}
