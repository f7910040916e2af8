//! Tells a cluster from a restored copy of it, which has the same claim to the store.
//!
//! Each node records where it runs. One that starts anywhere else is not known to be original, and
//! changes nothing in the store until an original node of its cluster vouches for it. A cluster of
//! copies has no such node, so only an operator's takeover ends that.

use std::collections::BTreeSet;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use ringlane_controller::{
    BrokerId, ClusterImage, DIRECTORY_NAME, Extension, Outcome, RecordChange, RecordKind,
    RecordValue,
};
use ringlane_remote::Error;
use serde::{Deserialize, Serialize};

use super::heads::{submit, value};
use crate::cluster::NO_CHANGE;
use crate::shard::Shard;

const KIND: RecordKind = RecordKind::NODE_ORIGINS;
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";
const RETRY: Duration = Duration::from_millis(100);

/// Where a node runs.
#[derive(Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
struct Place {
    /// Identifies the directory of the controller's data. A copy of the files has another value,
    /// and a snapshot of their volume the same.
    directory: String,
    /// Identifies the mounted file system, until the host restarts.
    mount: Option<String>,
    /// The addresses that it advertises to clients.
    addresses: BTreeSet<String>,
}

impl Place {
    /// Returns whether a node at this place is the one that ran at `before`.
    fn continues(&self, before: &Self) -> bool {
        let is_same_mount = self.mount.is_some() && self.mount == before.mount;
        self.directory == before.directory
            && (is_same_mount || self.addresses.is_superset(&before.addresses))
    }
}

/// The value of a node's record.
#[derive(Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
struct Origin {
    place: Place,
    is_original: bool,
}

impl Origin {
    fn of(image: &ClusterImage, node: BrokerId) -> Option<Self> {
        Self::decode(image.record(KIND, &node.0.to_be_bytes())?)
    }

    fn decode(record: &RecordValue) -> Option<Self> {
        serde_json::from_slice(&record.bytes).ok()
    }

    /// Returns the change of the record at `key` to this value, unless another change comes first.
    fn put(&self, image: &ClusterImage, key: &[u8]) -> RecordChange {
        let new = value(serde_json::to_vec(self).expect("an origin has no maps"));
        RecordChange::put(KIND, key.to_vec(), new).expecting(image.record(KIND, key).cloned())
    }
}

fn has_claim(image: &ClusterImage) -> bool {
    image.record(RecordKind::REMOTE_CLAIM, &[]).is_some()
}

/// Returns whether `node`, which has started at `place`, is known to be no copy.
fn is_original(image: &ClusterImage, node: BrokerId, place: &Place) -> bool {
    if let Some(before) = Origin::of(image, node) {
        return before.is_original && place.continues(&before.place);
    }
    if !has_claim(image) {
        return true;
    }
    // Releases up to 0.7.0 record no place. A broker of those that is live runs in this cluster,
    // because this node has waited until the inherited ones were fenced (`may_be_copy`).
    let registered = image.broker(node).map(|broker| &broker.endpoints);
    let mut others = image.brokers().filter(|it| it.id != node && !it.fenced);
    registered.is_some_and(|all| all.iter().all(|at| place.addresses.contains(&at.to_string())))
        || others.any(|other| Origin::of(image, other.id).is_none())
}

/// Returns whether this node must not trust the registrations of other brokers yet, because it runs
/// at new addresses, or has a claim to a store and no recorded place.
pub(crate) fn may_be_copy(shard: &Shard) -> bool {
    let (image, addresses) = (shard.controller().image(), shard.tiering.addresses.borrow());
    let mut registered = image.broker(shard.broker()).into_iter().flat_map(|own| &own.endpoints);
    registered.any(|at| !addresses.contains(&at.to_string()))
        || has_claim(&image) && Origin::of(&image, shard.broker()).is_none()
}

async fn own_place(shard: &Shard) -> Place {
    let (disk, path) =
        (shard.reactor.disk(), shard.config.metadata_directory().join(DIRECTORY_NAME));
    let file = disk.file_id(&path).await.ok();
    // A file system reuses the inode of a directory that was removed for a restore.
    let directory = match disk.created_ns(&path).await {
        Ok(Some(ns)) => format!("created {ns}"),
        _ => format!("inode {}", file.map_or(0, |file| file.inode)),
    };
    let boot = disk.read(Path::new(BOOT_ID), 4096).await.ok();
    let mount = boot
        .zip(file)
        .map(|(boot, file)| format!("{} {}", String::from_utf8_lossy(&boot).trim(), file.volume));
    Place { directory, mount, addresses: shard.tiering.addresses.borrow().clone() }
}

