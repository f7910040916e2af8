//! The responses that consumer groups and share groups have in common.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ringlane_batch::TopicId;

use super::metadata::Metadata;
use super::modern::{
    AnyGroup, Context, Identity, Kind, Member, ModernGroup, TopicNames, heartbeat_interval_ms,
    without_epochs,
};

/// Partitions by topic.
pub type Partitions = BTreeMap<TopicId, BTreeSet<i32>>;

/// The response to a successful heartbeat.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HeartbeatResponse {
    /// The epoch that the member sends from now on.
    pub member_epoch: i32,
    /// When the next heartbeat is due.
    pub heartbeat_interval_ms: i32,
    /// `None` if the member knows its partitions already.
    pub assignment: Option<Partitions>,
}

impl HeartbeatResponse {
    pub(super) fn left(member_epoch: i32) -> Self {
        Self { member_epoch, heartbeat_interval_ms: 0, assignment: None }
    }

    /// Reconciles the member. The response has the assignment if it changed, or if the member may
    /// have missed a response: then it sends all fields (`is_full`), or an outdated epoch.
    pub(super) fn reconciled<K: Kind<Key = TopicId>>(
        group: &mut ModernGroup<K>,
        identity: Identity<'_>,
        owned: Option<&Partitions>,
        is_full: bool,
        cx: &mut Context<'_>,
    ) -> Self {
        let is_behind = group.members()[identity.member_id].current.epoch != identity.epoch;
        let has_changed = group.reconcile(identity.member_id, owned, cx);
        let current = &group.members()[identity.member_id].current;
        Self {
            member_epoch: current.epoch,
            heartbeat_interval_ms: heartbeat_interval_ms(group, identity.member_id, cx),
            assignment: (has_changed || is_full || is_behind)
                .then(|| without_epochs(&current.assigned)),
        }
    }
}

/// Partitions of a topic that exists.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicPartitions {
    /// The topic's id.
    pub topic_id: TopicId,
    /// The topic's name.
    pub name: String,
    /// In ascending order.
    pub partitions: Vec<i32>,
}

/// Adds the topics' names, and leaves out deleted topics.
pub(super) fn named(partitions: &Partitions, metadata: &dyn Metadata) -> Vec<TopicPartitions> {
    let topics = partitions.iter().filter_map(|(&topic_id, partitions)| {
        let name = metadata.topic_by_id(topic_id)?.name.to_owned();
        Some(TopicPartitions { topic_id, name, partitions: partitions.iter().copied().collect() })
    });
    topics.collect()
}

/// A consumer or share group in full.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupDescription {
    /// Kafka's name of its state.
    pub state: &'static str,
    /// The group epoch.
    pub epoch: i32,
    /// The epoch of the target assignment.
    pub target_epoch: i32,
    /// The name of its assignor.
    pub assignor: &'static str,
    /// Ordered by member id.
    pub members: Vec<MemberDescription>,
}

/// A member of a consumer or share group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberDescription {
    /// Its member id.
    pub member_id: String,
    /// `group.instance.id`
    pub instance_id: Option<String>,
    /// `client.rack`
    pub rack_id: Option<String>,
    /// The member epoch.
    pub epoch: i32,
    /// `client.id`
    pub client_id: String,
    /// As Java writes addresses: `/127.0.0.1`.
    pub client_host: String,
    /// The topics that it subscribes to by name.
    pub topics: Arc<BTreeSet<String>>,
    /// The pattern that it subscribes to.
    pub pattern: Option<String>,
    /// What it owns.
    pub assignment: Vec<TopicPartitions>,
    /// What it will own.
    pub target: Vec<TopicPartitions>,
    /// Whether it uses JoinGroup and SyncGroup.
    pub is_classic: bool,
}

impl GroupDescription {
    pub(super) fn new<K: Kind<Key = TopicId>>(
        group: &ModernGroup<K>,
        assignor: &'static str,
        subscription: fn(&K::Details) -> (TopicNames, Option<String>),
        metadata: &dyn Metadata,
    ) -> Self {
        let describe = |(member_id, member): (&String, &Member<K>)| {
            let (topics, pattern) = subscription(&member.profile.details);
            // Until it has revoked them, a stuck member is the cause of their lag.
            let mut held = without_epochs(&member.current.assigned);
            for (topic, partitions) in without_epochs(&member.current.revoking) {
                held.entry(topic).or_default().extend(partitions);
            }
            MemberDescription {
                member_id: member_id.clone(),
                instance_id: member.profile.instance_id.clone(),
                rack_id: member.profile.rack_id.clone(),
                epoch: member.current.epoch,
                client_id: member.profile.client_id.clone(),
                client_host: member.profile.client_host.clone(),
                topics,
                pattern,
                assignment: named(&held, metadata),
                target: named(&member.target, metadata),
                is_classic: member.is_classic(),
            }
        };
        let members = group.members().iter().map(describe).collect();
        let (epoch, target_epoch) = (group.epoch(), group.target_epoch());
        Self { state: group.state_name(), epoch, target_epoch, assignor, members }
    }
}
