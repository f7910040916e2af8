//! Any broker says how far each controller is, though only the active one knows.

use ringlane_reactor::sim::Options;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::DescribeClusterRequest;

use super::{SEEDS, describe_quorum};
use crate::client::decode;
use crate::multi_broker::Brokers;

#[test]
fn any_broker_says_how_far_the_controllers_are() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        for node in brokers.nodes() {
            let describe = async |mut client| describe_quorum(&mut client).await;
            let voters = brokers.client_of(node, describe).voters;
            assert_eq!(voters.len(), 3, "seed {seed}");
            let are_known = voters.iter().all(|voter| {
                voter.log_end_offset > 0
                    && voter.last_caught_up_timestamp > 0
                    && voter.last_fetch_timestamp >= voter.last_caught_up_timestamp
            });
            assert!(are_known, "seed {seed}, broker {node}: {voters:?}");
        }
    }
}

#[test]
fn a_broker_that_is_asked_for_the_controllers_says_that_it_is_none() {
    let mut brokers = Brokers::new(Options::seed(1), 6);
    brokers.start();
    for node in [1, 6] {
        let error_code = brokers.client_of(node, async |mut client| {
            let request = DescribeClusterRequest { endpoint_type: 2, ..Default::default() };
            let frame = client.ask(&request).await.expect("a good network");
            decode::<DescribeClusterRequest>(&frame).error_code
        });
        assert_eq!(error_code, ErrorCode::MISMATCHED_ENDPOINT_TYPE, "node {node}");
    }
}
