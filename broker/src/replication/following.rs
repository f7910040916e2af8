//! The follower's side: one connection from this shard to each core that leads some of its partitions.

use std::collections::BTreeMap;
use std::io;
use std::rc::{Rc, Weak};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ringlane_batch::{LeaderEpoch, Offset, batches};
use ringlane_reactor::Queue;
use ringlane_storage::{AppendError, Origin};
use tracing::{debug, error, warn};

use super::message::{Ask, Tell};
use crate::partition::{Observer, Partition, PartitionKey};
use crate::peers::{Link, Purpose, connect, endpoint};
use crate::race::{Either, race};
use crate::shard::Shard;
use crate::shard::streams::followings::{Copied, Following, Source, State};
use crate::shard::streams::{About, Introduction};

/// How long a follower waits before it connects again.
const RECONNECT_PAUSE: Duration = Duration::from_millis(10);

/// How long it waits before it subscribes again to a partition that was refused: the leader may not
/// have heard of its election yet.
const REFUSED_PAUSE: Duration = Duration::from_millis(20);

/// How long it waits after its own log refused a batch.
const FAILED_PAUSE: Duration = Duration::from_secs(1);

/// Copies what this shard's partitions follow now, and nothing else.
pub(crate) fn follow(shard: &Rc<Shard>) {
    let image = shard.image.current();
    let mut wanted: BTreeMap<Source, BTreeMap<PartitionKey, LeaderEpoch>> = BTreeMap::new();
    for partition in shard.partitions.all() {
        let Some(leader) = partition.followed() else { continue };
        let state = image.partition(&partition.topic, partition.key.1);
        // One that was moved away waits for its removal.
        let state = state.filter(|state| state.is_on(shard.broker()));
        let core = state.and_then(|state| state.core_on(leader));
        if let Some(core) = core.filter(|_| image.is_live(leader)) {
            let of_source = wanted.entry((leader, core)).or_default();
            of_source.insert(partition.key, partition.leader_epoch());
        }
    }
    let mut all = shard.followings.0.borrow_mut();
    for (source, following) in all.iter() {
        following.want(wanted.remove(source).unwrap_or_default());
    }
    for (source, partitions) in wanted {
        let following = Rc::new(Following::default());
        following.want(partitions);
        all.insert(source, following.clone());
        let run = run(shard.clone(), source, following);
        shard.reactor.spawn(Queue::Replication, run).detach();
    }
}

/// Copies from one core until nothing is wanted of it any more.
async fn run(shard: Rc<Shard>, source: Source, following: Rc<Following>) {
    shard.journal_gate.pass().await;
    while !following.copied.borrow().is_empty() {
        match copy(&shard, source, &following).await {
            Ok(()) => continue,
            Err(error) => debug!(leader = source.0.0, "the connection to a leader ended: {error}"),
        }
        following.begin_again();
        shard.reactor.sleep(RECONNECT_PAUSE).await;
    }
    shard.followings.0.borrow_mut().remove(&source);
}

/// Copies over one connection. Returns when nothing is wanted any more.
async fn copy(shard: &Rc<Shard>, source: Source, following: &Rc<Following>) -> io::Result<()> {
    let image = shard.image.current();
    let missing = || io::Error::other("the leader has no address");
    let at = endpoint(&image, &shard.config, source.0, Some(source.1)).ok_or_else(missing)?;
    let broker_epoch = image.broker(shard.broker()).ok_or_else(missing)?.epoch;
    let link = connect(shard, at, Purpose::Replication(source.1), Some(source.0)).await?;
    let introduction = Introduction { broker: shard.broker(), broker_epoch };
    link.send(&[introduction.encode()]).await?;
    let ended =
        race(ask(shard, following, &link, broker_epoch), hear(shard, following, &link)).await;
    match ended {
        Either::First(ended) => ended,
        Either::Second(error) => Err(error),
    }
}

