//! openraft's types with ours put in.

use openraft::type_config::alias;

use super::runtime::Runtime;
use crate::extension::Proposal;
use crate::member::Member;
use crate::outcome::Outcome;

openraft::declare_raft_types!(
    /// What openraft is instantiated with. `identity.rs` says how controllers are numbered.
    pub(crate) TypeConfig:
        D = Proposal,
        R = Outcome,
        NodeId = u64,
        Node = Member,
        AsyncRuntime = Runtime,
);

pub(super) type Entry = alias::EntryOf<TypeConfig>;
pub(super) type LeaderId = alias::LeaderIdOf<TypeConfig>;
pub(super) type LogId = alias::LogIdOf<TypeConfig>;
pub(super) type Membership = openraft::Membership<u64, Member>;
pub(super) type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;
pub(super) type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
pub(super) type Vote = alias::VoteOf<TypeConfig>;
