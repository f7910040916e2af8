//! `ringlane cluster status`.

use std::process::Command;

use serde_json::json;

use crate::support::broker::Broker;
use crate::support::command::{json, run};

#[test]
fn a_broker_alone_is_a_cluster_that_is_well() {
    let broker = Broker::start(&["node.id=7"]);
    run(&broker, &["topic", "create", "t", "--partitions", "3"]);
    let state = json(&broker, &["cluster", "status"]);
    let commit = state["brokers"][0]["commit"].as_str().expect("a commit");
    let printed = Command::new(env!("CARGO_BIN_EXE_ringlane")).arg("--version").output();
    let printed = String::from_utf8(printed.expect("it runs").stdout).expect("text");
    assert_eq!(printed, format!("ringlane {} ({commit})\n", env!("CARGO_PKG_VERSION")));
    let expected = json!([{
        "id": 7, "commit": commit, "address": broker.address, "rack": null, "fenced": false,
        "leaders": 3, "replicas": 3, "out_of_sync": 0, "version": env!("CARGO_PKG_VERSION"),
    }]);
    assert_eq!(state["brokers"], expected);
    assert_eq!(state["quorum"]["active"], 7);
    let expected = json!({
        "count": 3, "without_leader": [], "faulty_leader": [], "below_min_isr": [],
        "out_of_sync": [],
    });
    assert_eq!(state["partitions"], expected);

    let text = run(&broker, &["cluster", "status"]);
    assert!(text.contains(", 3 partitions\n\nBROKER  ADDRESS"), "{text}");
    assert!(text.ends_with("\n\nall replicas are in sync\n"), "{text}");
}
