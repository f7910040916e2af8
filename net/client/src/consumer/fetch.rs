//! One fetch from one leader, and what its response means for each partition.

use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use ringlane_reactor::Instant;
use ringlane_wire::messages::FetchRequest;
use ringlane_wire::messages::fetch::{FetchPartition, FetchTopic, ForgottenTopic, PartitionData};
use ringlane_wire::{ErrorCode, Records};

use super::fetched::Checks;
use super::requests::Shared;
use super::source::{Named, Place};
use super::state::State;
use super::{ConsumerConfig, Fetched, Isolation, OffsetReset, ResetCause, aborted};
use crate::backoff::pause;
use crate::error::Error;
use crate::metadata::NodeId;
use crate::offsets::Position;
use crate::response_frame::ResponseFrame;

/// Sends one request to `leader`. `offsets` has one for each partition that it names.
pub(super) async fn from_leader(
    shared: Rc<Shared>,
    assignment: u64,
    leader: NodeId,
    named: Named,
    offsets: Vec<i64>,
) {
    let outcome = fetch(&shared, leader, &request(&shared.config, &named, &offsets)).await;
    shared.with_assignment(assignment, |state| {
        state.source(leader).is_fetching = false;
        let taken = outcome
            .and_then(|(answer, span)| state.take_response(&shared, leader, &named, &answer, span));
        if let Err(error) = taken {
            state.source(leader).end_session();
            for place in state.source(leader).remove_if(|_, _| true) {
                state.partition_failed(&shared, &place, error.clone());
            }
        }
    });
}

/// The answer, and from when to when it took.
async fn fetch(
    shared: &Shared,
    leader: NodeId,
    request: &FetchRequest<'_>,
) -> Result<(ResponseFrame, Range<Instant>), Error> {
    let connection = shared.client.connection(leader).await?;
    let asked_at = shared.client.reactor().now();
    let answer = connection.call_patiently(request, shared.config.max_wait).await?;
    Ok((answer, asked_at..shared.client.reactor().now()))
}

fn request<'a>(config: &ConsumerConfig, named: &'a Named, offsets: &[i64]) -> FetchRequest<'a> {
    let ConsumerConfig { min_bytes, max_wait, max_bytes, partition_max_bytes, .. } = *config;
    let mut topics: Vec<FetchTopic<'_>> = Vec::new();
    for (((topic, index), route), fetch_offset) in named.partitions.iter().zip(offsets) {
        let partition = FetchPartition {
            partition: *index,
            // KIP-320: a leader of another epoch says so instead of answering from another history.
            current_leader_epoch: route.leader_epoch,
            fetch_offset: *fetch_offset,
            partition_max_bytes,
            ..Default::default()
        };
        let (topic, topic_id) = (&**topic, route.topic_id);
        match topics.last_mut().filter(|last| last.topic == topic && last.topic_id == topic_id) {
            Some(last) => last.partitions.push(partition),
            None => topics.push(FetchTopic { topic, topic_id, partitions: vec![partition] }),
        }
    }
    let mut forgotten: Vec<ForgottenTopic<'_>> = Vec::new();
    for ((topic, index), &topic_id) in &named.forgotten {
        let topic = &**topic;
        match forgotten.last_mut().filter(|last| last.topic == topic && last.topic_id == topic_id) {
            Some(last) => last.partitions.push(*index),
            None => forgotten.push(ForgottenTopic { topic, topic_id, partitions: vec![*index] }),
        }
    }
    FetchRequest {
        max_wait_ms: i32::try_from(max_wait.as_millis()).unwrap_or(i32::MAX),
        min_bytes,
        max_bytes,
        isolation_level: config.isolation as i8,
        session_id: named.session_id,
        session_epoch: named.session_epoch,
        topics,
        forgotten_topics_data: forgotten,
        ..Default::default()
    }
}

fn place_name((topic, partition): &Place) -> String {
    format!("{topic}-{partition}")
}

