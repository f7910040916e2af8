//! Prefers a log with records to an empty one that was created in its place.
//!
//! A replica whose directory is missing is created again in another one. If the replica that it was
//! to copy never returns, the old log is all that there is when its directory comes back.

use std::collections::BTreeMap;

use ringlane_controller::ClusterImage;
use ringlane_storage::LogKey;

use super::recovery::OpenDirectory;
use crate::shard::Shard;

/// Marks the empty logs as superseded that another directory has with records. An electable replica
/// keeps its newest log: its records may have been deleted, or be in the journal.
pub(super) async fn supersede(shard: &Shard, image: &ClusterImage, all: &mut [OpenDirectory]) {
    if all.len() < 2 {
        return;
    }
    let mut places = BTreeMap::<LogKey, Vec<_>>::new();
    for (at, open) in all.iter().enumerate() {
        for found in &open.found.partitions {
            let Some(id) = found.topic_id else { continue };
            places.entry((id, found.partition)).or_default().push((at, found.path.clone()));
        }
    }
    let is_out_of_sync = |(id, index): LogKey| {
        let state = image.topic_by_id(id).and_then(|topic| topic.partition(index));
        state.is_some_and(|it| !it.isr.iter().chain(&it.elr).any(|other| *other == shard.broker()))
    };
    for (key, places) in places {
        if places.len() < 2 || !is_out_of_sync(key) {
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
