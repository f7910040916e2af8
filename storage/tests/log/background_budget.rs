//! Background writes beside large batches on a narrow drive.

use std::path::Path;
use std::time::Duration;

use ringlane_reactor::sim::Options;
use ringlane_reactor::{Device, OpenOptions, Queue, Reactor};

use crate::common::{batch_of, world};
use crate::narrow_drive::{commit, create};

const BANDWIDTH: u64 = 100 << 20;
const BUDGET_MIN: u64 = 32 << 20;
const STEP_BYTES: usize = 1 << 20;

/// Writes as compaction does: within the budget, and without waiting for each write.
async fn write_in_background(reactor: Reactor, device: Device) {
    let file = reactor.disk().open_direct(Path::new("/other"), OpenOptions::CREATE).await.unwrap();
    let write = async move |()| {
        let mut buffer = Reactor::current().direct_buffer(STEP_BYTES);
        loop {
            device.admit_write(STEP_BYTES as u64).await;
            let written;
            (written, buffer) = file.write(buffer, STEP_BYTES, 0).await;
            written.unwrap();
        }
    };
    reactor.for_each(Queue::Background, 16, vec![(); 16], write).await;
}

#[test]
fn the_budget_yields_to_large_commits_on_both_routes() {
    // The second size bypasses the journal.
    for batch_bytes in [128 << 10, 512 << 10] {
        let (mut simulation, host) = world(Options::seed(1));
        let (manager, logs) = simulation.block_on(host, |reactor| create(reactor, 1, false));
        simulation.narrow_disk(host, BANDWIDTH, 100_000);
        let (mut waits, rate) = simulation.block_on(host, move |reactor| async move {
            let background = write_in_background(reactor.clone(), manager.device().clone());
            let (batch, mut waits) = (batch_of(&[1], batch_bytes, None), Vec::new());
            commit(logs[0].clone(), batch.clone()).await;
            let _background = reactor.spawn(Queue::Background, background);
            for _ in 0..60 {
                waits.push(commit(logs[0].clone(), batch.clone()).await);
                reactor.sleep(Duration::from_millis(50)).await;
            }
            (waits.split_off(30), manager.device().background_rate())
        });
        waits.sort();
        let median = waits[waits.len() / 2];
        assert!(median < Duration::from_millis(40), "{batch_bytes}: {median:?} at {rate} B/s");
        assert!((BUDGET_MIN..2 * BANDWIDTH).contains(&rate), "{batch_bytes}: {rate} B/s");
    }
}
