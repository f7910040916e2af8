//! Which partitions of a share group have state at the share coordinator. A change is recorded
//! before it begins and after it ends, so a new coordinator repeats one that was interrupted.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_reactor::Instant;
use ringlane_wire::Uuid;
use ringlane_wire::group_records::share::{
    ShareGroupStatePartitionMetadataValue, TopicInfo, TopicPartitionsInfo,
};

use crate::group::modern::{Context, Subscriptions};
use crate::group::records::{Decoded, RecordKey, decode_value, encode_value};
use crate::group::{Partitions, Topic};

const RECORD_TYPE: i16 = 15;

/// After this time without a report, a change counts as failed.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

/// The start offset that leaves the choice to `share.auto.offset.reset`.
const BY_RESET_POLICY: i64 = -1;

/// What the caller asks of the share coordinators, in this order, once the group's records are
/// committed. It reports the result with [`finish_change`](super::finish_change).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StateChange {
    /// Topics whose state is deleted.
    pub delete: Vec<TopicId>,
    /// Partitions that get state with this start offset, unless they have state.
    pub initialize: Vec<(TopicId, i32, i64)>,
    /// Topics that are about to be assigned, with the number of their partitions that have state.
    /// Those without a start offset get one.
    pub resolve: Vec<(TopicId, i32)>,
    /// Also identifies the change.
    deadline: Instant,
}

/// Partitions get their state in order, so two counts describe a topic.
#[derive(Clone, PartialEq, Debug, Default)]
struct TopicState {
    name: String,
    initialized_count: i32,
    /// The partitions from `initialized_count` up to this are being initialized.
    known_count: i32,
    /// Older state must be deleted before any partition is initialized.
    is_deleting: bool,
    /// Every partition has a start offset. This is not stored, so a new coordinator checks again.
    is_resolved: bool,
    /// Members had subscribed before the topic was created, so they get its first records.
    was_awaited: bool,
}

#[derive(Debug, Default)]
pub(super) struct StatePartitions {
    topics: BTreeMap<TopicId, TopicState>,
    /// The subscribed names that no topic had when they were last compared.
    awaited: BTreeSet<String>,
    /// Whether this coordinator has looked at the subscriptions that it loaded.
    has_recalled: bool,
    /// The deadline of the change in progress. Changes never overlap.
    busy_until: Option<Instant>,
    /// No subscribed partition lacked state when they were last compared.
    pub(super) is_complete: bool,
}

impl StatePartitions {
    pub(super) fn is_empty(&self) -> bool {
        self.topics.is_empty()
    }

    pub(super) fn is_busy(&self, cx: &Context<'_>) -> bool {
        self.busy_until.is_some_and(|until| cx.now.instant < until)
    }

    pub(super) fn initialized_count(&self, topic: TopicId) -> usize {
        self.topics.get(&topic).map_or(0, |state| state.initialized_count as usize)
    }

    pub(super) fn all(&self) -> Partitions {
        let known = self.topics.iter().filter(|(_, state)| state.known_count > 0);
        known.map(|(id, state)| (*id, (0..state.known_count).collect())).collect()
    }

    /// The awaited names are not stored. So a new topic without state counts as awaited if members
    /// had subscribed to it at the previous coordinator. Call it before a subscription changes.
    pub(super) fn recall_awaited(&mut self, subscriptions: &Subscriptions, cx: &Context<'_>) {
        if std::mem::replace(&mut self.has_recalled, true) {
            return;
        }
        let awaited = subscriptions.names().filter(|name| {
            let topic = cx.metadata.topic(name);
            topic.is_none_or(|it| self.initialized_count(it.id) == 0 && cx.metadata.is_new(it.id))
        });
        self.awaited = awaited.map(str::to_owned).collect();
    }

    /// Starts the change that the subscribed topics need, if any.
    pub(super) fn next_change(
        &mut self,
        subscriptions: &Subscriptions,
        cx: &mut Context<'_>,
    ) -> Option<StateChange> {
        if self.is_complete || self.is_busy(cx) {
            return None;
        }
        let before = self.topics.clone();
        // The share coordinators drop the state of deleted topics themselves.
        self.topics.retain(|id, _| cx.metadata.topic_by_id(*id).is_some());
        let deleted = before.iter().filter(|(id, _)| !self.topics.contains_key(id));
        self.awaited.extend(deleted.map(|(_, state)| state.name.clone()));
        subscriptions.names().filter_map(|it| cx.metadata.topic(it)).for_each(|it| self.add(it));
        let missing = subscriptions.names().filter(|name| cx.metadata.topic(name).is_none());
        self.awaited = missing.map(str::to_owned).collect();
        if self.topics != before {
            self.store(cx);
        }
        let is_done = |it: &TopicState| !it.is_deleting && it.initialized_count == it.known_count;
        let unresolved = self.topics.iter().filter(|(_, state)| !state.is_resolved);
        let unresolved = unresolved.filter(|(_, state)| subscriptions.contains(&state.name));
        let resolve: Vec<_> = unresolved.map(|(id, state)| (*id, state.known_count)).collect();
        self.is_complete = self.topics.values().all(is_done) && resolve.is_empty();
        (!self.is_complete).then(|| StateChange { resolve, ..self.begin(|_| true, cx) })
    }

