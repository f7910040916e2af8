//! How the broker drives the core: a producer starts, writes to a partition and commits, through
//! the public interface alone.

use ringlane_batch::{LeaderEpoch, PartitionIndex, ProducerId};
use ringlane_reactor::Instant;

use crate::transaction::{
    AddRequest, EndRequest, InitRequest, Now, Partitions, RequestToken, Response,
    TransactionConfig, TransactionResult, TransactionVersion, Transactions,
};

#[test]
fn init_add_commit_mark() {
    let now = Now { instant: Instant::from_nanos(0), wall_clock_ms: 1_700_000_000_000 };
    let mut transactions = Transactions::new(TransactionConfig::default(), LeaderEpoch(7));

    // A new transactional id wants a producer id, then a record.
    let init = InitRequest {
        token: RequestToken(1),
        transactional_id: "payments".to_owned(),
        timeout_ms: 60_000,
        expected: None,
        two_phase_commit: false,
        keep_prepared: false,
    };
    let effects = transactions.init(init, now);
    let effects = transactions.allocated(effects.producer_ids[0], Some(ProducerId(40)), now);
    let effects = transactions.appended(effects.appends[0].id, Ok(()), now);
    let [Response::Init(RequestToken(1), Ok(producer))] = effects.answers[..] else { panic!() };

    // The partition's broker asks for this when the producer writes for the first time.
    let partitions: Partitions = [("orders", PartitionIndex(0))].into_iter().collect();
    let add = AddRequest {
        token: RequestToken(2),
        transactional_id: "payments".to_owned(),
        producer,
        partitions: partitions.clone(),
        client_version: TransactionVersion::V2,
    };
    let effects = transactions.add(add, now);
    let effects = transactions.appended(effects.appends[0].id, Ok(()), now);
    assert_eq!(effects.answers, [Response::Add(RequestToken(2), Ok(()))]);

    // The client is answered when the decision is stored, before the markers are written.
    let end = EndRequest {
        token: RequestToken(3),
        transactional_id: "payments".to_owned(),
        producer,
        result: TransactionResult::Commit,
        client_version: TransactionVersion::V2,
    };
    let effects = transactions.end(end, now);
    let effects = transactions.appended(effects.appends[0].id, Ok(()), now);
    assert!(matches!(effects.answers[..], [Response::End(RequestToken(3), Ok(_))]));

    // The markers go to the partitions' leaders. Each partition is reported, alone or with others.
    let markers = &effects.markers[0];
    assert_eq!((markers.coordinator_epoch, &markers.partitions), (LeaderEpoch(7), &partitions));
    let effects = transactions.marked(markers.id, &partitions, now);
    let effects = transactions.appended(effects.appends[0].id, Ok(()), now);
    assert_eq!(effects, Default::default());

    // The shell sleeps until the deadline, then ticks: here the transactional id expires.
    let now = Now { instant: transactions.next_deadline().unwrap(), ..now };
    let effects = transactions.tick(now);
    assert_eq!(effects.appends[0].records[0].value, None, "a tombstone");
    let _ = transactions.appended(effects.appends[0].id, Ok(()), now);
    assert_eq!(transactions.next_deadline(), None);
}
