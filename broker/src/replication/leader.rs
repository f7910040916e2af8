//! The leader's side: accepts a follower's subscriptions and builds the frames that it is sent. The
//! shard that accepts a connection passes it to the core that leads.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_batch::Offset;
use ringlane_controller::{BrokerId, CoreIndex};
use ringlane_isr::{Ack, Divergence, LogSummary};
use ringlane_reactor::{Either, ShardId, oneshot, race};
use ringlane_storage::ReadError;
use tracing::warn;

use super::errors::Cause;
use super::message::{Align, FollowerMessage, Introduction, LeaderFrame, Position, V4};
use super::restarted_leader;
use crate::partition::{Observer, Partition, PartitionKey};
use crate::peers::{self, Link};
use crate::shard::Shard;
use crate::shard::replication::Header;
use crate::shard::replication::feeds::{Feed, State, Subscription};

/// A frame is sent once it has this many bytes.
const FRAME_BYTES: usize = 1 << 20;

/// The most that one partition has in a frame, so that others have their turn.
const PARTITION_BYTES: usize = 256 << 10;

/// The same for a move of the balancer: live batches should not wait long behind its part.
const PACED_BYTES: usize = 64 << 10;

/// How long a high watermark that no consumer awaits may wait for the next batches. A frame of its
/// own costs a send here and a wake-up of the follower.
const HIGH_WATERMARK_DELAY: Duration = Duration::from_millis(20);

/// Serves a follower's connection on `core`, until it ends or this future is dropped.
pub(crate) async fn serve(shard: Rc<Shard>, core: CoreIndex, link: Link) {
    let owner = ShardId(core.0);
    if owner == shard.reactor.shard() {
        return serve_here(&shard, &link).await;
    }
    if core.0 >= shard.reactor.shard_count() {
        return;
    }
    let Ok(link) = link.detach().await else { return };
    let (_is_wanted, dropped) = oneshot::<()>();
    let serve = move |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move {
            if let Ok(link) = link.attach(&shard.reactor) {
                race(serve_here(&shard, &link), dropped).await;
            }
        }
    };
    shard.router.call(&shard, owner, serve).await;
}

/// Ends the subscriptions of a stream when it is dropped.
struct OpenFeed<'a> {
    shard: &'a Shard,
    stream: u64,
}

impl Drop for OpenFeed<'_> {
    fn drop(&mut self) {
        if let Some(feed) = self.shard.replication.feeds.close(self.stream) {
            feed.subscriptions.take().into_keys().for_each(|key| feed.unsubscribe(self.shard, key));
        }
    }
}

async fn serve_here(shard: &Rc<Shard>, link: &Link) {
    let Ok(first) = link.next().await else { return };
    let Some(Introduction { broker, broker_epoch }) = Introduction::decode(first) else { return };
    let stream = shard.replication.feeds.open(broker, broker_epoch, link.version());
    let open = OpenFeed { shard, stream };
    race(receive(shard, stream, link), send(shard, stream, link)).await;
    drop(open);
    // A follower closes its connection whenever it needs no more, so only silence is a sign.
    if link.has_timed_out() {
        peers::note_silence(shard, broker, broker_epoch).await;
    }
}

async fn receive(shard: &Shard, stream: u64, link: &Link) {
    while let Ok(frame) = link.next().await {
        let Some(messages) = FollowerMessage::decode_all(frame, link.version()) else { return };
        let Some(feed) = shard.replication.feeds.find(stream) else { return };
        messages.iter().for_each(|(header, message)| feed.handle(shard, *header, message));
        shard.reactor.yield_if_due().await;
    }
}

async fn send(shard: &Shard, stream: u64, link: &Link) {
    while let Some(parts) = next_frame(shard, stream).await {
        shard.metrics.replication_bytes_sent.add(parts.iter().map(|it| it.len() as u64).sum());
        if link.send(&parts).await.is_err() {
            return;
        }
    }
}

