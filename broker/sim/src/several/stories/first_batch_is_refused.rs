//! A partition appears between two batches of a new producer. The second must not overtake the
//! first.

use ringlane_batch::Codec;
use ringlane_reactor::sim::Options;

use super::{TOPIC, all, insist};
use crate::client::{Acks, ProduceSpec, TopicSpec, batch_of};
use crate::several::Brokers;

#[test]
fn later_batches_wait_for_the_retry_of_the_first() {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    brokers.start();
    brokers.client_of(1, |mut client| async move {
        let (id, epoch) = insist(&mut client, async |client| client.init_producer_id().await).await;
        let [first, second] = [0, 1].map(|sequence: i32| {
            let values = [sequence.to_string().into_bytes()];
            let batch = batch_of(&values, Codec::None, Some((id, epoch, sequence)));
            ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch }
        });
        client.produce(&first).await.expect_err("the topic does not exist");
        client.create_topic(&TopicSpec::durable(TOPIC, 1)).await.expect("created");
        let refusal = client.produce(&second).await.expect_err("out of order");
        assert!(refusal.code().is_some_and(|code| code.is_retriable()));
        client.produce(&first).await.expect("the retry");
        client.produce(&second).await.expect("in order");
    });
    assert_eq!(all(&mut brokers), ["0", "1"]);
}
