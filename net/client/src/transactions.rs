//! Transactions as an administrator sees and aborts them (KIP-664).

use ringlane_wire::messages::describe_producers::TopicRequest;
use ringlane_wire::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic};
use ringlane_wire::messages::{
    DescribeProducersRequest, DescribeTransactionsRequest, InitProducerIdRequest,
    ListTransactionsRequest, WriteTxnMarkersRequest,
};
use serde::Serialize;

use crate::client::Client;
use crate::error::Error;
use crate::metadata::NodeId;
use crate::route::{self, Target};

/// A transactional id that a coordinator knows.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Listing {
    /// The application's `transactional.id`.
    pub transactional_id: String,
    /// Its current producer id.
    pub producer_id: i64,
    /// Kafka's name of the state, such as `Ongoing`.
    pub state: String,
    /// The broker that coordinates it.
    pub coordinator: NodeId,
}

/// The latest transaction of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Description {
    /// The application's `transactional.id`.
    pub transactional_id: String,
    /// Kafka's name of the state, such as `Ongoing`.
    pub state: String,
    /// Its current producer id.
    pub producer_id: i64,
    /// Its current producer epoch.
    pub producer_epoch: i16,
    /// The application's `transaction.timeout.ms`.
    pub timeout_ms: i32,
    /// When the transaction began, in ms since 1970.
    pub start_time_ms: Option<i64>,
    /// The partitions that have no marker yet.
    pub partitions: Vec<(String, i32)>,
}

/// What a partition's leader knows of a producer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ProducerState {
    /// The topic's name.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The producer's id.
    pub producer_id: i64,
    /// Its epoch.
    pub producer_epoch: i32,
    /// The sequence of its last record, or -1.
    pub last_sequence: i32,
    /// The timestamp of its last batch in ms since 1970, or -1.
    pub last_time_ms: i64,
    /// The coordinator epoch of its last marker, or -1.
    pub coordinator_epoch: i32,
    /// The first offset of its open transaction.
    pub transaction_start_offset: Option<i64>,
}

/// Returns the transactional ids of all live brokers that the caller may describe, sorted.
///
/// # Errors
/// A live broker does not respond.
pub async fn list(client: &Client) -> Result<Vec<Listing>, Error> {
    let (request, mut all) = (ListTransactionsRequest::default(), Vec::new());
    for coordinator in route::live_brokers(client).await? {
        let listed = route::call(client, Target::Broker(coordinator), &request, |frame| {
            let response = frame.decode::<ListTransactionsRequest<'_>>()?;
            frame.check(response.error_code, "the transactions", None)?;
            let listings = response.transaction_states.iter().map(|state| Listing {
                transactional_id: state.transactional_id.to_owned(),
                producer_id: state.producer_id,
                state: state.transaction_state.to_owned(),
                coordinator,
            });
            Ok(listings.collect::<Vec<_>>())
        });
        all.extend(listed.await?);
    }
    all.sort();
    Ok(all)
}

/// Describes a transactional id.
///
/// # Errors
/// `Refused` with TRANSACTIONAL_ID_NOT_FOUND if no coordinator knows it.
pub async fn describe(client: &Client, id: &str) -> Result<Description, Error> {
    let request = DescribeTransactionsRequest { transactional_ids: vec![id] };
    let described = route::call(client, Target::Transaction(id), &request, |frame| {
        let response = frame.decode::<DescribeTransactionsRequest<'_>>()?;
        let state = response.transaction_states.first().ok_or_else(|| frame.lacks(id))?;
        frame.check(state.error_code, id, None)?;
        let partitions = state.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|index| (topic.topic.to_owned(), *index))
        });
        Ok(Description {
            transactional_id: id.to_owned(),
            state: state.transaction_state.to_owned(),
            producer_id: state.producer_id,
            producer_epoch: state.producer_epoch,
            timeout_ms: state.transaction_timeout_ms,
            start_time_ms: Some(state.transaction_start_time_ms).filter(|ms| *ms >= 0),
            partitions: partitions.collect(),
        })
    });
    described.await
}

/// Returns the idempotent and transactional producers of a partition.
///
/// # Errors
/// The partition does not exist or has no leader, or the caller may not read it.
pub async fn producers(
    client: &Client,
    topic: &str,
    partition: i32,
) -> Result<Vec<ProducerState>, Error> {
    let topics = vec![TopicRequest { name: topic, partition_indexes: vec![partition] }];
    let request = DescribeProducersRequest { topics };
    let described = route::call(client, Target::Leader(topic, partition), &request, |frame| {
        let response = frame.decode::<DescribeProducersRequest<'_>>()?;
        let result = response.topics.first().and_then(|topic| topic.partitions.first());
        let result = result.ok_or_else(|| frame.lacks(topic))?;
        frame.check(result.error_code, topic, result.error_message)?;
        let states = result.active_producers.iter().map(|state| ProducerState {
            topic: topic.to_owned(),
            partition,
            producer_id: state.producer_id,
            producer_epoch: state.producer_epoch,
            last_sequence: state.last_sequence,
            last_time_ms: state.last_timestamp,
            coordinator_epoch: state.coordinator_epoch,
            transaction_start_offset: Some(state.current_txn_start_offset).filter(|at| *at >= 0),
        });
        Ok(states.collect())
    });
    described.await
}

/// Writes an abort marker into one partition, bypassing the coordinator. This breaks atomicity if
/// the coordinator still knows the transaction.
///
/// # Errors
/// The producer has a newer epoch, or the caller may not alter the cluster.
pub async fn abort(client: &Client, producer: &ProducerState) -> Result<(), Error> {
    let (name, partition) = (producer.topic.as_str(), producer.partition);
    let marker = WritableTxnMarker {
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch as i16,
        transaction_result: false,
        topics: vec![WritableTxnMarkerTopic { name, partition_indexes: vec![partition] }],
        coordinator_epoch: producer.coordinator_epoch.max(0),
        ..Default::default()
    };
    let request = WriteTxnMarkersRequest { markers: vec![marker] };
    let written = route::call(client, Target::Leader(name, partition), &request, |frame| {
        let response = frame.decode::<WriteTxnMarkersRequest<'_>>()?;
        let result = response.markers.first().and_then(|it| it.topics.first()?.partitions.first());
        frame.check(result.ok_or_else(|| frame.lacks(name))?.error_code, name, None)
    });
    written.await
}

/// Fences the producer of a transactional id. The coordinator aborts its open transaction.
///
/// # Errors
/// The id is unknown, or the caller may not write with it.
pub async fn fence(client: &Client, id: &str) -> Result<(), Error> {
    let request = InitProducerIdRequest {
        transactional_id: Some(id),
        transaction_timeout_ms: describe(client, id).await?.timeout_ms,
        ..Default::default()
    };
    let fenced = route::call(client, Target::Transaction(id), &request, |frame| {
        let code = frame.decode::<InitProducerIdRequest<'_>>()?.error_code;
        frame.check(code, id, None)
    });
    fenced.await
}
