//! Elections: at startup, when the process of the active controller has exited, and when its lease
//! has expired.
//!
//! openraft starts no pre-vote while the old leader's lease runs, so this module holds its own. A
//! voter that cannot win thus never raises its term.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::raft::VoteRequest;
use openraft::rt::WatchReceiver;

use super::node::{LOOK_INTERVAL, Node, stopped};
use super::store::identity::node_of;
use super::store::records::{Ballot, LogIdRecord};
use super::types::Vote;
use crate::error::ControllerError;

/// How long a candidate may take to win, beyond its round trips: it and its voters sync a file.
const ELECTION_TIME: Duration = Duration::from_millis(200);

/// How long a voter leaves the election to the candidate that it voted for.
const DEFERENCE: Duration = Duration::from_secs(1);

/// How much later each next voter stands for election.
pub(super) const ELECTION_STEP: Duration = Duration::from_millis(100);

/// Sets whether this node stands for election after a timeout.
pub(super) fn allow(node: &Node, is_allowed: bool) {
    node.0.may_elect.set(is_allowed);
    node.0.raft.runtime_config().elect(is_allowed);
}

/// Returns how long this voter leaves the succession of `leader` to those with a lower `node.id`.
pub(super) fn turn(node: &Node, leader: Option<i32>) -> Duration {
    let is_before = |other: &i32| {
        *other < node.0.member.node
            && Some(*other) != leader
            && !node.0.ended.borrow().contains(other)
    };
    ELECTION_STEP * node.membership().voter_ids().map(node_of).filter(is_before).count() as u32
}

/// Returns whether this voter has given up its leader, which may be itself.
pub(super) fn is_leader_lost(node: &Node) -> bool {
    match node.active() {
        Some((id, _)) if id == node.0.id => node.lacks_majority(),
        Some((id, _)) if node.0.ended.borrow().contains(&node_of(id)) => true,
        _ => node.0.reactor.now() >= node.0.lease.borrow().expires(),
    }
}

/// Returns how many terms a quorum skips when all of it starts. Its files may be restored copies,
/// and in the next term it would reuse log ids under which other nodes hold other entries.
pub(super) fn terms_to_skip(random: u64) -> u64 {
    1 + random % (1 << 16)
}

async fn skip_terms(node: &Node, vote: &Vote) -> Result<(), ControllerError> {
    let term = vote.leader_id.term + terms_to_skip(node.0.reactor.random_u64());
    // The vote is for an id that no node has. After a vote for this node, openraft would continue
    // an election in progress, and could make it the leader of that older term.
    let vote = Ballot { term, node: !node.0.id, committed: false }.into();
    let request = VoteRequest { vote, last_log_id: node.last_log_id(), leadership_transfer: true };
    node.0.raft.vote(request).await.map(drop).map_err(stopped)
}

pub(super) fn current_vote(node: &Node) -> Vote {
    node.0.raft.server_metrics().borrow_watched().vote
}

/// Stands for election once, if a majority would vote for this node, and waits for the result.
pub(super) async fn campaign(node: &Node, is_cold_start: bool) -> Result<(), ControllerError> {
    let reactor = &node.0.reactor;
    let (began, vote) = (reactor.now(), current_vote(node));
    let defers = !vote.committed && node.0.voted_at.get().is_some_and(|at| began < at + DEFERENCE);
    if defers || !would_win(node, &vote).await || current_vote(node) != vote {
        return Ok(());
    }
    let round_trip = reactor.now().saturating_since(began);
    if is_cold_start {
        skip_terms(node, &vote).await?;
    }
    node.0.raft.trigger().elect(false).await.map_err(stopped)?;
    let jitter = Duration::from_millis(reactor.random_u64() % 50);
    let deadline = reactor.now() + ELECTION_TIME + round_trip * 3 + jitter;
    let is_decided = || current_vote(node) != vote && current_vote(node).committed;
    while !is_decided() && reactor.now() < deadline {
        reactor.sleep(LOOK_INTERVAL).await;
    }
    Ok(())
}

/// Holds a pre-vote. It ends with the first majority, so a silent voter does not delay it.
async fn would_win(node: &Node, vote: &Vote) -> bool {
    let membership = node.membership();
    let voters: Vec<u64> = membership.voter_ids().collect();
    let candidate = Ballot { term: vote.leader_id.term + 1, node: node.0.id, committed: false };
    let last = node.last_log_id().as_ref().map(LogIdRecord::from);
    let others = membership.nodes().filter(|(id, _)| **id != node.0.id && voters.contains(id));
    let ask = |id, member| async move {
        node.0.network.would_vote(id, member, candidate, last).await.then_some(id)
    };
    let mut responses: FuturesUnordered<_> = others.map(|(&id, member)| ask(id, member)).collect();
    let mut granted = vec![node.0.id];
    loop {
        let mut sets = membership.membership().get_joint_config().iter();
        if sets.all(|set| granted.iter().filter(|id| set.contains(id)).count() * 2 > set.len()) {
            return true;
        }
        let Some(response) = responses.next().await else { return false };
        granted.extend(response);
    }
}
