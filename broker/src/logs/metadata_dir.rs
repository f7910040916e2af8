//! Finds the controller's data. A start does not create it anew if there are signs of older data.
//! Without that data the cluster has no topics, and every log would be set aside as a stray. Causes
//! are a new order of `log.dirs`, a missing mount or removed files. Nothing is written before this
//! check. A node whose controller's data disappears later exits.

use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use ringlane_config::BrokerConfig;
use ringlane_controller::{ClusterImage, Controller, DIRECTORY_NAME, Options};
use ringlane_reactor::{Disk, Reactor};
use ringlane_storage::{CONTROLLER_DATA_MARKER, LogDirectory};
use tracing::warn;

use crate::shard::Shard;
use crate::start_error::{StartError, failed};

/// How often a starting broker checks whether its controller is open.
const CONTROLLER_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often a running node checks that the controller's data is still there.
const PRESENCE_INTERVAL: Duration = Duration::from_secs(5);

/// Refuses to begin the controller's data in `metadata` beside the log directories `paths` of a
/// broker that has run before.
///
/// # Errors
/// One sentence: what is there, and what to do.
pub(crate) async fn refuse_a_new_place(
    shard: &Shard,
    paths: &[PathBuf],
    metadata: &Path,
) -> Result<(), StartError> {
    check_place(&shard.reactor, paths, metadata, command_to_write_it(shard, metadata)).await
}

/// Like [`refuse_a_new_place`]. `remedy` is awaited only if `meta.properties` is missing.
pub(crate) async fn check_place(
    reactor: &Reactor,
    paths: &[PathBuf],
    metadata: &Path,
    remedy: impl Future<Output = Option<String>>,
) -> Result<(), StartError> {
    let disk = reactor.disk();
    let place = metadata.display();
    let is_new = is_missing(&disk, &metadata.join("meta.properties")).await;
    if !is_empty(&disk, &metadata.join(DIRECTORY_NAME)).await {
        return match is_new {
            true => Err(failed(format!(
                "{place} has {DIRECTORY_NAME}, but no meta.properties, which identifies its \
                 cluster and node: restore that file from a backup{}",
                remedy.await.unwrap_or_default()
            ))),
            false => Ok(()),
        };
    }
    for path in paths.iter().filter(|path| *path != metadata) {
        // One that cannot be read goes offline, which is told later.
        let there = disk.list(&path.join(DIRECTORY_NAME)).await;
        if there.is_ok_and(|entries| !entries.is_empty()) {
            let path = path.display();
            return Err(failed(format!(
                "the controller's data is in {path}, and not in {place}: put {path} first in log.dirs, or set metadata.log.dir to it"
            )));
        }
        if let Some(meta) = LogDirectory::identity(reactor, path).await
            && is_new
        {
            return Err(failed(format!(
                "{place} is new, but {} belongs to the cluster {}: set metadata.log.dir to the \
                 directory that has {DIRECTORY_NAME}, or put that directory first in log.dirs (is \
                 its disk mounted?)",
                path.display(),
                meta.cluster_id
            )));
        }
    }
    for path in paths {
        if let Some(log) = first_log(&disk, path).await {
            return Err(failed(format!(
                "{place} has no {DIRECTORY_NAME}, the controller's data, which defines the \
                 cluster's topics, but the partition log {} exists: restore that data from a \
                 backup, set metadata.log.dir to where it is, or move all logs away to start a new \
                 cluster",
                log.display()
            )));
        }
    }
    Ok(())
}

/// Tells the controller which cluster the data directories belong to, and whether they hold logs.
/// `known` is the cluster id of the metadata directory. Returns one of the logs.
///
/// # Errors
/// When the controller's files are of another cluster.
pub(crate) async fn declare_cluster(
    shard: &Shard,
    controller: &Controller,
    known: Option<&str>,
) -> Result<Option<PathBuf>, StartError> {
    let mut named = known.map(|id| (id.to_owned(), shard.config.metadata_directory()));
    let mut log = None;
    for path in shard.config.log_directories() {
        if log.is_none() {
            log = first_log(&shard.reactor.disk(), &path).await;
        }
        if named.is_none() {
            let meta = LogDirectory::identity(&shard.reactor, &path).await;
            named = meta.map(|meta| (meta.cluster_id, path));
        }
    }
    if let Some((id, path)) = &named {
        refuse_mixed_clusters(controller, id, path)?;
    }
    let expected = expected_cluster(&shard.config, named.as_ref().map(|(id, _)| id.as_str()))?;
    controller.expect_cluster(expected.map(String::from), log.is_some());
    Ok(log)
}

/// Returns the `stored` cluster id or else the configured one. Fails if the two differ.
pub(crate) fn expected_cluster<'a>(
    config: &'a BrokerConfig,
    stored: Option<&'a str>,
) -> Result<Option<&'a str>, StartError> {
    let configured = Some(config.cluster_id.as_str()).filter(|id| !id.is_empty());
    match (stored, configured) {
        (Some(stored), Some(configured)) if stored != configured => Err(failed(format!(
            "this node's data belongs to the cluster {stored}, but ringlane.cluster.id \
             (CLUSTER_ID) is {configured}: correct or remove that setting, or check log.dirs"
        ))),
        _ => Ok(stored.or(configured)),
    }
}

