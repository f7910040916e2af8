//! The handle of the controller, on shard 0: submit a command, read the image, hear of a new one.

use std::fmt;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::TopicId;
pub use ringlane_reactor::Notified;
use ringlane_reactor::Reactor;

use crate::apply::recovery::lowest_producer_id;
use crate::command::Command;
use crate::extension::Extension;
use crate::features::{Advertisement, MetadataLevel, NodeFeatures, UpgradeBlocker};
use crate::image::{BrokerId, ClusterImage};
use crate::member::Member;
use crate::outcome::Outcome;
use crate::raft::{
    self, Heartbeat, HeartbeatReply, Node, Published, Quorum, QuorumDescription, features,
};
use crate::transport::{NoTransport, Transport};

/// How to run a controller.
#[derive(Clone, Debug)]
pub struct Options {
    /// The broker it runs in.
    pub broker: BrokerId,
    /// Its directory and addresses, for the others.
    pub member: Member,
    /// Whether it may vote, or only learns (`process.roles` without `controller`).
    pub votes: bool,
    /// How long a broker may be silent (`broker.session.timeout.ms`).
    pub session_timeout: Duration,
    /// A snapshot is taken, and the log cut, after this many entries. At least 1.
    pub snapshot_every: u64,
    /// The name of the cluster, should this be its first start; `None` for a random one.
    pub cluster_id: Option<String>,
}

impl Options {
    /// The defaults for that broker.
    pub fn new(broker: BrokerId) -> Self {
        Self {
            broker,
            member: Member { node: broker.0, ..Member::default() },
            votes: true,
            session_timeout: Duration::from_secs(2),
            snapshot_every: 1024,
            cluster_id: None,
        }
    }
}

/// Why the controller did not start or stopped. Each is one sentence that says what to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ControllerError {
    /// The disk's fault: a file of the controller could not be read or written.
    Io {
        /// Which.
        path: PathBuf,
        /// What the system said.
        message: String,
    },
    /// The disk's fault: a file does not hold what was written.
    Corrupt {
        /// Which.
        path: PathBuf,
        /// Where and how.
        message: String,
    },
    /// The operator's fault: the directory was written by a later version of this program.
    NewerVersion {
        /// The file.
        path: PathBuf,
        /// Its format version.
        version: u8,
    },
    /// The operator's fault: the directory belongs to another broker.
    WrongBroker {
        /// The directory.
        path: PathBuf,
        /// Whose it is.
        found: i32,
        /// Who asked.
        expected: i32,
    },
    /// The active controller refused: the text says why.
    Refused(String),
    /// There is no active controller: too few of the voters are there. Nothing was done.
    NoQuorum,
    /// Whether the command was done is unknown: the active controller did not answer.
    Unanswered(String),
    /// It has stopped, or stopped itself after the error in the text.
    Stopped(String),
}

impl fmt::Display for ControllerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io { path, message } => write!(
                f,
                "cannot use {}: {message}; check the disk and the permissions of the directory",
                path.display()
            ),
            Self::Corrupt { path, message } => write!(
                f,
                "{} is corrupt ({message}); restore the directory from a copy, or move it away to start an empty cluster",
                path.display()
            ),
            Self::NewerVersion { path, version } => write!(
                f,
                "{} was written by a newer version of Ringlane (format {version}); start that version instead",
                path.display()
            ),
            Self::WrongBroker { path, found, expected } => write!(
                f,
                "{} belongs to broker {found}, not {expected}; set node.id={found} or use another directory",
                path.display()
            ),
            Self::Refused(why) => f.write_str(why),
            Self::NoQuorum => f.write_str(
                "there is no active controller; start more of the controllers that vote",
            ),
            Self::Unanswered(why) => {
                write!(f, "the active controller did not answer ({why}); look before you try again")
            }
            Self::Stopped(why) => write!(f, "the controller has stopped: {why}"),
        }
    }
}

impl std::error::Error for ControllerError {}

/// A controller as DescribeQuorum shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Voter {
    /// Who it is.
    pub member: Member,
    /// Whether it votes, or only learns.
    pub votes: bool,
    /// The last entry that it has, as the active controller knows it.
    pub last_index: Option<u64>,
}

