//! Rebuilds a quorum from the files of one stopped node, after a majority of the voters is lost.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use openraft::EntryPayload;
use ringlane_reactor::{Disk, Reactor};

use super::rpc::message::{Envelope, Question, Reply};
use super::rpc::report::Report;
use super::rpc::trailer;
use super::store::frame::{self, Kind};
use super::store::generation::{self, RAFT_FILES, SUPERSEDED, quorum_generation};
use super::store::identity;
use super::store::log::{State, read_vote};
use super::store::log_file;
use super::store::records::{Ballot, VoteRecord};
use super::store::snapshot;
use super::types::{LeaderId, LogId, Membership, SnapshotMeta, StoredMembership};
use crate::apply::apply_proposal;
use crate::apply::recovery::Recovery;
use crate::error::{ControllerError, io_error};
use crate::image::ClusterImage;
use crate::lease::LEASE;
use crate::member::Member;
use crate::transport::{Lane, Transport};

/// How far the Raft term jumps.
const TERM_GAP: u64 = 1_000_000;

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
const FILE_BYTES_MAX: u64 = 1 << 30;

/// What a recovery would start from. Making the plan changes nothing.
#[derive(Clone, Debug)]
pub struct RecoveryPlan {
    /// The node that becomes the only voter.
    pub survivor: Member,
    /// The metadata after all entries of its log.
    pub image: ClusterImage,
    /// The term of its last entry. The best survivor has the highest term, then index.
    pub last_term: u64,
    /// The index of its last entry.
    pub last_index: u64,
    /// Entries that it does not know to be committed. They may have been, so they are applied.
    pub unconfirmed_entries: u64,
    /// The generation that the recovery starts.
    pub generation: u64,
    /// The other members of the old quorum.
    pub others: Vec<FormerMember>,
    dir: PathBuf,
    id: u64,
    term: u64,
    membership: Membership,
}

/// Another member of the quorum that is to be replaced.
#[derive(Clone, Debug)]
pub struct FormerMember {
    /// Its `node.id` and address.
    pub member: Member,
    /// Whether it is a voter.
    pub votes: bool,
    /// Whether it responded to [`RecoveryPlan::probe`] with its controller data intact.
    pub is_running: bool,
    /// Whether a node of this cluster at its address reports an active controller.
    pub has_active_controller: bool,
    /// The index of its last entry, if it reported that.
    pub last_index: Option<u64>,
    id: u64,
}

impl RecoveryPlan {
    /// Reads the controller directory `dir` of node `node`.
    ///
    /// # Errors
    /// When the files cannot be read, or hold no cluster.
    pub async fn read(disk: &Disk, dir: &Path, node: i32) -> Result<Self, ControllerError> {
        let (meta, image, unconfirmed_entries) = replay(disk, dir).await?;
        let id = identity::read(disk, dir).await?.unwrap_or(node.unsigned_abs().into());
        let membership = meta.last_membership.membership().clone();
        let Some(last) = meta.last_log_id.filter(|_| !image.cluster_id().is_empty()) else {
            return Err(ControllerError::Refused(format!(
                "{} holds no cluster metadata: pass the directory of metadata.log.dir or the first \
                 of log.dirs, or recover from another node",
                dir.display()
            )));
        };
        let voted = read_vote(disk, &dir.join("vote")).await?.map_or(0, |vote| vote.ballot.term);
        let seen = generation::read(disk, &dir.join(SUPERSEDED)).await?.unwrap_or(0);
        let others = membership.nodes().filter(|(other, _)| **other != id);
        let mut others: Vec<_> =
            others.map(|(&id, member)| FormerMember::new(id, member, &membership)).collect();
        others.sort_by_key(|other| other.member.node);
        Ok(Self {
            survivor: Member { node, ..membership.get_node(&id).cloned().unwrap_or_default() },
            last_term: last.leader_id.term,
            last_index: last.index,
            unconfirmed_entries,
            generation: quorum_generation(image.version()).max(seen) + 1,
            image,
            others,
            dir: dir.to_owned(),
            id,
            term: voted.max(last.leader_id.term),
            membership,
        })
    }

    /// Asks the other members whether they are running.
    pub async fn probe(&mut self, reactor: &Reactor, transport: &dyn Transport) {
        self.probe_once(transport).await;
        if self.others.iter().any(|other| other.has_active_controller) {
            // The report may outlast the majority by the leader's lease, then by the follower's.
            reactor.sleep(LEASE * 2).await;
            self.probe_once(transport).await;
        }
    }

    async fn probe_once(&mut self, transport: &dyn Transport) {
        let cluster_id = self.image.cluster_id();
        let probes = self.others.iter_mut().map(|other| other.probe(transport, cluster_id));
        futures_util::future::join_all(probes).await;
    }

    /// Whether the cluster has an active controller, or would have one if the survivor started.
    pub fn has_quorum(&self) -> bool {
        let is_available = |id: &&u64| {
            **id == self.id || self.others.iter().any(|other| other.id == **id && other.is_running)
        };
        let mut sets = self.membership.get_joint_config().iter();
        self.others.iter().any(|other| other.has_active_controller)
            || sets.all(|voters| voters.iter().filter(is_available).count() * 2 > voters.len())
    }

