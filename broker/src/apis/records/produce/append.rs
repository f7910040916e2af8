//! Admits a producer's batch and appends it, on the shard that leads its partition. [`admit`] has
//! every check, and says "ready" or what to wait for. Only a batch that has to wait gets a task.

use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use bytes::BytesMut;
use ringlane_batch::{
    BatchView, Compression, Inspection, LeaderEpoch, Limits, ProducerId, TimestampMs,
};
use ringlane_config::TopicConfig;
use ringlane_coordinator::group::Producer;
use ringlane_reactor::{Instant, Meter, Queue};
use ringlane_storage::{
    AppendError, Appended, BatchBuffer, Origin, TransactionVersion, Verification,
};
use ringlane_wire::ErrorCode;

use super::acknowledgement::Results;
use super::result::ProduceResult;
use super::{codecs, ordering};
use crate::apis::transactions::join_transaction::{Joining, join};
use crate::apis::{errors, topics};
use crate::partition::{Partition, PartitionKey, Status};
use crate::registry::validation;
use crate::shard::metrics::ProduceStage;
use crate::shard::{Shard, Turn};

/// `acks=all`. The other values are 0 and 1.
pub(super) const ACKS_ALL: i16 = -1;

/// One partition's records on their way to its shard, and their place in the response.
pub(super) struct PartitionAppend {
    pub(super) slot: usize,
    pub(super) key: PartitionKey,
    pub(super) records: BytesMut,
    /// The size of the request, whose memory `records` is a part of.
    pub(super) frame_bytes: usize,
    /// Its connection has had a batch refused before that reached a partition's shard.
    pub(super) follows_refusal: bool,
    /// What the connection's shard found in the records, if it has decompressed them.
    pub(super) inspection: Option<Box<Inspection>>,
}

/// How the request asked for its records to be treated.
#[derive(Clone)]
pub(super) struct AppendOptions {
    pub(super) decoded_at: Instant,
    pub(super) acks: i16,
    /// Whose transaction the records belong to.
    pub(super) transactional_id: Option<Arc<str>>,
    /// The broker adds partitions to the transaction (KIP-890).
    pub(super) joins_transactions: bool,
    /// How long it may take until other replicas have the records.
    pub(super) timeout: Duration,
    /// KIP-110.
    pub(super) allows_zstd: bool,
}

/// A batch that is in the log, and not yet acknowledged.
pub(super) struct AppendedBatch {
    pub(super) partition: Rc<Partition>,
    pub(super) epoch: LeaderEpoch,
    pub(super) appended: Appended,
    pub(super) appended_at: Instant,
}

/// A batch on its way into the log, and the checks that it has passed.
struct Admission {
    work: PartitionAppend,
    partition: Rc<Partition>,
    config: Rc<TopicConfig>,
    began: Instant,
    now_ms: i64,
    /// It holds back its producer's later batches: it uses a compute thread, or is the first that
    /// the log gets from that producer.
    has_compute_turn: bool,
    is_valid: bool,
    has_valid_schemas: bool,
    /// Set once it is known to belong to its transaction.
    origin: Option<Origin>,
}

/// What a batch has to wait for.
enum Wait {
    /// The earlier batches of its producer that hold it back.
    ComputeTurn,
    Validation,
    Schemas,
    Transaction,
    Recompression(Compression),
}

/// Appends the batch, or gives it its place behind what it waits for, before this returns. So no
/// batch of a later request overtakes it. Its result goes to `results`.
pub(super) fn start(
    shard: &Rc<Shard>,
    work: PartitionAppend,
    options: &AppendOptions,
    results: &Rc<Results>,
) {
    let now = shard.reactor.coarse_now();
    let began = shard.metrics.end_stage(ProduceStage::Queue, options.decoded_at, now);
    let partition = match find_writable(shard, work.key, options) {
        Ok(partition) => partition,
        Err(error) => return finish(shard, &work, Err(error), results),
    };
    let mut batch = Admission {
        work,
        config: partition.config(),
        partition,
        began,
        now_ms: shard.timestamp_ms(),
        has_compute_turn: false,
        is_valid: false,
        has_valid_schemas: false,
        origin: None,
    };
    let wait = match admit(shard, &mut batch, options) {
        Ok(Ok(origin)) => {
            let Admission { work, partition, now_ms, .. } = &mut batch;
            let (epoch, frame_bytes) = (partition.leader_epoch(), work.frame_bytes);
            let buffer = &mut BatchBuffer::in_frame(&mut work.records, frame_bytes);
            if let Some(outcome) = partition.try_append(buffer, origin, *now_ms) {
                return finish(
                    shard,
                    work,
                    appended(shard, partition, work, epoch, outcome, began),
                    results,
                );
            }
            is_new_producer(partition, work).then_some(Wait::ComputeTurn)
        }
        Ok(Err(wait)) => Some(wait),
        Err(error) => return finish(shard, &batch.work, Err(error), results),
    };
    results.hold();
    let (own, options, results) = (shard.clone(), options.clone(), results.clone());
    let mut waiting = Box::pin(async move {
        let appended = append_waiting(&own, &mut batch, &options, wait).await;
        finish(&own, &batch.work, appended, &results);
        results.release();
    });
    // This poll takes its place in the queues. The task polls it again, with a real waker.
    if waiting.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
        let waiting = Meter::follow(Meter::current(), waiting);
        shard.reactor.spawn(Queue::current().inherited(), waiting).detach();
    }
}

