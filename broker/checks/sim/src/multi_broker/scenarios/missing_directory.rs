//! A broker runs without one of its disks, which has the best log of a partition. No other log
//! takes its place unless an operator says so.

use super::bad_disk::put_large;
use super::last_replica_loses_records::{
    SETTLE, on_second_disk, reassign, run_briefly, start, touch,
};
use super::{TOPIC, all, create, insist, put};
use crate::client::TopicSpec;
use crate::client::admin::configure;
use crate::member::SECOND;
use crate::multi_broker::Brokers;
use crate::multi_broker::backups::Backup;

fn set(brokers: &mut Brokers, name: &'static str, value: &'static str) {
    brokers.client(async move |mut client| {
        insist(&mut client, async |client| configure(client, TOPIC, &[(name, value)]).await).await;
    });
}

fn move_log(brokers: &mut Brokers, node: i32, to: String) {
    let moved = brokers.client_of(node, async move |mut it| it.move_log(TOPIC, 0, &to).await);
    moved.expect("it can move");
    brokers.simulation.run_for(SETTLE);
}

/// Leaves an empty mount point in place of the second disk, and returns what was on it.
fn unmount(brokers: &mut Brokers, node: i32) -> Backup {
    let disk = Backup::take(brokers, node);
    Backup([].into()).restore_part(brokers, node, SECOND);
    disk
}

fn assert_unavailable(brokers: &mut Brokers, node: i32) {
    brokers.start();
    brokers.simulation.run_for(SETTLE);
    let seen = brokers.client_of(node, async move |mut client| {
        let leader = client.partitions().await.expect("a good network")[0].leader;
        leader.filter(|leader| *leader != node).or(client
            .end_offset(TOPIC, 0)
            .await
            .ok()
            .map(|_| node))
    });
    assert_eq!(seen, None, "a replica is served");
}

/// Like [`on_second_disk`], but the stopped leader has a seventh record and is alone in the ISR.
fn ahead_on_second_disk() -> (Brokers, i32) {
    let (mut brokers, leader, _) = on_second_disk();
    set(&mut brokers, "min.insync.replicas", "1");
    put_large(&mut brokers, 1);
    brokers.stop([leader]);
    (brokers, leader)
}

/// Returns a cluster whose leader has just replicated its log into the empty mount point of
/// its second disk, and the contents of that disk.
fn under_the_mount_point() -> (Brokers, i32, i32, Backup) {
    let (mut brokers, leader, follower) = on_second_disk();
    brokers.start();
    brokers.wait_in_sync();
    set(&mut brokers, "min.insync.replicas", "1");
    brokers.stop([leader]);
    let disk = unmount(&mut brokers, leader);
    brokers.start();
    brokers.wait_in_sync();
    let second = brokers.member(leader).second();
    move_log(&mut brokers, leader, second);
    (brokers, leader, follower, disk)
}

/// Records that it acknowledged on the empty mount point would vanish under the disk.
#[test]
fn an_unreplicated_partition_waits_for_the_only_disk_of_its_broker() {
    let mut brokers = Brokers::serving(0);
    create(&mut brokers, 1);
    put(&mut brokers, "one");
    let node = brokers.wait_in_sync().remove(0).replicas[0];
    brokers.stop([node]);
    let disk = Backup::take(&brokers, node);
    brokers.lose_disk(node);
    for _ in 0..2 {
        brokers.start();
        let read = brokers.client_of(node, async |mut client| client.all(TOPIC).await);
        assert!(read.is_err(), "{read:?}");
        brokers.stop([node]);
    }
    disk.restore(&mut brokers, node);
    brokers.start();
    assert_eq!(all(&mut brokers), ["one"]);

    brokers.stop([node]);
    brokers.lose_disk(node);
    touch(&mut brokers, node, "/accept-directory-loss");
    brokers.start();
    assert_eq!(put(&mut brokers, "two"), 0);
}

