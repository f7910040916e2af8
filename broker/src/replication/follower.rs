//! The follower's side: keeps one connection from this shard to each core that leads some of its
//! partitions.

mod incoming;
mod outgoing;
mod producers;
mod receipts;

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::LeaderEpoch;
use ringlane_controller::ShardIndex;
use ringlane_controller::{BrokerId, Partition as PartitionState};
use ringlane_reactor::{Backoff, Either, Queue, race};
use ringlane_sorted::SortedSet;
use tracing::{debug, warn};

use super::errors::Cause;
use super::message::{FollowerFrame, Introduction, LeaderMessage};
use crate::partition::Partition;
use crate::peers::{self, Link, Purpose, connect, endpoint};
use crate::shard::Shard;
use crate::shard::replication::Header;
use crate::shard::replication::followings::{Following, Source, Subscription};
use receipts::Receipts;

/// The first and the longest wait before a follower connects again.
const RECONNECT_BACKOFF: Duration = Duration::from_millis(10);
const RECONNECT_BACKOFF_MAX: Duration = Duration::from_millis(200);

/// How long a leader is unreachable before each warning. A dead one is fenced sooner.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// A frame is sent once it has this many bytes. The leader handles a frame without yielding.
const FRAME_BYTES: usize = 64 << 10;

/// Copies what this shard's partitions follow now, and nothing else. It visits only those that were
/// noted as changed.
pub(crate) fn follow(shard: &Rc<Shard>) {
    let followings = &shard.replication.followings;
    for key in shard.partitions.take_changed() {
        shard.metrics.metadata_partitions_visited.increment();
        let wanted = shard.partitions.find(key).and_then(|partition| source_of(shard, &partition));
        if let Some((source, following)) = followings.want(key, wanted) {
            let follower = Follower { shard: shard.clone(), source, following };
            shard.reactor.spawn(Queue::Replication, follower.run()).detach();
        }
    }
    if cfg!(debug_assertions) {
        let all = shard.partitions.all().into_iter();
        let wanted: SortedSet<_> =
            all.filter_map(|it| Some((it.key, source_of(shard, &it)?))).collect();
        assert_eq!(followings.subscribed(), wanted, "every change of a role is noted");
    }
}

/// Returns where a partition is to be copied from, and in which epoch.
fn source_of(shard: &Shard, partition: &Partition) -> Option<(Source, LeaderEpoch)> {
    let (leader, image) = (partition.followed()?, shard.image.borrow());
    let state = image.topic_by_id(partition.key.0)?.partition(partition.key.1)?;
    // One that was moved away waits for its removal, even if it has returned on another core.
    let is_here = state.core_on(shard.broker()) == Some(ShardIndex(shard.reactor.shard().0));
    let core = state.core_on(leader).filter(|_| is_here && image.is_live(leader))?;
    Some(((leader, core), partition.leader_epoch()))
}

/// Copies partitions from one core of another broker.
#[derive(Clone)]
struct Follower {
    shard: Rc<Shard>,
    source: Source,
    following: Rc<Following>,
}

impl Follower {
    /// Connects again and again, until no partition is wanted from the source.
    async fn run(self) {
        let (reactor, leader) = (&self.shard.reactor, self.source.0.0);
        self.shard.lifecycle.journal_gate.pass().await;
        let mut backoff = Backoff::new(RECONNECT_BACKOFF, RECONNECT_BACKOFF_MAX);
        let mut warn_at = reactor.now() + WARNING_INTERVAL;
        while !self.following.is_empty() {
            let broker_epochs = self.broker_epochs();
            let ended = match self.connect().await {
                Ok(link) => {
                    let connected_at = reactor.now();
                    let ended = self.copy(&link, broker_epochs).await;
                    self.following.end_all();
                    backoff.reset();
                    // A link that drops large packets lets each new connection succeed.
                    if !link.has_timed_out() || reactor.now() >= connected_at + WARNING_INTERVAL {
                        warn_at = reactor.now() + WARNING_INTERVAL;
                    }
                    ended.map_err(|error| {
                        io::Error::other(format!("replication is failing: {error}"))
                    })
                }
                Err(error) => Err(error),
            };
            let Err(error) = ended else { continue };
            Cause::ConnectionLost.emit();
            peers::check(&self.shard, self.source.0).await;
            if reactor.now() >= warn_at {
                warn_at = reactor.now() + WARNING_INTERVAL;
                warn!(leader, "{error}; check the network and its advertised.listeners");
            } else {
                debug!(leader, "replication is interrupted: {error}");
            }
            reactor.sleep(backoff.next_delay()).await;
        }
        self.shard.replication.followings.close(self.source);
    }

    /// Returns the broker epochs of this broker and of the leader.
    fn broker_epochs(&self) -> [Option<i64>; 2] {
        let image = self.shard.image.borrow();
        [self.shard.broker(), self.source.0].map(|id| image.broker(id).map(|broker| broker.epoch))
    }

