//! A consumer takes over while a commit waits for a slow disk: it is told to ask again until the
//! commit is stored, and then goes on where the other stopped (KIP-447).

use std::time::Duration;

use ringlane_reactor::sim::{DiskFaults, Options};
use ringlane_wire::ErrorCode;

use super::{SEEDS, create};
use crate::client::{Client, Failure, Member};
use crate::cluster::{BROKER, Cluster};

const GROUP: &str = "late";

/// Commits `offset` as a consumer that assigns partitions to itself, until it is stored.
async fn commit(mut client: Client, offset: i64) {
    let nobody = Member { group: GROUP.to_owned(), id: String::new(), generation: -1 };
    client.find_coordinator(GROUP).await.expect("it serves");
    while let Err(failure) = client.commit(&nobody, "orders", 0, offset).await {
        assert_eq!(failure.code(), Some(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS), "{failure}");
        client.back_off().await;
    }
}

/// Asks for the offset until it is stable: how often it was not, and the offset.
async fn take_over(mut client: Client) -> (usize, Option<i64>) {
    let mut unstable_count = 0;
    loop {
        match client.committed(GROUP, "orders", 0).await {
            Ok(offset) => return (unstable_count, offset),
            Err(Failure::Code(ErrorCode::UNSTABLE_OFFSET_COMMIT)) => unstable_count += 1,
            Err(failure) => panic!("{failure}"),
        }
        client.back_off().await;
    }
}

#[test]
fn who_takes_over_reads_nothing_twice() {
    for seed in SEEDS {
        let mut cluster = Cluster::new(Options::seed(seed), 2, &[]);
        cluster.start();
        create(&mut cluster, "orders");
        cluster.client(|client| commit(client, 1));
        assert_eq!(cluster.client(take_over), (0, Some(1)), "seed {seed}");

        let latency_max = Duration::from_secs(30);
        let slow = DiskFaults { latency_max, ..DiskFaults::default() };
        cluster.simulation.set_disk_faults(cluster.broker, slow);
        let host = cluster.client_host();
        cluster.spawn(host, |reactor| commit(Client::new(&reactor, BROKER), 2));
        // The commit is with the broker by then, and the disk has not written it.
        cluster.simulation.run_for(Duration::from_millis(100));
        let (unstable_count, offset) = cluster.client(take_over);
        assert_eq!(offset, Some(2), "seed {seed}");
        assert!(unstable_count > 0, "seed {seed}: the disk was slow");
    }
}
