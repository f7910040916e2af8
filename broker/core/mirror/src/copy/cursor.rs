//! Copies one partition in one leader epoch. Its position is the log end, so nothing else needs to
//! survive a failover.
//!
//! A cursor appends only while it is *checked*: the source's current leader has the copy's last
//! batch. Every error and every election at the source makes it check again. While it runs, it also
//! sends the source's epoch of that batch, which works where compaction has removed the batch.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::{BatchView, Offset};
use ringlane_controller::Topic;
use ringlane_reactor::{Backoff, Instant};
use ringlane_wire::{ErrorCode, Uuid};
use tracing::{debug, error, info, warn};

use super::streams::is_repartition;
use crate::batch::{self, Likeness, SPAN_MAX};
use crate::error::{Error, Result};
use crate::host::{Host, Replica};
use crate::source::records::{Fetched, Read, Target};
use crate::source::{Leader, SourceTopic};
use crate::stored::{self, Cause, Link, Stop};

/// A check needs only one batch. A larger one arrives when it is the first of a response.
const CHECK_BYTES: usize = 64 << 10;
const BACKOFF: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// How often the source must deny a topic. One of its brokers may not know a new topic yet.
const MISSES_MIN: u32 = 4;
/// A gap takes one segment for each [`SPAN_MAX`] offsets, until the log start passes it.
pub(crate) const GAP_MAX: i64 = SPAN_MAX << 14;
/// A shorter `delete.retention.ms` would stop a partition at every restart.
pub(crate) const LAG_MS_MIN: i64 = 5 * 60_000;

const REMEDY: &str = "delete the topic here to copy it again, or promote it with --force";

/// Returns how far a compacted partition may be behind before it can miss tombstones and markers.
pub(super) fn lag_ms_max(replica: &dyn Replica) -> Option<i64> {
    Some(replica.delete_retention_ms()?.max(LAG_MS_MIN))
}

/// What a response leaves to be done.
#[derive(PartialEq, Eq)]
pub(super) enum Next {
    Fetch,
    /// The position may be outside the source's log: call [`Cursor::locate`].
    Locate,
}

pub(super) struct Cursor {
    host: Rc<dyn Host>,
    pub(super) replica: Rc<dyn Replica>,
    pub(super) link: Rc<Link>,
    pub(super) route: Cell<Option<(Uuid, Leader)>>,
    pub(super) is_checked: Cell<bool>,
    /// The source's epoch of the last batch, or -1.
    pub(super) last_epoch: Cell<i32>,
    /// The source cannot send the last batch, so the next check goes by this epoch alone.
    pub(super) check_epoch: Cell<Option<i32>>,
    /// A check by epoch has not decided, so only the batch can. Repeating that check would take
    /// every turn from the fetch of the batch.
    pub(super) needs_batch: Cell<bool>,
    /// Only from a checked leader, because it deletes records here.
    pub(super) source_start: Cell<i64>,
    pub(super) source_end: Cell<Option<i64>>,
    /// The log end before the last response. The next fetch waits until that is committed, so
    /// followers stay in sync.
    awaited: Cell<Offset>,
    /// The batches before this offset have their append times from the source.
    dated_end: Cell<i64>,
    pub(super) stop: RefCell<Option<Stop>>,
    pub(super) error: RefCell<Option<String>>,
    failures: Cell<u32>,
    misses: Cell<u32>,
    retry_at: Cell<Instant>,
}

/// Where and when to fetch.
impl Cursor {
    pub(super) fn new(host: Rc<dyn Host>, replica: Rc<dyn Replica>, link: Rc<Link>) -> Self {
        Self {
            stop: RefCell::new(stored::stop(&host.image(), replica.key())),
            host,
            replica,
            link,
            route: Cell::new(None),
            is_checked: Cell::new(false),
            last_epoch: Cell::new(-1),
            check_epoch: Cell::new(None),
            needs_batch: Cell::new(false),
            source_start: Cell::new(0),
            source_end: Cell::new(None),
            awaited: Cell::new(Offset::ZERO),
            dated_end: Cell::new(0),
            error: RefCell::default(),
            failures: Cell::new(0),
            misses: Cell::new(0),
            retry_at: Cell::default(),
        }
    }

    fn end(&self) -> Offset {
        self.replica.offsets().end
    }

    fn cause(&self) -> Option<Cause> {
        self.stop.borrow().as_ref().map(|stop| stop.cause)
    }

