//! When this broker learned of the topics that were created lately. A group that is older than such
//! a topic reads it from offset 0 (`origins.rs` of the coordinator).
//!
//! The stored times come from other brokers' clocks, so they cannot tell which of the two is older.

use std::cell::{Cell, RefCell};

use ringlane_batch::TopicId;
use ringlane_controller::creation_times::{self, NEW_FOR};
use ringlane_controller::{ClusterImage, RecordTable, TopicDelta};
use ringlane_coordinator::group::CreationTimes;
use ringlane_reactor::{Instant, Reactor};
use ringlane_sorted::SortedMap;

/// It has at most one entry for each topic of the cluster.
#[derive(Default)]
pub(crate) struct NewTopics {
    topics: RefCell<SortedMap<TopicId, NewTopic>>,
    /// The stored times that it has taken in.
    seen: RefCell<RecordTable>,
    swept_at: Cell<Option<Instant>>,
}

struct NewTopic {
    learned_at: Instant,
    new_until: Instant,
}

impl NewTopics {
    /// Takes in the next image, which differs from the last in `deltas`.
    pub(crate) fn note(&self, reactor: &Reactor, image: &ClusterImage, deltas: &[TopicDelta]) {
        let (mut topics, now) = (self.topics.borrow_mut(), reactor.now());
        if self.swept_at.get().is_none_or(|at| now >= at + NEW_FOR) {
            self.swept_at.set(Some(now));
            topics.retain(|_, topic| now < topic.new_until);
        }
        for deleted in deltas.iter().filter(|delta| delta.new.is_none()) {
            topics.remove(&deleted.id);
        }
        let table = image.record_table(creation_times::KIND);
        let earlier = self.seen.replace(table.clone());
        for (id, created_ms) in creation_times::added(&table, &earlier) {
            if image.topic_by_id(id).is_some() && !topics.contains_key(&id) {
                let left = creation_times::time_left(created_ms, reactor.wall_clock_ms());
                topics.insert(id, NewTopic { learned_at: now, new_until: now + left });
            }
        }
    }

    pub(crate) fn among(&self, ids: &[TopicId], now: Instant) -> CreationTimes {
        let topics = self.topics.borrow();
        let known = ids.iter().filter_map(|id| Some((*id, topics.get(id)?)));
        known.filter(|(_, it)| now < it.new_until).map(|(id, it)| (id, it.learned_at)).collect()
    }
}