    /// Makes the recovered quorum that of another cluster.
    pub fn set_cluster_id(&mut self, cluster_id: &str) {
        cluster_id.clone_into(&mut self.image.cluster_id);
    }

    /// Where [`RecoveryPlan::execute`] copies the old files.
    pub fn backup_directory(&self) -> PathBuf {
        self.dir.join(generation::backup_name(self.generation))
    }

    /// Makes the survivor the only voter. The caller holds the lock of its data directory.
    ///
    /// # Errors
    /// When a file cannot be written. The recovery can then be repeated.
    pub async fn execute(&self, reactor: &Reactor) -> Result<(), ControllerError> {
        let exhausted = || ControllerError::Refused("the leader epochs are exhausted".to_owned());
        let recovery = Recovery {
            from: quorum_generation(self.image.version()) as i64,
            to: self.generation as i64,
            wall_clock_ms: reactor.wall_clock_ms(),
        };
        let mut image = recovery.apply(self.image.clone()).ok_or_else(exhausted)?;
        // Broker epochs are Raft indexes, so they jump with the version.
        image.version = generation::first_index(self.generation);
        let term = self.term + TERM_GAP;
        let leader_id = LeaderId { term, node_id: self.id };
        let last_log_id = Some(LogId { leader_id, index: image.version() });
        let nodes = std::collections::BTreeMap::from([(self.id, self.survivor.clone())]);
        let membership = Membership::new(vec![[self.id].into()], nodes).expect("it is a node");
        let last_membership = StoredMembership::new(last_log_id, membership);
        let snapshot = snapshot::encode(&SnapshotMeta { last_log_id, last_membership }, &image);
        let ballot = Ballot { term, node: self.id, committed: false };
        let vote = frame::encode(Kind::Vote, &VoteRecord { ballot, has_entries: false });
        self.write(&reactor.disk(), &vote, &snapshot).await.map_err(io_error(&self.dir))
    }

    /// The snapshot is the commit point. The next startup discards the log before it, and a
    /// `superseded` marker.
    async fn write(&self, disk: &Disk, vote: &[u8], snapshot: &[u8]) -> io::Result<()> {
        let backup = self.backup_directory();
        disk.create_dir_all(&backup).await?;
        for file in RAFT_FILES {
            match disk.read(&self.dir.join(file), FILE_BYTES_MAX).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                bytes => disk.replace(&backup.join(file), &bytes?).await?,
            }
        }
        disk.replace(&self.dir.join("vote"), vote).await?;
        disk.replace(&self.dir.join("snapshot"), snapshot).await
    }
}

impl FormerMember {
    fn new(id: u64, member: &Member, membership: &Membership) -> Self {
        Self {
            member: member.clone(),
            votes: membership.voter_ids().any(|voter| voter == id),
            is_running: false,
            has_active_controller: false,
            last_index: None,
            id,
        }
    }

    async fn probe(&mut self, transport: &dyn Transport, cluster_id: &str) {
        (self.is_running, self.has_active_controller) = (false, false);
        let Some(endpoint) = self.member.endpoints.first() else { return };
        let request = Envelope { to: None, question: Question::Greet }.encode();
        let response = transport.call(endpoint, Lane::Control, request, PROBE_TIMEOUT).await;
        let Ok(response) = response else { return };
        let Ok(Reply::Handshake(greeting)) = Reply::decode(&response) else { return };
        let report = Report::new(greeting, trailer::read(&response));
        self.is_running = report.greeting.id == self.id;
        if report.cluster_id == cluster_id {
            self.has_active_controller = report.greeting.active.is_some();
            self.last_index = report.status.last_index;
        }
    }
}

/// Applies the whole log to the snapshot, and counts the entries not known to be committed.
async fn replay(
    disk: &Disk,
    dir: &Path,
) -> Result<(SnapshotMeta, ClusterImage, u64), ControllerError> {
    let loaded = snapshot::load(disk, &dir.join("snapshot")).await?;
    let (mut meta, mut image) = loaded.unwrap_or_default();
    let path = dir.join("log");
    let state = State::of(log_file::read(disk, &path).await?, &path)?;
    let (applied, committed, mut unconfirmed) = (meta.last_log_id, state.committed(), 0);
    for entry in state.into_entries().filter(|entry| Some(entry.log_id) > applied) {
        let (index, due) = (entry.log_id.index, meta.last_log_id.map_or(0, |last| last.index + 1));
        if index != due {
            let message = format!(
                "found metadata log entry {index} where {due} was expected: the \
                snapshot is missing"
            );
            return Err(ControllerError::Corrupt { path, message });
        }
        meta.last_log_id = Some(entry.log_id);
        unconfirmed += u64::from(meta.last_log_id > committed);
        match entry.payload {
            EntryPayload::Normal(proposal) => image = apply_proposal(image, index, &proposal).0,
            EntryPayload::Membership(membership) => {
                meta.last_membership = StoredMembership::new(meta.last_log_id, membership);
            }
            EntryPayload::Blank => {}
        }
    }
    Ok((meta, image, unconfirmed))
}