/// Sends what the leader is to know, as it comes up. It ignores a broker that has registered again
/// since it introduced itself with `broker_epoch`.
async fn ask(
    shard: &Rc<Shard>,
    following: &Following,
    link: &Link,
    broker_epoch: i64,
) -> io::Result<()> {
    loop {
        // Every image rings, too.
        let rings = following.news.rings();
        let image = shard.image.current();
        if image.broker(shard.broker()).is_none_or(|own| own.epoch != broker_epoch) {
            return Err(io::Error::other("this broker has registered again"));
        }
        let mut asked = BytesMut::new();
        while let Some(key) = following.news.pop() {
            following.ask(shard, key, &mut asked);
        }
        if !asked.is_empty() {
            link.send(&[asked.freeze()]).await?;
        } else if following.copied.borrow().is_empty() {
            return Ok(());
        } else {
            rings.await;
        }
    }
}

async fn hear(shard: &Rc<Shard>, following: &Rc<Following>, link: &Link) -> io::Error {
    loop {
        let message = match link.next().await {
            Ok(message) => message,
            Err(error) => return error,
        };
        let Some(told) = Tell::decode_all(message) else {
            return io::Error::new(io::ErrorKind::InvalidData, "a leader sent no valid frame");
        };
        for (about, tell) in told {
            following.take(shard, about, tell).await;
        }
    }
}

impl Following {
    /// Subscribes again after a while, unless something else has come up by then.
    fn subscribe_later(self: &Rc<Self>, shard: &Shard, about: About, pause: Duration) {
        let (this, reactor) = (self.clone(), shard.reactor.clone());
        let later = async move {
            reactor.sleep(pause).await;
            if this.is_current(about) {
                this.subscribe_again(about.key);
            }
        };
        shard.reactor.spawn(Queue::Replication, later).detach();
    }

    /// Returns the partition that follows in that epoch.
    fn partition(&self, shard: &Shard, about: About) -> Option<Rc<Partition>> {
        let partition = shard.partitions.find(about.key)?;
        let follows = !partition.leads() && partition.leader_epoch() == about.leader_epoch;
        (follows && !partition.is_gone()).then_some(partition)
    }

    /// Adds to a frame what the leader is to know of a partition.
    fn ask(&self, shard: &Shard, key: PartitionKey, asked: &mut BytesMut) {
        let Some(mut copied) = self.copied.borrow().get(&key).copied() else { return };
        let about = copied.about(key);
        let Some(partition) = self.partition(shard, about) else { return };
        let log = &partition.log;
        match copied.state {
            State::New => {
                let news: Rc<dyn Observer> = self.news.clone();
                let news: Weak<dyn Observer> = Rc::downgrade(&news);
                partition.observe(news);
                let subscribe =
                    Ask::Subscribe { end: log.log_end().offset(), epochs: log.epochs() };
                subscribe.encode(about, asked);
                copied.state = State::Waiting;
            }
            State::Waiting => return,
            State::Aligned => {
                Ask::Start(log.log_end().offset()).encode(about, asked);
                copied.state = State::Running;
            }
            State::Running => {}
        }
        if copied.state == State::Running {
            self.throttle(shard, &partition, &mut copied, asked);
        }
        let keeps = log.acknowledgeable_end();
        if copied.state == State::Running && keeps != copied.told {
            Ask::Keeps(keeps).encode(about, asked);
            copied.told = keeps;
        }
        self.copied.borrow_mut().insert(key, copied);
    }

    /// Has the leader pause when a throttled partition copies too fast, and go on when there is
    /// room.
    fn throttle(
        &self,
        shard: &Shard,
        partition: &Partition,
        copied: &mut Copied,
        asked: &mut BytesMut,
    ) {
        // Producers wait for those in sync.
        let may_pause = is_throttled(shard, partition) && !is_in_sync(shard, partition);
        let pause = match may_pause {
            true => shard.throttles.received.pause(shard.reactor.now()),
            false => None,
        };
        if pause.is_some() != copied.is_paused {
            let ask = if pause.is_some() { Ask::Pause } else { Ask::Resume };
            ask.encode(copied.about(partition.key), asked);
            copied.is_paused = pause.is_some();
        }
        if let Some(pause) = pause {
            self.news.news_later(&shard.reactor, partition.key, pause);
        }
    }

