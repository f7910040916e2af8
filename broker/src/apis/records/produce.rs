//! Produce: record batches in, offsets out (KIP-98, KIP-467, KIP-516, KIP-896).
//!
//! The part that keeps order comes first: every batch is validated and appended on its partition's
//! shard, in the order in which the connection's requests came. Then the request waits, overlapping
//! with others, until what it appended may be acknowledged. The batches are stamped in the frame in
//! which they came.

use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use ringlane_batch::{
    BatchError, BatchView, Compression, Decompressor, LeaderEpoch, Limits, Offset, PartitionIndex,
    Rejected, TimestampMs, recompress, validate,
};
use ringlane_controller::ClusterImage;
use ringlane_reactor::{Elapsed, ShardId};
use ringlane_storage::{AppendError, Appended, Origin, TransactionVersion, Verification};
use ringlane_wire::messages::produce::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse,
    ProduceRequest, ProduceResponse, TopicProduceData, TopicProduceResponse,
};
use ringlane_wire::{ErrorCode, Records, Uuid};

use crate::apis::topics::{self, ByOwner};
use crate::apis::transactions::join_transaction::{Joining, join};
use crate::apis::{Answer, Handled, Request, Started, error_versions, errors};
use crate::cluster::nodes::Hints;
use crate::group::Producer;
use crate::partition::{Acks, Partition, PartitionKey, Unacknowledged};
use crate::quota::QuotaKind;
use crate::race::join_all;
use crate::shard::{Reply, Shard, Turn};

/// The first version whose clients leave it to the broker to add partitions to their transactions.
const JOINS_TRANSACTIONS_FROM: i16 = 12;

/// From this version on an answer names new leaders (KIP-951).
const HINTS_FROM: i16 = 10;

/// acks=all (-1), acks=1 and acks=0.
const ACKS_ALL: i16 = -1;

/// What one partition of the request becomes.
struct Produced {
    error_code: ErrorCode,
    base_offset: i64,
    log_append_time_ms: i64,
    log_start_offset: i64,
    message: Option<String>,
    record_errors: Vec<(i32, Option<String>)>,
}

impl Produced {
    fn refused(error_code: ErrorCode, message: Option<String>) -> Self {
        Self {
            error_code,
            base_offset: -1,
            log_append_time_ms: -1,
            log_start_offset: -1,
            message,
            record_errors: Vec::new(),
        }
    }
}

impl From<ErrorCode> for Produced {
    fn from(error_code: ErrorCode) -> Self {
        Self::refused(error_code, None)
    }
}

/// A topic of the request, as the answer names it.
struct Asked {
    name: String,
    topic_id: Uuid,
    partitions: Vec<i32>,
}

/// Where the records of a partition are in the frame, and where they go.
struct Placed {
    slot: usize,
    owner: ShardId,
    key: PartitionKey,
    records: Range<usize>,
}

/// One partition's records on their way to its shard, and their place in the answer.
struct Work {
    slot: usize,
    key: PartitionKey,
    records: BytesMut,
    /// The producer's first batch was refused a moment ago.
    follows_refusal: bool,
}

/// How the request asked for its records to be treated.
#[derive(Clone)]
struct Terms {
    acks: i16,
    /// Whose transaction the records belong to.
    transactional_id: Option<Arc<str>>,
    /// The broker adds partitions to the transaction (KIP-890).
    joins_transactions: bool,
    /// How long it may take until other replicas have the records.
    timeout: Duration,
    /// KIP-110.
    allows_zstd: bool,
}

pub(crate) async fn handle(mut request: Request) -> Handled {
    let (terms, asked, slots, placed) = {
        let message: ProduceRequest = request.decode()?;
        let timeout = Duration::from_millis(message.timeout_ms.max(0) as u64);
        let terms = Terms {
            acks: message.acks,
            transactional_id: message.transactional_id.map(Arc::from),
            joins_transactions: request.version >= JOINS_TRANSACTIONS_FROM,
            timeout,
            allows_zstd: request.version >= 7,
        };
        let asked: Vec<_> = message.topic_data.iter().map(asked).collect();
        let (slots, placed) = place_all(&request, &message, &request.shard.image.current());
        (terms, asked, slots, placed)
    };
    let request_bytes = request.frame.len();
    let mut replies = Vec::new();
    let frame = request.take_frame();
    for (owner, works) in cut(&request.shard, frame, placed).into_iter() {
        replies.push(append_on(&request, owner, works, terms.clone()).await);
    }
    Ok(Started::Waiting(Box::pin(async move {
        let mut slots = slots;
        for (slot, produced) in join_all(replies).await.into_iter().flatten() {
            slots[slot] = Some(produced);
        }
        request.charge(QuotaKind::ProducerBytes, request_bytes).await;
        answer(&request, terms.acks, &asked, slots)
    })))
}

