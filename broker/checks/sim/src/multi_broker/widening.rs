//! A topic that gains partitions under a group without members, in one of three runs.
//!
//! Invariant: while the group has the offset that it committed before, it has the offset 0 in every
//! added partition that a client knows of, however far its coordinator's metadata lags.

use std::time::Duration;

use ringlane_client::Admin;
use ringlane_controller::MetadataLevel;
use ringlane_reactor::Rng;
use ringlane_wire::messages::ApiVersionsRequest;

use super::Brokers;
use super::secured::Security;
use crate::client::{Client, Member, TopicSpec, decode};
use crate::workload::{Work, create_topic, pause};

const NAME: &str = "widening";
const PARTITIONS_MAX: i32 = 4;
/// The library would retry for longer than a broker is usually down.
const OPERATION_MAX: Duration = Duration::from_secs(2);

/// Starts the workload, unless its client would lack the permissions.
pub(super) fn start(brokers: &mut Brokers, work: &Work, replicas: i16) {
    let seed = brokers.simulation.seed();
    let mut rng = Rng::new(seed ^ 0x77_6964_656e);
    if rng.one_in(3) && Security::of_seed(seed).is_none() {
        work.spawn(brokers, NAME.into(), rng, move |work, client, rng| {
            run(work, client, rng, replicas)
        });
    }
}

async fn run(work: Work, mut client: Client, mut rng: Rng, replicas: i16) {
    let admin = Admin::new(&client.library().await);
    create_topic(&work, &mut client, &TopicSpec { replicas, ..TopicSpec::durable(NAME, 1) }).await;
    let member = Member { group: NAME.into(), id: String::new(), generation: -1 };
    while !(finds_latest_level(&mut client).await
        && client.commit(&member, NAME, 0, 7).await.is_ok())
    {
        if work.is_stopping() {
            return;
        }
        pause(&client, &mut rng, 1_000).await;
    }
    let mut count = 1;
    while !work.is_stopping() {
        pause(&client, &mut rng, work.poll_ms(4_000)).await;
        if count < PARTITIONS_MAX {
            work.oracle.widening(NAME, count + 1);
            let added = Box::pin(admin.create_partitions(NAME, count + 1));
            let added = client.reactor().timeout(OPERATION_MAX, added).await;
            count += i32::from(matches!(added, Ok(Ok(()))));
        }
        let partitions = Vec::from_iter(0..count);
        if let Ok(offsets) = client.committed_in(NAME, NAME, partitions).await
            && let [Some(7), added @ ..] = &offsets[..]
        {
            assert!(added.iter().all(|it| *it == Some(0)), "the group would skip: {offsets:?}");
        }
    }
}

/// A new cluster stays at the first metadata level until every node has responded.
async fn finds_latest_level(client: &mut Client) -> bool {
    let request = ApiVersionsRequest {
        client_software_name: "sim",
        client_software_version: "1",
        ..Default::default()
    };
    let Ok(frame) = client.ask(&request).await else { return false };
    let features = decode::<ApiVersionsRequest<'_>>(&frame).finalized_features;
    let level = features.iter().find(|feature| feature.name == MetadataLevel::FEATURE);
    level.is_some_and(|level| level.max_version_level == MetadataLevel::LATEST.0)
}