    async fn connect(&self) -> io::Result<Link> {
        let (image, (leader, core)) = (self.shard.image.current(), self.source);
        let at = endpoint(&image, &self.shard.config, leader, Some(core));
        let at = at.ok_or_else(|| io::Error::other("the leader has no address"))?;
        let link = connect(&self.shard, at, Purpose::Replication(core), Some(leader)).await;
        link.map_err(|error| io::Error::other(format!("cannot reach the leader at {at}: {error}")))
    }

    /// Copies over one connection. Returns when no partition is wanted any more.
    async fn copy(&self, link: &Link, broker_epochs: [Option<i64>; 2]) -> io::Result<()> {
        let unregistered = || io::Error::other("this broker is not registered");
        let broker_epoch = broker_epochs[0].ok_or_else(unregistered)?;
        link.send(&[Introduction { broker: self.shard.broker(), broker_epoch }.encode()]).await?;
        link.write_behind();
        let receipts = RefCell::default();
        match race(self.send(link, &receipts, broker_epochs), self.receive(link, &receipts)).await {
            Either::First(ended) | Either::Second(ended) => ended,
        }
    }

    async fn send(
        &self,
        link: &Link,
        receipts: &RefCell<Receipts>,
        broker_epochs: [Option<i64>; 2],
    ) -> io::Result<()> {
        let (reactor, ready) = (&self.shard.reactor, &self.following.ready);
        loop {
            // A change of the brokers notifies, too.
            let notified = ready.notified();
            if self.broker_epochs() != broker_epochs {
                return Err(io::Error::other(
                    "the leader or the follower has registered with a new broker epoch",
                ));
            }
            if self.following.next_retry().is_some() {
                self.following.retry_due(reactor.now());
            }
            let mut frame = FollowerFrame::default();
            while let Some(key) = (frame.len() < FRAME_BYTES).then(|| ready.pop()).flatten() {
                self.advance(key, &mut frame);
            }
            let receipt_due = receipts.borrow().due();
            if frame.len() > 0 || receipt_due.is_some_and(|due| due <= reactor.now()) {
                let received = receipts.borrow_mut().report(reactor.coarse_now());
                link.send(&[frame.finish(received)]).await?;
            } else if self.following.is_empty() {
                return Ok(());
            } else if let Some(due) =
                self.following.next_retry().into_iter().chain(receipt_due).min()
            {
                race(notified, reactor.sleep_until(due)).await;
            } else {
                notified.await;
            }
        }
    }

    async fn receive(&self, link: &Link, receipts: &RefCell<Receipts>) -> io::Result<()> {
        let malformed = || io::Error::other("the leader sent a malformed frame");
        let handshake_bytes = link.read_bytes();
        let on_read = || {
            let (bytes, now) =
                (link.read_bytes() - handshake_bytes, self.shard.reactor.coarse_now());
            if receipts.borrow_mut().receive(bytes, now) {
                self.following.ready.wake();
            }
        };
        loop {
            let frame = link.next_with(on_read).await?;
            let frame_bytes = frame.len();
            self.shard.metrics.replication_bytes_received.add(frame_bytes as u64);
            let messages = LeaderMessage::decode_all(frame);
            for (header, message) in messages.ok_or_else(malformed)? {
                self.handle(header, message, frame_bytes).await;
                self.shard.reactor.yield_if_due().await;
            }
        }
    }

    /// Returns the partition, while it follows in the subscription's epoch.
    fn partition(&self, current: &mut Subscription) -> Option<Rc<Partition>> {
        let partition = self.shard.partitions.find_by(&mut current.partition)?;
        follows(&partition, current.header).then_some(partition)
    }

    fn is_in_sync(&self, partition: &Partition) -> bool {
        self.is_listed(partition, |state| &state.isr)
    }

    fn is_electable(&self, partition: &Partition) -> bool {
        self.is_in_sync(partition) || self.is_listed(partition, |state| &state.elr)
    }

    fn is_listed(&self, partition: &Partition, list: fn(&PartitionState) -> &[BrokerId]) -> bool {
        let image = self.shard.image.borrow();
        let state = image.partition(&partition.topic, partition.key.1);
        state.is_some_and(|state| list(state).contains(&self.shard.broker()))
    }

    /// Returns whether `follower.replication.throttled.replicas` names this replica.
    fn is_throttled(&self, partition: &Partition) -> bool {
        let (index, broker) = (partition.key.1.0, self.shard.broker().0);
        partition.config().follower_replication_throttled_replicas.contains(index, broker)
    }
}

fn follows(partition: &Partition, header: Header) -> bool {
    partition.followed().is_some()
        && partition.leader_epoch() == header.leader_epoch
        && !partition.is_gone()
}
