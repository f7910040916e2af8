//! Tests moves to another log directory that meet a repair or a disk fault.

use std::cell::Cell;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::sim::{DiskFaults, Simulation};
use ringlane_reactor::{Queue, Reactor};
use ringlane_storage::{LogManager, Patch, Recovered, Relocation};

use crate::common::*;
use crate::scrub::{len, refused, with_log};

#[test]
fn a_move_to_another_directory_takes_a_repair_along() {
    let (mut simulation, host) = with_log();
    let file = dir().join("00000000000000000000.log");
    let intact = simulation.read_file(host, &file).unwrap();
    simulation.corrupt(host, &file, 3 * len() + 70).unwrap();
    simulation.block_on(host, async move |reactor: Reactor| {
        let log = open(&reactor, small()).await;
        let target = other_manager(&reactor).await;
        assert_eq!(refused(&log).await, [3]);
        let relocation = Rc::new(Relocation::new(&log, &target));
        let (moving, is_held) = (relocation.clone(), Rc::new(Cell::new(true)));
        let holds = is_held.clone();
        let moved = reactor.spawn(Queue::Background, async move {
            moving.run(&|_| Duration::from_millis(holds.get().into())).await
        });
        // The move pauses once it has copied the first segment.
        reactor.sleep(Duration::from_secs(1)).await;
        assert!(relocation.size_bytes() > 4 * len());
        let mut patch = Patch::new(&log, &log.damaged_ranges()[0]);
        assert!(patch.write(&intact[3 * len() as usize..]).await.unwrap());
        is_held.set(false);
        assert!(moved.await.unwrap());
        assert_eq!(refused(&log).await, [0; 0]);
    });
}

pub(crate) async fn other_manager(reactor: &Reactor) -> LogManager {
    let (disk, path) = (reactor.disk(), Path::new("/other"));
    disk.create_dir_all(path).await.unwrap();
    let recovered = Recovered::read(&disk, path).await.unwrap();
    let manager =
        LogManager::new(reactor, path, recovered.into(), manager_config(), Default::default());
    begin(&manager).await;
    manager
}

#[test]
fn a_log_is_deleted_with_the_copy_that_its_failed_move_has_left() {
    let (mut simulation, host) = with_log();
    let (log, moved) = simulation.block_on(host, async |reactor: Reactor| {
        let log = open(&reactor, small()).await;
        let relocation = Relocation::new(&log, &other_manager(&reactor).await);
        let run = async move { relocation.run(&|_| Duration::ZERO).await };
        (log, reactor.spawn(Queue::Background, run))
    });
    let has_arrived = |simulation: &Simulation| {
        simulation.files(host).iter().any(|path| path.starts_with("/other/orders-0/"))
    };
    assert!(simulation.run_until(has_arrived, Duration::from_secs(1)));
    simulation.set_disk_faults(host, DiskFaults { sync_error_one_in: 1, ..DiskFaults::default() });
    assert!(simulation.block_on(host, |_| moved).is_err());
    simulation.set_disk_faults(host, DiskFaults::default());
    // Its own directory is gone already.
    assert!(simulation.block_on(host, |_| log.delete()).is_err());
    assert!(!has_arrived(&simulation));
}

#[test]
fn a_cancelled_move_leaves_no_record_in_its_target() {
    let (mut simulation, host) = with_log();
    let (relocation, moved) = simulation.block_on(host, async |reactor: Reactor| {
        let log = open(&reactor, small()).await;
        let relocation = Rc::new(Relocation::new(&log, &other_manager(&reactor).await));
        let moving = relocation.clone();
        let run = async move { moving.run(&|_| Duration::ZERO).await };
        (relocation, reactor.spawn(Queue::Background, run))
    });
    let is_whole = |simulation: &Simulation| {
        simulation.files(host).iter().any(|path| path.ends_with("-future/partition.metadata"))
    };
    assert!(simulation.run_until(is_whole, Duration::from_secs(1)));
    relocation.cancel();
    simulation.block_on(host, async |reactor: Reactor| {
        assert!(!moved.await.unwrap());
        let recovered = Recovered::read(&reactor.disk(), Path::new("/other")).await.unwrap();
        assert!(!recovered.knows(KEY));
    });
}
