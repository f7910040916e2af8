//! Keeps the state in step with `_schemas`, and commits decisions to it.
//!
//! One task reads, in rounds that each end at the high watermark. A request waits for a round that
//! begins after its arrival, so it sees every write that was acknowledged before, on any broker.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use futures_util::future::select;
use ringlane_reactor::{Backoff, LocalFuture, Notify, Reactor, Semaphore};
use ringlane_schemas::framing::SchemaId;
use tracing::{debug, info};

use crate::decide::{Decision, gap};
use crate::error::{Error, NOT_PERMITTED, Result, STORE_FAILED, TIMED_OUT};
use crate::log::{Append, Appended, BATCH_BYTES_MAX, Chunk, Log, Position, Read};
use crate::records::{self, Change};
use crate::state::State;
use crate::subject::{self, DEFAULT_CONTEXT};

/// Without requests, the state is at most this old.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// A leader that takes longer may have been replaced.
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// Long enough for an election.
const SYNC_TIMEOUT: Duration = Duration::from_secs(10);
const WRITE_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a request waits that can also be served from an older state.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(100);
const FAILURE_BACKOFF: Duration = Duration::from_millis(100);
const CONFLICT_BACKOFF_MAX: Duration = Duration::from_millis(16);
/// More is decoded off the shard.
const INLINE_BYTES_MAX: usize = 16 << 10;
/// Other tasks run after so many records.
const RECORDS_AT_ONCE: usize = 200;

/// A broker's copy of the registry.
pub struct Store {
    reactor: Reactor,
    log: Box<dyn Log>,
    broker: i32,
    state: RefCell<State>,
    /// The state has every record before it, and may have more.
    position: Cell<Position>,
    rounds: Rounds,
    writer: Semaphore,
    write_count: Cell<u64>,
}

/// The rounds of reading, numbered from 1.
#[derive(Default)]
struct Rounds {
    begun: Cell<u64>,
    ended: Cell<u64>,
    /// The last that succeeded, and the last that did so with a confirmed leader.
    succeeded: [Cell<u64>; 2],
    /// Whether another is wanted, and whether it must confirm the leader.
    wanted: Cell<Option<bool>>,
    /// Why the last one failed.
    failure: RefCell<Option<String>>,
    requested: Notify,
    finished: Notify,
}

/// What a store reports as metrics.
pub struct Statistics {
    /// Subjects, soft-deleted ones included.
    pub subjects: usize,
    /// Schema ids.
    pub schemas: usize,
    /// Records that could not be used.
    pub skipped_records: u64,
    /// Changes that this broker has committed.
    pub writes: u64,
    /// Whether the last attempt to read the topic succeeded.
    pub is_current: bool,
}

impl Store {
    /// Creates an empty store for this broker. [`Store::run`] fills it.
    pub fn new(reactor: &Reactor, log: Box<dyn Log>, broker: i32) -> Self {
        Self {
            reactor: reactor.clone(),
            log,
            broker,
            state: RefCell::default(),
            position: Cell::default(),
            rounds: Rounds::default(),
            writer: Semaphore::default(),
            write_count: Cell::default(),
        }
    }

