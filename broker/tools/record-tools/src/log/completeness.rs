//! Finds what a node's data directories lack as a whole: logs, other directories, or the
//! controller's data. An interrupted or filtered backup has no other sign of that.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ringlane_batch::PartitionIndex;
use ringlane_command::output::eprint_line;
use ringlane_controller::{
    BrokerId, ClusterImage, DIRECTORY_NAME, MetadataLevel, metadata_on_disk,
};
use ringlane_reactor::{Disk, Reactor};
use ringlane_storage::inspect::Inventory;
use ringlane_storage::{LogDirectory, MetaProperties, partition_directory_name};

/// Returns a sentence for each thing that is missing in `directories`, which no broker runs on.
pub(super) async fn missing(
    reactor: &Reactor,
    directories: &[PathBuf],
    image: Option<&ClusterImage>,
) -> Vec<String> {
    let (mut found, mut sentences) = (Vec::new(), Vec::new());
    for path in directories {
        // The check of its logs reports a directory that cannot be read.
        let Ok(inventory) = Inventory::of(&reactor.disk(), path).await else { continue };
        let dir = path.display();
        match LogDirectory::identity(reactor, path).await {
            Some(meta) => found.push((meta, inventory)),
            None if inventory.was_used() => {
                sentences.push(format!("{dir} lacks meta.properties"));
                continue;
            }
            None => continue,
        }
        if image.is_none() && found.last().is_some_and(|(_, it)| it.holds_controller_data) {
            sentences.push(format!("{dir} lacks {DIRECTORY_NAME}, the controller's data"));
        }
    }
    match image {
        Some(image) => {
            for (name, BrokerId(node)) in missing_logs(image, &found) {
                if !is_unreadable(reactor, directories, &name).await {
                    sentences.push(format!(
                        "{name} is missing, although the metadata assigns it to node {node}"
                    ));
                }
            }
        }
        None if sentences.is_empty() && !found.is_empty() => eprint_line(format!(
            "ringlane: cannot check for missing logs without {DIRECTORY_NAME}; specify all of the \
             node's directories together"
        )),
        None => {}
    }
    let absent = absent_directories(&found);
    if absent > 0 && directories.len() > 1 {
        sentences
            .push(format!("{absent} of the node's log directories are missing from the arguments"));
    } else if absent > 0 {
        eprint_line(format!(
            "ringlane: the node has {absent} more log directories; specify all of them together \
             to find every missing log"
        ));
    }
    sentences
}

/// Returns a sentence for each sign that the controller's data in `holder` is incomplete. The logs
/// in `directories` show what it once had.
pub(super) async fn missing_metadata(
    disk: &Disk,
    directories: &[PathBuf],
    holder: &Path,
) -> Vec<String> {
    let mut unknown = BTreeMap::new();
    for dir in directories {
        let Ok(inventory) = Inventory::of(disk, dir).await else { continue };
        unknown.extend(inventory.held_topics().map(|id| (id, dir)));
    }
    // A deletion may be in the metadata before the broker has removed the topic's logs.
    let mut strike =
        |image: &ClusterImage| unknown.retain(|id, _| image.topic_by_id(*id).is_none());
    let path = holder.join(DIRECTORY_NAME);
    let metadata = match metadata_on_disk(disk, &path, &mut strike).await {
        Ok(Some(metadata)) => metadata,
        Ok(None) => return Vec::new(),
        Err(error) => return vec![error.to_string()],
    };
    let path = path.display();
    let lacks = |name| format!("{path} lacks the file {name}");
    let mut sentences = Vec::from_iter(metadata.missing_files.iter().map(lacks));
    let is_clean = disk.metadata(&holder.join(".kafka_cleanshutdown")).await.is_ok();
    if metadata.may_be_cut && is_clean && metadata.latest.metadata_level() >= MetadataLevel::V10 {
        sentences.push(format!("{path}/log is cut short, although the node stopped cleanly"));
    }
    if let Some((id, dir)) = unknown.first_key_value() {
        sentences.push(format!(
            "{path} is incomplete or older than {}: it lacks {} topics whose logs the broker has \
             written there, such as the one with id {id}",
            dir.display(),
            unknown.len()
        ));
    }
    sentences
}

fn absent_directories(found: &[(MetaProperties, Inventory)]) -> usize {
    let present = BTreeSet::from_iter(found.iter().map(|(meta, _)| meta.directory_id));
    let listed = BTreeSet::from_iter(found.iter().flat_map(|(meta, _)| &meta.other_directory_ids));
    listed.into_iter().filter(|id| !present.contains(id)).count()
}

/// A log that the metadata assigns to the node may be in another directory, or may not have been
/// created yet when the copy of a running broker was taken.
fn missing_logs(
    image: &ClusterImage,
    found: &[(MetaProperties, Inventory)],
) -> Vec<(String, BrokerId)> {
    let Some(node) = found.first().map(|(meta, _)| BrokerId(meta.node_id)) else {
        return Vec::new();
    };
    let all = || found.iter().map(|(_, inventory)| inventory);
    let has_all = all().any(|it| it.has_controller_directory) && absent_directories(found) == 0;
    let mut logs = Vec::new();
    for topic in image.topics() {
        for (index, partition) in (0..).map(PartitionIndex).zip(&topic.partitions) {
            let key = (topic.id, index);
            if !partition.is_on(node) || all().any(|it| it.has(key)) {
                continue;
            }
            if all().any(|it| it.has_held(key)) || has_all && !all().all(|it| it.may_await(key)) {
                logs.push((partition_directory_name(&topic.name, index), node));
            }
        }
    }
    logs
}

/// Returns whether a log of that name is there, and its topic's id cannot be read. The check of
/// that log reports it.
async fn is_unreadable(reactor: &Reactor, directories: &[PathBuf], name: &str) -> bool {
    for path in directories.iter().map(|dir| dir.join(name).join("partition.metadata")) {
        let read = reactor.disk().read(&path, 4096).await;
        if read.is_err_and(|error| error.kind() != std::io::ErrorKind::NotFound) {
            return true;
        }
    }
    false
}
