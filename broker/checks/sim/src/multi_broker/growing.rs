//! Runs in which nobody has set a number of replicas, and a topic that has to grow in them: it is
//! created while all brokers but two are cordoned.
//!
//! Invariant: in the end it has three replicas, unless an operator has reassigned it.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_client::Client as Library;
use ringlane_client::balance::Change;
use ringlane_reactor::Rng;

use super::Brokers;
use super::balancing::call;
use super::balancing::draining::cordon;
use super::secured::Security;
use crate::client::{Acks, Client, ProduceSpec, TopicSpec, batch_of};
use crate::faults::Fault;
use crate::workload::{Work, create_topic, pause};

const TOPIC: &str = "growing";
/// The library would retry for longer than a broker is usually down.
const OPERATION_MAX: Duration = Duration::from_secs(2);

/// Returns whether the brokers of a run have their own defaults, as in half of the seeds.
pub(super) fn has_defaults(seed: u64, count: i32) -> bool {
    count >= 3 && Rng::new(seed ^ 0x75_6e73_6574).one_in(2)
}

/// Those runs have the workload, unless its client lacks the permissions or another one moves logs,
/// which a cordon would refuse.
pub(super) fn start(brokers: &mut Brokers, work: &Work, faults: &[Fault]) {
    let (seed, count) = (brokers.simulation.seed(), *brokers.nodes().end());
    let is_possible = Security::of_seed(seed).is_none() && !faults.contains(&Fault::LogMove);
    if has_defaults(seed, count) && is_possible {
        let must_grow = !faults.contains(&Fault::Reassignment);
        let act = move |work, client, rng| run(work, client, rng, count, must_grow);
        work.spawn(brokers, TOPIC.into(), Rng::new(seed ^ 0x6772_6f77), act);
    }
}

async fn run(work: Work, mut client: Client, mut rng: Rng, count: i32, must_grow: bool) {
    let mut library = client.library().await;
    pause(&client, &mut rng, 4_000).await;
    cordon_others(&library, count, "*").await;
    pause(&client, &mut rng, 1_000).await;
    create_topic(&work, &mut client, &TopicSpec { replicas: -1, ..TopicSpec::durable(TOPIC, 2) })
        .await;
    loop {
        // The replicas are compared at the end of the run.
        let batch = batch_of(&[rng.next_u64().to_be_bytes().to_vec()], Codec::None, None);
        let partition = rng.below(2) as i32;
        _ = client.produce(&ProduceSpec { topic: TOPIC, partition, acks: Acks::All, batch }).await;
        // It is repeated, because a cordon that has timed out may still take effect.
        let is_open = cordon_others(&library, count, "").await;
        if !is_open {
            // A call that is cancelled so early never finds out that its connection is dead.
            library = client.library().await;
        }
        pause(&client, &mut rng, 2_000).await;
        let Ok(mut partitions) = client.partitions().await else { continue };
        partitions.retain(|partition| partition.topic == TOPIC);
        let has_grown = partitions.iter().filter(|it| it.replicas.len() == 3).count() == 2;
        if work.is_stopping() && is_open && (has_grown || !must_grow) {
            return;
        }
        if work.is_stopping() {
            // No topic grows onto a broker that is being decommissioned.
            for broker in 1..=count {
                _ = call(&mut client, &Change::CancelDecommission(broker)).await;
            }
        }
    }
}

/// Returns whether all brokers but the first two have taken the value.
async fn cordon_others(library: &Library, count: i32, value: &str) -> bool {
    let mut is_done = true;
    for broker in 3..=count {
        let altered = Box::pin(cordon(library, broker, value));
        is_done &= matches!(library.reactor().timeout(OPERATION_MAX, altered).await, Ok(Ok(())));
    }
    is_done
}