/// The state of the quorum, as one controller knows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QuorumState {
    /// The `node.id` of the active controller. `None` while that has no majority, or is silent.
    pub active: Option<BrokerId>,
    /// The term in which it is that.
    pub term: u64,
    /// The last entry that is committed.
    pub committed: u64,
    /// All controllers, in order of `node.id`.
    pub members: Vec<Voter>,
}

/// The controller of this broker. Cheap to clone; stays on the shard that started it.
#[derive(Clone)]
pub struct Controller(Rc<Inner>);

struct Inner {
    reactor: Reactor,
    node: Node,
    published: Published,
}

impl Controller {
    /// Starts the controller of a cluster of one on what is in `dir` (made when missing), and waits
    /// until it leads.
    ///
    /// # Errors
    /// When `dir` cannot be used: see [`ControllerError`].
    pub async fn start(
        reactor: &Reactor,
        dir: &Path,
        options: Options,
    ) -> Result<Self, ControllerError> {
        let controller = Self::open(reactor, dir, &options, Rc::new(NoTransport)).await?;
        controller.join(&Quorum::Alone, &options).await?;
        Ok(controller)
    }

    /// Opens the controller's files in `dir` (made when missing). It answers others from then on.
    ///
    /// # Errors
    /// When `dir` cannot be used: see [`ControllerError`].
    pub async fn open(
        reactor: &Reactor,
        dir: &Path,
        options: &Options,
        transport: Rc<dyn Transport>,
    ) -> Result<Self, ControllerError> {
        Self::open_boxed(reactor, dir, options, transport).await
    }