impl State {
    /// Returns the error of the whole fetch, if there is one.
    fn take_response(
        &mut self,
        shared: &Shared,
        leader: NodeId,
        named: &Named,
        answer: &ResponseFrame,
        span: Range<Instant>,
    ) -> Result<(), Error> {
        let response = answer.decode::<FetchRequest<'_>>()?;
        if !named.is_full() && !response.error_code.is_none() {
            // The broker has lost the session. A full request follows, which reports other errors.
            self.source(leader).continue_with(0);
            return Ok(());
        }
        answer.check(response.error_code, "", None)?;
        self.source(leader).continue_with(response.session_id);
        if response.throttle_time_ms > 0 && response.responses.is_empty() {
            // KIP-219: a fetch over the quota returns no partition.
            return Ok(());
        }
        let mut seen = BTreeSet::new();
        for topic in &response.responses {
            let Some(name) = shared.client.topic_name(topic.topic, topic.topic_id) else {
                // The topic was created again, and this session would report the old one forever.
                self.source(leader).end_session();
                continue;
            };
            for data in &topic.partitions {
                let place = (name.clone(), data.partition_index);
                if self.source(leader).has(&place)
                    && seen.insert(place.clone())
                    && let Err(error) =
                        self.take_partition(shared, answer, &place, (leader, &span), data)
                {
                    self.source(leader).remove(&place);
                    self.partition_failed(shared, &place, error);
                }
            }
        }
        if named.is_full() {
            for place in self.source(leader).remove_if(|place, _| !seen.contains(place)) {
                let code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
                self.partition_failed(
                    shared,
                    &place,
                    answer.refusal(code, &place_name(&place), None),
                );
            }
        }
        Ok(())
    }

    fn take_partition(
        &mut self,
        shared: &Shared,
        answer: &ResponseFrame,
        place: &Place,
        (leader, span): (NodeId, &Range<Instant>),
        data: &PartitionData<'_>,
    ) -> Result<(), Error> {
        if !data.error_code.is_none() {
            return Err(answer.refusal(data.error_code, &place_name(place), None));
        }
        let records = match &data.records {
            Some(Records::Borrowed(bytes)) if !bytes.is_empty() => answer.frame().slice_ref(bytes),
            _ => Bytes::new(),
        };
        let ConsumerConfig { check_crcs, decompressed_bytes_max, isolation, .. } = shared.config;
        let checks = Checks { check_crcs, decompressed_bytes_max };
        let (topic, partition) = place;
        let end = match isolation {
            Isolation::ReadUncommitted => data.high_watermark,
            Isolation::ReadCommitted => data.last_stable_offset,
        };
        let aborted = aborted::in_order(data.aborted_transactions.as_deref());
        let assigned = self.partitions.get_mut(place).expect("the assignment is the same");
        let from = assigned.fetch_offset().expect("a source has only partitions with an offset");
        let topic = (topic, assigned.topic_id().expect("and with their topic's id"));
        let fetched = Fetched::new(topic, *partition, end, (records, from, aborted), checks)?;
        assigned.answered();
        if let Some(fetched) = fetched.map(|fetched| fetched.within(span.clone())) {
            assigned.arrived(fetched.next_offset(), leader);
            self.counter += 1;
            assigned.turn.0 = self.counter;
            self.source(leader).served(place.clone());
            self.ready.push_back((place.clone(), Ok(fetched)));
        }
        Ok(())
    }

    /// Retries the partition after a backoff, and reports `error` if the failure persists.
    pub(super) fn partition_failed(&mut self, shared: &Shared, place: &Place, error: Error) {
        let (reactor, config) = (shared.client.reactor(), shared.client.config());
        let now = reactor.now();
        self.unplaced.insert(place.clone());
        let assigned = self.partitions.get_mut(place).expect("the assignment is the same");
        let is_out_of_range = error.code() == Some(ErrorCode::OFFSET_OUT_OF_RANGE);
        if let Some(offset) = assigned.fetch_offset().filter(|_| is_out_of_range) {
            let position = match shared.config.reset {
                _ if shared.follows_topics && assigned.is_starting_over() => {
                    Some(Position::Earliest)
                }
                OffsetReset::Earliest => Some(Position::Earliest),
                OffsetReset::Latest => Some(Position::Latest),
                OffsetReset::Fail => None,
            };
            if let Some(position) = position {
                self.resets.entry(place.clone()).or_insert(ResetCause::OutOfRange(offset));
                return assigned.reset(position);
            }
        }
        let random = reactor.random_u64();
        let pause = pause(assigned.failures(), config.backoff_min, config.backoff_max, random);
        assigned.wait_until(now + pause);
        let gives_up = assigned.failing(now, config.retry_timeout);
        if !error.is_retriable() || gives_up {
            self.ready.push_back((place.clone(), Err(error)));
        }
        self.stale.insert(place.0.clone());
    }
}
