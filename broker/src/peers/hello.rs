//! The messages of the inter-broker handshake, and the decision whether two nodes may talk.

use std::ops::RangeInclusive;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ringlane_controller::{BrokerId, Lane, ShardIndex};

/// Where a Kafka request has its API key. No API has this one.
const MAGIC: [u8; 2] = *b"\x7fR";

/// The protocol versions that this release negotiates. Release 0.8.0 was the first with 7.
pub(super) const VERSIONS: RangeInclusive<u16> = 7..=8;

/// The first frame of a broker's connection. Both sides send a [`Hello`] next.
pub(super) const PREAMBLE: &[u8] = b"\x7fR\x01\x05\xff\xff";

/// What a connection between brokers is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Purpose {
    /// Messages of the controllers.
    Controller(Lane),
    /// A follower's shard copies partitions from a core of this broker.
    Replication(ShardIndex),
    /// The peer wants to notice when this process ends.
    Probe,
    /// The peer asks whether this broker, too, is refused by another.
    Witness,
    /// A broker lets the controller that it dialed send the requests.
    Callback(Lane),
}

impl Purpose {
    fn encode(self) -> [u8; 3] {
        let (code, core) = match self {
            Self::Controller(Lane::Log) => (0, 0),
            Self::Controller(Lane::Control) => (1, 0),
            Self::Controller(Lane::Snapshot) => (2, 0),
            Self::Replication(core) => (3, core.0),
            Self::Probe => (4, 0),
            Self::Witness => (5, 0),
            Self::Callback(Lane::Log) => (6, 0),
            Self::Callback(Lane::Control) => (7, 0),
            Self::Callback(Lane::Snapshot) => (8, 0),
        };
        let [high, low] = core.to_be_bytes();
        [code, high, low]
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let &[code, high, low] = bytes else { return None };
        Some(match code {
            0 => Self::Controller(Lane::Log),
            1 => Self::Controller(Lane::Control),
            2 => Self::Controller(Lane::Snapshot),
            3 => Self::Replication(ShardIndex(u16::from_be_bytes([high, low]))),
            4 => Self::Probe,
            5 => Self::Witness,
            6 => Self::Callback(Lane::Log),
            7 => Self::Callback(Lane::Control),
            8 => Self::Callback(Lane::Snapshot),
            _ => return None,
        })
    }
}

/// Returns whether a connection with this first frame comes from a broker, not a Kafka client.
pub(crate) fn is_preamble(frame: &[u8]) -> bool {
    frame.starts_with(&MAGIC)
}

/// What each side says about itself. Later releases may append fields, which this one ignores.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Hello {
    pub(super) versions: RangeInclusive<u16>,
    pub(super) purpose: Purpose,
    pub(super) node: BrokerId,
    /// Empty until the node has joined a cluster.
    pub(super) cluster_id: String,
}

impl Hello {
    /// Returns the hello of a caller that names neither its node nor its cluster.
    pub(super) fn anonymous(purpose: Purpose) -> Self {
        Self { versions: VERSIONS, purpose, node: BrokerId(-1), cluster_id: String::new() }
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::new();
        bytes.put_i32(-1);
        bytes.put_u16(*self.versions.start());
        bytes.put_u16(*self.versions.end());
        bytes.put_slice(&self.purpose.encode());
        bytes.put_i32(self.node.0);
        bytes.put_u16(self.cluster_id.len() as u16);
        bytes.put_slice(self.cluster_id.as_bytes());
        bytes.freeze()
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Option<Self> {
        bytes.try_get_i32().ok().filter(|marker| *marker == -1)?;
        let versions = bytes.try_get_u16().ok()?..=bytes.try_get_u16().ok()?;
        let (purpose, mut bytes) = bytes.split_at_checked(3)?;
        let node = BrokerId(bytes.try_get_i32().ok()?);
        let len = usize::from(bytes.try_get_u16().ok()?);
        let cluster_id = std::str::from_utf8(bytes.get(..len)?).ok()?.to_owned();
        Some(Self { versions, purpose: Purpose::decode(purpose)?, node, cluster_id })
    }
}

/// Returns the protocol version of a connection. Both sides reach the same result.
///
/// # Errors
/// Why the two nodes must not talk, and the remedy.
pub(super) fn negotiate(own: &Hello, peer: &Hello) -> Result<u16, String> {
    let (node, ours, theirs) = (peer.node.0, &own.cluster_id, &peer.cluster_id);
    if !ours.is_empty() && !theirs.is_empty() && ours != theirs {
        return Err(format!(
            "node {node} belongs to cluster {}, and this node to cluster {ours}: correct the \
             addresses in the settings, or give the joining node empty data directories",
            theirs.escape_debug()
        ));
    }
    let version = *own.versions.end().min(peer.versions.end());
    if !own.versions.contains(&version) || !peer.versions.contains(&version) {
        return Err(format!(
            "the peer supports inter-broker protocol versions {:?}, and this node {:?}: \
             upgrade the older one; a release before 0.8.0 needs the step in docs/upgrade.md",
            peer.versions, own.versions
        ));
    }
    Ok(version)
}
