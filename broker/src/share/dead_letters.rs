//! Writes the dead letters of a queue. A record is settled only after its dead letter is
//! acknowledged, so a failover can repeat a dead letter but never lose one.

use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{Offset, TimestampMs, batches};
use ringlane_config::DEAD_LETTERS_TOPIC;
use ringlane_reactor::{Backoff, race};
use ringlane_share::dead_letter::{DeadLetters, Envelope, GivenUp};
use ringlane_share::partition::{DEAD_RANGES_MAX, SharePartition};
use tracing::{info, warn};

use super::acquire::{self, DOWNLOAD_PAUSE, READ_BYTES_MAX};
use super::destination::{DeadLetterError, Destination};
use crate::cluster::features;
use crate::partition::Partition;
use crate::shard::Shard;
use crate::shard::share::{ShareQueue, ShareSettings};

const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// Limits the reads for one batch of dead letters.
const RANGES_AT_ONCE: usize = 256;

/// Runs within the queue's task, and never returns.
pub(super) async fn run(shard: &Rc<Shard>, queue: &ShareQueue) {
    let (from, records_max) = (Offset::ZERO, i64::MAX);
    let mut writer = Writer { shard, queue, from, records_max, refused: None, failure: None };
    let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
    loop {
        let ranges = writer.next_ranges();
        if ranges.is_empty() {
            if std::mem::replace(&mut writer.from, Offset::ZERO) == Offset::ZERO {
                queue.stored.notified().await;
            }
        } else if let Err(error) = Box::pin(writer.write(ranges)).await {
            writer.note_failure(&error);
            race(shard.image.changed(), shard.reactor.sleep(backoff.next_delay())).await;
        } else if writer.failure.is_none() {
            backoff.reset();
        }
    }
}

/// Keeps one record whose dead letter fails from holding back those of the others.
struct Writer<'a> {
    shard: &'a Rc<Shard>,
    queue: &'a ShareQueue,
    /// Earlier ranges could not be read, and are retried after the later ones.
    from: Offset,
    /// Halved for each batch that the topic refuses, to find the record that is at fault.
    records_max: i64,
    /// A record whose copy the topic has refused, and the reason for its header.
    refused: Option<(Offset, &'static str)>,
    /// While writes fail, what was logged last.
    failure: Option<String>,
}

impl<'a> Writer<'a> {
    fn next_ranges(&self) -> VecDeque<GivenUp> {
        let mut room = self.records_max;
        let fit = |mut range: GivenUp| {
            let len = range.offsets.end.distance_from(range.offsets.start).min(room);
            (range.offsets.end, room) = (range.offsets.start.plus(len), room - len);
            (len > 0).then_some(range)
        };
        let ranges = self.queue.inspect(|machine| {
            let later = machine.given_up().skip_while(|range| range.offsets.end <= self.from);
            later.take(RANGES_AT_ONCE).map_while(fit).collect()
        });
        ranges.filter(|_| !self.queue.is_deposed()).unwrap_or_default()
    }

    /// Writes one batch of dead letters, and settles their records.
    async fn write(&mut self, ranges: VecDeque<GivenUp>) -> Result<(), DeadLetterError> {
        let (shard, queue, first) = (self.shard, self.queue, ranges[0].offsets.clone());
        // After this write no leader delivers the records again.
        let ticket = queue.writes.borrow().latest();
        queue.wait_for(shard, ticket).await.map_err(DeadLetterError::State)?;
        let (settings, source) = (ShareSettings::of(shard, &queue.key.group), &queue.partition);
        let name = settings.group.errors_deadletterqueue_topic_name.as_str();
        // A record of the dead-letter topic is there already, and a copy would loop.
        let is_needed = !name.is_empty() && *name != *source.topic;
        if !is_needed || !features::has_dead_letters(&shard.image.current()) {
            self.settle(ranges.into_iter().map(|range| range.offsets));
            return Ok(());
        }
        let destination = Destination::find(shard, name, source.key.1).await?;
        let mut letters = DeadLetters::new(self.envelope(&settings, &destination), ranges);
        let refused = self.refused.take().filter(|(offset, _)| *offset == first.start);
        if let Some((offset, reason)) = refused {
            letters.add_without_copy(offset.plus(1), reason);
        }
        let copied = copy_records(shard, source, &mut letters).await;
        let Some((batch, included)) = letters.finish() else {
            self.from = first.end;
            return copied;
        };
        let count: i64 = included.iter().map(|it| it.end.distance_from(it.start)).sum();
        if let Err(error) = destination.produce(shard, batch).await {
            let reason = error.refusal().filter(|_| count > 1 || refused.is_none());
            let Some(reason) = reason else { return Err(error) };
            self.records_max = (count / 2).max(1);
            self.refused = (count == 1).then_some((first.start, reason));
            return Ok(());
        }
        shard.metrics.share_dead_letters.add(count as u64);
        self.records_max = self.records_max.saturating_mul(2);
        self.settle(included.into_iter());
        Ok(())
    }

    fn envelope(&self, settings: &ShareSettings, destination: &Destination) -> Envelope<'a> {
        let (source, group) = (&self.queue.partition, &settings.group);
        // Whoever reads the letters of all groups may have no right to read their records.
        let may_copy = group.errors_deadletterqueue_topic_name != DEAD_LETTERS_TOPIC;
        Envelope {
            group: &self.queue.key.group,
            topic: &source.topic,
            partition: source.key.1,
            copies_record: may_copy && group.errors_deadletterqueue_copy_record_enable,
            copies_headers: may_copy && group.share_deadletter_copy_headers,
            bytes_max: destination.bytes_max,
            now: TimestampMs(self.shard.timestamp_ms()),
        }
    }

    fn settle(&mut self, ranges: impl Iterator<Item = Range<Offset>>) {
        let (key, topic) = (&self.queue.key, &self.queue.partition.topic);
        self.queue.update(self.shard, |machine, _| ranges.for_each(|it| machine.settle_dead(it)));
        if self.failure.take().is_some() {
            let (group, partition) = (&key.group, key.partition.1.0);
            info!(?group, %topic, partition, "writes to the dead-letter topic succeed again");
        }
    }

    fn note_failure(&mut self, error: &DeadLetterError) {
        let (shard, queue) = (self.shard, self.queue);
        let (group, topic) = (&queue.key.group, &queue.partition.topic);
        let partition = queue.key.partition.1.0;
        shard.metrics.share_dead_letter_errors.increment();
        let line = match queue.inspect(SharePartition::is_at_dead_limit) {
            Some(true) => format!(
                "deliveries pause, because {DEAD_RANGES_MAX} offset ranges wait for their dead \
                 letters: {error}"
            ),
            _ => format!("records wait for their dead letters: {error}"),
        };
        if self.failure.as_ref() != Some(&line) {
            warn!(?group, %topic, partition, "{line}");
            self.failure = Some(line);
        }
    }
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
