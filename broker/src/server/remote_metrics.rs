//! Metrics of tiered storage. A broker that does not use it has none.

use std::rc::Rc;

use super::metrics_endpoint::{Family, Page};
use crate::shard::Shard;
use crate::tiering::status;

pub(super) async fn add(page: &mut Page, shard: &Rc<Shard>) {
    let status = status::of_broker(shard).await;
    if shard.tiering.cache.is_none() && status.topics.is_empty() {
        return;
    }
    let is_up = status.brokers.iter().all(|broker| broker.error.is_none());
    page.add(Family::RemoteStoreUp, &[], u8::from(is_up));
    let job = |shard: &Rc<Shard>| std::future::ready(of_shard(shard));
    let all = shard.router.call_all(shard, job).await;
    for (index, (family, _)) in of_shard(shard).into_iter().enumerate() {
        page.add(family, &[], all.iter().map(|one| one[index].1).sum::<u64>());
    }
    for (name, topic) in &status.topics {
        page.add(Family::RemoteBytes, &[name], topic.remote_bytes);
        page.add(Family::RemoteSegments, &[name], topic.remote_segments);
        page.add(Family::RemotePendingBytes, &[name], topic.pending_bytes);
        page.add(Family::RemoteFailingPartitions, &[name], topic.failing_partitions);
    }
}

fn of_shard(shard: &Shard) -> [(Family, u64); 7] {
    let cache = shard.tiering.cache.as_ref();
    let store = cache.map(|cache| cache.store().metrics()).unwrap_or_default();
    [
        (Family::RemoteRequests, store.requests),
        (Family::RemoteErrors, store.errors),
        (Family::RemoteFailedReads, cache.map_or(0, |cache| cache.failed_reads())),
        (Family::RemoteUploadedBytes, store.uploaded_bytes),
        (Family::RemoteDownloadedBytes, store.downloaded_bytes),
        (Family::RemoteCacheDiskBytes, cache.map_or(0, |cache| cache.disk_bytes())),
        (Family::RemoteCacheMemoryBytes, cache.map_or(0, |cache| cache.memory_bytes())),
    ]
}
