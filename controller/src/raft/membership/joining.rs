//! The startup of a node: it founds a cluster, joins one, or returns to its own.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Instant, Queue};

use super::first_join;
use super::foreign;
use super::relocation;
use super::survey::Survey;
use super::uniqueness::{self, IS_COPY};
use super::upkeep;
use super::voters;
use crate::error::ControllerError;
use crate::member::Member;
use crate::raft::election;
use crate::raft::node::{LOOK_INTERVAL, Node, stopped};
use crate::raft::quorum::Quorum;
use crate::raft::rpc::message::{Handshake, Joiner, Question, Reply};
use crate::raft::rpc::report::Report;

/// How many voters a cluster is founded with, at most. Others can get a vote afterwards.
const FOUNDERS_MAX: usize = 5;

/// After this time the log names what the node waits for, and the node asks less often.
const PATIENCE: Duration = Duration::from_secs(5);
const SLOW_INTERVAL: Duration = Duration::from_millis(100);
const REMINDER_INTERVAL: Duration = Duration::from_secs(10);

/// How long a node that cannot start keeps responding, so that others reach the same conclusion.
const LINGER: Duration = Duration::from_secs(2);

/// What a controller without a cluster does next.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Step {
    /// Found one of these voters.
    Found(BTreeMap<u64, Member>),
    /// Ask that controller to be taken in.
    Join(u64, Member),
    /// Wait until more have answered, or the founder has founded.
    Wait,
}

/// Decides by what the others answered; `own` is this controller's greeting. A cluster is founded
/// only when every listed controller has answered that it has none, by the lowest `node.id`: so two
/// clusters never come to be.
fn next_step(own: &Handshake, listed: usize, answers: &[Handshake]) -> Step {
    let in_cluster = answers.iter().find(|greeting| greeting.is_in_cluster);
    if let Some(greeting) = in_cluster {
        let (id, member) =
            greeting.active.clone().unwrap_or_else(|| (greeting.id, greeting.member.clone()));
        return Step::Join(id, member);
    }
    let mut all: BTreeMap<i32, &Handshake> =
        answers.iter().map(|greeting| (greeting.member.node, greeting)).collect();
    all.insert(own.member.node, own);
    let is_lowest = all.keys().next() == Some(&own.member.node);
    if all.len() < listed.max(1) || !is_lowest {
        return Step::Wait;
    }
    // An even number survives no more losses than the odd one below it.
    let count = all.len().min(FOUNDERS_MAX);
    let count = if count.is_multiple_of(2) { count - 1 } else { count };
    let voters = all.values().take(count);
    Step::Found(voters.map(|greeting| (greeting.id, greeting.member.clone())).collect())
}

/// Returns when the node is a member of a cluster that has an active controller.
pub(crate) async fn join(
    node: &Node,
    quorum: &Quorum,
    is_controller: bool,
) -> Result<(), ControllerError> {
    node.0.network.configure(quorum);
    node.0.is_listed.set(quorum.lists(&node.0.member));
    let is_new = !node.is_in_cluster().await?;
    if *quorum == Quorum::Alone && is_new {
        found_alone(node).await?;
    }
    // Before any election: this directory may be of another cluster, or from before a recovery.
    let survey = Survey::take(node, quorum).await?;
    survey.check(node, quorum, false).await?;
    let must_reach = missed_voters(&survey).filter(|_| node.is_only_voter());
    election::allow(node, must_reach.is_none());
    if (node.is_only_voter() && must_reach.is_none()) || (*quorum == Quorum::Alone && is_new) {
        node.lead_alone().await?;
        if let Err(error) = record_own_address(node).await {
            tracing::warn!(
                "cannot record this controller's new address, so the cluster metadata \
                keeps the old one: {error}"
            );
        }
    } else {
        let is_named = is_controller && quorum.names(node.0.member.node);
        let wants_vote = is_named && first_join::begin(node, is_new).await?;
        let joining =
            Joining { node, quorum, is_controller, wants_vote, must_reach, refusal: None };
        joining.run(survey).await?;
        election::allow(node, true);
        first_join::complete(node).await?;
    }
    node.wait_for_space();
    node.0.has_joined.set(true);
    let upkeep = upkeep::run(Rc::downgrade(&node.0), quorum.clone());
    node.0.reactor.spawn(Queue::Controller, upkeep).detach();
    Ok(())
}

