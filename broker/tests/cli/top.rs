//! `ringlane top`, and the metrics by topic and client.

use super::transactions::metrics;
use crate::support::broker::{Broker, Directory};
use crate::support::command::{command, end, json, run, run_with};

#[test]
fn the_metrics_count_each_record_once_for_its_topic_and_its_client() {
    let broker = Broker::start(&["ringlane.metrics.listener=127.0.0.1:0"]);
    let directory = Directory::new();
    let file = directory.path("client.properties").display().to_string();
    std::fs::write(&file, "client.id=an \"odd\" name\n").expect("a file");
    run(&broker, &["topic", "create", "t", "--partitions", "4"]);
    for expected in [3, 6] {
        run_with(&broker, &["produce", "t", "--command-config", &file], b"a\nb\nc\n");
        let page = metrics(&broker);
        let client = r#"{user="User:ANONYMOUS",client_id="an \"odd\" name"}"#;
        for series in [
            r#"topic_produced_records_total{topic="t"}"#.to_owned(),
            format!("client_produced_records_total{client}"),
        ] {
            assert!(page.contains(&format!("\nringlane_{series} {expected}\n")), "{page}");
        }
    }
    run(&broker, &["consume", "t", "--until-end"]);
    let page = metrics(&broker);
    let value = |name: &str| {
        let start = format!("ringlane_topic_{name}_bytes_total{{topic=\"t\"}} ");
        page.lines().find_map(|line| line.strip_prefix(&start)).expect("a series")
    };
    assert_eq!(value("fetched"), value("produced"));
    run(&broker, &["topic", "delete", "t"]);
    assert!(!metrics(&broker).contains("ringlane_topic_produced_bytes_total{topic=\"t\"}"));
}

#[test]
fn without_a_terminal_top_prints_one_report() {
    let broker = Broker::start(&[]);
    let report = json(&broker, &["top"]);
    assert!(report["brokers"][0]["seconds"].as_f64() > Some(0.0), "{report}");
    assert!(report["cores"][0]["cpu"].is_f64() && report["findings"].is_array(), "{report}");
    let status = json(&broker, &["cluster", "status"]);
    assert_eq!(status["brokers"][0]["version"], env!("CARGO_PKG_VERSION"));
    let ended = end(command(&broker, &["top", "--topic", "absent"]), b"");
    assert!(ended.code == Some(1) && ended.stderr.contains("absent"), "{}", ended.stderr);
}
