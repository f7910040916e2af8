//! Describes this node to other controllers, and the quorum to operators.

use std::time::Duration;

use openraft::rt::WatchReceiver;
use ringlane_reactor::Instant;

use super::node::Node;
use super::rpc::claims::Claimant;
use super::rpc::message::Handshake;
use super::rpc::report::Report;
use super::rpc::trailer::{MemberStatus, Status, Trailer};
use crate::error::ControllerError;
use crate::lease::LATE;
use crate::options::QuorumState;

/// How often a node asks whether the active controller has heard all brokers.
const UNHEARD_INTERVAL: Duration = Duration::from_millis(100);

/// The quorum with the progress of each member (KIP-836).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QuorumDescription {
    /// The members and their log ends.
    pub state: QuorumState,
    /// One entry for each of `state.members`.
    pub contacts: Vec<MemberContact>,
    /// False if the active controller did not report: the progress of others is then unknown.
    pub is_complete: bool,
    /// The second processes that this node or the active controller has seen in the last 5 minutes.
    pub claimants: Vec<Claimant>,
}

/// When the active controller last heard from a member. `None`: not since its startup.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct MemberContact {
    /// The time since its last response.
    pub since_response: Option<Duration>,
    /// The time since it last had all committed entries.
    pub since_caught_up: Option<Duration>,
}

pub(super) async fn greeting(node: &Node) -> Result<Handshake, ControllerError> {
    let is_in_cluster = node.is_in_cluster().await?;
    let (id, member, active) = (node.0.id, node.0.member.clone(), node.confirmed_active());
    Ok(Handshake { id, member, is_in_cluster, active })
}

pub(super) async fn report(node: &Node) -> Result<Report, ControllerError> {
    let greeting = greeting(node).await?;
    Ok(Report::new(greeting, trailer(node)))
}

/// Returns the frames that follow this node's response to a greeting.
pub(super) fn trailer(node: &Node) -> Trailer {
    let mut roster = node.0.network.roster(node.active().map(|(id, _)| id));
    // A controller without other members fences nobody, so nobody may wait for that.
    if node.is_active() && node.membership().nodes().count() > 1 {
        roster.unheard = node.unheard_brokers().iter().map(|(broker, _)| broker.0).collect();
    }
    Trailer { status: Some(status(node)), roster: Some(roster), ..node.0.network.trailer() }
}

fn status(node: &Node) -> Status {
    let metrics = node.0.raft.metrics().borrow_watched().clone();
    let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
    let now = node.0.reactor.now();
    let age = |at: Instant| now.saturating_since(at).as_millis() as u64;
    let member = |id: u64| {
        let (last_index, responded, caught_up) = if id == node.0.id {
            // A voter has caught up only as far as it can write.
            let written = node.0.log.writing_since().filter(|since| now >= *since + LATE);
            (metrics.last_log_index, Some(now), written.or(Some(now)))
        } else {
            let matched = metrics.replication.as_ref().and_then(|all| *all.get(&id)?);
            let contact = node.0.network.contact(id);
            (matched.map(|log_id| log_id.index), contact.responded, contact.caught_up)
        };
        MemberStatus {
            id,
            votes: voters.contains(&id),
            last_index,
            ms_since_response: responded.map(age),
            ms_since_caught_up: caught_up.map(age),
        }
    };
    Status {
        members: metrics.membership_config.nodes().map(|(&id, _)| member(id)).collect(),
        committed: metrics.last_applied.map_or(0, |applied| applied.index),
        last_index: metrics.last_log_index,
        has_topics: node.0.published.image().topics().len() > 0,
        has_logs: node.0.lineage.has_logs(),
        is_serving: node.0.has_joined.get(),
        is_growing: voters == [node.0.id] && node.0.is_listed.get(),
    }
}

/// The report of the active controller, if there is one and it reports progress.
async fn report_of_active(node: &Node) -> Option<Report> {
    let (id, member) = node.confirmed_active()?;
    if id == node.0.id {
        return report(node).await.ok();
    }
    let report = node.0.network.greet(id, &member).await.ok()?;
    let is_active = report.greeting.active.as_ref().is_some_and(|(active, _)| *active == id);
    is_active.then_some(report)
}

/// See [`crate::Controller::wait_until_brokers_are_heard`].
pub(crate) async fn wait_until_brokers_are_heard(node: &Node) {
    loop {
        let report = match node.confirmed_active() {
            Some((id, _)) if id == node.0.id => report(node).await.ok(),
            Some((id, member)) => node.0.network.greet(id, &member).await.ok(),
            None => None,
        };
        let report = report.filter(|report| {
            report.greeting.active.as_ref().is_some_and(|(id, _)| *id == report.greeting.id)
        });
        if report.is_some_and(|it| it.unheard.iter().all(|id| *id == node.0.member.node)) {
            return;
        }
        node.0.reactor.sleep(UNHEARD_INTERVAL).await;
    }
}

pub(crate) async fn describe_quorum(node: &Node) -> QuorumDescription {
    let report = report_of_active(node).await;
    let mut claimants = node.0.network.roster(None).claimants;
    let (mut state, membership) = (node.quorum(), node.membership());
    let mut contacts = vec![MemberContact::default(); state.members.len()];
    let Some(Report { status, claimants: reported, .. }) = report else {
        return QuorumDescription { state, contacts, is_complete: false, claimants };
    };
    claimants.retain(|claimant| !reported.contains(claimant));
    claimants.extend(reported);
    state.committed = status.committed;
    for reported in status.members {
        let member = membership.membership().get_node(&reported.id);
        let at = state.members.iter().position(|known| Some(&known.member) == member);
        let Some(at) = at else { continue };
        state.members[at].last_index = reported.last_index;
        contacts[at] = MemberContact {
            since_response: reported.ms_since_response.map(Duration::from_millis),
            since_caught_up: reported.ms_since_caught_up.map(Duration::from_millis),
        };
    }
    QuorumDescription { state, contacts, is_complete: true, claimants }
}
