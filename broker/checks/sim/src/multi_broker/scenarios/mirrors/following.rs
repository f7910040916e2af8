//! What follows the source while a mirror runs, and who may manage it.

use ringlane_acl::Operation::{All, Describe, Read};
use ringlane_acl::Permission::{Allow, Deny};
use ringlane_acl::ResourceType;
use ringlane_client::mirror::{Check, Omissions, Severity};
use ringlane_client::{Admin, ClientConfig, ConfigChange, ConfigResource};
use ringlane_reactor::sim::CrashKind;
use ringlane_transport::SecurityProtocol;
use ringlane_wire::messages::create_acls::AclCreation;

use super::*;
use crate::client::TopicSpec;
use crate::multi_broker::scenarios::{assert_equal_replicas, leader_and_follower, put};
use crate::multi_broker::secured::Security;

fn administer<T: 'static>(brokers: &mut Brokers, act: impl AsyncFnOnce(Admin) -> T + 'static) -> T {
    let config = ClientConfig::new(spec_of(brokers).source);
    brokers.client(async move |client| {
        act(Admin::new(&ringlane_client::Client::new(client.reactor(), config))).await
    })
}

#[test]
fn copying_resumes_after_a_failover_on_each_side() {
    let mut pair = Pair::new(3, 3);
    pair.source(|source| put(source, "a"));
    pair.mirror();
    let (leader, _) = leader_and_follower(&mut pair.copy);
    pair.copy.crash(leader, CrashKind::Power);
    pair.source(|source| {
        put(source, "b");
        let (leader, _) = leader_and_follower(source);
        source.crash(leader, CrashKind::Power);
        put(source, "c");
    });
    pair.copy.wait_without(leader);
    pair.promote(false);
    assert_eq!(read(&mut pair.copy), "0:a 1:b 2:c");
    pair.copy.start();
    assert_equal_replicas(pair.copy);
}

#[test]
fn topics_partitions_and_settings_follow_and_the_copy_is_read_only() {
    let mut pair = Pair::with(1, 1, |source| source.set("log.retention.bytes=777777"));
    pair.mirror();
    assert_eq!(try_write(&mut pair.copy, None, "x"), Err(ErrorCode::POLICY_VIOLATION));
    assert_eq!(trim(&mut pair.copy, 0), Some(ErrorCode::POLICY_VIOLATION));
    administer(&mut pair.copy, async |it| it.create_partitions(TOPIC, 2).await.unwrap_err());
    let topic = || ConfigResource::Topic(TOPIC.into());
    pair.source(|source| {
        administer(source, async move |admin| {
            let change = ConfigChange::Set("segment.ms".into(), "555555".into());
            admin.alter_configs(&topic(), &[change]).await.unwrap();
            admin.create_partitions(TOPIC, 3).await.unwrap();
        });
        source.client(async |mut it| it.create_topic(&TopicSpec::durable("x", 2)).await.unwrap());
    });
    pair.until(|pair| pair.status().topics.iter().map(|it| it.partitions.len()).eq([3, 2]));
    let all = administer(&mut pair.copy, async move |it| it.describe_configs(&topic()).await);
    let values: Vec<_> = all.unwrap().into_iter().filter_map(|entry| entry.value).collect();
    assert!(values.contains(&"777777".into()) && values.contains(&"555555".into()), "{values:?}");
}

#[test]
fn deleted_records_never_appear_and_the_log_start_follows() {
    let mut pair = Pair::new(1, 1);
    pair.source(|source| (write(source, "a b c"), trim(source, 1)));
    pair.mirror();
    assert_eq!(read(&mut pair.copy), "1:b 2:c");
    pair.source(|source| trim(source, 2));
    pair.promote(false);
    assert_eq!(read(&mut pair.copy), "2:c");
}

