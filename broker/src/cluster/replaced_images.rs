//! Frees replaced cluster images off the shard. The last owner of an image frees every topic that
//! has changed, which takes too long for a shard after a broker's death in a large cluster.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_controller::{ClusterImage, TopicDelta};
use ringlane_reactor::{Queue, Reactor};

/// From this many partitions on, replaced topics are freed off the shard.
const FREE_ELSEWHERE_FROM: usize = 5_000;

/// By then the tasks that still read a replaced image have let go of it.
const DELAY: Duration = Duration::from_secs(1);

/// Each change of a large topic replaces all of it, so without a limit a burst of ISR changes would
/// keep hundreds of copies.
const DELAYED_PARTITIONS_MAX: usize = 200_000;

#[derive(Default)]
pub(super) struct ReplacedImages {
    /// The partitions of the replaced topics that wait for [`DELAY`].
    delayed: Rc<Cell<usize>>,
}

#[derive(Debug, PartialEq)]
enum Disposal {
    Here,
    Elsewhere,
    ElsewhereAfterDelay,
}

fn disposal(partitions: usize, delayed: usize) -> Disposal {
    if partitions < FREE_ELSEWHERE_FROM {
        Disposal::Here
    } else if delayed < DELAYED_PARTITIONS_MAX {
        Disposal::ElsewhereAfterDelay
    } else {
        Disposal::Elsewhere
    }
}

impl ReplacedImages {
    /// Drops `image` and the `deltas` from it to its successor.
    pub(super) fn release(
        &self,
        reactor: &Reactor,
        image: Arc<ClusterImage>,
        deltas: Arc<[TopicDelta]>,
    ) {
        let old = deltas.iter().flat_map(|delta| &delta.old);
        let partitions = old.map(|topic| topic.partitions.len()).sum();
        let waiting = match disposal(partitions, self.delayed.get()) {
            Disposal::Here => return,
            Disposal::Elsewhere => 0,
            Disposal::ElsewhereAfterDelay => partitions,
        };
        self.delayed.update(|delayed| delayed + waiting);
        let (own_reactor, delayed) = (reactor.clone(), self.delayed.clone());
        let free = async move {
            if waiting > 0 {
                own_reactor.sleep(DELAY).await;
                delayed.update(|delayed| delayed - waiting);
            }
            own_reactor.offload(true, move || drop((image, deltas))).await;
        };
        reactor.spawn(Queue::Controller, free).detach();
    }
}

#[test]
fn a_burst_of_changes_of_a_large_topic_delays_few_copies_of_it() {
    assert_eq!(disposal(100, 0), Disposal::Here);
    assert_eq!(disposal(1_000_000, 0), Disposal::ElsewhereAfterDelay);
    assert_eq!(disposal(50_000, 3 * 50_000), Disposal::ElsewhereAfterDelay);
    assert_eq!(disposal(50_000, 4 * 50_000), Disposal::Elsewhere);
}
