//! The last in-sync replica loses records with a disk, and an operator brings its broker back. It
//! must not lead while an eligible replica, which is down, has them all.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Options};

use super::bad_disk::put_large;
use super::{TOPIC, all, create, insist, leader_and_follower};
use crate::client::admin;
use crate::member::SECOND;
use crate::multi_broker::Brokers;
use crate::multi_broker::backups::Backup;

const LOG: &str = "/orders-0/";
pub(super) const SETTLE: Duration = Duration::from_secs(5);

/// Returns a cluster with six records, and their leader and follower.
pub(super) fn start() -> (Brokers, i32, i32) {
    // Five voters, so that two can be down.
    let mut brokers = Brokers::new(Options::seed(0), 5);
    brokers.add_directories();
    brokers.start();
    create(&mut brokers, 2);
    put_large(&mut brokers, 6);
    let (leader, follower) = leader_and_follower(&mut brokers);
    (brokers, leader, follower)
}

/// Lets `lose` act on the killed leader, boots it, and checks that no record is lost.
fn assert_waits(lose: impl FnOnce(&mut Brokers, i32)) {
    let (mut brokers, leader, follower) = start();
    brokers.stop([follower]);
    brokers.simulation.run_for(SETTLE);
    brokers.crash(leader, CrashKind::Process);
    lose(&mut brokers, leader);
    brokers.boot(leader);
    brokers.simulation.run_for(SETTLE);
    let seen = brokers.client_of(leader, async |mut client| {
        insist(&mut client, async |client| client.partitions().await).await
    });
    assert_eq!(seen[0].leader, None);
    brokers.start();
    brokers.wait_in_sync();
    assert_eq!(all(&mut brokers).len(), 6);
}

/// Only that directory lists the others, and the second has a journal without a trace of the log.
#[test]
fn its_first_directory_is_removed_from_log_dirs() {
    assert_waits(|brokers, node| {
        let files = Backup::take(brokers, node).0.into_iter();
        let second =
            files.filter_map(|(name, bytes)| Some((name.strip_prefix(SECOND)?.to_owned(), bytes)));
        brokers.member_mut(node).has_second = false;
        Backup(second.collect()).restore(brokers, node);
    });
}

#[test]
fn the_loss_of_its_journal_is_accepted() {
    assert_waits(|brokers, node| {
        let mut files = Backup::take(brokers, node);
        files.0.retain(|name, _| !name.starts_with("/journal/"));
        files.0.insert("/accept-journal-loss".into(), Vec::new());
        files.restore(brokers, node);
    });
}

/// Starts a broker, and shuts it down cleanly.
pub(super) fn run_briefly(brokers: &mut Brokers, node: i32) {
    brokers.boot(node);
    brokers.simulation.run_for(SETTLE);
    brokers.stop([node]);
}

fn change_files(brokers: &mut Brokers, node: i32, change: impl Fn(&str) -> Option<String>) {
    let files = Backup::take(brokers, node).0.into_iter();
    let changed = files.filter_map(|(name, bytes)| Some((change(&name)?, bytes)));
    Backup(changed.collect()).restore(brokers, node);
}

fn remove(brokers: &mut Brokers, node: i32, part: &str) {
    change_files(brokers, node, |name| (!name.contains(part)).then(|| name.to_owned()));
}

pub(super) fn touch(brokers: &mut Brokers, node: i32, file: &str) {
    Backup([(file.into(), Vec::new())].into()).restore_part(brokers, node, file);
}

fn move_log_by_hand(brokers: &mut Brokers, node: i32) {
    change_files(brokers, node, |name| Some(name.replace(LOG, &[SECOND, LOG].concat())));
}

#[test]
fn its_corrupt_log_is_given_up() {
    assert_waits(|brokers, node| {
        run_briefly(brokers, node);
        remove(brokers, node, &format!("{LOG}{:020}.", 0));
        run_briefly(brokers, node);
        touch(brokers, node, "/accept-segment-loss");
    });
}

#[test]
fn its_kept_journal_entries_are_given_up() {
    for is_moved in [true, false] {
        assert_waits(|brokers, node| {
            if is_moved {
                move_log_by_hand(brokers, node)
            } else {
                remove(brokers, node, LOG)
            }
            run_briefly(brokers, node);
            remove(brokers, node, ".kept");
        });
    }
}

#[test]
fn an_old_copy_of_its_log_is_put_into_another_directory() {
    assert_waits(|brokers, node| {
        run_briefly(brokers, node);
        remove(brokers, node, &format!("{LOG}{:020}.", 4));
        move_log_by_hand(brokers, node);
    });
}

