//! Starts a consumer's requests: for metadata, for the offsets of positions, and fetches.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use ringlane_reactor::{Instant, Notify, Queue};
use ringlane_wire::{ApiKey, ErrorCode};

use super::source::{Place, Route};
use super::state::State;
use super::{ConsumerConfig, fetch};
use crate::client::Client;
use crate::error::{Error, ErrorResponse};
use crate::metadata::NodeId;
use crate::offsets::{Position, no_leader, no_such_partition};

/// What the consumer and its requests share.
pub(super) struct Shared {
    pub(super) client: Client,
    pub(super) config: ConsumerConfig,
    /// Whether a topic that was created again is read from its start, or is an error.
    pub(super) follows_topics: bool,
    pub(super) state: RefCell<State>,
    /// Rings when something is ready, or a request ended.
    pub(super) bell: Notify,
}

/// The positions to look up in each topic, by leader, so that one that hangs delays no other.
type Lookups = BTreeMap<(Rc<str>, NodeId), Vec<(i32, Position)>>;

impl Shared {
    /// Compares the topics' ids with the client's metadata, if that has changed.
    pub(super) fn follow_topics(&self) {
        let mut state = self.state.borrow_mut();
        let version = Some(self.client.metadata_version());
        if std::mem::replace(&mut state.metadata_version, version) != version {
            let id_of = |topic: &str| self.client.known_topic(topic).map(|known| known.id);
            state.follow_topics(id_of, self.follows_topics);
        }
    }

    /// Starts whatever can be asked now. Returns when to call it again, if nothing happens.
    pub(super) fn ask(self: &Rc<Self>) -> Option<Instant> {
        let mut state = self.state.borrow_mut();
        let State { sources, unplaced, .. } = &mut *state;
        let version = self.client.metadata_version();
        for (leader, source) in sources.iter_mut().filter(|(_, source)| source.is_due()) {
            source.withdraw_now();
            if std::mem::replace(&mut source.metadata_version, version) != version {
                let has_moved = |place: &Place, route| self.route(place) != Some((*leader, route));
                unplaced.extend(source.remove_if(has_moved));
            }
        }
        let (next, lookups) = self.place(&mut state);
        let State { assignment, partitions, sources, counter, .. } = &mut *state;
        for ((topic, _), wanted) in lookups {
            *counter += 1;
            for (partition, _) in &wanted {
                let assigned = partitions.get_mut(&(topic.clone(), *partition));
                assigned.expect("it is assigned").lookup = Some(*counter);
            }
            self.spawn(self.clone().resolve(*assignment, *counter, topic, wanted));
        }
        for (leader, source) in sources.iter_mut().filter(|(_, source)| source.is_due()) {
            let mut named = source.begin();
            // KIP-74: a broker fills its response in this order. In a session it rotates by itself.
            if named.is_full() {
                named.partitions.sort_by_cached_key(|(place, _)| partitions[place].turn);
            }
            let offset = |(place, _): &(Place, _)| partitions[place].fetch_offset();
            let offsets = named.partitions.iter().map(offset).collect::<Option<_>>();
            let offsets = offsets.expect("a source has only partitions with an offset");
            self.spawn(fetch::from_leader(self.clone(), *assignment, *leader, named, offsets));
        }
        drop(state);
        self.refresh();
        next
    }

    /// Gives unplaced partitions to their sources. Returns the end of the first back-off, and the
    /// positions that lack an offset.
    fn place(&self, state: &mut State) -> (Option<Instant>, Lookups) {
        let now = self.client.reactor().now();
        let mut next: Option<Instant> = None;
        let mut wake_at = |at: Instant| next = Some(next.map_or(at, |next| next.min(at)));
        let mut lookups = Lookups::new();
        let State { partitions, sources, unplaced, stale, ready, .. } = state;
        unplaced.retain(|place| {
            let (topic, partition) = place;
            let assigned = partitions.get_mut(place).expect("it is assigned");
            if assigned.has_piece() || assigned.is_paused && assigned.unresolved().is_none() {
                return false;
            }
            if let Some(retry_at) = assigned.retry_at(now) {
                wake_at(retry_at);
                return true;
            }
            let route = self.route(place).filter(|_| assigned.topic_id().is_some());
            let Some((leader, route)) = route else {
                stale.insert(topic.clone());
                return true;
            };
            if assigned.topic_id() != Some(route.topic_id) {
                let retry_at = now + self.client.config().backoff_max;
                assigned.wait_until(retry_at);
                assigned.is_reported = true;
                // `poll` has to hand the error out.
                wake_at(now);
                ready.push_back((place.clone(), Err(self.recreated(place, leader))));
                // The metadata may have come from a broker that lags.
                stale.insert(topic.clone());
            } else if let Some(position) = assigned.unresolved() {
                if assigned.lookup.is_none() {
                    let wanted = lookups.entry((topic.clone(), leader)).or_default();
                    wanted.push((*partition, position));
                }
            } else {
                assigned.bind(route.topic_id);
                let source = sources.entry(leader).or_default();
                if !source.is_fetching {
                    source.add(place.clone(), route);
                    return false;
                }
            }
            true
        });
        (next, lookups)
    }

