//! What clients were told, as facts that must stay true: each acknowledgement, each record read, each offset committed.
//! Facts are noted when a client learns them and never before; a contradiction between two of them fails at once, the rest
//! is compared with what an audit finds (`invariants/`).

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;

use crate::client::Leader;
use crate::invariants::{Violation, offsets_dense_and_unique, visible_stays_visible};

/// A topic's name and a partition of it.
pub type PartitionName = (String, i32);

/// A group, and a partition that it commits offsets of.
pub type CommitName = (String, PartitionName);

/// A record that a workload made: its number, from which its bytes follow.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct RecordId(pub u64);

impl RecordId {
    /// The record's value: its number and as many bytes as that says.
    pub fn value(self) -> Vec<u8> {
        let filler = (self.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8;
        let len = usize::from(filler) * if filler.is_multiple_of(16) { 8 } else { 1 };
        let mut value = self.0.to_be_bytes().to_vec();
        value.resize(value.len() + len, filler);
        value
    }

    /// The record whose value this is, byte for byte.
    pub fn of(value: &[u8]) -> Option<Self> {
        let id = Self(u64::from_be_bytes(value.first_chunk().copied()?));
        (id.value() == value).then_some(id)
    }
}

/// What is known of a topic.
#[derive(Clone, Debug)]
pub struct TopicFacts {
    /// How many partitions it was created with.
    pub partitions: i32,
    /// How many more were asked for.
    pub added: i32,
    /// Whether its acknowledgements mean that the record is on disk.
    pub durable: bool,
    /// How far its life has come, as its owner was told.
    pub state: TopicState,
}

/// The life of a topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TopicState {
    /// Asked for, not answered.
    Creating,
    /// It must be there.
    Created,
    /// It may be there.
    Deleting,
    /// It must not be there.
    Deleted,
}

/// What is known of a partition.
#[derive(Clone, Default, Debug)]
pub struct PartitionFacts {
    /// Acknowledged records by their offset.
    pub acknowledged: BTreeMap<i64, RecordId>,
    /// The brokers that acknowledged them.
    pub acknowledged_by: BTreeMap<i64, i32>,
    /// Records that only the leader has to have (acks=1), by their offset, and its epoch. They
    /// may go with it.
    pub leader_has: BTreeMap<i64, (i32, RecordId)>,
    /// Records that a consumer read, by their offset.
    pub read: BTreeMap<i64, RecordId>,
    /// The largest high watermark that a consumer was told.
    pub high_watermark: i64,
    /// The same for each leader epoch.
    pub high_watermarks: BTreeMap<i32, i64>,
}

impl PartitionFacts {
    /// Returns the end of what consumers must be able to read.
    pub fn promised_end(&self) -> i64 {
        let last = |records: &BTreeMap<i64, RecordId>| {
            records.last_key_value().map_or(0, |(offset, _)| offset + 1)
        };
        self.high_watermark.max(last(&self.acknowledged)).max(last(&self.read))
    }
}

/// A record that was sent.
#[derive(Clone, Debug)]
pub struct SentRecord {
    /// Where to.
    pub partition: PartitionName,
    /// Its producer's number.
    pub producer: u64,
    /// How often: at most so often it may be there.
    pub times: u32,
    /// Sent by an idempotent producer: it may be there once, however often it was sent.
    pub idempotent: bool,
}

/// What is known of a committed offset. Each is committed by one client, in rising order.
#[derive(Clone, Copy, Default, Debug)]
pub struct CommitFacts {
    /// The last one acknowledged.
    pub acknowledged: Option<i64>,
    /// The last one sent.
    pub sent: Option<i64>,
}

/// All facts.
#[derive(Clone, Default, Debug)]
pub struct Ledger {
    /// By name. Names are not used again.
    pub topics: BTreeMap<String, TopicFacts>,
    /// Of partitions of topics that were never deleted.
    pub partitions: BTreeMap<PartitionName, PartitionFacts>,
    /// Every record that was sent.
    pub sent: BTreeMap<RecordId, SentRecord>,
    /// By group and partition.
    pub commits: BTreeMap<CommitName, CommitFacts>,
    /// The end of what each leader epoch has acknowledged, by the epoch that its producer knew.
    acknowledged_ends: BTreeMap<(PartitionName, i32), i64>,
    power_cuts: u64,
    next_record: u64,
}

