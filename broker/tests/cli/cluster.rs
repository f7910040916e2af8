//! `ringlane cluster status`.

use serde_json::json;

use crate::support::broker::Broker;
use crate::support::command::{json, run};

#[test]
fn a_broker_alone_is_a_cluster_that_is_well() {
    let broker = Broker::start(&["node.id=7"]);
    run(&broker, &["topic", "create", "t", "--partitions", "3"]);
    let state = json(&broker, &["cluster", "status"]);
    let expected = json!([{
        "id": 7, "address": broker.address, "rack": null, "fenced": false,
        "leaders": 3, "replicas": 3, "out_of_sync": 0, "version": env!("CARGO_PKG_VERSION"),
    }]);
    assert_eq!(state["brokers"], expected);
    assert_eq!(state["quorum"]["active"], 7);
    let expected =
        json!({ "count": 3, "without_leader": [], "below_min_isr": [], "out_of_sync": [] });
    assert_eq!(state["partitions"], expected);

    let text = run(&broker, &["cluster", "status"]);
    assert!(text.contains(", 3 partitions\n\nBROKER  ADDRESS"), "{text}");
    assert!(text.ends_with("\n\nall replicas are in sync\n"), "{text}");
}
