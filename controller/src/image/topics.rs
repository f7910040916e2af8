//! The topics of an image, in persistent maps: a change copies one path of each, so it costs the
//! same beside any number of other topics.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use ringlane_batch::TopicId;

use super::{BrokerId, ClusterImage, Partition, Replica, ShardIndex, Topic};
use crate::command::PartitionId;
use crate::topic_name;

/// The topics, found by name, by id, and by the name that collides with theirs.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Topics {
    pub(crate) by_name: OrdMap<Arc<str>, Arc<Topic>>,
    pub(super) name_by_id: OrdMap<TopicId, Arc<str>>,
    name_by_unified: OrdMap<Arc<str>, Arc<str>>,
    counts: CoreCounts,
    successions: Successions,
    pub(super) partition_count: usize,
}

/// How many partitions have these two brokers as their first and their second replica, if any do.
pub(crate) type Successions = OrdMap<(BrokerId, BrokerId), u32>;

/// Has only cores that own a replica, so that equal topics give equal counts.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct CoreCounts(OrdMap<(BrokerId, ShardIndex), CoreCount>);

impl CoreCounts {
    /// Returns the `field` of each of the `core_count` cores of `broker`.
    pub(crate) fn on(
        &self,
        broker: BrokerId,
        core_count: usize,
        field: fn(&CoreCount) -> u32,
    ) -> Vec<u32> {
        let mut all = vec![0; core_count];
        let cores = (broker, ShardIndex(0))..=(broker, ShardIndex(u16::MAX));
        for ((_, core), count) in self.0.range(cores) {
            *all.get_mut(usize::from(core.0)).expect("its broker has that core") = field(count);
        }
        all
    }

    /// Returns the sums over the cores of each broker.
    pub(crate) fn by_broker(&self) -> BTreeMap<BrokerId, CoreCount> {
        let mut all = BTreeMap::<BrokerId, CoreCount>::new();
        for ((broker, _), count) in &self.0 {
            let sum = all.entry(*broker).or_default();
            sum.replicas += count.replicas;
            sum.preferred_leaders += count.preferred_leaders;
            sum.second_replicas += count.second_replicas;
        }
        all
    }
}

/// What one core owns. Placement would otherwise count all partitions for each new one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct CoreCount {
    pub(crate) replicas: u32,
    pub(crate) preferred_leaders: u32,
    pub(crate) second_replicas: u32,
}

impl CoreCount {
    /// Counts a replica at `position` in its partition, or with a `step` of -1 takes it out.
    pub(crate) fn add(&mut self, position: usize, step: i32) {
        add(&mut self.replicas, step);
        match position {
            0 => add(&mut self.preferred_leaders, step),
            1 => add(&mut self.second_replicas, step),
            _ => {}
        }
    }
}

fn add(count: &mut u32, step: i32) {
    *count = count.checked_add_signed(step).expect("it was counted before");
}

impl Topics {
    /// Adds a partition's replicas to the counts, or with a `step` of -1 takes them out.
    fn count(&mut self, replicas: &[Replica], step: i32) {
        if let [first, second, ..] = replicas {
            let key = (first.broker, second.broker);
            let count = self.successions.entry(key).or_default();
            add(count, step);
            if *count == 0 {
                self.successions.remove(&key);
            }
        }
        for (index, replica) in replicas.iter().enumerate() {
            let key = (replica.broker, replica.core);
            let count = self.counts.0.entry(key).or_default();
            count.add(index, step);
            if count.replicas == 0 {
                self.counts.0.remove(&key);
            }
        }
    }

    fn recount(&mut self, before: &[Partition], after: &[Partition]) {
        self.partition_count = self.partition_count + after.len() - before.len();
        for index in 0..before.len().max(after.len()) {
            let [old, new] =
                [before, after].map(|all| all.get(index).map_or(&[][..], |own| &own.replicas));
            if old != new {
                self.count(old, -1);
                self.count(new, 1);
            }
        }
    }
}

