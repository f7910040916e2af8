//! Keeps the cluster's claim to its store in the metadata, and checks it against the store.

use std::rc::Rc;
use std::time::Duration;

use ringlane_controller::{ClusterImage, Extension, RecordChange, RecordKind, RecordValue};
use ringlane_remote::owner::{self, COPY_KEY, Claim, DETACHED, TAKING_OVER};
use ringlane_remote::{Cache, Error, Head, LocalFuture};

use super::heads::{submit, value};
use super::origin;
use crate::cluster;
use crate::shard::Shard;

/// A snapshot that is older than this cannot be taken for its original, whatever its settings.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(3600);
const RENEWAL_RETRY: Duration = Duration::from_secs(10);

/// The key of the record that says whether a restored copy has taken the store over, or its owner
/// has taken it back.
const RESTORED: &[u8] = b"restored";

/// Returns the way to the store, if tiered storage is on.
pub(crate) fn cache(shard: &Shard) -> Result<&Rc<Cache>, Error> {
    let reason = "tiered storage is off on this broker; set \
                  remote.log.storage.system.enable=true and ringlane.remote.url";
    shard.tiering.cache.as_ref().ok_or_else(|| Error::Config(reason.to_owned()))
}

/// Returns whether this broker is the lowest live one, which does what concerns the whole store.
pub(super) fn acts_for_cluster(shard: &Shard) -> bool {
    let image = shard.image.current();
    image.brokers().map(|broker| broker.id).find(|id| image.is_live(*id)) == Some(shard.broker())
}

/// Checks that this cluster owns the store, and claims an unused one.
pub(super) async fn check(shard: &Rc<Shard>) -> Result<(), Error> {
    match check_image(shard).await {
        // This broker may not have applied a renewal or a takeover yet.
        Err(error @ Error::NotOwner(_))
            if shard.tiering.store_error.borrow().as_ref() != Some(&error) =>
        {
            let caught_up = cluster::catch_up(shard).await;
            caught_up.map_err(|_| Error::NotCommitted("it is unavailable".to_owned()))?;
            check_image(shard).await
        }
        checked => checked,
    }
}

async fn check_image(shard: &Rc<Shard>) -> Result<(), Error> {
    let store = cache(shard)?.store();
    if let Err(error) = origin::check(shard).await {
        if !is_detached(&shard.image.current()) {
            return Err(error);
        }
        return Err(Error::NotOwner(format!(
            "{} belongs to another cluster, from which this one was detached, so it only reads \
             that store; if that cluster is gone, run `ringlane remote restore --take-over`",
            store.location()
        )));
    }
    loop {
        let (claim, image) = (claim(shard).await?, shard.image.current());
        let has_data = || has_data(&shard.image.current());
        let checked = claim.check(store, image.cluster_id(), &has_data).await?;
        if checked == claim {
            return Ok(());
        }
        replace(shard, Some(&claim), &checked).await?;
    }
}

/// What this cluster is to its store.
#[derive(Clone, Copy)]
pub(super) struct Standing {
    pub(super) is_owner: bool,
    /// Manifests that are newer than its metadata are those of its original.
    pub(super) is_copy: bool,
}

pub(super) async fn standing(shard: &Rc<Shard>) -> Result<Standing, Error> {
    match check(shard).await {
        Err(Error::NotOwner(_) | Error::Corrupt { .. }) => {}
        // A recent snapshot that was restored in place passes for its original.
        checked => {
            let is_copy = may_be_restored(&shard.image.current());
            return checked.map(|()| Standing { is_owner: true, is_copy });
        }
    }
    let (claim, marker) = (claim(shard).await?, owner::marker(cache(shard)?.store()).await);
    let is_older = match marker {
        Err(Error::Corrupt { .. }) => false,
        marker => marker?.is_some_and(|it| claim.is_older_than(&it)),
    };
    let is_known_copy = shard.image.current().record(RecordKind::REMOTE_CLAIM, COPY_KEY).is_some();
    let is_copy = is_known_copy || is_older || origin::check(shard).await.is_err();
    Ok(Standing { is_owner: false, is_copy })
}

