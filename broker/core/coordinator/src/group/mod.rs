//! The group coordinator: classic, consumer, share and streams groups with their committed offsets,
//! as one state machine for each partition of `__consumer_offsets`.
//!
//! Nothing here waits. A call changes the state and returns [`Effects`]: answers to requests that
//! wait, and records to append; when an append has ended the shell says so with
//! [`Groups::appended`], and more answers follow. Time enters as [`Now`], and
//! [`Groups::next_deadline`] says when [`Groups::tick`] is due. What clients see is what Kafka's
//! `GroupMetadataManager` shows them (KIP-62, 134, 211, 345, 389, 394, 559, 800, 814); cooperative
//! rebalancing (KIP-429) happens in the clients and needs nothing here.
//!
//! ```text
//! JoinGroup ──► parked ──► everybody here, or timeout ──► answered            (rebalance, join)
//! SyncGroup ──► parked ──► leader's assignment ──► append ──► stored ──► answered   (sync)
//! ConsumerGroupHeartbeat ──► applied ──► append ──► stored ──► answered     (events, modern)
//! OffsetCommit ──► append ──► stored ──► visible and answered                  (commit, offsets)
//! TxnOffsetCommit ──► append ──► stored and answered ──► marker ──► visible       (transactions)
//! ```

mod appends;
mod assignor;
mod classic;
mod commit;
mod config;
pub mod consumer;
mod coordinator;
mod describe;
mod effects;
mod entry;
mod error;
mod events;
mod expiry;
mod group_log;
mod job;
mod metadata;
mod modern;
mod offsets;
mod origins;
mod partition_for;
pub mod records;
mod removal;
mod replay;
mod request;
mod responses;
pub mod share;
pub mod streams;
mod transactions;

#[cfg(test)]
mod tests;

pub use classic::GroupState;
pub use config::GroupConfig;
pub use coordinator::{Groups, LeaveOutcome};
pub use describe::{DescribedGroup, DescribedMember, GroupSummary, ListedGroup};
pub use effects::{Append, AppendId, Effects, JoinRefused, Joined, JoinedMember, Response, Synced};
pub use error::{AppendError, Error, GroupError};
pub use events::Written;
pub use expiry::LogStarts;
pub use job::{FinishedJob, Job};
pub use metadata::{Assignor, GroupType, Metadata, Settings, StreamsSettings, Topic};
pub use offsets::{CommitPartition, CommitRequest, Position};
pub use origins::CreationTimes;
pub use partition_for::partition_for;
pub use replay::Replay;
pub use request::{
    Generation, HeartbeatRequest, JoinRequest, LeaveRequest, MemberIdentity, Now, Protocol,
    RequestToken, SyncRequest, new_member_id,
};
pub use responses::{
    GroupDescription, HeartbeatResponse, MemberDescription, Partitions, TopicPartitions,
};
pub use transactions::Producer;