    /// An `async fn` is compiled in each crate that awaits it. The box keeps openraft's tasks here.
    #[inline(never)]
    fn open_boxed<'a>(
        reactor: &'a Reactor,
        dir: &'a Path,
        options: &'a Options,
        transport: Rc<dyn Transport>,
    ) -> Pin<Box<dyn Future<Output = Result<Self, ControllerError>> + 'a>> {
        Box::pin(async move {
            let published = Published::default();
            let node = Node::open(reactor, dir, options, transport, published.clone()).await?;
            Ok(Self(Rc::new(Inner { reactor: reactor.clone(), node, published })))
        })
    }

    /// States what the node's other files say; call it before other nodes can connect. The node
    /// then joins no cluster but `cluster_id`. With `has_logs` it lets no new cluster be founded.
    pub fn expect_cluster(&self, cluster_id: Option<String>, has_logs: bool) {
        self.0.node.expect_cluster(cluster_id, has_logs);
    }

    /// Waits until this node has to exit, because its data belongs to another cluster or is from
    /// before a recovery of the quorum.
    pub async fn exclusion(&self) -> ControllerError {
        self.0.node.exclusion().await
    }

    /// Like [`Controller::quorum`], with the progress that the active controller reports.
    pub async fn describe_quorum(&self) -> QuorumDescription {
        raft::describe_quorum(&self.0.node).await
    }

    /// Founds a cluster, joins one, or comes back to it. Returns when there is an active controller
    /// and the image shows what was committed by then. The first one names the cluster.
    ///
    /// # Errors
    /// When its disk fails, or its data does not belong with the listed controllers. It waits for
    /// others as long as it takes.
    pub async fn join(&self, quorum: &Quorum, options: &Options) -> Result<(), ControllerError> {
        raft::join(&self.0.node, quorum, options.votes).await?;
        while self.image().cluster_id().is_empty() {
            let random = || self.new_topic_id().to_string();
            let named = self.0.node.expected_cluster_id().or_else(|| options.cluster_id.clone());
            let cluster_id = named.unwrap_or_else(random);
            match self.submit(Command::SetClusterId { cluster_id }).await {
                Err(ControllerError::NoQuorum | ControllerError::Unanswered(_)) => {}
                result => _ = result?,
            }
        }
        Ok(())
    }

    /// Answers a message of another controller, as [`Transport`] brought it.
    pub async fn answer(&self, message: &[u8]) -> Vec<u8> {
        self.0.node.answer(message).await
    }

    /// Tells the active controller that a broker lives, and hears what it thinks of it.
    ///
    /// # Errors
    /// When there is no active controller, or none that answers.
    pub async fn heartbeat(&self, heartbeat: Heartbeat) -> Result<HeartbeatReply, ControllerError> {
        self.0.node.heartbeat(heartbeat).await
    }

    /// Notes that the process of that broker has ended for certain, or is back.
    pub fn note_end(&self, broker: BrokerId, has_ended: bool) {
        self.0.node.note_end(broker.0, has_ended);
    }

    /// Has another controller become the active one, if this one is it, before it stops.
    pub async fn hand_over(&self) {
        self.0.node.hand_over().await;
    }

    /// Who votes, who learns, and who is the active controller.
    pub fn quorum(&self) -> QuorumState {
        self.0.node.quorum()
    }

    /// Gives a controller that learns a vote, or takes it away.
    ///
    /// # Errors
    /// When there is no active controller, or it refuses: the text says why.
    pub async fn change_voter(&self, member: Member, votes: bool) -> Result<(), ControllerError> {
        self.0.node.change_voter(member, votes).await
    }

    /// Forgets a stopped controller that has no vote and is not a broker. Needs metadata level 3.
    ///
    /// # Errors
    /// When there is no active controller, or it refuses: the text says why.
    pub async fn unregister(&self, node: i32) -> Result<(), ControllerError> {
        self.0.node.unregister(node).await
    }

    /// Makes `command` durable and applies it. The image shows it when the answer comes.
    ///
    /// # Errors
    /// When the controller has stopped, for instance because its disk failed. Whether the command was made durable is then
    /// unknown.
    pub async fn submit(&self, command: Command) -> Result<Outcome, ControllerError> {
        if let Command::AllocateProducerIds { broker } = command
            && self.image().metadata_level() >= MetadataLevel::V2
            && self.0.node.membership().nodes().count() > 1
        {
            // Restored voters may have forgotten blocks whose ids are in other brokers' logs.
            let generation = raft::quorum_generation(self.image().version()) as i64;
            let lowest = lowest_producer_id(generation, self.0.reactor.wall_clock_ms());
            return self.0.node.submit(Extension::AllocateProducerIdsFrom((broker, lowest))).await;
        }
        self.0.node.submit(command).await
    }

    /// Like [`Controller::submit`]. Below the command's metadata level nothing is written, and the
    /// outcome is `Refused`.
    ///
    /// # Errors
    /// As [`Controller::submit`].
    pub async fn submit_extension(&self, extension: Extension) -> Result<Outcome, ControllerError> {
        self.0.node.submit(extension).await
    }

    /// Sets the features that this node advertises. Call it before other nodes can connect.
    pub fn advertise(&self, features: NodeFeatures) {
        features::advertise(&self.0.node, features);
    }

    /// Stores the advertised features in the image, so that they are known while this node is down.
    ///
    /// # Errors
    /// As [`Controller::submit_extension`].
    pub async fn store_features(&self) -> Result<Outcome, ControllerError> {
        features::store(&self.0.node).await
    }

    /// Asks every broker and controller for its features.
    pub async fn node_features(&self) -> Vec<Advertisement> {
        features::collect(&self.0.node).await
    }

    /// Finalizes [`crate::MetadataLevel::LATEST`], unless the cluster has it already.
    ///
    /// # Errors
    /// When a node is down, runs an older release or holds the level, or the commit fails.
    pub async fn upgrade_metadata(&self) -> Result<(), UpgradeBlocker> {
        features::upgrade(&self.0.node).await
    }

    /// What would become of `command` now; nothing is changed (`validate_only`).
    pub fn validate(&self, command: &Command) -> Outcome {
        let image = self.image();
        let version = image.version() + 1;
        crate::apply((*image).clone(), version, command).1
    }

    /// The newest image.
    pub fn image(&self) -> Arc<ClusterImage> {
        self.0.published.image()
    }

    /// Ready when there is a newer image than now: take it first, then look at [`Controller::image`].
    pub fn changed(&self) -> Notified {
        self.0.published.bell().notified()
    }

    /// A random id for a new topic.
    pub fn new_topic_id(&self) -> TopicId {
        let reactor = &self.0.reactor;
        loop {
            let halves = [reactor.random_u64().to_be_bytes(), reactor.random_u64().to_be_bytes()];
            let bytes = std::array::from_fn(|at| halves[at / 8][at % 8]);
            if let Some(id) = TopicId::from_random(bytes) {
                return id;
            }
        }
    }

    /// Stops the controller; what was answered is durable.
    pub async fn stop(self) {
        self.0.node.stop().await;
    }
}
