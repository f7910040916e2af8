//! The log file, cut and damaged at every place, and after a failed sync.

use super::*;
use crate::command::Command;
use crate::raft::store::records::EntryRecord;
use crate::raft::types::{Entry, LeaderId, LogId};
use openraft::EntryPayload;
use ringlane_reactor::Reactor;
use ringlane_reactor::sim::{CrashKind, DiskFaults, Options, Simulation};

/// A group of one entry whose archive is `len` bytes and more.
fn group(index: u64, len: usize) -> LogGroup {
    let log_id = LogId { leader_id: LeaderId { term: 1, node_id: 1 }, index };
    let payload =
        EntryPayload::Normal(Command::SetClusterId { cluster_id: "x".repeat(len) }.into());
    let entries = vec![EntryRecord::from(&Entry { log_id, payload })];
    LogGroup { purged: None, committed: None, keep_through: None, entries }
}

fn file(groups: &[LogGroup]) -> Vec<u8> {
    groups.iter().flat_map(|group| frame::encode(Kind::Log, group)).collect()
}

#[test]
fn a_tail_cut_anywhere_leaves_the_groups_before_it() {
    let groups = [group(0, 10), group(1, 300), group(2, 40)];
    let bytes = file(&groups);
    let ends: Vec<usize> = (0..=3).map(|count| file(&groups[..count]).len()).collect();
    for len in 0..=bytes.len() {
        let whole = ends.iter().rposition(|&end| end <= len).expect("the empty file is whole");
        let expected = (groups[..whole].to_vec(), ends[whole]);
        assert_eq!(scan(&bytes[..len]), Ok(expected), "cut at {len}");
    }
}

#[test]
fn a_torn_tail_with_zeros_or_rubbish_is_cut_off() {
    let groups = [group(0, 10), group(1, 300)];
    let first = file(&groups[..1]).len();
    for filling in [0, 0xa5] {
        let mut bytes = file(&groups);
        bytes[first + 100..].fill(filling);
        assert_eq!(scan(&bytes), Ok((groups[..1].to_vec(), first)));
    }
}

#[test]
fn damage_before_a_whole_group_is_no_torn_tail() {
    let bytes = file(&[group(0, 10), group(1, 300), group(2, 40)]);
    let last = file(&[group(0, 10), group(1, 300)]).len();
    for at in (0..last).step_by(7) {
        let mut damaged = bytes.clone();
        damaged[at] ^= 1;
        assert!(matches!(scan(&damaged), Err(FrameError::Foreign(_))), "damaged at {at}");
    }
}

#[test]
fn a_group_whose_sync_failed_is_durable_once_the_next_process_has_read_it() {
    let found = (0..30).map(reopen_after_a_failed_sync);
    assert!(found.sum::<usize>() > 0, "the page cache sometimes retains the group");
}

/// Returns how many groups the second process has found.
fn reopen_after_a_failed_sync(seed: u64) -> usize {
    let mut simulation = Simulation::new(Options::seed(seed));
    let host = simulation.host("node", [10, 0, 0, 1].into(), 1);
    let open = async |reactor: &Reactor| {
        let opened = LogFile::open(&Space::new(reactor), Path::new("/log")).await;
        reactor.disk().sync_dir(Path::new("/")).await.expect("a good disk");
        opened.expect("it is whole")
    };
    let log = simulation.block_on(host, async move |reactor| open(&reactor).await.0);
    simulation.set_disk_faults(host, DiskFaults { sync_error_one_in: 1, ..DiskFaults::default() });
    assert!(simulation.block_on(host, async move |_| log.append(&group(0, 5000)).await).is_err());
    simulation.set_disk_faults(host, DiskFaults::default());
    simulation.crash(host, CrashKind::Process);
    let found = simulation.block_on(host, async move |reactor| {
        let (log, groups) = open(&reactor).await;
        log.append(&group(1, 10)).await.expect("a good disk");
        groups.len()
    });
    simulation.crash(host, CrashKind::Power);
    let durable = simulation.block_on(host, async move |reactor| open(&reactor).await.1.len());
    assert_eq!(durable, found + 1);
    found
}

#[test]
fn damage_in_the_last_synced_group_is_no_torn_tail() {
    for is_rewritten in [false, true] {
        let mut simulation = Simulation::new(Options::seed(0));
        let host = simulation.host("node", [10, 0, 0, 1].into(), 1);
        simulation.block_on(host, async move |reactor| {
            let (log, _) = LogFile::open(&Space::new(&reactor), Path::new("/log")).await.unwrap();
            log.append(&group(0, 10)).await.expect("a good disk");
            log.append(&group(1, 10)).await.expect("a good disk");
            if is_rewritten {
                log.rewrite(&group(1, 10)).await.expect("a good disk");
            }
        });
        let mut bytes = simulation.read_file(host, "/log").expect("it was written");
        let expected = &[group(0, 10), group(1, 10)][usize::from(is_rewritten)..];
        assert_eq!(scan(&bytes).expect("it is whole").0, expected);
        bytes[file(expected).len() - 40] ^= 1;
        assert!(matches!(scan(&bytes), Err(FrameError::Foreign(_))));
    }
}

#[test]
fn a_torn_tail_is_kept_aside_unless_it_is_zeros() {
    for (tail, is_kept) in [([0; 48], false), ([7; 48], true)] {
        let mut simulation = Simulation::new(Options::seed(0));
        let host = simulation.host("node", [10, 0, 0, 1].into(), 1);
        let whole = file(&[group(0, 10)]);
        simulation.write_file(host, "/log", &[&whole[..], &tail].concat()).expect("a good disk");
        simulation.block_on(host, async |reactor| {
            LogFile::open(&Space::new(&reactor), Path::new("/log")).await.expect("it opens");
        });
        assert_eq!(simulation.read_file(host, "/log").ok(), Some(whole));
        assert_eq!(simulation.read_file(host, "/log.torn").ok(), is_kept.then(|| tail.to_vec()));
    }
}
