//! A leader that is cut off asks its followers whether it has a successor. They must say so even if
//! another broker than they themselves leads by now.

use ringlane_wire::ErrorCode;
use ringlane_wire::messages::OffsetForLeaderEpochRequest;
use ringlane_wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};

use super::{TOPIC, create, leader_and_follower};
use crate::client::decode;
use crate::multi_broker::{Brokers, operator};

#[test]
fn a_follower_reports_a_later_leader_epoch() {
    let mut brokers = Brokers::serving(0);
    create(&mut brokers, 3);
    let (leader, follower) = leader_and_follower(&mut brokers);
    let ask = |brokers: &mut Brokers| {
        brokers.client_of(follower, async move |mut client| {
            let asked =
                OffsetForLeaderPartition { partition: 0, current_leader_epoch: 0, leader_epoch: 0 };
            let topics = vec![OffsetForLeaderTopic { topic: TOPIC, partitions: vec![asked] }];
            let request = OffsetForLeaderEpochRequest { topics, replica_id: leader };
            let frame = client.ask(&request).await.expect("a good network");
            decode::<OffsetForLeaderEpochRequest<'_>>(&frame).topics[0].partitions[0].error_code
        })
    };
    assert_eq!(ask(&mut brokers), ErrorCode::NOT_LEADER_OR_FOLLOWER);
    operator::lead_everything(&mut brokers, 6 - leader - follower);
    assert_eq!(ask(&mut brokers), ErrorCode::FENCED_LEADER_EPOCH);
}
