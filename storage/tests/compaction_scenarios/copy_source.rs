//! A log never relies on a source that its file `copy-source` does not name. After a restart, it
//! would continue the copy of one leader with the history of another.

use ringlane_batch::{LeaderEpoch, Offset};
use ringlane_reactor::sim::{CrashKind, DiskFaults};
use ringlane_storage::CopySource;

use crate::common::*;
use crate::{COMPACTION, compacted, filled};

fn source(epoch: i32) -> Option<CopySource> {
    let (leader_epoch, last_batch_epoch) = (LeaderEpoch(epoch), LeaderEpoch(epoch));
    let (log_end, cleaned_end) = (Offset(1000), Offset(500));
    Some(CopySource { leader_epoch, last_batch_epoch, log_end, cleaned_end })
}

#[test]
fn a_failed_write_of_the_source_is_reported_and_repeated_before_the_copy_goes_on() {
    let healthy = DiskFaults::default();
    let faults = [
        DiskFaults { write_error_one_in: 1, ..healthy },
        DiskFaults { capacity_bytes: 0, ..healthy },
        DiskFaults { no_descriptors: true, ..healthy },
    ];
    for (faults, is_repeated) in faults.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let (mut simulation, host) = filled(1, 40, compacted(COMPACTION));
        let log = simulation.block_on(host, |reactor| async move {
            let log = open(&reactor, compacted(COMPACTION)).await;
            log.compaction().set_source(source(1)).await.expect("a good disk");
            log
        });
        simulation.set_disk_faults(host, faults);
        let log = simulation.block_on(host, |_| async move {
            for _ in 0..2 {
                let error = log.compaction().set_source(source(2)).await.expect_err("a bad disk");
                assert!(error.to_string().contains("copy-source"), "{error}");
            }
            assert!(log.inherit_compaction(Offset(900), Offset::ZERO).await.is_err());
            assert_eq!(log.required_end(), Offset::ZERO);
            log
        });
        simulation.set_disk_faults(host, healthy);
        simulation.block_on(host, move |_| async move {
            if is_repeated {
                log.inherit_compaction(Offset(900), Offset::ZERO).await.expect("a good disk");
            }
        });
        simulation.crash(host, CrashKind::Power);
        let found = simulation.block_on(host, |reactor| async move {
            let log = open(&reactor, compacted(COMPACTION)).await;
            (log.compaction().source(), log.required_end())
        });
        let expected = if is_repeated { (source(2), Offset(900)) } else { (source(1), Offset(0)) };
        assert_eq!(found, expected, "{faults:?}");
    }
}
