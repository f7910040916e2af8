//! Fetch (KIP-74, KIP-320, KIP-392, KIP-516): returns records. A fetch that finds fewer than
//! `min_bytes` waits until its partitions show enough new bytes, or its time is over. Only then
//! does it read again.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{LeaderEpoch, Offset, PartitionIndex};
use ringlane_controller::{BrokerId, ClusterImage, Topic};
use ringlane_reactor::{FileRange, Instant, Part, ShardId, oneshot};
use ringlane_storage::ReadError;
use ringlane_wire::messages::fetch::{
    AbortedTransaction, EpochEndOffset, FetchPartition, FetchRequest, FetchResponse,
    FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use ringlane_wire::{ErrorCode, Records};

use crate::apis::topics::{self, ByOwner};
use crate::apis::{Answer, Handled, Request, Started, error_versions, errors};
use crate::cluster::nodes::{self, Hint, Hints};
use crate::config::RACK_AWARE_SELECTOR;
use crate::partition::{Allowed, Batches, Partition, PartitionKey, Read, ReadPoint};
use crate::race::{Either, first_of, join_all, race};
use crate::shard::memory::MemoryReservation;
use crate::shard::{AskedPartition, FoundPartition, SessionUse, Shard};

/// From this version on consumers may read from followers (KIP-392).
const ANY_REPLICA_FROM: i16 = 11;

/// From this version on an answer names new leaders (KIP-951).
const HINTS_FROM: i16 = 16;

/// The isolation level of consumers who want no records of open or aborted transactions.
const READ_COMMITTED: i8 = 1;

/// A fetch may hold this much even where memory is short.
const LEAST_BYTES: usize = 64 * 1024;

/// Limits how many times a fetch reads. Two or three are usually enough, because the visible bytes
/// are known to within a few batches. More are needed if the missing bytes do not fit into the
/// answer. After the last read the client gets what there is; Kafka does so after the second.
const READS_MAX: usize = 8;

/// Lets other tasks run after this many copied and checked bytes.
const TURN_BYTES: usize = 256 * 1024;

/// What a consumer asks of one partition.
#[derive(Clone, Copy)]
struct Wanted {
    slot: usize,
    key: PartitionKey,
    current_leader_epoch: i32,
    last_fetched_epoch: i32,
    offset: Offset,
    max_bytes: usize,
    /// Whether a follower may answer, too (KIP-392).
    from_any_replica: bool,
    /// Records of open and aborted transactions are left out.
    read_committed: bool,
}

/// What one partition answers.
#[derive(Clone)]
struct Found {
    /// Where there is no error.
    seen: Option<ReadPoint>,
    error_code: ErrorCode,
    high_watermark: i64,
    last_stable_offset: i64,
    log_start_offset: i64,
    diverging: Option<(i32, i64)>,
    /// The broker from which the consumer is to read instead (KIP-392).
    nearest: Option<BrokerId>,
    /// The transactions among the batches that were aborted, for a `read_committed` consumer.
    aborted: Option<Vec<AbortedTransaction>>,
    batches: Batches,
    /// Whether more is visible, which only another read gives: of a later segment, or behind what
    /// is sent from the file.
    has_more: bool,
}

impl From<ErrorCode> for Found {
    fn from(error_code: ErrorCode) -> Self {
        Self {
            seen: None,
            error_code,
            high_watermark: -1,
            last_stable_offset: -1,
            log_start_offset: -1,
            diverging: None,
            nearest: None,
            aborted: None,
            batches: Batches::default(),
            has_more: false,
        }
    }
}

impl Found {
    /// Whether the client must hear of it at once, or waits for what no waiting gives.
    fn is_urgent(&self) -> bool {
        self.is_no_read() || self.has_more
    }

    /// Returns whether the client is to do something else than to read on here.
    fn is_no_read(&self) -> bool {
        let is_elsewhere = self.diverging.is_some() || self.nearest.is_some();
        self.error_code != ErrorCode::NONE || is_elsewhere
    }

    /// Returns what its session is to know of it.
    fn for_session(&self) -> FoundPartition {
        FoundPartition {
            high_watermark: self.high_watermark,
            log_start_offset: self.log_start_offset,
            has_records: self.batches.len() > 0,
            is_urgent: self.is_no_read(),
        }
    }
}

/// A fetch under way.
struct Fetch {
    request: Request,
    session: SessionUse,
    /// One for each slot.
    asked: Vec<AskedPartition>,
    deadline: Instant,
    bytes_min: usize,
    bytes_max: usize,
    /// The bytes read so far, on the connection's account.
    held: Option<MemoryReservation>,
    slots: Vec<Option<Found>>,
    wanted: Vec<(ShardId, Vec<Wanted>)>,
    /// Brokers from which the consumer is to read where it can.
    near: Vec<BrokerId>,
}

pub(crate) async fn handle(request: Request) -> Handled {
    let shard = request.shard.clone();
    let message: FetchRequest = request.decode()?;
    let now = shard.reactor.now();
    let begun = shard.clients.fetch_sessions.borrow_mut().begin(
        &message,
        request.version >= topics::BY_ID_FROM,
        now,
    );
    let (session, asked) = match begun {
        Ok(begun) => begun,
        Err(error_code) => {
            return request.answer(&FetchResponse { error_code, ..Default::default() });
        }
    };
    let image = shard.image.current();
    let read_committed = message.isolation_level == READ_COMMITTED;
    let (slots, wanted) = sort_by_owner(&request, &asked, &image, read_committed);
    let fetch_max_bytes = shard.config.fetch_max_bytes.min(message.max_bytes);
    let asked_bytes = wanted.iter().map(|wanted| wanted.max_bytes);
    let asked_bytes = asked_bytes.fold(0, usize::saturating_add);
    let fetch = Fetch {
        session,
        asked,
        deadline: now + Duration::from_millis(message.max_wait_ms.max(0) as u64),
        bytes_min: message.min_bytes.max(0) as usize,
        bytes_max: (fetch_max_bytes.max(0) as usize)
            .min(asked_bytes)
            .min(request.fetched_bytes_max()),
        held: None,
        slots,
        wanted: wanted.into_iter().collect(),
        near: brokers_near(&request, &message, &image),
        request,
    };
    Ok(Started::Waiting(Box::pin(run(fetch))))
}

/// Returns the brokers in a consumer's rack that it can reach. None where this broker is one of
/// them, or where consumers read from leaders.
fn brokers_near(request: &Request, message: &FetchRequest, image: &ClusterImage) -> Vec<BrokerId> {
    let is_rack_aware = request.shard.config.replica_selector_class == RACK_AWARE_SELECTOR;
    let is_replica = message.replica_id >= 0 || message.replica_state.replica_id >= 0;
    if !is_rack_aware || is_replica || message.rack_id.is_empty() {
        return Vec::new();
    }
    let near = image.brokers().filter(|broker| {
        !broker.fenced
            && broker.rack.as_deref() == Some(message.rack_id)
            && nodes::endpoint(broker, &request.listener).is_some()
    });
    let near: Vec<BrokerId> = near.map(|broker| broker.id).collect();
    if near.contains(&request.shard.broker()) { Vec::new() } else { near }
}

fn sort_by_owner(
    request: &Request,
    asked: &[AskedPartition],
    image: &ClusterImage,
    read_committed: bool,
) -> (Vec<Option<Found>>, ByOwner<Wanted>) {
    let mut slots = Vec::with_capacity(asked.len());
    let mut wanted = ByOwner::default();
    for (slot, asked) in asked.iter().enumerate() {
        match place(request, image, asked) {
            Ok((owner, key)) => {
                let from_any_replica = request.version >= ANY_REPLICA_FROM;
                let want = Wanted {
                    from_any_replica,
                    read_committed,
                    ..want(slot, key, &asked.partition)
                };
                wanted.push(owner, want);
                slots.push(None);
            }
            Err(error_code) => slots.push(Some(error_code.into())),
        }
    }
    (slots, wanted)
}

fn place(
    request: &Request,
    image: &ClusterImage,
    asked: &AskedPartition,
) -> Result<(ShardId, PartitionKey), ErrorCode> {
    let topic = topics::named(image, request.version, &asked.topic, asked.topic_id)?;
    let index = asked.partition.partition;
    let owner = match topics::owner(&request.shard, &topic, index) {
        Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) if request.version >= ANY_REPLICA_FROM => {
            topics::holder(&request.shard, &topic, index)
        }
        owner => owner,
    }?;
    Ok((owner, (topic.id, PartitionIndex(index))))
}

