//! Where a consumer stands in one partition. Pure.
//!
//! Invariant: handed out <= fetched; a partition is buffered from the arrival of a piece until it is handed out.

use std::time::Duration;

use ringlane_reactor::Instant;
use ringlane_wire::Uuid;

use super::fetched::Fetched;
use crate::metadata::NodeId;
use crate::offsets::Position;

/// How many earlier ids of its topic a partition remembers.
const EARLIER_TOPICS_MAX: usize = 4;

pub(super) struct Assigned {
    at: At,
    /// Of the topic that `at` belongs to. The next metadata response decides it, if it is unknown.
    topic_id: Option<Uuid>,
    /// Where it stood under earlier ids. Metadata from a broker that lags may bring one back.
    earlier: Vec<(Uuid, At)>,
    /// The topic has another id, and the position must not be reset.
    pub(super) is_outdated: bool,
    /// The caller has got that error, so its next offset is one of the new topic.
    pub(super) is_reported: bool,
    /// The lowest is asked for first: the number of its last piece, and its place in the
    /// assignment.
    pub(super) turn: (u64, usize),
    /// The number of the request that looks up its position.
    pub(super) lookup: Option<u64>,
    pub(super) is_paused: bool,
    /// Its piece, if that has come up during a pause.
    pub(super) parked: Option<Fetched>,
    /// The leader whose next fetch waits until the piece is handed out.
    pub(super) source: Option<NodeId>,
    /// Not asked before.
    not_before: Instant,
    failures: u32,
    failing_since: Option<Instant>,
}

#[derive(Clone, Copy)]
enum At {
    Unresolved(Position),
    Known { fetched: i64, handed_out: i64 },
}

impl From<Position> for At {
    fn from(position: Position) -> Self {
        match position {
            Position::Offset(offset) => Self::Known { fetched: offset, handed_out: offset },
            other => Self::Unresolved(other),
        }
    }
}

impl Assigned {
    /// `index` is its place in the assignment.
    pub(super) fn new(position: Position, index: usize) -> Self {
        Self {
            at: position.into(),
            topic_id: None,
            earlier: Vec::new(),
            is_outdated: false,
            is_reported: false,
            turn: (0, index),
            lookup: None,
            is_paused: false,
            parked: None,
            source: None,
            not_before: Instant::default(),
            failures: 0,
            failing_since: None,
        }
    }

    /// Takes over from the same partition in the assignment before.
    pub(super) fn after(mut self, before: Option<Self>) -> Self {
        let Some(before) = before else { return self };
        self.is_paused = before.is_paused;
        self.turn.0 = before.turn.0;
        if self.position().is_some() && self.position() == before.position() && !before.is_reported
        {
            self.topic_id = before.topic_id;
            self.earlier = before.earlier;
        }
        self
    }

    pub(super) fn topic_id(&self) -> Option<Uuid> {
        self.topic_id
    }

    /// Its position belongs to the topic with this id.
    pub(super) fn bind(&mut self, topic_id: Uuid) {
        self.topic_id = Some(topic_id);
        self.is_outdated = false;
        self.is_reported = false;
    }

    /// Its topic has another id now. Returns whether that is a new one, which is read from its
    /// start. That is offset 0: a lookup goes by name, and might get the old topic's start.
    pub(super) fn move_to_topic(&mut self, topic_id: Uuid) -> bool {
        let known = self.earlier.iter().position(|(earlier, _)| *earlier == topic_id);
        let at = known.map_or(Position::Offset(0).into(), |index| self.earlier.remove(index).1);
        if self.earlier.len() == EARLIER_TOPICS_MAX {
            self.earlier.remove(0);
        }
        self.earlier.extend(self.topic_id.map(|own| (own, self.at)));
        self.at = at;
        self.bind(topic_id);
        known.is_none()
    }

    /// Returns whether it waits for the first record of a topic that was created again.
    pub(super) fn is_starting_over(&self) -> bool {
        !self.earlier.is_empty() && self.fetch_offset() == Some(0)
    }

    /// An offset is taken for one of the topic that the caller has seen so far.
    pub(super) fn seek(&mut self, position: Position) {
        self.at = position.into();
        self.earlier.clear();
        if self.is_reported || self.unresolved().is_some() {
            self.topic_id = None;
        }
    }

