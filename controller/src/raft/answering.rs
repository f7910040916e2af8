//! What a controller answers when others ask.

use openraft::errors::{ClientWriteError, RaftError};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, TransferLeaderRequest, VoteRequest,
};

use super::describe;
use super::election;
use super::exits::STILL_RUNS;
use super::features;
use super::membership::leaving;
use super::membership::{uniqueness, voters};
use super::merging;
use super::node::Node;
use super::rpc::message::{
    AppendReply, Envelope, Heartbeat, HeartbeatReply, Joiner, Question, Reply,
};
use super::rpc::network::Rejection;
use super::rpc::trailer::{self, Trailer};
use super::store::frame::FrameError;
use super::store::identity::node_of;
use super::store::records::{Ballot, EntryRecord, LogIdRecord};
use super::store::snapshot;
use super::types::{Entry, LogId, TypeConfig, Vote};
use crate::command::Command;
use crate::extension::{Extension, Proposal};
use crate::outcome::{CommandError, Outcome};
use crate::progress::{Currency, Progress};
use crate::record::RecordChange;
use crate::transport::Connection;

impl Node {
    /// Answers one message of another controller.
    pub(crate) async fn answer(&self, message: &[u8], connection: Option<Connection>) -> Vec<u8> {
        let (trailer, envelope) = self.decode(message).await;
        let accepted = self.0.network.accept_request(&trailer);
        let Trailer { sender, progress, .. } = trailer;
        let reply = match (envelope, accepted) {
            (Err(error), _) => Reply::Failed(format!("invalid message: {error:?}")),
            (Ok(Envelope { to: Some(to), .. }), _) if to != self.0.id => Reply::WrongController,
            // A greeting changes nothing, and shows a stranger that it is in the wrong place.
            (Ok(Envelope { question: Question::Greet, .. }), _) => {
                self.reply(Question::Greet).await
            }
            (Ok(Envelope { question, .. }), Err(rejection)) => {
                self.reply_to_stranger(question, rejection).await
            }
            (Ok(Envelope { question: Question::Heartbeat(heartbeat), .. }), Ok(())) => {
                self.0.exits.note_heartbeat(heartbeat.broker, connection);
                let contact = sender.map(|sender| self.0.network.contact(sender.id));
                let gets_snapshot = contact.is_some_and(|contact| contact.gets_snapshot);
                let progress = progress.map(|progress| progress.with_snapshot(gets_snapshot));
                self.reply_to_heartbeat(heartbeat, progress).await
            }
            (Ok(Envelope { question, .. }), Ok(())) => {
                let has_majority = sender.is_none_or(|sender| sender.has_majority);
                self.note_leader(&question, has_majority);
                self.reply(question).await
            }
        };
        let trailer = match reply {
            Reply::Handshake(_) => describe::trailer(self),
            _ => self.0.network.trailer(),
        };
        trailer::append(reply.encode(), &trailer)
    }

    /// A node that has moved can ask to join. No other request of a stranger reaches Raft.
    async fn reply_to_stranger(&self, question: Question, rejection: Rejection) -> Reply {
        match (question, rejection) {
            (_, Rejection::Lineage(why)) => Reply::Failed(why),
            (Question::Join(joiner), Rejection::OlderRelease) => {
                Reply::Failed(features::lacks_level(self, &joiner))
            }
            (question @ (Question::Join(_) | Question::Features), _) => self.reply(question).await,
            // The sender then tries the other addresses that it has for this Raft id.
            (_, Rejection::OlderRelease | Rejection::UnknownAddress) => Reply::WrongController,
        }
    }

    async fn join(&self, joiner: Joiner) -> Result<Reply, String> {
        if !self.has_majority() {
            return Ok(Reply::NotActive(self.active()));
        }
        uniqueness::check(self, &joiner).await?;
        features::check_joiner(self, &joiner).await?;
        voters::admit(self, joiner).await
    }