/// Records the address of a single voter. The other addresses may be void until that succeeds.
async fn record_own_address(node: &Node) -> Result<(), ControllerError> {
    let settle = async || {
        let _permit = voters::permit(node).await.map_err(ControllerError::Refused)?;
        relocation::settle(node).await
    };
    while !node.is_at_stored_address()
        && let Err(why) = settle().await
    {
        if !node.is_running() {
            return Err(why);
        }
        node.0.reactor.sleep(LOOK_INTERVAL).await;
    }
    voters::record_address(node, node.0.id, &node.0.member).await.map_err(ControllerError::Refused)
}

/// Returns the highest index beyond this node's log that a quorum with other voters has committed.
/// A single voter was then restored from a copy, and would fork the log if it elected itself.
fn missed_voters(survey: &Survey) -> Option<u64> {
    let own = &survey.own;
    let peers = survey.peers.iter().filter(|peer| {
        peer.status.members.iter().any(|member| member.votes && member.id != own.greeting.id)
    });
    peers.map(|peer| peer.status.committed).max().filter(|at| Some(*at) > own.status.last_index)
}

async fn found_alone(node: &Node) -> Result<(), ControllerError> {
    if node.0.lineage.generation().is_some() {
        return Err(ControllerError::Refused(
            "this node has to join a recovered quorum, but its settings name no other controller: \
             set controller.quorum.voters or controller.quorum.bootstrap.servers"
                .to_owned(),
        ));
    }
    let voters = BTreeMap::from([(node.0.id, node.0.member.clone())]);
    node.0.raft.initialize(voters).await.map_err(stopped)
}

/// A startup that needs other nodes.
struct Joining<'a> {
    node: &'a Node,
    quorum: &'a Quorum,
    is_controller: bool,
    wants_vote: bool,
    /// Until the log reaches this index, its voters are outdated and must hold no election.
    must_reach: Option<u64>,
    /// Why the last request to join failed.
    refusal: Option<String>,
}

