//! The partitions that a consumer fetches from one leader, and its fetch session there (KIP-227).
//! Within a session, a request names only the partitions whose offsets have moved. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use ringlane_wire::Uuid;

/// A topic's name and a partition's index.
pub(super) type Place = (Rc<str>, i32);

/// A smaller request is not worth one of the broker's sessions, which outlive their consumers.
const SESSION_PARTITIONS_MIN: usize = 8;

/// What the metadata said of a partition when it was added.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Route {
    pub(super) topic_id: Uuid,
    pub(super) leader_epoch: i32,
}

/// See the module.
#[derive(Default)]
pub(super) struct Source {
    members: BTreeMap<Place, Route>,
    /// The members whose offset the session lacks.
    changed: BTreeSet<Place>,
    /// The members that leave before the next request.
    leaving: BTreeSet<Place>,
    /// Former members that the session still has, with their topics' ids.
    forgotten: BTreeMap<Place, Uuid>,
    session_id: i32,
    /// Of the next request. 0 makes it a full one, which also ends the old session.
    epoch: i32,
    /// The version of the client's metadata with which the members were last compared.
    pub(super) metadata_version: u64,
    /// How many pieces of its last response have not been handed out.
    pub(super) buffered: usize,
    pub(super) is_fetching: bool,
}

/// What one request says.
pub(super) struct Named {
    pub(super) session_id: i32,
    pub(super) session_epoch: i32,
    pub(super) partitions: Vec<(Place, Route)>,
    pub(super) forgotten: BTreeMap<Place, Uuid>,
}

impl Named {
    /// Returns whether the response has to have every partition.
    pub(super) fn is_full(&self) -> bool {
        self.session_epoch <= 0
    }
}

impl Source {
    /// Returns a source without members, whose first request ends the session of this one.
    pub(super) fn emptied(&self) -> Self {
        Self { session_id: self.session_id, ..Self::default() }
    }

    /// Returns whether the next request is due. All of the last response is handed out first: a
    /// fetch for a few partitions would keep the others waiting.
    pub(super) fn is_due(&self) -> bool {
        !self.is_fetching && self.buffered == 0 && !self.members.is_empty()
    }

    pub(super) fn add(&mut self, place: Place, route: Route) {
        if self.forgotten.remove(&place).is_some_and(|topic_id| topic_id != route.topic_id) {
            self.end_session();
        }
        self.changed.insert(place.clone());
        self.members.insert(place, route);
    }

    pub(super) fn has(&self, place: &Place) -> bool {
        self.members.contains_key(place)
    }

    /// Notes that a member has returned records, so that its offset moves.
    pub(super) fn served(&mut self, place: Place) {
        self.buffered += 1;
        self.changed.insert(place);
    }

    /// Removes a partition, if it is a member, and keeps the session.
    pub(super) fn withdraw(&mut self, place: &Place) {
        if let Some(route) = self.members.remove(place) {
            self.changed.remove(place);
            self.leaving.remove(place);
            self.forgotten.insert(place.clone(), route.topic_id);
        }
    }

    /// Has [`Self::withdraw_now`] remove a partition, if it is a member.
    pub(super) fn withdraw_later(&mut self, place: &Place) {
        if self.has(place) {
            self.leaving.insert(place.clone());
        }
    }

    /// Undoes [`Self::withdraw_later`].
    pub(super) fn keep(&mut self, place: &Place) {
        self.leaving.remove(place);
    }

    pub(super) fn withdraw_now(&mut self) {
        std::mem::take(&mut self.leaving).iter().for_each(|place| self.withdraw(place));
    }

    /// Removes a member. That follows an error or an election, so it may cost a new session.
    pub(super) fn remove(&mut self, place: &Place) {
        self.members.remove(place);
        self.changed.remove(place);
        self.leaving.remove(place);
        self.end_session();
    }

    /// Makes the next request a full one.
    pub(super) fn end_session(&mut self) {
        self.epoch = 0;
    }

    /// Removes and returns the members for which `is_outdated` holds.
    pub(super) fn remove_if(&mut self, is_outdated: impl Fn(&Place, Route) -> bool) -> Vec<Place> {
        let outdated = self.members.iter().filter(|(place, route)| is_outdated(place, **route));
        let outdated: Vec<_> = outdated.map(|(place, _)| place.clone()).collect();
        outdated.iter().for_each(|place| self.remove(place));
        outdated
    }

    /// Begins a request.
    pub(super) fn begin(&mut self) -> Named {
        self.is_fetching = true;
        let changed = std::mem::take(&mut self.changed);
        let partitions = match self.epoch {
            0 => self.members.iter().map(|(place, route)| (place.clone(), *route)).collect(),
            _ => changed.into_iter().map(|place| (place.clone(), self.members[&place])).collect(),
        };
        let is_small = self.epoch == 0 && self.members.len() < SESSION_PARTITIONS_MIN;
        let session_epoch = if is_small { -1 } else { self.epoch };
        let mut forgotten = std::mem::take(&mut self.forgotten);
        forgotten.retain(|_, _| self.epoch != 0);
        Named { session_id: self.session_id, session_epoch, partitions, forgotten }
    }

    /// Takes the session id of a response, which is 0 if the broker keeps no session.
    pub(super) fn continue_with(&mut self, session_id: i32) {
        self.session_id = session_id;
        self.epoch = if session_id == 0 { 0 } else { self.epoch.checked_add(1).unwrap_or(1) };
    }
}

#[test]
fn a_session_names_only_what_has_moved_until_it_loses_a_partition() {
    let (mut source, place) = (Source::default(), |index| (Rc::<str>::from("orders"), index));
    let route = Route { topic_id: Uuid::ZERO, leader_epoch: 0 };
    let next = |source: &mut Source| {
        let Named { session_id, session_epoch, partitions, .. } = source.begin();
        (session_id, session_epoch, Vec::from_iter(partitions.iter().map(|(place, _)| place.1)))
    };
    (0..8).for_each(|index| source.add(place(index), route));
    assert_eq!(next(&mut source), (0, 0, (0..8).collect()));
    source.continue_with(42);
    source.served(place(3));
    assert_eq!(next(&mut source), (42, 1, vec![3]));
    source.continue_with(42);
    assert_eq!(next(&mut source), (42, 2, vec![]));
    source.continue_with(42);
    source.remove(&place(7));
    assert_eq!(next(&mut source), (42, -1, (0..7).collect()), "too few for a new session");
}
