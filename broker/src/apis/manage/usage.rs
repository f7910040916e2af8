//! Reports when this broker's logs were last written and read, and how they grow.

use std::future::ready;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use ringlane_acl::{Operation, Resource};
use ringlane_admin::forecast::{self, Trend};
use ringlane_batch::TopicId;
use ringlane_client::usage::{
    Activity, BrokerGrowth, DescribeActivity, DescribeGrowth, DirectoryGrowth, Growth,
};
use ringlane_reactor::Instant;
use ringlane_sorted::SortedMap;

use super::preconditions::{Failure, distinct_prefixes};
use crate::apis::Request;
use crate::partition::Partition;
use crate::shard::{CONTROLLER_SHARD, Shard};

pub(super) async fn activity(
    request: &Request,
    call: DescribeActivity,
) -> Result<Vec<(String, Activity)>, Failure> {
    let (shard, image) = (&request.shard, request.shard.image.current());
    let named = call.topics.iter().flatten().filter_map(|name| image.topic(name));
    let mut wanted = SortedMap::new();
    for topic in named.chain(image.topics().take_while(|_| call.topics.is_none())) {
        if request.is_allowed(Operation::Describe, Resource::topic(&topic.name)) {
            wanted.insert(topic.id, (&topic.name, None::<Activity>));
        }
        shard.reactor.yield_if_due().await;
    }
    let ids = Arc::<[TopicId]>::from_iter(wanted.keys().copied());
    let of_shard = move |shard: &Rc<Shard>| activity_on(shard.clone(), ids.clone());
    for (id, activity) in shard.router.call_all(shard, of_shard).await.into_iter().flatten() {
        match &mut wanted.get_mut(&id).expect("it was asked for").1 {
            Some(sum) => sum.add(&activity),
            none => *none = Some(activity),
        }
        shard.reactor.yield_if_due().await;
    }
    Ok(wanted.into_values().filter_map(|(name, sum)| Some((name.clone(), sum?))).collect())
}

async fn activity_on(shard: Rc<Shard>, ids: Arc<[TopicId]>) -> Vec<(TopicId, Activity)> {
    let (reactor, mut all) = (&shard.reactor, Vec::new());
    for id in ids.iter() {
        for partition in shard.partitions.of_topic(*id) {
            let last = match partition.leads() {
                true => partition.last_append_ms().await.ok(),
                false => None,
            };
            let ago = |at: Instant| reactor.now().saturating_since(at).as_millis() as i64;
            let activity = Activity {
                leaders: usize::from(last.is_some()),
                bytes: last.map_or(0, |_| partition.size_bytes()),
                written_ms: last.flatten().map(|ms| (reactor.wall_clock_ms() - ms).max(0)),
                read_ms: partition.usage.read_at.get().map(ago),
                watched_ms: ago(partition.usage.since),
            };
            all.push((*id, activity));
            reactor.yield_if_due().await;
        }
        reactor.yield_if_due().await;
    }
    all
}

struct LogTrend {
    topic: Arc<str>,
    directory: Option<PathBuf>,
    trend: Trend,
    measured_ms: i64,
}

pub(super) async fn growth(
    request: &Request,
    call: DescribeGrowth,
) -> Result<BrokerGrowth, Failure> {
    distinct_prefixes(&call.prefixes)?;
    let shard = &request.shard;
    let logs = shard.router.call_all(shard, |shard: &Rc<Shard>| trends_on(shard.clone())).await;
    let directories = |shard: &Rc<Shard>| ready(free_space(shard));
    let directories = shard.router.call(shard, CONTROLLER_SHARD, directories).await;
    let sum = move || summarize(logs.into_iter().flatten().collect(), &call.prefixes, directories);
    Ok(shard.reactor.offload(true, sum).await)
}

async fn trends_on(shard: Rc<Shard>) -> Vec<LogTrend> {
    let trend = |partition: &Partition| {
        let ((trend, measured_ms), topic) = (partition.trend(), partition.topic.clone());
        LogTrend { topic, directory: partition.log_dir(), trend, measured_ms }
    };
    let mut all = Vec::new();
    for partition in shard.partitions.all() {
        all.push(trend(&partition));
        shard.reactor.yield_if_due().await;
    }
    all
}

fn free_space(shard: &Shard) -> Vec<(PathBuf, u64)> {
    let directories = shard.logs.dirs.borrow();
    let online = directories.all().iter().enumerate().filter(|(at, _)| directories.is_online(*at));
    let space =
        |path: &PathBuf| Some((path.clone(), shard.reactor.disk().space(path).ok()?.free_bytes));
    online.filter_map(|(_, directory)| space(&directory.path)).collect()
}

fn summarize(
    mut logs: Vec<LogTrend>,
    prefixes: &[String],
    directories: Vec<(PathBuf, u64)>,
) -> BrokerGrowth {
    logs.sort_by(|one, other| one.topic.cmp(&other.topic));
    let of_prefix = |prefix: &String| {
        let (later, mut sum) =
            (&logs[logs.partition_point(|it| *it.topic < **prefix)..], Growth::default());
        later
            .iter()
            .take_while(|it| it.topic.starts_with(prefix))
            .for_each(|it| it.trend.add_to(&mut sum));
        sum
    };
    let of_directory = |(path, free_bytes): (PathBuf, u64)| {
        let own = logs.iter().filter(|it| it.directory.as_ref() == Some(&path));
        let (trends, mut growth) = (Vec::from_iter(own.map(|it| it.trend)), Growth::default());
        trends.iter().for_each(|it| it.add_to(&mut growth));
        let full_in_ms = forecast::full_in_ms(trends, free_bytes);
        DirectoryGrowth { path: path.display().to_string(), growth, free_bytes, full_in_ms }
    };
    BrokerGrowth {
        prefixes: prefixes.iter().map(of_prefix).collect(),
        directories: directories.into_iter().map(of_directory).collect(),
        measured_ms: logs.iter().map(|it| it.measured_ms).max().unwrap_or(0),
    }
}
