//! What mirroring needs from the shard that it runs on.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use ringlane_batch::{LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, TopicId};
use ringlane_controller::{
    BrokerId, ClusterImage, Command, CommandError, Extension, Outcome, RecordChange, RecordKind,
};
use ringlane_reactor::{Notified, Reactor};
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::message::{Body, Envelope, Message, Reply};
use crate::settled::Settled;

/// A future that stays on its shard.
pub type LocalFuture<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// A partition of this cluster.
pub type Key = (TopicId, PartitionIndex);

/// One shard of a broker. Every future may be dropped half-way.
pub trait Host {
    /// The shard's reactor.
    fn reactor(&self) -> &Reactor;
    /// The broker's id.
    fn broker(&self) -> BrokerId;
    /// The brokers of the cluster, including those that have yet to start.
    fn broker_count(&self) -> usize;
    /// The replication factor to propose for the copy of a topic that has `original` replicas.
    fn factor_of_copy(&self, original: usize) -> i16;
    /// The image whose roles the shard has taken.
    fn image(&self) -> Arc<ClusterImage>;
    /// Ready at the next image.
    fn image_changed(&self) -> Notified;
    /// Returns the partition if this shard leads it.
    fn replica(&self, key: Key) -> Option<Rc<dyn Replica>>;
    /// The partitions that this shard leads and that take no writes.
    fn read_only_replicas(&self) -> Vec<Rc<dyn Replica>>;
    /// Proposes a command, and waits until this broker has applied it.
    fn submit(&self, command: Command) -> LocalFuture<'_, Result<Outcome>>;
    /// Like [`Host::submit`].
    fn submit_extension(&self, extension: Extension) -> LocalFuture<'_, Result<Outcome>>;
    /// Has a shard of any broker [serve](crate::Service::serve) a message.
    fn send(&self, to: BrokerId, envelope: Envelope) -> LocalFuture<'_, Result<Reply>>;
    /// Serves a Kafka request in this process, without authorization. Frames have no length.
    fn call_locally(&self, frame: Bytes) -> LocalFuture<'_, Result<Bytes>>;
    /// Returns a group's coordinator, after creating the offsets topic if need be.
    fn coordinator<'a>(&'a self, group: &'a str) -> LocalFuture<'a, Result<BrokerId>>;
    /// The default of every topic setting.
    fn topic_defaults(&self) -> BTreeMap<String, String>;
    /// Returns why a topic cannot have this setting.
    fn reject_setting(&self, key: &str, value: &str) -> Option<String>;
    /// Returns why a new topic, or the `existing` one, cannot have these settings together.
    fn reject_settings(
        &self,
        _existing: Option<&str>,
        _overrides: &BTreeMap<String, String>,
    ) -> Option<String> {
        None
    }
    /// Whether the broker has an authorizer.
    fn enforces_acls(&self) -> bool;
    /// Whether a resource without ACLs is open to everyone.
    fn allows_everyone_without_acls(&self) -> bool;
    /// Returns the record key of an ACL that is valid here.
    fn acl_key(&self, acl: &Acl) -> Option<Vec<u8>>;
    /// Reverses [`Host::acl_key`].
    fn acl_of_key(&self, key: &[u8]) -> Option<Acl> {
        let image = self.image();
        let mut markers = image.records(RecordKind::MIRROR_ACLS);
        let (_, value) = markers.find(|(marker, _)| marker.ends_with(key))?;
        serde_json::from_slice(&value.bytes).ok()
    }
    /// Like [`Host::submit_extension`], and audits the ACLs that `mirror` changes with it, even if
    /// the future is dropped.
    fn submit_acls(
        &self,
        extension: Extension,
        _mirror: &str,
        _changes: Vec<AclChange>,
    ) -> LocalFuture<'_, Result<Outcome>> {
        self.submit_extension(extension)
    }
    /// The settings that a group overrides in `image`.
    fn group_settings(&self, _image: &ClusterImage, _group: &str) -> BTreeMap<String, String> {
        BTreeMap::new()
    }
    /// Returns why a group cannot have this setting.
    fn reject_group_setting(&self, _key: &str, _value: &str) -> Option<String> {
        Some("this broker does not support group settings".to_owned())
    }
    /// Returns the change that replaces a group's overrides, if they are still as in `image`.
    fn set_group_settings(
        &self,
        _image: &ClusterImage,
        _group: &str,
        _overrides: &BTreeMap<String, String>,
    ) -> Option<RecordChange> {
        None
    }
    /// Returns how many records a share group has settled after its start offset.
    fn settled_count<'a>(&'a self, _group: &'a str, _key: Key) -> LocalFuture<'a, Result<i64>> {
        Box::pin(async { Ok(0) })
    }
    /// Settles records of a share group whose start offset was just set, unless it has moved since.
    fn settle<'a>(&'a self, _group: &'a str, _key: Key, _: Settled) -> LocalFuture<'a, Result<()>> {
        Box::pin(async { Err(Error::unavailable("this broker does not support share groups")) })
    }
}

