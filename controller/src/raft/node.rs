//! The Raft node of this broker: opens its files, gives commands to the active controller wherever
//! that is, and waits until their result is here.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::{ClientWriteError, ForwardToLeader, RaftError};
use openraft::{Config, Raft, ServerState, SnapshotPolicy};
use ringlane_reactor::{Disk, Either, Instant, Reactor, race};

use super::election;
use super::exits::{Exits, STILL_RUNS};
use super::membership::leaving;
use super::membership::voters;
use super::merging::Merger;
use super::rpc::lineage::Lineage;
use super::rpc::message::{Heartbeat, HeartbeatReply, Joiner, Question, Reply};
use super::rpc::network::{Network, PATIENT_TIMEOUT};
use super::store::generation;
use super::store::identity::{self, node_of};
use super::store::log::LogStore;
use super::store::records::CommandRecord;
use super::store::space::Space;
use super::store::state_machine::{Published, StateMachine};
use super::types::{LogId, StoredMembership, TypeConfig};
use crate::apply::check_level;
use crate::command::Command;
use crate::error::{ControllerError, io_error};
use crate::extension::Proposal;
use crate::features::NodeFeatures;
use crate::image::BrokerId;
use crate::lease::{LEASE, Lease, OVERLOADED_LEASE};
use crate::member::Member;
use crate::options::{Options, QuorumState, Voter};
use crate::outcome::Outcome;
use crate::progress::{Progress, Supply};
use crate::sessions::{Sessions, Timing};
use crate::transport::{CallError, Lane, Transport};

/// How long a command looks for an active controller that takes it.
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long an answer to a command may take once it was sent.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a controller that has handed over may still take to respond to a command.
const HANDOVER_GRACE: Duration = Duration::from_millis(500);
const REPLACED: &str = "another controller has become the active one";

/// How often a controller that knows no active one looks again.
pub(super) const LOOK_INTERVAL: Duration = Duration::from_millis(10);

/// openraft at work. Clones share it.
#[derive(Clone)]
pub(crate) struct Node(pub(super) Rc<Inner>);

pub(super) struct Inner {
    pub(super) reactor: Reactor,
    /// What openraft knows it by.
    pub(super) id: u64,
    pub(super) member: Member,
    pub(super) raft: Raft<TypeConfig, StateMachine>,
    pub(super) network: Network,
    pub(super) published: Published,
    pub(super) timing: Cell<Timing>,
    /// The brokers that were heard of, while this controller is the active one.
    pub(super) sessions: RefCell<Sessions>,
    /// The `node.id`s whose processes are known to have ended.
    pub(super) ended: RefCell<BTreeSet<i32>>,
    /// What this node advertises.
    pub(super) features: RefCell<NodeFeatures>,
    pub(super) lineage: Rc<Lineage>,
    /// The leader that last sent this node a request while it had a majority, and when.
    pub(super) confirmed: Cell<Option<(u64, Instant)>>,
    pub(super) lease: RefCell<Lease>,
    /// Whether it has checked that it belongs to the listed controllers.
    pub(super) may_elect: Cell<bool>,
    pub(super) exits: Exits,
    /// When this node last granted its vote.
    pub(super) voted_at: Cell<Option<Instant>>,
    /// Whether a change of the membership is in progress.
    pub(super) is_changing: Cell<bool>,
    /// The nodes that wait to become members, while this controller is the active one.
    pub(super) arrivals: RefCell<BTreeMap<u64, Member>>,
    pub(super) merger: Merger,
    /// Whether the settings list this node among several controllers.
    pub(super) is_listed: Cell<bool>,
    pub(super) has_joined: Cell<bool>,
    pub(super) log: LogStore,
    space: Space,
}

