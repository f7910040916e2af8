//! A coordinator confirms its leadership with its followers. In a healthy cluster, no broker of
//! this release or of an earlier one counts an error for that.

use std::time::Duration;

use ringlane_acl::Operation::{All, Describe};
use ringlane_acl::Permission::{Allow, Deny};
use ringlane_reactor::sim::Options;
use ringlane_wire::messages::create_acls::AclCreation;

use super::{TOPIC, create, insist, sum_of_metric};
use crate::client::{Client, Dialect, TransactionalProducer};
use crate::multi_broker::Brokers;
use crate::multi_broker::guarded::{self, acl};

const ID: &str = "billing";
const ERRORS: &str = "ringlane_request_errors_total";
/// Release 0.5.0 counts the response to each of these as an error.
const EPOCH_REQUESTS: &str = "ringlane_request_duration_seconds_count{api=\"OffsetForLeaderEpoch\"";

/// Commits transactions whose batches are verified with the coordinator. Returns by how much
/// [`ERRORS`] and [`EPOCH_REQUESTS`] grow after the first few.
fn growth(acls: Vec<AclCreation<'static>>) -> [u64; 2] {
    let mut brokers = Brokers::new(Options::seed(1), 3);
    brokers.set("ringlane.metrics.listener=0.0.0.0:9404");
    guarded::enable(&mut brokers);
    brokers.start();
    create(&mut brokers, 3);
    brokers.client(async move |mut client| guarded::create(&mut client, &acls).await.unwrap());
    let [before, after] = [(); 2].map(|()| {
        brokers.client(async |mut client| {
            let begin =
                async |client: &mut Client| TransactionalProducer::begin(client, ID, 60_000).await;
            let identity = insist(&mut client, begin).await;
            let reactor = client.reactor().clone();
            let mut producer = TransactionalProducer::new(client, ID, Dialect::Old, identity);
            for _ in 0..3 {
                // The markers of the last transaction are written meanwhile.
                reactor.sleep(Duration::from_secs(1)).await;
                producer.add_partition(TOPIC, 0).await.unwrap();
                let batch = producer.batch(TOPIC, 0, &[b"paid".to_vec()]);
                producer.produce(TOPIC, 0, &[batch]).await.unwrap()[0].unwrap();
                producer.end(true).await.unwrap();
            }
            reactor.sleep(Duration::from_secs(1)).await;
        });
        [ERRORS, EPOCH_REQUESTS].map(|prefix| sum_of_metric(&mut brokers, prefix))
    });
    [after[0] - before[0], after[1] - before[1]]
}

#[test]
fn transactions_cause_no_error_response() {
    assert_eq!(growth(Vec::new()), [0, 0]);
}

#[test]
fn nodes_that_may_not_describe_topics_confirm_their_leader_and_count_no_errors() {
    let denial = AclCreation { host: "10.0.0.0/24", ..acl(Deny, Describe, "*") };
    let [errors, epoch_requests] = growth(vec![acl(Allow, All, "*"), denial]);
    assert!(errors == 0 && epoch_requests > 0, "{errors} errors, {epoch_requests} requests");
}
