//! Tracks the processes that claim a `node.id` from an address that this node does not know.
//!
//! Such a claimant is a node that has moved, or a second process, such as a restored copy. It is a
//! second one if the node's holder responds while the claimant runs.

use std::time::Duration;

use ringlane_reactor::Instant;
use rkyv::{Archive, Deserialize, Serialize};
use tracing::warn;

use super::routes::is_same;
use crate::image::Endpoint;
use crate::raft::store::identity::node_of;

/// A node that waits to join sends a message at least this often.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// How long a claim stands unopposed before it is logged, and its claimant is asked for a vote.
const PATIENCE: Duration = Duration::from_secs(10);

/// How long a second claimant is remembered. A restart of the holder must take less.
pub(in crate::raft) const MEMORY: Duration = Duration::from_secs(300);

/// Bounds the table, which peers can add to.
const CLAIMS_MAX: usize = 256;

/// A process that has used the `node.id` of a node that was running.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct Claimant {
    /// The `node.id`.
    pub node: i32,
    /// The address that the process advertises.
    pub endpoint: Endpoint,
}

#[derive(Default)]
pub(super) struct Claims(Vec<Claim>);

struct Claim {
    id: u64,
    endpoint: Endpoint,
    /// Its messages have arrived without a long pause from `since` to `seen_at`.
    since: Instant,
    seen_at: Instant,
    /// Whether it would call this node only because its settings say so, and leads no quorum.
    is_credible: bool,
    /// When the holder last responded while the claimant ran.
    opposed_at: Option<Instant>,
    is_logged: bool,
}

impl Claim {
    fn is_of(&self, id: u64, endpoint: &Endpoint) -> bool {
        self.id == id && is_same(&self.endpoint, endpoint)
    }

    fn is_running(&self, now: Instant) -> bool {
        now < self.seen_at + SILENCE_MAX
    }

    fn is_opposed(&self, now: Instant) -> bool {
        self.opposed_at.is_some_and(|at| now < at + MEMORY)
    }

    fn has_stood(&self, now: Instant) -> bool {
        self.is_running(now) && !self.is_opposed(now) && now >= self.since + PATIENCE
    }
}

impl Claims {
    /// Notes a message from an unknown address.
    pub(super) fn note(&mut self, id: u64, endpoint: &Endpoint, is_credible: bool, now: Instant) {
        self.0.retain(|claim| claim.is_running(now) || claim.is_opposed(now));
        let Some(claim) = self.0.iter_mut().find(|claim| claim.is_of(id, endpoint)) else {
            let (endpoint, since, seen_at) = (endpoint.clone(), now, now);
            let (opposed_at, is_logged) = (None, false);
            let claim = Claim { id, endpoint, since, seen_at, is_credible, opposed_at, is_logged };
            self.0.extend((self.0.len() < CLAIMS_MAX).then_some(claim));
            return;
        };
        if !claim.is_running(now) {
            claim.since = now;
        }
        (claim.seen_at, claim.is_credible) = (now, is_credible);
        if claim.has_stood(now) && !std::mem::replace(&mut claim.is_logged, true) {
            warn!(
                "node {} connects from {endpoint}, which is neither in this node's settings nor in \
                 its metadata, so this node ignores its messages; if that node has moved, correct \
                 controller.quorum.* here",
                node_of(id)
            );
        }
    }

    /// Notes that the holder of `node` was running at `holder` at the time `alive_at`.
    pub(super) fn oppose(&mut self, node: i32, holder: &Endpoint, alive_at: Instant, now: Instant) {
        let rivals = self.0.iter_mut().filter(|claim| {
            let overlaps = claim.since <= alive_at && claim.is_running(now);
            node_of(claim.id) == node && !is_same(&claim.endpoint, holder) && overlaps
        });
        for claim in rivals {
            if !claim.is_opposed(now) {
                warn!(
                    "a second process claims node.id={node} from {}, and is ignored, because that \
                     node runs at {holder}; stop it, or give it settings that name only its own \
                     cluster",
                    claim.endpoint
                );
            }
            claim.opposed_at = Some(now);
        }
    }

    /// Forgets the claims that `is_settled` says are from a known address by now.
    pub(super) fn forget(&mut self, is_settled: impl Fn(u64, &Endpoint) -> bool) {
        self.0.retain(|claim| !is_settled(claim.id, &claim.endpoint));
    }

    pub(super) fn is_opposed(&self, id: u64, endpoint: &Endpoint, now: Instant) -> bool {
        self.0.iter().any(|claim| claim.is_of(id, endpoint) && claim.is_opposed(now))
    }

    /// Returns where the node `id` has probably moved. Without a majority, nobody can admit it.
    pub(super) fn unopposed(&self, id: u64, now: Instant) -> Option<&Endpoint> {
        let is_likely =
            |claim: &&Claim| claim.id == id && claim.is_credible && claim.has_stood(now);
        self.0.iter().find(is_likely).map(|claim| &claim.endpoint)
    }

    /// Returns the `node.id`s that running processes claim.
    pub(super) fn claimed(&self, now: Instant) -> impl Iterator<Item = i32> {
        self.0.iter().filter(move |claim| claim.is_running(now)).map(|claim| node_of(claim.id))
    }

    pub(super) fn second_claimants(&self, now: Instant) -> Vec<Claimant> {
        let opposed = self.0.iter().filter(|claim| claim.is_opposed(now));
        opposed.map(|it| Claimant { node: node_of(it.id), endpoint: it.endpoint.clone() }).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(host: &str) -> Endpoint {
        Endpoint { listener: String::new(), host: host.to_owned(), port: 9093 }
    }

    fn second(count: u64) -> Instant {
        Instant::default() + Duration::from_secs(count)
    }

    #[test]
    fn only_a_holder_that_runs_at_the_same_time_opposes_a_claim() {
        let mut claims = Claims::default();
        claims.note(2, &at("new"), true, second(5));
        claims.oppose(2, &at("old"), second(4), second(6));
        claims.oppose(2, &at("old"), second(8), second(8));
        assert_eq!(claims.second_claimants(second(8)), []);
        claims.note(2, &at("new"), true, second(9));
        claims.oppose(2, &at("old"), second(9), second(10));
        assert!(claims.is_opposed(2, &at("new"), second(309)));
        assert!(!claims.is_opposed(2, &at("new"), second(310)));
    }

    #[test]
    fn a_claimant_is_asked_only_once_its_credible_claim_has_stood() {
        let mut claims = Claims::default();
        for now in (0..=10).map(second) {
            assert_eq!(claims.unopposed(2, now).is_some(), now == second(10));
            claims.note(2, &at("new"), true, now);
            claims.note(3, &at("leader of copies"), false, now);
        }
        assert_eq!(claims.unopposed(3, second(10)), None);
        assert_eq!(claims.unopposed(2, second(13)), None);
    }
}
