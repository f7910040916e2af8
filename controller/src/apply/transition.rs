//! Applies a [`Transition`], all of it or nothing.

use crate::apply::{records, topics};
use crate::image::ClusterImage;
use crate::outcome::{CommandError, Outcome};
use crate::transition::Transition;

/// A requested epoch comes from another cluster, and must leave room for elections.
const EPOCH_MIN_MAX: i32 = i32::MAX / 2;

pub(super) fn apply(image: &mut ClusterImage, transition: &Transition) -> Outcome {
    let mut next = image.clone();
    if let refused @ Outcome::Refused(_) = records::alter(&mut next, &transition.records) {
        return refused;
    }
    let created = topics::create_all(&mut next, &transition.created);
    if let Some(error) = created.into_iter().find_map(Result::err) {
        return Outcome::Refused(error);
    }
    for fence in &transition.fenced {
        let Some(topic) = next.topic_mut(fence.topic) else {
            return Outcome::Refused(CommandError::UnknownTopicId);
        };
        for partition in &mut topic.partitions {
            let epoch = &mut partition.leader_epoch.0;
            *epoch = (*epoch + 1).max(fence.epoch_min.min(EPOCH_MIN_MAX));
            partition.partition_epoch += 1;
        }
    }
    *image = next;
    Outcome::Done
}
