//! The commands beyond the frozen [`Command`]. Each is archived by itself under its own number, so
//! adding one changes the bytes of no other. A released payload never changes: add a new command.

use std::collections::BTreeMap;
use std::fmt;

use rkyv::util::AlignedVec;
use rkyv::{Archive, Deserialize, Serialize, rancor};

use crate::balancing::BalanceStep;
use crate::command::Command;
use crate::features::MetadataLevel;
use crate::growth::Growth;
use crate::image::BrokerId;
use crate::leader_record::LeaderRecord;
use crate::log_ends::{LogReports, StaleReplicas};
use crate::record::RecordChange;
use crate::replica_fault::{FaultReport, LeaderTransfer, ReplicaRelease};
use crate::slack::QuorumChanges;
use crate::transition::Transition;

macro_rules! extensions {
    ($($(#[$doc:meta])* $number:literal => $name:ident($payload:ty) since $level:ident;)*) => {
        /// A change of the cluster's state that only nodes of some [`MetadataLevel`] can read.
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub enum Extension {
            $($(#[$doc])* $name($payload),)*
        }

        impl Extension {
            /// Returns the level that introduced the command.
            pub fn since(&self) -> MetadataLevel {
                match self {
                    $(Self::$name(_) => MetadataLevel::$level,)*
                }
            }

            /// Returns the command's number and the archive of its payload.
            pub(crate) fn encode(&self) -> (u16, Vec<u8>) {
                let (number, archive) = match self {
                    $(Self::$name(payload) => ($number, rkyv::to_bytes::<rancor::Error>(payload)),)*
                };
                (number, archive.expect("an archive fits the memory").to_vec())
            }

            /// Returns `None` for a number that only a newer release knows.
            pub(crate) fn decode(number: u16, bytes: &[u8]) -> Option<Result<Self, rancor::Error>> {
                let mut archive = AlignedVec::<16>::with_capacity(bytes.len());
                archive.extend_from_slice(bytes);
                match number {
                    $($number => Some(rkyv::from_bytes::<$payload, _>(&archive).map(Self::$name)),)*
                    _ => None,
                }
            }
        }

        impl fmt::Display for Extension {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self {
                    $(Self::$name(_) => stringify!($name),)*
                })
            }
        }
    };
}

// Number 1 is `Command`.
extensions! {
    /// Finalizes feature levels, the metadata level among them. The proposer has checked that
    /// every node supports them. Answered by `Done`.
    2 => FinalizeFeatures(BTreeMap<String, i16>) since V2;
    /// Changes metadata records, all or none. Answered by `Done`.
    3 => AlterRecords(Vec<RecordChange>) since V2;
    /// A broker reports its logs of leaderless partitions. Answered by `Done`.
    4 => ReportLogEnds(LogReports) since V2;
    /// Like [`Command::ReportLostReplicas`], but if no replica is left in ISR and ELR, the best log
    /// leads without an operator once all have reported. Answered by `Done`.
    5 => ReportStaleReplicas(StaleReplicas) since V2;
    /// Adds replicas to a topic. Answered by `Reassigned`, for the partitions that grow.
    6 => GrowTopic(Growth) since V2;
    /// Like [`Command::AllocateProducerIds`], with the lowest id that the block may start at.
    7 => AllocateProducerIdsFrom((BrokerId, i64)) since V2;
    /// Adds replicas to topics that have the default replication factor. Answered by `Reassigned`,
    /// for the partitions that grow.
    8 => GrowDefaultTopics(Vec<Growth>) since V11;
    /// Changes records and then applies a command. Answered as that is, or by `Refused` if a record
    /// is not as expected.
    9 => Guarded(GuardedCommand) since V11;
    /// Records a core's faulty replicas, and lets healthier ones take over. Answered by `Done`.
    10 => ReportFaults(FaultReport) since V2;
    /// Removes replicas from the ISR and the ELR, unless they are the last. Answered by `Done`.
    11 => ReleaseReplicas(ReplicaRelease) since V2;
    /// Moves leadership to followers with longer logs. Answered by `Done`.
    12 => TransferLeaders(Vec<LeaderTransfer>) since V2;
    /// Moves replicas and leaders, together with the balancer's records. Answered by `Done`.
    36 => Balance(BalanceStep) since V3;
    /// Changes records, creates topics and raises leader epochs atomically. Answered by `Done`.
    52 => TransitionTopics(Transition) since V3;
    /// Makes each change whose proposer still leads. Answered by `ConfigsAltered`.
    46 => AlterLeaderRecords(Vec<LeaderRecord>) since V3;
    /// Sets the ISR and the slack of partitions under quorum commit. Answered by `IsrsAltered`.
    62 => AlterQuorums(QuorumChanges) since V7;
}

/// A command that its proposer has checked against state which may change before it is applied.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct GuardedCommand {
    /// Their preconditions fail if that state has changed.
    pub guards: Vec<RecordChange>,
    /// What was checked.
    pub command: Command,
}

impl Extension {
    /// Returns the command that raises the metadata level to `level`.
    pub fn finalize(level: MetadataLevel) -> Self {
        Self::FinalizeFeatures([(MetadataLevel::FEATURE.to_owned(), level.0)].into())
    }

    /// Returns the metadata level that the command finalizes, if any.
    pub(crate) fn finalized_level(&self) -> Option<MetadataLevel> {
        let Self::FinalizeFeatures(levels) = self else { return None };
        levels.get(MetadataLevel::FEATURE).copied().map(MetadataLevel)
    }
}

/// What an entry of the Raft log carries.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Proposal {
    Command(Command),
    Extension(Extension),
}

impl From<Command> for Proposal {
    fn from(command: Command) -> Self {
        Self::Command(command)
    }
}

impl From<Extension> for Proposal {
    fn from(extension: Extension) -> Self {
        Self::Extension(extension)
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Command(command) => command.fmt(f),
            Self::Extension(extension) => extension.fmt(f),
        }
    }
}