fn want(slot: usize, key: PartitionKey, partition: &FetchPartition) -> Wanted {
    Wanted {
        slot,
        key,
        current_leader_epoch: partition.current_leader_epoch,
        last_fetched_epoch: partition.last_fetched_epoch,
        offset: Offset(partition.fetch_offset),
        max_bytes: partition.partition_max_bytes.max(0) as usize,
        from_any_replica: false,
        read_committed: false,
    }
}

async fn run(mut fetch: Fetch) -> Answer {
    fill(&mut fetch).await;
    let bytes = fetch.slots.iter().flatten().map(|found| found.batches.len()).sum();
    if fetch.request.charge_fetch(bytes).await {
        fetch.slots.clear();
    }
    answer(fetch)
}

/// Reads until there is enough, something to tell, or no time left.
async fn fill(fetch: &mut Fetch) {
    let shard = fetch.request.shard.clone();
    for _ in 1..READS_MAX {
        let missing_bytes = read(&shard, fetch).await;
        let is_over = fetch.wanted.is_empty() || shard.reactor.now() >= fetch.deadline;
        if missing_bytes == 0 || is_over {
            return;
        }
        // What was read is read again with what comes: it must not stand in others' way meanwhile.
        fetch.held = None;
        fetch.slots.iter_mut().flatten().for_each(|found| found.batches = Batches::default());
        wait(&shard, fetch, missing_bytes).await;
    }
    read(&shard, fetch).await;
}