    /// Decodes a request, off the shard if it is as large as a snapshot can be.
    async fn decode(&self, message: &[u8]) -> (Trailer, Result<Envelope, FrameError>) {
        let decode = |bytes: &[u8]| (trailer::read(bytes), Envelope::decode(bytes));
        if message.len() < snapshot::LARGE_BYTES {
            return decode(message);
        }
        let mut copy = Vec::with_capacity(message.len());
        for piece in message.chunks(snapshot::LARGE_BYTES) {
            copy.extend_from_slice(piece);
            self.0.reactor.yield_if_due().await;
        }
        self.0.reactor.offload(true, move || decode(&copy)).await
    }

    /// Notes a request of the active controller when it arrives: the response waits for the disk.
    fn note_leader(&self, question: &Question, has_majority: bool) {
        if let Question::Append { leader, .. } = question
            && Vote::from(*leader) >= election::current_vote(self)
        {
            self.0.confirmed.set(has_majority.then(|| (leader.node, self.0.reactor.now())));
            self.0.lease.borrow_mut().heard_from(leader.node, has_majority, self.0.reactor.now());
        }
    }

    pub(super) async fn reply(&self, question: Question) -> Reply {
        let reply = match question {
            Question::Greet => self.greet().await,
            Question::Append { leader, previous, entries, committed } => {
                let entries: Result<Vec<Entry>, FrameError> =
                    entries.into_iter().map(EntryRecord::into_entry).collect();
                match entries {
                    Ok(entries) => self.append(leader, previous, entries, committed).await,
                    Err(error) => Err(format!("{error:?}")),
                }
            }
            Question::Vote { candidate, last, is_transfer, is_trial } => {
                self.vote(candidate, last, is_transfer, is_trial).await
            }
            Question::Snapshot { leader, bytes } => self.install(leader, bytes).await,
            Question::TakeOver { leader, to, last } => self.take_over(leader, to, last).await,
            Question::Submit(command) => match Proposal::try_from(command) {
                Ok(Proposal::Extension(Extension::AlterRecords(changes))) => {
                    Ok(self.alter_records_for(changes).await)
                }
                Ok(command) => self.apply_for(command).await,
                Err(error) => Err(format!("{error:?}")),
            },
            Question::Heartbeat(heartbeat) => Ok(self.reply_to_heartbeat(heartbeat, None).await),
            Question::Features => Ok(Reply::Features(self.0.features.borrow().clone())),
            Question::Join(joiner) => self.join(joiner).await,
            Question::Unregister { node } => leaving::unregister(self, node).await,
            Question::RemoveVoter { node, directory } => {
                leaving::dismiss(self, node, directory).await
            }
        };
        reply.unwrap_or_else(Reply::Failed)
    }

    async fn greet(&self) -> Result<Reply, String> {
        describe::greeting(self).await.map(Reply::Handshake).map_err(|error| error.to_string())
    }

    async fn append(
        &self,
        leader: Ballot,
        previous: Option<LogIdRecord>,
        entries: Vec<Entry>,
        committed: Option<LogIdRecord>,
    ) -> Result<Reply, String> {
        let ids = entries.iter().map(|entry| entry.log_id).chain(previous.map(LogId::from));
        self.check_history(leader, ids)?;
        let request = AppendEntriesRequest {
            vote: leader.into(),
            prev_log_id: previous.map(Into::into),
            entries,
            leader_commit: committed.map(Into::into),
        };
        let response = self.0.raft.append_entries(request).await.map_err(|e| e.to_string())?;
        Ok(Reply::Appended(match response {
            AppendEntriesResponse::Success => AppendReply::Success,
            AppendEntriesResponse::PartialSuccess(end) => {
                AppendReply::Partial(end.as_ref().map(LogIdRecord::from))
            }
            AppendEntriesResponse::Conflict => AppendReply::Conflict,
            AppendEntriesResponse::HigherVote(vote) => AppendReply::HigherVote((&vote).into()),
        }))
    }