fn asked(topic: &TopicProduceData) -> Asked {
    let partitions = topic.partition_data.iter().map(|partition| partition.index).collect();
    Asked { name: topic.name.to_owned(), topic_id: topic.topic_id, partitions }
}

/// Each partition in the order of the request: refused at once, or with the shard that owns it.
fn place_all(
    request: &Request,
    message: &ProduceRequest,
    image: &ClusterImage,
) -> (Vec<Option<Produced>>, Vec<Placed>) {
    let mut slots = Vec::new();
    let mut all = Vec::new();
    for topic in &message.topic_data {
        for partition in &topic.partition_data {
            let slot = slots.len();
            match place(request, message, topic, image, partition.index) {
                Ok((owner, key)) => {
                    let records = match &partition.records {
                        Some(Records::Borrowed(bytes)) => {
                            let start = request.position_of(bytes);
                            start..start + bytes.len()
                        }
                        // Only what is sent is anywhere else.
                        Some(Records::Parts(_) | Records::Elsewhere(_)) | None => 0..0,
                    };
                    all.push(Placed { slot, owner, key, records });
                    slots.push(None);
                }
                Err(error_code) => {
                    if let Some(Records::Borrowed(bytes)) = &partition.records
                        && error_code.is_retriable()
                    {
                        let (shard, index) = (&request.shard, PartitionIndex(partition.index));
                        let known =
                            topics::named(image, request.version, topic.name, topic.topic_id);
                        let target = (known.ok().map(|topic| topic.id), index);
                        shard.clients.refused_producers.insert(&shard.reactor, target, bytes);
                    }
                    slots.push(Some(error_code.into()));
                }
            }
        }
    }
    (slots, all)
}

/// Cuts the records out of their frame. Each piece can be changed on its own, and none is copied.
fn cut(shard: &Shard, mut frame: BytesMut, placed: Vec<Placed>) -> ByOwner<Work> {
    let mut works = ByOwner::default();
    let mut before = 0;
    for Placed { slot, owner, key, records } in placed {
        let records = match records.is_empty() {
            true => BytesMut::new(),
            false => {
                let _between = frame.split_to(records.start - before);
                before = records.end;
                frame.split_to(records.len())
            }
        };
        let follows_refusal =
            shard.clients.refused_producers.precede(&shard.reactor, key, &records);
        works.push(owner, Work { slot, key, records, follows_refusal });
    }
    works
}

