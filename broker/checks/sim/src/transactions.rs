//! Transactions in a run of one broker or several. Clerks work off orders, the numbers from 0 on:
//! each transaction writes receipts for the next few, and commits how far it has come. So whatever
//! happens to brokers and clerks, there must be one receipt for each order in the end.
//!
//! Order of reading: [`Shop`] starts the clients of a run, a `clerk` writes, a `reader` reads;
//! `facts` are what they were told, `audit` reads what is there. The other files compare the two,
//! one invariant each.

mod aborted_is_not_read;
mod audit;
mod clerk;
mod committed_is_read;
mod facts;
mod fenced_never_writes;
mod offsets_commit_with_records;
mod reader;
#[cfg(test)]
mod scenarios;
#[cfg(test)]
mod tests;
mod transactions_end;

use std::cell::RefCell;
use std::rc::Rc;

use ringlane_reactor::Rng;

use crate::client::{Client, Dialect, Failure, TopicSpec};
use crate::cluster::World;
use crate::invariants::Violation;
use crate::workload::Work;
use audit::Found;
use clerk::Clerk;
use facts::{Facts, Outcome};

/// The most clerks of a run.
const CLERKS_MAX: u64 = 3;
/// Transactional ids of a run. Clerks that share one fence each other.
const IDS: u64 = 2;
/// How long a transaction may stay open.
const TIMEOUTS_MS: [i32; 3] = [1_000, 3_000, 8_000];

/// Longer than any clock jumps.
const TIMEOUT_MS_MAX: i32 = 2_000_000_000;

/// What the clerks of one run share.
#[derive(Clone)]
pub struct Shop {
    /// Where the receipts are.
    topic: Rc<TopicSpec>,
    /// What everyone was told.
    facts: Rc<RefCell<Facts>>,
}

impl Shop {
    /// A shop without clerks, whose topic nobody has created.
    pub fn new(partitions: i32, replicas: i16) -> Self {
        let name = "receipts".to_owned();
        let topic = TopicSpec { name, partitions, replicas, durable: true };
        Self { topic: Rc::new(topic), facts: Rc::default() }
    }

    /// Where the receipts are.
    pub fn topic(&self) -> &TopicSpec {
        &self.topic
    }

    /// Starts clerks and a reader, each on a host of its own. A third of the runs have none.
    pub fn open(world: &mut impl World, work: &Work, replicas: i16, seed: u64) -> Option<Self> {
        // Of its own: what the seed means for the rest does not depend on this.
        let mut rng = Rng::new(seed ^ 0x0073_686f_7000);
        if rng.one_in(3) {
            return None;
        }
        let shop = Self::new(1 + rng.below(3) as i32, replicas);
        let own = shop.clone();
        work.spawn(world, "reader".into(), Rng::new(rng.next_u64()), move |work, client, rng| {
            reader::read(own.clone(), work, client, rng)
        });
        for number in 0..1 + rng.below(CLERKS_MAX) {
            let clerk = Clerk {
                shop: shop.clone(),
                transactional_id: format!("till-{}", rng.below(IDS)),
                dialect: if rng.one_in(3) { Dialect::Old } else { Dialect::New },
                timeout_ms: TIMEOUTS_MS[rng.below(TIMEOUTS_MS.len() as u64) as usize],
            };
            let own = Rng::new(rng.next_u64());
            work.spawn(world, format!("clerk-{number}"), own, move |work, client, rng| {
                clerk.clone().serve(work, client, rng)
            });
        }
        Some(shop)
    }

    /// How many transactions were begun, and how many of them are known to be committed.
    pub fn transactions(&self) -> (usize, usize) {
        let transactions = &self.facts.borrow().transactions;
        let committed = transactions.iter().filter(|one| one.outcome == Outcome::Committed);
        (transactions.len(), committed.count())
    }

    /// Compares what everyone was told with what is there, once nobody writes any more.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub async fn audit(&self, client: &mut Client) -> Result<(), Violation> {
        let facts = self.facts.borrow().clone();
        let found = audit::look(client, self, &facts).await;
        check(&facts, &found)
    }

    /// How many orders `transactional_id` has worked off: the offset that its group has committed.
    async fn position(&self, client: &mut Client, id: &str) -> Result<i64, Failure> {
        client.find_coordinator(id).await?;
        Ok(client.committed(id, &self.topic.name, 0).await?.unwrap_or(0))
    }

    /// Works off one more order with every transactional id. Nothing must keep them from it.
    ///
    /// # Panics
    /// When something does.
    pub async fn serve_everyone(&self, client: Client) {
        let ids = self.facts.borrow().transactional_ids();
        for id in ids {
            self.serve(client.restarted(), &id, Dialect::New, 1).await;
        }
    }

    /// Commits some transactions, through whatever happens to brokers.
    ///
    /// # Panics
    /// When one is refused. That takes another instance, or a long pause.
    pub async fn serve(&self, client: Client, id: &str, dialect: Dialect, transactions: u32) {
        let (shop, transactional_id) = (self.clone(), id.to_owned());
        let clerk = Clerk { shop, transactional_id, dialect, timeout_ms: TIMEOUT_MS_MAX };
        clerk.serve_undisturbed(client, transactions).await;
    }
}

/// Every invariant of transactions.
fn check(facts: &Facts, found: &Found) -> Result<(), Violation> {
    transactions_end::check(found)?;
    fenced_never_writes::check(facts, found)?;
    aborted_is_not_read::check(facts, found)?;
    committed_is_read::check(facts, found)?;
    offsets_commit_with_records::check(facts, found)
}
