//! Metrics of the REST proxy. A broker that does not run it has none.

use std::rc::Rc;

use ringlane_sorted::SortedMap;

use super::metrics_endpoint::{Family, Page};
use crate::shard::Shard;

pub(super) async fn add(page: &mut Page, shard: &Rc<Shard>) {
    if shard.config.rest_listener.is_empty() {
        return;
    }
    let job =
        |shard: &Rc<Shard>| std::future::ready(shard.rest.proxy().map(|proxy| proxy.statistics()));
    let all = Vec::from_iter(shard.router.call_all(shard, job).await.into_iter().flatten());
    let Some(first) = all.first() else { return };
    page.add(Family::RestCallers, &[], all.iter().map(|own| own.callers).sum::<usize>());
    page.add(Family::RestConsumers, &[], all.iter().map(|own| own.consumers).sum::<usize>());
    page.add(Family::RestReaders, &[], first.readers);
    page.add(Family::RestBuffered, &[], first.buffered_bytes);
    let mut responses = SortedMap::<u16, u64>::new();
    for (index, statistics) in all.iter().enumerate() {
        let count: u64 = statistics.responses.values().sum();
        page.add(Family::RestShardResponses, &[&index.to_string()], count);
        for (status, count) in &statistics.responses {
            *responses.entry(*status).or_default() += count;
        }
    }
    for (status, count) in responses {
        page.add(Family::RestResponses, &[&status.to_string()], count);
    }
}