fn place(
    request: &Request,
    message: &ProduceRequest,
    topic: &TopicProduceData,
    image: &ClusterImage,
    index: i32,
) -> Result<(ShardId, PartitionKey), ErrorCode> {
    if !(ACKS_ALL..=1).contains(&message.acks) {
        return Err(ErrorCode::INVALID_REQUIRED_ACKS);
    }
    let found = topics::named(image, request.version, topic.name, topic.topic_id)?;
    if topics::is_internal(&found.name) {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    let owner = topics::owner(&request.shard, &found, index)?;
    Ok((owner, (found.id, PartitionIndex(index))))
}

/// Appends `works` on their shard, and returns a future of the results. The request's bytes stay
/// counted until the last append ends, even if the client has left.
async fn append_on(
    request: &Request,
    owner: ShardId,
    works: Vec<Work>,
    terms: Terms,
) -> Reply<Vec<(usize, Produced)>> {
    let job = move |shard: &Rc<Shard>| {
        let led: Vec<_> = works.iter().map(|work| topics::led(shard, work.key, -1)).collect();
        let mut appends = Vec::with_capacity(works.len());
        // All of them begin at the first poll, in this order: so no later request's append comes
        // between.
        for (work, led) in works.into_iter().zip(led) {
            let (shard, terms) = (shard.clone(), terms.clone());
            appends.push(Box::pin(
                async move { (work.slot, produce(&shard, led, work, &terms).await) },
            ));
        }
        join_all(appends)
    };
    let shard = &request.shard;
    shard.router.submit_keeping(shard, owner, job, request.held.clone()).await
}

async fn produce(
    shard: &Rc<Shard>,
    led: Result<Rc<Partition>, ErrorCode>,
    mut work: Work,
    terms: &Terms,
) -> Produced {
    let outcome = match led {
        Ok(partition) => append(shard, partition, &mut work, terms).await,
        Err(error_code) => Err(error_code.into()),
    };
    match outcome {
        Ok((partition, epoch, appended)) => settle(shard, &partition, epoch, appended, terms).await,
        Err(refused) => {
            if refused.error_code.is_retriable() {
                let target = (Some(work.key.0), work.key.1);
                shard.clients.refused_producers.insert(&shard.reactor, target, &work.records);
            }
            refused
        }
    }
}

async fn append(
    shard: &Rc<Shard>,
    partition: Rc<Partition>,
    work: &mut Work,
    terms: &Terms,
) -> Result<(Rc<Partition>, LeaderEpoch, Appended), Produced> {
    let config = partition.config();
    if terms.acks == ACKS_ALL && !partition.has_enough_in_sync() {
        return Err(ErrorCode::NOT_ENOUGH_REPLICAS.into());
    }
    let limits = Limits {
        timestamp_type: config.message_timestamp_type,
        is_compacted: config.cleanup_policy.compact,
        now: TimestampMs(shard.reactor.wall_clock_ms()),
        timestamp_before_max_ms: config.message_timestamp_before_max_ms,
        timestamp_after_max_ms: config.message_timestamp_after_max_ms,
        allows_zstd: terms.allows_zstd,
        ..Limits::new(config.max_message_bytes as usize)
    };
    let batch = validate(&work.records, &limits).map_err(rejected)?;
    let (origin, _turn) = match batch.is_transactional() {
        true => join_transaction(shard, &partition, &batch, terms).await?,
        false => (Origin::Client, None),
    };
    check_order(shard, &partition, work, &batch)?;
    // Levels do not matter where the codec is the topic's.
    let wanted = config.compression().filter(|wanted| batch.codec() != Ok(wanted.codec));
    batch.correction().apply(&mut work.records);
    if let Some(wanted) = wanted {
        work.records = compressed(&work.records, wanted, &limits)?;
    }
    let now_ms = shard.reactor.wall_clock_ms();
    let epoch = partition.leader_epoch();
    let appended = match partition.append(&mut work.records, origin, now_ms).await {
        Ok(appended) => appended,
        // A retry waits for its original, which may not be durable yet.
        Err(AppendError::Duplicate(original)) => original,
        // Deleted while the append waited for its turn: the log is closed, and no disk is at fault.
        Err(AppendError::Offline(_)) if partition.is_gone() => {
            return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.into());
        }
        // So was this one, because the broker is being stopped.
        Err(AppendError::Offline(_)) if partition.is_stopping() => {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER.into());
        }
        Err(error) => {
            let code = errors::of_append(&error).unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR);
            return Err(Produced::refused(code, Some(error.to_string())));
        }
    };
    shard.metrics.batches_appended.increment();
    Ok((partition, epoch, appended))
}

/// Refuses a batch that would overtake its producer's first one. Either the connection's shard or
/// this one may have refused that. Once the log knows the producer, it checks sequences itself.
fn check_order(
    shard: &Shard,
    partition: &Partition,
    work: &Work,
    batch: &BatchView<'_>,
) -> Result<(), Produced> {
    let follows_refusal = work.follows_refusal
        || shard.clients.refused_producers.precede(&shard.reactor, work.key, &work.records);
    if !follows_refusal || partition.knows_producer(batch.producer_id()) {
        return Ok(());
    }
    // Every client retries this code with the same sequence, and at the same leader.
    let message = "The producer's first batch was refused and must be retried before this one.";
    Err(Produced::refused(ErrorCode::NOT_ENOUGH_REPLICAS, Some(message.into())))
}

