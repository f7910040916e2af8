//! Deletes objects that no manifest will ever name.
//!
//! An object can enter the tree only with the manifest whose serial is in its name. If a committed
//! head has reached that serial and lacks the object, all later heads lack it, too. This holds for
//! an outdated head as well, so a deposed leader deletes nothing that its successor needs.

use std::cell::Cell;
use std::rc::Rc;

use bytes::Bytes;
use ringlane_batch::TopicId;
use tracing::debug;

use crate::cache::{Cache, OnMiss};
use crate::error::Error;
use crate::format::{
    Directory, Entry, MANIFESTS, ObjectId, PAGES, SEGMENTS, TOMBSTONE_EXTENSION, TOPIC_TOMBSTONE,
    parse_entry_name, topic_directory,
};
use crate::head::Head;
use crate::store::Store;
use crate::tree::Walk;

/// Deletes the orphans of a partition. Names that Ringlane does not write are left alone.
///
/// Returns the lowest id among the objects of the next serial. They stay, because only a head with
/// that serial tells whether they are orphans.
pub(crate) async fn sweep(
    cache: &Rc<Cache>,
    directory: &Directory,
    head: &Head,
) -> Result<Option<ObjectId>, Error> {
    let entries = match head.manifest {
        Some(id) => cache.manifest(directory, id, OnMiss::Wait).await?.entries.clone(),
        None => Vec::new(),
    };
    let undecided: Cell<Option<ObjectId>> = Cell::new(None);
    let is_decided = |id: ObjectId| {
        if id.serial == head.serial + 1 && undecided.get().is_none_or(|lowest| id < lowest) {
            undecided.set(Some(id));
        }
        id.serial <= head.serial
    };
    let tombstone = mark_if_cleared(cache.store(), directory, head).await?;
    // Manifests go first, so that a restore finds none whose segments are gone.
    let is_replaced = async |name: &str| {
        let id = ObjectId::parse(name).filter(|_| tombstone.as_deref() != Some(name));
        Ok(id.is_some_and(|id| is_decided(id) && Some(id) != head.manifest))
    };
    delete_where(cache.store(), &directory.join(MANIFESTS), is_replaced).await?;
    let is_orphan = async |name: &str| {
        let named = parse_entry_name(name).filter(|(_, id)| is_decided(*id));
        let Some((base, id)) = named else { return Ok(false) };
        let holds_base = |entry: &Entry| (entry.base..entry.end).contains(&base);
        let mut walk = Walk::new(cache, directory, &entries, OnMiss::Wait);
        while let Some(entry) = walk.next_entry(&holds_base).await? {
            if entry.id == id {
                return Ok(false);
            }
        }
        Ok(true)
    };
    delete_where(cache.store(), &directory.join(PAGES), &is_orphan).await?;
    delete_where(cache.store(), &directory.join(SEGMENTS), &is_orphan).await?;
    if let Some(name) = tombstone {
        cache.store().delete(&directory.join(&format!("{MANIFESTS}{name}"))).await?;
    }
    Ok(undecided.get())
}

/// Writes a tombstone if the sweep is about to delete the partition's last manifest, or continues
/// such a sweep. Returns its name. It has that manifest's id, so any later manifest supersedes it.
async fn mark_if_cleared(
    store: &Store,
    directory: &Directory,
    head: &Head,
) -> Result<Option<String>, Error> {
    if head.manifest.is_some() {
        return Ok(None);
    }
    let manifests = directory.join(MANIFESTS);
    let names = store.list_all(&manifests).await?.objects;
    let ids = names.iter().filter_map(|name| ObjectId::parse(name));
    let Some(last) = ids.filter(|id| id.serial <= head.serial).max() else { return Ok(None) };
    let name = format!("{last}{TOMBSTONE_EXTENSION}");
    put_tombstone(store, &format!("{manifests}{name}")).await;
    Ok(Some(name))
}

/// A tombstone tells a deletion from a loss of manifests. A full store rejects it, and must still
/// be able to free space.
async fn put_tombstone(store: &Store, key: &str) {
    if let Err(error) = store.put(key, Bytes::new()).await {
        debug!("cannot write {key}: {error}");
    }
}

/// Deletes all objects of a deleted topic. Its manifests go first, so that it cannot be restored.
pub async fn delete_topic(store: &Store, name: &str, id: TopicId) -> Result<(), Error> {
    let topic = topic_directory(name, id);
    let listing = store.list_all(&topic).await?;
    let (partitions, tombstone) = (listing.directories, format!("{topic}{TOPIC_TOMBSTONE}"));
    if !partitions.is_empty() {
        put_tombstone(store, &tombstone).await;
    }
    for kind in [MANIFESTS, PAGES, SEGMENTS] {
        for partition in &partitions {
            let directory = format!("{topic}{partition}/{kind}");
            delete_where(store, &directory, async |_| Ok(true)).await?;
        }
    }
    store.remove_directory(&topic).await?;
    if !partitions.is_empty() || listing.objects.iter().any(|name| name == TOPIC_TOMBSTONE) {
        store.delete(&tombstone).await?;
    }
    Ok(())
}

async fn delete_where(
    store: &Store,
    directory: &str,
    is_garbage: impl AsyncFn(&str) -> Result<bool, Error>,
) -> Result<(), Error> {
    let mut token = None;
    loop {
        let listing = store.list(directory, token.as_deref()).await?;
        for names in listing.objects.chunks(128) {
            let mut garbage = Vec::new();
            for name in names {
                garbage.extend(is_garbage(name).await?.then(|| format!("{directory}{name}")));
            }
            store.delete_all(&garbage).await?;
            store.reactor().yield_now().await;
        }
        token = listing.next;
        if token.is_none() {
            return Ok(());
        }
    }
}
