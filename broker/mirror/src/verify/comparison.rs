//! Reads one partition on both clusters as a `read_committed` consumer, on its leader's shard.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::Offset;
use ringlane_client::mirror::Audit;

use super::digests::{Digest, digests};
use super::ledger::{Ledger, Pair};
use crate::error::{Error, Result};
use crate::host::{Committed, Replica};
use crate::source::records::{self, Bound, Target};
use crate::source::{Source, SourceTopic};
use crate::stored::Link;

const READ_BYTES: usize = 1 << 20;
const BACKOFF: Duration = Duration::from_millis(100);
/// How long a comparison may make no progress.
const PATIENCE: Duration = Duration::from_secs(15);
/// Records that are compared before other tasks get a turn.
const TURN: usize = 4096;
const SOURCE: usize = 0;
const COPY: usize = 1;

#[derive(Default)]
struct Side {
    start: i64,
    /// Its last stable offset.
    until: i64,
    high_watermark: i64,
    next: i64,
    records: VecDeque<Digest>,
}

pub(super) struct Comparison {
    source: Rc<Source>,
    replica: Rc<dyn Replica>,
    link: Link,
    /// Where the partition was promoted. Later records of the copy are its own.
    fork: Option<i64>,
    topic: Option<SourceTopic>,
    sides: [Side; 2],
    ledger: Ledger,
}

impl Comparison {
    pub(super) fn new(
        source: Rc<Source>,
        replica: Rc<dyn Replica>,
        link: Link,
        fork: Option<i64>,
        window_ms: i64,
    ) -> Self {
        let ledger = Ledger::new(window_ms, replica.is_compacted());
        Self { source, replica, link, fork, topic: None, sides: Default::default(), ledger }
    }

    pub(super) async fn run(mut self) -> Result<Audit> {
        self.advance(true).await?;
        let [theirs, own] = &self.sides;
        let (start, source_end) = (theirs.start.max(own.start), theirs.high_watermark);
        // After a promotion, a record that only the source has is lost. Before, it is lag.
        let end = if self.fork.is_some() { theirs.until } else { theirs.until.min(own.until) };
        self.compare_bounds(start);
        self.merge(end).await?;
        if self.ledger.has_unexplained() {
            // Records that arrived meanwhile may have caused the compaction.
            self.advance(true).await?;
            self.merge(end).await?;
        }
        let mut audit = self.ledger.finish();
        (audit.start, audit.end, audit.source_end) = (start.min(end), end, source_end);
        Ok(audit)
    }

    fn compare_bounds(&mut self, start: i64) {
        let [theirs, own] = &self.sides;
        let copied = self.fork.unwrap_or(own.high_watermark);
        if self.topic.as_ref().is_some_and(|topic| topic.replaces(self.link.source_id)) {
            self.ledger.differ(start, "the source's topic was re-created");
        }
        if theirs.high_watermark < copied {
            self.ledger.differ(theirs.high_watermark, "the source ends before the copy");
        }
        if (1..theirs.start).contains(&self.replica.offsets().end.0) {
            self.ledger.differ(copied, "the source has trimmed records that the copy lacks");
        }
    }

    async fn merge(&mut self, end: i64) -> Result<()> {
        for count in 1.. {
            if self.exhausted().is_some() {
                self.advance(false).await?;
            } else if count % TURN == 0 {
                self.source.reactor.yield_now().await;
            }
            let Some((offset, pair)) = self.pop() else { break };
            let is_own = pair[SOURCE].is_none() && self.fork.is_some_and(|fork| offset >= fork);
            if offset < end && !is_own {
                self.ledger.add(pair);
            } else if offset < end || self.ledger.has_unexplained() {
                self.ledger.supersede(&pair);
            } else {
                break;
            }
        }
        Ok(())
    }

    fn pop(&mut self) -> Option<(i64, Pair)> {
        let first = |side: &Side| side.records.front().map(|record| record.offset);
        let offset = self.sides.iter().filter_map(first).min()?;
        let take = |side: &mut Side| {
            if first(side) == Some(offset) { side.records.pop_front() } else { None }
        };
        Some((offset, self.sides.each_mut().map(take)))
    }

    /// Returns a side that must be read before the next pair is known.
    fn exhausted(&self) -> Option<usize> {
        self.sides.iter().position(|side| side.records.is_empty() && side.next < side.until)
    }

    /// Reads until no side is exhausted. Leaders and log starts may move meanwhile.
    async fn advance(&mut self, mut is_stale: bool) -> Result<()> {
        let reactor = self.source.reactor.clone();
        let mut deadline = reactor.now() + PATIENCE;
        loop {
            if !self.replica.is_leading() || self.replica.is_undecided() {
                return Err(Error::unavailable("the partition's leader has changed"));
            }
            let result = match self.exhausted() {
                _ if is_stale => self.locate().await,
                Some(side) => self.read(side).await.map(|()| deadline = reactor.now() + PATIENCE),
                None => return Ok(()),
            };
            is_stale = result.is_err();
            if is_stale && reactor.now() >= deadline {
                return result.map_err(|error| Error::Invalid(error.to_string()));
            } else if is_stale {
                self.source.rotate();
                reactor.sleep(BACKOFF).await;
            }
        }
    }

    fn target(&self) -> Result<Target<'_>> {
        Target::new(&self.link.source_name, self.topic.as_ref(), self.replica.key().1.0)
    }

    async fn locate(&mut self) -> Result<()> {
        // The copy first, because it never passes the source.
        let (own, name) = (self.replica.offsets(), self.link.source_name.as_str());
        self.topic = self.source.metadata(Some(&[name])).await?.remove(name);
        let (target, mut theirs) = (self.target()?, [0; 3]);
        for (index, at) in
            [Bound::Start, Bound::LastStable, Bound::HighWatermark].iter().enumerate()
        {
            theirs[index] = records::list(&self.source, &[target], *at).await.remove(0)?;
        }
        let own = [own.start.0, own.last_stable.0, own.high_watermark.0];
        let start = theirs[0].max(own[0]);
        for (side, offsets) in self.sides.iter_mut().zip([theirs, own]) {
            [side.start, side.until, side.high_watermark] = offsets;
            side.next = side.next.max(start);
            side.records.retain(|record| record.offset >= start);
        }
        Ok(())
    }

    async fn read(&mut self, index: usize) -> Result<()> {
        let from = self.sides[index].next;
        let read = if index == COPY {
            self.replica.read_committed(Offset(from), READ_BYTES).await?
        } else {
            let fetched = records::read_committed(&self.source, self.target()?, from, READ_BYTES);
            let fetched = fetched.await?;
            Committed { batches: fetched.batches.into(), aborted: fetched.aborted }
        };
        let fault = if index == COPY { Error::Unavailable } else { Error::Source };
        let digested = self.source.reactor.compute(move || digests(read, from)).await;
        let side = &mut self.sides[index];
        (side.records, side.next) = digested.map_err(Error::unavailable)?.map_err(fault)?;
        if side.next == from { Err(fault(format!("offset {from} cannot be read"))) } else { Ok(()) }
    }
}
