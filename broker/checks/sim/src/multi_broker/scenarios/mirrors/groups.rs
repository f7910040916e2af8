//! The positions and settings of groups follow the source, and so does their deletion.

use ringlane_client::groups::{self, GroupOffset, GroupType};
use ringlane_client::share::{Acknowledge, ShareConfig, ShareConsumer};
use ringlane_client::{Admin, Client, ConfigChange};
use ringlane_reactor::sim::CrashKind;

use super::*;
use crate::multi_broker::queues;

const RESET: &str = "share.auto.offset.reset";
const LIMIT: &str = "share.delivery.count.limit";

fn run<T: 'static>(brokers: &mut Brokers, act: impl AsyncFnOnce(&Client) -> T + 'static) -> T {
    brokers.client(async move |client| Box::pin(act(&client.library().await)).await)
}

fn pair() -> Pair {
    let mut pair = Pair::with(1, 1, queues::configure);
    queues::configure(&mut pair.copy);
    pair.copy.stop([1]);
    pair.copy.start();
    pair.source(|source| write(source, "a b c d"));
    pair
}

fn set_offsets(brokers: &mut Brokers, id: &'static str, kind: GroupType, topic: &str, offset: i64) {
    let to = [GroupOffset { topic: topic.into(), partition: 0, offset }];
    run(brokers, async move |it| groups::set_offsets(it, id, kind, &to).await.unwrap());
}

fn offsets(brokers: &mut Brokers, id: &'static str, kind: GroupType) -> Vec<i64> {
    let all = run(brokers, async move |it| groups::offsets(it, id, kind).await.unwrap());
    all.into_iter().map(|it| it.offset).collect()
}

fn delete_group(brokers: &mut Brokers) {
    run(brokers, async |it| Admin::new(it).delete_group(GROUP).await.unwrap());
}

fn configure(brokers: &mut Brokers, key: &str, value: Option<&str>) {
    let set = value.map(|value| ConfigChange::Set(key.into(), value.into()));
    let changes = [set.unwrap_or_else(|| ConfigChange::Delete(key.into()))];
    run(brokers, async move |it| {
        Admin::new(it).alter_group_configs(GROUP, &changes).await.unwrap()
    });
}

fn setting(brokers: &mut Brokers, key: &str) -> String {
    let all = run(brokers, async |it| Admin::new(it).describe_group_configs(GROUP).await.unwrap());
    all.into_iter().find(|it| it.name == key).and_then(|it| it.value).unwrap()
}

/// Joins the share group, accepts these offsets of one fetch, and returns all of its values.
fn work(brokers: &mut Brokers, accepted: &'static [i64]) -> String {
    run(brokers, async move |client| {
        let mut member = ShareConsumer::new(client, ShareConfig::new(GROUP, [TOPIC]));
        let poll = client.reactor().timeout(PATIENCE, member.poll());
        let (records, mut values) = (poll.await.unwrap().unwrap(), String::new());
        records.for_each(|it, _| values += str::from_utf8(it.value.unwrap()).unwrap()).unwrap();
        for &offset in accepted {
            member.acknowledge(&records, offset..offset + 1, Acknowledge::Accept).await.unwrap();
        }
        member.close().await.unwrap();
        values
    })
}

#[test]
fn a_group_that_is_deleted_while_the_copy_is_down_is_deleted_here_and_an_own_one_stays() {
    for kind in [GroupType::Classic, GroupType::Share] {
        let mut pair = pair();
        pair.source(|source| set_offsets(source, GROUP, kind, TOPIC, 3));
        pair.mirror();
        pair.until(|pair| offsets(&mut pair.copy, GROUP, kind) == [3]);
        set_offsets(&mut pair.copy, "own", kind, TOPIC, 1);
        pair.copy.crash(1, CrashKind::Power);
        pair.source(delete_group);
        pair.copy.start();
        pair.promote(false);
        let listed = run(&mut pair.copy, async |it| Admin::new(it).list_groups().await.unwrap());
        assert_eq!((listed.len(), offsets(&mut pair.copy, "own", kind)), (1, vec![1]));
    }
}

#[test]
fn the_offsets_of_one_topic_are_deleted_and_those_of_a_deleted_topic_stay() {
    for kind in [GroupType::Classic, GroupType::Share] {
        let mut pair = pair();
        pair.source(|source| {
            let other = crate::client::TopicSpec::durable("other", 1);
            source.client(async move |mut it| it.create_topic(&other).await.unwrap());
            set_offsets(source, GROUP, kind, "other", 0);
            set_offsets(source, GROUP, kind, TOPIC, 3);
        });
        pair.mirror();
        pair.until(|pair| offsets(&mut pair.copy, GROUP, kind).len() == 2);
        pair.source(|source| {
            source.client(async |mut it| it.delete_topic(TOPIC).await.unwrap());
            run(source, async move |it| {
                groups::delete_offsets(it, GROUP, kind, "other").await.unwrap()
            });
        });
        pair.reaches(TopicState::Stopped, "deleted");
        pair.until(|pair| offsets(&mut pair.copy, GROUP, kind) == [3]);
    }
}