#[test]
fn group_offsets_are_clamped_and_a_moved_group_keeps_its_own() {
    let mut pair = Pair::new(1, 1);
    pair.source(|source| (write(source, "a b c"), commit(source, 50)));
    pair.mirror();
    pair.until(|pair| committed(&mut pair.copy) == Some(3));
    pair.source(|source| commit(source, 1));
    pair.until(|pair| committed(&mut pair.copy) == Some(1));
    commit(&mut pair.copy, 2);
    assert!(pair.promote(false).warnings.concat().contains("differ from the source's"));
    assert_eq!(committed(&mut pair.copy), Some(2));
}

#[test]
fn a_group_with_members_is_left_alone() {
    let mut pair = Pair::new(1, 1);
    pair.source(|source| (write(source, "a"), commit(source, 1)));
    pair.copy
        .client(async |mut it| insist(&mut it, async |it| it.join_group(GROUP, "").await).await);
    pair.mirror();
    assert!(pair.promote(false).warnings[0].contains("has members here"));
    assert_eq!(committed(&mut pair.copy), None);
}

#[test]
fn a_throttle_holds_and_a_pause_stops_the_copying() {
    let mut pair = Pair::new(1, 1);
    pair.source(|source| (0..20).for_each(|_| _ = write(source, &"x".repeat(4000))));
    let began = pair.copy.simulation.now();
    pair.mirror_with(|spec| spec.throttle = 20_000);
    pair.catch_up();
    let taken = pair.copy.simulation.now() - began;
    assert!((3..6).contains(&taken.as_secs()), "{taken:?}");
    pair.alter(Change::Pause);
    pair.source(|source| write(source, "a b"));
    pair.copy.simulation.run_for(Duration::from_secs(2));
    assert_eq!(pair.status().lag, Some(2));
    pair.alter(Change::Resume);
    pair.catch_up();
}

#[test]
fn a_topic_with_records_is_never_overwritten_and_an_empty_one_is_adopted() {
    let mut pair = Pair::new(1, 1);
    pair.source(|source| write(source, "a"));
    create(&mut pair.copy, 1);
    write(&mut pair.copy, "own");
    let spec = pair.spec();
    assert_eq!(pair.call(Check { spec }).unwrap().findings[0].severity, Severity::Error);
    pair.mirror_with(|spec| spec.truncates = true);
    pair.reaches(TopicState::Skipped, "never overwritten");
    assert_eq!((write(&mut pair.copy, "more"), &*read(&mut pair.copy)), (1, "0:own 1:more"));
    pair.alter(Change::Pause);
    pair.copy.client(async |mut client| client.delete_topic(TOPIC).await.unwrap());
    create(&mut pair.copy, 1);
    pair.alter(Change::Resume);
    pair.until(|pair| read(&mut pair.copy) == "0:a");
}

#[test]
fn clusters_that_mirror_each_other_with_prefixes_form_no_cycle() {
    let mut pair = Pair::new(1, 1);
    create(&mut pair.copy, 1);
    for prefix in ["eu.", "us."] {
        pair.mirror_with(|spec| spec.prefix = prefix.into());
        let names: Vec<_> = pair.catch_up().topics.into_iter().map(|topic| topic.name).collect();
        assert_eq!(names, [format!("{prefix}{TOPIC}")]);
        pair.reverse();
    }
}

#[test]
fn no_topic_is_created_or_promoted_while_the_acls_cannot_be_read() {
    let mut pair = Pair::with(1, 1, guarded::enable);
    pair.mirror();
    let resource_type = ResourceType::Cluster.code();
    let acls = [(Allow, All), (Deny, Describe)].map(|(permission, operation)| AclCreation {
        resource_type,
        ..guarded::acl(permission, operation, "kafka-cluster")
    });
    pair.source(|it| it.client(async move |mut it| guarded::create(&mut it, &acls).await.unwrap()));
    pair.until(|pair| !pair.status().errors.is_empty());
    let spec = pair.spec();
    assert_eq!(pair.call(Check { spec }).unwrap().findings[0].severity, Severity::Error);
    assert!(pair.try_promote(&[], false, 3).waiting_for.unwrap().contains("--no-acls"));
    pair.source(|source| {
        source.client(async |mut it| it.create_topic(&TopicSpec::durable("x", 1)).await.unwrap());
    });
    pair.reaches(TopicState::Skipped, "--no-acls");
    assert_eq!(pair.status().lag, None);
    pair.alter(Change::SkipAcls);
    assert_eq!(pair.promote(false).partitions.len(), 2);
}

