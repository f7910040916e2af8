//! Metrics of the schema registry. A broker that has never used it has none.

use std::rc::Rc;

use super::metrics_endpoint::{Family, Page};
use crate::shard::{CONTROLLER_SHARD, Shard};

pub(super) async fn add(page: &mut Page, shard: &Rc<Shard>) {
    let job = |shard: &Rc<Shard>| {
        let (store, responses) =
            (shard.registry.store.borrow().upgrade(), &shard.registry.responses);
        std::future::ready(store.map(|store| (store.statistics(), responses.borrow().clone())))
    };
    let Some((store, responses)) = shard.router.call(shard, CONTROLLER_SHARD, job).await else {
        return;
    };
    page.add(Family::RegistryAvailable, &[], u8::from(store.is_current));
    page.add(Family::RegistrySubjects, &[], store.subjects);
    page.add(Family::RegistrySchemas, &[], store.schemas);
    page.add(Family::RegistrySkipped, &[], store.skipped_records);
    page.add(Family::RegistryWrites, &[], store.writes);
    for (status, count) in responses {
        page.add(Family::RegistryResponses, &[&status.to_string()], count);
    }
}
