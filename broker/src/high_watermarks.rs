//! High watermarks that survive: a leader that is alone after a restart of the whole cluster cannot ask
//! its followers what was committed. Kafka's file for it (`replication-offset-checkpoint`) is written
//! every few seconds and at a clean stop. What it misses, followers tell.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{Offset, PartitionIndex};
use ringlane_storage::{read_high_watermarks, write_high_watermarks};
use tracing::warn;

use crate::shard::{Marks, Shard};

/// `replica.high.watermark.checkpoint.interval.ms`.
const INTERVAL: Duration = Duration::from_secs(5);

/// Reads what `directories` keep, and tells every shard. On the controller's shard.
pub(crate) async fn restore(shard: &Rc<Shard>, directories: &[PathBuf]) {
    let mut marks = Marks::new();
    for directory in directories {
        marks.extend(read_high_watermarks(&shard.reactor.disk(), directory).await);
    }
    let tell = move |shard: &Rc<Shard>| {
        shard.shown.restore(&marks);
        std::future::ready(())
    };
    shard.router.call_all(shard, tell).await;
}

/// Writes them every few seconds, on the controller's shard as long as it lives.
pub(crate) async fn keep(shard: Rc<Shard>) {
    let mut written = BTreeMap::new();
    loop {
        shard.reactor.sleep(INTERVAL).await;
        written = write(&shard, written).await;
    }
}

/// Writes the files of the directories whose marks differ from those `written` before. Returns the
/// marks of all.
pub(crate) async fn write(
    shard: &Rc<Shard>,
    written: BTreeMap<PathBuf, Marks>,
) -> BTreeMap<PathBuf, Marks> {
    let marks = |shard: &Rc<Shard>| std::future::ready(of_shard(shard));
    let mut all: BTreeMap<PathBuf, Marks> = BTreeMap::new();
    for (directory, name, end) in shard.router.call_all(shard, marks).await.into_iter().flatten() {
        all.entry(directory).or_default().insert(name, end);
    }
    for (directory, marks) in &mut all {
        if written.get(directory) == Some(&*marks) {
            continue;
        }
        if let Err(error) = write_high_watermarks(&shard.reactor.disk(), directory, marks).await {
            warn!("the high watermarks in {} cannot be written: {error}", directory.display());
            // So that the next call tries again.
            marks.clear();
        }
    }
    all
}

/// Returns the marks of the shard's partitions that have replicas elsewhere, with their directories.
fn of_shard(shard: &Shard) -> Vec<(PathBuf, (String, PartitionIndex), Offset)> {
    let partitions = shard.partitions.all();
    let shared = partitions.iter().filter(|partition| !partition.leads() || partition.has_others());
    let mark = |partition: &Rc<crate::partition::Partition>| {
        let directory = partition.log.directory().parent()?.to_path_buf();
        let name = (partition.topic.to_string(), partition.key.1);
        Some((directory, name, partition.high_watermark().offset()))
    };
    shared.filter_map(mark).collect()
}
