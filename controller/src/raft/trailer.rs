//! The frames that follow a controller message: who sent it and, in a greeting, its state.
//!
//! A receiver ignores frames after those that it knows, so a release can add one without
//! negotiation. Releases with inter-broker protocol 1 send none.

use rkyv::{Archive, Deserialize, Serialize};

use super::frame::{self, Kind};
use crate::image::Endpoint;

/// The sender of a request or a response.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Sender {
    /// Its Raft id.
    pub(super) id: u64,
    /// The address that it advertises now.
    pub(super) endpoint: Option<Endpoint>,
    /// Empty until it has joined a cluster.
    pub(super) cluster_id: String,
    /// How often its quorum was recovered. `None` until it has joined a cluster.
    pub(super) generation: Option<u64>,
    /// It leads, and a majority of the voters has acknowledged that recently.
    pub(super) has_majority: bool,
}

/// What a node reports in response to a greeting.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Status {
    pub(super) members: Vec<MemberStatus>,
    pub(super) committed: u64,
    pub(super) last_index: Option<u64>,
    pub(super) has_topics: bool,
    /// It holds partition logs, or other traces of a cluster that existed.
    pub(super) has_logs: bool,
    /// It has completed its join.
    pub(super) is_serving: bool,
    /// It is the only voter, and its settings list it together with other controllers.
    pub(super) is_growing: bool,
}

/// One member of the quorum. Only the active controller knows the progress of others.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct MemberStatus {
    pub(super) id: u64,
    pub(super) votes: bool,
    pub(super) last_index: Option<u64>,
    pub(super) ms_since_response: Option<u64>,
    pub(super) ms_since_caught_up: Option<u64>,
}

/// The frames after a message.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Trailer {
    pub(super) sender: Option<Sender>,
    pub(super) status: Option<Status>,
}

/// Returns `message` with its trailer.
pub(super) fn append(mut message: Vec<u8>, sender: &Sender, status: Option<&Status>) -> Vec<u8> {
    message.extend(frame::encode(Kind::Message, sender));
    if let Some(status) = status {
        message.extend(frame::encode(Kind::Message, status));
    }
    message
}

/// Reads the frames after the first one of `message`.
pub(super) fn read(message: &[u8]) -> Trailer {
    let rest = &message[frame::whole(message).unwrap_or(message.len())..];
    let Ok((sender, len)) = frame::decode::<Sender, Sender>(Kind::Message, rest) else {
        return Trailer::default();
    };
    let status = frame::decode::<Status, Status>(Kind::Message, &rest[len..]);
    Trailer { sender: Some(sender), status: status.ok().map(|(status, _)| status) }
}

#[cfg(test)]
mod tests {
    use super::super::message::Reply;
    use super::*;

    #[test]
    fn a_message_decodes_with_and_without_a_trailer() {
        assert_eq!(read(&Reply::Joined.encode()), Trailer::default());
        let sender = Sender { id: 7, cluster_id: "a".to_owned(), ..Sender::default() };
        let status = Status { committed: 3, ..Status::default() };
        let message = append(Reply::Joined.encode(), &sender, Some(&status));
        assert_eq!(Reply::decode(&message), Ok(Reply::Joined));
        assert_eq!(read(&message), Trailer { sender: Some(sender), status: Some(status) });
    }
}