/// A moment between two losses of power: what was learned in another about a topic that is not durable counts for nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Era(u64);

/// When something was asked, and whom.
#[derive(Clone, Copy, Debug)]
pub struct Source {
    /// When.
    pub era: Era,
    /// The leader of the partition that it is about.
    pub leader: Leader,
}

/// The ledger as the clients of one simulation share it.
#[derive(Clone, Default)]
pub struct Oracle(Rc<RefCell<Ledger>>);

impl Oracle {
    /// A copy of all facts.
    pub fn facts(&self) -> Ledger {
        self.0.borrow().clone()
    }

    /// The present era.
    pub fn era(&self) -> Era {
        Era(self.0.borrow().power_cuts)
    }

    /// The source of what `leader` answers to a question that is asked now.
    pub fn source(&self, leader: Leader) -> Source {
        Source { era: self.era(), leader }
    }

    /// The power went: topics that are not durable promise nothing of before.
    pub fn power_went(&self) {
        let ledger = &mut *self.0.borrow_mut();
        ledger.power_cuts += 1;
        let topics = &ledger.topics;
        ledger.partitions.retain(|(topic, _), _| topics[topic].durable);
        ledger.acknowledged_ends.retain(|((topic, _), _), _| topics[topic].durable);
    }

    /// How many records were acknowledged.
    pub fn acknowledged_count(&self) -> usize {
        self.0.borrow().partitions.values().map(|facts| facts.acknowledged.len()).sum()
    }

    /// A topic is asked for.
    pub fn creating(&self, name: &str, partitions: i32, durable: bool) {
        let facts = TopicFacts { partitions, added: 0, durable, state: TopicState::Creating };
        let before = self.0.borrow_mut().topics.insert(name.to_owned(), facts);
        assert!(before.is_none(), "names are not used again");
    }

    /// Partitions are asked for, up to a total of `count`.
    pub fn widening(&self, name: &str, count: i32) {
        let mut ledger = self.0.borrow_mut();
        let facts = ledger.topics.get_mut(name).expect("it was asked for");
        facts.added = count - facts.partitions;
    }

    /// A topic's owner learned how far its life has come.
    pub fn topic_is(&self, name: &str, state: TopicState) {
        let mut ledger = self.0.borrow_mut();
        if state != TopicState::Created {
            ledger.partitions.retain(|(topic, _), _| topic != name);
        }
        ledger.topics.get_mut(name).expect("it was asked for").state = state;
    }

    /// The number of a new record for `partition`.
    pub fn new_record(
        &self,
        partition: &PartitionName,
        producer: u64,
        idempotent: bool,
    ) -> RecordId {
        let mut ledger = self.0.borrow_mut();
        let id = RecordId(ledger.next_record);
        ledger.next_record += 1;
        let partition = partition.clone();
        ledger.sent.insert(id, SentRecord { partition, producer, times: 0, idempotent });
        id
    }

    /// These records are about to be sent (again).
    pub fn sending(&self, records: &[RecordId]) {
        let mut ledger = self.0.borrow_mut();
        for id in records {
            ledger.sent.get_mut(id).expect("records are numbered here").times += 1;
        }
    }

    /// These records were acknowledged by `source`, from `base_offset` on, and are to stay.
    ///
    /// # Panics
    /// When that contradicts what is known.
    pub fn acknowledged(
        &self,
        source: Source,
        partition: &PartitionName,
        base_offset: i64,
        records: &[RecordId],
    ) {
        self.note(source.era, partition, |facts| {
            for (offset, id) in (base_offset..).zip(records) {
                offsets_dense_and_unique::agrees(facts, partition, offset, *id)?;
                facts.acknowledged.insert(offset, *id);
                facts.acknowledged_by.insert(offset, source.leader.broker);
            }
            Ok(())
        });
        let mut ledger = self.0.borrow_mut();
        if ledger.topics[&partition.0].durable || source.era.0 == ledger.power_cuts {
            let key = (partition.clone(), source.leader.epoch);
            let end = ledger.acknowledged_ends.entry(key).or_default();
            *end = (base_offset + records.len() as i64).max(*end);
        }
    }

