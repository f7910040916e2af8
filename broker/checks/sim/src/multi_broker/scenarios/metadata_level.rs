//! A new cluster starts at the latest metadata level. A held level rises when an operator asks for
//! it, or when the last node stops holding it.

use std::time::Duration;

use ringlane_controller::MetadataLevel;
use ringlane_reactor::sim::Options;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::update_features::FeatureUpdateKey;
use ringlane_wire::messages::{ApiVersionsRequest, UpdateFeaturesRequest};

use super::SEEDS;
use crate::client::decode;
use crate::multi_broker::Brokers;

const METADATA: &str = MetadataLevel::FEATURE;
const TRANSACTIONS: &str = "transaction.version";
const UPGRADE: i8 = 1;
const DOWNGRADE: i8 = 2;

fn level(brokers: &mut Brokers, feature: &'static str) -> i16 {
    brokers.client_of(1, move |mut client| async move {
        let request = ApiVersionsRequest {
            client_software_name: "sim",
            client_software_version: "1",
            ..Default::default()
        };
        let frame = client.ask(&request).await.expect("a good network");
        let all = decode::<ApiVersionsRequest<'_>>(&frame).finalized_features;
        all.iter().find(|one| one.name == feature).map_or(0, |one| one.max_version_level)
    })
}

fn update(brokers: &mut Brokers, feature: &'static str, level: i16, upgrade_type: i8) -> ErrorCode {
    brokers.client_of(1, move |mut client| async move {
        let update = FeatureUpdateKey {
            feature,
            max_version_level: level,
            upgrade_type,
            ..Default::default()
        };
        let request = UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() };
        let frame = client.ask(&request).await.expect("a good network");
        decode::<UpdateFeaturesRequest<'_>>(&frame).error_code
    })
}

fn held(seed: u64) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(seed), 3);
    brokers.set("ringlane.metadata.auto.upgrade=false");
    brokers.start();
    brokers
}

#[test]
fn a_new_cluster_has_the_latest_level_and_stores_level_0_of_a_feature() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        assert_eq!(level(&mut brokers, METADATA), MetadataLevel::LATEST.0, "seed {seed}");
        brokers.stop([3]);
        assert_eq!(update(&mut brokers, TRANSACTIONS, 0, DOWNGRADE), ErrorCode::NONE);
        assert_eq!(level(&mut brokers, TRANSACTIONS), 0, "seed {seed}");
    }
}

#[test]
fn an_operator_raises_a_held_level_only_while_all_nodes_respond() {
    const REFUSED: ErrorCode = ErrorCode::INVALID_UPDATE_VERSION;
    let mut brokers = held(0);
    brokers.stop([3]);
    assert_eq!(update(&mut brokers, METADATA, 11, UPGRADE), REFUSED);
    brokers.start();
    assert_eq!(update(&mut brokers, METADATA, 11, UPGRADE), ErrorCode::NONE);
    assert_eq!(update(&mut brokers, METADATA, 10, DOWNGRADE), REFUSED);
    assert_eq!(level(&mut brokers, METADATA), 11);
}

#[test]
fn the_level_rises_when_the_last_node_allows_it() {
    let mut brokers = held(1);
    brokers.set("ringlane.metadata.auto.upgrade=true");
    for node in brokers.nodes() {
        assert_eq!(level(&mut brokers, METADATA), MetadataLevel::OLDEST.0);
        brokers.stop([node]);
        brokers.start();
        brokers.simulation.run_for(Duration::from_secs(3));
    }
    assert_eq!(level(&mut brokers, METADATA), MetadataLevel::LATEST.0);
}