#[test]
fn its_directory_is_restored_while_another_is_offline() {
    assert_waits(|brokers, node| {
        // As a backup from before the topic was created.
        let mut files = Backup::take(brokers, node).0;
        let journal = files.iter().filter_map(|(name, bytes)| {
            let name = name.strip_prefix(SECOND).filter(|name| name.starts_with("/journal/"))?;
            Some((name.to_owned(), bytes.clone()))
        });
        let journal: Vec<_> = journal.collect();
        files.retain(|name, _| !name.starts_with(LOG) && !name.starts_with("/journal/"));
        files.extend(journal.into_iter().chain([("/directory-generation".into(), b"1".into())]));
        Backup(files).restore(brokers, node);
        let (host, second) = (brokers.member(node).host, brokers.member(node).second());
        brokers.simulation.fail_directory(host, second).expect("it is there");
        run_briefly(brokers, node);
        brokers.simulation.repair_directories(host);
    });
}

#[test]
fn the_acceptance_of_a_directory_loss_holds_for_one_startup() {
    let mut brokers = Brokers::serving(0);
    brokers.stop([1]);
    touch(&mut brokers, 1, "/accept-directory-loss");
    brokers.start();
    assert!(!Backup::take(&brokers, 1).0.contains_key("/accept-directory-loss"));
}

pub(super) fn reassign(brokers: &mut Brokers, replicas: Vec<i32>) {
    let assignments = [(TOPIC, 0, Some(replicas))];
    brokers.client(async move |mut client| {
        insist(&mut client, async |client| admin::reassign(client, &assignments).await).await;
    });
}

/// Like [`start`], with the leader's log in its second directory, and the follower stopped.
pub(super) fn on_second_disk() -> (Brokers, i32, i32) {
    let (mut brokers, leader, follower) = start();
    let second = brokers.member(leader).second();
    let moved =
        brokers.client_of(leader, async move |mut client| client.move_log(TOPIC, 0, &second).await);
    moved.expect("it can move");
    brokers.simulation.run_for(SETTLE);
    brokers.stop([follower]);
    (brokers, leader, follower)
}

#[test]
fn its_election_with_an_offline_log_completes_no_reassignment() {
    let (mut brokers, leader, follower) = on_second_disk();
    brokers.stop([leader]);
    brokers.wait_without(leader);
    reassign(&mut brokers, vec![leader]);
    let (host, second) = (brokers.member(leader).host, brokers.member(leader).second());
    brokers.simulation.fail_directory(host, second).expect("it is there");
    for node in [leader, follower] {
        brokers.boot(node);
        brokers.simulation.run_for(SETTLE);
    }
    assert!(Backup::take(&brokers, follower).0.keys().any(|name| name.contains(LOG)));
    assert_eq!(all(&mut brokers).len(), 6);
}

/// The log was created again in the other directory, but the replica to copy has lost its disk.
#[test]
fn a_directory_that_returns_has_the_only_records() {
    let (mut brokers, leader, follower) = on_second_disk();
    brokers.lose_disk(follower);
    for has_second in [false, true] {
        brokers.stop([leader]);
        brokers.member_mut(leader).has_second = has_second;
        brokers.boot(leader);
        brokers.simulation.run_for(SETTLE);
    }
    brokers.start();
    let unclean = [("unclean.leader.election.enable", "true")];
    let configured =
        brokers.client(async move |mut it| admin::configure(&mut it, TOPIC, &unclean).await);
    configured.expect("a good network");
    assert_eq!(all(&mut brokers).len(), 6);
}

/// Either log could be current: the restored directory may also hold one from before a move.
#[test]
fn no_log_is_set_aside_when_a_directory_returns_beside_a_restored_one() {
    let (mut brokers, leader, follower) = on_second_disk();
    brokers.start();
    brokers.wait_in_sync();
    brokers.stop([leader]);
    let generation = "/directory-generation";
    Backup([(generation.into(), b"1".into())].into()).restore_part(
        &mut brokers,
        leader,
        generation,
    );
    let (host, second) = (brokers.member(leader).host, brokers.member(leader).second());
    brokers.simulation.fail_directory(host, second).expect("it is there");
    brokers.start();
    for replicas in [vec![follower], vec![follower, leader]] {
        reassign(&mut brokers, replicas);
        brokers.wait_in_sync();
    }
    put_large(&mut brokers, 1);
    brokers.stop([follower]);
    brokers.stop([leader]);
    brokers.simulation.repair_directories(host);
    brokers.boot(leader);
    brokers.simulation.run_for(SETTLE);
    let files = Backup::take(&brokers, leader).0;
    for log in [LOG.to_owned(), [SECOND, LOG].concat()] {
        assert!(files.keys().any(|name| name.starts_with(&log)), "{:?}", files.keys());
    }
    brokers.start();
    brokers.simulation.run_for(SETTLE);
    brokers.stop([leader]);
    brokers.start();
    brokers.wait_in_sync();
    assert_eq!(all(&mut brokers).len(), 7);
}

