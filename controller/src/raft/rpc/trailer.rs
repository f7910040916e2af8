//! The frames that follow a controller message: who sent it, its state in a greeting, and its
//! progress in a heartbeat.
//!
//! A receiver ignores frames after those that it knows, so a release can add one without
//! negotiation. Releases with inter-broker protocol 1 send none.

use rkyv::{Archive, Deserialize, Serialize};

use crate::image::Endpoint;
use crate::progress::Progress;
use crate::raft::store::frame::{self, Kind};

/// The sender of a request or a response.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::raft) struct Sender {
    /// Its Raft id.
    pub(in crate::raft) id: u64,
    /// The address that it advertises now.
    pub(in crate::raft) endpoint: Option<Endpoint>,
    /// Empty until it has joined a cluster.
    pub(in crate::raft) cluster_id: String,
    /// How often its quorum was recovered. `None` until it has joined a cluster.
    pub(in crate::raft) generation: Option<u64>,
    /// It leads, and a majority of the voters has acknowledged that recently.
    pub(in crate::raft) has_majority: bool,
}

/// What a node reports in response to a greeting.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::raft) struct Status {
    pub(in crate::raft) members: Vec<MemberStatus>,
    pub(in crate::raft) committed: u64,
    pub(in crate::raft) last_index: Option<u64>,
    pub(in crate::raft) has_topics: bool,
    /// It holds partition logs, or other traces of a cluster that existed.
    pub(in crate::raft) has_logs: bool,
    /// It has completed its join.
    pub(in crate::raft) is_serving: bool,
    /// It is the only voter, and its settings list it together with other controllers.
    pub(in crate::raft) is_growing: bool,
}

/// One member of the quorum. Only the active controller knows the progress of others.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::raft) struct MemberStatus {
    pub(in crate::raft) id: u64,
    pub(in crate::raft) votes: bool,
    pub(in crate::raft) last_index: Option<u64>,
    pub(in crate::raft) ms_since_response: Option<u64>,
    pub(in crate::raft) ms_since_caught_up: Option<u64>,
}

/// The frames after a message.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::raft) struct Trailer {
    pub(in crate::raft) sender: Option<Sender>,
    pub(in crate::raft) status: Option<Status>,
    /// Releases up to 0.6.0 send none.
    pub(in crate::raft) progress: Option<Progress>,
}

/// Returns `message` with its trailer.
pub(in crate::raft) fn append(
    mut message: Vec<u8>,
    sender: &Sender,
    status: Option<&Status>,
) -> Vec<u8> {
    message.extend(frame::encode(Kind::Message, sender));
    if let Some(status) = status {
        message.extend(frame::encode(Kind::Message, status));
    }
    message
}

/// Returns a heartbeat, which has its sender already, with the broker's progress.
pub(in crate::raft) fn append_progress(mut message: Vec<u8>, progress: &Progress) -> Vec<u8> {
    message.extend(frame::encode(Kind::Progress, progress));
    message
}

/// Reads the frames after the first one of `message`.
pub(in crate::raft) fn read(message: &[u8]) -> Trailer {
    let rest = &message[frame::whole(message).unwrap_or(message.len())..];
    let Ok((sender, len)) = frame::decode::<Sender, Sender>(Kind::Message, rest) else {
        return Trailer::default();
    };
    let status = frame::decode::<Status, Status>(Kind::Message, &rest[len..]);
    let progress = frame::decode::<Progress, Progress>(Kind::Progress, &rest[len..]);
    Trailer {
        sender: Some(sender),
        status: status.ok().map(|(status, _)| status),
        progress: progress.ok().map(|(progress, _)| progress),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::rpc::message::Reply;

    #[test]
    fn a_message_decodes_with_and_without_a_trailer() {
        assert_eq!(read(&Reply::Joined.encode()), Trailer::default());
        let sender = Sender { id: 7, cluster_id: "a".to_owned(), ..Sender::default() };
        let status = Status { committed: 3, ..Status::default() };
        let message = append(Reply::Joined.encode(), &sender, Some(&status));
        assert_eq!(Reply::decode(&message), Ok(Reply::Joined));
        let trailer = Trailer { sender: Some(sender.clone()), ..Trailer::default() };
        assert_eq!(read(&message), Trailer { status: Some(status), ..trailer.clone() });
        let progress = Progress { applied: 9, supply: crate::progress::Supply::Reached };
        let message = append_progress(append(Reply::Joined.encode(), &sender, None), &progress);
        assert_eq!(read(&message), Trailer { progress: Some(progress), ..trailer });
    }
}