/// Returns whether the controller has applied the changes.
async fn commit(shard: &Shard, changes: Vec<RecordChange>) -> bool {
    let outcome = shard.controller().submit_extension(Extension::AlterRecords(changes)).await;
    let is_done = outcome.is_ok_and(|outcome| !matches!(outcome, Outcome::Refused(_)));
    if !is_done {
        shard.reactor.sleep(RETRY).await;
    }
    is_done
}

/// Records where this node runs, once, if the cluster uses tiered storage. A broker calls this
/// before it registers. Runs on the controller's shard.
pub(crate) async fn record(shard: &Shard) {
    let (controller, node) = (shard.controller(), shard.broker());
    let is_due = |image: &ClusterImage| shard.tiering.cache.is_some() || has_claim(image);
    if !is_due(&controller.image()) || shard.tiering.has_recorded_origin.get() {
        return;
    }
    let place = own_place(shard).await;
    // A node that has just joined may not have applied all metadata.
    while controller.submit(NO_CHANGE).await.is_err() {
        shard.reactor.sleep(RETRY).await;
    }
    loop {
        let image = controller.image();
        let own = Origin { is_original: is_original(&image, node, &place), place: place.clone() };
        let is_recorded = Origin::of(&image, node).as_ref() == Some(&own);
        if is_recorded || commit(shard, vec![own.put(&image, &node.0.to_be_bytes())]).await {
            return shard.tiering.has_recorded_origin.set(true);
        }
    }
}

/// Vouches for the nodes that join this one's cluster. Runs on the controller's shard.
pub(crate) async fn vouch(shard: Rc<Shard>) {
    let controller = shard.controller();
    let mut seen = ClusterImage::default().record_table(KIND);
    loop {
        let changed = controller.changed();
        record(&shard).await;
        let image = controller.image();
        let (table, may_vouch) =
            (image.record_table(KIND), shard.tiering.has_recorded_origin.get());
        if may_vouch && !table.is_same(&seen) {
            let is_original = Origin::of(&image, shard.broker()).is_some_and(|it| it.is_original);
            let changes = if is_original { confirmations(&image) } else { Vec::new() };
            if !changes.is_empty() && !commit(&shard, changes).await {
                continue;
            }
            seen = table;
        }
        drop(image);
        changed.await;
    }
}

/// Returns the changes after which every node counts as original.
fn confirmations(image: &ClusterImage) -> Vec<RecordChange> {
    let confirm = |(key, record)| {
        let origin = Origin::decode(record).filter(|origin| !origin.is_original)?;
        Some(Origin { is_original: true, ..origin }.put(image, key))
    };
    image.records(KIND).filter_map(confirm).collect()
}

/// Fails unless this node is known to be no copy.
pub(super) async fn check(shard: &Shard) -> Result<(), Error> {
    loop {
        let changed = shard.image.changed();
        match Origin::of(&shard.image.current(), shard.broker()) {
            Some(origin) if origin.is_original => return Ok(()),
            Some(_) => break,
            None => changed.await,
        }
    }
    Err(Error::NotOwner(format!(
        "this cluster may be a restored copy, because its nodes run on copied files or at new \
         addresses, so it only reads {}; if the original cluster is gone, run `ringlane remote \
         restore --take-over`",
        shard.config.remote_url
    )))
}

/// Makes this cluster the original, on an operator's word.
pub(super) async fn confirm(shard: &Rc<Shard>) -> Result<(), Error> {
    loop {
        let changes = confirmations(&shard.image.current());
        if changes.is_empty() {
            return Ok(());
        }
        match submit(shard, Extension::AlterRecords(changes)).await {
            Err(Error::Fenced) => {}
            result => return result.map(drop),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(directory: &str, mount: Option<&str>, addresses: &[&str]) -> Place {
        let addresses = addresses.iter().map(|address| (*address).to_owned()).collect();
        Place { directory: directory.to_owned(), mount: mount.map(str::to_owned), addresses }
    }

    #[test]
    fn a_node_stays_itself_on_its_files_at_its_addresses_or_on_its_mount() {
        let before = place("files", Some("boot"), &["a:1"]);
        let continues = |now: Place| now.continues(&before);
        assert!(continues(place("files", Some("next boot"), &["a:1", "a:2"])));
        assert!(continues(place("files", Some("boot"), &["b:1"])), "a new container");
        assert!(!continues(place("copy", Some("boot"), &["a:1"])), "a restore in place");
        assert!(!continues(place("files", Some("other host"), &["b:1"])), "a snapshot");
        assert!(!place("files", None, &["b:1"]).continues(&place("files", None, &["a:1"])));
    }
}