#[test]
fn a_disk_is_mounted_over_the_last_log_in_sync() {
    for is_unreplicated in [false, true] {
        let (mut brokers, leader, follower, disk) = under_the_mount_point();
        if is_unreplicated {
            reassign(&mut brokers, vec![leader]);
        }
        brokers.stop([follower]);
        put_large(&mut brokers, 1);
        brokers.stop([leader]);
        let mount_point = Backup::take(&brokers, leader);
        disk.restore_part(&mut brokers, leader, SECOND);
        for _ in 0..2 {
            assert_unavailable(&mut brokers, leader);
            brokers.stop([leader]);
        }
        mount_point.restore_part(&mut brokers, leader, SECOND);
        brokers.start();
        if !is_unreplicated {
            set(&mut brokers, "unclean.leader.election.enable", "true");
        }
        assert_eq!(all(&mut brokers).len(), 7);
    }
}

/// The replica was offline before the disk came back, but has not waited for that one.
#[test]
fn a_disk_is_mounted_over_an_unreplicated_log_that_was_offline() {
    let (mut brokers, leader, _, disk) = under_the_mount_point();
    reassign(&mut brokers, vec![leader]);
    put_large(&mut brokers, 1);
    brokers.stop([leader]);
    let (host, second) = (brokers.member(leader).host, brokers.member(leader).second());
    brokers.simulation.fail_directory(host, second).expect("it is there");
    run_briefly(&mut brokers, leader);
    brokers.simulation.repair_directories(host);
    disk.restore_part(&mut brokers, leader, SECOND);
    assert_unavailable(&mut brokers, leader);
}

#[test]
fn an_unreplicated_log_that_has_waited_for_its_disk_stays_online() {
    let (mut brokers, leader, _) = on_second_disk();
    reassign(&mut brokers, vec![leader]);
    brokers.stop([leader]);
    let disk = unmount(&mut brokers, leader);
    brokers.start();
    // Some of these get the mount point, so the broker cannot give it up afterwards.
    let other = TopicSpec { replicas: 1, ..TopicSpec::durable("other", 20) };
    brokers.client(async move |mut client| client.create_topic(&other).await).expect("it is new");
    brokers.simulation.run_for(SETTLE);
    brokers.stop([leader]);
    disk.restore_part(&mut brokers, leader, SECOND);
    for _ in 0..2 {
        run_briefly(&mut brokers, leader);
    }
    brokers.start();
    let end = brokers.client_of(leader, async |mut client| client.end_offset(TOPIC, 0).await);
    assert_eq!(end.ok(), Some(6));
}

#[test]
fn the_log_of_a_follower_is_moved_away_and_the_leader_is_restored() {
    // The follower is in the ELR or not.
    for minimum in ["2", "1"] {
        let (mut brokers, leader, follower) = start();
        set(&mut brokers, "min.insync.replicas", minimum);
        let backup = Backup::take(&brokers, leader);
        put_large(&mut brokers, 1);
        brokers.stop([follower]);
        brokers.stop([leader]);
        backup.restore(&mut brokers, leader);
        Backup([].into()).restore_part(&mut brokers, follower, "/orders-0/");
        run_briefly(&mut brokers, follower);
        assert_unavailable(&mut brokers, leader);
    }
}

#[test]
fn an_unreplicated_log_returns_after_its_disk_has_failed_and_was_unmounted() {
    let (mut brokers, leader, _) = on_second_disk();
    reassign(&mut brokers, vec![leader]);
    brokers.stop([leader]);
    let (host, second) = (brokers.member(leader).host, brokers.member(leader).second());
    brokers.simulation.fail_directory(host, second).expect("it is there");
    run_briefly(&mut brokers, leader);
    brokers.simulation.repair_directories(host);
    let disk = unmount(&mut brokers, leader);
    run_briefly(&mut brokers, leader);
    disk.restore_part(&mut brokers, leader, SECOND);
    brokers.start();
    let end = brokers.client_of(leader, async |mut client| client.end_offset(TOPIC, 0).await);
    assert_eq!(end.ok(), Some(6));
}