impl Node {
    /// Opens the files in `dir`. The node answers others from then on, and leads nobody yet.
    pub(crate) async fn open(
        reactor: &Reactor,
        dir: &Path,
        options: &Options,
        transport: Rc<dyn Transport>,
        published: Published,
    ) -> Result<Self, ControllerError> {
        let disk = reactor.disk();
        create_dir_durably(&disk, dir).await.map_err(io_error(dir))?;
        disk.close_to_others(dir).await;
        let space = Space::new(reactor);
        let minimum_generation = generation::open(&disk, dir).await?;
        let lineage = Lineage::new(reactor, dir, published.clone(), minimum_generation);
        let random = reactor.random_u64();
        let id = identity::establish(&space, dir, options.broker, random).await?;
        let log = LogStore::open(&space, dir).await?;
        let state_machine = StateMachine::open(&space, dir, published.clone()).await?;
        let voters = log.newest_voters().unwrap_or_else(|| state_machine.voters());
        identity::check_voters(dir, &voters, id)?;
        if voters == [id] {
            log.skip_terms(election::terms_to_skip(random));
        }
        let endpoint = options.member.endpoints.first().cloned();
        let network = Network::new(reactor, transport, lineage.clone(), id, endpoint);
        let config = Arc::new(config(options));
        let raft = Raft::new(id, config, network.clone(), log.clone(), state_machine);
        let member = Member { node: options.broker.0, ..options.member.clone() };
        let node = Self(Rc::new(Inner {
            reactor: reactor.clone(),
            id,
            member,
            raft: raft.await.map_err(stopped)?,
            exits: Exits::new(reactor, network.clone(), published.clone()),
            network,
            published,
            timing: Cell::new(Timing {
                timeout: options.session_timeout,
                heartbeat_interval: Duration::ZERO,
            }),
            sessions: RefCell::default(),
            ended: RefCell::default(),
            features: RefCell::default(),
            lineage,
            confirmed: Cell::default(),
            lease: RefCell::new(Lease::new(reactor.now())),
            may_elect: Cell::default(),
            voted_at: Cell::default(),
            is_changing: Cell::default(),
            arrivals: RefCell::default(),
            merger: Merger::default(),
            is_listed: Cell::default(),
            has_joined: Cell::default(),
            log,
            space,
        }));
        let weak = Rc::downgrade(&node.0);
        node.0
            .network
            .report_majority(move || weak.upgrade().is_some_and(|n| Self(n).has_majority()));
        let weak = Rc::downgrade(&node.0);
        node.0.network.report_progress(move || Some(Self(weak.upgrade()?).progress()));
        let metrics = node.0.raft.server_metrics();
        let membership =
            move || openraft::rt::WatchReceiver::borrow_watched(&metrics).membership_config.clone();
        node.0.network.report_membership(membership);
        node.keep_time();
        // openraft's metrics show the stored membership only once its task has run.
        node.is_in_cluster().await?;
        if voters.iter().any(|&voter| voter != id) {
            // Other nodes cause writes from now on, and the join may take long.
            node.wait_for_space();
        }
        Ok(node)
    }

    pub(crate) fn expect_cluster(&self, cluster_id: Option<String>, has_logs: bool) {
        self.0.lineage.expect(cluster_id, has_logs);
    }

    pub(crate) fn expect_heartbeats(&self, heartbeat_interval: Duration) {
        self.0.timing.set(Timing { heartbeat_interval, ..self.0.timing.get() });
    }

    pub(crate) fn expected_cluster_id(&self) -> Option<String> {
        self.0.lineage.expected_id()
    }

    pub(crate) async fn exclusion(&self) -> ControllerError {
        self.0.lineage.exclusion().await
    }

    pub(super) fn last_log_id(&self) -> Option<LogId> {
        self.0.log.last_log_id()
    }

    pub(super) fn is_running(&self) -> bool {
        let metrics = self.0.raft.metrics();
        openraft::rt::WatchReceiver::borrow_watched(&metrics).running_state.is_ok()
    }

    /// Whether the image has every entry of the log.
    pub(super) fn has_applied_its_log(&self) -> bool {
        let metrics = self.0.raft.metrics();
        let metrics = openraft::rt::WatchReceiver::borrow_watched(&metrics);
        metrics.last_applied.map(|applied| applied.index) == metrics.last_log_index
    }

    /// See [`crate::Controller::is_at_stored_address`].
    pub(crate) fn is_at_stored_address(&self) -> bool {
        self.0.network.is_at_stored_address()
    }

    pub(super) fn is_only_voter(&self) -> bool {
        self.membership().voter_ids().eq([self.0.id])
    }

    /// Whether this node leads and can commit. openraft's leader never steps down by itself.
    pub(super) fn has_majority(&self) -> bool {
        let takes_part = self.is_running() && !self.0.lineage.is_excluded();
        takes_part && self.is_active() && !self.lacks_majority()
    }

