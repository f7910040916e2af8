//! Reads and writes, for mirrors, what share groups have settled after their start offsets.

use std::rc::Rc;

use ringlane_batch::{LeaderEpoch, Offset};
use ringlane_mirror::{Key, Settled};
use ringlane_share::state::{DeliveryState, Operation, Response, State, StateBatch};
use ringlane_wire::ErrorCode;

use crate::shard::Shard;
use crate::share::persister;

async fn call(shard: &Rc<Shard>, group: &str, (topic, index): Key, what: Operation) -> Response {
    persister::call(shard, &persister::key(group, topic, index.0), what).await
}

pub(super) async fn count(shard: &Rc<Shard>, group: &str, key: Key) -> Result<i64, ErrorCode> {
    Ok(call(shard, group, key, Operation::Summarize).await?.settled_count.max(0).into())
}

pub(crate) async fn read(shard: &Rc<Shard>, group: &str, key: Key) -> Result<Settled, ErrorCode> {
    let mut state = call(shard, group, key, Operation::Summarize).await?;
    if state.settled_count > 0 {
        // Without an epoch, the read fences no leader.
        state = call(shard, group, key, Operation::Read(LeaderEpoch::NONE)).await?;
    }
    let settled = state.batches.iter().filter(|it| it.state >= DeliveryState::Acknowledged);
    Ok(Settled::new(state.start_offset.0, settled.map(|it| it.offsets.start.0..it.offsets.end.0)))
}

/// Adds to the state of a reset. The coordinator refuses once a leader has read that state.
pub(super) async fn write(
    shard: &Rc<Shard>,
    group: &str,
    key: Key,
    settled: Settled,
) -> Result<(), ErrorCode> {
    let State { state_epoch, start_offset, .. } =
        call(shard, group, key, Operation::Summarize).await?;
    if start_offset != Offset(settled.start) {
        return Err(ErrorCode::FENCED_STATE_EPOCH);
    }
    let code = DeliveryState::Acknowledged.code();
    let batches = settled
        .ranges
        .iter()
        .filter_map(|&(first, end)| StateBatch::from_fields(first, end.saturating_sub(1), code, 1));
    let change =
        State { state_epoch, start_offset, batches: batches.collect(), ..State::default() };
    call(shard, group, key, Operation::Write(change)).await.map(drop)
}
