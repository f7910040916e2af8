//! The leader's side: accepts a follower's subscriptions and acknowledgements. The shard that
//! accepts a connection passes it to the core that leads.

mod feed;
mod flow;
mod frame_size;
mod history;
mod reading;
mod sending;
mod shares;
mod turns;

use std::rc::Rc;

use ringlane_batch::Offset;
use ringlane_controller::{BrokerId, ShardIndex};
use ringlane_isr::{Divergence, LogSummary, Subscriber};
use ringlane_reactor::{ShardId, oneshot, race};
use tracing::warn;

use super::errors::Cause;
use super::message::{Align, FollowerMessage, Introduction, take_receipt};
use super::restarted_leader;
use crate::partition::{Observer, Partition, PartitionHandle};
use crate::peers::{self, Link};
use crate::shard::Shard;
use crate::shard::replication::Header;
use feed::{Feed, State, Subscription};
use flow::Flow;

/// Serves a follower's connection on `core`, until it ends or this future is dropped.
pub(crate) async fn serve(shard: Rc<Shard>, core: ShardIndex, link: Link) {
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

async fn serve_here(shard: &Rc<Shard>, link: &Link) {
    let Ok(first) = link.next().await else { return };
    let Some(Introduction { broker, broker_epoch }) = Introduction::decode(first) else { return };
    let stream = shard.replication.feeds.next.replace(shard.replication.feeds.next.get() + 1);
    let feed =
        Feed::new(shard.clone(), Subscriber { broker, broker_epoch, stream }, link.version());
    let (now, wall_clock_ms) = (shard.reactor.now(), shard.reactor.wall_clock_ms());
    let shared = shard.replication.follower_links.to((broker, broker_epoch), now, wall_clock_ms);
    let flow = Flow::new(shard, shared);
    link.write_behind();
    race(receive(&feed, link, &flow), sending::send(&feed, link, &flow)).await;
    drop(feed);
    // A follower closes its connection whenever it needs no more, so only silence is a sign.
    if link.has_timed_out() {
        peers::note_silence(shard, broker, broker_epoch).await;
    }
}

async fn receive(feed: &Rc<Feed>, link: &Link, flow: &Flow<'_>) {
    while let Ok(mut frame) = link.next().await {
        let Some(received) = take_receipt(&mut frame) else { return };
        flow.acknowledge(received);
        let Some(messages) = FollowerMessage::decode_all(frame) else { return };
        messages.iter().for_each(|(header, message)| feed.handle(*header, message));
        feed.shard.reactor.yield_if_due().await;
    }
}

/// What the follower sends.
impl Feed {
    fn handle(self: &Rc<Self>, header: Header, message: &FollowerMessage) {
        match message {
            FollowerMessage::Subscribe(log) => {
                if let Err(cause) = self.subscribe(header, log) {
                    self.fail(header, cause);
                }
            }
            FollowerMessage::Leave => self.leave(header),
            _ => {
                let Some(current) = self.current(header) else { return };
                match self.led(header, current.partition) {
                    Ok(partition) => self.update(&current, &partition, message),
                    Err(cause) => self.fail(header, cause),
                }
            }
        }
    }

    fn update(&self, current: &Subscription, partition: &Partition, message: &FollowerMessage) {
        match (message, current.state.get()) {
            (FollowerMessage::Ack(ack), _) => {
                if partition.follower_acknowledged(self.follower, *ack, self.shard.reactor.now()) {
                    self.shard.replication.isr_checks.request(partition.key);
                }
                return;
            }
            (FollowerMessage::Start(next), State::Aligning(limit)) if *next <= limit => {
                current.state.set(State::Sending(*next));
            }
            // It would skip records.
            (FollowerMessage::Start(_), _) => return self.reject(current.header),
            (FollowerMessage::Consumers(any), _) => {
                current.has_consumers.set(*any);
                // The last high watermark may be waiting in the open frame.
                current.sent.update(|sent| sent.filter(|_| !any));
            }
            _ => current.is_paused.set(*message == FollowerMessage::Pause),
        }
        current.notify(partition, None);
    }

    /// Compares the logs, and tells the follower where to truncate its own.
    fn subscribe(self: &Rc<Self>, header: Header, log: &LogSummary) -> Result<(), Cause> {
        let (shard, partition) = (&self.shard, self.led(header, header.key.into())?);
        if restarted_leader::protects(shard, &partition, self.follower, log) {
            return Err(Cause::LeaderLostRecords);
        }
        let (truncate_to, cause) = match partition.subscribe(self.follower, log) {
            None => return Err(Cause::SubscriptionEnded),
            Some(Divergence::At(end)) => {
                (Some(end), (end != log.end).then_some(Cause::LogsDiverged))
            }
            Some(Divergence::Disjoint) => (None, Some(Cause::LogsDisjoint)),
            Some(Divergence::Purged) => (None, Some(Cause::MissedPurge)),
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
        let mut align = response(&partition, truncate_to);
        match cause {
            Some(cause) => cause.emit_for(header.key),
            None => {
                align.continues_copy = log.copy.is_some() && partition.leader_log().continues(log)
            }
        }
        self.insert(header, &partition, truncate_to.unwrap_or(align.log_start));
        let mut open = self.open.borrow_mut();
        open.push_align(header, align);
        if truncate_to != Some(partition.log_end()) {
            open.push_ages(header, &partition.log.producer_state().ages(header.leader_epoch));
        }
        self.behind.wake();
        Ok(())
    }

    fn leave(&self, header: Header) {
        // The rejection makes the follower repeat itself until this broker knows that it leads.
        let Ok(partition) = self.led(header, header.key.into()) else { return self.reject(header) };
        self.subscriptions.borrow_mut().remove(&header.key);
        partition.follower_failed(self.follower.broker);
        self.shard.replication.isr_checks.request(header.key);
    }

    fn fail(&self, header: Header, cause: Cause) {
        cause.emit_for(header.key);
        self.reject(header);
    }

    /// Ends the subscription to a partition, and tells the follower.
    fn reject(&self, header: Header) {
        self.unsubscribe(header.key);
        self.open.borrow_mut().push_reject(header);
        self.behind.wake();
    }

    /// Returns the partition if this shard leads it in that epoch, and the follower's process is
    /// the registered one.
    fn led(&self, header: Header, mut handle: PartitionHandle) -> Result<Rc<Partition>, Cause> {
        let shard = &self.shard;
        let registered = shard.image.borrow().broker(self.follower.broker).map(|b| b.epoch);
        let partition = shard.partitions.find_by(&mut handle).ok_or(Cause::NotLeader)?;
        let leads = partition.leads() && partition.leader_epoch() == header.leader_epoch;
        if !leads || partition.is_stopping() {
            return Err(Cause::NotLeader);
        }
        let is_registered = registered == Some(self.follower.broker_epoch);
        is_registered.then_some(partition).ok_or(Cause::SubscriptionEnded)
    }
}

/// Returns the response to a subscription whose log must be truncated to `to`, or emptied.
fn response(partition: &Partition, to: Option<Offset>) -> Align {
    let log = &partition.log;
    let is_compacted = log.config().compaction.is_some() || log.required_end() > Offset::ZERO;
    let source = is_compacted.then(|| partition.as_copy_source());
    Align { source, ..Align::plain(to, log.log_start().offset(), partition.purged_end()) }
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