    /// Does nothing in a release build.
    fn check_invariants(&self) {
        debug_assert!(!self.is_checked.get() || self.cause().is_none(), "a stop ends the copying");
        debug_assert!(
            !self.replica.is_leading() || self.awaited.get() <= self.end(),
            "a leader waits only for records that it has"
        );
    }

    /// Takes the source's metadata. Returns whether the route has changed.
    pub(super) fn reroute(&self, topic: Option<&SourceTopic>) -> bool {
        let is_replaced = topic.is_some_and(|topic| topic.replaces(self.link.source_id));
        let topic = topic.filter(|it| it.error_code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        let topic = topic.filter(|_| !is_replaced);
        self.misses.set(if topic.is_none() { self.misses.get().saturating_add(1) } else { 0 });
        if self.misses.get() >= MISSES_MIN && matches!(self.cause(), None | Some(Cause::Missing)) {
            let fate = if is_replaced { "deleted and re-created" } else { "deleted" };
            self.halt(Cause::Missing, format!("the source's topic was {fate}; {REMEDY}"));
        }
        let target = Target::new(&self.link.source_name, topic, self.replica.key().1.0);
        let route = target.inspect_err(|error| self.fail(error)).ok().map(|it| (it.id, it.leader));
        let has_changed = self.route.replace(route) != route;
        if has_changed {
            self.is_checked.set(false);
            self.needs_batch.set(false);
            self.retry_at.take();
        }
        self.check_invariants();
        has_changed
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        let is_stopped = || match self.cause() {
            Some(Cause::Diverged) => true,
            Some(Cause::Purged) => self.is_overdue(),
            _ => false,
        };
        now >= self.retry_at.get() && self.replica.is_leading() && !is_stopped()
    }

    /// Returns whether the source has had the time to purge what the copy has not seen.
    fn is_overdue(&self) -> bool {
        lag_ms_max(&*self.replica).is_some_and(|max| {
            let link = stored::link(&self.host.image(), self.replica.key().0);
            let now_ms = self.host.reactor().wall_clock_ms();
            link.is_some_and(|link| now_ms.saturating_sub(link.caught_up_ms) > max)
        })
    }

    pub(super) fn awaits_commit(&self) -> bool {
        self.replica.offsets().high_watermark < self.awaited.get()
    }

    pub(super) fn has_backlog(&self) -> bool {
        !self.is_checked.get() || self.source_end.get() > Some(self.end().0)
    }

    pub(super) fn next_read(&self, bytes_max: usize) -> Option<Read<'_>> {
        let ((id, leader), end) = (self.route.get()?, self.end().0);
        let (topic, index) = (self.link.source_name.as_str(), self.replica.key().1.0);
        let target = Target { topic, id, index, leader };
        Some(if self.is_checked.get() || end == 0 {
            Read { target, offset: end, last_epoch: self.last_epoch.get(), bytes_max }
        } else if let Some(last_epoch) = self.check_epoch.get() {
            Read { target, offset: end, last_epoch, bytes_max }
        } else {
            Read { target, offset: end - 1, last_epoch: -1, bytes_max: CHECK_BYTES }
        })
    }

    pub(super) fn fail(&self, error: &Error) {
        self.error.replace(Some(error.to_string()));
        self.back_off();
    }

    fn back_off(&self) {
        let failures = self.failures.replace((self.failures.get() + 1).min(8));
        self.retry_at.set(
            self.host.reactor().now() + Backoff::new(BACKOFF, BACKOFF_MAX).delay_after(failures),
        );
        self.is_checked.set(false);
    }

    fn halt(&self, cause: Cause, reason: String) {
        self.back_off();
        self.error.take();
        self.check_epoch.take();
        let is_new = self.cause() != Some(cause);
        if is_new {
            let (topic, partition) = (&self.link.source_name, self.replica.key().1.0);
            error!(mirror = %self.link.mirror, %topic, partition, "mirroring stops: {reason}");
        }
        // Other reasons name offsets that keep moving, and each change would be stored.
        if is_new || cause == Cause::Missing {
            self.stop.replace(Some(Stop { cause, reason }));
        }
        self.check_invariants();
    }

    fn diverge(&self, offset: i64) {
        let cause = format!("the source was truncated and has diverged by offset {offset}");
        self.halt(Cause::Diverged, format!("{cause}; {REMEDY}"));
    }

    /// Without its tombstone a deleted key would live on, and without its marker an aborted
    /// transaction would be committed by the producer's next one.
    fn halt_as_overdue(&self) {
        let (mirror, end) = (&self.link.mirror, self.end());
        let reason = format!(
            "the copy was behind for longer than delete.retention.ms, so tombstones and \
             transaction markers from offset {end} on may be gone; delete the topic here to copy \
             it again, or run `ringlane mirror resume {mirror} --skip-trimmed` and then `verify`"
        );
        self.halt(Cause::Purged, reason);
    }