    pub(super) fn begin_reset(
        &mut self,
        topics: &BTreeSet<TopicId>,
        cx: &mut Context<'_>,
    ) -> StateChange {
        topics.iter().filter_map(|id| cx.metadata.topic_by_id(*id)).for_each(|it| self.add(it));
        for id in topics {
            self.topics.entry(*id).and_modify(|state| state.is_resolved = false);
        }
        self.store(cx);
        self.begin(|id| topics.contains(id), cx)
    }

    pub(super) fn begin_deletion(
        &mut self,
        topics: Option<&BTreeSet<TopicId>>,
        cx: &mut Context<'_>,
    ) -> StateChange {
        let is_named = |id: &TopicId| topics.is_none_or(|topics| topics.contains(id));
        for (_, state) in self.topics.iter_mut().filter(|(id, _)| is_named(id)) {
            (state.initialized_count, state.known_count, state.is_deleting) = (0, 0, true);
            (state.is_resolved, state.was_awaited) = (false, false);
        }
        self.store(cx);
        self.begin(is_named, cx)
    }

    /// Added partitions wait until the first ones have state, because their start offsets differ.
    fn add(&mut self, topic: Topic<'_>) {
        let was_awaited = self.awaited.remove(topic.name);
        let state = self.state_mut(topic.id, topic.name);
        state.was_awaited |= was_awaited;
        if state.known_count == 0 || state.initialized_count > 0 {
            state.known_count = state.known_count.max(topic.partition_count);
        }
    }

    fn state_mut(&mut self, id: TopicId, name: &str) -> &mut TopicState {
        let new = || TopicState { name: name.to_owned(), ..TopicState::default() };
        self.topics.entry(id).or_insert_with(new)
    }

    fn begin(&mut self, is_included: impl Fn(&TopicId) -> bool, cx: &Context<'_>) -> StateChange {
        let deadline = cx.now.instant + CHANGE_TIMEOUT;
        (self.busy_until, self.is_complete) = (Some(deadline), false);
        let (delete, initialize, resolve) = Default::default();
        let mut change = StateChange { delete, initialize, resolve, deadline };
        for (id, state) in self.topics.iter().filter(|(id, _)| is_included(id)) {
            change.delete.extend(state.is_deleting.then_some(*id));
            // KAFKA-20742: every record of an added partition is newer than the subscription.
            let is_added = state.initialized_count > 0 || state.was_awaited;
            let start = if is_added { 0 } else { BY_RESET_POLICY };
            let partitions = state.initialized_count..state.known_count;
            change.initialize.extend(partitions.map(|partition| (*id, partition, start)));
        }
        change
    }

    /// Returns whether more partitions can now be assigned.
    pub(super) fn finish(&mut self, change: &StateChange, ok: bool, cx: &mut Context<'_>) -> bool {
        if self.busy_until.take_if(|until| *until == change.deadline).is_none() || !ok {
            return false;
        }
        for (id, _) in &change.resolve {
            self.topics.entry(*id).and_modify(|state| state.is_resolved = true);
        }
        if change.delete.is_empty() && change.initialize.is_empty() {
            return false;
        }
        for id in &change.delete {
            self.topics.entry(*id).and_modify(|state| state.is_deleting = false);
        }
        for (id, ..) in &change.initialize {
            self.topics.entry(*id).and_modify(|state| state.initialized_count = state.known_count);
        }
        self.topics.retain(|_, state| state.known_count > 0 || state.is_deleting);
        self.store(cx);
        !change.initialize.is_empty()
    }

    fn store(&self, cx: &mut Context<'_>) {
        let mut value = ShareGroupStatePartitionMetadataValue::default();
        for (id, state) in &self.topics {
            let (topic_id, topic_name) = (Uuid(id.0), state.name.as_str());
            let info = |range: Range<i32>| {
                let partitions = Some(Vec::from_iter(range)).filter(|it| !it.is_empty())?;
                Some(TopicPartitionsInfo { topic_id, topic_name, partitions })
            };
            value.initialized_topics.extend(info(0..state.initialized_count));
            value.initializing_topics.extend(info(state.initialized_count..state.known_count));
            let deleting = state.is_deleting.then_some(TopicInfo { topic_id, topic_name });
            value.deleting_topics.extend(deleting);
        }
        cx.put(RECORD_TYPE, None, encode_value(&value));
    }

    pub(super) fn restore(&mut self, key: &RecordKey, value: &[u8]) -> Decoded<()> {
        if key.record_type != RECORD_TYPE {
            return Ok(());
        }
        let value: ShareGroupStatePartitionMetadataValue = decode_value(value)?;
        for topic in value.initialized_topics.iter().chain(&value.initializing_topics) {
            let state = self.state_mut(TopicId(topic.topic_id.0), topic.topic_name);
            state.known_count += topic.partitions.len() as i32;
        }
        for mut topic in value.initialized_topics {
            // Kafka may leave gaps. Partitions after one are initialized again, which is harmless.
            topic.partitions.sort_unstable();
            let count = (0..).zip(topic.partitions).take_while(|(a, b)| a == b).count();
            let state = self.state_mut(TopicId(topic.topic_id.0), topic.topic_name);
            state.initialized_count = count as i32;
        }
        for topic in value.deleting_topics {
            self.state_mut(TopicId(topic.topic_id.0), topic.topic_name).is_deleting = true;
        }
        Ok(())
    }
}