    /// These records were acknowledged by `source`, from `base_offset` on, for itself alone: it may
    /// have lost its office by then, and others may never see them.
    pub fn leader_has(
        &self,
        source: Source,
        partition: &PartitionName,
        base_offset: i64,
        records: &[RecordId],
    ) {
        self.note(source.era, partition, |facts| {
            let offsets = base_offset..;
            let records = records.iter().map(|id| (source.leader.epoch, *id));
            facts.leader_has.extend(offsets.zip(records));
            Ok(())
        });
    }

    /// A fetch at `position` gave these records and this high watermark.
    ///
    /// # Panics
    /// When that contradicts what is known.
    pub fn read(
        &self,
        source: Source,
        partition: &PartitionName,
        position: i64,
        records: &[(i64, RecordId)],
        high_watermark: i64,
    ) {
        self.note(source.era, partition, |facts| {
            for (expected, (offset, id)) in (position..).zip(records) {
                offsets_dense_and_unique::follows(partition, expected, *offset)?;
                offsets_dense_and_unique::agrees(facts, partition, *offset, *id)?;
                facts.read.insert(*offset, *id);
            }
            let end = position + records.len() as i64;
            visible_stays_visible::within(partition, end, high_watermark)?;
            facts.high_watermark = facts.high_watermark.max(high_watermark);
            let of_epoch = facts.high_watermarks.entry(source.leader.epoch).or_default();
            *of_epoch = high_watermark.max(*of_epoch);
            Ok(())
        });
    }

    /// The largest high watermark that anyone was told of `partition` by the leaders of `epochs`.
    pub fn high_watermark(&self, partition: &PartitionName, epochs: RangeInclusive<i32>) -> i64 {
        let ledger = self.0.borrow();
        let facts = ledger.partitions.get(partition);
        let told = facts.into_iter().flat_map(|facts| facts.high_watermarks.range(epochs.clone()));
        told.map(|(_, high_watermark)| *high_watermark).max().unwrap_or(0)
    }

    /// Returns the end of what `leader` has shown or acknowledged in its epoch. The next leader may
    /// need a moment until it shows as much.
    pub(crate) fn promised_by(&self, leader: Leader, partition: &PartitionName) -> i64 {
        let key = (partition.clone(), leader.epoch);
        let acknowledged = self.0.borrow().acknowledged_ends.get(&key).copied().unwrap_or(0);
        acknowledged.max(self.high_watermark(partition, leader.epoch..=leader.epoch))
    }

    fn note(
        &self,
        era: Era,
        partition: &PartitionName,
        note: impl FnOnce(&mut PartitionFacts) -> Result<(), Violation>,
    ) {
        let mut ledger = self.0.borrow_mut();
        let topic = &ledger.topics[&partition.0];
        let holds = topic.durable || era.0 == ledger.power_cuts;
        // An answer that was on its way while its topic was deleted.
        let lives = matches!(topic.state, TopicState::Creating | TopicState::Created);
        if holds && lives {
            let facts = ledger.partitions.entry(partition.clone()).or_default();
            note(facts).unwrap_or_else(|violation| panic!("{violation}"));
        }
    }

    /// `offset` is about to be committed.
    pub fn committing(&self, name: &CommitName, offset: i64) {
        let mut ledger = self.0.borrow_mut();
        let facts = ledger.commits.entry(name.clone()).or_default();
        assert!(facts.sent <= Some(offset), "commits rise");
        facts.sent = Some(offset);
    }

    /// `offset` was committed.
    pub fn committed(&self, name: &CommitName, offset: i64) {
        let mut ledger = self.0.borrow_mut();
        let facts = ledger.commits.get_mut(name).expect("it was sent");
        facts.acknowledged = facts.acknowledged.max(Some(offset));
    }

    /// What is known of a commit.
    pub fn commit_facts(&self, name: &CommitName) -> CommitFacts {
        self.0.borrow().commits.get(name).copied().unwrap_or_default()
    }
}