    /// Whether this node leads, but no majority has acknowledged that within the lease.
    pub(super) fn lacks_majority(&self) -> bool {
        self.is_active() && !self.acknowledged().is_some_and(|at| self.is_within_lease(at))
    }

    /// When this leader sent the last request that a majority has acknowledged.
    pub(super) fn acknowledged(&self) -> Option<Instant> {
        if self.is_only_voter() {
            return Some(self.0.reactor.now());
        }
        let metrics = self.0.raft.metrics();
        let acked = openraft::rt::WatchReceiver::borrow_watched(&metrics).last_quorum_acked;
        acked.map(|at| at.into_inner().0)
    }

    fn is_within_lease(&self, since: Instant) -> bool {
        self.0.reactor.now() < since + self.0.lease.borrow().length(since)
    }

    /// The active controller, if it is known to have had a majority within the lease.
    pub(super) fn confirmed_active(&self) -> Option<(u64, Member)> {
        self.active().filter(|&(id, _)| {
            let is_recent = |(leader, at): (u64, Instant)| leader == id && self.is_within_lease(at);
            if id == self.0.id {
                self.has_majority()
            } else {
                self.0.confirmed.get().is_some_and(is_recent)
            }
        })
    }

    /// Returns how far this node has applied the log, and whether the log reaches it.
    fn progress(&self) -> Progress {
        let is_reached = self.confirmed_active().is_some();
        let supply = if is_reached { Supply::Reached } else { Supply::Unreached };
        Progress { applied: self.0.published.image().version(), supply }
    }

    /// Whether the directory belongs to a cluster already.
    pub(super) async fn is_in_cluster(&self) -> Result<bool, ControllerError> {
        self.0.raft.is_initialized().await.map_err(stopped)
    }

    /// The controllers of the cluster, as far as this one knows.
    pub(crate) fn membership(&self) -> Arc<StoredMembership> {
        let metrics = self.0.raft.server_metrics();
        let metrics = openraft::rt::WatchReceiver::borrow_watched(&metrics);
        metrics.membership_config.clone()
    }

    /// See [`crate::Controller::members_changed`].
    pub(crate) fn members_changed(&self) -> impl Future<Output = ()> {
        let (before, mut metrics) = (self.membership(), self.0.raft.server_metrics());
        async move {
            while self.membership() == before {
                if openraft::rt::WatchReceiver::changed(&mut metrics).await.is_err() {
                    return std::future::pending().await;
                }
            }
        }
    }

    pub(crate) fn voters(&self) -> Vec<BrokerId> {
        self.membership().voter_ids().map(|id| BrokerId(node_of(id))).collect()
    }

    /// The last leader that this node knows of. It may be gone.
    pub(crate) fn active(&self) -> Option<(u64, Member)> {
        let metrics = self.0.raft.server_metrics();
        let id = openraft::rt::WatchReceiver::borrow_watched(&metrics).current_leader?;
        let member = self.membership().membership().get_node(&id).cloned();
        Some((id, member.unwrap_or_default()))
    }

    pub(crate) fn is_active(&self) -> bool {
        let metrics = self.0.raft.server_metrics();
        openraft::rt::WatchReceiver::borrow_watched(&metrics).state.is_leader()
    }

    /// From now on writes wait for space where the device is full.
    pub(super) fn wait_for_space(&self) {
        self.0.space.set_patient(true);
    }

    /// Waits until it leads alone and has applied all that its log holds.
    pub(super) async fn lead_alone(&self) -> Result<(), ControllerError> {
        let raft = &self.0.raft;
        if !self.is_active() {
            raft.trigger().elect(false).await.map_err(stopped)?;
        }
        let waiting = raft.wait(None);
        let ready = waiting.metrics(
            |metrics| {
                let applied = metrics.last_applied.as_ref().map(|applied| applied.index);
                let leads = metrics.state == ServerState::Leader;
                metrics.running_state.is_err() || (leads && applied == metrics.last_log_index)
            },
            "a single voter leads and has applied its log",
        );
        ready.await.map_err(stopped)?.running_state.map_err(stopped)
    }

    /// Replicates `command` and applies it. The image here shows it when the answer comes.
    pub(crate) async fn submit(
        &self,
        command: impl Into<Proposal>,
    ) -> Result<Outcome, ControllerError> {
        self.propose(command.into(), false).await
    }

