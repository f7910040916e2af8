//! Metrics of share groups: their sessions, and what each share partition has left to do.

use std::rc::Rc;
use std::sync::Arc;

use ringlane_coordinator::group::GroupType;
use ringlane_share::partition::Backlog;
use ringlane_share::state::{StateKey, UNRESOLVED};
use ringlane_sorted::SortedSet;

use super::group_metrics::RankedGroup;
use super::metrics_endpoint::{Family, Page};
use crate::shard::Shard;

type Row = (Family, StateKey, i64);

struct Figures {
    sessions: usize,
    /// The group of each loaded queue.
    loaded: Vec<Arc<str>>,
    rows: Vec<Row>,
}

/// Adds the broker's totals. Returns the rows of the groups that are in use, and the others.
pub(super) async fn add_totals(
    page: &mut Page,
    shard: &Rc<Shard>,
    with_members: &[RankedGroup],
) -> (Vec<Row>, Vec<Row>) {
    let all = shard.router.call_all(shard, |shard: &Rc<Shard>| collect(shard.clone())).await;
    page.add(Family::ShareSessions, &[], all.iter().map(|one| one.sessions).sum::<usize>());
    page.add(Family::ShareQueues, &[], all.iter().map(|one| one.loaded.len()).sum::<usize>());
    let groups = with_members.iter().filter(|it| it.summary.group_type == GroupType::Share);
    let mut used = SortedSet::from_iter(groups.map(|it| Arc::from(&*it.summary.group_id)));
    for group in all.iter().flat_map(|one| &one.loaded) {
        used.insert(group.clone());
        shard.reactor.yield_if_due().await;
    }
    let (mut live, mut idle) = (Vec::new(), Vec::new());
    for row in all.into_iter().flat_map(|one| one.rows) {
        let rows = if used.contains(&row.1.group) { &mut live } else { &mut idle };
        rows.push(row);
        shard.reactor.yield_if_due().await;
    }
    (live, idle)
}

/// Adds rows until only `spare_bytes` of the page are left, and returns the rest.
pub(super) async fn add_rows<'a>(
    page: &mut Page,
    shard: &Shard,
    mut rows: &'a [Row],
    spare_bytes: usize,
) -> &'a [Row] {
    let image = shard.image.current();
    while page.room() > spare_bytes
        && let Some((family, StateKey { group, partition }, value)) = rows.split_off_first()
    {
        if let Some(topic) = image.topic_by_id(partition.0) {
            page.add(*family, &[group, &topic.name, &partition.1.to_string()], value);
        }
        shard.reactor.yield_if_due().await;
    }
    rows
}

fn rows_of(key: &StateKey, backlog: Backlog) -> [Row; 5] {
    let values = [
        (Family::ShareLag, backlog.lag),
        (Family::ShareLocked, backlog.locked),
        (Family::ShareWaiting, backlog.waiting),
        (Family::ShareDead, backlog.dead),
        (Family::ShareRangeLimit, backlog.is_at_range_limit.into()),
    ];
    values.map(|(family, value)| (family, key.clone(), value))
}

async fn collect(shard: Rc<Shard>) -> Figures {
    let (mut loaded, mut rows) = (Vec::new(), Vec::new());
    for partition in shard.partitions.all() {
        let (key, before) = (partition.key, rows.len());
        let log = partition.log_start()..partition.high_watermark().offset();
        for queue in shard.share.of_partition(key) {
            if let Some(backlog) = queue.inspect(|machine| machine.backlog_in(log.clone())) {
                loaded.push(queue.key.group.clone());
                rows.extend(rows_of(&queue.key, backlog));
            }
        }
        for (key, unloaded) in shard.share.unloaded.of_partition(key) {
            rows.extend(rows_of(&key, Backlog { lag: unloaded.lag(&log), ..Backlog::default() }));
        }
        if rows.len() > before {
            shard.reactor.yield_if_due().await;
        }
    }
    for coordinator in shard.share.coordinators.all() {
        coordinator.sample(|states| {
            for (key, state) in states.iter().filter(|(_, it)| it.start_offset != UNRESOLVED) {
                rows.push((Family::ShareStartOffset, key.clone(), state.start_offset.0));
            }
        });
        shard.reactor.yield_if_due().await;
    }
    Figures { sessions: shard.share.sessions.borrow().count(), loaded, rows }
}