/// A partition in one epoch of this shard's leadership.
pub trait Replica {
    /// Which partition.
    fn key(&self) -> Key;
    /// The epoch in which it was looked up.
    fn epoch(&self) -> LeaderEpoch;
    /// Whether the shard still leads it in that epoch.
    fn is_leading(&self) -> bool;
    /// Whether an earlier leader may have had a higher high watermark.
    fn is_undecided(&self) -> bool;
    /// Its `delete.retention.ms`, if its cleanup policy includes compaction.
    fn delete_retention_ms(&self) -> Option<i64>;
    /// Whether its cleanup policy includes compaction.
    fn is_compacted(&self) -> bool {
        self.delete_retention_ms().is_some()
    }
    /// Whether it uploads, or has uploads that are not deleted yet. They cannot be truncated.
    fn is_tiered(&self) -> bool;
    /// Whether it accepts producers' records.
    fn is_writable(&self) -> bool;
    /// Ends a promotion, if the epoch still lasts.
    fn make_writable(&self);
    /// Its current offsets.
    fn offsets(&self) -> Offsets;
    /// The epoch of its last batch.
    fn last_epoch(&self) -> Option<LeaderEpoch>;
    /// The transactions that have records and no marker.
    fn open_transactions(&self) -> Vec<OpenTransaction>;
    /// Whether that producer is among them.
    fn has_transaction(&self, producer: ProducerId) -> bool;
    /// Appends one batch at its own offset, stamped with [`Replica::epoch`]. Fails in a later one.
    fn append<'a>(&'a self, batch: &'a mut [u8]) -> LocalFuture<'a, Result<()>>;
    /// Whether an append of `batch` would age from now, because its timestamps are old.
    fn is_late(&self, batch: &ringlane_batch::BatchView<'_>) -> bool;
    /// Gives the batches that are appended next the ages that they have at the source.
    fn date_copies(&self, ages: crate::AppendAges);
    /// Ready when the high watermark or the role may have changed.
    fn changed(&self) -> LocalFuture<'static, ()>;
    /// Advances the log start, at most to the high watermark.
    fn trim(&self, start: Offset) -> LocalFuture<'static, Result<()>>;
    /// Reads the last batch, even an uncommitted one. Empty if the local log has none.
    fn last_batch(&self) -> LocalFuture<'_, Result<Vec<u8>>>;
    /// Reads as a `read_committed` consumer.
    fn read_committed(&self, from: Offset, bytes_max: usize) -> LocalFuture<'_, Result<Committed>>;
}

/// The offsets of a log, in ascending order.
#[derive(Clone, Copy, Debug)]
pub struct Offsets {
    /// The log start.
    pub start: Offset,
    /// The last stable offset.
    pub last_stable: Offset,
    /// The high watermark.
    pub high_watermark: Offset,
    /// The log end.
    pub end: Offset,
}

/// A transaction without a marker in one partition.
#[derive(Clone, Copy, Debug)]
pub struct OpenTransaction {
    /// Its producer.
    pub producer_id: ProducerId,
    /// The producer's epoch.
    pub producer_epoch: ProducerEpoch,
    /// The coordinator epoch of the producer's last marker.
    pub coordinator_epoch: i32,
    /// Its first offset.
    pub start: Offset,
}

/// The result of a `read_committed` read.
#[derive(Default)]
pub struct Committed {
    /// Batches, of which the last may be incomplete.
    pub batches: Vec<u8>,
    /// The first offset and the producer of each aborted transaction among them.
    pub aborted: Vec<(Offset, ProducerId)>,
}

/// An ACL with the protocol's codes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct Acl {
    /// The type of the resources.
    pub resource_type: i8,
    /// Literal or prefixed.
    pub pattern: i8,
    /// A name, a prefix or `*`.
    pub name: String,
    /// Such as `User:alice`.
    pub principal: String,
    /// An address or `*`.
    pub host: String,
    /// The operation.
    pub operation: i8,
    /// Allow or deny.
    pub permission: i8,
}

/// An ACL that a mirror creates or deletes.
#[derive(Clone, Debug)]
pub struct AclChange {
    /// The ACL.
    pub acl: Acl,
    /// Otherwise it is deleted.
    pub is_created: bool,
}

/// Submits a command that is answered by `Done`.
pub(crate) async fn commit(host: &dyn Host, extension: Extension) -> Result<()> {
    done(host.submit_extension(extension).await?)
}

pub(crate) fn done(outcome: Outcome) -> Result<()> {
    match outcome {
        Outcome::Refused(CommandError::InvalidUpdateVersion) => {
            Err(Error::unavailable("another request changed the mirror at the same time"))
        }
        // An earlier round's command was applied late. The next round sees whose topic it is.
        Outcome::Refused(error @ CommandError::TopicAlreadyExists(_)) => {
            Err(Error::unavailable(error.to_string()))
        }
        Outcome::Refused(error) => Err(Error::Invalid(error.to_string())),
        _ => Ok(()),
    }
}

/// Makes all changes or none.
pub(crate) async fn store(host: &dyn Host, changes: Vec<RecordChange>) -> Result<()> {
    if changes.is_empty() { Ok(()) } else { commit(host, Extension::AlterRecords(changes)).await }
}

/// Sends a message to one shard of a broker.
pub(crate) async fn ask(host: &dyn Host, to: (BrokerId, u16), message: Message) -> Result<Body> {
    let (version, sender) = (host.image().version(), host.broker().0);
    Ok(host.send(to.0, Envelope { core: to.1, version, sender, message }).await?.0)
}
