//! What consumer, share and streams groups have in common (KIP-848). Three epochs drive a group:
//!
//! ```text
//! group epoch       rises when members, subscriptions or topics change        group.rs
//!   ≥ target epoch  the group epoch that the assignor last ran for            assignment.rs
//!   ≥ member epoch  the target epoch that a member has caught up with         assignment.rs
//! ```
//!
//! A member catches up only after it has revoked what its target lacks, and receives a partition
//! only when no other member holds it. A [`Kind`] supplies what differs between the types.

mod any_group;
mod assignment;
mod context;
mod group;
mod heartbeat_interval;
mod kind;
mod load;
mod member;
mod membership;
mod subscriptions;

pub(crate) use any_group::AnyGroup;
pub(crate) use context::Context;
pub(crate) use group::ModernGroup;
pub(crate) use heartbeat_interval::heartbeat_interval_ms;
pub(crate) use kind::{Kind, Plan, RecordTypes, Targets};
pub(crate) use load::load;
pub(crate) use member::{
    Assignment, Current, Held, Member, MemberState, Profile, with_epoch, without_epochs,
};
pub(crate) use membership::{Identity, JOIN_EPOCH, LEAVE_EPOCH, STATIC_LEAVE_EPOCH};
pub(crate) use subscriptions::{Subscriptions, TopicNames, topics_hash};
