//! The leader's side: what a follower's shard subscribed to, and the frames that it gets. The
//! connection may be on another shard than the core that leads; that one makes the frames.

use std::rc::{Rc, Weak};

use bytes::Bytes;
use ringlane_batch::Offset;
use ringlane_controller::CoreIndex;
use ringlane_reactor::ShardId;

use super::aligning::common_end;
use super::message::{Ask, Tell, TellFrame};
use crate::partition::{Observer, Partition, PartitionKey};
use crate::peers::Link;
use crate::race::race;
use crate::shard::Shard;
use crate::shard::streams::feeds::{Copied, Feed, State};
use crate::shard::streams::{About, Introduction};

/// A frame is sent once it has this many bytes.
const FRAME_BYTES: usize = 1 << 20;

/// The most that one partition has in a frame, so that others have their turn.
const PARTITION_BYTES: usize = 256 << 10;

/// Serves a follower's connection until it ends.
pub(crate) async fn serve(shard: Rc<Shard>, core: CoreIndex, link: Link) {
    let Ok(first) = link.next().await else { return };
    let Some(follower) = Introduction::decode(first) else { return };
    if core.0 >= shard.reactor.shard_count() {
        return;
    }
    let owner = ShardId(core.0);
    let open = move |shard: &Rc<Shard>| std::future::ready(shard.feeds.open(follower));
    let number = shard.router.call(&shard, owner, open).await;
    race(hear(&shard, owner, number, &link), send(&shard, owner, number, &link)).await;
    let close = move |shard: &Rc<Shard>| {
        shard.feeds.close(number);
        std::future::ready(())
    };
    shard.router.call(&shard, owner, close).await;
}

async fn hear(shard: &Rc<Shard>, owner: ShardId, number: u64, link: &Link) {
    while let Ok(message) = link.next().await {
        let Some(asks) = Ask::decode_all(message) else { return };
        let take = move |shard: &Rc<Shard>| {
            if let Some(feed) = shard.feeds.find(number) {
                asks.into_iter().for_each(|(about, ask)| feed.take(shard, about, ask));
            }
            std::future::ready(())
        };
        shard.router.call(shard, owner, take).await;
    }
}

async fn send(shard: &Rc<Shard>, owner: ShardId, number: u64, link: &Link) {
    loop {
        let next = move |shard: &Rc<Shard>| {
            let shard = shard.clone();
            async move {
                let feed = shard.feeds.find(number)?;
                Some(feed.next_frame(&shard).await)
            }
        };
        let Some(parts) = shard.router.call(shard, owner, next).await else { return };
        if link.send(&parts).await.is_err() {
            return;
        }
    }
}

impl Feed {
    /// Takes up what the follower says.
    fn take(&self, shard: &Rc<Shard>, about: About, ask: Ask) {
        let state = match ask {
            Ask::Subscribe { end, epochs } => State::Subscribed(end, epochs),
            _ if !self.is_current(about) => return,
            Ask::Start(from) => State::Sending { next: from, told: Offset(-1) },
            Ask::Leave => {
                self.copied.borrow_mut().remove(&about.key);
                return;
            }
            Ask::Keeps(end) => return self.keeps(shard, about, end),
            Ask::Pause => return self.pause(about.key, true),
            Ask::Resume => return self.pause(about.key, false),
        };
        self.copied.borrow_mut().insert(about.key, Copied { about, state, is_paused: false });
        self.news.news_of(about.key);
    }

    fn keeps(&self, shard: &Rc<Shard>, about: About, end: Offset) {
        let Some(partition) = self.led(shard, about) else { return };
        let Introduction { broker, broker_epoch } = self.follower;
        if partition.follower_keeps(broker, broker_epoch, end, shard.reactor.now()) {
            shard.may_join.notify_all();
        }
    }