fn find_writable(
    shard: &Shard,
    key: PartitionKey,
    options: &AppendOptions,
) -> Result<Rc<Partition>, ProduceResult> {
    let partition = topics::led(shard, key, LeaderEpoch::NONE.0)?;
    if partition.is_mirror() {
        return Err(mirror_error(&partition));
    }
    if options.acks == ACKS_ALL && !partition.has_enough_in_sync() {
        return Err(ErrorCode::NOT_ENOUGH_REPLICAS.into());
    }
    Ok(partition)
}

/// Returns the origin with which the batch is ready for the log, or what it has to wait for. It is
/// called again after each wait.
fn admit(
    shard: &Shard,
    batch: &mut Admission,
    options: &AppendOptions,
) -> Result<Result<Origin, Wait>, ProduceResult> {
    let Admission { work, partition, config, .. } = batch;
    let codec = codecs::codec_of(&work.records);
    // Levels do not matter where the codec is the topic's.
    let wanted = config.compression().filter(|wanted| wanted.codec != codec);
    if !batch.is_valid {
        let is_recompressed_beside = wanted
            .is_some_and(|to| !codecs::recompresses_inline(codec, work.records.len(), to.codec));
        let is_behind = || shard.clients.compute_order.is_taken(work.key, producer_of(work));
        let holds_back =
            is_recompressed_beside || wanted.is_some() && is_new_producer(partition, work);
        if !batch.has_compute_turn && (holds_back || is_behind()) {
            return Ok(Err(Wait::ComputeTurn));
        }
        let limits = limits(config, options, batch.now_ms);
        let sent = (&work.records[..], work.inspection.as_deref());
        let Some(correction) = codecs::validate_inline(shard, sent, &limits, codec) else {
            return Ok(Err(Wait::Validation));
        };
        correction?.apply(&mut work.records);
        batch.is_valid = true;
    }
    let view = parse(work)?;
    if !batch.has_valid_schemas && (config.key_schema_validation || config.value_schema_validation)
    {
        return Ok(Err(Wait::Schemas));
    }
    let origin = match batch.origin {
        Some(origin) => origin,
        None if !view.is_transactional() => Origin::Client,
        None if shard.transactions.append_order.is_taken(work.key, view.producer_id()) => {
            return Ok(Err(Wait::Transaction));
        }
        None => match verification(partition, &view, options)? {
            Verification::Needed(_) => return Ok(Err(Wait::Transaction)),
            _ => Origin::Client,
        },
    };
    ordering::check(shard, partition, &view, work.follows_refusal)?;
    Ok(wanted.map_or(Ok(origin), |wanted| Err(Wait::Recompression(wanted))))
}

/// Does each wait that [`admit`] names, beginning with `wait`, and then waits for the log.
async fn append_waiting(
    shard: &Rc<Shard>,
    batch: &mut Admission,
    options: &AppendOptions,
    mut wait: Option<Wait>,
) -> Result<AppendedBatch, ProduceResult> {
    // The producer's later batches wait for these until this one is in the log.
    let mut turns = Vec::new();
    let origin = loop {
        if let Some(wait) = wait {
            // Boxed, so that a batch which waits only for the log does not carry its state.
            Box::pin(wait_for(shard, batch, options, wait, &mut turns)).await?;
            batch.now_ms = shard.timestamp_ms();
        }
        match admit(shard, batch, options)? {
            Ok(origin) => break origin,
            Err(next) => wait = Some(next),
        }
    };
    let Admission { work, partition, began, now_ms, .. } = batch;
    let (epoch, frame_bytes) = (partition.leader_epoch(), work.frame_bytes);
    let buffer = &mut BatchBuffer::in_frame(&mut work.records, frame_bytes);
    let outcome = partition.append_buffer(buffer, origin, *now_ms).await;
    appended(shard, partition, work, epoch, outcome, *began)
}

