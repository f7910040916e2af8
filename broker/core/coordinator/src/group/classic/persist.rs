//! Group metadata records: what an event wants stored, and what follows when it is, or could not
//! be.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::member::Member;
use super::state::{ClassicGroup, GroupState, Turn};
use crate::group::effects::Response;
use crate::group::error::AppendError;
use crate::group::records::{GroupMetadata, MemberMetadata};
use crate::group::request::{Generation, Now, Protocol, RequestToken};

/// A group metadata record to store, and what waits for it.
#[derive(Clone, Debug)]
pub(crate) struct Persist {
    pub(crate) record: GroupMetadata,
    pub(crate) then: OnPersisted,
}

impl Persist {
    /// The record of a group that everybody left. Nothing waits for it: should it be lost, the
    /// generation before comes back after a restart and its members' sessions end.
    pub(crate) fn empty_group(group: &ClassicGroup) -> Self {
        assert!(group.members.is_empty(), "an empty group's record has no members");
        Self { record: group.metadata_record(None), then: OnPersisted::Nothing }
    }
}

/// What happens when a group's record is stored.
#[derive(Clone, Debug)]
pub(crate) enum OnPersisted {
    Nothing,
    /// The leader's assignment takes effect.
    Assignment {
        generation: Generation,
        assignments: BTreeMap<String, Bytes>,
    },
    /// A restarted static member is answered.
    StaticMember(Box<StaticMemberReplaced>),
}

/// What it takes to answer a restarted static member, or to bring its predecessor back.
#[derive(Clone, Debug)]
pub(crate) struct StaticMemberReplaced {
    pub(crate) token: RequestToken,
    pub(crate) old_id: String,
    pub(crate) new_id: String,
    pub(crate) old_protocols: Vec<Protocol>,
    pub(crate) old_rebalance_timeout_ms: i32,
    pub(crate) old_session_timeout_ms: i32,
    pub(crate) leader_before: Option<String>,
    pub(crate) supports_skip_assignment: bool,
}

impl ClassicGroup {
    /// The group as its record says it, with these assignments or else the members' own.
    pub(crate) fn metadata_record(
        &self,
        assignments: Option<&BTreeMap<String, Bytes>>,
    ) -> GroupMetadata {
        let protocol = self.protocol_name.as_deref();
        let member = |m: &Member| MemberMetadata {
            member_id: m.member_id.clone(),
            instance_id: m.instance_id.clone(),
            client_id: m.client_id.clone(),
            client_host: m.client_host.clone(),
            rebalance_timeout_ms: m.rebalance_timeout_ms,
            session_timeout_ms: m.session_timeout_ms,
            subscription: protocol.and_then(|p| m.metadata(p)).cloned().unwrap_or_default(),
            assignment: assignments
                .map_or(m.assignment.as_ref(), |all| all.get(&m.member_id))
                .cloned()
                .unwrap_or_default(),
        };
        GroupMetadata {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation,
            protocol: self.protocol_name.clone(),
            leader: self.leader.clone(),
            state_since_ms: self.state_since_ms,
            members: self.members.values().map(member).collect(),
        }
    }

    /// A record of this group is stored, or could not be.
    pub(crate) fn persisted(
        &mut self,
        then: OnPersisted,
        result: Result<(), AppendError>,
        turn: &mut Turn<'_>,
    ) {
        match then {
            OnPersisted::Nothing => {}
            OnPersisted::Assignment { generation, assignments } => {
                // If a member joined meanwhile and a rebalance began, this assignment is void.
                if self.state() == GroupState::CompletingRebalance && generation == self.generation
                {
                    self.assignment_persisted(&assignments, result, turn);
                }
            }
            OnPersisted::StaticMember(replaced) => {
                self.static_member_persisted(&replaced, result, turn);
            }
        }
    }

    fn assignment_persisted(
        &mut self,
        assignments: &BTreeMap<String, Bytes>,
        result: Result<(), AppendError>,
        turn: &mut Turn<'_>,
    ) {
        assert!(self.assignment_in_flight, "an assignment of this generation was on its way");
        self.assignment_in_flight = false;
        if let Err(error) = result {
            self.reset_assignment(error.for_metadata(), turn);
            self.prepare_rebalance(turn);
            return;
        }
        for member in self.members.values_mut() {
            let assignment = assignments.get(&member.member_id);
            assert!(assignment.is_some(), "members cannot change while a generation lasts");
            member.assignment = assignment.cloned();
        }
        self.transition_to(GroupState::Stable, turn.now);
        let ids: Vec<String> = self.members.keys().cloned().collect();
        for id in ids {
            let token = self.members.get_mut(&id).and_then(|m| m.awaiting_sync.take());
            if let Some(token) = token {
                turn.answers.push(Response::Sync(token, Ok(self.synced(&id))));
                self.renew_session(&id, turn);
            }
        }
    }

