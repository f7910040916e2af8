//! All replicas lose power, and one broker returns first, on a snapshot that looks like a crash.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_client::health::DescribeFaults;
use ringlane_controller::RecordKind;
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::ElectLeadersRequest;

use super::last_replica_loses_records::reassign;
use super::quorum_commit::configure;
use super::{TOPIC, all, assert_equal_replicas, create, insist, put};
use crate::client::{Acks, PartitionDescription, ProduceSpec, admin, batch_of};
use crate::member::{CONTROLLER_PORT, address};
use crate::multi_broker::backups::Backup;
use crate::multi_broker::{Brokers, balancing};

/// Broker 1 is the only controller, and has no replica.
const REPLICAS: [i32; 3] = [2, 3, 4];
/// Longer than a startup, the checkpoints of high watermarks, and a confirmed leader's wait.
const SETTLE: Duration = Duration::from_secs(8);
const WAIT_MAX: Duration = Duration::from_secs(30);

/// Returns a cluster with the record "one".
fn cluster(min_isr: u8, settings: &[&str]) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(0), 4);
    brokers.set(&format!("controller.quorum.voters=1@{}", address(1, CONTROLLER_PORT)));
    REPLICAS.into_iter().for_each(|node| brokers.member_mut(node).is_controller = false);
    brokers.set(&format!("min.insync.replicas={min_isr}"));
    brokers.set(&format!("ringlane.crash.confirmation.timeout.ms={}", WAIT_MAX.as_millis()));
    settings.iter().for_each(|setting| brokers.set(setting));
    brokers.start();
    create(&mut brokers, 3);
    reassign(&mut brokers, REPLICAS.into());
    brokers.simulation.run_for(SETTLE);
    put(&mut brokers, "one");
    assert_eq!(brokers.wait_in_sync()[0].replicas, REPLICAS);
    brokers
}

fn state(brokers: &mut Brokers) -> PartitionDescription {
    let ask = async |mut client| insist(&mut client, async |it| it.partitions().await).await;
    brokers.client_of(1, ask).remove(0)
}

/// Takes snapshots, commits "two", and cuts the power `age` later. Returns the snapshots.
fn cut_power(brokers: &mut Brokers, age: Duration) -> [Backup; 3] {
    let snapshots = REPLICAS.map(|node| Backup::take(brokers, node));
    put(brokers, "two");
    brokers.simulation.run_for(age);
    crash_together(brokers, &REPLICAS);
    snapshots
}

fn crash_together(brokers: &mut Brokers, nodes: &[i32]) {
    nodes.iter().for_each(|node| brokers.crash(*node, CrashKind::Power));
    nodes.iter().for_each(|node| brokers.wait_without(*node));
}

fn start_on(brokers: &mut Brokers, node: i32, snapshots: &[Backup; 3]) {
    snapshots[node as usize - 2].restore(brokers, node);
    brokers.boot(node);
    brokers.simulation.run_for(SETTLE);
}

/// Starts the last member of the ISR on its snapshot, and returns it.
fn restore_last(brokers: &mut Brokers, age: Duration) -> i32 {
    let snapshots = cut_power(brokers, age);
    let last = state(brokers).in_sync[0];
    start_on(brokers, last, &snapshots);
    assert_eq!(state(brokers).leader, Some(last));
    last
}

/// Returns whether `node` acknowledges a record at the first attempt.
fn takes(brokers: &mut Brokers, node: i32, acks: Acks, value: &str) -> bool {
    let batch = batch_of(&[value.as_bytes().to_vec()], Codec::None, None);
    let spec = ProduceSpec { topic: TOPIC, partition: 0, acks, batch };
    brokers.client_of(node, async move |mut client| client.produce(&spec).await.is_ok())
}

fn has_fault(brokers: &mut Brokers, text: &str) -> bool {
    let ask = async |mut client| balancing::call(&mut client, &DescribeFaults::default()).await;
    brokers.client_of(1, ask).expect("it responds").iter().any(|fault| fault.text.contains(text))
}

fn has_saved(brokers: &Brokers, node: i32, value: &str) -> bool {
    let has_value = |bytes: &[u8]| bytes.windows(value.len()).any(|it| it == value.as_bytes());
    let files = Backup::take(brokers, node).0;
    files.iter().any(|(name, bytes)| name.starts_with("/truncated/") && has_value(bytes))
}