#[test]
fn records_in_topics_and_partitions_that_the_source_adds_after_the_promotion_are_found() {
    let mut pair = Pair::new(1, 1);
    pair.source(|source| write(source, "a"));
    pair.mirror();
    pair.promote(false);
    let omitted = |pair: &mut Pair| {
        let topics = pair.call(Omissions { name: NAME.into() }).unwrap();
        Vec::from_iter(topics.into_iter().map(|topic| topic.name))
    };
    let grow = async |admin: Admin| admin.create_partitions(TOPIC, 2).await.unwrap();
    administer(&mut pair.copy, grow);
    pair.source(|source| {
        administer(source, grow);
        source.client(async |mut it| it.create_topic(&TopicSpec::durable("x", 1)).await.unwrap());
    });
    assert!(omitted(&mut pair).is_empty());
    for (topic, partition) in [(TOPIC, 1), ("x", 0)] {
        let batch = batch_of(&[Vec::from("late")], Codec::None, None);
        let spec = ProduceSpec { topic, partition, acks: Acks::All, batch };
        pair.source(|source| {
            source.client(async move |mut it| {
                insist(&mut it, async |it| it.produce(&spec).await).await
            })
        });
    }
    assert_eq!(omitted(&mut pair), [TOPIC, "x"]);
}

#[test]
fn acls_follow_a_secured_source_and_guard_the_mirror() {
    let security = Security {
        brokers: SecurityProtocol::SaslSsl,
        controllers: SecurityProtocol::SaslPlaintext,
        mechanism: "PLAIN",
        tls_version: "TLSv1.3",
        has_authorizer: true,
    };
    let mut pair = Pair::with(1, 1, |source| security.apply(source));
    pair.mirror();
    let acl = || AclCreation { principal: "User:client", ..guarded::acl(Allow, Read, TOPIC) };
    let is_readable =
        |it: &mut Pair| it.copy.client(async |mut it| it.end_offset(TOPIC, 0).await.is_ok());
    pair.source(|it| {
        it.client(async move |mut it| guarded::create(&mut it, &[acl()]).await.unwrap())
    });
    pair.until(|pair| !is_readable(pair));
    pair.source(|it| {
        it.client(async move |mut it| guarded::delete(&mut it, &acl()).await.unwrap())
    });
    pair.until(is_readable);

    // The login would go to whoever listens at a new address.
    let Spec { source, credentials, .. } = pair.spec();
    let moved = || Change::Source([&source[..], &["10.0.0.1:1".into()]].concat());
    let refused = pair.call(Alter { name: NAME.into(), changes: vec![moved()] });
    assert!(refused.unwrap_err().1.contains("--source-config"));
    let changes = vec![moved(), Change::Credentials(credentials)];
    pair.call(Alter { name: NAME.into(), changes }).unwrap();

    let resource_type = ResourceType::Cluster.code();
    let describe = AclCreation { resource_type, ..guarded::acl(Allow, Describe, "kafka-cluster") };
    pair.copy.client(async |mut it| guarded::create(&mut it, &[describe]).await.unwrap());
    let (name, spec) = (pair.status().name, pair.spec());
    let errors = [
        pair.call(Omissions { name: name.clone() }).err(),
        pair.call(Check { spec: spec.clone() }).err(),
        pair.call(Create { name: name.clone(), spec }).err(),
        pair.call(Alter { name: name.clone(), changes: vec![Change::Delete] }).err(),
        pair.call(Promote { name, topics: Vec::new(), force: true }).err(),
    ];
    assert_eq!(errors.map(|error| error.unwrap().0), [ErrorCode::CLUSTER_AUTHORIZATION_FAILED; 5]);
}
