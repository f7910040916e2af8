//! The plan of a consumer's fetches: its partitions, where each is read, and what is known of each.
//! A session keeps one between fetches, and so does a connection that fetches without a session.
//!
//! A partition is *active* while a fetch has to examine it: the client has changed it, its shard
//! has put it on the ready list, or it has records, an error or offsets that the client was not
//! sent. A fetch touches no other partition of a session.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use ringlane_batch::Offset;
use ringlane_reactor::{ReadyList, ShardId};
use ringlane_sorted::SortedMap;
use ringlane_wire::messages::fetch::{FetchPartition, FetchTopic, ForgottenTopic};
use ringlane_wire::{ErrorCode, Uuid};
use slab::Slab;

use crate::load::PartitionSlot;
use crate::partition::{Handoff, Handoffs, PartitionKey, ReadPoint, Watch};
use crate::security::Session;

/// A plan with room for more partitions than this is rebuilt once it has lost three quarters.
const RETAINED_PARTITIONS: usize = 64;

/// How a client names a partition: its index, and the id or the name of its topic. The index comes
/// first because it is the cheapest to compare.
type Name = (i32, Uuid, Rc<str>);

/// What a client asks of one partition.
pub(crate) struct AskedPartition {
    /// Empty where the request has ids.
    pub(crate) topic: Rc<str>,
    /// Zero where the request has names.
    pub(crate) topic_id: Uuid,
    pub(crate) partition: FetchPartition,
}

impl AskedPartition {
    /// Returns whether both belong to the same topic.
    pub(crate) fn has_topic_of(&self, other: &Self) -> bool {
        self.topic_id == other.topic_id
            && (Rc::ptr_eq(&self.topic, &other.topic) || self.topic == other.topic)
    }

    pub(crate) fn max_bytes(&self) -> usize {
        self.partition.partition_max_bytes.max(0) as usize
    }

    /// `name` is the name of `topic`, once that is known. Its partitions mostly share that `Rc`.
    #[inline]
    fn is(&self, topic: &FetchTopic<'_>, name: &mut Option<Rc<str>>, index: i32) -> bool {
        if self.partition.partition != index || self.topic_id != topic.topic_id {
            return false;
        }
        if !name.as_ref().is_some_and(|name| Rc::ptr_eq(name, &self.topic)) {
            if *self.topic != *topic.topic {
                return false;
            }
            *name = Some(self.topic.clone());
        }
        true
    }
}

/// The properties of a request that the result of every partition depends on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct FetchKind {
    pub(crate) by_id: bool,
    pub(crate) is_replica: bool,
    /// Whether a follower may respond, too (KIP-392).
    pub(crate) from_any_replica: bool,
    /// Records of open and aborted transactions are left out.
    pub(crate) read_committed: bool,
}

/// What the partitions of a plan were resolved and authorized under.
pub(crate) struct Basis {
    pub(crate) kind: FetchKind,
    pub(crate) image_version: u64,
    pub(crate) acl_generation: u64,
    pub(crate) session: Rc<Session>,
}

/// Where a partition is read.
pub(crate) struct Route {
    pub(crate) owner: ShardId,
    pub(crate) key: PartitionKey,
    pub(crate) watch: Watch,
    pub(crate) load_slot: Cell<Option<PartitionSlot>>,
}

/// One partition of a plan. Its index in the plan is called its slot.
pub(crate) struct Entry {
    pub(crate) asked: AskedPartition,
    pub(crate) route: Result<Route, ErrorCode>,
    /// The state at its last read, unless that failed or the partition has changed since.
    point: Option<ReadPoint>,
    sent: Sent,
    /// Partitions are read in the order of their positions. A new entry has 0.
    position: u64,
    /// The slot that followed in the last full request, and probably follows in the next.
    successor: usize,
    is_active: bool,
}

/// What the client has received of a partition.
#[derive(Clone, Copy, Default)]
struct Sent {
    /// The high watermark and the log start.
    offsets: Option<(i64, i64)>,
    /// The number of the last response that had its records.
    served_in: Option<u64>,
}

impl Entry {
    /// Returns the partition's state if a read would return neither records nor an error.
    pub(crate) fn idle_point(&self) -> Option<&ReadPoint> {
        let offset = Offset(self.asked.partition.fetch_offset);
        self.point.as_ref().filter(|point| point.is_idle_at(offset))
    }

