//! A broker starts on a slow disk: while it loads groups it says so, and never lists only some.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, DiskFaults, Options};
use ringlane_wire::ErrorCode;

use super::{SEEDS, create};
use crate::client::{Client, Failure, Member};
use crate::cluster::Cluster;

const GROUPS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// Commits an offset for each group, which makes the group.
async fn commit_all(mut client: Client) {
    client.find_coordinator(GROUPS[0]).await.expect("it serves");
    for group in GROUPS {
        let nobody = Member { group: group.to_owned(), id: String::new(), generation: -1 };
        while let Err(failure) = client.commit(&nobody, "orders", 0, 1).await {
            assert_eq!(failure.code(), Some(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS), "{failure}");
            client.back_off().await;
        }
    }
}

/// Lists the groups, as soon as they are loaded.
async fn list(mut client: Client) -> Vec<String> {
    loop {
        match client.groups().await {
            Ok(groups) => return groups,
            Err(Failure::Code(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)) => {}
            Err(failure) => panic!("{failure}"),
        }
        client.back_off().await;
    }
}

#[test]
fn a_list_of_groups_is_whole_or_refused() {
    for seed in SEEDS {
        let mut cluster = Cluster::new(Options::seed(seed), 2, &[]);
        cluster.start();
        create(&mut cluster, "orders");
        cluster.client(commit_all);
        let latency_max = Duration::from_secs(1);
        let slow = DiskFaults { latency_max, ..DiskFaults::default() };
        cluster.simulation.set_disk_faults(cluster.broker, slow);
        cluster.restart(CrashKind::Power);
        let mut groups = cluster.client(list);
        groups.sort();
        assert_eq!(groups, GROUPS, "seed {seed}");
    }
}
