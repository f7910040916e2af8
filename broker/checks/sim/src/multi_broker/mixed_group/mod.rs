//! A workload whose members keep joining and leaving one group, each time with the classic or the
//! consumer protocol. So the group is upgraded and downgraded among the run's faults. No partition
//! may have two owners, and the workload ends only when the group has converged.

mod member;
mod ownership;

use std::cell::RefCell;
use std::rc::Rc;

use ringlane_reactor::Rng;
use ringlane_wire::ErrorCode;

use super::Brokers;
use crate::client::{Client, Failure, TopicSpec};
use crate::oracle::TopicState;
use crate::workload::{Work, passes, pause};
use member::Consumer;
use ownership::Ownership;

const GROUP: &str = "mixed";
const TOPIC: &str = "assigned";
const PARTITION_COUNT: i32 = 4;
const MEMBER_COUNT: usize = 3;
const SESSION_TIMEOUT_MS: i32 = 6_000;

/// Returns the workload's generator, for a quarter of the seeds.
pub(super) fn of_seed(seed: u64) -> Option<Rng> {
    let mut rng = Rng::new(seed ^ 0x6d69_7865_6400);
    rng.one_in(4).then_some(rng)
}

pub(super) fn start(brokers: &mut Brokers, work: &Work, replicas: i16) {
    let Some(mut rng) = of_seed(brokers.simulation.seed()) else { return };
    brokers.set(&format!("group.consumer.min.session.timeout.ms={SESSION_TIMEOUT_MS}"));
    brokers.set(&format!("group.consumer.session.timeout.ms={SESSION_TIMEOUT_MS}"));
    brokers.set(&format!("group.consumer.assignment.interval.ms={}", 200 * rng.below(2)));
    if rng.one_in(4) {
        brokers.set("group.consumer.migration.policy=upgrade");
    }
    let ownership = Rc::new(RefCell::new(Ownership::default()));
    for number in 0..MEMBER_COUNT {
        let (ownership, rng) = (ownership.clone(), Rng::new(rng.next_u64()));
        work.spawn(brokers, format!("mixed-group-{number}"), rng, move |work, client, rng| {
            Process { work, client, rng, number, ownership: ownership.clone() }.run(replicas)
        });
    }
}

/// One application, which is a new member after each restart.
struct Process {
    work: Work,
    client: Client,
    rng: Rng,
    number: usize,
    ownership: Rc<RefCell<Ownership>>,
}

impl Process {
    async fn run(mut self, replicas: i16) {
        if self.number == 0 {
            self.create_topic(replicas).await;
        }
        while !self.has_converged() {
            let mut consumer = Consumer::draw(self.number, &mut self.rng);
            self.consume(&mut consumer).await;
            self.ownership.borrow_mut().set(self.number, &[]);
            if !self.rng.one_in(16) {
                _ = consumer.leave(&mut self.client).await;
            }
            self.client.back_off().await;
        }
    }

    fn has_converged(&self) -> bool {
        self.ownership.borrow().has_converged()
    }

    async fn create_topic(&mut self, replicas: i16) {
        let spec = TopicSpec { replicas, ..TopicSpec::durable(TOPIC, PARTITION_COUNT) };
        self.work.oracle.creating(TOPIC, spec.partitions, spec.durable);
        super::guarded::create_topic(&mut self.client, &spec).await;
        self.work.oracle.topic_is(TOPIC, TopicState::Created);
    }

    /// Takes part until the member restarts, or must drop its partitions.
    async fn consume(&mut self, consumer: &mut Consumer) {
        while !self.has_converged() && (self.work.is_stopping() || !self.rng.one_in(8)) {
            match self.step(consumer).await {
                Ok(()) => pause(&self.client, &mut self.rng, 400).await,
                Err(failure) if ends_membership(consumer, &failure) => return,
                Err(_) => self.client.back_off().await,
            }
        }
    }

    async fn step(&mut self, consumer: &mut Consumer) -> Result<(), Failure> {
        let polled = consumer.poll(&mut self.client).await;
        let now = self.ownership.borrow_mut().set(self.number, &consumer.owned);
        polled?;
        let Some(partition) = consumer.owned.first() else { return Ok(()) };
        let is_final = self.work.is_stopping();
        self.client.commit(&consumer.member, TOPIC, *partition, now as i64).await?;
        self.ownership.borrow_mut().confirm(self.number, now, is_final);
        Ok(())
    }
}

/// A request that may still arrive would speak for the member: a late join, or a late report of
/// its partitions. The application then continues under a new member id.
fn ends_membership(consumer: &Consumer, failure: &Failure) -> bool {
    match failure {
        Failure::Io(error) => consumer.is_joining || error.kind() == std::io::ErrorKind::TimedOut,
        Failure::Code(
            ErrorCode::UNKNOWN_MEMBER_ID
            | ErrorCode::FENCED_MEMBER_EPOCH
            | ErrorCode::FENCED_INSTANCE_ID
            | ErrorCode::ILLEGAL_GENERATION
            | ErrorCode::GROUP_ID_NOT_FOUND,
        ) => true,
        Failure::Code(
            ErrorCode::REBALANCE_IN_PROGRESS
            | ErrorCode::STALE_MEMBER_EPOCH
            | ErrorCode::UNRELEASED_INSTANCE_ID
            // A new cluster enables the protocol once all of its nodes respond.
            | ErrorCode::UNSUPPORTED_VERSION
            // With many abandoned members, an upgrade exceeds the tiny segments of some runs.
            | ErrorCode::UNKNOWN_SERVER_ERROR,
        ) => false,
        Failure::Code(code) => {
            assert!(passes(*code), "mixed group: {code}");
            false
        }
    }
}