    /// Returns whether `handoff` is what a read would return now.
    pub(crate) fn takes(&self, handoff: &Handoff) -> bool {
        self.route.as_ref().is_ok_and(|route| route.watch.is_current(handoff))
            && handoff.point.offset.0 == self.asked.partition.fetch_offset
            && handoff.batches.len() <= self.asked.max_bytes()
    }

    /// Returns the state of a partition that is not active.
    #[inline]
    pub(crate) fn settled_point(&self) -> Option<&ReadPoint> {
        self.point.as_ref().filter(|_| !self.is_active)
    }

    /// Returns whether an incremental response has to include the partition, which has this high
    /// watermark and log start. `has_content`: it has records, an error or a redirect.
    pub(crate) fn has_news(&self, offsets: (i64, i64), has_content: bool) -> bool {
        has_content || self.sent.offsets != Some(offsets)
    }
}

/// See the module.
#[derive(Default)]
pub(crate) struct Plan {
    pub(crate) basis: Option<Basis>,
    entries: Slab<Entry>,
    slots: SortedMap<Name, usize>,
    /// The name of the last topic in a request, so that the next need not allocate it.
    last_name: Option<Rc<str>>,
    ready: ReadyList,
    pub(crate) handoffs: Arc<Handoffs>,
    active: Vec<usize>,
    /// The slots of the last request in its order, if that was a full one.
    named: Vec<usize>,
    last_position: u64,
    responses: u64,
    /// The sum of the partitions' limits.
    max_bytes: usize,
}

/// A plan without an `Rc`, for another shard.
pub(super) struct DetachedPlan {
    partitions: Vec<(String, Uuid, FetchPartition, Sent)>,
    responses: u64,
}

