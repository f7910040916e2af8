//! Finds symbolic links that lead to a log in another of the broker's log directories. Such a link
//! is no second copy of the log: setting either one aside would take the other away, too.

use std::path::Path;

use ringlane_reactor::Disk;
use ringlane_sorted::{SortedMap, SortedSet};
use tracing::warn;

use super::recovery::OpenDirectory;

/// Forgets such links among the partitions that were found in `open`.
pub(super) async fn ignore_aliases(disk: &Disk, open: &mut [OpenDirectory]) {
    let mut by_name: SortedMap<_, Vec<&Path>> = SortedMap::new();
    for found in open.iter().flat_map(|open| &open.found.partitions) {
        by_name.entry((&found.topic, found.partition)).or_default().push(&found.path);
    }
    let mut aliases = SortedSet::new();
    for paths in by_name.values().filter(|paths| paths.len() > 1) {
        for link in paths {
            for target in paths.iter().filter(|target| *target != link) {
                if !aliases.contains(&target.to_path_buf()) && leads_to(disk, link, target).await {
                    warn!("ignored {}, a link to the log {}", link.display(), target.display());
                    aliases.insert(link.to_path_buf());
                    break;
                }
            }
        }
    }
    for open in open {
        open.found.partitions.retain(|found| !aliases.contains(&found.path));
    }
}

async fn leads_to(disk: &Disk, link: &Path, target: &Path) -> bool {
    let followed = async |path: &Path| disk.file_id(&path.join(".")).await.ok();
    disk.file_id(link).await.is_ok_and(|found| found.is_link)
        && matches!((followed(link).await, followed(target).await), (Some(a), Some(b)) if a == b)
}
