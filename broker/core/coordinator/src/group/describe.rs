//! ListGroups and DescribeGroups.

use std::ops::Bound;

use bytes::Bytes;

use super::classic::{GroupState, Member};
use super::coordinator::Groups;
use super::entry::{Entry, Group, View};
use super::metadata::GroupType;
use super::offsets::Position;

/// A group of any type in a list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupSummary {
    /// The group.
    pub group_id: String,
    /// Its type.
    pub group_type: GroupType,
    /// Empty for a group that nobody joined.
    pub protocol_type: String,
    /// Kafka's name of its state.
    pub state: &'static str,
    /// The number of its members.
    pub member_count: usize,
}

impl GroupSummary {
    fn new(group_id: &str, group: &Group) -> Self {
        let group_type = group.group_type();
        let (protocol_type, state, member_count) = match group.view() {
            View::Classic(group) => {
                (group.protocol_type.as_deref(), group.state().as_str(), group.members.len())
            }
            View::Modern(it) => (Some(group_type.as_str()), it.state_name(), it.member_count()),
        };
        let protocol_type = protocol_type.unwrap_or_default().to_owned();
        Self { group_id: group_id.to_owned(), group_type, protocol_type, state, member_count }
    }

    /// Returns whether the group passes the filters of ListGroups.
    pub fn matches(&self, states: &[&str], types: &[&str]) -> bool {
        names(states, self.state) && names(types, self.group_type.as_str())
    }
}

/// An empty filter passes everything.
fn names(filter: &[&str], name: &str) -> bool {
    filter.is_empty() || filter.iter().any(|it| it.trim().eq_ignore_ascii_case(name))
}

/// A classic group in a list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListedGroup {
    /// The group.
    pub group_id: String,
    /// Empty for a group that nobody joined.
    pub protocol_type: String,
    /// Its state now.
    pub state: GroupState,
    /// Always `classic`.
    pub group_type: &'static str,
}

/// A group in full.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DescribedGroup {
    /// The group.
    pub group_id: String,
    /// Its state now.
    pub state: GroupState,
    /// Empty for a group that nobody joined.
    pub protocol_type: String,
    /// The members' protocol; empty unless the group is Stable.
    pub protocol: String,
    /// Ordered by member id.
    pub members: Vec<DescribedMember>,
}

/// A member in full.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DescribedMember {
    /// Its member id.
    pub member_id: String,
    /// `group.instance.id`
    pub instance_id: Option<String>,
    /// `client.id`
    pub client_id: String,
    /// As Java writes addresses: `/127.0.0.1`.
    pub client_host: String,
    /// Its metadata for the protocol; empty unless the group is Stable.
    pub metadata: Bytes,
    /// What it is assigned.
    pub assignment: Bytes,
}

impl Groups {
    /// Returns the groups of all types.
    pub fn summaries(&self) -> Vec<GroupSummary> {
        self.entries.iter().map(|(id, entry)| GroupSummary::new(id, &entry.group)).collect()
    }

    /// Returns the group whose id follows `after`, or the first. A caller can yield between two.
    pub fn summary_after(&self, after: Option<&str>) -> Option<GroupSummary> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let (id, entry) = self.entries.range::<str, _>((from, Bound::Unbounded)).next()?;
        Some(GroupSummary::new(id, &entry.group))
    }

    /// Returns where a group is in the partitions that it reads.
    pub fn positions(&self, group_id: &str) -> Vec<Position> {
        let Some(Entry { group, offsets, .. }) = self.entries.get(group_id) else {
            return Vec::new();
        };
        // Consumers that assign partitions themselves never join, and may read only some.
        let has_subscribed = group.classic().is_none_or(|it| it.uses_consumer_protocol());
        let reads_all = |topic: &str, has_commit| match group.is_empty() {
            true => has_subscribed && has_commit,
            false => group.consumes(topic),
        };
        let mut all = offsets.positions(&*self.metadata, reads_all);
        for of_topic in all.chunk_by_mut(|one, other| one.topic == other.topic) {
            let has_reader = !group.is_empty() && group.consumes(&of_topic[0].topic);
            of_topic.iter_mut().for_each(|position| position.has_reader = has_reader);
        }
        all
    }

    /// Returns the number of groups, which `groups_max` limits.
    pub fn group_count(&self) -> usize {
        self.entries.len()
    }

    /// Returns about how much memory the groups and their offsets take, from a sample if they are
    /// many.
    pub fn memory_bytes(&self) -> usize {
        let step = self.entries.len().div_ceil(1024).max(1);
        step * self.entries.values().step_by(step).map(|it| it.memory_bytes()).sum::<usize>()
    }

    /// Returns the type, the members and the pending members of each group that has any.
    pub fn sizes(&self) -> impl Iterator<Item = (GroupType, usize, usize)> {
        // Every member has a deadline.
        let groups = self.timers.iter().filter_map(|(_, id)| Some(&self.entries.get(id)?.group));
        groups.map(|group| match group.view() {
            View::Classic(it) => (GroupType::Classic, it.members.len(), it.pending_members.len()),
            View::Modern(it) => (group.group_type(), it.member_count(), 0),
        })
    }

    /// Returns the type of a group that exists.
    pub fn group_type(&self, group_id: &str) -> Option<GroupType> {
        self.entries.get(group_id).map(|entry| entry.group.group_type())
    }

    /// The classic groups in one of `states` (KIP-518) and of one of `types` (KIP-848), however
    /// written; an empty filter passes all.
    pub fn list(&self, states: &[&str], types: &[&str]) -> Vec<ListedGroup> {
        if !names(types, GroupType::Classic.as_str()) {
            return Vec::new();
        }
        let groups = self.entries.values().filter_map(|entry| entry.group.classic());
        let listed = groups.filter(|g| names(states, g.state().as_str())).map(|g| ListedGroup {
            group_id: g.id.clone(),
            protocol_type: g.protocol_type.clone().unwrap_or_default(),
            state: g.state(),
            group_type: GroupType::Classic.as_str(),
        });
        listed.collect()
    }

    /// One classic group; none if it does not exist (to older clients: a Dead group without
    /// members).
    pub fn describe(&self, group_id: &str) -> Option<DescribedGroup> {
        let group = self.entries.get(group_id)?.group.classic()?;
        let protocol = match group.state() {
            GroupState::Stable => group.protocol_name.as_deref(),
            _ => None,
        };
        Some(DescribedGroup {
            group_id: group.id.clone(),
            state: group.state(),
            protocol_type: group.protocol_type.clone().unwrap_or_default(),
            protocol: protocol.unwrap_or_default().to_owned(),
            members: group.members.values().map(|m| m.describe(protocol)).collect(),
        })
    }
}

impl Member {
    fn describe(&self, protocol: Option<&str>) -> DescribedMember {
        DescribedMember {
            member_id: self.member_id.clone(),
            instance_id: self.instance_id.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            metadata: protocol.and_then(|p| self.metadata(p)).cloned().unwrap_or_default(),
            assignment: self.assignment.clone().unwrap_or_default(),
        }
    }
}