/// Waits until there is something to send. Returns the parts of a frame, or `None` once the stream
/// is closed.
async fn next_frame(shard: &Shard, stream: u64) -> Option<Vec<Bytes>> {
    let mut frame = LeaderFrame::new(shard.replication.feeds.find(stream)?.version);
    let mut deadline = None;
    loop {
        let feed = shard.replication.feeds.find(stream)?;
        let notified = feed.ready.notified();
        while let Some(key) = (frame.len() < FRAME_BYTES).then(|| feed.ready.pop()).flatten() {
            let Some(current) = feed.subscriptions.borrow().get(&key).copied() else { continue };
            if let Err(cause) = feed.advance(shard, current, &mut frame).await {
                cause.emit_for(key);
                feed.reject(shard, current.header, &mut frame);
            }
        }
        if frame.is_urgent() || frame.len() >= FRAME_BYTES {
            return Some(frame.finish());
        }
        if frame.len() == 0 {
            notified.await;
            continue;
        }
        let due = *deadline.get_or_insert(shard.reactor.coarse_now() + HIGH_WATERMARK_DELAY);
        if let Either::First(()) = race(shard.reactor.sleep_until(due), notified).await {
            return Some(frame.finish());
        }
    }
}

/// What the follower sends.
impl Feed {
    fn handle(&self, shard: &Shard, header: Header, message: &FollowerMessage) {
        match message {
            FollowerMessage::Subscribe(log) => {
                let accepted = self.subscribe(shard, header, log);
                let accepted = accepted.inspect_err(|cause| cause.emit_for(header.key));
                self.insert(header, accepted.map_or(State::Rejected, State::Accepted));
            }
            FollowerMessage::Leave => self.leave(shard, header),
            _ if !self.is_current(header) => {}
            FollowerMessage::Start(next) => self.start(shard, header, *next),
            FollowerMessage::Ack(ack) => self.acknowledge(shard, header, *ack),
            FollowerMessage::Consumers(any) => {
                self.change(header, |current| {
                    current.has_consumers = *any;
                    // The last high watermark may be waiting in the open frame.
                    if let (State::Sending { sent, .. }, true) = (&mut current.state, *any) {
                        *sent = None;
                    }
                });
                self.ready.mark_ready(header.key);
            }
            FollowerMessage::Pause => self.change(header, |current| current.is_paused = true),
            FollowerMessage::Resume => {
                self.change(header, |current| current.is_paused = false);
                self.ready.mark_ready(header.key);
            }
        }
    }

    /// Returns where the follower must truncate its log, or `None` if it must empty it.
    fn subscribe(
        &self,
        shard: &Shard,
        header: Header,
        log: &LogSummary,
    ) -> Result<Option<Offset>, Cause> {
        let partition = self.led(shard, header)?;
        if restarted_leader::protects(shard, &partition, self.follower, log) {
            return Err(Cause::LeaderLostRecords);
        }
        partition.observe(Rc::downgrade(&self.ready) as _);
        let (truncate_to, cause) = match partition.subscribe(self.follower, log) {
            None => return Err(Cause::SubscriptionEnded),
            Some(Divergence::At(end)) if end == log.end => return Ok(Some(end)),
            Some(Divergence::At(end)) => (Some(end), Cause::LogsDiverged),
            Some(Divergence::Disjoint) => (None, Cause::LogsDisjoint),
            Some(Divergence::Purged) => (None, Cause::MissedPurge),
            Some(Divergence::FollowerLostRecords) => {
                report_lost(shard, &partition, self.follower.broker);
                return Err(Cause::FollowerLostRecords);
            }
            Some(Divergence::MemberMustLeave) => {
                shard.replication.isr_checks.request(header.key);
                return Err(Cause::MemberMustLeave);
            }
            Some(Divergence::LeaderLostRecords) => {
                report_lost(shard, &partition, shard.broker());
                return Err(Cause::LeaderLostRecords);
            }
        };
        cause.emit_for(header.key);
        Ok(truncate_to)
    }

