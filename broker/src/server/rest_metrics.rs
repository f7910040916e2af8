//! Metrics of the REST proxy. A broker that does not run it has none.

use std::rc::Rc;

use super::metrics_endpoint::{Family, Page};
use crate::shard::{CONTROLLER_SHARD, Shard};

pub(super) async fn add(page: &mut Page, shard: &Rc<Shard>) {
    if shard.config.rest_listener.is_empty() {
        return;
    }
    let job = |shard: &Rc<Shard>| {
        std::future::ready(shard.rest.borrow().upgrade().map(|proxy| proxy.statistics()))
    };
    let Some(statistics) = shard.router.call(shard, CONTROLLER_SHARD, job).await else { return };
    page.add(Family::RestCallers, &[], statistics.callers);
    page.add(Family::RestConsumers, &[], statistics.consumers);
    page.add(Family::RestReaders, &[], statistics.readers);
    page.add(Family::RestBuffered, &[], statistics.buffered_bytes);
    for (status, count) in statistics.responses {
        page.add(Family::RestResponses, &[&status.to_string()], count);
    }
}
