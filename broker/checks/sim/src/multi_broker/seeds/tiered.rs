//! Tiered storage in a quarter of the seeds. Some topics of the other workloads then keep almost
//! nothing on disk, so their invariants check remote reads and replicas that copied only the tail.

use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::Rng;

use crate::client::Client;
use crate::multi_broker::Brokers;
use crate::multi_broker::object_store::ObjectStore;
use crate::workload::Work;

const SALT: u64 = 0x7469_6572_6564;

pub(super) fn is_on(brokers: &Brokers) -> bool {
    is_drawn(brokers.simulation.seed())
}

pub(super) fn is_drawn(seed: u64) -> bool {
    Rng::new(seed ^ SALT).one_in(4)
}

/// Starts the store, and harms it until the clients stop.
pub(super) fn start(brokers: &mut Brokers, work: &Work) {
    let mut rng = Rng::new(!brokers.simulation.seed() ^ SALT);
    let store = Rc::<ObjectStore>::default();
    store.attach(brokers);
    brokers.set("ringlane.remote.sweep.interval.ms=20000");
    brokers.set(&format!("log.local.retention.bytes={}", rng.below(3) * 500));
    brokers.set(&format!("ringlane.remote.cache.bytes={}", rng.below(3) << 19));
    work.spawn(brokers, "store-faults".into(), rng, move |work, client, rng| {
        harm(store.clone(), work, client, rng)
    });
}

async fn harm(store: Rc<ObjectStore>, work: Work, client: Client, mut rng: Rng) {
    while !work.is_stopping() {
        store.is_down.set(rng.one_in(8));
        store.fault_one_in.set([0, 0, 40, 10, 3][rng.below(5) as usize]);
        client.reactor().sleep(Duration::from_millis(rng.below(4_000))).await;
    }
    store.is_down.set(false);
    store.fault_one_in.set(0);
}
