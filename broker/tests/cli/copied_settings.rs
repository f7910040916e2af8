//! MirrorMaker 2 finds only settings that Kafka accepts, and Ringlane's tools find all.

use rdkafka::admin::{AdminOptions, ConfigSource, ResourceSpecifier};

use crate::support::broker::Broker;
use crate::support::clients::{admin, block_on};
use crate::support::command::{run, run_with};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Returns the settings that MirrorMaker sets on a topic's copy, at its creation and later.
fn copied(broker: &Broker, topic: &str) -> Vec<String> {
    let (admin, options) = (admin(&broker.address), AdminOptions::new());
    let resources = [ResourceSpecifier::Topic(topic)];
    let described = admin.describe_configs(&resources, &options);
    let described = block_on(described).expect("a response").remove(0).expect("the topic");
    let copied = described.entries.into_iter().filter(|entry| {
        let is_inherited =
            matches!(entry.source, ConfigSource::Default | ConfigSource::StaticBroker);
        !is_inherited && !entry.is_read_only && !entry.is_sensitive
    });
    let mut names = Vec::from_iter(copied.map(|entry| entry.name));
    names.sort();
    names
}

#[test]
fn what_kafka_refuses_is_read_only_for_mirrormaker_and_not_for_export_and_apply() {
    let broker = Broker::start(&[]);
    let refused = [
        "ringlane.durable=false",
        "ringlane.commit=isr",
        "confluent.value.schema.validation=true",
        "message.format.version=2.8-IV1",
        "message.downconversion.enable=false",
        "segment.bytes=1048575",
    ];
    let options = refused.join(" --config ");
    run(&broker, &words(&format!("topic create t --config retention.ms=5 --config {options}")));
    run(&broker, &words("topic create plain --config segment.bytes=1048576"));
    run(&broker, &words("broker config --set ringlane.commit=quorum"));
    assert_eq!(copied(&broker, "t"), ["retention.ms"]);
    assert_eq!(copied(&broker, "plain"), ["segment.bytes"]);

    let exported = run(&broker, &words("export --only topics"));
    for (key, _) in refused.iter().filter_map(|setting| setting.split_once('=')) {
        assert!(exported.contains(key), "{key}: {exported}");
    }
    run_with(&broker, &words("apply -f - --dry-run"), exported.as_bytes());
    let without = Vec::from_iter(exported.lines().filter(|it| !it.contains("ringlane.durable")));
    run_with(&broker, &words("apply -f -"), without.join("\n").as_bytes());
    assert!(!run(&broker, &words("export --only topics")).contains("ringlane.durable"));
}
