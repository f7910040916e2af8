//! Reads records: fetches from the leaders of the assigned partitions, one request a leader at a time, and hands out what
//! came, partition by partition. While one piece is used the next fetch is under way.
//!
//! Partitions take turns (KIP-74). A position belongs to one id of its topic (KIP-516), and is
//! never applied to a topic that was created again under the same name.

mod aborted;
mod assigned;
mod fetch;
mod fetched;
mod once;
mod requests;
mod reset;
mod source;
mod state;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::Notify;
use ringlane_wire::Uuid;

use crate::client::Client;
use crate::error::Error;
use crate::offsets::Position;
use requests::Shared;
use source::Place;

pub use fetched::Fetched;
pub use once::{Extent, fetch_once};
pub use reset::{PositionReset, ResetCause};

/// What to do when the offset to read from is no longer there (`auto.offset.reset`).
///
/// A topic that was deleted and created again is read from its start, even with `Latest`: all its
/// records are newer than the position. With `Fail` that is OFFSET_OUT_OF_RANGE until a seek.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OffsetReset {
    /// Go on with the first record there is.
    Earliest,
    /// Go on behind the last.
    Latest,
    /// Fail.
    Fail,
}

/// Which records a consumer sees (`isolation.level`, KIP-98).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Isolation {
    /// All, as soon as they are acknowledged; also those of transactions that are open or were aborted.
    #[default]
    ReadUncommitted = 0,
    /// Those of committed transactions and those of none, up to the first transaction that is still open.
    ReadCommitted = 1,
}

/// The settings of a consumer. Kafka's name of each stands beside it.
#[derive(Clone, Debug)]
pub struct ConsumerConfig {
    /// A broker answers once it has this many bytes (`fetch.min.bytes`) ...
    pub min_bytes: i32,
    /// ... or after this long (`fetch.max.wait.ms`).
    pub max_wait: Duration,
    /// The most bytes of an answer (`fetch.max.bytes`); a first batch that is longer comes nevertheless.
    pub max_bytes: i32,
    /// The most bytes of one partition (`max.partition.fetch.bytes`).
    pub partition_max_bytes: i32,
    /// Where to go on when an offset is gone (`auto.offset.reset`).
    pub reset: OffsetReset,
    /// Which records it sees (`isolation.level`).
    pub isolation: Isolation,
    /// Whether the CRC of each batch is checked (`check.crcs`).
    pub check_crcs: bool,
    /// What a batch may be decompressed, in bytes: more is refused, not allocated.
    pub decompressed_bytes_max: usize,
}

impl Default for ConsumerConfig {
    fn default() -> Self {
        Self {
            min_bytes: 1,
            max_wait: Duration::from_millis(500),
            max_bytes: 50 << 20,
            partition_max_bytes: 1 << 20,
            reset: OffsetReset::Fail,
            isolation: Isolation::ReadUncommitted,
            check_crcs: true,
            decompressed_bytes_max: 1 << 30,
        }
    }
}

/// See the file's head. Control batches are passed over.
pub struct Consumer {
    shared: Rc<Shared>,
}

impl Consumer {
    /// A consumer on `client`, without partitions.
    pub fn new(client: &Client, config: ConsumerConfig) -> Self {
        let follows_topics = config.reset != OffsetReset::Fail;
        Self::with(client, config, follows_topics)
    }

    /// With `follows_topics`, a topic that was created again is read from its start.
    pub(crate) fn with(client: &Client, config: ConsumerConfig, follows_topics: bool) -> Self {
        let shared = Shared {
            client: client.clone(),
            config,
            follows_topics,
            state: RefCell::default(),
            bell: Notify::new(),
        };
        Self { shared: Rc::new(shared) }
    }