    fn start(&self, shard: &Shard, header: Header, next: Offset) {
        let state = self.subscriptions.borrow().get(&header.key).map(|current| current.state);
        if matches!(state, Some(State::Aligning(limit)) if next <= limit) {
            return self.insert(header, State::Sending { next, sent: None });
        }
        // A follower of version 1 cannot truncate below its log start, and would skip records.
        let (topic_id, partition, broker) = (header.key.0, header.key.1.0, self.follower.broker.0);
        warn!(%topic_id, partition, broker, "a follower cannot empty its log: upgrade its broker");
        self.unsubscribe(shard, header.key);
        self.insert(header, State::Rejected);
    }

    fn leave(&self, shard: &Shard, header: Header) {
        // The rejection makes the follower repeat itself until this broker knows that it leads.
        let Ok(partition) = self.led(shard, header) else {
            return self.insert(header, State::Rejected);
        };
        self.subscriptions.borrow_mut().remove(&header.key);
        partition.follower_failed(self.follower.broker);
        shard.replication.isr_checks.request(header.key);
    }

    fn acknowledge(&self, shard: &Shard, header: Header, ack: Ack) {
        let Ok(partition) = self.led(shard, header) else { return };
        if partition.follower_acknowledged(self.follower, ack, shard.reactor.now()) {
            shard.replication.isr_checks.request(header.key);
        }
    }

    fn unsubscribe(&self, shard: &Shard, key: PartitionKey) {
        if let Some(partition) = shard.partitions.find(key) {
            partition.unsubscribe(self.follower);
        }
    }

    /// Returns the partition if this shard leads it in that epoch, and the follower's process is
    /// the registered one.
    fn led(&self, shard: &Shard, header: Header) -> Result<Rc<Partition>, Cause> {
        let registered = shard.image.borrow().broker(self.follower.broker).map(|b| b.epoch);
        let partition = shard.partitions.find(header.key).ok_or(Cause::NotLeader)?;
        let leads = partition.leads() && partition.leader_epoch() == header.leader_epoch;
        if !leads || partition.is_stopping() {
            return Err(Cause::NotLeader);
        }
        let is_registered = registered == Some(self.follower.broker_epoch);
        is_registered.then_some(partition).ok_or(Cause::SubscriptionEnded)
    }
}

/// What the leader sends.
impl Feed {
    /// Adds to `frame` what is due for a subscription.
    async fn advance(
        &self,
        shard: &Shard,
        Subscription { header, state, is_paused, has_consumers }: Subscription,
        frame: &mut LeaderFrame,
    ) -> Result<(), Cause> {
        if let State::Rejected = state {
            self.reject(shard, header, frame);
            return Ok(());
        }
        let partition = self.led(shard, header)?;
        if !partition.is_subscribed(self.follower) {
            return Err(Cause::SubscriptionEnded);
        }
        let log = &partition.log;
        let state = match state {
            State::Accepted(truncate_to) => {
                let (log_start, purged_end) = (log.log_start().offset(), partition.purged_end());
                frame.push_align(header, Align { truncate_to, log_start, purged_end });
                if self.version >= V4 && truncate_to != Some(log.log_end().offset()) {
                    frame.push_ages(header, &log.producer_ages(header.leader_epoch));
                }
                State::Aligning(truncate_to.unwrap_or(log_start))
            }
            State::Sending { next: from, sent } if !is_paused => {
                let (batches, next) = self.read(shard, &partition, from).await?;
                let offsets = (partition.high_watermark().offset(), log.log_start().offset());
                // A broker that was deposed during the read may have its successor's records.
                if partition.leader_epoch() != header.leader_epoch {
                    return Err(Cause::NotLeader);
                }
                if !batches.is_empty() || sent != Some(offsets) {
                    let (high_watermark, log_start) = offsets;
                    // Taken after the read, during which compaction may have replaced a segment.
                    let (follows, compacted_end) = (Some(from), log.compacted_end());
                    let position = Position { high_watermark, log_start, follows, compacted_end };
                    // DeleteRecords waits until the followers have the new log start. A successor
                    // below the minimum ISR could not advance its high watermark by itself.
                    let may_wait = batches.is_empty()
                        && self.version >= V4
                        && !has_consumers
                        && partition.can_spare_a_replica()
                        && sent.is_some_and(|(_, sent_start)| sent_start == log_start);
                    match may_wait {
                        true => frame.push_unawaited(header, position),
                        false => frame.push_batches(header, position, batches),
                    }
                }
                State::Sending { next, sent: Some(offsets) }
            }
            _ => return Ok(()),
        };
        self.change(header, |current| current.state = state);
        Ok(())
    }