/// Waits until the wanted partitions may show `missing_bytes` more than was read, there is
/// something to tell, or the fetch's time is over.
async fn wait(shard: &Rc<Shard>, fetch: &Fetch, missing_bytes: u64) {
    let mut growths = vec![0; fetch.wanted.len()];
    loop {
        let left = missing_bytes.saturating_sub(growths.iter().sum());
        if left == 0 {
            return;
        }
        // When all shards together have that, at least one of them has its part.
        let part = left.div_ceil(growths.len() as u64);
        match first_growth(shard, fetch, &growths, part).await {
            Some((at, growth)) => growths[at] = growth,
            None => return,
        }
    }
}

/// Returns the first shard whose partitions grew by `part` more than `growths` says, and their
/// growth since the read. `None` when it is time to read.
async fn first_growth(
    shard: &Rc<Shard>,
    fetch: &Fetch,
    growths: &[u64],
    part: u64,
) -> Option<(usize, u64)> {
    let deadline = fetch.deadline;
    let mut bells = Vec::with_capacity(fetch.wanted.len());
    // Dropping this future drops the senders, which ends the waits on the other shards.
    let mut listening = Vec::with_capacity(fetch.wanted.len());
    for (at, (owner, wanted)) in fetch.wanted.iter().enumerate() {
        let seen = wanted.iter().filter_map(|wanted| fetch.slots[wanted.slot].as_ref()?.seen);
        let seen: Vec<ReadPoint> = seen.collect();
        let enough = growths[at] + part;
        let (sender, stopped) = oneshot::<()>();
        listening.push(sender);
        let job = move |shard: &Rc<Shard>| {
            let waiting = growth_here(shard.clone(), seen, enough, deadline);
            async move {
                match race(waiting, stopped).await {
                    Either::First(growth) => growth.map(|growth| (at, growth)),
                    Either::Second(_) => None,
                }
            }
        };
        bells.push(shard.router.submit(shard, *owner, job).await);
    }
    first_of(bells).await
}

