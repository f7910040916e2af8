//! The Raft network: openraft's calls as messages to other controllers.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use openraft::OptionalSend;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use ringlane_reactor::{Instant, Reactor};

use super::addresses::{Addresses, Arrival, View};
use super::lineage::Lineage;
use super::message::{AppendReply, Envelope, Question, Reply};
use super::report::Report;
use super::trailer::{self, Roster, Sender, Trailer};
use crate::image::Endpoint;
use crate::lease::HEARTBEAT_INTERVAL;
use crate::member::Member;
use crate::progress::Progress;
use crate::raft::quorum::Quorum;
use crate::raft::store::identity::node_of;
use crate::raft::store::records::{Ballot, EntryRecord, LogIdRecord};
use crate::raft::types::{LogId, StoredMembership, TypeConfig};
use crate::transport::{CallError, Lane, Transport};

/// How long openraft waits before it tries a controller again that cannot be reached.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// How long a greeting or a pre-vote may take, including a new connection.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a heartbeat or a pre-vote may take under overload.
pub(in crate::raft) const PATIENT_TIMEOUT: Duration = Duration::from_secs(4);

/// How long a follower may take to persist entries.
const APPEND_TIMEOUT: Duration = Duration::from_secs(5);

/// The other controllers. Clones share it.
#[derive(Clone)]
pub(in crate::raft) struct Network(Rc<Shared>);

struct Shared {
    reactor: Reactor,
    transport: Rc<dyn Transport>,
    lineage: Rc<Lineage>,
    id: u64,
    endpoint: Option<Endpoint>,
    has_majority: OnceCell<Box<dyn Fn() -> bool>>,
    progress: OnceCell<Box<dyn Fn() -> Option<Progress>>>,
    membership: OnceCell<Box<dyn Fn() -> Arc<StoredMembership>>>,
    is_patient: Cell<bool>,
    is_silent: Cell<bool>,
    addresses: RefCell<Addresses>,
    contacts: RefCell<BTreeMap<u64, Contact>>,
}

/// When a follower last responded to this node as its leader, and last had all committed entries.
#[derive(Clone, Copy, Default)]
pub(in crate::raft) struct Contact {
    pub(in crate::raft) responded: Option<Instant>,
    pub(in crate::raft) caught_up: Option<Instant>,
    /// Whether it is being sent a snapshot, which may take several attempts.
    pub(in crate::raft) gets_snapshot: bool,
}

/// Why a request is not served.
pub(in crate::raft) enum Rejection {
    /// Its sender is of another cluster or generation.
    Lineage(String),
    /// Its sender runs a release that lacks the cluster's metadata level.
    OlderRelease,
    /// Its sender is at an address that this node does not know.
    UnknownAddress,
}

/// The way to one of them.
pub(in crate::raft) struct Peer {
    network: Network,
    id: u64,
    member: Member,
    lane: Lane,
}

impl Network {
    pub(in crate::raft) fn new(
        reactor: &Reactor,
        transport: Rc<dyn Transport>,
        lineage: Rc<Lineage>,
        id: u64,
        endpoint: Option<Endpoint>,
    ) -> Self {
        Self(Rc::new(Shared {
            reactor: reactor.clone(),
            transport,
            lineage,
            id,
            addresses: RefCell::new(Addresses::new(id, endpoint.clone())),
            endpoint,
            has_majority: OnceCell::new(),
            progress: OnceCell::new(),
            is_patient: Cell::default(),
            is_silent: Cell::default(),
            membership: OnceCell::new(),
            contacts: RefCell::default(),
        }))
    }

    /// Sets the source of [`Sender::has_majority`]. Raft is created after its network.
    pub(in crate::raft) fn report_majority(&self, has_majority: impl Fn() -> bool + 'static) {
        self.0.has_majority.get_or_init(|| Box::new(has_majority));
    }

    /// Sets the source of the progress that heartbeats carry.
    pub(in crate::raft) fn report_progress(
        &self,
        progress: impl Fn() -> Option<Progress> + 'static,
    ) {
        self.0.progress.get_or_init(|| Box::new(progress));
    }

    /// Sets the source of the stored addresses.
    pub(in crate::raft) fn report_membership(
        &self,
        membership: impl Fn() -> Arc<StoredMembership> + 'static,
    ) {
        self.0.membership.get_or_init(|| Box::new(membership));
    }