    /// Excludes this node if the leader lacks committed entries. Raft rules that out, unless voters
    /// were restored from older copies.
    fn check_history(
        &self,
        leader: Ballot,
        mut ids: impl Iterator<Item = LogId>,
    ) -> Result<(), String> {
        let is_current = Vote::from(leader) >= election::current_vote(self);
        if !is_current || !ids.any(|id| self.0.log.contradicts(id)) {
            return Ok(());
        }
        let reason = format!(
            "{} has committed metadata that the active controller {} lacks, so voters were \
             restored from older copies; to keep that metadata, stop all nodes and run `ringlane \
             cluster recover` on this one; to give it up, move that directory away",
            self.0.lineage.dir().display(),
            node_of(leader.node)
        );
        self.0.lineage.exclude(reason.clone());
        Err(reason)
    }

    /// Voters refuse votes while they hear of a leader. One whose process is known to have ended
    /// need not be waited for.
    async fn vote(
        &self,
        candidate: Ballot,
        last: Option<LogIdRecord>,
        is_transfer: bool,
        is_trial: bool,
    ) -> Result<Reply, String> {
        let request = VoteRequest::<TypeConfig> {
            vote: candidate.into(),
            last_log_id: last.map(Into::into),
            leadership_transfer: is_transfer || election::is_leader_lost(self),
        };
        // openraft's pre-vote honours the leader's lease even then. A candidate with a longer log
        // learns of a higher term only in the real vote.
        let would_grant = is_trial
            && request.leadership_transfer
            && request.last_log_id >= self.last_log_id()
            && (request.vote >= election::current_vote(self)
                || request.last_log_id > self.last_log_id());
        let raft = &self.0.raft;
        let response =
            if is_trial { raft.pre_vote(request).await } else { raft.vote(request).await };
        let response = response.map_err(|error| error.to_string())?;
        if response.vote_granted && !is_trial {
            self.0.voted_at.set(Some(self.0.reactor.now()));
        }
        Ok(Reply::Voted {
            ballot: (&response.vote).into(),
            last: response.last_log_id.as_ref().map(LogIdRecord::from),
            is_granted: response.vote_granted || would_grant,
        })
    }

    async fn install(&self, leader: Ballot, bytes: Vec<u8>) -> Result<Reply, String> {
        let snapshot = snapshot::check(&self.0.reactor, bytes).await;
        let snapshot = snapshot.map_err(|error| format!("{error:?}"))?;
        self.check_history(leader, snapshot.meta.last_log_id.into_iter())?;
        let installed = self.0.raft.install_full_snapshot(Vote::from(leader), snapshot).await;
        let response = installed.map_err(|error| error.to_string())?;
        Ok(Reply::Installed((&response.vote).into()))
    }

    async fn take_over(
        &self,
        leader: Ballot,
        to: u64,
        last: Option<LogIdRecord>,
    ) -> Result<Reply, String> {
        let request = TransferLeaderRequest::new(leader.into(), to, last.map(Into::into));
        let response = self.0.raft.handle_transfer_leader(request).await;
        let response = response.map_err(|error| error.to_string())?;
        Ok(Reply::TakingOver(response.map_err(|error| error.to_string())))
    }

    /// Like [`Self::apply_for`], in one entry with the records of other brokers if they allow it.
    async fn alter_records_for(&self, changes: Vec<RecordChange>) -> Reply {
        let node = self.clone();
        let write = async move |changes| {
            let written = node.apply_for(Extension::AlterRecords(changes).into()).await;
            written.unwrap_or_else(Reply::Failed)
        };
        let brokers = self.0.published.image().brokers().len();
        match merging::wait_for_others(&changes, brokers) {
            Some(wait) => self.0.merger.submit(&self.0.reactor, changes, wait, write).await,
            None => write(changes).await,
        }
    }

