//! Applies the acknowledgements of a ShareFetch or a ShareAcknowledge, and waits until they are
//! stored.

use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::LeaderEpoch;
use ringlane_reactor::join_all;
use ringlane_share::partition::Acknowledgements;
use ringlane_share::sessions::SessionKey;
use ringlane_sorted::SortedMap;
use ringlane_wire::ErrorCode;

use super::session;
use crate::apis::scatter::{Gather, PartitionResult, scatter};
use crate::apis::{Request, topics};
use crate::partition::PartitionKey;
use crate::shard::Shard;
use crate::share::task;

/// Limits the memory of one request's acknowledgements.
const RANGES_MAX: usize = 1 << 20;
const NO_LOCKS: &str =
    "The acquisition locks were lost because the leader changed or the offsets were reset.";

/// How long acknowledgements wait for a partition that changes cores. Clients do not retry them.
const MOVE_WAIT: Duration = Duration::from_secs(5);
const MOVE_PAUSE: Duration = Duration::from_millis(10);

/// The error code and the message for one partition.
pub(super) type Outcome = (ErrorCode, Option<&'static str>);

/// The message for INVALID_RECORD_STATE, if that is the result.
type AcknowledgementError = Option<&'static str>;

/// The acknowledgements of a request, by partition.
#[derive(Default)]
pub(super) struct Parsed {
    partitions: SortedMap<PartitionKey, PartitionResult<Acknowledgements>>,
    range_count: usize,
}

/// Acknowledgements that are applied, and on their way to the coordinator.
pub(super) struct Applied {
    keys: Vec<PartitionKey>,
    results: Gather<AcknowledgementError>,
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
    shard: &Rc<Shard>,
    by: &SessionKey,
    key: PartitionKey,
    all: &Acknowledgements,
) -> PartitionResult<AcknowledgementError> {
    match apply_if_led(shard, by, key, all).await {
        Some(result) => result,
        None => Box::pin(follow_move(shard, by, key, all)).await,
    }
}

/// Retries on whichever shard has the partition, as long as this broker is its leader.
async fn follow_move(
    shard: &Rc<Shard>,
    by: &SessionKey,
    key: PartitionKey,
    all: &Acknowledgements,
) -> PartitionResult<AcknowledgementError> {
    let deadline = shard.reactor.now() + MOVE_WAIT;
    while shard.reactor.now() < deadline && !shard.cluster.isolation.is_isolated() {
        let image = shard.image.current();
        let topic = image.topic_by_id(key.0).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
        let (owner, by, all) = (topics::owner(shard, topic, key.1.0)?, by.clone(), all.clone());
        let job = move |shard: &Rc<Shard>| {
            let shard = shard.clone();
            async move { apply_if_led(&shard, &by, key, &all).await }
        };
        if let Some(result) = shard.router.call(shard, owner, job).await {
            return result;
        }
        shard.reactor.sleep(MOVE_PAUSE).await;
    }
    Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)
}

/// Returns `None`, and changes nothing, if this shard does not lead the partition.
async fn apply_if_led(
    shard: &Rc<Shard>,
    (group, member): &SessionKey,
    key: PartitionKey,
    all: &Acknowledgements,
) -> Option<PartitionResult<AcknowledgementError>> {
    match topics::led(shard, key, LeaderEpoch::NONE.0) {
        Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) => return None,
        Err(error) => return Some(Err(error)),
        Ok(_) if all.range_count() == 0 => return Some(Ok(None)),
        Ok(_) => task::resume_arrived(shard),
    }
    let queue = shard.share.find(group, key).filter(|queue| !queue.is_deposed());
    let Some(queue) = queue else { return Some(Ok(Some(NO_LOCKS))) };
    let applied = queue.update(shard, |machine, now| machine.acknowledge(member, all, now));
    if let Err(message) = applied.unwrap_or(Err(NO_LOCKS)) {
        return Some(Ok(Some(message)));
    }
    let ticket = queue.writes.borrow().latest();
    Some(queue.wait_for(shard, ticket).await.map(|()| None))
}