/// Has the coordinator confirm a transaction before its first record is appended, so that no late one
/// begins a transaction that nobody ends. The producer's later batches wait behind this one.
async fn join_transaction<'a>(
    shard: &'a Rc<Shard>,
    partition: &Partition,
    batch: &BatchView<'_>,
    terms: &Terms,
) -> Result<(Origin, Option<Turn<'a>>), Produced> {
    let transactional_id = terms.transactional_id.as_deref();
    let transactional_id =
        transactional_id.ok_or(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)?;
    let producer = Producer { id: batch.producer_id(), epoch: batch.producer_epoch() };
    let version = match terms.joins_transactions {
        true => TransactionVersion::V2,
        false => TransactionVersion::V1,
    };
    let turn = Some(shard.transactions.append_order.take(partition.key, producer.id).await);
    let sequence = batch.base_sequence();
    let begun = partition.begin_verification(producer, sequence, version);
    let Verification::Needed(guard) = begun else { return Ok((Origin::Client, turn)) };
    if !terms.joins_transactions && !shard.config.transaction_partition_verification_enable {
        return Ok((Origin::Verified(guard), turn));
    }
    let joining = Joining {
        transactional_id,
        producer,
        topic: &partition.topic,
        index: partition.key.1,
        adds: terms.joins_transactions,
    };
    // Boxed, because it is several times as large as what every other batch needs.
    match Box::pin(join(shard, &joining)).await {
        Ok(()) => Ok((Origin::Verified(guard), turn)),
        // Older clients would not send the records again. This code does not make them look for
        // another leader either.
        Err(
            error_code @ (ErrorCode::CONCURRENT_TRANSACTIONS
            | ErrorCode::NETWORK_EXCEPTION
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
            | ErrorCode::NOT_COORDINATOR),
        ) => Err(Produced::refused(
            ErrorCode::NOT_ENOUGH_REPLICAS,
            Some(format!(
                "Unable to verify the partition has been added to the transaction. Underlying error: {error_code}"
            )),
        )),
        Err(error_code) => Err(error_code.into()),
    }
}

/// Returns the batch with its records compressed as the topic wants them (`LogValidator`).
fn compressed(batch: &[u8], wanted: Compression, limits: &Limits) -> Result<BytesMut, Produced> {
    let invalid =
        |error: BatchError| Produced::refused(ErrorCode::INVALID_RECORD, Some(error.to_string()));
    let view = BatchView::parse(batch).map_err(invalid)?;
    let decompressed_max = limits.decompressed_bytes_max;
    let bytes = recompress(&view, wanted, &mut Decompressor::new(), decompressed_max);
    let bytes = bytes.map_err(invalid)?;
    if bytes.len() > limits.max_message_bytes {
        let text = format!(
            "The record batch is {} bytes after compression.type, the maximum configured value is {}.",
            bytes.len(),
            limits.max_message_bytes
        );
        return Err(Produced::refused(ErrorCode::MESSAGE_TOO_LARGE, Some(text)));
    }
    Ok(bytes.into())
}

/// Waits until the appended batch may be acknowledged as the producer asked. The request's timeout
/// only bounds the wait for other replicas: a producer that times out would write its records
/// again.
async fn settle(
    shard: &Shard,
    partition: &Partition,
    epoch: LeaderEpoch,
    appended: Appended,
    terms: &Terms,
) -> Produced {
    let end = Offset(appended.last_offset.0 + 1);
    let waits_for_others = terms.acks == ACKS_ALL && partition.has_others();
    let by_all = partition.acknowledged(end, epoch, Acks::All);
    let acknowledged = async {
        if !waits_for_others {
            return Ok(by_all.await);
        }
        match partition.acknowledged(end, epoch, Acks::Leader).await {
            Ok(()) => shard.reactor.timeout(terms.timeout, by_all).await,
            refused => Ok(refused),
        }
    };
    let error_code = match terms.acks {
        0 => ErrorCode::NONE,
        1 if partition.has_others() => {
            code_of(Ok(partition.acknowledged(end, epoch, Acks::Leader).await))
        }
        _ => code_of(acknowledged.await),
    };
    if error_code != ErrorCode::NONE {
        return error_code.into();
    }
    Produced {
        error_code,
        base_offset: appended.base_offset.0,
        log_append_time_ms: appended.log_append_time_ms.unwrap_or(-1),
        log_start_offset: partition.log_start().0,
        message: None,
        record_errors: Vec::new(),
    }
}