    /// Returns the batches from `from` on that the throttle allows, and the offset after them.
    async fn read(
        &self,
        shard: &Shard,
        partition: &Partition,
        from: Offset,
    ) -> Result<(Vec<Bytes>, Offset), Cause> {
        let (key, throttle) = (partition.key, &shard.replication.throttles.sent);
        let is_throttled = is_throttled(shard, partition);
        // Producers wait for the ISR, so its members are counted but never paused.
        if is_throttled
            && !partition.is_in_sync(self.follower.broker)
            && let Some(pause) = throttle.pause(shard.reactor.now())
        {
            self.ready.mark_ready_after(&shard.reactor, key, pause);
            return Ok((Vec::new(), from));
        }
        let (paces, follower) = (&shard.replication.throttles.balancer, self.follower.broker);
        let is_paced = paces.applies_to(partition, follower);
        if is_paced && let Some(pause) = paces.pause(partition, follower, shard.reactor.now()) {
            self.ready.mark_ready_after(&shard.reactor, key, pause);
            return Ok((Vec::new(), from));
        }
        let bytes_max = if is_paced { PACED_BYTES } else { PARTITION_BYTES };
        let (batches, next) = match partition.read_for_follower(from, bytes_max).await {
            Ok(read) => read,
            Err(ReadError::OffsetOutOfRange { .. }) => return Err(Cause::OffsetOutOfRange),
            Err(error) => {
                let (topic, partition) = (&partition.topic, key.1.0);
                warn!(%topic, partition, "a follower cannot be served: {error}");
                return Err(Cause::ReadFailed);
            }
        };
        if is_throttled {
            throttle.take(batches.iter().map(Bytes::len).sum(), shard.reactor.now());
        }
        if is_paced {
            paces.take(key, follower, batches.iter().map(Bytes::len).sum());
        }
        if from < next && next < partition.log.log_end().offset() {
            self.ready.mark_ready(key);
        }
        Ok((batches, next))
    }

    fn reject(&self, shard: &Shard, header: Header, frame: &mut LeaderFrame) {
        if self.is_current(header) {
            self.subscriptions.borrow_mut().remove(&header.key);
            self.unsubscribe(shard, header.key);
        }
        frame.push_reject(header);
    }
}

/// Has the controller remove the replica on `broker` from the ISR and the ELR.
fn report_lost(shard: &Shard, partition: &Partition, broker: BrokerId) {
    let Some(epoch) = shard.image.current().broker(broker).map(|known| known.epoch) else { return };
    if shard
        .replication
        .feeds
        .lost
        .borrow_mut()
        .entry((broker, epoch))
        .or_default()
        .insert(partition.key)
    {
        warn!(
            topic = %partition.topic, partition = partition.key.1.0, broker = broker.0,
            "a replica lacks committed records: it leaves the ISR and will copy them again"
        );
    }
    shard.replication.isr_checks.request(partition.key);
}

/// Returns whether `leader.replication.throttled.replicas` names this replica.
fn is_throttled(shard: &Shard, partition: &Partition) -> bool {
    let config = partition.config();
    config.leader_replication_throttled_replicas.contains(partition.key.1.0, shard.broker().0)
}