fn elect_uncleanly(brokers: &mut Brokers) {
    brokers.client_of(1, async |mut client| {
        let request =
            ElectLeadersRequest { election_type: 1, topic_partitions: None, ..Default::default() };
        client.ask(&request).await.expect("a good network");
    });
    brokers.simulation.run_for(Duration::from_secs(1));
}

#[track_caller]
fn assert_ends_with(mut brokers: Brokers, values: &[&str]) {
    brokers.start();
    brokers.wait_in_sync();
    assert_eq!(all(&mut brokers), values);
    put(&mut brokers, "last");
    assert_equal_replicas(brokers);
}

#[test]
fn a_leader_that_waits_serves_no_record_that_was_deleted_after_its_snapshot() {
    let mut brokers = cluster(2, &[]);
    brokers.simulation.run_for(SETTLE);
    let snapshots = REPLICAS.map(|node| Backup::take(&brokers, node));
    put(&mut brokers, "two");
    let delete = async |mut client| admin::delete_records(&mut client, TOPIC, 0, 1).await;
    brokers.client(delete).expect("a good network");
    crash_together(&mut brokers, &REPLICAS);
    let last = state(&mut brokers).in_sync[0];
    start_on(&mut brokers, last, &snapshots);
    let fetched = brokers.client_of(last, async |mut client| client.fetch(TOPIC, 0, 0, 0).await);
    let refusal = fetched.err().and_then(|failure| failure.code());
    assert_eq!(refusal, Some(ErrorCode::OFFSET_NOT_AVAILABLE));
    brokers.start();
    brokers.wait_in_sync();
    let ask = async |mut it| insist(&mut it, async |it| it.start_offset(TOPIC, 0).await).await;
    assert_eq!(brokers.client(ask), 1);
}

#[test]
fn records_that_were_deleted_after_a_snapshot_stay_deleted_whichever_replica_returns_next() {
    // The snapshot has two records.
    for (appended, start) in [(0, 1), (0, 2), (1, 3)] {
        for next in 0..2 {
            let mut brokers = cluster(2, &[]);
            put(&mut brokers, "two");
            brokers.simulation.run_for(SETTLE);
            let snapshots = REPLICAS.map(|node| Backup::take(&brokers, node));
            (0..appended).for_each(|_| _ = put(&mut brokers, "three"));
            let delete = async move |mut it| admin::delete_records(&mut it, TOPIC, 0, start).await;
            brokers.client(delete).expect("a good network");
            crash_together(&mut brokers, &REPLICAS);
            let last = state(&mut brokers).in_sync[0];
            start_on(&mut brokers, last, &snapshots);
            brokers.boot(REPLICAS.into_iter().filter(|it| *it != last).nth(next).expect("of two"));
            brokers.simulation.run_for(SETTLE);
            brokers.start();
            brokers.wait_in_sync();
            let ask =
                async |mut it| insist(&mut it, async |it| it.start_offset(TOPIC, 0).await).await;
            assert_eq!(brokers.client(ask), start, "replica {next} of the other two");
            assert_eq!(put(&mut brokers, "last"), 2 + appended, "no offset is used twice");
        }
    }
}

#[test]
fn neither_the_last_member_of_the_isr_nor_one_of_the_elr_appends_alone() {
    for min_isr in [1, 2] {
        let mut elected = 0;
        for restored in REPLICAS {
            let mut brokers = cluster(min_isr, &[]);
            let snapshots = cut_power(&mut brokers, Duration::ZERO);
            start_on(&mut brokers, restored, &snapshots);
            for acks in [Acks::All, Acks::One] {
                assert!(!takes(&mut brokers, restored, acks, "fork"), "broker {restored}");
            }
            let leads = state(&mut brokers).leader == Some(restored);
            assert_eq!(has_fault(&mut brokers, "until another replica confirms"), leads);
            elected += u8::from(leads);
            assert_ends_with(brokers, &["one", "two"]);
        }
        assert_eq!(elected, min_isr, "with a minimum of 2, the ELR has a member");
    }
}

#[test]
fn a_clean_restart_does_not_end_the_wait() {
    let mut brokers = cluster(1, &[]);
    let restored = restore_last(&mut brokers, Duration::ZERO);
    for is_clean in [true, false] {
        match is_clean {
            true => brokers.stop([restored]),
            false => brokers.crash(restored, CrashKind::Process),
        }
        brokers.boot(restored);
        brokers.simulation.run_for(SETTLE);
        assert!(!takes(&mut brokers, restored, Acks::All, "fork"));
    }
    assert_ends_with(brokers, &["one", "two"]);
}

