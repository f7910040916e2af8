//! The first groups and transactions of a cluster get no error while its internal topics are being
//! created. Clients would back off for seconds.

use std::time::Duration;

use ringlane_reactor::join_all;
use ringlane_reactor::sim::Options;

use super::{SEEDS, TOPIC, create};
use crate::client::{Client, Failure, Member, TransactionalProducer};
use crate::multi_broker::Brokers;

/// Arrives at some point of the creation, which the client with number 0 begins.
async fn arrive(mut client: Client, number: u64) -> Result<(), Failure> {
    client.reactor().sleep(Duration::from_millis(10 * number)).await;
    let name = format!("first-{number}");
    let member = Member { group: name.clone(), id: String::new(), generation: -1 };
    client.find_coordinator(&name).await?;
    client.commit(&member, TOPIC, 0, 1).await?;
    TransactionalProducer::begin(&mut client, &name, 60_000).await.map(drop)
}

#[test]
fn a_broker_that_is_named_as_the_coordinator_takes_the_request() {
    for (seed, count) in SEEDS.into_iter().flat_map(|seed| [(seed, 1), (seed, 3)]) {
        let mut brokers = Brokers::new(Options::seed(seed), count);
        brokers.set("offsets.topic.num.partitions=6");
        brokers.set("transaction.state.log.num.partitions=6");
        brokers.start();
        create(&mut brokers, 1);
        brokers.wait_in_sync();
        brokers.set_disk_latency(count, Duration::from_millis(30));
        let outcomes = brokers.client(|client| async move {
            let arrivals = (0..20).map(|number| Box::pin(arrive(client.restarted(), number)));
            join_all(arrivals.collect()).await
        });
        assert!(outcomes.iter().all(Result::is_ok), "seed {seed}, {count} brokers: {outcomes:?}");
    }
}
