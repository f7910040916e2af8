//! Metrics of mirrors. Only the broker that supervises them has any.

use super::metrics_endpoint::{Family, Page};
use crate::shard::Shard;

pub(super) fn add(page: &mut Page, shard: &Shard) {
    let Ok(service) = shard.mirrors.service() else { return };
    for (mirror, is_source_up) in service.latest() {
        let name = mirror.name.as_str();
        let partitions = mirror.topics.iter().flat_map(|topic| &topic.partitions);
        let failing = mirror.topics.iter().filter(|topic| topic.error.is_some());
        page.add(Family::MirrorSourceUp, &[name], u8::from(is_source_up));
        page.add(Family::MirrorStopped, &[name], partitions.filter(|it| it.is_stopped).count());
        page.add(Family::MirrorErrors, &[name], mirror.errors.len() + failing.count());
        for topic in mirror.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
            let lags = topic.partitions.iter();
            let lags =
                lags.filter_map(|it| it.lag.or_else(|| Some((it.source_end? - it.end?).max(0))));
            page.add(Family::MirrorLag, &[name, &topic.name], lags.sum::<i64>());
        }
    }
}
