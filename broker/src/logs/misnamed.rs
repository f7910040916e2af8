//! Finds directories that hold a log of the cluster under a wrong name, because somebody copied or
//! renamed them. They are ignored before any journal is replayed. Otherwise entries could go to the
//! copy and be missing from the real log. Pure.

use ringlane_config::log_claim::{Belongs, Claim};
use ringlane_controller::ClusterImage;
use ringlane_storage::{Found, LogKey, PartitionDirectory, partition_directory_name};

/// A directory that is not the log that it says.
pub(crate) struct Misnamed {
    pub(crate) key: LogKey,
    pub(crate) directory: PartitionDirectory,
    pub(crate) belongs: Belongs,
}

impl Misnamed {
    /// The name that it has.
    pub(crate) fn name(&self) -> String {
        partition_directory_name(&self.directory.topic, self.directory.partition)
    }

    /// What is said of it.
    pub(crate) fn sentence(&self) -> String {
        let (name, Belongs { topic, name: right, .. }) = (self.name(), &self.belongs);
        let id = self.key.0;
        format!(
            "the partition.metadata of {name} says that it belongs to the topic {topic} ({id}), so \
             the directory should be named {right}"
        )
    }
}

/// Removes misnamed directories from `found` and returns them. One that has the name of another log
/// stays in `found.unnamed`, to keep that log offline.
pub(crate) fn take_misnamed(found: &mut Found, image: &ClusterImage) -> Vec<Misnamed> {
    let mut misnamed = Vec::new();
    for directory in std::mem::take(&mut found.partitions) {
        let id = directory.topic_id.expect("only whole ones are left");
        match Claim::of(image, &directory.topic, directory.partition, id) {
            Claim::Log | Claim::Stray => found.partitions.push(directory),
            Claim::Misnamed(belongs) => {
                if belongs.is_in_the_way {
                    found.unnamed.push((directory.topic.clone(), directory.partition));
                }
                let key = (id, directory.partition);
                misnamed.push(Misnamed { key, directory, belongs });
            }
        }
    }
    misnamed
}

/// The logs in `found`, with the names of their topics; also those that are there and cannot be
/// read.
pub(crate) fn logs_in(found: &Found, image: &ClusterImage) -> Vec<(LogKey, String)> {
    let unnamed = found.unnamed.iter().filter_map(|(topic, partition)| {
        Some(((image.topic(topic)?.id, *partition), topic.clone()))
    });
    let named = found.partitions.iter();
    let named =
        named.filter_map(|found| Some(((found.topic_id?, found.partition), found.topic.clone())));
    named.chain(unnamed).collect()
}
