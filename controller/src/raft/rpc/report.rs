//! What a node says about itself in response to a greeting, and how two such reports relate.

use super::claims::Claimant;
use super::message::Handshake;
use super::trailer::{Roster, Status, Trailer};

#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::raft) struct Report {
    pub(in crate::raft) greeting: Handshake,
    /// Empty where it is unknown.
    pub(in crate::raft) cluster_id: String,
    pub(in crate::raft) generation: Option<u64>,
    pub(in crate::raft) status: Status,
    pub(in crate::raft) claimants: Vec<Claimant>,
    /// See [`Roster::unheard`].
    pub(in crate::raft) unheard: Vec<i32>,
}

impl Report {
    pub(in crate::raft) fn new(greeting: Handshake, trailer: Trailer) -> Self {
        let (cluster_id, generation) =
            trailer.sender.map(|sender| (sender.cluster_id, sender.generation)).unwrap_or_default();
        let status = trailer.status.unwrap_or_default();
        let Roster { claimants, unheard, .. } = trailer.roster.unwrap_or_default();
        Self { greeting, cluster_id, generation, status, claimants, unheard }
    }

    pub(in crate::raft) fn node(&self) -> i32 {
        self.greeting.member.node
    }

    pub(in crate::raft) fn voter_count(&self) -> usize {
        self.status.members.iter().filter(|member| member.votes).count()
    }

    /// Whether its cluster has an active controller, or needs nobody else to elect one.
    pub(in crate::raft) fn has_quorum(&self) -> bool {
        self.greeting.active.is_some() || self.status.is_growing
    }

    /// The Raft ids that it knows. They are random, so two clusters have none in common.
    fn ids(&self) -> impl Iterator<Item = u64> {
        let members = self.status.members.iter().map(|member| member.id);
        members.chain(self.greeting.active.iter().map(|(id, _)| *id)).chain([self.greeting.id])
    }

    fn has_raft_log(&self) -> bool {
        !self.status.members.is_empty()
    }

    pub(in crate::raft) fn has_other_cluster_id(&self, other: &Self) -> bool {
        let (a, b) = (&self.cluster_id, &other.cluster_id);
        !a.is_empty() && !b.is_empty() && a != b
    }

    /// Whether the two belong to different clusters. Clusters that were founded separately may
    /// have the same id, because `meta.properties` can supply it.
    pub(in crate::raft) fn is_foreign_to(&self, other: &Self) -> bool {
        let is_same_generation = self.generation.zip(other.generation).is_none_or(|(a, b)| a == b);
        let are_comparable = self.has_raft_log() && other.has_raft_log() && is_same_generation;
        let share_a_member = || self.ids().any(|id| other.ids().any(|known| known == id));
        self.has_other_cluster_id(other) || (are_comparable && !share_a_member())
    }
}
