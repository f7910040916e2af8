//! The last in-sync replica loses records with a disk, and an operator brings its broker back. It
//! must not lead while an eligible replica, which is down, has them all.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Options};

use super::bad_disk::put_large;
use super::{TOPIC, all, create, insist, leader_and_follower};
use crate::several::backups::Backup;
use crate::several::{Brokers, SECOND};

const SETTLE: Duration = Duration::from_secs(5);

/// Lets `lose` act on the killed leader, boots it, and checks that no record is lost.
fn assert_waits(lose: impl FnOnce(&mut Brokers, i32)) {
    // Five voters, so that two can be down.
    let mut brokers = Brokers::new(Options::seed(0), 5);
    brokers.add_directories();
    brokers.start();
    create(&mut brokers, 2);
    put_large(&mut brokers, 6);
    let (leader, follower) = leader_and_follower(&mut brokers);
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

#[test]
fn its_corrupt_log_is_given_up() {
    assert_waits(|brokers, node| {
        brokers.boot(node);
        brokers.simulation.run_for(SETTLE);
        brokers.stop([node]);
        let remove = |brokers: &mut Brokers, prefix: &str| {
            Backup([].into()).restore_part(brokers, node, prefix);
        };
        remove(brokers, &format!("/{TOPIC}-0/{:020}.", 0));
        brokers.boot(node);
        brokers.simulation.run_for(SETTLE);
        brokers.stop([node]);
        let file = "/accept-segment-loss";
        Backup([(file.into(), Vec::new())].into()).restore_part(brokers, node, file);
    });
}

/// The log was created again in the other directory, but the replica to copy has lost its disk.
#[test]
fn a_directory_that_returns_has_the_only_records() {
    let mut brokers = Brokers::new(Options::seed(0), 5);
    brokers.add_directories();
    brokers.start();
    create(&mut brokers, 2);
    put_large(&mut brokers, 6);
    let (leader, follower) = leader_and_follower(&mut brokers);
    let second = brokers.member(leader).second();
    let moved =
        brokers.client_of(leader, async move |mut client| client.move_log(TOPIC, 0, &second).await);
    moved.expect("it can move");
    brokers.simulation.run_for(SETTLE);
    brokers.stop([follower]);
    brokers.lose_disk(follower);
    for has_second in [false, true] {
        brokers.stop([leader]);
        brokers.member_mut(leader).has_second = has_second;
        brokers.set(&format!("unclean.leader.election.enable={has_second}"));
        brokers.boot(leader);
        brokers.simulation.run_for(SETTLE);
    }
    brokers.start();
    assert_eq!(all(&mut brokers).len(), 6);
}