#[test]
fn an_offset_that_was_committed_here_outlives_the_sources_group() {
    let mut pair = pair();
    pair.source(|source| commit(source, 1));
    pair.mirror();
    pair.until(|pair| committed(&mut pair.copy) == Some(1));
    commit(&mut pair.copy, 2);
    pair.source(delete_group);
    assert!(pair.group_differences()[0].contains("offset 2 in orders-0 here, and no offset"));
    assert!(pair.promote(false).warnings.concat().contains("differ from the source's"));
    assert_eq!(committed(&mut pair.copy), Some(2));
}

#[test]
fn a_group_that_changes_its_type_at_the_source_is_replaced() {
    let mut pair = pair();
    pair.source(|source| commit(source, 1));
    pair.mirror();
    pair.until(|pair| committed(&mut pair.copy) == Some(1));
    pair.alter(Change::Pause);
    pair.source(|it| (delete_group(it), set_offsets(it, GROUP, GroupType::Share, TOPIC, 2)));
    pair.alter(Change::Resume);
    pair.promote(false);
    assert_eq!(work(&mut pair.copy, &[]), "cd");
}

#[test]
fn a_share_group_gets_only_the_records_that_it_has_not_settled() {
    let mut pair = pair();
    pair.mirror();
    pair.source(|source| (configure(source, RESET, Some("earliest")), work(source, &[0, 2])));
    assert_eq!(pair.promote(false).warnings, [""; 0]);
    assert_eq!(pair.group_differences(), [""; 0]);
    assert_eq!(work(&mut pair.copy, &[1]), "bd");

    pair.reverse();
    pair.mirror();
    pair.promote(false);
    assert_eq!(work(&mut pair.copy, &[]), "d");
}

#[test]
fn resets_and_deletions_during_a_failover_follow_on_the_way_back() {
    for is_deleted in [false, true] {
        let mut pair = pair();
        pair.source(|east| (configure(east, RESET, Some("earliest")), work(east, &[0, 1, 2])));
        pair.mirror();
        pair.promote(false);
        pair.reverse();
        pair.source(|west| match is_deleted {
            true => delete_group(west),
            false => set_offsets(west, GROUP, GroupType::Share, TOPIC, 1),
        });
        pair.source(|west| configure(west, RESET, None));
        pair.mirror();
        assert_eq!(pair.promote(false).warnings, [""; 0]);
        let expected = if is_deleted { vec![] } else { vec![1] };
        assert_eq!(offsets(&mut pair.copy, GROUP, GroupType::Share), expected);
        assert_eq!(setting(&mut pair.copy, RESET), "latest");
    }
}

#[test]
fn a_share_group_starts_at_0_in_a_partition_that_it_has_not_seen() {
    let mut pair = pair();
    pair.source(|source| {
        set_offsets(source, GROUP, GroupType::Share, TOPIC, 2);
        run(source, async |it| Admin::new(it).create_partitions(TOPIC, 2).await.unwrap());
    });
    pair.mirror();
    pair.promote(false);
    assert_eq!(offsets(&mut pair.copy, GROUP, GroupType::Share), [2, 0]);
}

#[test]
fn settings_follow_and_one_that_this_cluster_refuses_is_reported() {
    let mut pair = Pair::with(1, 1, |source| source.set("group.share.max.delivery.count.limit=20"));
    pair.source(|it| (configure(it, RESET, Some("earliest")), configure(it, LIMIT, Some("7"))));
    pair.mirror();
    pair.until(|pair| setting(&mut pair.copy, LIMIT) == "7");
    assert_eq!(setting(&mut pair.copy, RESET), "earliest");
    pair.copy.stop([1]);
    pair.source(|it| (configure(it, RESET, None), configure(it, LIMIT, Some("20"))));
    pair.copy.start();
    pair.until(|pair| setting(&mut pair.copy, RESET) == "latest");
    assert!(pair.group_differences()[0].contains("is 7 here, and 20 at the source"));
    assert!(pair.promote(false).warnings[0].contains(LIMIT));
}

#[test]
fn clusters_that_mirror_each_other_bring_no_deleted_setting_back() {
    let mut pair = Pair::new(1, 1);
    for prefix in ["eu.", "us."] {
        pair.mirror_with(|spec| spec.prefix = prefix.into());
        pair.reverse();
    }
    pair.source(|source| configure(source, LIMIT, Some("7")));
    pair.until(|pair| setting(&mut pair.copy, LIMIT) == "7");
    pair.alter(Change::Pause);
    pair.source(|source| configure(source, LIMIT, None));
    pair.copy.simulation.run_for(Duration::from_secs(3));
    assert_eq!(pair.source(|source| setting(source, LIMIT)), "5");
    pair.alter(Change::Resume);
    pair.until(|pair| setting(&mut pair.copy, LIMIT) == "5");
}