impl ClusterImage {
    /// The existing topic whose metric names would collide with those of `name`, if another has
    /// that spelling.
    pub(crate) fn colliding_topic(&self, name: &str) -> Option<&str> {
        self.topics.name_by_unified.get(&*topic_name::unify(name)).map(|found| &**found)
    }

    /// Returns the topics whose names begin with `prefix`, in order of name.
    pub fn topics_with_prefix<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Topic> {
        let later = self.topics.by_name.range(Arc::<str>::from(prefix)..);
        later.map(|(_, topic)| &**topic).take_while(move |topic| topic.name.starts_with(prefix))
    }

    pub(crate) fn core_counts(&self) -> CoreCounts {
        self.topics.counts.clone()
    }

    pub(crate) fn successions(&self) -> Successions {
        self.topics.successions.clone()
    }

    /// Returns whether the counts are those of the partitions.
    pub(crate) fn has_true_counts(&self) -> bool {
        let mut fresh = Topics::default();
        self.topics().for_each(|topic| fresh.recount(&[], &topic.partitions));
        (&fresh.counts, fresh.partition_count) == (&self.topics.counts, self.partition_count())
            && fresh.successions == self.topics.successions
    }

    /// Adds a topic or replaces the one of that id.
    pub(crate) fn put_topic(&mut self, topic: Topic) {
        assert!(!topic.partitions.is_empty(), "topic {} has partitions", topic.name);
        let (topics, topic) = (&mut self.topics, Arc::new(topic));
        let name: Arc<str> = topic.name.as_str().into();
        if let Some(before) = topics.name_by_id.get(&topic.id) {
            assert_eq!(*before, name, "a topic keeps its name");
        } else {
            topics.name_by_id.insert(topic.id, name.clone());
            if topic_name::has_collision_chars(&name) {
                topics.name_by_unified.insert(topic_name::unify(&name).into(), name.clone());
            }
        }
        let before = topics.by_name.insert(name, topic.clone());
        topics.recount(before.as_ref().map_or(&[], |old| &old.partitions), &topic.partitions);
        assert_eq!(topics.by_name.len(), topics.name_by_id.len(), "one id for each name");
    }

    /// Returns a topic for a change in place, which must leave its name, its id and its replicas
    /// alone. Only the first call copies what an earlier image shares, so n changes cost O(n).
    pub(crate) fn topic_mut(&mut self, id: TopicId) -> Option<&mut Topic> {
        let topics = &mut self.topics;
        topics.by_name.get_mut(&**topics.name_by_id.get(&id)?).map(Arc::make_mut)
    }

    /// Replaces a partition that exists.
    pub(crate) fn put_partition(&mut self, id: PartitionId, partition: Partition) {
        let topic = self.topic_mut(id.topic).expect("the topic was found before");
        let place = &mut topic.partitions[id.partition.0 as usize];
        let moved = (place.replicas != partition.replicas).then(|| partition.replicas.clone());
        let before = std::mem::replace(place, partition);
        if let Some(replicas) = moved {
            self.topics.count(&before.replicas, -1);
            self.topics.count(&replicas, 1);
        }
    }

    /// Appends partitions to a topic that exists.
    pub(crate) fn add_partitions(&mut self, id: TopicId, added: Vec<Partition>) {
        self.topics.recount(&[], &added);
        self.topic_mut(id).expect("the topic was found before").partitions.extend(added);
    }

    /// Removes the topic of that id.
    pub(crate) fn remove_topic(&mut self, id: TopicId) -> Option<Arc<Topic>> {
        let topics = &mut self.topics;
        let name = topics.name_by_id.remove(&id)?;
        topics.name_by_unified.remove(&*topic_name::unify(&name));
        let topic = topics.by_name.remove(&*name).expect("one name for each id");
        topics.recount(&topic.partitions, &[]);
        Some(topic)
    }

    /// Gives every topic to `change`, in order of name, which returns its new state if it has one.
    pub(crate) fn change_topics(&mut self, mut change: impl FnMut(&Topic) -> Option<Topic>) {
        let changed: Vec<Topic> = self.topics().filter_map(|topic| change(topic)).collect();
        changed.into_iter().for_each(|topic| self.put_topic(topic));
    }
}