    /// Like [`Self::submit`]. The active controller checks the reports of exits that other nodes
    /// send, and one of its own node if this `is_report`.
    pub(crate) async fn propose(
        &self,
        command: Proposal,
        is_report: bool,
    ) -> Result<Outcome, ControllerError> {
        if let Proposal::Extension(extension) = &command
            && let Err(error) = check_level(&self.0.published.image(), extension)
        {
            return Ok(Outcome::Refused(error));
        }
        let deadline = self.0.reactor.now() + SUBMIT_TIMEOUT;
        loop {
            if self.lacks_majority() {
                self.look_again(deadline).await?;
                continue;
            }
            if is_report
                && self.is_active()
                && self.0.exits.refutes(&command, &self.membership()).await
            {
                return Err(ControllerError::Refused(STILL_RUNS.to_owned()));
            }
            let forward = match self.in_time(self.0.raft.client_write(command.clone())).await? {
                Ok(written) => {
                    self.note_applied(&command, &written.data);
                    return Ok(written.data);
                }
                Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => forward,
                Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(_))) => {
                    return Err(ControllerError::Unanswered(REPLACED.to_owned()));
                }
                Err(error) => return Err(stopped(error)),
            };
            if let Some(outcome) = self.submit_to(forward, &command).await? {
                return Ok(outcome);
            }
            self.look_again(deadline).await?;
        }
    }

    /// Bounds a wait for other nodes. A cluster of one node waits only for its own disk.
    pub(super) async fn in_time<T>(
        &self,
        wait: impl Future<Output = T>,
    ) -> Result<T, ControllerError> {
        if self.membership().nodes().count() == 1 {
            return Ok(wait.await);
        }
        self.0.reactor.timeout(ANSWER_TIMEOUT, wait).await.map_err(|_| {
            ControllerError::Unanswered(format!(
                "the change was not confirmed within {ANSWER_TIMEOUT:?}; check that a majority of \
                 the controllers is running and reachable"
            ))
        })
    }

    /// Does what is left to do outside of the image, as the active controller.
    pub(super) fn note_applied(&self, command: &Proposal, outcome: &Outcome) {
        let Proposal::Command(command) = command else { return };
        if let (Command::UnregisterBroker { broker }, Outcome::Done) = (command, outcome) {
            leaving::forget_later(self, broker.0);
        }
        if let (Command::RegisterBroker(new), Outcome::BrokerRegistered { .. }) = (command, outcome)
            && new.fenced
        {
            tracing::info!(
                broker = new.broker.0,
                "a broker has started, and is fenced until its logs are open"
            );
        }
    }

    /// Sends `command` to the active controller. `None` when that one did not take it.
    async fn submit_to(
        &self,
        forward: ForwardToLeader<TypeConfig>,
        command: &Proposal,
    ) -> Result<Option<Outcome>, ControllerError> {
        let (Some(id), Some(member)) = (forward.leader_id, forward.leader_node) else {
            return Ok(None);
        };
        let question = Question::Submit(CommandRecord::from(command));
        // A controller whose host has died would hold the command until its connection times out.
        let replaced = async {
            loop {
                self.replacement_of(id).await;
                self.0.reactor.sleep(HANDOVER_GRACE).await;
                if self.active().is_some_and(|(active, _)| active != id) {
                    break;
                }
            }
        };
        let Either::First(response) = race(self.ask(id, &member, question), replaced).await else {
            return Err(ControllerError::Unanswered(REPLACED.to_owned()));
        };
        match response {
            Ok(Reply::Applied { index, outcome }) => {
                self.in_time(self.0.published.reach(index)).await?;
                Ok(Some(outcome))
            }
            Ok(Reply::Failed(why)) => Err(ControllerError::Unanswered(why)),
            Ok(_) | Err(CallError::Unreachable(_)) => Ok(None),
            Err(CallError::Unanswered(why)) => Err(ControllerError::Unanswered(why)),
        }
    }

    pub(super) async fn ask(
        &self,
        id: u64,
        member: &Member,
        question: Question,
    ) -> Result<Reply, CallError> {
        self.0.network.ask(id, member, Lane::Log, question, ANSWER_TIMEOUT).await
    }

    /// Waits a moment for an active controller, or says that there is none.
    pub(super) async fn look_again(&self, deadline: Instant) -> Result<(), ControllerError> {
        if self.0.reactor.now() >= deadline {
            return Err(ControllerError::NoQuorum);
        }
        self.0.reactor.sleep(LOOK_INTERVAL).await;
        Ok(())
    }

    /// Tells the active controller that a broker lives.
    pub(crate) async fn heartbeat(
        &self,
        heartbeat: Heartbeat,
        patience: Duration,
    ) -> Result<HeartbeatReply, ControllerError> {
        if let Some(reply) = self.hear(heartbeat, None).await {
            // The other voters may have a short lease, so this broker has to ask if it is cut off.
            let is_sure = self.acknowledged().is_some_and(|at| self.0.reactor.now() < at + LEASE);
            return if is_sure { Ok(reply) } else { Err(ControllerError::NoQuorum) };
        }
        let (id, member) =
            self.active().filter(|(id, _)| *id != self.0.id).ok_or(ControllerError::NoQuorum)?;
        let lease = self.0.lease.borrow().length(self.0.reactor.now());
        let least = if lease > LEASE { PATIENT_TIMEOUT } else { Duration::ZERO };
        let timeout = self.0.timing.get().timeout.max(least).max(patience);
        let question = Question::Heartbeat(heartbeat);
        let asked = self.0.network.ask(id, &member, Lane::Control, question, timeout);
        // The session at the next controller runs while this waits for one whose host has died.
        let Either::First(response) = race(asked, self.replacement_of(id)).await else {
            return Err(ControllerError::NoQuorum);
        };
        match response {
            Ok(Reply::Heartbeat(reply)) => Ok(reply),
            Ok(_) => Err(ControllerError::NoQuorum),
            Err(error) => Err(ControllerError::Unanswered(error.to_string())),
        }
    }

    /// Returns once another controller than `id` is known to be the active one.
    async fn replacement_of(&self, id: u64) {
        let mut metrics = self.0.raft.server_metrics();
        while self.active().is_none_or(|(active, _)| active == id) {
            if openraft::rt::WatchReceiver::changed(&mut metrics).await.is_err() {
                return;
            }
        }
    }

    /// Gives a controller a vote, or takes it away.
    pub(crate) async fn change_voter(
        &self,
        member: Member,
        votes: bool,
    ) -> Result<(), ControllerError> {
        let refused = |why: String| ControllerError::Refused(why);
        let question = if votes {
            let membership = self.membership();
            let is_meant =
                |known: &Member| known.node == member.node && known.directory == member.directory;
            let known = membership.nodes().find(|(_, known)| is_meant(known));
            let (&id, known) = known.ok_or_else(|| {
                refused(format!(
                    "{member} with that directory id has not joined the cluster; start \
                    it first"
                ))
            })?;
            Question::Join(Joiner { id, member: known.clone(), votes: true })
        } else {
            Question::RemoveVoter { node: member.node, directory: member.directory }
        };
        self.change_membership(question).await?;
        self.confirm_vote(&member, votes).await
    }

    /// Drops an observer that has stopped.
    pub(crate) async fn unregister(&self, node: i32) -> Result<(), ControllerError> {
        self.change_membership(Question::Unregister { node }).await?;
        // It is committed either way; this only lets the client's next request see it.
        voters::wait_for(self, || self.membership().nodes().all(|(id, _)| node_of(*id) != node))
            .await;
        Ok(())
    }

    async fn change_membership(&self, question: Question) -> Result<(), ControllerError> {
        let deadline = self.0.reactor.now() + SUBMIT_TIMEOUT;
        loop {
            let reply = if self.is_active() {
                Ok(self.in_time(self.reply(question.clone())).await?)
            } else if let Some((id, active)) = self.active() {
                self.ask(id, &active, question.clone()).await
            } else {
                Ok(Reply::NotActive(None))
            };
            match reply {
                Ok(Reply::Joined) => return Ok(()),
                Ok(Reply::Failed(why)) => return Err(ControllerError::Refused(why)),
                Err(CallError::Unanswered(why)) => return Err(ControllerError::Unanswered(why)),
                Ok(_) | Err(CallError::Unreachable(_)) => self.look_again(deadline).await?,
            }
        }
    }

    /// Waits until the membership here shows a change. Older releases ignore a sixth voter.
    async fn confirm_vote(&self, member: &Member, votes: bool) -> Result<(), ControllerError> {
        let has_vote = || self.membership().voter_ids().any(|id| node_of(id) == member.node);
        if voters::wait_for(self, || has_vote() == votes).await {
            return Ok(());
        }
        Err(ControllerError::Unanswered(format!(
            "this node has not yet seen the voter change for \
            {member}"
        )))
    }

    /// Who votes, who learns, who leads.
    pub(crate) fn quorum(&self) -> QuorumState {
        let active = self.confirmed_active().map(|(id, _)| BrokerId(node_of(id)));
        let metrics = self.0.raft.metrics();
        let metrics = openraft::rt::WatchReceiver::borrow_watched(&metrics);
        let membership = &metrics.membership_config;
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let last_index = |id: &u64| {
            if *id == self.0.id {
                return metrics.last_log_index;
            }
            let matched = metrics.replication.as_ref()?.get(id)?;
            matched.as_ref().map(|log_id| log_id.index)
        };
        let mut members: Vec<Voter> = membership
            .nodes()
            .map(|(id, member)| Voter {
                member: member.clone(),
                votes: voters.contains(id),
                last_index: last_index(id),
            })
            .collect();
        members.sort_by_key(|voter| voter.member.node);
        QuorumState {
            active,
            term: metrics.current_term,
            committed: metrics.last_applied.as_ref().map_or(0, |applied| applied.index),
            members,
        }
    }

    /// Ends openraft's tasks.
    pub(crate) async fn stop(&self) {
        self.0.space.set_patient(false);
        if let Err(error) = self.0.raft.shutdown().await {
            tracing::warn!(%error, "the controller did not stop cleanly");
        }
        self.0.log.close();
        self.0.log.drain(self.0.space.reactor()).await;
    }
}

