//! Metrics of transactions: how many are open, and how far they hold back consumers.

use std::rc::Rc;
use std::sync::Arc;

use super::metrics_endpoint::{Family, Page};
use crate::partition::Partition;
use crate::shard::Shard;

/// Kafka's allowance beyond `transaction.max.timeout.ms` before a transaction counts as late.
const LATE_AFTER_MS: i64 = 5 * 60 * 1000;

/// What one shard reports.
#[derive(Default)]
pub(super) struct TransactionMetrics {
    ids: usize,
    open: usize,
    age_max_ms: i64,
    late_partitions: usize,
    /// Topic, partition and last stable offset lag, for the partitions that the shard leads.
    lags: Vec<(Arc<str>, i32, i64)>,
}

/// Adds the broker's totals, and returns the input of [`add_partitions`].
pub(super) async fn add_totals(page: &mut Page, shard: &Rc<Shard>) -> Vec<TransactionMetrics> {
    let job = |shard: &Rc<Shard>| std::future::ready(collect(shard));
    let all = shard.router.call_all(shard, job).await;
    page.add(Family::OpenTransactions, &[], all.iter().map(|one| one.open).sum::<usize>());
    page.add(Family::TransactionalIds, &[], all.iter().map(|one| one.ids).sum::<usize>());
    let age_max_ms = all.iter().map(|one| one.age_max_ms).max().unwrap_or(0);
    page.add(Family::TransactionAge, &[], age_max_ms as f64 / 1e3);
    let late: usize = all.iter().map(|one| one.late_partitions).sum();
    page.add(Family::LateTransactions, &[], late);
    all
}

/// Adds a row for each partition, and yields after every `rows_at_once`.
pub(super) async fn add_partitions(
    page: &mut Page,
    shard: &Shard,
    all: &[TransactionMetrics],
    rows_at_once: usize,
) {
    for rows in all.iter().flat_map(|one| one.lags.chunks(rows_at_once)) {
        for (topic, index, lag) in rows {
            page.add(Family::StableOffsetLag, &[topic, &index.to_string()], lag);
        }
        shard.reactor.yield_now().await;
    }
}

fn collect(shard: &Shard) -> TransactionMetrics {
    let mut metrics = TransactionMetrics::default();
    let now_ms = shard.reactor.wall_clock_ms();
    for coordinator in shard.transactions.coordinators.all() {
        coordinator.sample(|state| {
            metrics.ids += state.id_count();
            for started_ms in state.open_since_ms() {
                metrics.open += 1;
                metrics.age_max_ms = metrics.age_max_ms.max(now_ms.saturating_sub(started_ms));
            }
        });
    }
    let late_ms = now_ms - i64::from(shard.config.transaction_max_timeout_ms) - LATE_AFTER_MS;
    for partition in shard.partitions.all().iter().filter(|partition| partition.leads()) {
        let lag = partition.high_watermark().0 - partition.last_stable_offset().0;
        metrics.late_partitions += usize::from(lag > 0 && has_idle_transaction(partition, late_ms));
        metrics.lags.push((partition.topic.clone(), partition.key.1.0, lag));
    }
    metrics
}

fn has_idle_transaction(partition: &Partition, since_ms: i64) -> bool {
    partition.log.idlest_transaction().is_some_and(|timestamp| timestamp.0 < since_ms)
}
