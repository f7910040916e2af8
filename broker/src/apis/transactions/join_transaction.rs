//! Has the transaction coordinator confirm partitions that a producer writes to for the first time
//! in a transaction (KIP-890). Each addition costs the coordinator a write to its disk. So what
//! comes up meanwhile waits, and is added together.

use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::PartitionIndex;
use ringlane_controller::BrokerId;
use ringlane_coordinator::group::{Producer, RequestToken};
use ringlane_coordinator::transaction::{AddRequest, Partitions, TransactionVersion};
use ringlane_reactor::{Backoff, Either, Queue, oneshot, race};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::AddPartitionsToTxnRequest;
use ringlane_wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};

use super::{add, verify};
use crate::coordinator::{TRANSACTIONS_TOPIC, partition_of};
use crate::peers;
use crate::shard::{Shard, WaitingJoin};

/// How long a broker tries again while another change of the transactional id is under way. The
/// coordinator itself waits for one that ends promptly.
const JOIN_FOR: Duration = Duration::from_secs(1);
/// The first pause before it tries again, which doubles, and the longest.
const JOIN_AGAIN_MIN: Duration = Duration::from_micros(250);
const JOIN_AGAIN_MAX: Duration = Duration::from_millis(4);

/// The version of AddPartitionsToTxn in which brokers ask each other.
const ADD_VERSION: i16 = 4;

/// A partition that a producer is about to write to for the first time in a transaction.
pub(crate) struct Joining<'a> {
    pub(crate) transactional_id: &'a str,
    pub(crate) producer: Producer,
    pub(crate) topic: &'a str,
    pub(crate) index: PartitionIndex,
    /// The broker adds the partition. Older clients have done that, and it is only checked.
    pub(crate) adds: bool,
}

/// Returns when the partition is in the transaction.
///
/// # Errors
/// The coordinator's error, or the reason why it was not reached.
pub(crate) async fn join(shard: &Rc<Shard>, joining: &Joining<'_>) -> Result<(), ErrorCode> {
    if joining.adds {
        return join_with_others(shard, joining).await;
    }
    let partitions = [(joining.topic, joining.index)].into_iter().collect();
    let request = Request { is_addition: false, producer: joining.producer, partitions };
    ask_at_last(shard, joining.transactional_id, &request).await
}

async fn join_with_others(shard: &Rc<Shard>, joining: &Joining<'_>) -> Result<(), ErrorCode> {
    let (answer, answered) = oneshot();
    let waiting = WaitingJoin {
        producer: joining.producer,
        topic: joining.topic.to_owned(),
        index: joining.index,
        answer,
    };
    let id = joining.transactional_id;
    if shard.transactions.joins.push(id, waiting) {
        let together = add_together(shard.clone(), id.to_owned());
        shard.reactor.spawn(Queue::Client, together).detach();
    }
    answered.await.unwrap_or(Err(ErrorCode::NOT_COORDINATOR))
}

/// Adds what waits for a transactional id, until nothing does.
async fn add_together(shard: Rc<Shard>, id: String) {
    while let Some((producer, waiting)) = shard.transactions.joins.take(&id) {
        let partitions = waiting.iter().map(|join| (join.topic.as_str(), join.index));
        let request = Request { is_addition: true, producer, partitions: partitions.collect() };
        let added = ask_at_last(&shard, &id, &request).await;
        for join in waiting {
            // Its client may have left.
            let _ = join.answer.send(added);
        }
    }
}

/// What the coordinator is asked.
struct Request {
    /// To add the partitions, or only whether they are there.
    is_addition: bool,
    producer: Producer,
    partitions: Partitions,
}