/// What the client asks.
impl Plan {
    /// Applies a full request. As in Kafka, a partition that it names twice has the first position
    /// and the last values.
    pub(super) fn replace(&mut self, topics: &[FetchTopic<'_>]) {
        let (earlier, mut expected) = (self.last_position, self.named.first().copied());
        self.named.clear();
        for topic in topics {
            let mut name = None;
            for partition in &topic.partitions {
                let is_it = |entry: &Entry| entry.asked.is(topic, &mut name, partition.partition);
                let guessed = expected.filter(|slot| self.entries.get(*slot).is_some_and(is_it));
                let slot = guessed.unwrap_or_else(|| self.slot_of(topic, &mut name, partition));
                self.update(slot, partition);
                expected = Some(self.entries[slot].successor);
                if self.entries[slot].position <= earlier {
                    self.name_next(slot);
                }
            }
        }
        // librdkafka rotates its partitions from one request to the next.
        if let (Some(first), Some(last)) = (self.named.first(), self.named.last()) {
            self.entries[*last].successor = *first;
        }
        if self.named.len() < self.entries.len() {
            let unnamed = self.entries.iter().filter(|(_, entry)| entry.position <= earlier);
            let unnamed: Vec<_> = unnamed.map(|(slot, _)| slot).collect();
            self.remove_all(&unnamed);
        }
    }

    /// Applies an incremental request. Returns how many partitions it added, and how many of those
    /// that it removed had records in the last response.
    pub(super) fn change(
        &mut self,
        topics: &[FetchTopic<'_>],
        forgotten: &[ForgottenTopic<'_>],
    ) -> (usize, usize) {
        let before = self.len();
        self.named.clear();
        for topic in topics {
            let mut name = None;
            for partition in &topic.partitions {
                let slot = self.slot_of(topic, &mut name, partition);
                self.update(slot, partition);
                if self.entries[slot].position == 0 {
                    self.move_to_end(slot);
                }
            }
        }
        let (added, mut slots) = (self.len() - before, Vec::new());
        for topic in forgotten {
            let name: Rc<str> = topic.topic.into();
            let names = topic.partitions.iter().map(|index| (*index, topic.topic_id, name.clone()));
            slots.extend(names.filter_map(|name| self.slots.remove(&name)));
        }
        let is_served = |slot: &&usize| self.entries[**slot].sent.served_in == Some(self.responses);
        let served = slots.iter().filter(is_served).count();
        if !slots.is_empty() {
            self.remove_all(&slots);
        }
        (added, served)
    }

    /// Returns the slot of a partition, which is added if need be. `name` caches its topic's name.
    fn slot_of(
        &mut self,
        topic: &FetchTopic<'_>,
        name: &mut Option<Rc<str>>,
        partition: &FetchPartition,
    ) -> usize {
        let last = self.last_name.take().filter(|last| **last == *topic.topic);
        let shared = name.get_or_insert_with(|| last.unwrap_or_else(|| topic.topic.into()));
        self.last_name = Some(shared.clone());
        let (topic, topic_id) = (shared, topic.topic_id);
        match self.slots.get(&(partition.partition, topic_id, topic.clone())) {
            Some(slot) => *slot,
            None => {
                let (topic, partition) = (topic.clone(), partition.clone());
                self.insert(AskedPartition { topic, topic_id, partition }, Sent::default())
            }
        }
    }

    fn insert(&mut self, asked: AskedPartition, sent: Sent) -> usize {
        let name = (asked.partition.partition, asked.topic_id, asked.topic.clone());
        self.max_bytes += asked.max_bytes();
        let slot = self.entries.insert(Entry {
            asked,
            route: Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            point: None,
            sent,
            position: 0,
            successor: 0,
            is_active: false,
        });
        self.slots.insert(name, slot);
        self.activate(slot);
        slot
    }

    #[inline]
    fn update(&mut self, slot: usize, new: &FetchPartition) {
        let entry = &mut self.entries[slot];
        let old = &entry.asked.partition;
        let epochs = |it: &FetchPartition| (it.current_leader_epoch, it.last_fetched_epoch);
        let (has_moved, has_same_epochs) =
            (old.fetch_offset != new.fetch_offset, epochs(old) == epochs(new));
        if !has_moved && has_same_epochs && old.partition_max_bytes == new.partition_max_bytes {
            return;
        }
        // Whether the reader's log diverges depends on its offset.
        if !has_same_epochs || has_moved && new.last_fetched_epoch >= 0 {
            entry.point = None;
        }
        self.max_bytes -= entry.asked.max_bytes();
        entry.asked.partition = new.clone();
        self.max_bytes += entry.asked.max_bytes();
        self.activate(slot);
    }

    fn name_next(&mut self, slot: usize) {
        if let Some(last) = self.named.last() {
            self.entries[*last].successor = slot;
        }
        self.named.push(slot);
        self.move_to_end(slot);
    }

    fn move_to_end(&mut self, slot: usize) {
        self.last_position += 1;
        self.entries[slot].position = self.last_position;
    }

    fn activate(&mut self, slot: usize) {
        if !std::mem::replace(&mut self.entries[slot].is_active, true) {
            self.active.push(slot);
        }
    }

    fn remove_all(&mut self, slots: &[usize]) {
        for slot in slots {
            let asked = self.entries.remove(*slot).asked;
            self.max_bytes -= asked.max_bytes();
            self.slots.remove(&(asked.partition.partition, asked.topic_id, asked.topic));
        }
        self.active.retain(|slot| self.entries.contains(*slot));
        // The bounds on plans count partitions, so their memory has to follow that count.
        if self.entries.capacity() > RETAINED_PARTITIONS.max(4 * self.len()) {
            *self = Self::attach(std::mem::take(self).detach());
        }
    }

    pub(super) fn detach(self) -> DetachedPlan {
        let order = self.entries.iter().map(|(slot, entry)| (entry.position, slot));
        let partitions = order.collect::<SortedMap<_, _>>().into_values().map(|slot| {
            let Entry { asked, sent, .. } = &self.entries[slot];
            (asked.topic.to_string(), asked.topic_id, asked.partition.clone(), *sent)
        });
        DetachedPlan { partitions: partitions.collect(), responses: self.responses }
    }

    pub(super) fn attach(DetachedPlan { partitions, responses }: DetachedPlan) -> Self {
        let (mut plan, mut topic) = (Self { responses, ..Self::default() }, Rc::<str>::from(""));
        for (name, topic_id, partition, sent) in partitions {
            if *topic != name {
                topic = name.into();
            }
            let slot =
                plan.insert(AskedPartition { topic: topic.clone(), topic_id, partition }, sent);
            plan.name_next(slot);
        }
        plan
    }
}

/// What a fetch does.
impl Plan {
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the sum of the partitions' limits.
    pub(crate) fn max_bytes(&self) -> usize {
        self.max_bytes
    }

    #[inline]
    pub(crate) fn entry(&self, slot: usize) -> &Entry {
        &self.entries[slot]
    }

    /// Returns the slots of the active partitions. [`Self::refresh`] puts them in order.
    pub(crate) fn active(&self) -> &[usize] {
        &self.active
    }

    /// Returns the slots of the full request that was just applied, in its order.
    pub(crate) fn named(&self) -> &[usize] {
        &self.named
    }

    /// Routes the partitions that have no route, or `all`. One whose route stays is not read again.
    pub(crate) fn route(
        &mut self,
        all: bool,
        mut resolve: impl FnMut(&AskedPartition) -> Result<(ShardId, PartitionKey), ErrorCode>,
    ) {
        let slots: Vec<usize> = match all {
            true => self.entries.iter().map(|(slot, _)| slot).collect(),
            false => {
                self.active.iter().copied().filter(|it| self.entries[*it].route.is_err()).collect()
            }
        };
        for slot in slots {
            let entry = &mut self.entries[slot];
            let new = resolve(&entry.asked);
            if !entry.route.as_ref().is_ok_and(|old| new == Ok((old.owner, old.key))) {
                let watch = || Watch::new(self.ready.clone(), &self.handoffs, slot);
                entry.route = new.map(|(owner, key)| Route {
                    owner,
                    key,
                    watch: watch(),
                    load_slot: Cell::new(None),
                });
                entry.point = None;
                self.activate(slot);
            }
        }
    }

    /// Has every partition read again.
    pub(crate) fn forget_points(&mut self) {
        for (slot, entry) in &mut self.entries {
            entry.point = None;
            if !std::mem::replace(&mut entry.is_active, true) {
                self.active.push(slot);
            }
        }
    }

    /// Activates the partitions on the ready list, and deactivates those with nothing to report.
    pub(crate) fn refresh(&mut self) {
        for slot in self.ready.drain() {
            // The slot of a removed partition may be free, or have another one by now.
            let Some(entry) = self.entries.get_mut(slot) else { continue };
            entry.route.iter().for_each(|route| route.watch.rearm());
            entry.point = None;
            if !std::mem::replace(&mut entry.is_active, true) {
                self.active.push(slot);
            }
        }
        self.active.retain(|slot| {
            let entry = &mut self.entries[*slot];
            let offsets = entry.idle_point().map(|it| (it.high_watermark.0, it.log_start.0));
            entry.is_active = offsets.is_none_or(|offsets| entry.has_news(offsets, false));
            entry.is_active
        });
        self.active.sort_unstable_by_key(|slot| self.entries[*slot].position);
    }

    /// Checks, right after [`Self::refresh`], that no partition has changed without a report.
    /// `current` returns the high watermark and the last stable offset of those that it can see.
    pub(crate) fn check_invariants(&self, current: impl Fn(&Route) -> Option<(Offset, Offset)>) {
        for (_, entry) in self.entries.iter().filter(|(_, entry)| !entry.is_active) {
            let (Ok(route), Some(point)) = (&entry.route, entry.idle_point()) else {
                panic!("a partition with records or an error is active");
            };
            let known = (point.high_watermark, point.last_stable);
            assert_eq!(current(route).unwrap_or(known), known, "a change is on the ready list");
        }
    }

    /// Waits until the partitions may have `bytes` more than when they were last read, or one has a
    /// change that only a read can interpret, such as a new leader.
    pub(crate) async fn wait_for(&self, bytes: usize) {
        self.ready.wait_for(u32::try_from(bytes).unwrap_or(u32::MAX)).await;
    }

    /// Stores the state in which a partition was read. `None` has the next fetch read it again.
    pub(crate) fn note_read(&mut self, slot: usize, point: Option<ReadPoint>) {
        self.entries[slot].point = point;
    }

    /// Notes a response: for each active partition, its offsets and whether it had records. Those
    /// with records move to the end, so that none starves.
    pub(crate) fn note_response(&mut self, sent: impl Iterator<Item = ((i64, i64), bool)>) {
        self.responses += 1;
        for (slot, (offsets, has_records)) in self.active.iter().zip(sent) {
            let entry = &mut self.entries[*slot];
            entry.sent.offsets = Some(offsets);
            if has_records {
                self.last_position += 1;
                (entry.position, entry.sent.served_in) = (self.last_position, Some(self.responses));
            }
        }
    }
}
