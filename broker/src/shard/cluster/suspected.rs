//! Other brokers that may have failed (`crate::peers`).

use std::cell::RefCell;
use std::time::Duration;

use ringlane_controller::BrokerId;
use ringlane_reactor::Instant;
use ringlane_sorted::SortedMap;

use crate::shard::Shard;

/// How long clients wait for the successors of a broker whose connection broke.
const ELECTION_MAX: Duration = Duration::from_millis(300);

/// After this time without an election, clients no longer wait for one.
const EXPECTED_MAX: Duration = Duration::from_secs(5);

/// Brokers whose connection broke: they may have failed, and their successors are not elected yet.
#[derive(Default)]
pub(crate) struct Suspected(RefCell<SortedMap<BrokerId, Instant>>);

impl Suspected {
    /// Returns whether that broker may have failed.
    pub(crate) fn contains(&self, broker: BrokerId) -> bool {
        self.0.borrow().contains_key(&broker)
    }

    /// Notes since when the connection to that broker is broken, or that it works.
    pub(crate) fn note(&self, broker: BrokerId, since: Option<Instant>) {
        let mut suspected = self.0.borrow_mut();
        match since {
            Some(since) => suspected.insert(broker, since),
            None => suspected.remove(&broker),
        };
    }

    /// Waits until the cluster has decided what becomes of the partitions that such brokers lead,
    /// but not for long. A client that is told of a dead leader would not ask again for a while.
    pub(crate) async fn wait_for_elections(&self, shard: &Shard) {
        let decided = async {
            loop {
                let changed = shard.image.changed();
                let image = shard.image.current();
                let is_expected = |(broker, since): (&BrokerId, &Instant)| {
                    image.is_live(*broker) && shard.reactor.now() < *since + EXPECTED_MAX
                };
                if !self.0.borrow().iter().any(is_expected) {
                    return;
                }
                changed.await;
            }
        };
        if !self.0.borrow().is_empty() {
            // Whatever came of it.
            let _ = shard.reactor.timeout(ELECTION_MAX, decided).await;
        }
    }
}