/// Waits on this shard until the partitions may show `enough` more bytes together than was `seen`;
/// answers how many. `None` when one of them is no longer what it was, or at the deadline.
async fn growth_here(
    shard: Rc<Shard>,
    seen: Vec<ReadPoint>,
    enough: u64,
    deadline: Instant,
) -> Option<u64> {
    loop {
        let mut bells = Vec::with_capacity(seen.len());
        let mut growth = 0;
        for seen in &seen {
            let partition = shard.partitions.find(seen.key)?;
            bells.push(partition.changed());
            growth += seen.growth(&partition)?;
        }
        if growth >= enough {
            return Some(growth);
        }
        if let Either::Second(()) = race(first_of(bells), shard.reactor.sleep_until(deadline)).await
        {
            return None;
        }
    }
}

/// Reads every wanted partition. Answers how many bytes are missing: none where the client must
/// hear of something at once.
async fn read(shard: &Rc<Shard>, fetch: &mut Fetch) -> u64 {
    let account = fetch.request.held.account();
    let mut held = account.hold(&shard.reactor, fetch.bytes_max, LEAST_BYTES).await;
    let mut replies = Vec::with_capacity(fetch.wanted.len());
    // Each shard gets its share, so that the answer stays within what was asked for.
    let share_bytes = held.bytes() / fetch.wanted.len().max(1);
    for (owner, wanted) in &fetch.wanted {
        let (wanted, near) = (wanted.clone(), fetch.near.clone());
        let job = move |shard: &Rc<Shard>| read_here(shard.clone(), wanted, near, share_bytes);
        replies.push(shard.router.submit(shard, *owner, job).await);
    }
    for (slot, found) in join_all(replies).await.into_iter().flatten() {
        fetch.slots[slot] = Some(found);
    }
    let found = fetch.slots.iter().flatten();
    let (bytes, memory_bytes, urgent) =
        found.fold((0, 0, false), |(bytes, memory_bytes, urgent), found| {
            let memory_bytes = memory_bytes + found.batches.memory_bytes();
            (bytes + found.batches.len(), memory_bytes, urgent || found.is_urgent())
        });
    held.set(memory_bytes);
    fetch.held = Some(held);
    // A shard that has filled its share has no more to give, however long one waits.
    let enough = if urgent { 0 } else { fetch.bytes_min.min(share_bytes) };
    enough.saturating_sub(bytes) as u64
}

async fn read_here(
    shard: Rc<Shard>,
    wanted: Vec<Wanted>,
    near: Vec<BrokerId>,
    bytes_max: usize,
) -> Vec<(usize, Found)> {
    let span_bytes_min = usize::try_from(shard.config.fetch_zero_copy_min_bytes);
    let span_bytes_min = span_bytes_min.unwrap_or(usize::MAX);
    let mut left = bytes_max;
    let mut nothing_yet = true;
    let mut since_turn = 0;
    let mut all = Vec::with_capacity(wanted.len());
    for wanted in wanted {
        if since_turn >= TURN_BYTES {
            since_turn = 0;
            shard.reactor.yield_now().await;
        }
        shard.metrics.partitions_read.increment();
        let partition = match wanted.from_any_replica {
            true => topics::held(&shard, wanted.key, wanted.current_leader_epoch),
            false => topics::led(&shard, wanted.key, wanted.current_leader_epoch),
        };
        let found = match partition {
            // KIP-74: the first batch of the first partition that has one is sent whatever its
            // size.
            Ok(partition) => {
                let bytes_max = wanted.max_bytes.min(left);
                let allowed = Allowed { bytes_max, at_least_one: nothing_yet, span_bytes_min };
                read_partition(&partition, &wanted, &near, allowed).await
            }
            Err(error_code) => error_code.into(),
        };
        since_turn += found.batches.memory_bytes();
        left = left.saturating_sub(found.batches.len());
        nothing_yet &= found.batches.len() == 0;
        all.push((wanted.slot, found));
    }
    all
}