fn code_of(acknowledged: Result<Result<(), Unacknowledged>, Elapsed>) -> ErrorCode {
    match acknowledged {
        Err(Elapsed) => ErrorCode::REQUEST_TIMED_OUT,
        Ok(acknowledged) => match acknowledged {
            Ok(()) => ErrorCode::NONE,
            Err(Unacknowledged::Gone) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            Err(Unacknowledged::Stopping) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            Err(Unacknowledged::LogOffline) => ErrorCode::KAFKA_STORAGE_ERROR,
            Err(Unacknowledged::NotLeader) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            Err(Unacknowledged::NotEnoughReplicas) => ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        },
    }
}

fn rejected(rejected: Rejected) -> Produced {
    let error_code = match &rejected {
        Rejected::CorruptMessage(_) => ErrorCode::CORRUPT_MESSAGE,
        Rejected::InvalidRecord { .. } => ErrorCode::INVALID_RECORD,
        Rejected::UnsupportedCompressionType(_) => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
        Rejected::MessageTooLarge(_) => ErrorCode::MESSAGE_TOO_LARGE,
        Rejected::InvalidTimestamp { .. } => ErrorCode::INVALID_TIMESTAMP,
    };
    let record_errors = rejected.record_errors().iter();
    let record_errors = record_errors.map(|error| (error.index, Some(error.message.clone())));
    Produced {
        record_errors: record_errors.collect(),
        ..Produced::refused(error_code, Some(rejected.message().to_owned()))
    }
}

/// Returns the answer, in the order of the request. With acks=0 there is none, so an error closes
/// the connection: the only way to make such a producer look at its metadata again.
fn answer(request: &Request, acks: i16, asked: &[Asked], slots: Vec<Option<Produced>>) -> Answer {
    let slots: Vec<Produced> =
        slots.into_iter().map(|slot| slot.expect("every partition has become something")).collect();
    if acks == 0 {
        let failed = slots.iter().find(|produced| produced.error_code != ErrorCode::NONE);
        return match failed {
            Some(produced) => {
                Answer::Close(format!("a produce with acks=0 failed: {}", produced.error_code))
            }
            None => Answer::Nothing,
        };
    }
    let image = request.shard.image.current();
    let gives_hints =
        request.version >= HINTS_FROM && !request.shard.cluster.isolation.is_isolated();
    let mut hints = Hints::new(&image, &request.listener, gives_hints);
    let mut produced = slots.iter();
    let mut responses = Vec::with_capacity(asked.len());
    for topic in asked {
        let found = topics::named(&image, request.version, &topic.name, topic.topic_id).ok();
        let mut partition_responses = Vec::with_capacity(topic.partitions.len());
        for (&index, produced) in topic.partitions.iter().zip(&mut produced) {
            let mut response = partition_response(index, produced);
            response.error_code = error_versions::known(request, response.error_code);
            if let Some(hint) = hints.of(produced.error_code, found.as_deref(), index) {
                response.current_leader =
                    LeaderIdAndEpoch { leader_id: hint.leader_id, leader_epoch: hint.leader_epoch };
            }
            partition_responses.push(response);
        }
        let (name, topic_id) = (topic.name.as_str(), topic.topic_id);
        responses.push(TopicProduceResponse { name, topic_id, partition_responses });
    }
    let node_endpoints = hints.nodes().map(|node| NodeEndpoint {
        node_id: node.id,
        host: &node.endpoint.host,
        port: i32::from(node.endpoint.port),
        rack: node.rack,
    });
    let node_endpoints = node_endpoints.collect();
    request.answer_later(&ProduceResponse { responses, node_endpoints, ..Default::default() })
}

fn partition_response(index: i32, produced: &Produced) -> PartitionProduceResponse<'_> {
    let record_errors =
        produced.record_errors.iter().map(|(batch_index, message)| BatchIndexAndErrorMessage {
            batch_index: *batch_index,
            batch_index_error_message: message.as_deref(),
        });
    PartitionProduceResponse {
        index,
        error_code: produced.error_code,
        base_offset: produced.base_offset,
        log_append_time_ms: produced.log_append_time_ms,
        log_start_offset: produced.log_start_offset,
        record_errors: record_errors.collect(),
        error_message: produced.message.as_deref(),
        ..Default::default()
    }
}
