//! Writes the dead letters of a queue. A record is settled only after its dead letter is
//! acknowledged, so a failure can repeat a dead letter but never lose one.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{TimestampMs, batches};
use ringlane_share::dead_letter::{DeadLetters, DeadRange, Envelope};
use tracing::{info, warn};

use super::acquire::{self, DOWNLOAD_PAUSE, READ_BYTES_MAX};
use super::destination::{DeadLetterError, Destination};
use crate::cluster::features;
use crate::partition::Partition;
use crate::race::race;
use crate::shard::Shard;
use crate::shard::share::{ShareQueue, ShareSettings};

const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// Limits the reads for one batch of dead letters.
const RANGES_AT_ONCE: usize = 256;

/// Runs within the queue's task, and never returns.
pub(super) async fn run(shard: &Rc<Shard>, queue: &ShareQueue) {
    let (group, topic) = (&queue.key.group, &queue.partition.topic);
    let partition = queue.key.partition.1.0;
    let (mut reported, mut backoff) = (None, BACKOFF_MIN);
    loop {
        let ranges = queue.inspect(|it| it.dead_ranges().take(RANGES_AT_ONCE).collect());
        let ranges: VecDeque<_> = ranges.unwrap_or_default();
        if ranges.is_empty() {
            queue.stored.notified().await;
        } else if let Err(error) = Box::pin(write(shard, queue, ranges)).await {
            shard.metrics.share_dead_letter_errors.increment();
            if reported.replace(error.to_string()) != reported {
                warn!(?group, %topic, partition, "records wait for their dead letters: {error}");
            }
            race(shard.image.changed(), shard.reactor.sleep(backoff)).await;
            backoff = (backoff * 2).min(BACKOFF_MAX);
        } else if reported.take().is_some() {
            info!(?group, %topic, partition, "records no longer wait for their dead letters");
            backoff = BACKOFF_MIN;
        }
    }
}

/// Writes one batch of dead letters, and settles their records.
async fn write(
    shard: &Rc<Shard>,
    queue: &ShareQueue,
    ranges: VecDeque<DeadRange>,
) -> Result<(), DeadLetterError> {
    // After this write no leader delivers the records again.
    let ticket = queue.writes.borrow().latest();
    queue.wait_for(shard, ticket).await.map_err(DeadLetterError::State)?;
    let (settings, source) = (ShareSettings::of(shard, &queue.key.group), &queue.partition);
    let name = settings.group.errors_deadletterqueue_topic_name.as_str();
    // A record of the dead-letter topic is there already, and a copy would loop.
    let is_needed = !name.is_empty() && *name != *source.topic;
    if !is_needed || !features::has_dead_letters(&shard.image.current()) {
        queue.update(shard, |it, _| ranges.into_iter().for_each(|r| it.settle_dead(r.offsets)));
        return Ok(());
    }
    let destination = Destination::find(shard, name, source.key.1).await?;
    let envelope = Envelope {
        group: &queue.key.group,
        topic: &source.topic,
        partition: source.key.1,
        copies_record: settings.group.errors_deadletterqueue_copy_record_enable,
        copies_headers: settings.group.share_deadletter_copy_headers,
        bytes_max: destination.bytes_max,
        now: TimestampMs(shard.reactor.wall_clock_ms()),
    };
    let mut letters = DeadLetters::new(envelope, ranges);
    copy_records(shard, source, &mut letters).await?;
    let Some((batch, included)) = letters.finish() else { return Ok(()) };
    destination.produce(shard, batch).await?;
    for offsets in included {
        shard.metrics.share_dead_letters.add(offsets.end.distance_from(offsets.start) as u64);
        queue.update(shard, |machine, _| machine.settle_dead(offsets));
    }
    Ok(())
}

async fn copy_records(
    shard: &Shard,
    source: &Partition,
    letters: &mut DeadLetters<'_>,
) -> Result<(), DeadLetterError> {
    loop {
        letters.add_deleted(source.log_start());
        let Some(from) = letters.next_offset() else { return Ok(()) };
        let (parts, _) = acquire::read(source, from, false, (READ_BYTES_MAX / 16, true)).await?;
        for batch in parts.iter().flat_map(|part| batches(part)) {
            letters.copy_from(&batch?);
        }
        if parts.is_empty() {
            shard.reactor.sleep(DOWNLOAD_PAUSE).await;
        }
        shard.reactor.yield_now().await;
    }
}