    /// Follows the topic forever.
    #[inline(never)]
    pub fn run(&self) -> LocalFuture<'_, ()> {
        Box::pin(async move {
            let rounds = &self.rounds;
            loop {
                let (round, confirms_leader) =
                    (rounds.begun.get() + 1, rounds.wanted.take() == Some(true));
                rounds.begun.set(round);
                let failure = Box::pin(self.catch_up(confirms_leader)).await.err();
                let has_failed = failure.is_some();
                match &failure {
                    Some(reason) => debug!("the schema registry cannot read _schemas: {reason}"),
                    None => rounds.succeeded[..=usize::from(confirms_leader)]
                        .iter()
                        .for_each(|it| it.set(round)),
                }
                rounds.failure.replace(failure);
                rounds.ended.set(round);
                rounds.finished.notify_all();
                if has_failed {
                    self.reactor.sleep(FAILURE_BACKOFF).await;
                }
                if rounds.wanted.get().is_none() {
                    select(
                        rounds.requested.notified(),
                        Box::pin(self.reactor.sleep(POLL_INTERVAL)),
                    )
                    .await;
                }
            }
        })
    }

    /// Reads up to the high watermark. A state that is loaded from the start stays aside until it
    /// is complete.
    async fn catch_up(&self, mut confirms_leader: bool) -> std::result::Result<(), String> {
        let (mut from, began_at) = (self.position.get(), self.reactor.now());
        let mut loading: Option<RefCell<State>> = None;
        loop {
            let read =
                self.reactor.timeout(READ_TIMEOUT, self.log.read(Read { from, confirms_leader }));
            let Chunk { is_restart, batches, next, end } =
                read.await.map_err(|_| "the partition leader does not respond")??;
            if is_restart {
                (loading, from) = (Some(RefCell::default()), Position::default());
            }
            let changes = self.decode(batches, from.offset).await?;
            self.apply(loading.as_ref().unwrap_or(&self.state), changes).await;
            (from, confirms_leader) = (next, false);
            if loading.is_none() {
                self.position.set(next);
            }
            if next.offset >= end {
                break;
            }
        }
        if let Some(mut loaded) = loading.map(RefCell::into_inner) {
            let (schemas, elapsed) = (loaded.schema_count(), self.reactor.now() - began_at);
            info!(
                schemas,
                ms = elapsed.as_millis() as u64,
                "the schema registry has loaded _schemas"
            );
            // If the topic lost records, their ids may still be in use.
            loaded.continue_ids_of(&self.state.borrow());
            let previous = self.state.replace(loaded);
            self.position.set(from);
            if previous.schema_count() > RECORDS_AT_ONCE {
                let _ = self.reactor.compute(move || drop(previous)).await;
            }
        }
        Ok(())
    }

    async fn decode(
        &self,
        batches: Vec<u8>,
        from: i64,
    ) -> std::result::Result<Vec<Vec<Change>>, String> {
        let is_small = batches.len() <= INLINE_BYTES_MAX;
        let decode = move || records::decode_batches(&batches, from);
        if is_small {
            decode()
        } else {
            self.reactor.compute(decode).await.map_err(|it| it.to_string())?
        }
    }

    /// Requests never see half of a batch.
    async fn apply(&self, state: &RefCell<State>, batches: Vec<Vec<Change>>) {
        let mut count = 0;
        for changes in batches {
            count += changes.len();
            changes.into_iter().for_each(|change| state.borrow_mut().apply(change));
            if count >= RECORDS_AT_ONCE {
                count = 0;
                self.reactor.yield_now().await;
            }
        }
    }

    fn request_round(&self, confirms_leader: bool) -> u64 {
        let rounds = &self.rounds;
        rounds.wanted.set(rounds.wanted.get().max(Some(confirms_leader)));
        rounds.requested.notify_all();
        rounds.begun.get() + 1
    }

    /// Waits until a round that begins after this call has succeeded.
    async fn next_round(&self, confirms_leader: bool) {
        let (rounds, first) = (&self.rounds, self.rounds.begun.get() + 1);
        while rounds.succeeded[usize::from(confirms_leader)].get() < first {
            let round = self.request_round(confirms_leader);
            while rounds.ended.get() < round {
                rounds.finished.notified().await;
            }
        }
    }

    /// Waits until the state has every write that was acknowledged before this call.
    pub(crate) async fn sync(&self) -> Result<()> {
        self.reactor.timeout(SYNC_TIMEOUT, self.next_round(true)).await.map_err(|_| {
            let reason =
                self.rounds.failure.borrow().clone().unwrap_or("it is being loaded".into());
            Error::new(STORE_FAILED, format!("The topic _schemas is unavailable: {reason}."))
        })
    }

    /// Like [`Self::sync`], but gives up soon: known schemas stay readable without a leader.
    pub(crate) async fn refresh(&self) {
        if self.rounds.failure.borrow().is_some() {
            self.request_round(false);
        } else {
            let _ = self.reactor.timeout(REFRESH_TIMEOUT, self.next_round(false)).await;
        }
    }

    pub(crate) fn with<T>(&self, look: impl FnOnce(&State) -> T) -> T {
        look(&self.state.borrow())
    }

    /// Decides on the latest state, and commits the records if that state still is the latest.
    /// Otherwise it decides again. Call [`Self::sync`] first.
    pub(crate) async fn write<T>(&self, decide: impl Fn(&State) -> Decision<T>) -> Result<T> {
        let (mut obstacle, mut delay) = ("other writes".to_owned(), Duration::ZERO);
        let mut backoff = Backoff::new(Duration::from_millis(1), CONFLICT_BACKOFF_MAX);
        let attempts = async {
            let _turn = self.writer.acquire().await;
            loop {
                self.next_round(false).await;
                let (at, (value, changes)) = (self.position.get(), self.with(&decide)?);
                if changes.is_empty() {
                    return Ok(value);
                }
                // Nothing is awaited between this and the log's check that the topic is no mirror.
                let promotion = self.log.promotion();
                let gap = promotion.and_then(|it| self.with(|state| gap(state, it, &changes)));
                let is_gap = gap.is_some();
                match self.append(at, gap.map_or(changes, |gap| vec![gap])).await? {
                    None if is_gap => {}
                    None => return Ok(value),
                    Some(reason) => obstacle = reason,
                }
                self.reactor.sleep(std::mem::replace(&mut delay, backoff.next_delay())).await;
            }
        };
        let result = self.reactor.timeout(WRITE_TIMEOUT, attempts).await;
        result.unwrap_or_else(|_| {
            let obstacle = self.rounds.failure.borrow().clone().unwrap_or(obstacle);
            let message = format!("The write timed out, and may still take effect: {obstacle}.");
            Err(Error::new(TIMED_OUT, message))
        })
    }

    /// Returns why the writer must try again, if it must.
    async fn append(&self, at: Position, changes: Vec<Change>) -> Result<Option<String>> {
        let batch =
            records::encode_batch(changes, self.reactor.wall_clock_ms()).map_err(|why| {
                Error::new(NOT_PERMITTED, format!("The change cannot be stored: {why}."))
            })?;
        if batch.len() > BATCH_BYTES_MAX {
            let message = "The change exceeds 4 MiB. Delete the versions one at a time.";
            return Err(Error::new(NOT_PERMITTED, message));
        }
        match self.log.append(Append { at, writer: self.broker, batch }).await {
            Ok(Appended::Committed) => self.write_count.set(self.write_count.get() + 1),
            Ok(Appended::Retry(reason)) => return Ok(Some(reason)),
            Ok(Appended::Refused(reason)) => return Err(Error::new(NOT_PERMITTED, reason)),
            Err(reason) => {
                let message = format!("The write failed, but may still take effect: {reason}.");
                return Err(Error::new(STORE_FAILED, message));
            }
        }
        Ok(None)
    }

    /// Like [`Self::unregistered_in`], for the default context.
    ///
    /// # Errors
    /// As that.
    pub async fn unregistered(
        &self,
        ids: &[SchemaId],
        fits: impl Fn(&str) -> bool,
    ) -> Result<Vec<SchemaId>> {
        self.unregistered_in(DEFAULT_CONTEXT, ids, fits).await
    }

    /// Returns those of `ids` that no subject of `context` has whose unqualified name `fits`. It
    /// never returns one that was registered before the call.
    ///
    /// # Errors
    /// If an id is unknown here, and the topic cannot be read to its end.
    pub async fn unregistered_in(
        &self,
        context: &str,
        ids: &[SchemaId],
        fits: impl Fn(&str) -> bool,
    ) -> Result<Vec<SchemaId>> {
        let missing = |state: &State| {
            let known = state.ids(context);
            let is_used = |id: &i32| known.uses(*id).any(|it| fits(subject::split(it.0).1));
            ids.iter()
                .copied()
                .filter(|id| !known.find(*id).iter().any(is_used))
                .collect::<Vec<_>>()
        };
        if self.with(missing).is_empty() {
            return Ok(Vec::new());
        }
        self.sync().await?;
        Ok(self.with(missing))
    }

    /// Returns its metrics.
    pub fn statistics(&self) -> Statistics {
        self.with(|state| Statistics {
            subjects: state.subject_count(),
            schemas: state.schema_count(),
            skipped_records: state.skipped_count,
            writes: self.write_count.get(),
            is_current: self.rounds.ended.get() > 0 && self.rounds.failure.borrow().is_none(),
        })
    }
}
