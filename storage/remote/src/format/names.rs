//! The keys of objects. No key is written twice with different content.

use std::fmt;

use ringlane_batch::{LeaderEpoch, Offset, TopicId};
use ringlane_reactor::Reactor;
use ringlane_storage::LogKey;
use serde::{Deserialize, Serialize};

pub(crate) const TOPICS: &str = "topics/";
pub(crate) const MANIFESTS: &str = "manifests/";
pub(crate) const PAGES: &str = "pages/";
pub(crate) const SEGMENTS: &str = "segments/";
/// In a topic's directory while the topic is being deleted.
pub(crate) const TOPIC_TOMBSTONE: &str = "deleted";
/// Follows an id among the manifests while a partition that is no longer tiered is being deleted.
pub(crate) const TOMBSTONE_EXTENSION: &str = ".deleted";

const RANDOM_BITS: u32 = 20;

/// Identifies one attempt to write an object. Later attempts compare greater.
#[derive(Serialize, Deserialize, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[serde(into = "String", try_from = "String")]
pub struct ObjectId {
    /// The serial of the manifest for which it was written. No later manifest can add the object.
    pub serial: u64,
    /// The leader epoch of its writer.
    pub epoch: LeaderEpoch,
    /// The time in milliseconds, followed by random bits.
    stamp: u64,
}

impl ObjectId {
    /// Returns an unused id.
    pub fn new(reactor: &Reactor, serial: u64, epoch: LeaderEpoch) -> Self {
        let time = (reactor.wall_clock_ms().max(0) as u64) << RANDOM_BITS;
        Self { serial, epoch, stamp: time | (reactor.random_u64() >> (64 - RANDOM_BITS)) }
    }

    pub(crate) fn written_ms(self) -> i64 {
        (self.stamp >> RANDOM_BITS) as i64
    }

    /// Parses an id, and ignores an extension.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let mut parts = name.split('.').next()?.splitn(3, '-');
        let (serial, epoch) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        let stamp = u64::from_str_radix(parts.next()?, 16).ok()?;
        Some(Self { serial, epoch: LeaderEpoch(epoch), stamp })
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012}-{:010}-{:016x}", self.serial, self.epoch.0, self.stamp)
    }
}

impl From<ObjectId> for String {
    fn from(id: ObjectId) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for ObjectId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::parse(&text).ok_or("malformed object id")
    }
}

/// Returns the base offset and the id in the name of a segment or page.
pub(crate) fn parse_entry_name(name: &str) -> Option<(Offset, ObjectId)> {
    let (base, id) = name.split_once('-')?;
    Some((Offset(base.parse().ok()?), ObjectId::parse(id)?))
}

/// The id separates a topic from an earlier one with the same name.
pub(crate) fn topic_directory(name: &str, id: TopicId) -> String {
    format!("{TOPICS}{name}/{id}/")
}

/// The common prefix of a partition's keys.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Directory(String);

impl Directory {
    /// Returns the directory of a partition of the named topic.
    pub fn new(topic: &str, (id, index): LogKey) -> Self {
        Self(format!("{}{index}/", topic_directory(topic, id)))
    }

    pub(crate) fn join(&self, name: &str) -> String {
        format!("{}{name}", self.0)
    }

    /// Returns the key of a manifest.
    pub fn manifest(&self, id: ObjectId) -> String {
        format!("{}{MANIFESTS}{id}.json", self.0)
    }
}
