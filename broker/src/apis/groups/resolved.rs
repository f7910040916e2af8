//! Topics that a connection's shard has resolved, as the coordinator's shard finds them. Groups
//! know topics by name, and the two shards apply a deletion at different moments. So the id and the
//! image's version cross the shards with the name.

use ringlane_batch::TopicId;
use ringlane_controller::{ClusterImage, Topic};
use ringlane_coordinator::group::Groups;

/// The topic that a name meant on the connection's shard.
#[derive(Clone, Copy, Debug)]
pub(super) struct Resolved {
    id: TopicId,
    version: u64,
}

/// How a coordinator's view differs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Mismatch {
    /// The topic was deleted since. Another one may have its name.
    Deleted,
    /// The coordinator does not know the topic yet. An earlier one may have its name.
    NotYetKnown,
}

impl Resolved {
    pub(super) fn new(image: &ClusterImage, topic: &Topic) -> Self {
        Self { id: topic.id, version: image.version() }
    }

    /// Returns why `name` does not mean this topic to `groups`, if it does not.
    pub(super) fn mismatch(self, name: &str, groups: &Groups) -> Option<Mismatch> {
        let view = groups.metadata();
        if view.topic(name).is_some_and(|topic| topic.id == self.id) {
            return None;
        }
        Some(if view.version() < self.version { Mismatch::NotYetKnown } else { Mismatch::Deleted })
    }
}
