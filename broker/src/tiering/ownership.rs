//! Keeps the cluster's claim to its store in the metadata, and checks it against the store.

use std::rc::Rc;

use ringlane_controller::{ClusterImage, Extension, RecordChange, RecordKind, RecordValue};
use ringlane_remote::owner::Claim;
use ringlane_remote::{Cache, Error, Head};

use super::heads::{submit, value};
use crate::shard::Shard;

/// Returns the way to the store, if tiered storage is on.
pub(crate) fn cache(shard: &Shard) -> Result<&Rc<Cache>, Error> {
    let reason = "tiered storage is off on this broker; set \
                  remote.log.storage.system.enable=true and ringlane.remote.url";
    shard.tiering.cache.as_ref().ok_or_else(|| Error::Config(reason.to_owned()))
}

/// Checks that this cluster owns the store, and claims an unused one.
pub(super) async fn check(shard: &Rc<Shard>) -> Result<(), Error> {
    let store = cache(shard)?.store();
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

/// Makes this cluster the owner of the store.
pub(crate) async fn take_over(shard: &Rc<Shard>) -> Result<(), Error> {
    match check(shard).await {
        Err(Error::NotOwner(_) | Error::Corrupt { .. }) => {}
        checked => return checked,
    }
    let (claim, image) = (claim(shard).await?, shard.image.current());
    let taken = claim.take_over(cache(shard)?.store(), image.cluster_id()).await?;
    replace(shard, Some(&claim), &taken).await?;
    check(shard).await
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
    let put = RecordChange::put(RecordKind::REMOTE_CLAIM, Vec::new(), encode(new));
    match submit(shard, Extension::AlterRecords(vec![put.expecting(old.map(encode))])).await {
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
