//! Keeps the record of the topics that `ringlane apply` manages, and asks for the cluster's health.
//!
//! Invariant: an application's topic is never listed as managed. In the end, the list has exactly
//! the topics that were adopted, and neither released nor deleted.

use std::collections::BTreeSet;

use ringlane_client::health::DescribeFaults;
use ringlane_client::managed::{AlterManaged, ListManaged};
use ringlane_reactor::Rng;

use super::Brokers;
use super::balancing::call;
use super::secured::Security;
use crate::client::{Client, TopicSpec};
use crate::workload::{Work, create_topic, delete_topic, pause};

const KEPT: &str = "declared-kept";
const RELEASED: &str = "declared-released";
const DELETED: &str = "declared-deleted";
const FOREIGN: &str = "declared-by-nobody";

/// One seed in eight has the workload, unless its clients lack the permissions.
pub(super) fn start(brokers: &mut Brokers, work: &Work, replicas: i16) {
    let seed = brokers.simulation.seed();
    let mut rng = Rng::new(seed ^ 0x6170_706c_7900_0000);
    if rng.one_in(8) && Security::of_seed(seed).is_none() {
        let act = move |work, client, rng| run(work, client, rng, replicas);
        work.spawn(brokers, "managed".into(), rng, act);
    }
}

async fn run(work: Work, mut client: Client, mut rng: Rng, replicas: i16) {
    for name in [KEPT, RELEASED, DELETED, FOREIGN] {
        let spec = TopicSpec { replicas, ..TopicSpec::durable(name, 1) };
        create_topic(&work, &mut client, &spec).await;
    }
    pause(&client, &mut rng, 5_000).await;
    let mut expected = BTreeSet::from([KEPT, RELEASED].map(String::from));
    let mut adoption = AlterManaged::default();
    adoption.adopt.topics.extend([KEPT, RELEASED, DELETED].map(String::from));
    // An attempt that has failed may still take effect, after the release.
    if alter(&mut client, &adoption).await == 1 {
        pause(&client, &mut rng, 5_000).await;
        let mut release = AlterManaged::default();
        release.release.topics.extend(expected.take(RELEASED));
        alter(&mut client, &release).await;
    }
    delete_topic(&work, &mut client, DELETED).await;
    loop {
        pause(&client, &mut rng, 3_000).await;
        _ = call(&mut client, &DescribeFaults::default()).await;
        let Ok(listed) = call(&mut client, &ListManaged::default()).await else { continue };
        assert!(!listed.topics.contains(FOREIGN), "managed: {FOREIGN} could be pruned");
        if work.is_stopping() && listed.topics == expected {
            return;
        }
    }
}

/// Returns how many attempts it took.
async fn alter(client: &mut Client, change: &AlterManaged) -> usize {
    let mut attempts = 1;
    while call(client, change).await.is_err() {
        attempts += 1;
        client.back_off().await;
    }
    attempts
}