    /// Returns whether a piece has come and was not handed out.
    pub(super) fn has_piece(&self) -> bool {
        self.fetch_offset() != self.position()
    }

    /// Goes back to what was handed out, and forgets its lookup and its failures.
    pub(super) fn drop_piece(&mut self) {
        if let At::Known { fetched, handed_out } = &mut self.at {
            *fetched = *handed_out;
        }
        self.parked = None;
        self.lookup = None;
        self.not_before = Instant::default();
        self.answered();
    }

    pub(super) fn unresolved(&self) -> Option<Position> {
        match self.at {
            At::Unresolved(position) => Some(position),
            At::Known { .. } => None,
        }
    }

    pub(super) fn resolve(&mut self, offset: i64) {
        assert!(self.unresolved().is_some(), "a known position stays");
        self.at = At::Known { fetched: offset, handed_out: offset };
    }

    /// Its offset is gone: another position is looked up.
    pub(super) fn reset(&mut self, position: Position) {
        assert!(!self.has_piece(), "what was fetched is handed out first");
        self.at = At::Unresolved(position);
    }

    /// The offset to fetch from.
    pub(super) fn fetch_offset(&self) -> Option<i64> {
        match self.at {
            At::Known { fetched, .. } => Some(fetched),
            At::Unresolved(_) => None,
        }
    }

    /// A piece that ends before `next_offset` came from `source`.
    pub(super) fn arrived(&mut self, next_offset: i64, source: NodeId) {
        let At::Known { fetched, .. } = &mut self.at else {
            unreachable!("only a known position is fetched")
        };
        assert!(next_offset > *fetched, "a piece moves the position");
        assert!(self.source.replace(source).is_none(), "one piece at a time");
        *fetched = next_offset;
    }

    /// The piece that ends before `next_offset` is handed out.
    pub(super) fn hand_out(&mut self, next_offset: i64) {
        let At::Known { fetched, handed_out } = &mut self.at else {
            unreachable!("it was fetched")
        };
        assert_eq!(next_offset, *fetched, "the piece is the last that came");
        *handed_out = next_offset;
    }

    /// Behind the last record that was handed out.
    pub(super) fn position(&self) -> Option<i64> {
        match self.at {
            At::Known { handed_out, .. } => Some(handed_out),
            At::Unresolved(_) => None,
        }
    }

    /// When it may be asked again, if not now.
    pub(super) fn retry_at(&self, now: Instant) -> Option<Instant> {
        Some(self.not_before).filter(|&not_before| now < not_before)
    }

    pub(super) fn wait_until(&mut self, when: Instant) {
        self.not_before = when;
    }

    /// How often it has failed since it last answered.
    pub(super) fn failures(&self) -> u32 {
        self.failures
    }

    pub(super) fn answered(&mut self) {
        self.failures = 0;
        self.failing_since = None;
    }

    /// It failed. Whether it has for longer than `patience`: then the count starts anew.
    pub(super) fn failing(&mut self, now: Instant, patience: Duration) -> bool {
        self.failures += 1;
        let since = *self.failing_since.get_or_insert(now);
        let gives_up = now - since >= patience;
        if gives_up {
            self.failing_since = None;
        }
        gives_up
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_piece_counts_when_it_is_handed_out() {
        let mut assigned = Assigned::new(Position::Earliest, 0);
        assert_eq!((assigned.unresolved(), assigned.position()), (Some(Position::Earliest), None));
        assigned.resolve(7);
        assert_eq!((assigned.fetch_offset(), assigned.position()), (Some(7), Some(7)));
        assigned.arrived(9, 3);
        assert_eq!((assigned.fetch_offset(), assigned.position()), (Some(9), Some(7)));
        assert_eq!((assigned.source, assigned.has_piece()), (Some(3), true));
        assigned.hand_out(9);
        assert_eq!((assigned.has_piece(), assigned.position()), (false, Some(9)));
    }

    #[test]
    fn what_keeps_failing_is_told_once_in_a_while() {
        let mut assigned = Assigned::new(Position::Offset(0), 0);
        let at = |s: u64| Instant::default() + Duration::from_secs(s);
        let mut fails = |s| assigned.failing(at(s), Duration::from_secs(60));
        assert_eq!(
            [fails(0), fails(59), fails(60), fails(61), fails(121)],
            [false, false, true, false, true]
        );
    }
}