/// Asks until no other change is under way.
async fn ask_at_last(shard: &Rc<Shard>, id: &str, request: &Request) -> Result<(), ErrorCode> {
    let deadline = shard.reactor.now() + JOIN_FOR;
    let mut backoff = Backoff::new(JOIN_AGAIN_MIN, JOIN_AGAIN_MAX);
    loop {
        match ask(shard, id, request).await {
            Err(ErrorCode::CONCURRENT_TRANSACTIONS) if shard.reactor.now() < deadline => {
                shard.reactor.sleep(backoff.next_delay()).await;
            }
            answer => return answer,
        }
    }
}

fn coordinator_of(shard: &Shard, id: &str) -> Result<BrokerId, ErrorCode> {
    let image = shard.image.current();
    let at = partition_of(&image, TRANSACTIONS_TOPIC, id)?;
    let leader = image.partition(TRANSACTIONS_TOPIC, at).and_then(|found| found.leader);
    leader.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
}

/// Returns when `broker` no longer coordinates `id`. A request to it may never get a response.
async fn coordinator_moved(shard: &Shard, id: &str, broker: BrokerId) {
    while coordinator_of(shard, id) == Ok(broker) {
        shard.image.changed().await;
    }
}

async fn ask(shard: &Rc<Shard>, id: &str, request: &Request) -> Result<(), ErrorCode> {
    let coordinator = coordinator_of(shard, id)?;
    if coordinator != shard.broker() {
        return ask_elsewhere(shard, coordinator, id, request).await;
    }
    let (producer, partitions) = (request.producer, request.partitions.clone());
    if !request.is_addition {
        let missing = verify(shard, id, producer, partitions).await?;
        return match missing.is_empty() {
            true => Ok(()),
            false => Err(ErrorCode::TRANSACTION_ABORTABLE),
        };
    }
    let addition = AddRequest {
        token: RequestToken(0),
        transactional_id: id.to_owned(),
        producer,
        partitions,
        client_version: TransactionVersion::V2,
    };
    add(shard, addition).await
}

async fn ask_elsewhere(
    shard: &Shard,
    broker: BrokerId,
    id: &str,
    request: &Request,
) -> Result<(), ErrorCode> {
    let image = shard.image.current();
    let endpoint = peers::endpoint(&image, &shard.config, broker, None);
    let endpoint = endpoint.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    let mut topics: Vec<AddPartitionsToTxnTopic> = Vec::new();
    for (name, index) in request.partitions.iter() {
        match topics.last_mut().filter(|last| last.name == name) {
            Some(last) => last.partitions.push(index.0),
            None => topics.push(AddPartitionsToTxnTopic { name, partitions: vec![index.0] }),
        }
    }
    let transaction = AddPartitionsToTxnTransaction {
        transactional_id: id,
        producer_id: request.producer.id.0,
        producer_epoch: request.producer.epoch.0,
        verify_only: !request.is_addition,
        topics,
    };
    let request =
        AddPartitionsToTxnRequest { transactions: vec![transaction], ..Default::default() };
    let call = shard.cluster.client.call(shard, broker, endpoint, ADD_VERSION, &request);
    let answer = match race(call, coordinator_moved(shard, id, broker)).await {
        Either::First(answer) => answer.map_err(|_| ErrorCode::NETWORK_EXCEPTION)?,
        Either::Second(()) => return Err(ErrorCode::NOT_COORDINATOR),
    };
    let response = answer.decode::<AddPartitionsToTxnRequest<'_>>();
    let response = response.map_err(|_| ErrorCode::UNKNOWN_SERVER_ERROR)?;
    let transactions = response.results_by_transaction.iter();
    let topics = transactions.flat_map(|transaction| &transaction.topic_results);
    let partitions = topics.flat_map(|topic| &topic.results_by_partition);
    let codes = partitions.map(|partition| partition.partition_error_code);
    // One that does not exist keeps out the others, which have done nothing wrong.
    let mut refusals = std::iter::once(response.error_code)
        .chain(codes)
        .filter(|code| !code.is_none() && *code != ErrorCode::OPERATION_NOT_ATTEMPTED);
    refusals.next().map_or(Ok(()), Err)
}