#[test]
fn a_disk_that_returns_beside_one_that_was_restored_meanwhile_keeps_its_log() {
    let (mut brokers, leader, follower) = start();
    let (backup, second) = (Backup::take(&brokers, leader), brokers.member(leader).second());
    move_log(&mut brokers, leader, second);
    set(&mut brokers, "min.insync.replicas", "1");
    brokers.stop([follower]);
    brokers.stop([leader]);
    let disk = unmount(&mut brokers, leader);
    run_briefly(&mut brokers, leader);
    let mount_point = Backup::take(&brokers, leader);
    backup.restore(&mut brokers, leader);
    mount_point.restore_part(&mut brokers, leader, SECOND);
    run_briefly(&mut brokers, leader);
    disk.restore_part(&mut brokers, leader, SECOND);
    run_briefly(&mut brokers, leader);
    let files = Backup::take(&brokers, leader).0;
    assert!(files.keys().any(|name| name.starts_with("-second/orders-0/")));
}

#[test]
fn a_disk_is_missing_again_when_the_replica_that_lags_returns() {
    let (mut brokers, leader) = ahead_on_second_disk();
    let disk = unmount(&mut brokers, leader);
    run_briefly(&mut brokers, leader);
    disk.restore_part(&mut brokers, leader, SECOND);
    run_briefly(&mut brokers, leader);
    unmount(&mut brokers, leader);
    assert_unavailable(&mut brokers, leader);
}

#[test]
fn a_failed_disk_returns_while_the_one_that_took_over_its_log_fails() {
    let (mut brokers, leader, follower) = start();
    let (first, second) = (brokers.member(leader).data.clone(), brokers.member(leader).second());
    // The first directory has the controller's data, and must not fail.
    let (host, third) = (brokers.member(leader).host, format!("{first}-third"));
    move_log(&mut brokers, leader, second.clone());
    set(&mut brokers, "min.insync.replicas", "1");
    brokers.stop([leader]);
    brokers.set(&format!("log.dirs={third},{second},{first}"));
    brokers.set(&format!("metadata.log.dir={first}"));
    brokers.simulation.fail_directory(host, second).expect("it is there");
    brokers.start();
    for replicas in [vec![follower], vec![follower, leader]] {
        reassign(&mut brokers, replicas);
        brokers.simulation.run_for(SETTLE);
    }
    assert!(Backup::take(&brokers, leader).0.keys().any(|it| it.starts_with("-third/orders-0/")));
    brokers.stop([follower]);
    put_large(&mut brokers, 1);
    brokers.stop([leader]);
    brokers.simulation.repair_directories(host);
    brokers.simulation.fail_directory(host, third).expect("it is there");
    assert_unavailable(&mut brokers, leader);
}

#[test]
fn a_log_that_was_moving_off_a_replaced_disk_is_replicated_again() {
    let (mut brokers, leader, _) = on_second_disk();
    brokers.start();
    brokers.wait_in_sync();
    brokers.stop([leader]);
    let (log, copy) = (format!("{SECOND}/{TOPIC}-0/"), format!("/{TOPIC}-0.{:032x}-future/", 1));
    let files = Backup::take(&brokers, leader).0.into_iter();
    let files = files.map(|(name, bytes)| (name.replace(&log, &copy), bytes));
    Backup(files.collect()).restore(&mut brokers, leader);
    unmount(&mut brokers, leader);
    brokers.start();
    let is_set_aside = |name: &String| name.contains("-stray/") && name.ends_with(".log");
    assert!(Backup::take(&brokers, leader).0.keys().any(is_set_aside));
    super::assert_equal_replicas(brokers);
}

#[test]
fn the_best_log_leads_by_itself_again_once_a_replaced_disk_has_caught_up() {
    let (mut brokers, leader, follower, _) = under_the_mount_point();
    brokers.stop([leader]);
    let backup = Backup::take(&brokers, leader);
    brokers.start();
    brokers.wait_in_sync();
    put_large(&mut brokers, 1);
    brokers.stop([follower]);
    brokers.stop([leader]);
    backup.restore(&mut brokers, leader);
    brokers.start();
    brokers.wait_in_sync();
    assert_eq!(all(&mut brokers).len(), 7);
}
