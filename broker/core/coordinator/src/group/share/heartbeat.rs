//! ShareGroupHeartbeat: a member joins, changes its subscription, and leaves.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::partitions::StateChange;
use super::state::ShareGroup;
use crate::group::modern::{Identity, JOIN_EPOCH, LEAVE_EPOCH, Profile, TopicNames};
use crate::group::{Error, Groups, HeartbeatResponse, Now, Written, events};

/// A heartbeat. A field that is `None` has not changed since the member's last one.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Heartbeat {
    /// The group.
    pub group_id: String,
    /// The member.
    pub member_id: String,
    /// 0 to join, -1 to leave.
    pub member_epoch: i32,
    /// `client.rack`
    pub rack_id: Option<String>,
    /// `client.id`
    pub client_id: String,
    /// As Java writes addresses: `/127.0.0.1`.
    pub client_host: String,
    /// The topics that it subscribes to.
    pub topics: Option<Arc<BTreeSet<String>>>,
}

impl Heartbeat {
    /// Checks what does not depend on the group, so that any broker can refuse it.
    ///
    /// # Errors
    /// INVALID_REQUEST.
    pub fn validate(&self) -> Result<(), Error> {
        let is_blank = |text: &String| text.trim().is_empty();
        let lacks_topics = self.topics.as_ref().is_none_or(|topics| topics.is_empty());
        Error::reject_invalid(&[
            (is_blank(&self.member_id), "The member id is empty."),
            (is_blank(&self.group_id), "GroupId can't be empty."),
            (self.rack_id.as_ref().is_some_and(is_blank), "The rack id is empty."),
            (
                self.member_epoch == JOIN_EPOCH && lacks_topics,
                "A joining member must subscribe to at least one topic.",
            ),
            (self.member_epoch < LEAVE_EPOCH, "The member epoch is below -1."),
        ])
    }

    fn update(&self, profile: &mut Profile<TopicNames>) {
        profile.client_id.clone_from(&self.client_id);
        profile.client_host.clone_from(&self.client_host);
        profile.rack_id = self.rack_id.clone().or(profile.rack_id.take());
        if let Some(topics) = &self.topics {
            profile.details = topics.clone();
        }
    }
}

/// Handles a ShareGroupHeartbeat. Also returns a change if subscribed partitions lack state.
pub fn heartbeat(
    groups: &mut Groups,
    request: &Heartbeat,
    now: Now,
) -> Written<(HeartbeatResponse, Option<StateChange>)> {
    if let Err(error) = request.validate() {
        return (Err(error), Default::default());
    }
    let (member_id, epoch) = (request.member_id.as_str(), request.member_epoch);
    let (identity, joins) = (Identity { member_id, instance_id: None, epoch }, epoch == JOIN_EPOCH);
    events::write(groups, &request.group_id, joins, now, |group: &mut ShareGroup, cx| {
        group.kind.partitions.recall_awaited(&group.kind.subscriptions, cx);
        if epoch == LEAVE_EPOCH {
            return group.leave(identity, cx).map(|()| (HeartbeatResponse::left(epoch), None));
        }
        let admitted = group.admit(identity, None, |profile| request.update(profile), cx)?;
        let topics = &group.members()[member_id].profile.details;
        let has_changed = admitted.previous.is_some_and(|previous| previous.details != *topics);
        let hash = group.kind.check(cx);
        group.update_epoch(admitted.is_new || has_changed, hash, cx);
        group.kind.partitions.is_complete &= hash.is_none();
        let change = group.kind.partitions.next_change(&group.kind.subscriptions, cx);
        group.assign(cx);
        let is_full = request.topics.is_some();
        Ok((HeartbeatResponse::reconciled(group, identity, None, is_full, cx), change))
    })
}