    /// Replicates and applies a command that another broker was asked for.
    async fn apply_for(&self, command: Proposal) -> Result<Reply, String> {
        if self.lacks_majority() {
            return Ok(Reply::NotActive(self.active()));
        }
        if self.is_active() && self.0.exits.refutes(&command, &self.membership()).await {
            return Err(STILL_RUNS.to_owned());
        }
        let written = self.in_time(self.0.raft.client_write(command.clone())).await;
        match written.map_err(|error| error.to_string())? {
            Ok(written) => {
                self.note_applied(&command, &written.data);
                Ok(Reply::Applied { index: written.log_id.index, outcome: written.data })
            }
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => {
                Ok(Reply::NotActive(self.active()))
            }
            Err(error) => Err(error.to_string()),
        }
    }

    async fn reply_to_heartbeat(&self, heartbeat: Heartbeat, progress: Option<Progress>) -> Reply {
        match self.hear(heartbeat, progress).await {
            Some(reply) => Reply::Heartbeat(reply),
            None => Reply::NotActive(self.active()),
        }
    }

    /// Takes note of a broker that lives, and lets it in or out. `None` when another controller is
    /// the active one. This node's own broker has no `progress`, nor has one of an older release.
    pub(super) async fn hear(
        &self,
        heartbeat: Heartbeat,
        progress: Option<Progress>,
    ) -> Option<HeartbeatReply> {
        if !self.has_majority() {
            return None;
        }
        let Heartbeat { broker, epoch, is_ready, is_stopping } = heartbeat;
        let state = |image: &crate::ClusterImage| {
            let known = image.broker(broker).filter(|known| known.epoch == epoch)?;
            Some((known.fenced, known.is_stopping))
        };
        let (is_fenced, was_stopping) = match state(&self.0.published.image()) {
            Some(state) => state,
            // A registration may be newer than what was applied here.
            None if self.0.published.image().version() < epoch.unsigned_abs() => return None,
            None => return Some(HeartbeatReply::Unknown),
        };
        let (now, timing) = (self.0.reactor.now(), self.0.timing.get());
        self.0.sessions.borrow_mut().heard_of(broker, epoch, now, timing);
        let currency = progress.map_or(Currency::Current, |progress| {
            let image = self.0.published.image();
            self.0.sessions.borrow_mut().judge_progress(broker, progress, &image, timing)
        });
        let command = if is_stopping && !was_stopping {
            Some(Command::StopBroker { broker, epoch })
        } else if let (Currency::Stalled(stall), false) = (currency, is_fenced) {
            tracing::warn!(
                broker = broker.0,
                "a broker's metadata is behind, so it is fenced: {stall}"
            );
            Some(Command::FenceBroker { broker, epoch, fenced: true })
        } else if is_ready && !is_stopping && is_fenced && currency == Currency::Current {
            tracing::info!(broker = broker.0, "a broker is ready, and is no longer fenced");
            Some(Command::FenceBroker { broker, epoch, fenced: false })
        } else {
            None
        };
        if let Some(command) = command {
            let written = self.in_time(self.0.raft.client_write(command.into())).await.ok()?;
            let outcome = written.ok()?.data;
            if matches!(outcome, Outcome::Refused(CommandError::StaleBrokerEpoch(_))) {
                return Some(HeartbeatReply::Unknown);
            }
        }
        let image = self.0.published.image();
        let (is_fenced, is_stopping) = state(&image).unwrap_or((true, true));
        let is_large = image.is_large();
        let leads = move || {
            let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
            let can_follow = |other: &_| *other != broker && image.is_eligible(*other);
            partitions.any(|it| it.leader == Some(broker) && it.isr.iter().any(can_follow))
        };
        let may_stop = is_stopping && !self.0.reactor.offload(is_large, leads).await;
        Some(HeartbeatReply::Known { is_fenced, may_stop })
    }
}
