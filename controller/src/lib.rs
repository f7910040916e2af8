//! Decides which brokers and cores own which partitions. Raft replicates the decisions, and an
//! immutable, numbered cluster image publishes them. Knows nothing of requests or sockets.
//!
//! Read in the order of the data: [`Command`] (what is asked), `raft/` (how it becomes durable),
//! [`apply`] (what it means), [`ClusterImage`] (what everybody sees).

mod apply;
mod balancing;
mod command;
mod controller;
mod cordons;
pub mod default_factor;
mod deleted_ids;
mod delta;
mod error;
mod extension;
mod features;
mod growth;
mod image;
mod item_errors;
mod leader_election;
mod leader_record;
mod lease;
mod log_ends;
mod member;
mod metadata;
pub mod new_topics;
mod options;
mod outcome;
mod placement;
mod progress;
mod raft;
mod record;
mod replica_fault;
mod resignation;
mod sessions;
mod slack;
pub mod topic_name;
mod transition;
mod transport;
mod unsynced;

/// The directory of the controller's data, in one of a broker's log directories.
pub const DIRECTORY_NAME: &str = "__cluster_metadata-0";

pub use apply::{AFTER_CRASH, AFTER_STOP, BEGAN, apply, apply_extension};
pub use balancing::{ALL_CORDONED, BalanceAction, BalanceStep, BrokerMode, is_cordoned};
pub use command::{
    BrokerRegistration, Command, ConfigAlteration, ConfigChange, ConfigResource, CoreMove,
    IsrChange, ManualAssignment, NewPartitions, NewTopic, PartitionId, Reassignment,
};
pub use controller::Controller;
pub use cordons::{Misplaced, avoid_cordoned};
pub use delta::TopicDelta;
pub use error::ControllerError;
pub use extension::{Extension, GuardedCommand};
pub use features::{Advertisement, MetadataLevel, NodeFeatures, UpgradeBlocker};
pub use growth::Growth;
pub use image::{
    Broker, BrokerId, ClusterImage, CoreEndpoint, Endpoint, MIN_IN_SYNC_UNSET, Partition, Replica,
    ShardIndex, Topic,
};
pub use item_errors::ItemErrors;
pub use leader_record::LeaderRecord;
pub use log_ends::{
    LogEnd, LogReport, LogReports, StaleReplicas, awaits_log_ends, has_outdated_isr,
};
pub use member::Member;
pub use options::{Options, QuorumState, Voter};
pub use outcome::{CommandError, CreatedTopic, IsrState, Outcome};
pub use raft::{
    Claimant, FormerMember, Heartbeat, HeartbeatReply, MemberContact, MetadataOnDisk, Quorum,
    QuorumDescription, RecoveryPlan, image_on_disk, metadata_on_disk, quorum_generation,
    set_controller_data_aside,
};
pub use record::{RecordChange, RecordKind, RecordTable, RecordValue};
pub use replica_fault::{FaultReport, LeaderTransfer, ReplicaFault, ReplicaRelease};
pub use slack::{
    QuorumChange, QuorumChanges, has_synced, slack_after_recovery, slack_of, successor_of,
};
pub use topic_name::validate as validate_topic_name;
pub use transition::{Fence, Transition};
pub use transport::{CallError, Connection, Lane, ResponseFuture, Transport};
pub use unsynced::{UnsyncedTopic, unsynced_topics};
