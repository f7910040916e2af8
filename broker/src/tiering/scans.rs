//! Reads a topic's manifests for a restore. That can take longer than any request may, so it runs
//! in a task that the client polls. A scan changes no topic, and ends when nobody polls it.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::remote::Restore;
use ringlane_controller::validate_topic_name;
use ringlane_reactor::Queue;
use ringlane_remote::catalog::{self, Progress, StoredTopic};
use ringlane_remote::{Cache, CacheConfig, Error};

use super::ownership;
use crate::shard::Shard;
use crate::shard::tiering::Scan;

/// A poll waits this long for the result. The requests after it on its connection wait, too.
const POLL_WAIT: Duration = Duration::from_millis(200);
const ABANDONED: Duration = Duration::from_secs(30);
/// Bounds the connections to the store. A further scan replaces the least recently polled one.
const SCANS_MAX: usize = 16;

/// The state of a scan.
pub(crate) enum Polled {
    Running(Progress),
    Done(Result<Option<Box<StoredTopic>>, Error>),
}

/// Returns what the store has of the topic.
pub(super) async fn scan(
    shard: &Rc<Shard>,
    call: &Restore,
    progress: &Rc<Cell<Progress>>,
) -> Result<Option<Box<StoredTopic>>, Error> {
    validate_topic_name(&call.topic).map_err(Error::Config)?;
    if !call.dry_run {
        ownership::check(shard).await?;
    }
    // In the shard's cache, downloads that hang would hold back other topics and consumers.
    let cache = Cache::new(ownership::cache(shard)?.store(), CacheConfig::default());
    Ok(catalog::topic_with_progress(&cache, &call.topic, progress).await?.map(Box::new))
}

/// Starts or continues the scan for `call` in one `attempt` of a client.
pub(crate) async fn poll(shard: &Rc<Shard>, call: &Restore, attempt: u64) -> Polled {
    let (key, scans) = ((attempt, call.topic.clone(), call.dry_run), &shard.tiering.scans);
    // While it is out of the map, this poll keeps it alive.
    let running = scans.borrow_mut().remove(&key);
    let mut scan = running.unwrap_or_else(|| start(shard, call.clone()));
    if let Ok(result) = shard.reactor.timeout(POLL_WAIT, &mut scan.task).await {
        return Polled::Done(result);
    }
    let progress = scan.progress.get();
    scan.polled = shard.reactor.now();
    let oldest = scans.borrow().iter().min_by_key(|(_, it)| it.polled).map(|(key, _)| key.clone());
    if let Some(oldest) = oldest.filter(|_| scans.borrow().len() >= SCANS_MAX) {
        scans.borrow_mut().remove(&oldest);
    }
    scans.borrow_mut().insert(key, scan);
    Polled::Running(progress)
}

/// Cancels the scans whose client has given up.
pub(super) fn expire(shard: &Shard) {
    let now = shard.reactor.now();
    shard.tiering.scans.borrow_mut().retain(|_, scan| now - scan.polled < ABANDONED);
}

fn start(shard: &Rc<Shard>, call: Restore) -> Scan {
    let (own, progress) = (shard.clone(), Rc::<Cell<Progress>>::default());
    let reported = progress.clone();
    let work = async move { scan(&own, &call, &reported).await };
    Scan {
        task: shard.reactor.spawn(Queue::Replication, work),
        progress,
        polled: shard.reactor.now(),
    }
}
