//! A consumer's partitions and what is ready for its caller: how they change when it assigns,
//! seeks, pauses and takes a piece, and when a topic gets another id. Pure.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use ringlane_wire::Uuid;

use super::assigned::Assigned;
use super::fetched::Fetched;
use super::reset::ResetCause;
use super::source::{Place, Source};
use crate::error::Error;
use crate::metadata::NodeId;
use crate::offsets::Position;

#[derive(Default)]
pub(super) struct State {
    /// Counts assignments: what was asked for an earlier one is thrown away.
    pub(super) assignment: u64,
    pub(super) partitions: BTreeMap<Place, Assigned>,
    /// Pieces and errors in the order of their arrival, with their partitions.
    pub(super) ready: VecDeque<(Place, Result<Fetched, Error>)>,
    /// Each partition belongs to the source of its leader, or is among the `unplaced`: those whose
    /// offset or leader is not known, or that back off after an error. One that is paused, or
    /// whose piece has waited out a pause, may be in neither.
    pub(super) sources: BTreeMap<NodeId, Source>,
    pub(super) unplaced: BTreeSet<Place>,
    /// Counts pieces and lookups, to number them.
    pub(super) counter: u64,
    /// The version of the client's metadata with which the topics' ids were last compared.
    pub(super) metadata_version: Option<u64>,
    /// The last reset of each partition that the caller has not taken.
    pub(super) resets: BTreeMap<Place, ResetCause>,
    pub(super) stale: BTreeSet<Rc<str>>,
    pub(super) refreshing: bool,
}

impl State {
    pub(super) fn assign(&mut self, positions: impl Iterator<Item = (Place, Position)>) {
        let mut partitions = BTreeMap::new();
        for (index, (place, position)) in positions.enumerate() {
            let assigned = Assigned::new(position, index).after(self.partitions.remove(&place));
            partitions.insert(place, assigned);
        }
        let unbound = partitions.iter().filter(|(_, assigned)| assigned.topic_id().is_none());
        *self = Self {
            assignment: self.assignment + 1,
            sources: self.sources.iter().map(|(id, source)| (*id, source.emptied())).collect(),
            unplaced: partitions.keys().cloned().collect(),
            stale: unbound.map(|((topic, _), _)| topic.clone()).collect(),
            partitions,
            counter: self.counter,
            resets: std::mem::take(&mut self.resets),
            ..Self::default()
        };
    }

    pub(super) fn assigned(&mut self, place: &Place) -> &mut Assigned {
        self.partitions.get_mut(place).expect("the assignment is the same")
    }

    pub(super) fn source(&mut self, leader: NodeId) -> &mut Source {
        self.sources.get_mut(&leader).expect("a source stays")
    }

    /// Returns the next piece or error of a partition that is not paused.
    pub(super) fn take_ready(&mut self) -> Option<Result<Fetched, Error>> {
        loop {
            let (place, ready) = self.ready.pop_front()?;
            let is_paused = self.assigned(&place).is_paused;
            let fetched = match ready {
                Ok(fetched) => fetched,
                // It comes again after the pause, unless it has passed.
                Err(_) if is_paused => continue,
                Err(error) => return Some(Err(error)),
            };
            let leader = self.assigned(&place).source.take();
            if let Some(leader) = leader {
                self.source(leader).buffered -= 1;
            }
            if is_paused {
                self.withdraw(&place);
                self.assigned(&place).parked = Some(fetched);
                continue;
            }
            self.assigned(&place).hand_out(fetched.next_offset());
            if leader.is_none() {
                self.unplaced.insert(place);
            }
            return Some(Ok(fetched));
        }
    }

    /// Takes a partition from its source, which then ignores it in a response that is on its way.
    fn withdraw(&mut self, place: &Place) {
        self.sources.values_mut().for_each(|source| source.withdraw(place));
    }

    /// Drops all that was fetched of a partition and not handed out, with its errors.
    pub(super) fn discard(&mut self, place: &Place) -> &mut Assigned {
        self.withdraw(place);
        self.ready.retain(|(other, _)| other != place);
        if let Some(leader) = self.assigned(place).source.take() {
            self.source(leader).buffered -= 1;
        }
        self.unplaced.insert(place.clone());
        let assigned = self.assigned(place);
        assigned.drop_piece();
        assigned
    }

    pub(super) fn pause(&mut self, place: &Place) {
        self.assigned(place).is_paused = true;
        // A fetch that is on its way still counts: frequent pauses would waste every one.
        self.sources.values_mut().for_each(|source| source.withdraw_later(place));
    }

    pub(super) fn resume(&mut self, place: &Place) {
        let assigned = self.assigned(place);
        assigned.is_paused = false;
        if let Some(fetched) = assigned.parked.take() {
            self.ready.push_back((place.clone(), Ok(fetched)));
        }
        match self.sources.values_mut().find(|source| source.has(place)) {
            Some(source) => source.keep(place),
            None => drop(self.unplaced.insert(place.clone())),
        }
    }

    /// Deals with each partition whose topic has another id than its position. Unless it
    /// `may_reset`, one with an offset to lose keeps it, and is not fetched.
    pub(super) fn follow_topics(&mut self, id_of: impl Fn(&str) -> Option<Uuid>, may_reset: bool) {
        let changed = self.partitions.iter().filter_map(|(place, assigned)| {
            let (own, current) = (assigned.topic_id()?, id_of(&place.0)?);
            (own != current).then(|| (place.clone(), current))
        });
        for (place, current) in Vec::from_iter(changed) {
            let assigned = self.assigned(&place);
            if !may_reset && assigned.position().is_some_and(|offset| offset > 0) {
                if !assigned.is_outdated {
                    self.discard(&place).is_outdated = true;
                }
            } else if self.discard(&place).move_to_topic(current) {
                self.resets.insert(place, ResetCause::TopicRecreated);
            }
        }
    }
}