    /// Does what the leader says.
    async fn take(self: &Rc<Self>, shard: &Rc<Shard>, about: About, tell: Tell) {
        if !self.is_current(about) {
            return;
        }
        let Some(partition) = self.partition(shard, about) else { return };
        match tell {
            Tell::Align { cut, start } => {
                // Others go on meanwhile.
                let (this, task_shard) = (self.clone(), shard.clone());
                let align = async move {
                    match partition.align(about.leader_epoch, cut, start).await {
                        Ok(()) => this.set_state(about, State::Aligned),
                        Err(error) => {
                            let (topic, index) = (&partition.topic, partition.key.1.0);
                            warn!(%topic, partition = index, "a follower's log cannot be cut: {error}");
                            this.subscribe_later(&task_shard, about, FAILED_PAUSE);
                        }
                    }
                };
                shard.reactor.spawn(Queue::Replication, align).detach();
            }
            Tell::Batches { high_watermark, start, batches } => {
                // Counted first: the append wakes the task that looks at the throttle.
                if is_throttled(shard, &partition) {
                    shard.throttles.received.take(batches.len(), shard.reactor.now());
                }
                let appended = append(shard, &partition, about.leader_epoch, batches).await;
                if self.partition(shard, about).is_none() {
                    // Another leader was elected meanwhile.
                    return;
                }
                if let Err(error) = appended {
                    self.tell_failure(&partition, &error);
                    return self.subscribe_later(shard, about, FAILED_PAUSE);
                }
                partition.follow_high_watermark(high_watermark);
                self.move_start(shard, about, partition, start);
            }
            Tell::Refuse => self.subscribe_later(shard, about, REFUSED_PAUSE),
        }
    }

    fn tell_failure(&self, partition: &Partition, error: &AppendError) {
        let (topic, index) = (&partition.topic, partition.key.1.0);
        // A log that is offline has said why.
        if partition.log.is_offline().is_none() {
            error!(%topic, partition = index, "a replica cannot take its leader's records: {error}");
        }
    }

    /// Follows the leader's start, in a task of its own: it waits for the disk.
    fn move_start(
        self: &Rc<Self>,
        shard: &Shard,
        about: About,
        partition: Rc<Partition>,
        start: Offset,
    ) {
        let high_watermark = partition.high_watermark();
        let is_behind = start > partition.log.log_start().offset();
        if !is_behind || start > high_watermark.offset() {
            return;
        }
        let mut copied = self.copied.borrow_mut();
        let copied = copied.get_mut(&about.key);
        if copied.is_none_or(|copied| std::mem::replace(&mut copied.is_moving_start, true)) {
            return;
        }
        let this = self.clone();
        let move_start = async move {
            let moved = partition.log.delete_records_before(start, high_watermark).await;
            if let Err(error) = moved {
                debug!(topic = %partition.topic, "the start of a replica has not moved: {error}");
            }
            if let Some(copied) = this.copied.borrow_mut().get_mut(&about.key) {
                copied.is_moving_start = false;
            }
        };
        shard.reactor.spawn(Queue::Background, move_start).detach();
    }
}

/// Returns whether this replica is named among those that follow at a throttled rate.
fn is_throttled(shard: &Shard, partition: &Partition) -> bool {
    let config = partition.config();
    config.follower_replication_throttled_replicas.contains(partition.key.1.0, shard.broker().0)
}

/// Returns whether the controller has committed that this replica is in sync.
fn is_in_sync(shard: &Shard, partition: &Partition) -> bool {
    let image = shard.image.current();
    let state = image.partition(&partition.topic, partition.key.1);
    state.is_some_and(|state| state.isr.contains(&shard.broker()))
}

/// Appends the batches of the leader of `epoch` as they are.
async fn append(
    shard: &Shard,
    partition: &Partition,
    epoch: LeaderEpoch,
    records: Bytes,
) -> Result<(), AppendError> {
    for batch in batches(&records) {
        if partition.leader_epoch() != epoch {
            let (found, current) = (epoch, partition.leader_epoch());
            return Err(AppendError::FencedLeaderEpoch { found, current });
        }
        let batch = batch.map_err(|error| AppendError::Malformed(error.to_string()))?;
        if batch.next_offset() <= partition.log.log_end().offset() {
            continue;
        }
        if !batch.crc_is_valid() {
            return Err(AppendError::Malformed("its checksum does not fit".to_owned()));
        }
        let now_ms = shard.reactor.wall_clock_ms();
        partition.append(&mut batch.as_bytes().to_vec(), Origin::Replication, now_ms).await?;
    }
    Ok(())
}
