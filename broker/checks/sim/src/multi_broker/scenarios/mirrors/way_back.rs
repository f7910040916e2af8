//! After a failover, the former source copies only what it lacks.

use ringlane_reactor::sim::CrashKind;

use super::*;
use crate::multi_broker::operator;
use crate::multi_broker::scenarios::assert_equal_replicas;

#[test]
fn a_topic_moves_back_and_forth() {
    let mut pair = Pair::new(1, 1);
    for value in ["a", "b", "c"] {
        pair.source(|source| write(source, value));
        pair.mirror();
        pair.promote(false);
        pair.alter(Change::Delete);
        pair.reverse();
    }
    assert_eq!(pair.source(read), "0:a 1:b 2:c");
    // The wrong direction.
    pair.reverse();
    pair.mirror_with(|spec| spec.truncates = true);
    pair.reaches(TopicState::Skipped, "promoted here later");
}

#[test]
fn records_that_were_never_copied_are_saved_and_truncated_on_request() {
    let mut pair = Pair::new(3, 1);
    pair.source(|source| (write(source, "a"), transact(source, "open", None)));
    pair.mirror();
    pair.alter(Change::Pause);
    pair.source(|source| (write(source, "lost too"), commit(source, 4)));
    pair.promote(true);
    write(&mut pair.copy, "b c");

    pair.reverse();
    pair.mirror_with(|_| {});
    pair.reaches(TopicState::Skipped, "2 offsets here that the source never received");
    pair.copy.crash(3, CrashKind::Power);
    pair.alter(Change::Truncate);
    pair.until(|pair| read(&mut pair.copy) == "0:a 3:b 4:c");
    pair.promote(false);
    assert_eq!((committed(&mut pair.copy), write(&mut pair.copy, "d")), (Some(2), 5));

    // This replica has missed the whole way back.
    let mut brokers = pair.copy;
    brokers.start();
    operator::lead_everything(&mut brokers, 3);
    assert_eq!(read(&mut brokers), "0:a 3:b 4:c 5:d");
    for host in brokers.members.iter().map(|member| member.host) {
        assert!(brokers.simulation.files(host).iter().any(|path| path.contains("/truncated/")));
    }
    assert_equal_replicas(brokers);
}

fn configure(brokers: &mut Brokers, key: &'static str, value: &'static str) {
    brokers.client(async move |mut it| {
        admin::configure(&mut it, TOPIC, &[(key, value)]).await.unwrap()
    });
}

/// The former source is the copy, and has "a" to "c". The standby has also got "d".
fn after_a_failover() -> Pair {
    let mut pair = Pair::with(1, 1, |east| east.set("log.retention.check.interval.ms=500"));
    pair.source(|east| (configure(east, "retention.ms", "-1"), write(east, "a b c")));
    pair.mirror();
    pair.promote(true);
    write(&mut pair.copy, "d");
    pair.reverse();
    pair
}

#[test]
fn records_that_only_the_former_source_has_survive_the_way_back() {
    let mut pair = after_a_failover();
    pair.source(|west| trim(west, 1));
    pair.mirror();
    pair.source(|west| trim(west, 2));
    assert_eq!(pair.first_difference(), Some(0));
    pair.promote(false);
    assert_eq!(read(&mut pair.copy), "0:a 1:b 2:c 3:d");
}

#[test]
fn a_shorter_retention_of_the_standby_does_not_reach_the_history() {
    let mut pair = after_a_failover();
    pair.source(|west| configure(west, "retention.ms", "1"));
    pair.mirror();
    pair.promote(false);
    pair.copy.simulation.run_for(Duration::from_secs(3));
    assert_eq!(read(&mut pair.copy), "0:a 1:b 2:c 3:d");
}

#[test]
fn a_kept_history_expires_by_the_topics_own_retention() {
    let mut pair = after_a_failover();
    pair.source(|west| trim(west, 1));
    pair.mirror();
    pair.source(|west| configure(west, "retention.ms", "1"));
    configure(&mut pair.copy, "retention.ms", "1");
    pair.until(|pair| read(&mut pair.copy).is_empty());
}

#[test]
fn another_cleanup_policy_waits_for_consent() {
    let mut pair = after_a_failover();
    pair.source(|west| configure(west, "cleanup.policy", "compact"));
    pair.mirror_with(|_| {});
    pair.reaches(TopicState::Skipped, "--delete-history");
    pair.alter(Change::DeleteHistory);
    pair.catch_up();
}

#[test]
fn deletions_follow_if_the_adoption_has_found_no_difference() {
    let mut pair = after_a_failover();
    pair.mirror();
    pair.source(|west| trim(west, 2));
    pair.until(|pair| read(&mut pair.copy) == "2:c 3:d");
}
