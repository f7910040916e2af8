//! What controllers say to each other, and its bytes: one frame a message.

use rkyv::{Archive, Deserialize, Serialize};

use crate::features::NodeFeatures;
use crate::image::BrokerId;
use crate::member::Member;
use crate::outcome::Outcome;
use crate::raft::store::frame::{self, FrameError, Kind};
use crate::raft::store::records::{Ballot, CommandRecord, EntryRecord, LogIdRecord};

/// A question, and for whom it is: an address may have got another controller since.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub(in crate::raft) struct Envelope {
    /// The number of the controller that is meant; `None` for whoever is there.
    pub(in crate::raft) to: Option<u64>,
    pub(in crate::raft) question: Question,
}

#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub(in crate::raft) enum Question {
    /// Who are you?
    Greet,
    /// Raft: entries for a follower, or a heartbeat without any.
    Append {
        leader: Ballot,
        previous: Option<LogIdRecord>,
        entries: Vec<EntryRecord>,
        committed: Option<LogIdRecord>,
    },
    /// Raft: a vote is asked for.
    Vote {
        candidate: Ballot,
        last: Option<LogIdRecord>,
        is_transfer: bool,
        /// Only whether it would be given.
        is_trial: bool,
    },
    /// Raft: the state of the cluster for a follower that is far behind.
    Snapshot { leader: Ballot, bytes: Vec<u8> },
    /// Raft: the leader asks another controller to take over.
    TakeOver { leader: Ballot, to: u64, last: Option<LogIdRecord> },
    /// To the active controller: a controller wants to be, or stay, part of the cluster.
    Join(Joiner),
    /// To the active controller: replicate and apply this.
    Submit(CommandRecord),
    /// To the active controller: a broker lives.
    Heartbeat(Heartbeat),
    /// To the active controller: a voter shall go.
    RemoveVoter { node: i32, directory: [u8; 16] },
    /// Which feature levels do you support?
    Features,
    /// To the active controller, from metadata level 3 on: drop a stopped observer.
    Unregister { node: i32 },
}

/// A controller that asks to be taken in.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub(in crate::raft) struct Joiner {
    pub(in crate::raft) id: u64,
    pub(in crate::raft) member: Member,
    /// Whether it is to vote. It learns otherwise.
    pub(in crate::raft) votes: bool,
}

/// What a broker says about itself every `broker.heartbeat.interval.ms`.
#[derive(Archive, Serialize, Deserialize, Clone, Copy, PartialEq, Eq, Debug)]
pub struct Heartbeat {
    /// Its number.
    pub broker: BrokerId,
    /// Its registration.
    pub epoch: i64,
    /// Whether its logs are open, so that it can lead.
    pub is_ready: bool,
    /// Whether it is about to stop.
    pub is_stopping: bool,
}

/// What the active controller says to a heartbeat.
#[derive(Archive, Serialize, Deserialize, Clone, Copy, PartialEq, Eq, Debug)]
pub enum HeartbeatReply {
    /// The broker is alive to everybody, or fenced.
    Known {
        /// Fenced brokers lead nothing.
        is_fenced: bool,
        /// Whether a stopping broker leads nothing more and can end.
        may_stop: bool,
    },
    /// There is no such registration: register anew.
    Unknown,
}

#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub(in crate::raft) enum Reply {
    /// The question was for another controller than the one that lives here.
    WrongController,
    Handshake(Handshake),
    Appended(AppendReply),
    Voted {
        ballot: Ballot,
        last: Option<LogIdRecord>,
        is_granted: bool,
    },
    Installed(Ballot),
    TakingOver(Result<(), String>),
    Joined,
    /// The command was applied as the entry of that index.
    Applied {
        index: u64,
        outcome: Outcome,
    },
    Heartbeat(HeartbeatReply),
    /// Not the active controller. It may know which one is.
    NotActive(Option<(u64, Member)>),
    /// It cannot be done, or may or may not have been done.
    Failed(String),
    Features(NodeFeatures),
}

/// Who a controller is and what it knows.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub(in crate::raft) struct Handshake {
    pub(in crate::raft) id: u64,
    pub(in crate::raft) member: Member,
    /// Whether it belongs to a cluster.
    pub(in crate::raft) is_in_cluster: bool,
    /// The active controller, as far as it knows.
    pub(in crate::raft) active: Option<(u64, Member)>,
}

#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub(in crate::raft) enum AppendReply {
    Success,
    Partial(Option<LogIdRecord>),
    Conflict,
    HigherVote(Ballot),
}

impl Envelope {
    pub(in crate::raft) fn encode(&self) -> Vec<u8> {
        frame::encode(Kind::Message, self)
    }

    pub(in crate::raft) fn decode(bytes: &[u8]) -> Result<Self, FrameError> {
        Ok(frame::decode::<Self, Self>(Kind::Message, bytes)?.0)
    }
}

impl Reply {
    pub(in crate::raft) fn encode(&self) -> Vec<u8> {
        frame::encode(Kind::Message, self)
    }

    pub(in crate::raft) fn decode(bytes: &[u8]) -> Result<Self, FrameError> {
        Ok(frame::decode::<Self, Self>(Kind::Message, bytes)?.0)
    }
}
