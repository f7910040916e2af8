//! Bounds the requests in progress whose response can be far larger than they are.
//!
//! Their handlers yield. A crowd would otherwise advance together, hold the memory of all its
//! responses, time out together and retry. A few at a time finish in the order of their arrival,
//! and none begins while responses that are being sent fill the shard's memory.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_reactor::{Either, Meter, Part, Permit, Queue, Semaphore, race};
use ringlane_wire::ApiKey;
use ringlane_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use ringlane_wire::messages::offset_fetch::OffsetFetchRequest;

use super::{Handled, LocalFuture, Request, ResponseAction, Stage, Started};

/// For each API and shard, so that a crowd delays only its own kind of request.
const AT_ONCE: u32 = 4;

/// A request that has had nothing to do for this long gives its turn to the next. It waits for
/// something else than the CPU, such as a coordinator that loads.
const IDLE_MAX: Duration = Duration::from_millis(200);

/// How long the request of a client that has ended its side waits, behind all others.
const HALF_CLOSED_WAIT: Duration = Duration::from_secs(1);

/// Metadata for fewer partitions takes a single turn.
const PARTITIONS_MIN: usize = 1000;

/// What a Metadata response takes for each partition while it is built, and any other response.
const PARTITION_BYTES: usize = 100;
const RESPONSE_BYTES: usize = 64 << 10;

type Turn = Permit<Rc<Semaphore>>;

/// Returns whether a large response may follow. Nodes wait for no client.
#[inline]
pub(super) fn may_follow(request: &Request) -> bool {
    let is_large = match request.key {
        ApiKey::Metadata => asks_for_many_partitions(request),
        ApiKey::OffsetFetch => request.decode::<OffsetFetchRequest>().is_ok_and(|message| {
            message.topics.is_none() || message.groups.iter().any(|it| it.topics.is_none())
        }),
        ApiKey::ConsumerGroupDescribe
        | ApiKey::DescribeAcls
        | ApiKey::DescribeClientQuotas
        | ApiKey::DescribeConfigs
        | ApiKey::DescribeDelegationToken
        | ApiKey::DescribeGroups
        | ApiKey::DescribeLogDirs
        | ApiKey::DescribeProducers
        | ApiKey::DescribeShareGroupOffsets
        | ApiKey::DescribeTopicPartitions
        | ApiKey::DescribeTransactions
        | ApiKey::DescribeUserScramCredentials
        | ApiKey::ListConfigResources
        | ApiKey::ListGroups
        | ApiKey::ListPartitionReassignments
        | ApiKey::ListTransactions
        | ApiKey::ShareGroupDescribe
        | ApiKey::StreamsGroupDescribe => true,
        _ => false,
    };
    is_large && !Queue::current().serves_nodes() && !request.peer.is_own_broker
}

fn asks_for_many_partitions(request: &Request) -> bool {
    let image = request.shard.image.borrow();
    if image.partition_count() < PARTITIONS_MIN {
        return false;
    }
    let Ok(message) = request.decode::<MetadataRequest>() else { return false };
    let Some(asked) = message.topics.filter(|asked| !asked.is_empty() || request.version > 0)
    else {
        return true;
    };
    let partitions = |asked: &MetadataRequestTopic<'_>| {
        let by_name = asked.name.and_then(|name| image.topic(name));
        let topic = by_name.or_else(|| image.topic_by_id(TopicId(asked.topic_id.0)));
        topic.map_or(1, |topic| topic.partitions.len())
    };
    asked.len() >= PARTITIONS_MIN || asked.iter().map(partitions).sum::<usize>() >= PARTITIONS_MIN
}

/// Has `handle` run when it is the request's turn. The connection meanwhile goes on reading, and
/// so notices when its client leaves. It polls no response while it sends an earlier one, so the
/// request needs a task of its own.
pub(super) fn start(
    request: Request,
    meter: Option<Meter>,
    handle: fn(Request) -> LocalFuture<Handled>,
) -> Started {
    let reactor = request.shard.reactor.clone();
    let own = reactor.clone();
    let work = async move {
        let Some(turn) = wait_for_turn(&request).await else {
            let reason = "the client left while its request waited for others";
            return (ResponseAction::Close(reason.into()), None);
        };
        let bytes = match request.key {
            ApiKey::Metadata => PARTITION_BYTES * request.shard.image.borrow().partition_count(),
            _ => RESPONSE_BYTES,
        };
        let memory = request.held.for_response(bytes, bytes).await;
        let polls = Rc::new(Cell::new(0_u64));
        // It queues behind this task, so it sees a poll if this task was ready.
        let (clock, seen) = (own.clone(), polls.clone());
        let _holder = own.spawn(Queue::Client, async move {
            let (_turn, mut before) = (turn, 0);
            while std::mem::replace(&mut before, seen.get()) != before {
                clock.sleep(IDLE_MAX).await;
            }
        });
        let mut answer = pin!(async {
            match handle(request).await {
                Ok(started) => started.finish().await,
                Err(refusal) => ResponseAction::Close(refusal.0),
            }
        });
        let answer = poll_fn(|cx| {
            polls.set(polls.get() + 1);
            answer.as_mut().poll(cx)
        })
        .await;
        memory.set(match &answer {
            ResponseAction::Send(parts) => parts.iter().map(Part::len).sum(),
            _ => 0,
        });
        (answer, Some(memory))
    };
    let task = reactor.spawn(Queue::Client, Meter::follow(meter, Box::pin(work)));
    // The connection counts the response's memory from when it takes it.
    Started::Waiting(Box::pin(async { task.await.0 }))
}

/// Only a failed write would show that a client which has ended its side is gone. So it gets its
/// response only if no other client waits. Such clients go one at a time, because their work also
/// delays the clients of other shards.
async fn wait_for_turn(request: &Request) -> Option<(Turn, Option<Turn>)> {
    let [turns, half_closed_turn] = {
        let mut all = request.shard.clients.large_responses.borrow_mut();
        let new = || [AT_ONCE, 1].map(Semaphore::new).map(Rc::new);
        all.entry(request.key).or_insert_with(new).clone()
    };
    let half_closed = request.peer.ending.reached(Stage::HalfClosed);
    if let Either::Second(turn) = race(half_closed, turns.acquire_owned_ranked(0)).await {
        return Some((turn, None));
    }
    let both = async {
        let alone = half_closed_turn.acquire_owned().await;
        (turns.acquire_owned().await, Some(alone))
    };
    request.shard.reactor.timeout(HALF_CLOSED_WAIT, both).await.ok()
}
