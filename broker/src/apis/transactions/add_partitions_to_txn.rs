//! AddPartitionsToTxn (KIP-98): partitions that a transaction is about to write to. Other brokers send
//! versions 4 and later, to add a partition or only to check it (KIP-890).

use std::rc::Rc;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::PartitionIndex;
use ringlane_coordinator::group::{Producer, RequestToken};
use ringlane_coordinator::transaction::{AddRequest, Partitions, TransactionVersion};
use ringlane_reactor::Queue;
use ringlane_sorted::SortedSet;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
    AddPartitionsToTxnResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult,
};

use crate::apis::{Handled, Request, Started, error_versions, topics, transactions};
use crate::shard::Shard;

/// The first version for brokers, with several transactions.
const BROKERS_FROM: i16 = 4;

pub(crate) async fn handle(request: Request) -> Handled {
    // Refuses what does not decode before the answer is promised.
    request.decode::<AddPartitionsToTxnRequest<'_>>()?;
    let (reactor, is_from_broker) =
        (request.shard.reactor.clone(), request.version >= BROKERS_FROM);
    let work = async move {
        let Ok(message) = request.decode::<AddPartitionsToTxnRequest<'_>>() else {
            return crate::apis::ResponseAction::Close(
                "internal error: the request could not be decoded a second time".into(),
            );
        };
        let response = respond(&request, &message).await;
        request.respond_later(&response)
    };
    if is_from_broker {
        // A broker sends the requests of many producers over one connection, which polls only its
        // oldest response. As tasks, their writes to the transaction log overlap.
        return Ok(Started::Waiting(Box::pin(reactor.spawn(Queue::current(), work))));
    }
    Ok(Started::Waiting(Box::pin(work)))
}

async fn respond<'a>(
    request: &Request,
    message: &AddPartitionsToTxnRequest<'a>,
) -> AddPartitionsToTxnResponse<'a> {
    let shard = &request.shard;
    if request.version < BROKERS_FROM {
        let (id, topics) = (message.v3_and_below_transactional_id, &message.v3_and_below_topics);
        if let Some(results_by_topic_v3_and_below) = denial(request, id, topics) {
            return AddPartitionsToTxnResponse {
                results_by_topic_v3_and_below,
                ..Default::default()
            };
        }
        let (producer_id, epoch) =
            (message.v3_and_below_producer_id, message.v3_and_below_producer_epoch);
        let producer = transactions::producer(producer_id, epoch);
        let added = add(shard, id, producer, topics, TransactionVersion::V0).await;
        let known = |code| error_versions::known(request, code);
        return AddPartitionsToTxnResponse {
            results_by_topic_v3_and_below: results(topics, |topic, index| {
                known(added(topic, index))
            }),
            ..Default::default()
        };
    }
    if let Err(error_code) = request.require(Operation::ClusterAction, Resource::CLUSTER) {
        return AddPartitionsToTxnResponse { error_code, ..Default::default() };
    }
    let mut results_by_transaction = Vec::with_capacity(message.transactions.len());
    for transaction in &message.transactions {
        let (id, topics) = (transaction.transactional_id, &transaction.topics);
        let producer = transactions::producer(transaction.producer_id, transaction.producer_epoch);
        let topic_results = if transaction.verify_only {
            let missing = transactions::verify(shard, id, producer, partitions(topics)).await;
            results(topics, |topic, index| match &missing {
                Ok(missing) if missing.contains(topic, index) => ErrorCode::TRANSACTION_ABORTABLE,
                Ok(_) => ErrorCode::NONE,
                Err(error_code) => *error_code,
            })
        } else {
            results(topics, add(shard, id, producer, topics, TransactionVersion::V2).await)
        };
        results_by_transaction
            .push(AddPartitionsToTxnResult { transactional_id: id, topic_results });
    }
    AddPartitionsToTxnResponse { results_by_transaction, ..Default::default() }
}

/// Returns the results for a producer that lacks any permission. Nothing is added then.
fn denial<'a>(
    request: &Request,
    id: &str,
    named: &[AddPartitionsToTxnTopic<'a>],
) -> Option<Vec<AddPartitionsToTxnTopicResult<'a>>> {
    if !request.shard.authorizer.is_enabled() {
        return None;
    }
    if let Err(error_code) = request.require_transactional_id(id) {
        return Some(results(named, |_, _| error_code));
    }
    let denied = named.iter().map(|topic| topic.name).filter(|name| {
        topics::is_internal(name) || !request.authorize(Operation::Write, Resource::topic(name))
    });
    let (denied, image) = (denied.collect::<SortedSet<_>>(), request.shard.image.current());
    let code = |topic: &str, index| match image.partition(topic, index) {
        _ if denied.contains(topic) => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        Some(_) => ErrorCode::OPERATION_NOT_ATTEMPTED,
    };
    (!denied.is_empty()).then(|| results(named, code))
}

/// Adds all partitions or none. Returns what to say of each.
async fn add(
    shard: &Rc<Shard>,
    transactional_id: &str,
    producer: Producer,
    topics: &[AddPartitionsToTxnTopic<'_>],
    client_version: TransactionVersion,
) -> impl Fn(&str, PartitionIndex) -> ErrorCode + use<> {
    let image = shard.image.current();
    let partitions = partitions(topics);
    let all_exist = partitions.iter().all(|(topic, index)| image.partition(topic, index).is_some());
    let added = match all_exist {
        false => Ok(()),
        true => {
            let request = AddRequest {
                token: RequestToken(0),
                transactional_id: transactional_id.to_owned(),
                producer,
                partitions,
                client_version,
            };
            transactions::add(shard, request).await
        }
    };
    move |topic, index| match added {
        _ if image.partition(topic, index).is_none() => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        _ if !all_exist => ErrorCode::OPERATION_NOT_ATTEMPTED,
        Ok(()) => ErrorCode::NONE,
        Err(error_code) => error_code,
    }
}

fn partitions(topics: &[AddPartitionsToTxnTopic<'_>]) -> Partitions {
    let indexes = |topic: &AddPartitionsToTxnTopic<'_>| topic.partitions.clone().into_iter();
    let all = topics
        .iter()
        .flat_map(|topic| indexes(topic).map(|index| (topic.name, PartitionIndex(index))));
    all.collect()
}

fn results<'a>(
    topics: &[AddPartitionsToTxnTopic<'a>],
    code: impl Fn(&str, PartitionIndex) -> ErrorCode,
) -> Vec<AddPartitionsToTxnTopicResult<'a>> {
    let topics = topics.iter().map(|topic| AddPartitionsToTxnTopicResult {
        name: topic.name,
        results_by_partition: topic
            .partitions
            .iter()
            .map(|&partition_index| AddPartitionsToTxnPartitionResult {
                partition_index,
                partition_error_code: code(topic.name, PartitionIndex(partition_index)),
            })
            .collect(),
    });
    topics.collect()
}
