//! Builds the response to a fetch. Within a session it has only the partitions that changed.

use ringlane_batch::PartitionIndex;
use ringlane_controller::{BrokerId, ClusterImage, Topic};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::fetch::{
    EpochEndOffset, FetchResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use ringlane_wire::streaming::{FetchResponseWriter, IdlePartition};
use smallvec::SmallVec;

use super::Results;
use crate::apis::records::reading::ReadResult;
use crate::apis::spans::{self, Spans};
use crate::apis::{Request, ResponseAction, error_versions, topics, traffic};
use crate::cluster::nodes::{self, Hint, Hints};
use crate::shard::{AskedPartition, FetchKind, Plan, Route, SessionUse};

/// From this version on a response names new leaders (KIP-951).
const HINTS_FROM: i16 = 16;

/// Encodes the response, and leaves the plan to the session or the connection. `results` are those
/// of its active partitions, or `None` for a throttled fetch.
pub(super) fn build(
    request: &Request,
    session: SessionUse,
    kind: FetchKind,
    mut plan: Box<Plan>,
    results: Option<Results>,
) -> ResponseAction {
    let (shard, sessions) = (&request.shard, &request.shard.clients.fetch_sessions);
    let (now, size) = (shard.reactor.coarse_now(), if results.is_some() { plan.len() } else { 0 });
    let ended = sessions.borrow_mut().end(session, size, now, || shard.reactor.random_u64());
    let session_id = match ended {
        Ok(session_id) => session_id,
        Err(error_code) => {
            return request.respond_later(&FetchResponse { error_code, ..Default::default() });
        }
    };
    let mut changed = SmallVec::<[usize; 4]>::new();
    let slots: &[usize] = match (&results, session) {
        (None, _) => &changed,
        (Some(results), SessionUse::Continue { .. }) => {
            let has_changed = |(slot, result): &(&usize, &ReadResult)| {
                let has_content = result.batches.len() > 0 || result.is_error_or_redirect();
                plan.entry(**slot).has_news(result.offsets(), has_content)
            };
            changed.extend(plan.active().iter().zip(results).filter(has_changed).map(|it| *it.0));
            &changed
        }
        (Some(_), _) => plan.named(),
    };
    let mut results = results.unwrap_or_default();
    let sent = results.iter().map(|result| (result.offsets(), result.batches.len() > 0));
    let sent: SmallVec<[_; 4]> = sent.collect();
    let answer = encode(request, session_id, kind, &plan, slots, &mut results);
    plan.note_response(sent.into_iter());
    if session != SessionUse::None {
        request.peer.fetch_session.set(session_id);
    }
    if session_id == 0 {
        request.peer.fetch_plan.borrow_mut().keep(shard, plan);
    } else {
        request.peer.fetch_plan.take();
        sessions.borrow_mut().keep(session_id, plan);
    }
    answer
}

/// Encodes the partitions in `slots`. They have the order of the active ones.
fn encode(
    request: &Request,
    session_id: i32,
    kind: FetchKind,
    plan: &Plan,
    slots: &[usize],
    results: &mut [ReadResult],
) -> ResponseAction {
    let image = request.shard.image.borrow();
    let gives_hints =
        request.version >= HINTS_FROM && !request.shard.cluster.isolation.is_isolated();
    let mut hints = Hints::new(&image, &request.listener, gives_hints);
    let copied_bytes = results.iter().map(|result| result.batches.copied_bytes()).sum();
    let (mut spans, mut results) = (Spans::default(), plan.active().iter().zip(results));
    let topics = slots.chunk_by(|a, b| plan.entry(*a).asked.has_topic_of(&plan.entry(*b).asked));
    let (topics, pause_ms): (SmallVec<[_; 2]>, _) = (topics.collect(), request.throttle_time_ms());
    let (version, id, counts) =
        (request.version, request.correlation_id, (topics.len(), slots.len()));
    let mut w =
        FetchResponseWriter::with_room(version, id, pause_ms, session_id, counts, copied_bytes);
    for slots in topics {
        let AskedPartition { topic, topic_id, .. } = &plan.entry(slots[0]).asked;
        w.topic(topic, *topic_id, slots.len());
        for slot in slots {
            let entry = plan.entry(*slot);
            let Some(point) = entry.settled_point() else {
                let (_, found) = results.find(|it| it.0 == slot).expect("it is active");
                count_records(request, entry.route.as_ref().ok(), found);
                let asked = &entry.asked;
                w.partition(&partition(request, &image, &mut hints, asked, found, &mut spans));
                continue;
            };
            w.idle_partition(IdlePartition {
                partition_index: entry.asked.partition.partition,
                high_watermark: point.high_watermark.0,
                last_stable_offset: point.last_stable.0,
                log_start_offset: point.log_start.0,
                read_committed: kind.read_committed,
            });
        }
    }
    spans.check_for(request);
    hints.name_all_if(|| request.peer.software.borrow().is_franz_go());
    let node_endpoints = hints.nodes().map(|node| NodeEndpoint {
        node_id: node.id,
        host: &node.endpoint.host,
        port: i32::from(node.endpoint.port),
        rack: node.rack,
    });
    let node_endpoints = node_endpoints.collect();
    let finished = if spans.is_empty() {
        let finished = w.finish(node_endpoints, |_| unreachable!("all records are in memory"));
        finished.map(|(parts, errors)| (ResponseAction::Send(parts), errors))
    } else {
        let finished = w.finish(node_endpoints, |len| spans.next(len));
        finished.map(|(sections, errors)| (ResponseAction::Stream(sections), errors))
    };
    request.sent(finished, pause_ms)
}

fn count_records(request: &Request, route: Option<&Route>, found: &ReadResult) {
    if let Some(route) = route.filter(|_| found.batches.len() > 0) {
        let (mut slot, is_cold) = (route.load_slot.get(), found.is_from_disk || found.is_remote);
        traffic::count_fetched(request, (route.key, &mut slot), found.batches.len(), is_cold);
        route.load_slot.set(slot);
    }
    if let Some(reason) = found.no_span {
        request.shard.metrics.count_copy(reason, spans::is_encrypted(request), found.batches.len());
    }
}

/// Takes the batches of an active partition, and counts its error.
fn partition(
    request: &Request,
    image: &ClusterImage,
    hints: &mut Hints<'_>,
    asked: &AskedPartition,
    found: &mut ReadResult,
    spans: &mut Spans,
) -> PartitionData<'static> {
    let index = asked.partition.partition;
    let error_code = error_versions::known(request, found.error_code);
    let mut data = partition_data(index, error_code, found, spans);
    if found.is_error_or_redirect() {
        let known = topics::named(image, request.version, &asked.topic, asked.topic_id).ok();
        if error_code != ErrorCode::NONE {
            traffic::count_partition_error(request, known, index);
        }
        data.preferred_read_replica = preferred_read_replica(image, known, index, found.nearest);
        if let Some(Hint { leader_id, leader_epoch }) = hints.of(error_code, known, index) {
            data.current_leader = LeaderIdAndEpoch { leader_id, leader_epoch };
        }
    }
    data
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
    found: &mut ReadResult,
    spans: &mut Spans,
) -> PartitionData<'static> {
    let (epoch, end_offset) = found.diverging.unwrap_or((-1, -1));
    let records = spans.place(std::mem::take(&mut found.batches));
    PartitionData {
        partition_index,
        error_code,
        high_watermark: found.high_watermark,
        last_stable_offset: found.last_stable_offset,
        log_start_offset: found.log_start_offset,
        diverging_epoch: EpochEndOffset { epoch, end_offset },
        aborted_transactions: found.aborted.take(),
        records: Some(records),
        ..Default::default()
    }
}
