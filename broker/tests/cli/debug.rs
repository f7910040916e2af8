//! `ringlane debug bundle`.

use serde_json::Value;

use crate::support::broker::{Broker, Directory};
use crate::support::command::{run, run_with};

#[test]
fn a_bundle_has_the_state_and_neither_secrets_nor_records() {
    let broker = Broker::start(&["ssl.keystore.password=swordfish", "num.io.threads=8"]);
    run(&broker, &["quota", "set", "--user", "shop", "producer_byte_rate=7654321"]);
    run(&broker, &["topic", "create", "t", "--partitions", "1", "--config", "retention.ms=77777"]);
    run_with(&broker, &["produce", "t"], b"swordfish\n");
    run(&broker, &["group", "reset", "g", "--topic", "t", "--to", "earliest"]);
    let directory = Directory::new();
    let out = directory.path("bundle.json").display().to_string();
    run(&broker, &["debug", "bundle", "--out", &out, "--metrics", "127.0.0.1:1"]);
    let text = std::fs::read_to_string(out).expect("the bundle");
    assert!(!text.contains("swordfish") && text.contains("log.retention.ms"), "{text}");
    let bundle: Value = serde_json::from_str(&text).expect("JSON");
    assert_eq!(bundle["status"]["healthy"], true);
    assert_eq!(bundle["topics"]["t"]["settings"]["retention.ms"], "77777");
    assert_eq!(bundle["groups"][0]["partitions"][0]["lag"], 1);
    assert_eq!(bundle["quotas"][0]["value"], 7_654_321);
    assert_eq!((&bundle["transactions"], bundle.get("acls")), (&Value::Array(Vec::new()), None));
    let process = &bundle["brokers"]["1"]["process"];
    assert!(process["host"]["cpus"].as_u64() > Some(0), "{process}");
    let warnings = process["warnings"].to_string();
    assert!(warnings.contains("num.io.threads") && !warnings.contains("INFO"), "{warnings}");
    let piped: Value =
        serde_json::from_str(&run(&broker, &["debug", "bundle", "--out", "-"])).unwrap();
    assert_eq!((&piped["topics"], piped.get("metrics")), (&bundle["topics"], None));
    assert!(bundle["metrics"]["0"]["page"]["error"].is_string(), "{}", bundle["metrics"]);
}
