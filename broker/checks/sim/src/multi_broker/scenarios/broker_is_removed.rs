//! An operator removes a broker for good: it is stopped and unregistered, and loses its vote.
//! Nobody lists it any more.

use std::time::Duration;

use ringlane_wire::ErrorCode;
use ringlane_wire::messages::{RemoveRaftVoterRequest, UnregisterBrokerRequest};

use super::{SEEDS, describe_quorum, insist};
use crate::client::{Client, check, decode};
use crate::multi_broker::Brokers;

const REMOVED: i32 = 3;
/// The active controller makes sure that it does not live.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(2);

async fn remove(mut client: Client) {
    insist(&mut client, async |client| {
        let request = UnregisterBrokerRequest { broker_id: REMOVED };
        let frame = client.ask(&request).await?;
        match decode::<UnregisterBrokerRequest>(&frame).error_code {
            ErrorCode::BROKER_ID_NOT_REGISTERED => Ok(()),
            code => check(code),
        }
    })
    .await;
    let voters = describe_quorum(&mut client).await.voters;
    let removed = voters.iter().find(|voter| voter.replica_id == REMOVED).expect("it votes");
    insist(&mut client, async |client| {
        let request = RemoveRaftVoterRequest {
            cluster_id: None,
            voter_id: REMOVED,
            voter_directory_id: removed.replica_directory_id,
        };
        let frame = client.ask(&request).await?;
        check(decode::<RemoveRaftVoterRequest<'_>>(&frame).error_code)
    })
    .await;
}

async fn others(mut client: Client) -> usize {
    describe_quorum(&mut client).await.others.len()
}

#[test]
fn a_broker_that_was_removed_is_not_listed() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        brokers.stop([REMOVED]);
        brokers.wait_without(REMOVED);
        brokers.client_of(1, remove);
        brokers.simulation.run_for(FORGOTTEN_AFTER);
        assert_eq!(brokers.client_of(1, others), 0, "seed {seed}");
    }
}
