//! Deletes the objects of deleted topics. The lowest live broker does this for the cluster.
//!
//! Only a head that has outlived its topic proves a deletion. A topic that is merely unknown may
//! be waiting for its restore, and stays.

use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_controller::{ClusterImage, Extension, RecordChange, RecordKind};
use ringlane_reactor::{Backoff, Instant};
use ringlane_remote::{Deletions, Error, Head, delete_topic};
use ringlane_sorted::SortedMap;
use serde_json::json;
use tracing::{debug, warn};

use super::heads::{submit, value};
use super::ownership;
use crate::shard::Shard;
use crate::shard::tiering::parse_head_key;

/// A leader that is cut off may upload after the deletion, so it is repeated for this long.
const REPEAT_MS: i64 = 24 * 3600 * 1000;
const HEADS_PER_COMMAND_MAX: usize = 10_000;

/// When the deletion of each topic is repeated, and the pauses after that.
type Schedule = SortedMap<TopicId, (Instant, Backoff)>;

pub(super) async fn run(shard: Rc<Shard>, interval: Duration) {
    let mut schedule = Schedule::new();
    loop {
        shard.reactor.sleep(interval).await;
        if !ownership::acts_for_cluster(&shard) {
            schedule.clear();
        } else if let Err(error) = collect(&shard, &mut schedule, interval).await
            && shard.tiering.store_error.borrow().is_none()
        {
            warn!("cannot remove the remote data of deleted topics, will retry later: {error}");
        }
    }
}

async fn collect(shard: &Rc<Shard>, schedule: &mut Schedule, first: Duration) -> Result<(), Error> {
    let now_ms = shard.reactor.wall_clock_ms();
    let changes = replace_heads(&shard.image.current(), now_ms);
    if !changes.is_empty() {
        submit(shard, Extension::AlterRecords(changes)).await?;
    }
    for (key, record) in shard.image.current().records(RecordKind::REMOTE_DELETIONS) {
        let deletion = serde_json::from_slice::<(String, i64)>(&record.bytes);
        let (Ok(id), Ok((name, at_ms))) = (key.try_into().map(TopicId), deletion) else { continue };
        let new = (shard.reactor.now(), Backoff::new(first, Duration::MAX));
        let (due, mut backoff) = schedule.get(&id).copied().unwrap_or(new);
        if shard.reactor.now() < due {
            continue;
        }
        ownership::check(shard).await?;
        let store = ownership::cache(shard)?.store();
        delete_topic(store, &name, id).await?;
        // A full store rejects this, and must still lose the other topics' objects.
        if let Err(error) = Deletions::add(store, id, at_ms).await {
            debug!(topic = name, "the remote store does not list the deletion yet: {error}");
        }
        schedule.insert(id, (shard.reactor.now() + backoff.next_delay(), backoff));
        if shard.reactor.expiry_clock_ms(REPEAT_MS) - at_ms > REPEAT_MS {
            let forget = RecordChange::delete(RecordKind::REMOTE_DELETIONS, key.to_vec());
            submit(shard, Extension::AlterRecords(vec![forget])).await?;
            schedule.remove(&id);
        }
    }
    Ok(())
}

/// Returns the changes that replace the heads of deleted topics by one record for each topic.
fn replace_heads(image: &ClusterImage, now_ms: i64) -> Vec<RecordChange> {
    let gone = image.records(RecordKind::REMOTE_HEADS).filter_map(|(key, record)| {
        let (id, _) = parse_head_key(key).filter(|(id, _)| image.topic_by_id(*id).is_none())?;
        Some((key, id, Head::decode(&record.bytes)?.topic))
    });
    let (mut changes, mut last) = (Vec::new(), None);
    for (key, id, name) in gone.take(HEADS_PER_COMMAND_MAX) {
        changes.push(RecordChange::delete(RecordKind::REMOTE_HEADS, key.to_vec()));
        if last.replace(id) != Some(id) {
            let deletion = value(json!([name, now_ms]).to_string().into());
            changes.push(RecordChange::put(RecordKind::REMOTE_DELETIONS, id.0.to_vec(), deletion));
        }
    }
    changes
}