/// Makes `dir` and what is missing above it, so that its name survives a power cut. The parent is synced also when
/// nothing is missing: the process that made `dir` may have died before.
async fn create_dir_durably(disk: &Disk, dir: &Path) -> io::Result<()> {
    let mut made = vec![dir];
    for parent in dir.ancestors().skip(1).take_while(|parent| !parent.as_os_str().is_empty()) {
        match disk.metadata(parent).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => made.push(parent),
            Err(error) => return Err(error),
            Ok(_) => break,
        }
    }
    disk.create_dir_all(dir).await?;
    for dir in made {
        let parent = dir.parent().filter(|parent| !parent.as_os_str().is_empty());
        disk.sync_dir(parent.unwrap_or(Path::new("."))).await?;
    }
    Ok(())
}

/// Ticks begin with a second controller (`liveness.rs`): alone there is nobody to send heartbeats to
/// or to miss them from, and an idle broker costs no CPU.
fn config(options: &Options) -> Config {
    Config {
        cluster_name: "ringlane".to_owned(),
        // `timers.rs` sends the heartbeats, so this is only their timeout.
        heartbeat_interval: PATIENT_TIMEOUT.as_millis() as u64,
        enable_heartbeat: false,
        election_timeout_min: PATIENT_TIMEOUT.as_millis() as u64 * 3 / 2,
        // Also openraft's lease, which `answering.rs` overrules once ours has expired.
        election_timeout_max: OVERLOADED_LEASE.as_millis() as u64,
        enable_pre_vote: Some(true),
        // Enabled once the node has checked that it belongs to the listed controllers.
        enable_elect: false,
        // A follower that was restored from a backup catches up again.
        allow_log_reversion: Some(true),
        // A snapshot travels whole.
        install_snapshot_timeout: 30_000,
        enable_tick: false,
        // With a writer of its own, a restarted leader could write another entry under an id that
        // followers have.
        enable_leader_restore: Some(false),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(options.snapshot_every.max(1)),
        // Each purge writes the log anew.
        purge_batch_size: options.snapshot_every.div_ceil(2).max(1),
        // A follower that is a little behind gets entries, not the whole state.
        max_in_snapshot_log_to_keep: options.snapshot_every,
        ..Config::default()
    }
}

pub(super) fn stopped(error: impl std::fmt::Display) -> ControllerError {
    ControllerError::Stopped(error.to_string())
}
