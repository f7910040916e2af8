//! Handles logs that several directories have, where their generations must not decide.

use std::collections::BTreeMap;
use std::path::PathBuf;

use ringlane_controller::{ClusterImage, Partition};
use ringlane_storage::LogKey;
use tracing::error;

use super::recovery::OpenDirectory;
use crate::shard::Shard;

/// The copies of a log, each with the position of its directory.
type Copies = Vec<(usize, PathBuf)>;

fn find<'a>(
    image: &'a ClusterImage,
    all: &[OpenDirectory],
) -> Vec<(LogKey, &'a Partition, Copies)> {
    if all.len() < 2 {
        return Vec::new();
    }
    let mut places = BTreeMap::<LogKey, Copies>::new();
    for (at, open) in all.iter().enumerate() {
        for found in &open.found.partitions {
            let key = found.topic_id.map(|id| (id, found.partition));
            if let Some(key) = key.filter(|key| !open.superseded.contains(key)) {
                places.entry(key).or_default().push((at, found.path.clone()));
            }
        }
    }
    let with_state = |(key, copies): (LogKey, Copies)| {
        Some((key, image.topic_by_id(key.0)?.partition(key.1)?, copies))
    };
    places.into_iter().filter(|(_, copies)| copies.len() > 1).filter_map(with_state).collect()
}

/// Prefers a log with records to an empty one that was created while its directory was missing. If
/// the replica to copy never returns, the old log is all that there is.
///
/// An electable replica keeps its newest log: its records may be deleted, or in the journal.
pub(super) async fn supersede_empty(
    shard: &Shard,
    image: &ClusterImage,
    all: &mut [OpenDirectory],
) {
    for (key, state, places) in find(image, all) {
        if state.isr.contains(&shard.broker()) || state.elr.contains(&shard.broker()) {
            continue;
        }
        let mut empty = Vec::new();
        for (at, path) in &places {
            let files = shard.reactor.disk().list(path).await;
            if files.is_ok_and(|all| all.iter().all(|it| !it.name.ends_with(".log") || it.len == 0))
            {
                empty.push(*at);
            }
        }
        if empty.len() < places.len() {
            empty.into_iter().for_each(|at| _ = all[at].superseded.insert(key));
        }
    }
}

/// Keeps a log offline if one copy is in a restored directory that has run without the other.
/// Either may be current. That does not matter while another broker leads.
pub(super) fn refuse_undecided(shard: &Shard, image: &ClusterImage, all: &mut [OpenDirectory]) {
    for (key, state, copies) in find(image, all) {
        let has_other_leader = state.leader.is_some_and(|leader| leader != shard.broker());
        let mut holders = copies.iter().map(|(at, _)| &all[*at]);
        let oldest = holders.clone().map(|open| open.generation).min().unwrap_or(0);
        if has_other_leader || !holders.any(|open| open.may_lack_logs || oldest < open.restored_at)
        {
            continue;
        }
        let paths = Vec::from_iter(copies.iter().map(|(_, path)| path.display().to_string()));
        let reason = format!(
            "{} hold the same log, and one of their directories was restored: the partition stays \
             offline; compare them with `ringlane log dump`, and remove the outdated one while \
             the broker is stopped",
            paths.join(" and ")
        );
        error!("{reason}");
        shard.logs.dirs.borrow_mut().note_elsewhere(key);
        for (at, _) in copies {
            all[at].has_undecided_log = true;
            all[at].refused.insert(key, reason.clone());
        }
    }
}