async fn wait_for<'a>(
    shard: &'a Rc<Shard>,
    batch: &mut Admission,
    options: &AppendOptions,
    wait: Wait,
    turns: &mut Vec<Turn<'a>>,
) -> Result<(), ProduceResult> {
    let Admission { work, partition, config, .. } = batch;
    let (limits, producer) = (limits(config, options, batch.now_ms), producer_of(work));
    if matches!(wait, Wait::ComputeTurn | Wait::Validation) && !batch.has_compute_turn {
        turns.push(shard.clients.compute_order.take(work.key, producer).await);
        batch.has_compute_turn = true;
    }
    match wait {
        Wait::ComputeTurn => {}
        Wait::Validation => {
            let validated = codecs::validate_beside(shard, &work.records, &limits);
            validated.await?.apply(&mut work.records);
            batch.is_valid = true;
        }
        Wait::Schemas => {
            turns.push(shard.registry.append_order.take(work.key, producer).await);
            check_schemas(shard, partition, &parse(work)?, &limits).await?;
            batch.has_valid_schemas = true;
        }
        Wait::Transaction => {
            turns.push(shard.transactions.append_order.take(work.key, producer).await);
            batch.origin = Some(join_transaction(shard, partition, &parse(work)?, options).await?);
        }
        Wait::Recompression(wanted) => {
            work.records = codecs::recompressed(shard, &work.records, wanted, &limits).await?;
            work.frame_bytes = work.records.capacity();
        }
    }
    Ok(())
}

fn parse(work: &PartitionAppend) -> Result<BatchView<'_>, ErrorCode> {
    BatchView::parse(&work.records).map_err(|_| ErrorCode::CORRUPT_MESSAGE)
}

fn producer_of(work: &PartitionAppend) -> ProducerId {
    parse(work).map_or(ProducerId::NONE, |view| view.producer_id())
}

/// Such a batch holds its producer's next one back while it waits, because the log could not order
/// the two.
fn is_new_producer(partition: &Partition, work: &PartitionAppend) -> bool {
    let producer = producer_of(work);
    producer.is_some() && !partition.knows_producer(producer)
}

fn finish(
    shard: &Shard,
    work: &PartitionAppend,
    appended: Result<AppendedBatch, ProduceResult>,
    results: &Rc<Results>,
) {
    match appended {
        Ok(batch) => {
            ordering::note_appended(shard, work.key, &work.records);
            results.push_appended(work.slot, batch);
        }
        Err(error) => {
            ordering::note_refused(shard, work.key, &work.records, error.error_code);
            results.push(work.slot, error);
        }
    }
}

fn limits(config: &TopicConfig, options: &AppendOptions, now_ms: i64) -> Limits {
    Limits {
        timestamp_type: config.message_timestamp_type,
        is_compacted: config.cleanup_policy.compact,
        now: TimestampMs(now_ms),
        timestamp_before_max_ms: config.message_timestamp_before_max_ms,
        timestamp_after_max_ms: config.message_timestamp_after_max_ms,
        allows_zstd: options.allows_zstd,
        record_bytes_max: config.max_decompressed_message_bytes as usize,
        ..Limits::new(config.max_message_bytes as usize)
    }
}

fn appended(
    shard: &Shard,
    partition: &Rc<Partition>,
    work: &PartitionAppend,
    epoch: LeaderEpoch,
    outcome: Result<Appended, AppendError>,
    began: Instant,
) -> Result<AppendedBatch, ProduceResult> {
    let appended = match outcome {
        Ok(appended) => appended,
        // A retry waits for its original, which may not be durable yet.
        Err(AppendError::Duplicate(original)) => original,
        Err(AppendError::OutOfOrderSequence { .. })
            if partition.refuse_reused_sequence(&parse(work)?) =>
        {
            return Err(reused_sequence_error());
        }
        Err(error) => {
            if let AppendError::OutOfOrderSequence { last, .. } = error {
                let batch = (&parse(work)?, last);
                ordering::wait_for_gap(shard, work.key, batch, work.follows_refusal)?;
            }
            return Err(append_error(partition, &error));
        }
    };
    shard.metrics.batches_appended.increment();
    let appended_at = shard.metrics.end_stage(ProduceStage::Append, began, shard.reactor.now());
    Ok(AppendedBatch { partition: partition.clone(), epoch, appended, appended_at })
}