async fn read_partition(
    partition: &Partition,
    wanted: &Wanted,
    near: &[BrokerId],
    allowed: Allowed,
) -> Found {
    let high_watermark = partition.high_watermark().offset();
    let mut found = Found {
        seen: Some(ReadPoint::new(partition, wanted.offset, wanted.read_committed)),
        high_watermark: high_watermark.0,
        last_stable_offset: partition.last_stable_offset().0,
        log_start_offset: partition.log_start().0,
        nearest: partition.nearest(near, wanted.offset),
        ..Found::from(ErrorCode::NONE)
    };
    if found.nearest.is_some() {
        return found;
    }
    found.diverging = diverging(partition, wanted);
    if found.diverging.is_some() {
        return found;
    }
    let log_end = partition.log_end();
    // The leader has more than this follower: the consumer asks there. Or an earlier leader has
    // shown more than this one can show yet: an empty answer would look like the end.
    let is_ahead = wanted.offset > log_end && !partition.leads();
    if is_ahead || partition.is_undecided() && wanted.offset >= high_watermark {
        return ErrorCode::OFFSET_NOT_AVAILABLE.into();
    }
    if wanted.offset > log_end || wanted.offset.0 < found.log_start_offset {
        return ErrorCode::OFFSET_OUT_OF_RANGE.into();
    }
    let until = match wanted.read_committed {
        true => Offset(found.last_stable_offset),
        false => high_watermark,
    };
    match read_until(partition, wanted, until, allowed).await {
        Ok((batches, has_more, aborted)) => {
            (found.batches, found.has_more, found.aborted) = (batches, has_more, aborted);
        }
        Err(ReadError::OffsetOutOfRange { .. }) => return ErrorCode::OFFSET_OUT_OF_RANGE.into(),
        // The log said so once; consumers ask again and again.
        Err(error @ ReadError::Damaged(_)) => return errors::of_read(&error).into(),
        Err(error) => {
            tracing::error!(topic = %partition.topic, partition = partition.key.1.0, "cannot read: {error}");
            return errors::of_read(&error).into();
        }
    }
    found
}

/// Reads up to `until`, with the aborted transactions that a `read_committed` consumer must know.
async fn read_until(
    partition: &Partition,
    wanted: &Wanted,
    until: Offset,
    allowed: Allowed,
) -> Result<(Batches, bool, Option<Vec<AbortedTransaction>>), ReadError> {
    if !wanted.read_committed {
        let Read { batches, has_more, .. } = partition.read(wanted.offset, until, allowed).await?;
        return Ok((batches, has_more, None));
    }
    let (read, aborted) = partition.read_committed(wanted.offset, until, allowed).await?;
    let aborted = aborted.into_iter().map(|aborted| AbortedTransaction {
        producer_id: aborted.producer_id.0,
        first_offset: aborted.first_offset.0,
    });
    Ok((read.batches, read.has_more, Some(aborted.collect())))
}

/// KIP-595: a reader whose last epoch ended earlier here than where it reads has records that this
/// leader never had.
fn diverging(partition: &Partition, wanted: &Wanted) -> Option<(i32, i64)> {
    if wanted.last_fetched_epoch < 0 {
        return None;
    }
    let (epoch, end) = partition.end_offset_for_epoch(LeaderEpoch(wanted.last_fetched_epoch))?;
    (epoch.0 < wanted.last_fetched_epoch || end.0 < wanted.offset.0).then_some((epoch.0, end.0))
}

fn answer(fetch: Fetch) -> Answer {
    // What is held now goes over to the connection, which counts it until it is sent.
    let Fetch { request, session, asked, slots, held: _held, .. } = fetch;
    let found = slots.into_iter().map(|slot| slot.expect("every partition was read"));
    let found: Vec<Found> = found.collect();
    let partitions: Vec<(AskedPartition, FoundPartition)> =
        asked.into_iter().zip(found.iter().map(Found::for_session)).collect();
    let reactor = &request.shard.reactor;
    let (now, lot) = (reactor.now(), reactor.random_u64());
    let ended =
        request.shard.clients.fetch_sessions.borrow_mut().end(session, &partitions, now, lot);
    match ended {
        Ok((session_id, is_told)) => {
            let all = partitions.iter().map(|(asked, _)| asked).zip(found).zip(is_told);
            let told = all.filter(|(_, is_told)| *is_told).map(|(partition, _)| partition);
            tell(&request, session_id, told)
        }
        Err(error_code) => {
            request.answer_later(&FetchResponse { error_code, ..Default::default() })
        }
    }
}