    fn static_member_persisted(
        &mut self,
        replaced: &StaticMemberReplaced,
        result: Result<(), AppendError>,
        turn: &mut Turn<'_>,
    ) {
        let member = self.members.get(&replaced.new_id);
        // Gone, replaced again, or joining anew: then its request has been answered, or a rebalance
        // will.
        if self.state() != GroupState::Stable
            || member.is_none_or(|m| m.awaiting_join != Some(replaced.token))
        {
            return;
        }
        match result {
            Ok(()) => self.accept_static_member(replaced, turn),
            Err(error) => {
                // The predecessor's id is the one on record, so it is the one that counts.
                self.refuse_join(&replaced.new_id, error.for_metadata(), "", turn);
                self.replace_static_member(&replaced.new_id, &replaced.old_id, turn);
                self.set_terms(
                    &replaced.old_id,
                    replaced.old_protocols.clone(),
                    replaced.old_rebalance_timeout_ms,
                    replaced.old_session_timeout_ms,
                );
                self.renew_session(&replaced.old_id, turn);
            }
        }
    }

    fn accept_static_member(&mut self, replaced: &StaticMemberReplaced, turn: &mut Turn<'_>) {
        let new_id = replaced.new_id.as_str();
        let leads = self.is_leader(new_id);
        if replaced.supports_skip_assignment {
            // KIP-814: it leads again, so it needs the members, but must not assign anew.
            self.accept_join(new_id, leads, turn);
        } else {
            // Before version 9 a restarted leader is kept from assigning by being told of the
            // leader that it was.
            self.accept_join(new_id, false, turn);
            if let Some(Response::Join(_, Ok(joined))) = turn.answers.last_mut() {
                joined.members.clear();
                joined.leader = replaced.leader_before.clone().unwrap_or_default();
            }
        }
        self.renew_session(new_id, turn);
    }
}

impl ClassicGroup {
    /// Returns the record for a change of the group's type. A record without a leader makes the
    /// group rebalance when it is loaded.
    pub(crate) fn conversion_record(&self) -> GroupMetadata {
        let mut record = self.metadata_record(None);
        record.leader.take_if(|_| self.state() != GroupState::Stable);
        record
    }

    /// Starts the sessions of a restored group. One that is larger than the settings now allow
    /// rebalances (KIP-389).
    pub(crate) fn resume(&mut self, must_rebalance: bool, turn: &mut Turn<'_>) {
        let member_ids: Vec<String> = self.members.keys().cloned().collect();
        for member_id in &member_ids {
            self.renew_session(member_id, turn);
        }
        if member_ids.len() > turn.config.max_size || (must_rebalance && !member_ids.is_empty()) {
            self.prepare_rebalance(turn);
        }
    }

    /// The group of a record: Stable if it has members, else Empty.
    pub(crate) fn restore(id: String, metadata: GroupMetadata, now: Now) -> Self {
        let mut group = Self::new(id, now);
        let is_empty = metadata.members.is_empty();
        group.protocol_type = Some(metadata.protocol_type).filter(|t| !t.is_empty());
        group.generation = metadata.generation;
        group.protocol_name = metadata.protocol;
        let protocol = group.protocol_name.clone().unwrap_or_default();
        for member in metadata.members {
            group.add(member.restore(&protocol), None);
        }
        // A record that names a leader it does not have keeps the first member as its leader.
        if let Some(leader) = metadata.leader.filter(|id| group.members.contains_key(id)) {
            group.leader = Some(leader);
        }
        group.subscribed_topics = group.compute_subscribed_topics();
        let state = if is_empty { GroupState::Empty } else { GroupState::Stable };
        group.restore_state(state, metadata.state_since_ms);
        group
    }
}

impl MemberMetadata {
    fn restore(self, protocol: &str) -> Member {
        Member {
            member_id: self.member_id,
            instance_id: self.instance_id,
            client_id: self.client_id,
            client_host: self.client_host,
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            session_timeout_ms: self.session_timeout_ms,
            protocols: vec![Protocol { name: protocol.to_owned(), metadata: self.subscription }],
            assignment: Some(self.assignment),
            awaiting_join: None,
            awaiting_sync: None,
            session_deadline: None,
            is_new: false,
        }
    }
}
