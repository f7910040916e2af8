//! The batches that an idempotent producer has in flight when one of them finds no space.

use ringlane_reactor::Reactor;
use ringlane_reactor::sim::{DiskFaults, Options};
use ringlane_storage::{AppendError, LogConfig, Origin};

use crate::common::*;

#[test]
fn no_batch_overtakes_one_that_found_no_space() {
    let (mut simulation, host) = world(Options::seed(1));
    let faults = DiskFaults { capacity_bytes: 4 << 20, ..DiskFaults::default() };
    simulation.set_disk_faults(host, faults);
    simulation.block_on(host, async |reactor: Reactor| {
        let log = create(&reactor, LogConfig { durable: false, ..LogConfig::default() }).await;
        let produce = async |sequence, bytes| {
            let mut batch = batch_of(&[0], bytes, Some((7, 0, sequence)));
            log.append(&mut batch, EPOCH, Origin::Client, 0).await.map(|at| at.base_offset.0)
        };
        // The log does not know the producer at first.
        for first in [0, 2] {
            assert_eq!(produce(first, 4 << 20).await, Err(AppendError::StorageFull));
            assert_eq!(produce(first + 1, 10).await, Err(AppendError::StorageFull));
            assert_eq!(produce(first, 10).await, Ok(first.into()));
            assert_eq!(produce(first + 1, 10).await, Ok((first + 1).into()));
        }
        assert!(matches!(produce(9, 10).await, Err(AppendError::OutOfOrderSequence { .. })));
    });
}