/// Answers with these partitions.
fn tell<'a>(
    request: &Request,
    session_id: i32,
    partitions: impl Iterator<Item = (&'a AskedPartition, Found)>,
) -> Answer {
    let image = request.shard.image.current();
    let gives_hints =
        request.version >= HINTS_FROM && !request.shard.cluster.isolation.is_isolated();
    let mut hints = Hints::new(&image, &request.listener, gives_hints);
    let mut ranges = VecDeque::new();
    let mut responses: Vec<FetchableTopicResponse> = Vec::new();
    for (asked, found) in partitions {
        let (topic, topic_id) = (&*asked.topic, asked.topic_id);
        let (index, nearest) = (asked.partition.partition, found.nearest);
        let error_code = error_versions::known(request, found.error_code);
        let is_no_read = found.is_no_read();
        let mut data = partition_data(index, error_code, found, &mut ranges);
        if is_no_read {
            let known = topics::named(&image, request.version, topic, topic_id).ok();
            data.preferred_read_replica =
                preferred_read_replica(&image, known.as_deref(), index, nearest);
            if let Some(hint) = hints.of(error_code, known.as_deref(), index) {
                let Hint { leader_id, leader_epoch } = hint;
                data.current_leader = LeaderIdAndEpoch { leader_id, leader_epoch };
            }
        }
        match responses.last_mut() {
            Some(last) if last.topic == topic && last.topic_id == topic_id => {
                last.partitions.push(data);
            }
            _ => {
                let partitions = vec![data];
                responses.push(FetchableTopicResponse { topic, topic_id, partitions });
            }
        }
    }
    let node_endpoints = hints.nodes().map(|node| NodeEndpoint {
        node_id: node.id,
        host: &node.endpoint.host,
        port: i32::from(node.endpoint.port),
        rack: node.rack,
    });
    let node_endpoints = node_endpoints.collect();
    let response = FetchResponse { session_id, responses, node_endpoints, ..Default::default() };
    let answer = request.encode_around(&response, |len| {
        let range: FileRange = ranges.pop_front().expect("a range for each place");
        assert_eq!(range.len(), len, "places and ranges come in the same order");
        request.shard.metrics.bytes_spliced.add(len as u64);
        Part::File(range)
    });
    answer.unwrap_or_else(|refusal| Answer::Close(refusal.0))
}

/// Returns the node from which a consumer is to read; -1: from this one.
fn preferred_read_replica(
    image: &ClusterImage,
    topic: Option<&Topic>,
    index: i32,
    nearest: Option<BrokerId>,
) -> i32 {
    let partition = topic.and_then(|topic| topic.partition(PartitionIndex(index)));
    match partition.zip(nearest) {
        Some((partition, broker)) => nodes::replica_node_id(image, partition, broker),
        None => -1,
    }
}

fn partition_data(
    partition_index: i32,
    error_code: ErrorCode,
    found: Found,
    ranges: &mut VecDeque<FileRange>,
) -> PartitionData<'static> {
    let (epoch, end_offset) = found.diverging.unwrap_or((-1, -1));
    let records = match found.batches {
        Batches::Memory(batches) => Records::Parts(batches),
        Batches::File(range) => {
            let len = range.len();
            ranges.push_back(range);
            Records::Elsewhere(len)
        }
    };
    PartitionData {
        partition_index,
        error_code,
        high_watermark: found.high_watermark,
        last_stable_offset: found.last_stable_offset,
        log_start_offset: found.log_start_offset,
        diverging_epoch: EpochEndOffset { epoch, end_offset },
        aborted_transactions: found.aborted,
        records: Some(records),
        ..Default::default()
    }
}
