//! Metrics of the REST proxy. A broker that does not run it has none.

use std::rc::Rc;

use ringlane_client::webhooks::Deliveries;
use ringlane_sorted::SortedMap;

use super::metrics_endpoint::{Family, Page};
use crate::apis::manage::webhooks::deliveries_of_broker;
use crate::security::endpoints;
use crate::shard::Shard;

pub(super) async fn add(page: &mut Page, shard: &Rc<Shard>) {
    if !shard.config.has_rest_proxy() {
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
    add_endpoints(page, shard).await;
}

/// An endpoint without a request has its rows too, so that an alert can see its first failure.
async fn add_endpoints(page: &mut Page, shard: &Rc<Shard>) {
    let (mut deliveries, image) = (deliveries_of_broker(shard).await, shard.image.current());
    for (name, endpoint) in endpoints::all(&image) {
        let Deliveries { stored, rejected, failed, .. } =
            deliveries.remove(name).unwrap_or_default();
        for (result, count) in [("stored", stored), ("rejected", rejected), ("failed", failed)] {
            page.add(Family::WebhookDeliveries, &[name, result], count);
        }
        let is_missing = image.topic(endpoint.topic()).is_none();
        page.add(Family::WebhookTopicMissing, &[name], u8::from(is_missing));
        shard.reactor.yield_if_due().await;
    }
}