/// "two" is only on the leader and the restored broker. The third replica has not crashed, or has.
#[test]
fn under_quorum_commit_a_snapshot_does_not_vouch_for_a_lagging_member() {
    for (min_isr, has_crashed) in [(1, false), (2, false), (2, true)] {
        let mut brokers = cluster(min_isr, &["ringlane.commit=quorum"]);
        let leader = state(&mut brokers).leader.expect("it is in sync");
        let others: Vec<i32> = REPLICAS.into_iter().filter(|node| *node != leader).collect();
        let (restored, lagging) = (others[1], others[0]);
        let snapshot = Backup::take(&brokers, restored);
        let hosts = [lagging, leader].map(|node| brokers.member(node).host);
        brokers.simulation.block_connections(hosts[0], hosts[1], None);
        assert!(takes(&mut brokers, leader, Acks::All, "two"));
        let crashed = [leader, restored].into_iter().chain(has_crashed.then_some(lagging));
        crash_together(&mut brokers, &Vec::from_iter(crashed));
        brokers.heal();
        snapshot.restore(&mut brokers, restored);
        [restored]
            .into_iter()
            .chain(has_crashed.then_some(lagging))
            .for_each(|it| brokers.boot(it));
        brokers.simulation.run_for(SETTLE);
        let elected = state(&mut brokers).leader.expect("two members have reported");
        assert!(!takes(&mut brokers, elected, Acks::All, "fork"));
        assert_ends_with(brokers, &["one", "two"]);
    }
}

#[test]
fn a_second_replica_ends_the_wait() {
    for min_isr in [1, 2] {
        let mut brokers = cluster(min_isr, &[]);
        let restored = restore_last(&mut brokers, Duration::ZERO);
        brokers.boot(if restored == 2 { 3 } else { 2 });
        brokers.simulation.run_for(SETTLE);
        let leader = state(&mut brokers).leader.expect("the longer log leads");
        assert!(takes(&mut brokers, leader, Acks::All, "three"));
        assert_ends_with(brokers, &["one", "two", "three"]);
    }
}

#[test]
fn nobody_waits_for_replicas_that_were_down_before_the_crash() {
    let mut brokers = cluster(1, &[]);
    brokers.stop([3]);
    brokers.crash(4, CrashKind::Power);
    brokers.simulation.run_for(SETTLE);
    for value in ["two", "three"] {
        brokers.crash(2, CrashKind::Power);
        brokers.boot(2);
        brokers.simulation.run_for(SETTLE);
        assert!(takes(&mut brokers, 2, Acks::All, value));
    }
    assert_ends_with(brokers, &["one", "two", "three"]);
}

#[test]
fn a_topic_that_is_not_durable_does_not_wait() {
    let mut brokers = cluster(1, &[]);
    assert_eq!(configure(&mut brokers, &[("ringlane.durable", "false")]), Ok(()));
    let restored = restore_last(&mut brokers, SETTLE);
    assert!(takes(&mut brokers, restored, Acks::All, "fork"));
    assert_ends_with(brokers, &["one", "fork"]);
}

#[test]
fn an_unclean_election_neither_waits_nor_is_resisted() {
    for commit in ["ringlane.commit=isr", "ringlane.commit=quorum"] {
        let mut brokers = cluster(1, &[commit]);
        let snapshots = cut_power(&mut brokers, SETTLE);
        let last = state(&mut brokers).in_sync[0];
        let restored = if last == 2 { 3 } else { 2 };
        start_on(&mut brokers, restored, &snapshots);
        elect_uncleanly(&mut brokers);
        assert!(takes(&mut brokers, restored, Acks::One, "fork"), "{commit}");
        assert_ends_with(brokers, &["one", "fork"]);
    }
}

#[test]
fn after_the_bound_the_records_return_if_nothing_has_replaced_them() {
    for min_isr in [1, 2] {
        let mut brokers = cluster(min_isr, &[]);
        restore_last(&mut brokers, Duration::ZERO);
        brokers.simulation.run_for(WAIT_MAX);
        assert!(!has_fault(&mut brokers, "until another replica confirms"));
        brokers.start();
        brokers.wait_in_sync();
        assert_eq!(all(&mut brokers), ["one", "two"]);
        brokers.simulation.run_for(SETTLE);
        brokers.stop([1]);
        assert_eq!(brokers.image(1).records(RecordKind::UNSEEN_LOGS).count(), 0);
    }
}

