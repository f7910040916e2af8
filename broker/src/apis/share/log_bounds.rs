//! Asks the leaders of partitions for their log start and high watermark, to compute the lag.

use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{LeaderEpoch, PartitionIndex};
use ringlane_client::share::calls::{Bounds, LogBounds};
use ringlane_controller::{BrokerId, Topic};
use ringlane_reactor::join_all;
use ringlane_sorted::SortedMap;

use crate::apis::scatter::look_up;
use crate::apis::topics;
use crate::cluster::calls;
use crate::shard::Shard;

/// The lag of a leader that takes longer is reported as unknown.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the bounds of those partitions whose leader responds.
pub(crate) async fn in_cluster(shard: &Rc<Shard>, topic: &Topic, partitions: &[i32]) -> Bounds {
    let mut by_leader = SortedMap::<BrokerId, Vec<i32>>::new();
    for &index in partitions {
        if let Some(leader) = topic.partition(PartitionIndex(index)).and_then(|it| it.leader) {
            by_leader.entry(leader).or_default().push(index);
        }
    }
    let ask = |(broker, partitions)| async move {
        let call = LogBounds { topic: topic.name.to_string(), partitions };
        if broker == shard.broker() {
            return Some(on_broker(shard, &call).await);
        }
        shard.reactor.timeout(RESPONSE_TIMEOUT, calls::call(shard, broker, &call)).await.ok()?.ok()
    };
    let responses = join_all(by_leader.into_iter().map(ask).map(Box::pin).collect()).await;
    responses.into_iter().flatten().flatten().collect()
}

/// Returns the bounds of those partitions that this broker leads.
pub(crate) async fn on_broker(shard: &Rc<Shard>, call: &LogBounds) -> Bounds {
    let image = shard.image.current();
    let located = call.partitions.iter().map(|at| topics::locate(shard, &image, &call.topic, *at));
    let found = look_up(shard, located, |shard, key| {
        let partition = topics::led(shard, key, LeaderEpoch::NONE.0)?;
        Ok((key.1.0, (partition.log_start().0, partition.high_watermark().0)))
    });
    found.await.into_iter().flatten().collect()
}