#[test]
fn a_restored_log_does_not_replace_the_one_in_a_directory_that_was_given_up() {
    let (mut brokers, leader, follower) = start();
    let backup = Backup::take(&brokers, leader);
    let second = brokers.member(leader).second();
    let moved =
        brokers.client_of(leader, async move |mut client| client.move_log(TOPIC, 0, &second).await);
    moved.expect("it can move");
    brokers.simulation.run_for(SETTLE);
    brokers.stop([follower]);
    brokers.stop([leader]);
    let current = Backup::take(&brokers, leader);
    backup.restore(&mut brokers, leader);
    // The second disk is not mounted, and its mount point is empty.
    Backup([].into()).restore_part(&mut brokers, leader, SECOND);
    run_briefly(&mut brokers, leader);
    current.restore_part(&mut brokers, leader, SECOND);
    for _ in 0..2 {
        run_briefly(&mut brokers, leader);
        let files = Backup::take(&brokers, leader).0;
        assert!(files.keys().any(|name| name.starts_with(&[SECOND, LOG].concat())));
    }
}

/// Such a backup looks like a directory that was just added.
#[test]
fn its_backup_has_neither_a_generation_nor_a_log() {
    let mut brokers = Brokers::new(Options::seed(0), 5);
    brokers.start();
    let mut backups = Vec::from_iter(brokers.nodes().map(|node| Backup::take(&brokers, node)));
    create(&mut brokers, 2);
    put_large(&mut brokers, 6);
    let (leader, follower) = leader_and_follower(&mut brokers);
    brokers.stop([follower]);
    brokers.stop([leader]);
    let mut backup = backups.remove(leader as usize - 1);
    backup.0.remove("/directory-generation");
    backup.restore(&mut brokers, leader);
    brokers.boot(leader);
    brokers.simulation.run_for(SETTLE);
    let seen = brokers.client_of(leader, async |mut client| client.partitions().await);
    assert_eq!(seen.expect("a good network")[0].leader, None);
    brokers.start();
    assert_eq!(all(&mut brokers).len(), 6);
}

/// The copy would get current generations, and be served once the other directory is missing.
#[test]
fn a_copy_by_hand_is_set_aside_while_another_broker_leads() {
    let (mut brokers, leader, _) = start();
    brokers.crash(leader, CrashKind::Process);
    brokers.wait_without(leader);
    let mut files = Backup::take(&brokers, leader);
    let log = files.0.iter().filter(|(name, _)| name.starts_with(LOG));
    let copy = Vec::from_iter(log.map(|(name, bytes)| ([SECOND, name].concat(), bytes.clone())));
    files.0.extend(copy);
    files.restore(&mut brokers, leader);
    brokers.start();
    brokers.wait_in_sync();
    let files = Backup::take(&brokers, leader).0;
    assert!(!files.keys().any(|name| name.starts_with(&[SECOND, LOG].concat())));
    assert_eq!(all(&mut brokers).len(), 6);
}

#[test]
fn its_high_watermark_is_not_that_of_a_directory_that_its_log_has_left() {
    let (mut brokers, leader, follower) = on_second_disk();
    brokers.start();
    brokers.wait_in_sync();
    brokers.simulation.run_for(2 * SETTLE);
    let first = brokers.member(leader).data.clone();
    let moved =
        brokers.client_of(leader, async move |mut client| client.move_log(TOPIC, 0, &first).await);
    moved.expect("it can move");
    brokers.simulation.run_for(SETTLE);
    put_large(&mut brokers, 1);
    brokers.stop([follower]);
    brokers.stop([leader]);
    brokers.boot(leader);
    brokers.simulation.run_for(SETTLE);
    assert_eq!(all(&mut brokers).len(), 7);
}

#[test]
fn its_damage_is_remembered_across_a_restart() {
    let (mut brokers, leader, follower) = start();
    brokers.set("ringlane.scrub.interval.ms=1000");
    brokers.stop([follower]);
    brokers.stop([leader]);
    let mut files = Backup::take(&brokers, leader);
    files.0.get_mut(&format!("{LOG}{:020}.log", 0)).expect("it is there")[100] ^= 1;
    files.restore(&mut brokers, leader);
    brokers.boot(leader);
    brokers.simulation.run_for(SETTLE);
    reassign(&mut brokers, vec![leader]);
    brokers.stop([leader]);
    brokers.set("ringlane.scrub.interval.ms=3600000");
    for node in [leader, follower] {
        brokers.boot(node);
        brokers.simulation.run_for(2 * SETTLE);
    }
    assert_eq!(brokers.wait_in_sync()[0].replicas, [leader]);
    assert_eq!(all(&mut brokers).len(), 6);
}
