//! The metrics that say who causes the load, and what the memory is used for.

use std::future::ready;
use std::rc::Rc;

use ringlane_client::load::OTHER;
use ringlane_storage::BufferMemory;

use super::metrics_endpoint::{Family, Page};
use crate::shard::{Shard, load};

/// Other tasks run after so many topics or clients.
const SERIES_AT_ONCE: usize = 64;

pub(super) async fn add_topics(page: &mut Page, shard: &Rc<Shard>) {
    load::update_totals(shard).await;
    let topics = shard.load.totals.borrow().topics();
    let image = shard.image.current();
    for (row, (id, traffic)) in (1usize..).zip(topics) {
        let name = id.map_or(Some(OTHER), |id| Some(image.topic_by_id(id)?.name.as_str()));
        let Some(name) = name else { continue };
        page.add(Family::TopicRequests, &[name], traffic.requests);
        page.add(Family::TopicErrors, &[name], traffic.errors);
        page.add(Family::TopicProducedBytes, &[name], traffic.produced_bytes);
        page.add(Family::TopicProducedRecords, &[name], traffic.produced_records);
        page.add(Family::TopicProducedBatches, &[name], traffic.produced_batches);
        page.add(Family::TopicFetchedBytes, &[name], traffic.fetched_bytes);
        page.add(Family::TopicColdBytes, &[name], traffic.cold_bytes);
        if row.is_multiple_of(SERIES_AT_ONCE) {
            shard.reactor.yield_now().await;
        }
    }
}

/// Adds the totals that [`add_topics`] has updated.
pub(super) async fn add_clients(page: &mut Page, shard: &Shard) {
    let clients = shard.load.totals.borrow().clients();
    for (row, (key, traffic)) in (1usize..).zip(clients) {
        let labels = key.as_ref().map_or([OTHER; 2], |it| [it.principal.as_str(), &it.client_id]);
        page.add(Family::ClientRequests, &labels, traffic.requests);
        page.add(Family::ClientErrors, &labels, traffic.errors);
        page.add(Family::ClientProducedBytes, &labels, traffic.produced_bytes);
        page.add(Family::ClientProducedRecords, &labels, traffic.produced_records);
        page.add(Family::ClientProducedBatches, &labels, traffic.produced_batches);
        page.add(Family::ClientFetchedBytes, &labels, traffic.fetched_bytes);
        page.add(Family::ClientColdBytes, &labels, traffic.cold_bytes);
        page.add(Family::ClientThrottled, &labels, traffic.throttled_ms as f64 / 1000.0);
        if row.is_multiple_of(SERIES_AT_ONCE) {
            shard.reactor.yield_now().await;
        }
    }
}

pub(super) async fn add_memory(page: &mut Page, shard: &Rc<Shard>) {
    let all = shard.router.call_all(shard, |shard: &Rc<Shard>| ready(memory(shard))).await;
    for (index, (name, _)) in memory(shard).into_iter().enumerate() {
        page.add(Family::Memory, &[name], all.iter().map(|uses| uses[index].1).sum::<u64>());
    }
}

fn memory(shard: &Shard) -> [(&'static str, u64); 5] {
    // A process that is only a controller has no logs.
    let directories = shard.config.is_broker().then(|| shard.partitions.directories());
    let buffers = Vec::from_iter(directories.into_iter().flatten().map(|it| it.1.buffer_memory()));
    let sum = |bytes: fn(&BufferMemory) -> u64| buffers.iter().map(bytes).sum();
    [
        ("requests", shard.clients.memory.held_bytes() as u64),
        ("write_buffers", sum(|it| it.write_buffer_bytes)),
        ("direct_writes", sum(|it| it.direct_write_bytes)),
        ("batch_cache", sum(|it| it.batch_cache_bytes)),
        ("remote_cache", shard.tiering.cache.as_ref().map_or(0, |cache| cache.memory_bytes())),
    ]
}