    /// Returns the partition if this shard leads it in that epoch, and the cluster knows the follower's
    /// process.
    fn led(&self, shard: &Shard, about: About) -> Option<Rc<Partition>> {
        let image = shard.image.current();
        let known = image.broker(self.follower.broker)?.epoch;
        let partition = shard.partitions.find(about.key)?;
        let leads = partition.leads() && partition.leader_epoch() == about.leader_epoch;
        (leads && known == self.follower.broker_epoch && !partition.is_stopping())
            .then_some(partition)
    }

    /// Waits until there is something to tell. Returns the parts of a frame.
    async fn next_frame(&self, shard: &Rc<Shard>) -> Vec<Bytes> {
        let mut told = TellFrame::default();
        loop {
            let rings = self.news.rings();
            while let Some(key) = (told.len() < FRAME_BYTES).then(|| self.news.pop()).flatten() {
                self.tell(shard, key, &mut told).await;
            }
            if told.len() > 0 {
                return told.finish();
            }
            rings.await;
        }
    }

    /// Adds what is new in a partition.
    async fn tell(&self, shard: &Rc<Shard>, key: PartitionKey, told: &mut TellFrame) {
        let Some(copied) = self.copied.borrow().get(&key).cloned() else { return };
        let about = copied.about;
        let Some(partition) = self.led(shard, about) else {
            return self.refuse(about, told);
        };
        let is_throttled = is_throttled(shard, &partition);
        let state = match copied.state {
            State::Aligning => return,
            State::Sending { .. } if copied.is_paused => return,
            State::Subscribed(end, epochs) => {
                let log = &partition.log;
                let cut = common_end(&epochs, end, &log.epochs(), log.log_end().offset());
                let start = log.log_start().offset();
                told.push(about, &Tell::Align { cut, start }, Vec::new());
                State::Aligning
            }
            State::Sending { next, told: before } => {
                // Producers wait for those in sync.
                if is_throttled
                    && !partition.is_in_sync(self.follower.broker)
                    && let Some(pause) = shard.throttles.sent.pause(shard.reactor.now())
                {
                    return self.news.news_later(&shard.reactor, key, pause);
                }
                let news: Rc<dyn Observer> = self.news.clone();
                let news: Weak<dyn Observer> = Rc::downgrade(&news);
                partition.observe(news);
                match partition.read_for_follower(next, PARTITION_BYTES).await {
                    Ok((batches, next)) => {
                        let high_watermark = partition.high_watermark().offset();
                        if batches.is_empty() && high_watermark == before {
                            return;
                        }
                        if is_throttled {
                            let bytes = batches.iter().map(Bytes::len).sum();
                            shard.throttles.sent.take(bytes, shard.reactor.now());
                        }
                        let start = partition.log.log_start().offset();
                        let tell = Tell::Batches { high_watermark, start, batches: Bytes::new() };
                        told.push(about, &tell, batches);
                        if next < partition.log.log_end().offset() {
                            self.news.news_of(key);
                        }
                        State::Sending { next, told: high_watermark }
                    }
                    // Its next subscription tells it where the log begins now.
                    Err(ringlane_storage::ReadError::OffsetOutOfRange { .. }) => {
                        return self.refuse(about, told);
                    }
                    Err(error) => {
                        let (topic, partition) = (&partition.topic, key.1.0);
                        tracing::warn!(%topic, partition, "a follower cannot be served: {error}");
                        return self.refuse(about, told);
                    }
                }
            }
        };
        // It may have subscribed anew while records were read.
        let mut all = self.copied.borrow_mut();
        if let Some(copied) = all.get_mut(&key).filter(|copied| copied.about == about) {
            copied.state = state;
        }
    }

    fn refuse(&self, about: About, told: &mut TellFrame) {
        if self.is_current(about) {
            self.copied.borrow_mut().remove(&about.key);
        }
        told.push(about, &Tell::Refuse, Vec::new());
    }
}

/// Returns whether the partition is named among those that leaders send at a throttled rate: with
/// this broker, whoever follows.
fn is_throttled(shard: &Shard, partition: &Partition) -> bool {
    let config = partition.config();
    config.leader_replication_throttled_replicas.contains(partition.key.1.0, shard.broker().0)
}