/// The check may wait for the registry.
async fn check_schemas(
    shard: &Rc<Shard>,
    partition: &Partition,
    batch: &BatchView<'_>,
    limits: &Limits,
) -> Result<(), ProduceResult> {
    let (config, bytes_max) = (partition.config(), limits.decompressed_bytes_max);
    match validation::check(shard, partition, &config, batch, bytes_max).await {
        Ok(()) => Ok(()),
        Err(validation::Failure::Invalid(rejected)) => Err(rejected.into()),
        Err(validation::Failure::Unavailable(reason)) => {
            Err(ProduceResult::error(ErrorCode::NOT_ENOUGH_REPLICAS, Some(reason)))
        }
    }
}

#[cold]
fn mirror_error(partition: &Partition) -> ProduceResult {
    let (code, message) = if partition.access.get() == ringlane_mirror::Access::Changing {
        (
            ErrorCode::NOT_ENOUGH_REPLICAS,
            "The partition is briefly read-only while its mirror state changes; retry.",
        )
    } else {
        (ErrorCode::POLICY_VIOLATION, topics::READ_ONLY_MIRROR)
    };
    ProduceResult::error(code, Some(message.to_owned()))
}

/// Clients abort and bump their epoch after this error (KIP-360). OUT_OF_ORDER_SEQUENCE_NUMBER
/// would be fatal to librdkafka.
#[cold]
fn reused_sequence_error() -> ProduceResult {
    let message = "The batch reuses sequence numbers of an aborted transaction. Abort this \
                   transaction, and bump the producer epoch.";
    ProduceResult::error(ErrorCode::UNKNOWN_PRODUCER_ID, Some(message.into()))
}

fn append_error(partition: &Partition, error: &AppendError) -> ProduceResult {
    match error {
        // The log was closed while the append waited, and no disk is at fault.
        AppendError::Offline(_) if partition.status() == Status::Deleted => {
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.into()
        }
        AppendError::Offline(_) if partition.is_stopping() => {
            ErrorCode::NOT_LEADER_OR_FOLLOWER.into()
        }
        _ => {
            let code = errors::of_append(error).unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR);
            ProduceResult::error(code, Some(error.to_string()))
        }
    }
}

/// Returns whether the coordinator has to confirm the transaction of a transactional batch.
fn verification(
    partition: &Partition,
    batch: &BatchView<'_>,
    options: &AppendOptions,
) -> Result<Verification, ErrorCode> {
    options.transactional_id.as_ref().ok_or(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)?;
    let producer = Producer { id: batch.producer_id(), epoch: batch.producer_epoch() };
    let version =
        if options.joins_transactions { TransactionVersion::V2 } else { TransactionVersion::V1 };
    Ok(partition.begin_verification(producer, batch.base_sequence(), version))
}

/// Has the coordinator confirm a transaction before its first record is appended, so that no late
/// one begins a transaction that nobody ends.
async fn join_transaction(
    shard: &Rc<Shard>,
    partition: &Partition,
    batch: &BatchView<'_>,
    options: &AppendOptions,
) -> Result<Origin, ProduceResult> {
    let (Verification::Needed(guard), Some(transactional_id)) =
        (verification(partition, batch, options)?, options.transactional_id.as_deref())
    else {
        return Ok(Origin::Client);
    };
    if !options.joins_transactions && !shard.config.transaction_partition_verification_enable {
        return Ok(Origin::Verified(guard));
    }
    let producer = Producer { id: batch.producer_id(), epoch: batch.producer_epoch() };
    let joining = Joining {
        transactional_id,
        producer,
        topic: &partition.topic,
        index: partition.key.1,
        adds: options.joins_transactions,
    };
    match join(shard, &joining).await {
        Ok(()) => Ok(Origin::Verified(guard)),
        // Older clients would not send the records again. This code does not make them look for
        // another leader either.
        Err(
            error_code @ (ErrorCode::CONCURRENT_TRANSACTIONS
            | ErrorCode::NETWORK_EXCEPTION
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
            | ErrorCode::NOT_COORDINATOR),
        ) => Err(ProduceResult::error(
            ErrorCode::NOT_ENOUGH_REPLICAS,
            Some(format!(
                "Unable to verify the partition has been added to the transaction. \
                 Underlying error: {error_code}"
            )),
        )),
        Err(error_code) => Err(error_code.into()),
    }
}