/// Returns a cluster whose restored leader has appended after the bound, and that broker.
fn forked(min_isr: u8, age: Duration) -> (Brokers, i32) {
    let mut brokers = cluster(min_isr, &[]);
    let restored = restore_last(&mut brokers, age);
    brokers.simulation.run_for(WAIT_MAX);
    let acks = if min_isr == 1 { Acks::All } else { Acks::One };
    assert!(takes(&mut brokers, restored, acks, "fork"));
    brokers.start();
    brokers.simulation.run_for(SETTLE);
    (brokers, restored)
}

#[test]
fn a_fork_truncates_no_committed_record_until_the_operator_has_chosen() {
    for keeps_fork in [true, false] {
        let (mut brokers, restored) = forked(1, SETTLE);
        let good = REPLICAS.into_iter().filter(|node| *node != restored);
        for is_restarted in [false, true] {
            if is_restarted {
                brokers.stop(REPLICAS);
                brokers.start();
                brokers.simulation.run_for(SETTLE);
            }
            assert_eq!(state(&mut brokers).in_sync, [restored]);
            assert!(has_fault(&mut brokers, "committed records that another replica keeps"));
        }
        if keeps_fork {
            let unclean = &[("unclean.leader.election.enable", "true")];
            assert_eq!(configure(&mut brokers, unclean), Ok(()));
            brokers.wait_in_sync();
            assert!(good.into_iter().all(|node| has_saved(&brokers, node, "two")));
            assert_ends_with(brokers, &["one", "fork"]);
        } else {
            brokers.stop([restored]);
            brokers.simulation.run_for(SETTLE);
            elect_uncleanly(&mut brokers);
            brokers.start();
            brokers.wait_in_sync();
            assert!(has_saved(&brokers, restored, "fork"));
            assert_ends_with(brokers, &["one", "two"]);
        }
    }
}

/// The lagging replica has left the ISR before the snapshot, and still copies "two" after it.
#[test]
fn a_lagging_replica_that_takes_over_makes_no_other_truncate() {
    let mut brokers = cluster(2, &[]);
    let leader = state(&mut brokers).leader.expect("it is in sync");
    let lagging = if leader == 2 { 3 } else { 2 };
    // It cannot rejoin while it does not reach the controller.
    brokers.cut(lagging, 1);
    brokers.simulation.run_for(SETTLE * 2);
    let snapshots = REPLICAS.map(|node| Backup::take(&brokers, node));
    assert!(takes(&mut brokers, leader, Acks::All, "two"));
    brokers.simulation.run_for(SETTLE);
    brokers.crash(lagging, CrashKind::Power);
    brokers.heal();
    assert!(takes(&mut brokers, leader, Acks::All, "three"));
    brokers.simulation.run_for(SETTLE);
    let members = Vec::from_iter(REPLICAS.into_iter().filter(|node| *node != lagging));
    crash_together(&mut brokers, &members);
    let restored = state(&mut brokers).in_sync[0];
    start_on(&mut brokers, restored, &snapshots);
    assert_eq!(state(&mut brokers).leader, Some(restored));
    brokers.boot(lagging);
    brokers.simulation.run_for(SETTLE);
    assert_eq!(state(&mut brokers).leader, Some(lagging));
    assert!(takes(&mut brokers, lagging, Acks::All, "fork"));
    brokers.start();
    brokers.simulation.run_for(SETTLE);
    assert!(has_fault(&mut brokers, "committed records that another replica keeps"));
    assert!(!REPLICAS.iter().any(|node| has_saved(&brokers, *node, "three")));
}

/// The leader was below the minimum, so its own records are not committed.
#[test]
fn a_member_of_the_elr_ends_a_fork_by_itself() {
    let (brokers, restored) = forked(2, SETTLE);
    assert!(has_saved(&brokers, restored, "fork"));
    assert_ends_with(brokers, &["one", "two"]);
}

/// They look like those that any leader leaves uncommitted when it crashes.
#[test]
fn records_above_the_stored_high_watermark_are_saved() {
    let (brokers, restored) = forked(1, Duration::ZERO);
    assert!(REPLICAS.iter().all(|node| *node == restored || has_saved(&brokers, *node, "two")));
    assert_ends_with(brokers, &["one", "fork"]);
}
