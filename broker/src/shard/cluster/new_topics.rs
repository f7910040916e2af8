//! When this broker learned of the topics that were created lately. A group that is older than such
//! a topic reads it from offset 0 (`origins.rs` of the coordinator).

use std::cell::{Cell, RefCell};
use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_controller::TopicDelta;
use ringlane_coordinator::group::CreationTimes;
use ringlane_reactor::Instant;

/// Java and librdkafka look for new topics every five minutes, and sarama every ten. A group that
/// subscribes later has not waited for the topic, and may not want its history.
const NEW_FOR: Duration = Duration::from_secs(15 * 60);

/// It has at most one entry for each topic of the cluster.
#[derive(Default)]
pub(crate) struct NewTopics {
    created: RefCell<CreationTimes>,
    swept_at: Cell<Option<Instant>>,
}

impl NewTopics {
    /// Of the topics that the deltas create, it keeps those that `is_new` accepts.
    pub(crate) fn note(
        &self,
        deltas: &[TopicDelta],
        is_new: impl Fn(TopicId) -> bool,
        now: Instant,
    ) {
        let mut created = self.created.borrow_mut();
        if self.swept_at.get().is_none_or(|at| now >= at + NEW_FOR) {
            self.swept_at.set(Some(now));
            created.retain(|_, at| now < *at + NEW_FOR);
        }
        for delta in deltas {
            if delta.new.is_none() {
                created.remove(&delta.id);
            } else if delta.old.is_none() && is_new(delta.id) {
                created.insert(delta.id, now);
            }
        }
    }

    pub(crate) fn among(&self, topics: &[TopicId], now: Instant) -> CreationTimes {
        let created = self.created.borrow();
        let known = topics.iter().filter_map(|id| Some((*id, *created.get(id)?)));
        known.filter(|(_, at)| now < *at + NEW_FOR).collect()
    }
}
