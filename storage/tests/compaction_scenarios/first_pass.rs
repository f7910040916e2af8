//! The first compaction of a log may be a mistake, so what it replaces waits for the delay.

use ringlane_storage::inspect::{Stored, StoredBatches, StoredLog};

use super::*;

/// Returns how many records the log's directory has.
async fn stored_count(reactor: &Reactor) -> i32 {
    let disk = reactor.disk();
    let log = StoredLog::of_directory(&disk, &dir()).await.expect("a good disk");
    let mut batches = StoredBatches::new(&disk, &log, Offset::ZERO..Offset(i64::MAX));
    let mut count = 0;
    while let Some(next) = batches.next().await.expect("a good disk") {
        let Stored::Batch(batch) = next else { panic!("{next:?}") };
        count += batch.record_count;
    }
    count
}

#[test]
fn only_the_first_pass_after_a_change_of_the_policy_keeps_what_it_replaces() {
    let (mut simulation, host) = filled(1, 200, small());
    simulation.block_on(host, |reactor| async move {
        let log = open(&reactor, small()).await;
        let delay = Duration::from_millis(small().file_delete_delay_ms as u64 + 1000);
        let served = async || rows(&log).await.len() as i32;
        for _ in 0..2 {
            let before = served().await;
            log.set_config(compacted(COMPACTION));
            clean(&reactor, &log).await.expect("it is due");
            assert!(served().await < 50 && stored_count(&reactor).await == before);
            // This round ends the first pass, with the segment that was active.
            fill(&log, 50).await;
            clean(&reactor, &log).await.expect("it is due");
            assert_eq!(stored_count(&reactor).await, before + 50);
            reactor.sleep(delay).await;
            fill(&log, 50).await;
            clean(&reactor, &log).await.expect("it is due");
            assert_eq!(stored_count(&reactor).await, served().await);
            log.set_config(small());
            fill(&log, 200).await;
        }
    });
}
