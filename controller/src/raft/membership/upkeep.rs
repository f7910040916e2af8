//! Periodic checks of a node that has joined: whether it still belongs to the listed controllers
//! and, on the active controller, whether the membership needs repair.

use std::rc::Weak;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::rt::WatchReceiver;
use ringlane_reactor::Instant;

use super::leaving;
use super::survey::Survey;
use super::uniqueness;
use super::voters;
use crate::error::ControllerError;
use crate::raft::node::{Inner, Node};
use crate::raft::quorum::Quorum;
use crate::raft::rpc::message::{Joiner, Question};
use crate::raft::store::identity::node_of;
use crate::transport::Lane;

const INTERVAL: Duration = Duration::from_secs(1);

/// How long a silent observer stays listed, as in Kafka. Registered brokers always stay.
const OBSERVER_TIMEOUT: Duration = Duration::from_secs(300);

/// Runs until the node stops. A cluster of one node sets no timer.
pub(in crate::raft) async fn run(weak: Weak<Inner>, quorum: Quorum) {
    let mut active_since = None;
    while let Some(node) = weak.upgrade().map(Node) {
        let (reactor, mut metrics) = (node.0.reactor.clone(), node.0.raft.server_metrics());
        let is_alone = quorum == Quorum::Alone && node.membership().nodes().count() == 1;
        active_since = active_since.or(Some(reactor.now())).filter(|_| node.has_majority());
        if !is_alone && check(&node, &quorum, active_since).await.is_err() {
            return;
        }
        drop(node);
        if !is_alone {
            reactor.sleep(INTERVAL).await;
        }
        while is_alone && metrics.borrow_watched().membership_config.nodes().count() == 1 {
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }
}

async fn check(
    node: &Node,
    quorum: &Quorum,
    active_since: Option<Instant>,
) -> Result<(), ControllerError> {
    node.0.log.reserve_vote();
    if let Some(since) = active_since
        && let Err(why) = repair_membership(node, since).await
    {
        tracing::debug!("cannot repair the quorum membership: {why}");
    }
    // Any voter may become the active controller, and must then know the second claimants.
    join_all(node.0.network.review_claims().into_iter().map(|id| uniqueness::holders(node, id)))
        .await;
    restore_address(node).await;
    // A single voter needs nobody, so only a survey shows that it is in the wrong place.
    if node.confirmed_active().is_none() || node.is_only_voter() {
        let survey = Survey::take(node, quorum).await?;
        survey.check(node, quorum, false).await?;
        if survey.has_foreign() {
            let problems = survey.problems.join("; ");
            tracing::warn!(
                "listed controllers cannot join until their data is removed: {problems}"
            );
        }
        greet_unknown_active(node, &survey).await;
        rejoin_if_forgotten(node, &survey).await;
    }
    Ok(())
}

async fn repair_membership(node: &Node, active_since: Instant) -> Result<(), String> {
    let membership = node.membership();
    // An election can interrupt a change of voters between its two steps.
    if membership.membership().get_joint_config().len() > 1 && !node.0.is_changing.get() {
        let _permit = voters::permit(node).await?;
        return voters::replace_voters(node, voters::target_voters(node)).await;
    }
    if !membership.voter_ids().any(|id| id == node.0.id) {
        node.hand_over().await;
        return Ok(());
    }
    node.0.network.retain_contacts(|id| membership.membership().get_node(&id).is_some());
    for id in membership.membership().learner_ids() {
        let responded = node.0.network.contact(id).responded.unwrap_or(active_since);
        if node.0.reactor.now() >= responded.max(active_since) + OBSERVER_TIMEOUT {
            leaving::forget(node, node_of(id)).await?;
        }
    }
    Ok(())
}

/// Records this node's address again after a controller that had moved has voided it.
async fn restore_address(node: &Node) {
    let membership = node.membership();
    let stored = membership.membership().get_node(&node.0.id);
    if stored.is_some_and(|stored| stored.endpoints.is_empty() && *stored != node.0.member)
        && let Some((id, active)) = node.confirmed_active()
    {
        let joiner = Joiner { id: node.0.id, member: node.0.member.clone(), votes: false };
        // The next check repeats a request that fails.
        if id == node.0.id {
            node.reply(Question::Join(joiner)).await;
        } else {
            let _ = node.ask(id, &active, Question::Join(joiner)).await;
        }
    }
}

/// Calls an active controller that has got its vote while this node was cut off. It may be unable
/// to reach this node until this one has connected to it.
async fn greet_unknown_active(node: &Node, survey: &Survey) {
    let membership = node.membership();
    let is_unknown = |id: u64| id != node.0.id && !membership.voter_ids().any(|it| it == id);
    let mut reported = survey.peers.iter().filter_map(|peer| peer.greeting.active.as_ref());
    if let Some((id, active)) = reported.find(|(id, _)| is_unknown(*id)) {
        // The next check repeats a request that fails.
        let _ = node.0.network.ask(*id, active, Lane::Log, Question::Greet, INTERVAL).await;
    }
}

/// Brings back an observer that was dropped from the membership while it was cut off.
async fn rejoin_if_forgotten(node: &Node, survey: &Survey) {
    for peer in &survey.peers {
        let mut members = peer.status.members.iter();
        if let Some((id, active)) = &peer.greeting.active
            && !members.any(|member| node_of(member.id) == node.0.member.node)
        {
            let joiner = Joiner { id: node.0.id, member: node.0.member.clone(), votes: false };
            // The next check repeats a request that fails.
            let _ = node.ask(*id, active, Question::Join(joiner)).await;
            return;
        }
    }
}