impl Joining<'_> {
    async fn run(mut self, mut survey: Survey) -> Result<(), ControllerError> {
        let (node, quorum) = (self.node, self.quorum);
        let reactor = &node.0.reactor;
        let patient_until = reactor.now() + PATIENCE;
        let mut reminder = patient_until;
        while !self.is_member().await {
            if node.is_in_cluster().await? {
                self.rejoin(&survey).await?;
            } else {
                self.found_or_join(&survey).await?;
            }
            self.refusal = survey.twin.as_ref().map(uniqueness::copy_of).or(self.refusal);
            // An original whose place a copy has taken is still at its stored address.
            let is_copy = |why: &&String| why.contains(IS_COPY) && !node.is_at_stored_address();
            if let Some(why) = self.refusal.as_ref().filter(is_copy) {
                return Err(ControllerError::Refused(why.clone()));
            }
            let has_waited = reactor.now() >= patient_until;
            reactor.sleep(if has_waited { SLOW_INTERVAL } else { LOOK_INTERVAL }).await;
            // A survey takes a second while a controller hangs.
            if self.is_member().await {
                break;
            }
            self.remind(&mut reminder, &survey);
            survey = Survey::take(node, quorum).await?;
            survey.check(node, quorum, has_waited).await?;
        }
        Ok(())
    }

    /// Whether the membership has this node as it is now, with the vote that it should have.
    fn is_admitted(&self) -> bool {
        let (node, membership) = (self.node, self.node.membership());
        membership.membership().get_node(&node.0.id) == Some(&node.0.member)
            && voters::namesakes(node, node.0.id).is_empty()
            && (!self.wants_vote || membership.voter_ids().any(|id| id == node.0.id))
    }

    fn has_caught_up(&self) -> bool {
        self.node.last_log_id().map(|last| last.index) >= self.must_reach
    }

    async fn is_member(&self) -> bool {
        let node = self.node;
        match node.confirmed_active().filter(|_| self.is_admitted() && self.has_caught_up()) {
            Some((id, _)) if id == node.0.id => {
                node.0.raft.ensure_linearizable(openraft::ReadPolicy::ReadIndex).await.is_ok()
            }
            Some(_) => !node.0.published.image().cluster_id().is_empty(),
            None => false,
        }
    }

    /// One attempt of a node that has controller data.
    async fn rejoin(&mut self, survey: &Survey) -> Result<(), ControllerError> {
        let node = self.node;
        if let Some((id, member)) = node.confirmed_active() {
            if !self.is_admitted() {
                self.ask_to_join(id, &member).await;
            }
            return Ok(());
        }
        // The active controller may have forgotten this node, or look for it at an old address.
        let mut reported = survey.peers.iter().filter_map(|peer| peer.greeting.active.as_ref());
        if let Some((id, member)) = reported.find(|(id, _)| *id != node.0.id) {
            self.ask_to_join(*id, member).await;
        } else if self.has_caught_up() && self.is_first_candidate(survey) {
            let is_cold_start = survey.peers.iter().all(|peer| !peer.status.is_serving);
            election::campaign(node, is_cold_start).await?;
        }
        Ok(())
    }

    /// After a restart of the whole cluster nobody need wait for an election timeout. The voter
    /// with the longest log stands at once; among equals, the lowest `node.id`.
    fn is_first_candidate(&self, survey: &Survey) -> bool {
        let voters = voters::target_voters(self.node);
        let all = survey.peers.iter().chain([&survey.own]);
        let candidates = all.filter(|report| voters.contains(&report.greeting.id));
        let first = candidates.max_by_key(|of| (of.status.last_index, Reverse(of.node())));
        first.is_some_and(|first| first.greeting.id == self.node.0.id) && !self.node.is_active()
    }

    /// One attempt of a node without controller data.
    async fn found_or_join(&mut self, survey: &Survey) -> Result<(), ControllerError> {
        let node = self.node;
        let mut peers: Vec<&Report> = survey.peers.iter().collect();
        // Until they notice, the listed controllers may be of several clusters or generations.
        let is_outdated = |peer: &Report| {
            let mut same = survey.peers.iter().filter(|other| !other.has_other_cluster_id(peer));
            same.any(|other| other.generation > peer.generation)
        };
        peers.sort_by_key(|peer| (is_outdated(peer), Reverse(foreign::rank(peer))));
        let greetings: Vec<Handshake> = peers.iter().map(|peer| peer.greeting.clone()).collect();
        let listed = self.quorum.endpoints().len();
        let have_logs = peers.iter().any(|peer| peer.status.has_logs) || survey.own.status.has_logs;
        let may_found = self.is_controller && node.0.is_listed.get() && !have_logs;
        let responded = peers.len() + usize::from(node.0.is_listed.get());
        let needed = if may_found { listed } else { usize::MAX };
        match next_step(&survey.own.greeting, needed, &greetings) {
            Step::Found(voters) => return self.found(voters, survey).await,
            Step::Join(id, member) => self.ask_to_join(id, &member).await,
            Step::Wait if survey.own.status.has_logs && responded >= listed => {
                node.0.reactor.sleep(LINGER).await;
                return Err(lost_controller_data(node));
            }
            Step::Wait => {}
        }
        Ok(())
    }

    async fn found(
        &self,
        voters: BTreeMap<u64, Member>,
        survey: &Survey,
    ) -> Result<(), ControllerError> {
        let node = self.node;
        // A `meta.properties` on any of the founders names the cluster.
        if let Some(named) = survey.peers.iter().find(|peer| !peer.cluster_id.is_empty()) {
            node.0.lineage.expect(Some(named.cluster_id.clone()), false);
        }
        node.0.raft.initialize(voters).await.map_err(stopped)?;
        // That has started an election, which a second one would only disturb.
        node.0.voted_at.set(Some(node.0.reactor.now()));
        Ok(())
    }

    async fn ask_to_join(&mut self, id: u64, member: &Member) {
        let node = self.node;
        let joiner =
            Joiner { id: node.0.id, member: node.0.member.clone(), votes: self.wants_vote };
        let response = if id == node.0.id {
            Ok(node.reply(Question::Join(joiner)).await)
        } else {
            node.ask(id, member, Question::Join(joiner)).await
        };
        self.wants_vote &= response != Ok(Reply::Joined);
        self.refusal = match response {
            Ok(Reply::Failed(why)) => Some(why),
            Ok(_) => None,
            Err(error) => Some(format!("{member}: {error}")),
        };
    }

    fn remind(&mut self, reminder: &mut Instant, survey: &Survey) {
        let (now, refusal) = (self.node.0.reactor.now(), self.refusal.take());
        if now < *reminder {
            return;
        }
        *reminder = now + REMINDER_INTERVAL;
        match refusal {
            Some(why) => tracing::warn!("cannot join the cluster: {why}"),
            None => {
                let usual = || wait_cause(survey, self.node.is_at_stored_address()).to_owned();
                let cause = lack_of_data(survey, self.node.0.lineage.dir()).unwrap_or_else(usual);
                tracing::warn!(missing = survey.problems.join("; "), "{cause}")
            }
        }
    }
}

