//! Applies the acknowledgements of a ShareFetch or a ShareAcknowledge, and waits until they are
//! stored.

use std::collections::BTreeMap;
use std::rc::Rc;

use ringlane_batch::LeaderEpoch;
use ringlane_share::partition::Acknowledgements;
use ringlane_share::sessions::SessionKey;
use ringlane_wire::ErrorCode;

use super::session;
use crate::apis::scatter::{Gather, PartitionResult, scatter};
use crate::apis::{Request, topics};
use crate::partition::PartitionKey;
use crate::race::join_all;
use crate::shard::Shard;

/// Limits the memory of one request's acknowledgements.
const RANGES_MAX: usize = 1 << 20;
const NO_LOCKS: &str = "The locks were lost in a leader change or a reset of the offsets.";

/// The error code and the message for one partition.
pub(super) type Outcome = (ErrorCode, Option<&'static str>);

/// The message for INVALID_RECORD_STATE, if that is the result.
type Refusal = Option<&'static str>;

/// The acknowledgements of a request, by partition.
#[derive(Default)]
pub(super) struct Parsed {
    partitions: BTreeMap<PartitionKey, PartitionResult<Acknowledgements>>,
    range_count: usize,
}

/// Acknowledgements that are applied, and on their way to the coordinator.
pub(super) struct Applied {
    keys: Vec<PartitionKey>,
    results: Gather<Refusal>,
}

impl Parsed {
    /// Adds batches: their first and last offset, and their types.
    pub(super) fn add<'a>(
        &mut self,
        key: PartitionKey,
        mut batches: impl Iterator<Item = ((i64, i64), &'a [i8])>,
        may_renew: bool,
    ) {
        let entry = self.partitions.entry(key).or_insert_with(|| Ok(Acknowledgements::default()));
        let Ok(all) = entry else { return };
        let before = all.range_count();
        let pushed = batches.try_for_each(|(range, types)| all.push(range, types, may_renew));
        self.range_count += all.range_count() - before;
        if pushed.is_err() || self.range_count > RANGES_MAX {
            *entry = Err(ErrorCode::INVALID_REQUEST);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Applies them. Jobs that the request submits later see the effect.
    pub(super) async fn apply(self, request: &Request, by: SessionKey) -> Applied {
        let image = request.shard.image.current();
        let keys = self.partitions.keys().copied().collect();
        let items = self.partitions.into_iter().map(|(key, parsed)| {
            let (owner, _) = session::route(request, &image, key)?;
            Ok((owner, (key, parsed?)))
        });
        let job = move |shard: Rc<Shard>, items: Vec<(PartitionKey, Acknowledgements)>| async move {
            let all = items.iter().map(|(key, all)| Box::pin(apply_one(&shard, &by, *key, all)));
            join_all(all.collect()).await
        };
        Applied { keys, results: scatter(&request.shard, items, job).await }
    }
}

impl Applied {
    /// Waits for the result of each partition.
    pub(super) async fn outcomes(self) -> impl Iterator<Item = (PartitionKey, Outcome)> {
        let outcomes = self.results.results().await.into_iter().map(|result| match result {
            Ok(None) => (ErrorCode::NONE, None),
            Ok(message) => (ErrorCode::INVALID_RECORD_STATE, message),
            Err(code) => (code, Some(code.message())),
        });
        self.keys.into_iter().zip(outcomes)
    }
}

async fn apply_one(
    shard: &Shard,
    (group, member): &SessionKey,
    key: PartitionKey,
    all: &Acknowledgements,
) -> PartitionResult<Refusal> {
    topics::led(shard, key, LeaderEpoch::NONE.0)?;
    if all.range_count() == 0 {
        return Ok(None);
    }
    let queue = shard.share.find(group, key).filter(|queue| !queue.is_deposed());
    let Some(queue) = queue else { return Ok(Some(NO_LOCKS)) };
    let applied = queue.update(shard, |machine, now| machine.acknowledge(member, all, now));
    if let Err(message) = applied.unwrap_or(Err(NO_LOCKS)) {
        return Ok(Some(message));
    }
    let ticket = queue.writes.borrow().latest();
    queue.wait_for(shard, ticket).await.map(|()| None)
}