    /// The error of an offset that belongs to a deleted topic: the new one does not have it.
    fn recreated(&self, (topic, partition): &Place, leader: NodeId) -> Error {
        Error::Refused(ErrorResponse {
            address: self.client.address_of(leader).unwrap_or_else(|_| "its leader".into()),
            api_key: ApiKey::Fetch,
            subject: format!("{topic}-{partition}"),
            code: ErrorCode::OFFSET_OUT_OF_RANGE,
            message: Some("the topic was deleted and created again".into()),
        })
    }

    /// Returns the partition's leader, and how a request names the partition there.
    fn route(&self, (topic, partition): &Place) -> Option<(NodeId, Route)> {
        let leader = self.client.known_leader(topic, *partition)?;
        let known = self.client.known_topic(topic)?;
        let leader_epoch = known.partitions.get(*partition as usize)?.leader_epoch;
        Some((leader, Route { topic_id: known.id, leader_epoch }))
    }

    fn spawn(&self, future: impl Future<Output = ()> + 'static) {
        self.client.reactor().spawn(Queue::Client, future).detach();
    }

    /// Runs `change` on the state unless the assignment is another one now.
    pub(super) fn with_assignment(&self, assignment: u64, change: impl FnOnce(&mut State)) {
        let mut state = self.state.borrow_mut();
        if state.assignment == assignment {
            change(&mut state);
        }
        drop(state);
        self.bell.notify_all();
    }

    /// Looks up where partitions of a topic start, once.
    async fn resolve(
        self: Rc<Self>,
        assignment: u64,
        lookup: u64,
        topic: Rc<str>,
        wanted: Vec<(i32, Position)>,
    ) {
        let mut found = BTreeMap::new();
        let asked = (self.config.isolation, &*topic);
        let outcome = self.client.ask_leaders(asked, &wanted, &mut found).await;
        self.with_assignment(assignment, |state| {
            for (partition, _) in wanted {
                let place = (topic.clone(), partition);
                let assigned = state.assigned(&place);
                if assigned.lookup.take_if(|own| *own == lookup).is_none() {
                    continue;
                }
                match (found.get(&partition), &outcome) {
                    (Some(at), _) => assigned.resolve(at.offset),
                    (None, Err(error)) => state.partition_failed(&self, &place, error.clone()),
                    (None, Ok(())) => unreachable!("a lookup that succeeds finds every offset"),
                }
            }
        });
    }

    /// Asks for leaders that are not known or were wrong, with a pause between two attempts.
    pub(super) fn refresh(self: &Rc<Self>) {
        let (topics, assignment) = {
            let mut state = self.state.borrow_mut();
            if state.stale.is_empty() || std::mem::replace(&mut state.refreshing, true) {
                return;
            }
            (std::mem::take(&mut state.stale), state.assignment)
        };
        let shared = self.clone();
        self.spawn(async move {
            let names: Vec<&str> = topics.iter().map(|topic| &**topic).collect();
            let outcome = shared.client.refresh(&names).await;
            shared.with_assignment(assignment, |state| shared.refreshed(state, &topics, &outcome));
            shared.client.reactor().sleep(shared.client.config().backoff_min).await;
            shared.with_assignment(assignment, |state| state.refreshing = false);
        });
    }

    /// Ties new positions to the ids that `topics` have now, and reports partitions without a
    /// leader, once for each topic, when that does not pass.
    fn refreshed(
        &self,
        state: &mut State,
        topics: &BTreeSet<Rc<str>>,
        outcome: &Result<(), Error>,
    ) {
        let now = self.client.reactor().now();
        let config = self.client.config();
        let mut errors = BTreeMap::new();
        for (place, assigned) in &mut state.partitions {
            let (topic, partition) = place;
            if !topics.contains(topic) {
                continue;
            }
            let known = self.client.known_topic(topic);
            if let Some(known) = known.as_ref().filter(|_| assigned.topic_id().is_none()) {
                assigned.bind(known.id);
            }
            if assigned.is_paused || self.route(place).is_some() {
                continue;
            }
            let count = known.map(|known| known.partitions.len());
            let error = match (count, outcome) {
                (Some(count), _) if count <= *partition as usize => {
                    assigned.wait_until(now + config.backoff_max);
                    // One with an offset waits: its topic may have had more partitions before.
                    assigned.unresolved().map(|_| no_such_partition(topic, *partition, count))
                }
                (Some(_), Ok(())) if assigned.unresolved().is_some() => assigned
                    .failing(now, config.retry_timeout)
                    .then(|| no_leader(topic, *partition)),
                (_, Ok(())) => None,
                (None, Err(error)) if !error.is_retriable() && is_about(error, topic) => {
                    assigned.wait_until(now + config.backoff_max);
                    Some(error.clone())
                }
                (_, Err(error)) => {
                    assigned.failing(now, config.retry_timeout).then(|| error.clone())
                }
            };
            if let Some(error) = error {
                errors.entry(topic.clone()).or_insert_with(|| (place.clone(), Err(error)));
            }
        }
        state.ready.extend(errors.into_values());
    }
}

/// A request for several topics fails with the error of the first.
fn is_about(error: &Error, topic: &str) -> bool {
    !matches!(error, Error::Refused(refusal)
        if refusal.api_key == ApiKey::Metadata && refusal.subject != topic)
}