/// Returns the cause if nodes without data keep a cluster from having a majority. They may only
/// have been started on the wrong directories.
fn lack_of_data(survey: &Survey, dir: &std::path::Path) -> Option<String> {
    let all = || survey.peers.iter().chain([&survey.own]);
    let is_down = all().all(|report| report.greeting.active.is_none());
    let empty = all().filter(|report| !report.greeting.is_in_cluster);
    let empty = Vec::from_iter(empty.map(|report| report.node().to_string()));
    if !is_down || empty.is_empty() || empty.len() == all().count() {
        return None;
    }
    let cause = match survey.own.greeting.is_in_cluster {
        true => format!("the nodes {} respond, but have no controller data", empty.join(", ")),
        false => format!("this node has no controller data in {}", dir.display()),
    };
    Some(format!(
        "waiting for a majority of the controllers; {cause}; check log.dirs, metadata.log.dir and \
         the mounts, and start any others; only if the data is lost for good, see `ringlane \
         cluster recover --help`"
    ))
}

fn wait_cause(survey: &Survey, is_at_stored_address: bool) -> &'static str {
    let all = || survey.peers.iter().chain([&survey.own]);
    if all().any(|report| report.greeting.active.is_some()) {
        "waiting for the metadata log from the active controller; if this node is a controller, \
         check that the active controller can reach it; otherwise check that this node can reach \
         the active controller"
    } else if survey.own.greeting.is_in_cluster && !is_at_stored_address {
        "waiting for a majority of the controllers; this node has a new address, so it contacts \
         only the controllers in controller.quorum.*; start them, or correct that setting; to run \
         restored copies without the other voters, see `ringlane cluster detach --help`"
    } else if all().any(|report| report.greeting.is_in_cluster) {
        "waiting for a majority of the controllers; start the others, or check their addresses; if \
         their data is lost for good, see `ringlane cluster recover --help`"
    } else if all().any(|report| report.status.has_logs) {
        "waiting for a controller that has the cluster's metadata: partition logs exist, so no new \
         cluster is created; start that controller, or restore __cluster_metadata-0"
    } else {
        "waiting for all listed controllers before creating a cluster, because a missing \
         controller may already belong to one; start them, or check their addresses"
    }
}

fn lost_controller_data(node: &Node) -> ControllerError {
    ControllerError::Refused(format!(
        "this node has partition logs, but neither {} nor any listed controller has the controller \
         data (the cluster metadata): restore that data from a copy, set metadata.log.dir to where \
         it is, run `ringlane cluster recover` on a node that still has it, or empty the data \
         directories to begin a new cluster",
        node.0.lineage.dir().display()
    ))
}

#[cfg(test)]
mod tests;
