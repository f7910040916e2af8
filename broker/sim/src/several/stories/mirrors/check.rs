//! `mirror check` names what would stop a move, and its remedies work.

use ringlane_client::mirror::{Check, Severity};
use ringlane_wire::messages::OffsetCommitRequest;
use ringlane_wire::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};

use super::*;

fn findings(pair: &mut Pair, severity: Severity, change: impl FnOnce(&mut Spec)) -> String {
    let mut spec = pair.spec();
    change(&mut spec);
    let all = pair.call(Check { spec }).unwrap().findings.into_iter();
    let chosen = all.filter(|finding| finding.severity == severity);
    Vec::from_iter(chosen.map(|it| format!("{}: {}", it.subject, it.message))).join("\n")
}

#[test]
fn a_group_with_long_metadata_is_named_and_can_be_left_out() {
    let mut pair = Pair::with(1, 1, |source| source.set("offset.metadata.max.bytes=16384"));
    pair.source(|source| {
        write(source, "a");
        commit(source, 0);
        source.client(async |mut client| {
            let metadata = "m".repeat(5000);
            let partitions = vec![OffsetCommitRequestPartition {
                committed_offset: 1,
                committed_metadata: Some(&metadata),
                ..Default::default()
            }];
            let topics =
                vec![OffsetCommitRequestTopic { name: TOPIC, partitions, ..Default::default() }];
            let request = OffsetCommitRequest { group_id: GROUP, topics, ..Default::default() };
            client.ask(&request).await.unwrap();
        });
    });
    assert!(findings(&mut pair, Severity::Error, |_| {}).starts_with("group readers: "));
    let exclude = |spec: &mut Spec| spec.exclude_groups = vec!["read.*".into()];
    assert_eq!(findings(&mut pair, Severity::Error, exclude), "");
    pair.mirror();
    pair.alter(Change::ExcludeGroups(vec![GROUP.into()]));
    pair.promote(false);
}

#[test]
fn settings_of_the_brokers_and_open_transactions_are_reported() {
    let mut pair = Pair::with(1, 1, |source| {
        source.set("offsets.retention.minutes=5000000");
        source.set("log.roll.ms=60000");
        source.set("message.max.bytes=2000000000");
    });
    pair.source(|source| transact(source, "open", None));
    let warnings = findings(&mut pair, Severity::Warning, |_| {});
    for expected in [
        "offsets.retention.minutes is 5000000 at the source",
        "segment.ms=60000",
        "raise ringlane.journal.file.bytes",
        "a promotion aborts",
    ] {
        assert!(warnings.contains(expected), "{expected}: {warnings}");
    }
}
