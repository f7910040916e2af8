//! `mirror check` names what would stop a move, and its remedies work.

use ringlane_acl::Operation::All;
use ringlane_acl::Permission::Allow;
use ringlane_acl::ResourceType;
use ringlane_client::mirror::{Check, Severity};
use ringlane_wire::messages::alter_client_quotas::{EntityData, EntryData, OpData};
use ringlane_wire::messages::create_acls::AclCreation;
use ringlane_wire::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ringlane_wire::messages::{AlterClientQuotasRequest, OffsetCommitRequest};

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
    });
    pair.source(|source| transact(source, "open", None));
    let warnings = findings(&mut pair, Severity::Warning, |_| {});
    for expected in [
        "offsets.retention.minutes is 5000000 at the source",
        "segment.ms=60000",
        "a promotion aborts",
    ] {
        assert!(warnings.contains(expected), "{expected}: {warnings}");
    }
}

/// Returns clusters whose source has a batch that is larger than a journal file of the copy.
fn pair_with_a_large_batch(bypass_of_the_copy: &'static str) -> Pair {
    let mut pair = Pair::with_both(
        1,
        1,
        |source| source.set("log.segment.bytes=1048576"),
        |copy| {
            copy.set("log.segment.bytes=1048576");
            copy.set(bypass_of_the_copy);
        },
    );
    pair.source(|source| write(source, &"x".repeat(100_000)));
    pair
}

#[test]
fn a_batch_that_is_too_large_for_the_journal_passes_the_check_and_is_mirrored() {
    let mut pair = pair_with_a_large_batch("ringlane.journal.bypass.bytes=262144");
    assert_eq!(findings(&mut pair, Severity::Error, |_| {}), "");
    let warnings = findings(&mut pair, Severity::Warning, |_| {});
    assert!(!warnings.contains("ringlane.journal"), "{warnings}");
    pair.mirror();
    assert_eq!(pair.first_difference(), None);
}

#[test]
fn a_batch_that_is_too_large_for_the_journal_is_reported_if_it_may_not_bypass_it() {
    let mut pair = pair_with_a_large_batch("ringlane.journal.bypass.bytes=-1");
    for severity in [Severity::Warning, Severity::Error] {
        let found = findings(&mut pair, severity, |_| {});
        assert!(found.contains("raise ringlane.journal.file.bytes"), "{found}");
    }
}

fn limit_client(source: &mut Brokers, id: &'static str) {
    source.client(async move |mut client| {
        let entity = vec![EntityData { entity_type: "client-id", entity_name: Some(id) }];
        let ops = vec![OpData { key: "producer_byte_rate", value: 1000.0, remove: false }];
        let entries = vec![EntryData { entity, ops }];
        client.ask(&AlterClientQuotasRequest { entries, validate_only: false }).await.unwrap();
    });
}

#[test]
fn the_check_the_status_and_the_promotion_name_what_is_left_out() {
    let mut pair = Pair::with(1, 1, |source| {
        guarded::enable(source);
        source.set("ringlane.commit=quorum");
    });
    pair.source(|source| {
        let resource_type = ResourceType::Cluster.code();
        let acl = AclCreation { resource_type, ..guarded::acl(Allow, All, "kafka-cluster") };
        source.client(async move |mut it| guarded::create(&mut it, &[acl]).await.unwrap());
        limit_client(source, "early");
    });
    let checked = findings(&mut pair, Severity::Warning, |_| {});
    let status = pair.mirror().left_out.concat();
    pair.source(|source| limit_client(source, "late"));
    let promoted = pair.promote(false).warnings.concat();
    assert!(promoted.contains("client-id late"), "{promoted}");
    for text in [checked, status, promoted] {
        for expected in
            ["ringlane.commit=quorum", "`ringlane export --only users`", "client-id early"]
        {
            assert!(text.contains(expected), "{expected}: {text}");
        }
    }
}