    /// Sets whether late responses are awaited. A node gets no next heartbeat meanwhile.
    pub(in crate::raft) fn set_patient(&self, is_patient: bool) {
        self.0.is_patient.set(is_patient);
    }

    /// Sets whether this leader has resigned, and sends nothing that would renew a lease.
    pub(in crate::raft) fn set_silent(&self, is_silent: bool) {
        self.0.is_silent.set(is_silent);
    }

    fn timeout(&self, usual: Duration) -> Duration {
        if self.0.is_patient.get() { PATIENT_TIMEOUT } else { usual }
    }

    pub(in crate::raft) fn configure(&self, quorum: &Quorum) {
        let routes = &mut self.0.addresses.borrow_mut().routes;
        match quorum {
            Quorum::Voters(voters) => {
                voters.iter().for_each(|(node, at)| routes.configure(node.0, at.clone()))
            }
            Quorum::Servers(servers) => routes.list_servers(servers.clone()),
            Quorum::Alone => {}
        }
    }

    fn with_addresses<T>(&self, act: impl FnOnce(&mut Addresses, View<'_>) -> T) -> T {
        let membership = self.0.membership.get().map(|source| source()).unwrap_or_default();
        let (level, now) = (self.0.lineage.metadata_level(), self.0.reactor.now());
        act(&mut self.0.addresses.borrow_mut(), View { membership: &membership, level, now })
    }

    /// See [`Addresses::is_at_stored_address`].
    pub(in crate::raft) fn is_at_stored_address(&self) -> bool {
        self.with_addresses(|addresses, view| addresses.is_at_stored_address(view))
    }

    /// See [`Addresses::is_known`].
    pub(in crate::raft) fn is_known(&self, id: u64, endpoint: &Endpoint) -> bool {
        self.with_addresses(|addresses, view| addresses.is_known(id, endpoint, view))
    }

    /// Returns whether that process has recently run beside the node `id`.
    pub(in crate::raft) fn is_second_claimant(&self, id: u64, endpoint: &Endpoint) -> bool {
        self.with_addresses(|addresses, view| addresses.claims.is_opposed(id, endpoint, view.now))
    }

    /// See [`Addresses::admit`].
    pub(in crate::raft) fn admit(&self, id: u64, endpoint: &Endpoint) {
        self.0.addresses.borrow_mut().admit(id, endpoint);
    }

    /// Returns the address from which the node `id` last called or responded.
    pub(in crate::raft) fn advertised(&self, id: u64) -> Option<Endpoint> {
        self.0.addresses.borrow().routes.advertised(id).cloned()
    }

    /// See [`Addresses::of_member`].
    pub(in crate::raft) fn addresses_of_member(&self, id: u64) -> Vec<Endpoint> {
        self.with_addresses(|addresses, view| addresses.of_member(id, view))
    }

    /// See [`Addresses::of_node`].
    pub(in crate::raft) fn addresses_of_node(&self, node: i32) -> Vec<Endpoint> {
        self.with_addresses(|addresses, view| addresses.of_node(node, view))
    }

    /// See [`Addresses::roster`].
    pub(in crate::raft) fn roster(&self, active: Option<u64>) -> Roster {
        self.with_addresses(|addresses, view| addresses.roster(active, view))
    }

    /// See [`Addresses::review_claims`].
    pub(in crate::raft) fn review_claims(&self) -> Vec<i32> {
        self.with_addresses(Addresses::review_claims)
    }

    /// Returns the frames that follow each of this node's messages.
    pub(in crate::raft) fn trailer(&self) -> Trailer {
        let (sender, roster) = (Some(self.sender()), Some(Roster::default()));
        Trailer { sender, roster, ..Trailer::default() }
    }

    /// This node, as its messages describe it.
    pub(in crate::raft) fn sender(&self) -> Sender {
        Sender {
            id: self.0.id,
            endpoint: self.0.endpoint.clone(),
            cluster_id: self.0.lineage.cluster_id(),
            generation: self.0.lineage.generation(),
            has_majority: self.0.has_majority.get().is_some_and(|has_majority| has_majority()),
        }
    }

    /// Checks the sender of a request, and notes its address.
    pub(in crate::raft) fn accept_request(&self, trailer: &Trailer) -> Result<(), Rejection> {
        self.accept(trailer, Arrival::Request)
    }

    fn accept(&self, trailer: &Trailer, how: Arrival<'_>) -> Result<(), Rejection> {
        let (lineage, sender) = (&self.0.lineage, trailer.sender.as_ref());
        let (is_known, is_outdated) = self.with_addresses(|addresses, view| {
            let is_foreign = sender.is_some_and(|sender| lineage.is_foreign(sender));
            (!is_foreign && addresses.recognize(trailer, how, view), view.is_outdated(trailer))
        });
        lineage.check(sender, is_known).map_err(Rejection::Lineage)?;
        match (is_known, is_outdated) {
            (true, _) => Ok(()),
            (false, true) => Err(Rejection::OlderRelease),
            (false, false) => Err(Rejection::UnknownAddress),
        }
    }

    pub(in crate::raft) fn contact(&self, id: u64) -> Contact {
        self.0.contacts.borrow().get(&id).copied().unwrap_or_default()
    }

    pub(in crate::raft) fn retain_contacts(&self, is_member: impl Fn(u64) -> bool) {
        self.0.contacts.borrow_mut().retain(|id, _| is_member(*id));
    }

    fn note_contact(&self, id: u64, has_caught_up: bool) {
        let (mut contacts, now) = (self.0.contacts.borrow_mut(), self.0.reactor.now());
        let contact = contacts.entry(id).or_default();
        contact.responded = Some(now);
        contact.caught_up = has_caught_up.then_some(now).or(contact.caught_up);
    }

    fn note_snapshot(&self, id: u64, gets_snapshot: bool) {
        self.0.contacts.borrow_mut().entry(id).or_default().gets_snapshot = gets_snapshot;
    }

    /// Sends a request to the controller `to`.
    pub(in crate::raft) async fn ask(
        &self,
        to: u64,
        member: &Member,
        lane: Lane,
        question: Question,
        timeout: Duration,
    ) -> Result<Reply, CallError> {
        Ok(self.call(to, member, lane, question, timeout).await?.0)
    }

    /// Greets the controller `to`, which must be of this cluster and generation.
    pub(in crate::raft) async fn greet(
        &self,
        to: u64,
        member: &Member,
    ) -> Result<Report, CallError> {
        report(self.call(to, member, Lane::Control, Question::Greet, CONTROL_TIMEOUT).await?)
    }

    /// Greets whichever node listens at `endpoint`, or one with the `node.id` `node` that has
    /// connected to this one with that address.
    pub(in crate::raft) async fn greet_at(
        &self,
        node: Option<i32>,
        endpoint: &Endpoint,
    ) -> Result<Report, CallError> {
        let envelope = Envelope { to: None, question: Question::Greet };
        let how = Arrival::Response { dialed: endpoint, sent_at: self.0.reactor.now() };
        let response =
            self.exchange((node, endpoint), Lane::Control, envelope, CONTROL_TIMEOUT).await?;
        let is_accepted = self.accept(&response.1, how).is_ok();
        let vouched = response.1.roster.as_ref().map(|roster| roster.addresses.clone());
        let report = report(response)?;
        if is_accepted {
            let routes = &mut self.0.addresses.borrow_mut().routes;
            routes.note_response(report.greeting.id, endpoint);
            // An older release names only the active controller.
            let active = report.greeting.active.iter();
            let active = active.filter_map(|(id, it)| Some((*id, it.endpoints.first()?.clone())));
            for (id, endpoint) in vouched.unwrap_or_else(|| active.collect()) {
                routes.note_vouched(id, &endpoint);
            }
        }
        Ok(report)
    }

    /// Asks for a pre-vote.
    pub(in crate::raft) async fn would_vote(
        &self,
        to: u64,
        member: &Member,
        candidate: Ballot,
        last: Option<LogIdRecord>,
    ) -> bool {
        let question = Question::Vote { candidate, last, is_transfer: false, is_trial: true };
        let response =
            self.call(to, member, Lane::Control, question, self.timeout(CONTROL_TIMEOUT)).await;
        let Ok((Reply::Voted { is_granted, last: theirs, .. }, trailer)) = response else {
            return false;
        };
        // An older release ignores the lease of an exited leader only in the real vote.
        is_granted || (trailer.sender.is_none() && theirs.map(LogId::from) <= last.map(LogId::from))
    }

    async fn call(
        &self,
        to: u64,
        member: &Member,
        lane: Lane,
        question: Question,
        timeout: Duration,
    ) -> Result<(Reply, Trailer), CallError> {
        let chosen = self.with_addresses(|addresses, view| addresses.choose(to, view));
        let Some(endpoint) = chosen else {
            return Err(CallError::Unreachable(format!("{member} has no known address")));
        };
        let is_claimed = self.0.addresses.borrow().routes.is_claimed(to, &endpoint);
        let how = Arrival::Response { dialed: &endpoint, sent_at: self.0.reactor.now() };
        let envelope = Envelope { to: Some(to), question };
        let response = self.exchange((Some(node_of(to)), &endpoint), lane, envelope, timeout);
        let response = response.await.and_then(|(reply, trailer)| {
            let why = match self.accept(&trailer, how) {
                Err(Rejection::Lineage(why)) => why,
                Err(Rejection::OlderRelease) => format!("an older release runs at {endpoint}"),
                _ if reply == Reply::WrongController => {
                    format!("a different node than expected listens at {endpoint}")
                }
                // This node has chosen the address, so it needs no other reason to know it.
                Ok(()) | Err(Rejection::UnknownAddress) => return Ok((reply, trailer)),
            };
            Err(CallError::Unreachable(why))
        });
        let routes = &mut self.0.addresses.borrow_mut().routes;
        match &response {
            Ok(_) if is_claimed => routes.note_claimed_response(to),
            Ok(_) => routes.note_response(to, &endpoint),
            Err(CallError::Unreachable(_)) => routes.note_failure(to, &endpoint),
            Err(CallError::Unanswered(_)) => {}
        }
        response
    }

    async fn exchange(
        &self,
        (node, endpoint): (Option<i32>, &Endpoint),
        lane: Lane,
        envelope: Envelope,
        timeout: Duration,
    ) -> Result<(Reply, Trailer), CallError> {
        if self.0.lineage.is_excluded() {
            return Err(CallError::Unreachable("this node has left the quorum".to_owned()));
        }
        let is_snapshot = matches!(envelope.question, Question::Snapshot { .. });
        let is_heartbeat = matches!(envelope.question, Question::Heartbeat(_));
        let progress = self.0.progress.get().filter(|_| is_heartbeat).and_then(|source| source());
        let trailer = Trailer { progress, ..self.trailer() };
        let encode = move || trailer::append(envelope.encode(), &trailer);
        let request = match is_snapshot {
            true => self.0.reactor.offload(true, encode).await,
            false => encode(),
        };
        let response = match node {
            Some(node) => self.0.transport.call_node((node, endpoint), lane, request, timeout),
            None => self.0.transport.call(endpoint, lane, request, timeout),
        };
        let response = response.await?;
        match Reply::decode(&response) {
            Ok(reply) => Ok((reply, trailer::read(&response))),
            Err(error) => Err(CallError::Unanswered(format!("invalid response: {error:?}"))),
        }
    }
}

fn report((reply, trailer): (Reply, Trailer)) -> Result<Report, CallError> {
    match reply {
        Reply::Handshake(greeting) => Ok(Report::new(greeting, trailer)),
        other => Err(CallError::Unanswered(format!("unexpected response: {other:?}"))),
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Peer;

    async fn new_client(&mut self, id: u64, member: &Member) -> Peer {
        Peer { network: self.clone(), id, member: member.clone(), lane: Lane::Log }
    }

    async fn new_heartbeat_client(&mut self, id: u64, member: &Member) -> Peer {
        Peer { lane: Lane::Control, ..self.new_client(id, member).await }
    }

    async fn new_snapshot_client(&mut self, id: u64, member: &Member) -> Peer {
        Peer { lane: Lane::Snapshot, ..self.new_client(id, member).await }
    }
}

fn failed(error: CallError) -> RPCError<TypeConfig> {
    match error {
        CallError::Unreachable(why) => Unreachable::from_string(why).into(),
        CallError::Unanswered(why) => NetworkError::from_string(why).into(),
    }
}

fn unexpected(reply: Reply) -> RPCError<TypeConfig> {
    let why = match reply {
        Reply::Failed(why) => why,
        other => format!("unexpected response: {other:?}"),
    };
    Unreachable::from_string(why).into()
}

impl Peer {
    /// A higher vote for this node itself is from a term that a restored copy has forgotten.
    /// openraft would lead in it again and reuse its log ids, so force an election instead.
    fn vote_to_adopt(&self, higher: Ballot) -> VoteOf<TypeConfig> {
        if higher.node == self.network.0.id {
            return Ballot { term: higher.term + 1, node: self.id, committed: false }.into();
        }
        higher.into()
    }

    async fn ask(
        &self,
        question: Question,
        option: &RPCOption,
    ) -> Result<Reply, RPCError<TypeConfig>> {
        let renews_lease = matches!(question, Question::Append { .. } | Question::Snapshot { .. });
        if renews_lease && self.network.0.is_silent.get() {
            return Err(Unreachable::from_string("this controller has resigned").into());
        }
        let (lane, timeout) = match (&question, self.lane) {
            (Question::Append { .. }, Lane::Log) => (Lane::Log, APPEND_TIMEOUT),
            (Question::Append { .. }, lane) => (lane, self.network.timeout(HEARTBEAT_INTERVAL)),
            (Question::Vote { .. }, _) => (Lane::Control, option.hard_ttl()),
            (_, lane) => (lane, option.hard_ttl()),
        };
        self.network.ask(self.id, &self.member, lane, question, timeout).await.map_err(failed)
    }

    async fn ask_for_vote(
        &self,
        request: VoteRequest<TypeConfig>,
        option: &RPCOption,
        is_trial: bool,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let question = Question::Vote {
            candidate: (&request.vote).into(),
            last: request.last_log_id.as_ref().map(LogIdRecord::from),
            is_transfer: request.leadership_transfer,
            is_trial,
        };
        match self.ask(question, option).await? {
            Reply::Voted { ballot, last, is_granted } => {
                let vote: VoteOf<TypeConfig> = ballot.into();
                let last = last.map(Into::into);
                Ok(VoteResponse::new(vote, last, is_granted))
            }
            other => Err(unexpected(other)),
        }
    }
}

impl RaftNetworkV2<TypeConfig> for Peer {
    type SnapshotData = Vec<u8>;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, RPCError<TypeConfig>> {
        let question = Question::Append {
            leader: (&request.vote).into(),
            previous: request.prev_log_id.as_ref().map(LogIdRecord::from),
            entries: request.entries.iter().map(EntryRecord::from).collect(),
            committed: request.leader_commit.as_ref().map(LogIdRecord::from),
        };
        let reply = self.ask(question, &option).await?;
        let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        let has_all =
            reply == Reply::Appended(AppendReply::Success) && last >= request.leader_commit;
        self.network.note_contact(self.id, has_all);
        if !request.entries.is_empty() {
            self.network.note_snapshot(self.id, false);
        }
        match reply {
            Reply::Appended(reply) => Ok(match reply {
                AppendReply::Success => AppendEntriesResponse::Success,
                AppendReply::Partial(end) => {
                    AppendEntriesResponse::PartialSuccess(end.map(Into::into))
                }
                AppendReply::Conflict => AppendEntriesResponse::Conflict,
                AppendReply::HigherVote(ballot) => {
                    AppendEntriesResponse::HigherVote(self.vote_to_adopt(ballot))
                }
            }),
            other => Err(unexpected(other)),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.ask_for_vote(request, &option, false).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.ask_for_vote(request, &option, true).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<TypeConfig>,
        snapshot: SnapshotOf<TypeConfig, Vec<u8>>,
        _cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let question = Question::Snapshot { leader: (&vote).into(), bytes: snapshot.snapshot };
        self.network.note_snapshot(self.id, true);
        match self.ask(question, &option).await {
            Ok(Reply::Installed(ballot)) => {
                self.network.note_snapshot(self.id, false);
                let is_higher = ballot.term > vote.leader_id.term;
                let vote = if is_higher { self.vote_to_adopt(ballot) } else { ballot.into() };
                Ok(SnapshotResponse::new(vote))
            }
            Ok(other) => Err(Unreachable::from_string(format!("{other:?}")).into()),
            Err(error) => Err(Unreachable::from_string(error).into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let question = Question::TakeOver {
            leader: request.from_leader().into(),
            to: *request.to_node_id(),
            last: request.last_log_id().map(LogIdRecord::from),
        };
        match self.ask(question, &option).await? {
            Reply::TakingOver(Ok(())) => Ok(Ok(())),
            Reply::TakingOver(Err(why)) => Err(Unreachable::from_string(why).into()),
            other => Err(unexpected(other)),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(RETRY_PAUSE)))
    }
}
