//! Brokers that have just been fenced, which Metadata goes on listing to librdkafka.
//!
//! librdkafka ends the thread of a broker that Metadata omits. If the same response names the new
//! leaders, that thread takes its partitions away from them again, until a timer of 1 s repairs it.

use std::cell::RefCell;
use std::time::Duration;

use ringlane_controller::{BrokerId, ClusterImage};
use ringlane_reactor::Instant;
use ringlane_sorted::SortedMap;

/// Long enough for a client with traffic to learn the new leaders. Kafka lists a dead broker until
/// its session of 9 s has expired.
const LISTED_FOR: Duration = Duration::from_secs(3);

/// When each was fenced.
#[derive(Default)]
pub(crate) struct Departed(RefCell<SortedMap<BrokerId, Instant>>);

impl Departed {
    /// Notes the brokers that were live in `before`, and are not in `image`.
    pub(crate) fn note(&self, before: &ClusterImage, image: &ClusterImage, now: Instant) {
        let mut all = self.0.borrow_mut();
        all.retain(|_, since| now < *since + LISTED_FOR);
        let fenced = image.brokers().filter(|broker| broker.fenced && before.is_live(broker.id));
        all.extend(fenced.map(|broker| (broker.id, now)));
    }

    /// Returns whether `broker` was fenced a moment ago.
    pub(crate) fn contains(&self, broker: BrokerId, now: Instant) -> bool {
        self.0.borrow().get(&broker).is_some_and(|since| now < *since + LISTED_FOR)
    }
}
