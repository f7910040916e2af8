//! When this broker learned of the topics that are marked as new. A group that is older than such a
//! topic reads it from offset 0 (`origins.rs` of the coordinator).

use std::cell::RefCell;
use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_controller::{ClusterImage, RecordTable, new_topics};
use ringlane_coordinator::group::CreationTimes;
use ringlane_reactor::Instant;

/// Java and librdkafka look for new topics every five minutes, and sarama every ten. A group that
/// subscribes later has not waited for the topic, and may not want its history.
const NEW_FOR: Duration = Duration::from_secs(15 * 60);

/// It has at most one entry for each topic of the cluster.
#[derive(Default)]
pub(crate) struct NewTopics {
    learned: RefCell<CreationTimes>,
    /// The marks that it has taken in.
    seen: RefCell<RecordTable>,
}

impl NewTopics {
    /// Takes in the next image.
    pub(crate) fn note(&self, image: &ClusterImage, now: Instant) {
        let (mut learned, table) =
            (self.learned.borrow_mut(), image.record_table(new_topics::KIND));
        let earlier = self.seen.replace(table.clone());
        for id in new_topics::only_in(&earlier, &table) {
            learned.remove(&id);
        }
        learned.extend(new_topics::only_in(&table, &earlier).map(|id| (id, now)));
    }

    /// Returns those of `topics` that are still new.
    pub(crate) fn among(&self, topics: &[TopicId], now: Instant) -> CreationTimes {
        let learned = self.learned.borrow();
        let known = topics.iter().filter_map(|id| Some((*id, *learned.get(id)?)));
        known.filter(|(_, at)| now < *at + NEW_FOR).collect()
    }

    /// Returns at most `count_max` topics whose marks are due to be removed.
    pub(crate) fn expired(&self, now: Instant, count_max: usize) -> Vec<TopicId> {
        let learned = self.learned.borrow();
        let expired = learned.iter().filter(|(_, at)| now >= **at + NEW_FOR);
        expired.map(|(id, _)| *id).take(count_max).collect()
    }
}