    /// Ends a check.
    fn conclude(&self, likeness: Likeness) {
        match likeness {
            Likeness::Different => self.diverge(self.end().0 - 1),
            Likeness::Unknown if self.cause() == Some(Cause::Truncated) => self.back_off(),
            Likeness::Same | Likeness::Unknown => {
                if self.stop.take().is_some() {
                    let (topic, partition) = (&self.link.source_name, self.replica.key().1.0);
                    info!(mirror = %self.link.mirror, %topic, partition, "mirroring continues");
                }
                self.is_checked.set(true);
                self.needs_batch.set(false);
            }
        }
        self.check_invariants();
    }
}

/// What the source sends.
impl Cursor {
    /// Returns whether the response to `read` has batches with old timestamps from a backlog, whose
    /// age the copy would renew. Those that are new since the last response were just appended.
    pub(super) fn needs_ages(&self, read: &Read<'_>, fetched: &Fetched) -> bool {
        let is_backlog = self.source_end.get().is_none_or(|end| end > read.offset);
        let is_undated = |batch: BatchView<'_>| {
            batch.next_offset().0 > self.dated_end.get() && self.replica.is_late(&batch)
        };
        is_backlog
            && read.offset == self.end().0
            && ringlane_batch::batches(&fetched.batches).map_while(|it| it.ok()).any(is_undated)
    }

    pub(super) fn take_ages(&self, ages: crate::AppendAges) {
        self.dated_end.set(ages.end);
        self.replica.date_copies(ages);
    }

    /// Takes the response to `read`. `is_idle` says that no limit kept records out of it.
    pub(super) async fn receive(
        &self,
        read: &Read<'_>,
        it: &Fetched,
        is_idle: bool,
    ) -> Result<Next> {
        if it.error_code == ErrorCode::OFFSET_OUT_OF_RANGE {
            self.is_checked.set(false);
            self.check_epoch.take();
            return Ok(Next::Locate);
        }
        read.target.check(it.error_code)?;
        let is_by_epoch = read.offset == self.end().0 && self.check_epoch.take().is_some();
        if let Some(end) = it.diverging {
            // Without a lower end, compaction has only removed the epoch from a new replica.
            // A stored epoch may be older than the last batch.
            if self.last_epoch.replace(-1) == read.last_epoch && end < read.offset {
                self.diverge(end)
            } else {
                self.needs_batch.set(is_by_epoch);
                self.back_off()
            }
            return Ok(Next::Fetch);
        }
        self.source_end.set(Some(it.high_watermark));
        if read.offset < self.end().0 {
            return self.check(it, is_idle).await;
        }
        if is_by_epoch {
            self.last_epoch.set(read.last_epoch);
        }
        self.conclude(Likeness::Same);
        self.source_start.set(it.start);
        self.append_all(it).await?;
        self.failures.set(0);
        self.error.take();
        self.check_invariants();
        Ok(Next::Fetch)
    }

    async fn check(&self, fetched: &Fetched, is_idle: bool) -> Result<Next> {
        let end = self.end();
        let Some(theirs) = batch::parse(&fetched.batches).map_err(Error::Source)? else {
            if fetched.high_watermark < end.0 {
                return Ok(Next::Locate);
            }
            if is_idle && self.replica.is_compacted() {
                self.conclude(Likeness::Unknown);
            }
            return Ok(Next::Fetch);
        };
        let own = self.replica.last_batch().await?;
        let own = BatchView::parse(&own);
        let likeness = own.map_or(Likeness::Unknown, |own| batch::compare(&own, &theirs));
        if likeness == Likeness::Same && self.last_epoch.get() < 0 {
            self.last_epoch.set(theirs.leader_epoch().0);
        }
        self.conclude(likeness);
        Ok(Next::Fetch)
    }

    /// Takes the source's log start and high watermark after [`Next::Locate`].
    pub(super) async fn locate(&self, (start, source_end): (i64, i64)) -> Result<()> {
        let end = self.end().0;
        self.source_end.set(Some(source_end));
        self.last_epoch.set(-1);
        if source_end < end {
            let cause = format!("the source was truncated to offset {source_end}");
            self.halt(Cause::Truncated, format!("{cause}, but the copy ends at {end}; {REMEDY}"));
        } else if start < end {
            self.back_off();
        } else if start == end {
            self.conclude(Likeness::Unknown);
        } else if end == 0 || self.may_skip() {
            self.skip_to(Offset(start)).await?;
        } else {
            let (mirror, last) = (&self.link.mirror, start - 1);
            let reason = format!(
                "the source has trimmed offsets {end} to {last} before they were copied; accept \
                 the loss with `ringlane mirror resume {mirror} --skip-trimmed`"
            );
            self.halt(Cause::Trimmed, reason);
        }
        Ok(())
    }

    fn may_skip(&self) -> bool {
        let (image, key) = (self.host.image(), self.replica.key());
        let is_purged = |topic: &Arc<Topic>| is_repartition(&self.link.source_name, &topic.configs);
        stored::first_copy_goal(&image, key).is_some_and(|goal| self.end().0 < goal)
            || image.topic_by_id(key.0).is_some_and(is_purged)
            || stored::stop(&image, key).is_some_and(|stop| stop.cause == Cause::Skipping)
            || stored::mirror(&image, &self.link.mirror).is_ok_and(|it| it.spec.skips_trimmed)
    }

    async fn skip_to(&self, start: Offset) -> Result<()> {
        if self.stop.borrow().is_some() {
            let (topic, partition) = (&self.link.source_name, self.replica.key().1.0);
            warn!(
                %topic,
                partition,
                "mirroring skips from offset {} to {start}, because the source no longer has those \
                 records",
                self.end()
            );
        } else if self.end().0 > 0 {
            let (topic, partition) = (&self.link.source_name, self.replica.key().1.0);
            debug!(
                %topic,
                partition,
                "mirroring skips from offset {} to {start}, because the source no longer has those \
                 records",
                self.end()
            );
        }
        // Their markers may be in the gap. Their records are before the new log start.
        let room = (start.0 - self.end().0) as usize;
        for open in self.replica.open_transactions().iter().take(room) {
            let now_ms = self.host.reactor().wall_clock_ms();
            self.replica.append(&mut batch::abort_marker(open, self.end(), now_ms)).await?;
        }
        self.fill_to(start).await?;
        self.source_start.set(start.0);
        self.conclude(Likeness::Same);
        Ok(())
    }

    /// Moves the log end with empty batches, which replicate like any others.
    async fn fill_to(&self, offset: Offset) -> Result<()> {
        if offset.0 - self.end().0 > GAP_MAX {
            return Err(Error::Source(format!(
                "the gap in the source's log before offset {offset} is too large to mirror"
            )));
        }
        while self.end() < offset {
            self.replica.append(&mut batch::filler(self.end(), offset)).await?;
        }
        Ok(())
    }

    async fn append_all(&self, fetched: &Fetched) -> Result<()> {
        let (mut rest, mut buffer, mut end) = (&fetched.batches[..], Vec::new(), self.end());
        if !rest.is_empty() {
            self.awaited.set(end);
        }
        let is_overdue = !rest.is_empty() && self.is_overdue();
        while let Some(next) = batch::parse(rest).map_err(Error::Source)? {
            rest = &rest[next.len()..];
            if next.next_offset() <= end {
                continue;
            }
            if is_overdue && batch::lacks_records(&next, end) {
                self.halt_as_overdue();
                break;
            }
            if next.base_offset() >= end {
                next.as_bytes().clone_into(&mut buffer);
            } else {
                // The copy began inside this batch. Any other overlap has failed the check.
                let cut = batch::starting_at(&next, end);
                buffer = cut.map_err(|error| Error::Source(format!("offset {end}: {error}")))?;
            }
            self.append(&next, &mut buffer, end).await?;
            end = next.next_offset();
        }
        Ok(())
    }

    /// Appends `bytes`, the copy of `original`, to the log that ends at `end`.
    async fn append(&self, original: &BatchView<'_>, bytes: &mut [u8], end: Offset) -> Result<()> {
        let replica = &self.replica;
        // Followers would take an epoch that begins in a gap to begin later than its leader does.
        let needs_filler = || {
            replica.last_epoch() != Some(replica.epoch())
                || original.next_offset().0 - end.0 > SPAN_MAX
        };
        if original.base_offset() > end && needs_filler() {
            self.last_epoch.set(-1);
            self.fill_to(original.base_offset()).await?;
        }
        batch::set_producer_id(bytes, batch::local_id(original, |id| replica.has_transaction(id)));
        replica.append(bytes).await?;
        self.last_epoch.set(original.leader_epoch().0);
        Ok(())
    }
}
