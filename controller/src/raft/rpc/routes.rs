//! Chooses the address of another controller.
//!
//! Changing an address in the Raft membership takes a majority, and reaching a majority may take
//! the new address. So the settings and the controller's own messages supply addresses, too. Each
//! request names its receiver, which makes it safe to try a wrong one.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_reactor::Instant;

use crate::image::Endpoint;
use crate::member::Member;
use crate::raft::store::identity::node_of;

/// How long an address may be silent before the next one is tried.
const SILENCE_MAX: Duration = Duration::from_millis(1500);

/// Bounds the table, which peers can add to.
const ROUTES_MAX: usize = 4096;

#[derive(Default)]
pub(in crate::raft) struct Routes {
    /// `controller.quorum.voters`, by `node.id`.
    configured: BTreeMap<i32, Endpoint>,
    by_id: BTreeMap<u64, Route>,
}

#[derive(Default)]
struct Route {
    current: Option<Endpoint>,
    /// When the oldest request without a response was sent to `current`.
    waiting_since: Option<Instant>,
    has_failed: bool,
    responded_at: Option<Endpoint>,
    advertised: Option<Endpoint>,
}

pub(in crate::raft) fn is_same(a: &Endpoint, b: &Endpoint) -> bool {
    (&a.host, a.port) == (&b.host, b.port)
}

impl Routes {
    pub(in crate::raft) fn configure(&mut self, node: i32, endpoint: Endpoint) {
        self.configured.insert(node, endpoint);
    }

    fn route(&mut self, id: u64) -> &mut Route {
        if self.by_id.len() >= ROUTES_MAX {
            self.by_id.clear();
        }
        self.by_id.entry(id).or_default()
    }

    /// Returns the address for a request that is sent `now`.
    pub(in crate::raft) fn choose(
        &mut self,
        id: u64,
        member: &Member,
        now: Instant,
    ) -> Option<Endpoint> {
        let configured = self.configured.get(&node_of(id)).cloned();
        let route = self.route(id);
        let is_silent = route.waiting_since.is_some_and(|since| now >= since + SILENCE_MAX);
        if route.current.is_none() || route.has_failed || is_silent {
            route.advance(configured.as_ref(), member);
        }
        route.waiting_since.get_or_insert(now);
        route.current.clone()
    }

    pub(in crate::raft) fn note_response(&mut self, id: u64, endpoint: &Endpoint) {
        let route = self.route(id);
        route.current = Some(endpoint.clone());
        route.responded_at = Some(endpoint.clone());
        (route.waiting_since, route.has_failed) = (None, false);
    }

    pub(in crate::raft) fn note_failure(&mut self, id: u64, endpoint: &Endpoint) {
        let route = self.route(id);
        route.has_failed |= route.current.as_ref() == Some(endpoint);
    }

    pub(in crate::raft) fn note_advertised(&mut self, id: u64, endpoint: &Endpoint) {
        self.route(id).advertised = Some(endpoint.clone());
    }
}

impl Route {
    fn advance(&mut self, configured: Option<&Endpoint>, member: &Member) {
        let advertised = self.advertised.as_ref();
        let all = [configured, advertised, member.endpoints.first(), self.responded_at.as_ref()];
        let mut candidates: Vec<&Endpoint> = Vec::new();
        for endpoint in all.into_iter().flatten() {
            if !candidates.iter().any(|known| is_same(known, endpoint)) {
                candidates.push(endpoint);
            }
        }
        let position = |current| candidates.iter().position(|known| is_same(known, current));
        let next = self.current.as_ref().and_then(position).map_or(0, |at| at + 1);
        self.current = candidates.get(next).or(candidates.first()).copied().cloned();
        (self.waiting_since, self.has_failed) = (None, false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(host: &str) -> Endpoint {
        Endpoint { listener: String::new(), host: host.to_owned(), port: 9093 }
    }

    #[test]
    fn addresses_are_tried_in_turn_until_one_responds() {
        let member = Member { node: 2, endpoints: vec![at("stored")], ..Member::default() };
        let (mut routes, now) = (Routes::default(), Instant::default());
        routes.configure(2, at("configured"));
        routes.note_advertised(2, &at("advertised"));
        assert_eq!(routes.choose(2, &member, now), Some(at("configured")));
        routes.note_failure(2, &at("configured"));
        assert_eq!(routes.choose(2, &member, now), Some(at("advertised")));
        assert_eq!(routes.choose(2, &member, now + SILENCE_MAX), Some(at("stored")));
        routes.note_response(2, &at("stored"));
        assert_eq!(routes.choose(2, &member, now + SILENCE_MAX * 9), Some(at("stored")));
    }
}