/// Refuses controller files that are not of the cluster `id`, which the directory `path` names.
pub(crate) fn refuse_mixed_clusters(
    controller: &Controller,
    id: &str,
    path: &Path,
) -> Result<(), StartError> {
    let image = controller.image();
    let named = image.cluster_id();
    if named.is_empty() || named == id {
        return Ok(());
    }
    Err(failed(format!(
        "the data directory {} belongs to the cluster {id}, but the controller's files belong to \
         {named}: one of them was copied from elsewhere; put back the one that belongs here",
        path.display()
    )))
}

/// Refuses a cluster that knows neither this broker nor any topic, although the broker has `log`.
/// Controllers that hold no logs themselves cannot tell that they have lost their data.
pub(crate) fn refuse_an_empty_cluster(
    shard: &Shard,
    image: &ClusterImage,
    log: Option<PathBuf>,
) -> Result<(), StartError> {
    let is_unknown = image.broker(shard.broker()).is_none() && image.topics().len() == 0;
    let Some(log) = log.filter(|_| is_unknown && shard.config.is_broker()) else { return Ok(()) };
    Err(failed(format!(
        "the partition log {} exists, but the controllers know neither this broker nor any topic: \
         restore their {DIRECTORY_NAME} from a backup, or move all logs away to join as an empty \
         broker",
        log.display()
    )))
}

/// Marks the directory that has the controller's data, and no other, for `ringlane log verify`.
pub(crate) async fn mark(shard: &Shard) {
    let (disk, metadata) = (shard.reactor.disk(), shard.config.metadata_directory());
    let marker = metadata.join(CONTROLLER_DATA_MARKER);
    if !is_missing(&disk, &marker).await {
        return;
    }
    for path in shard.config.log_directories() {
        // Only a directory that once had the data has the file.
        let _ = disk.remove_file(&path.join(CONTROLLER_DATA_MARKER)).await;
    }
    if let Err(error) = disk.replace(&marker, b"").await {
        warn!("cannot write {}, will retry at the next startup: {error}", marker.display());
    }
}

/// Waits until the controller finds that this node does not belong to its quorum.
pub(crate) async fn exclusion(shard: &Shard) -> StartError {
    loop {
        if let Some(controller) = shard.controller_if_running() {
            return failed(controller.exclusion().await);
        }
        shard.reactor.sleep(CONTROLLER_POLL_INTERVAL).await;
    }
}

/// Ends the node if the controller's data is removed. Writes to its open files would go on, and
/// changes of the cluster would be acknowledged and lost.
pub(crate) async fn watch(shard: Rc<Shard>) {
    let path = shard.config.metadata_directory().join(DIRECTORY_NAME);
    while !is_missing(&shard.reactor.disk(), &path).await {
        shard.reactor.sleep(PRESENCE_INTERVAL).await;
    }
    shard.lifecycle.fault.replace(Some(format!(
        "{}, the controller's data, was removed while the node was running; stop the node before \
         you remove, move or unmount its data",
        path.display()
    )));
    shard.lifecycle.failed.notify_all();
}

/// Returns the command that writes `meta.properties` anew, after what the controller's data says of
/// the cluster.
async fn command_to_write_it(shard: &Shard, metadata: &Path) -> Option<String> {
    // The controller writes to its data: nobody else may.
    let _lock = shard.reactor.disk().lock(&metadata.join(".lock")).await.ok()?;
    let (reactor, options) = (&shard.reactor, Options::new(shard.broker()));
    let controller = Controller::start(reactor, &metadata.join(DIRECTORY_NAME), options).await;
    let controller = controller.ok()?;
    let image = controller.image();
    controller.stop().await;
    let node_id = shard.config.node_id;
    let lines = LogDirectory::lines_of_identity(reactor, node_id, image.cluster_id());
    let (lines, metadata) = (lines.join(" "), metadata.display());
    Some(format!(", or recreate it: printf '%s\\n' {lines} > {metadata}/meta.properties"))
}

/// What cannot be looked at is no reason to take it for missing.
async fn is_missing(disk: &Disk, path: &Path) -> bool {
    disk.metadata(path).await.is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// Whether nothing is in the directory: a first start that was interrupted leaves it so.
pub(crate) async fn is_empty(disk: &Disk, path: &Path) -> bool {
    match disk.list(path).await {
        Ok(entries) => entries.is_empty(),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// The directory of a log that a start would look at.
async fn first_log(disk: &Disk, path: &Path) -> Option<PathBuf> {
    let entries = disk.list(path).await.ok()?;
    let is_aside = |name: &str| name.ends_with("-stray") || name.ends_with("-delete");
    for entry in entries
        .into_iter()
        .filter(|entry| (entry.is_dir || entry.is_link) && !is_aside(&entry.name))
    {
        let log = path.join(&entry.name);
        if disk.metadata(&log.join("partition.metadata")).await.is_ok() {
            return Some(log);
        }
    }
    None
}