    /// Reads these partitions from now on, and no others. What was fetched and not handed out yet is dropped.
    /// A partition that it keeps stays paused. New ones take their first turns in this order.
    pub fn assign<'a>(&mut self, partitions: impl IntoIterator<Item = (&'a str, i32, Position)>) {
        let mut names: BTreeSet<Rc<str>> = BTreeSet::new();
        let mut place = |topic: &str, partition: i32| {
            let name = names.get(topic).cloned().unwrap_or_else(|| topic.into());
            names.insert(name.clone());
            (name, partition)
        };
        let positions = partitions.into_iter();
        let positions = positions.map(|(topic, index, position)| (place(topic, index), position));
        self.shared.state.borrow_mut().assign(positions);
        self.shared.refresh();
    }

    /// Reads a partition from `position` on. Nothing that was fetched of it before is handed out.
    /// Other partitions are not affected, and a paused one stays paused.
    ///
    /// # Errors
    /// `Invalid` if the partition is not assigned, or the offset is negative.
    pub fn seek(&mut self, topic: &str, partition: i32, position: Position) -> Result<(), Error> {
        let place = self.assigned(topic, partition)?;
        if let Position::Offset(offset @ ..0) = position {
            return Err(Error::Invalid(format!("cannot seek to the negative offset {offset}")));
        }
        let mut state = self.shared.state.borrow_mut();
        let assigned = state.discard(&place);
        assigned.seek(position);
        if assigned.topic_id().is_none() {
            state.stale.insert(place.0);
        }
        state.metadata_version = None;
        drop(state);
        self.shared.refresh();
        Ok(())
    }

    /// Hands out nothing of a partition until [`Self::resume`]. It keeps its position, and what
    /// was fetched already.
    ///
    /// # Errors
    /// `Invalid` if the partition is not assigned.
    pub fn pause(&mut self, topic: &str, partition: i32) -> Result<(), Error> {
        let place = self.assigned(topic, partition)?;
        self.shared.state.borrow_mut().pause(&place);
        Ok(())
    }

    /// Ends the pause of a partition, if it has one.
    ///
    /// # Errors
    /// `Invalid` if the partition is not assigned.
    pub fn resume(&mut self, topic: &str, partition: i32) -> Result<(), Error> {
        let place = self.assigned(topic, partition)?;
        self.shared.state.borrow_mut().resume(&place);
        Ok(())
    }

    /// Returns the partitions that are paused.
    pub fn paused(&self) -> Vec<(Rc<str>, i32)> {
        let state = self.shared.state.borrow();
        let paused = state.partitions.iter().filter(|(_, assigned)| assigned.is_paused);
        paused.map(|(place, _)| place.clone()).collect()
    }

    /// Returns the id of the topic that a partition's position belongs to, once that is known.
    pub fn topic_id(&self, topic: &str, partition: i32) -> Option<Uuid> {
        self.shared.state.borrow().partitions.get(&(topic.into(), partition))?.topic_id()
    }

    /// Says that a partition's position belongs to the topic with `topic_id`, for a caller that
    /// stores offsets. Without this, it belongs to the topic that had the name when it was
    /// assigned.
    ///
    /// # Errors
    /// `Invalid` if the partition is not assigned.
    pub fn set_topic_id(
        &mut self,
        topic: &str,
        partition: i32,
        topic_id: Uuid,
    ) -> Result<(), Error> {
        let place = self.assigned(topic, partition)?;
        let mut state = self.shared.state.borrow_mut();
        if state.assigned(&place).topic_id() != Some(topic_id) {
            state.discard(&place).bind(topic_id);
            state.metadata_version = None;
        }
        Ok(())
    }

    /// Returns the positions that it has reset since the last call, at most one of each partition.
    /// A reset is here before `poll` hands out a record that follows it.
    pub fn take_resets(&mut self) -> Vec<PositionReset> {
        let resets = std::mem::take(&mut self.shared.state.borrow_mut().resets).into_iter();
        let notice = |((topic, partition), cause)| PositionReset { topic, partition, cause };
        resets.map(notice).collect()
    }

    /// Resets the positions in topics that the client knows to have been created again.
    pub(crate) fn follow_topics(&mut self) {
        self.shared.follow_topics();
    }

    fn assigned(&self, topic: &str, partition: i32) -> Result<Place, Error> {
        let place = (topic.into(), partition);
        match self.shared.state.borrow().partitions.contains_key(&place) {
            true => Ok(place),
            false => {
                Err(Error::Invalid(format!("{topic}-{partition} is not assigned to this consumer")))
            }
        }
    }

    /// The next piece of a partition. It can be dropped at any await without losing records.
    ///
    /// # Errors
    /// What does not pass, or not within the client's retry timeout. It may be called again afterwards.
    pub async fn poll(&mut self) -> Result<Fetched, Error> {
        let reactor = self.shared.client.reactor().clone();
        loop {
            let bell = self.shared.bell.notified();
            self.shared.follow_topics();
            let ready = self.shared.state.borrow_mut().take_ready();
            if let Some(ready) = ready {
                self.shared.ask();
                return ready;
            }
            match self.shared.ask() {
                Some(next) => drop(reactor.timeout(next - reactor.now(), bell).await),
                None => bell.await,
            }
        }
    }

    /// Behind the last record of a partition that was handed out; `None` while its position is being looked up.
    pub fn position(&self, topic: &str, partition: i32) -> Option<i64> {
        let state = self.shared.state.borrow();
        state.partitions.get(&(topic.into(), partition))?.position()
    }

    /// The assigned partitions with their positions, as [`Self::position`].
    pub fn positions(&self) -> Vec<(Rc<str>, i32, Option<i64>)> {
        let state = self.shared.state.borrow();
        let positions = state.partitions.iter();
        positions.map(|((topic, p), assigned)| (topic.clone(), *p, assigned.position())).collect()
    }
}
