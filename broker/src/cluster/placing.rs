//! Finds the log directories of an image's new replicas, on the controller's shard.

use std::future::ready;
use std::rc::Rc;

use ringlane_config::cordons;
use ringlane_controller::{BrokerId, ClusterImage, Topic, TopicDelta};
use ringlane_sorted::SortedMap;

use crate::partition::PartitionKey;
use crate::shard::Shard;
use crate::shard::log_dirs::{Conditions, Places};

/// `deltas` lead from `before` to `image`, for the topics that concern this broker.
pub(super) async fn places(
    shard: &Rc<Shard>,
    before: &ClusterImage,
    image: &ClusterImage,
    deltas: &[TopicDelta],
) -> Places {
    if shard.logs.dirs.borrow().is_single() {
        return Places::Only;
    }
    let settings = shard.settings(image);
    let mut conditions = Conditions {
        cordoned: cordons::of(&settings),
        max_percent: settings.balance_disk_max_percent.unsigned_abs().into(),
        ..Conditions::default()
    };
    if deltas.iter().any(|delta| has_new_replica(delta, shard.broker())) {
        Box::pin(measure(shard, image, &mut conditions)).await;
    }
    let mut dirs = shard.logs.dirs.borrow_mut();
    dirs.set_conditions(conditions);
    dirs.assign(shard.broker(), before.version() == 0, image, deltas)
}

fn has_new_replica(delta: &TopicDelta, broker: BrokerId) -> bool {
    delta.partitions.iter().any(|&index| {
        let is_on = |topic: Option<&Topic>| {
            topic.and_then(|topic| topic.partition(index)).is_some_and(|it| it.is_on(broker))
        };
        is_on(delta.new.as_deref()) && !is_on(delta.old.as_deref())
    })
}

async fn measure(shard: &Rc<Shard>, image: &ClusterImage, conditions: &mut Conditions) {
    let incoming = ringlane_balancer::incoming_sizes(image, shard.broker()).into_iter();
    conditions.sizes = incoming.map(|(id, size)| ((id.topic, id.partition), size)).collect();
    let copied = log_sizes(shard, conditions.sizes.keys().copied().collect()).await;
    let dirs = shard.logs.dirs.borrow();
    let spaces = dirs.all().iter().enumerate().map(|(index, dir)| {
        dirs.is_responsive(index).then(|| shard.reactor.disk().space(&dir.path).ok())?
    });
    conditions.spaces = spaces.collect();
    for (key, size) in conditions.sizes.clone() {
        if let Some(index) = dirs.directory_of(key) {
            conditions.reserve(index, size.saturating_sub(copied.get(&key).copied().unwrap_or(0)));
        }
    }
}

async fn log_sizes(shard: &Rc<Shard>, keys: Vec<PartitionKey>) -> SortedMap<PartitionKey, u64> {
    if keys.is_empty() {
        return SortedMap::new();
    }
    let here = move |shard: &Rc<Shard>| {
        let open = keys.iter().filter_map(|key| shard.partitions.find(*key));
        ready(open.map(|partition| (partition.key, partition.size_bytes())).collect::<Vec<_>>())
    };
    shard.router.call_all(shard, here).await.into_iter().flatten().collect()
}