/// Makes this cluster the owner of the store. It runs `adopt` once the store has accepted a write,
/// and before any broker may change an object.
pub(super) async fn take_over(
    shard: &Rc<Shard>,
    adopt: LocalFuture<'_, Result<(), Error>>,
) -> Result<(), Error> {
    let Standing { is_owner, is_copy } = standing(shard).await?;
    if is_owner {
        assume_restored(shard).await?;
        return adopt.await;
    }
    let (claim, image, store) = (claim(shard).await?, shard.image.current(), cache(shard)?.store());
    let is_known_copy = image.record(RecordKind::REMOTE_CLAIM, COPY_KEY).is_some();
    let mut changes = Vec::new();
    changes.extend((is_copy || has_data(&image)).then(|| put_restored(is_copy)));
    if is_copy && !is_known_copy {
        // A takeover that is repeated after a crash cannot tell that from the new marker.
        let mark = value(TAKING_OVER.to_vec());
        changes.push(RecordChange::put(RecordKind::REMOTE_CLAIM, COPY_KEY.to_vec(), mark));
    }
    if !changes.is_empty() {
        submit(shard, Extension::AlterRecords(changes)).await?;
    }
    let taken = claim.take_over(store, image.cluster_id()).await?;
    adopt.await?;
    let unmark = is_copy.then(|| RecordChange::delete(RecordKind::REMOTE_CLAIM, COPY_KEY.to_vec()));
    replace_with(shard, Some(&claim), &taken, unmark).await?;
    origin::confirm(shard).await?;
    check(shard).await
}

/// Takes this cluster for a restored one, unless a takeover has found out whether it is.
pub(super) async fn assume_restored(shard: &Rc<Shard>) -> Result<(), Error> {
    if shard.image.current().record(RecordKind::REMOTE_CLAIM, RESTORED).is_none() {
        submit(shard, Extension::AlterRecords(vec![put_restored(true)])).await?;
    }
    Ok(())
}

/// Returns whether no takeover has found that this cluster took its own store back.
pub(super) fn may_be_restored(image: &ClusterImage) -> bool {
    image.record(RecordKind::REMOTE_CLAIM, RESTORED).is_none() || has_replaced_original(image)
}

fn put_restored(is_restored: bool) -> RecordChange {
    let flag = value(is_restored.to_string().into_bytes());
    RecordChange::put(RecordKind::REMOTE_CLAIM, RESTORED.to_vec(), flag)
}

/// Returns whether an operator has made this cluster a copy that only reads the store.
pub(super) fn is_detached(image: &ClusterImage) -> bool {
    image.record(RecordKind::REMOTE_CLAIM, COPY_KEY).is_some_and(|it| it.bytes == DETACHED)
}

/// Returns whether the uploads that this cluster's metadata lacks are those of its original. After
/// a mistaken takeover they are another cluster's.
pub(super) fn has_replaced_original(image: &ClusterImage) -> bool {
    image.record(RecordKind::REMOTE_CLAIM, RESTORED).is_some_and(|it| it.bytes == b"true")
}

/// Renews the claim when this broker begins to act for the cluster, and then at intervals.
pub(super) async fn keep_renewing(shard: Rc<Shard>) {
    loop {
        let changed = shard.image.changed();
        if !acts_for_cluster(&shard) {
            changed.await;
            continue;
        }
        // The rounds report a store that fails or has another owner.
        let is_renewed = renew(&shard).await.is_ok();
        shard.reactor.sleep(if is_renewed { RENEWAL_INTERVAL } else { RENEWAL_RETRY }).await;
    }
}

async fn renew(shard: &Rc<Shard>) -> Result<(), Error> {
    check_image(shard).await?;
    let old = claim(shard).await?;
    replace(shard, Some(&old), &old.renewed()).await?;
    claim(shard).await?.publish(cache(shard)?.store()).await
}

async fn claim(shard: &Rc<Shard>) -> Result<Claim, Error> {
    loop {
        if let Some(record) = shard.image.current().record(RecordKind::REMOTE_CLAIM, &[]) {
            let claim = serde_json::from_slice(&record.bytes);
            return claim.map_err(|error| Error::Config(format!("unreadable claim: {error}")));
        }
        replace(shard, None, &Claim::new(&shard.reactor)).await?;
    }
}

/// Succeeds also if another shard was first. The caller reads the claim again.
async fn replace(shard: &Rc<Shard>, old: Option<&Claim>, new: &Claim) -> Result<(), Error> {
    replace_with(shard, old, new, None).await
}

/// Like [`replace`], with another change in the same command.
async fn replace_with(
    shard: &Rc<Shard>,
    old: Option<&Claim>,
    new: &Claim,
    also: Option<RecordChange>,
) -> Result<(), Error> {
    let put = RecordChange::put(RecordKind::REMOTE_CLAIM, Vec::new(), encode(new));
    let changes = [put.expecting(old.map(encode))].into_iter().chain(also);
    match submit(shard, Extension::AlterRecords(changes.collect())).await {
        Ok(_) | Err(Error::Fenced) => Ok(()),
        Err(error) => Err(error),
    }
}

fn encode(claim: &Claim) -> RecordValue {
    value(serde_json::to_vec(claim).expect("a claim has no maps"))
}

fn has_data(image: &ClusterImage) -> bool {
    let mut heads = image.records(RecordKind::REMOTE_HEADS);
    heads.any(|(_, record)| Head::decode(&record.bytes).is_none_or(|head| head.manifest.is_some()))
}
