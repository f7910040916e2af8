//! The handle of the controller, on shard 0: submit a command, read the image, hear of a new one.

use std::path::Path;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_reactor::{LocalFuture, Notified, Reactor};

use crate::apply::recovery::lowest_producer_id;
use crate::command::Command;
use crate::error::ControllerError;
use crate::extension::Extension;
use crate::features::{Advertisement, MetadataLevel, NodeFeatures, UpgradeBlocker};
use crate::image::{BrokerId, ClusterImage};
use crate::member::Member;
use crate::options::{Options, QuorumState};
use crate::outcome::Outcome;
use crate::raft::{
    self, Heartbeat, HeartbeatReply, Node, Published, Quorum, QuorumDescription, features,
};
use crate::transport::{Connection, NoTransport, Transport};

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
    #[inline(never)]
    pub fn open<'a>(
        reactor: &'a Reactor,
        dir: &'a Path,
        options: &'a Options,
        transport: Rc<dyn Transport>,
    ) -> LocalFuture<'a, Result<Self, ControllerError>> {
        Box::pin(async move { Self::open_boxed(reactor, dir, options, transport).await })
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

    /// States how often brokers send heartbeats, so that only a longer pause counts as late.
    pub fn expect_heartbeats(&self, interval: Duration) {
        self.0.node.expect_heartbeats(interval);
    }

    /// Waits until this node has to exit, because its data belongs to another cluster or is from
    /// before a recovery of the quorum.
    pub async fn exclusion(&self) -> ControllerError {
        self.0.node.exclusion().await
    }

    /// Like [`Controller::quorum`], with the progress that the active controller reports.
    #[inline(never)]
    pub fn describe_quorum(&self) -> LocalFuture<'_, QuorumDescription> {
        Box::pin(async move { raft::describe_quorum(&self.0.node).await })
    }

    /// Founds a cluster, joins one, or comes back to it. Returns when there is an active controller
    /// and the image shows what was committed by then. The first one names the cluster.
    ///
    /// # Errors
    /// When its disk fails, or its data does not belong with the listed controllers. It waits for
    /// others as long as it takes.
    #[inline(never)]
    pub fn join<'a>(
        &'a self,
        quorum: &'a Quorum,
        options: &'a Options,
    ) -> LocalFuture<'a, Result<(), ControllerError>> {
        Box::pin(async move {
            raft::join(&self.0.node, quorum, options.votes).await?;
            while self.image().cluster_id().is_empty() {
                let random = || self.new_topic_id().to_string();
                let named =
                    self.0.node.expected_cluster_id().or_else(|| options.cluster_id.clone());
                let cluster_id = named.unwrap_or_else(random);
                match self.submit(Command::SetClusterId { cluster_id }).await {
                    Err(ControllerError::NoQuorum | ControllerError::Unanswered(_)) => {}
                    result => _ = result?,
                }
            }
            Ok(())
        })
    }

    /// Answers a message of another controller, as [`Transport`] brought it.
    #[inline(never)]
    pub fn answer<'a>(&'a self, message: &'a [u8]) -> LocalFuture<'a, Vec<u8>> {
        Box::pin(async move { self.0.node.answer(message, None).await })
    }

    /// Like [`Controller::answer`]. A broker is not fenced for a reported exit while the
    /// `connection` of its heartbeats is open.
    #[inline(never)]
    pub fn answer_on<'a>(
        &'a self,
        connection: Connection,
        message: &'a [u8],
    ) -> LocalFuture<'a, Vec<u8>> {
        Box::pin(async move { self.0.node.answer(message, Some(connection)).await })
    }

    /// Has a broker fenced because its process has exited, unless the active controller finds that
    /// it runs.
    ///
    /// # Errors
    /// As [`Controller::submit`], and if the broker runs.
    #[inline(never)]
    pub fn report_exit(
        &self,
        broker: BrokerId,
        epoch: i64,
    ) -> LocalFuture<'_, Result<(), ControllerError>> {
        let command = Command::FenceBroker { broker, epoch, fenced: true };
        Box::pin(async move { self.0.node.propose(command.into(), true).await.map(drop) })
    }

    /// Ready when the members of the quorum, their votes or their addresses differ from now.
    #[inline(never)]
    pub fn members_changed(&self) -> LocalFuture<'_, ()> {
        Box::pin(self.0.node.members_changed())
    }

    /// Tells the active controller that a broker lives, and hears what it thinks of it.
    ///
    /// # Errors
    /// When there is no active controller, or none that answers.
    #[inline(never)]
    pub fn heartbeat(
        &self,
        heartbeat: Heartbeat,
    ) -> LocalFuture<'_, Result<HeartbeatReply, ControllerError>> {
        self.heartbeat_within(heartbeat, std::time::Duration::ZERO)
    }

    /// Like [`Self::heartbeat`], and waits for at least `patience` for the response.
    ///
    /// # Errors
    /// As [`Self::heartbeat`].
    #[inline(never)]
    pub fn heartbeat_within(
        &self,
        heartbeat: Heartbeat,
        patience: std::time::Duration,
    ) -> LocalFuture<'_, Result<HeartbeatReply, ControllerError>> {
        Box::pin(self.0.node.heartbeat(heartbeat, patience))
    }

    /// Waits until every other broker is fenced, or has sent the active controller a heartbeat.
    /// Until then, a registration may be one that a restored copy has inherited from its original.
    #[inline(never)]
    pub fn wait_until_brokers_are_heard(&self) -> LocalFuture<'_, ()> {
        Box::pin(crate::raft::wait_until_brokers_are_heard(&self.0.node))
    }

    /// Notes that the process of that broker has ended for certain, or is back.
    pub fn note_end(&self, broker: BrokerId, has_ended: bool) {
        self.0.node.note_end(broker.0, has_ended);
    }

    /// Has another controller become the active one, if this one is it, before it stops.
    #[inline(never)]
    pub fn hand_over(&self) -> LocalFuture<'_, ()> {
        Box::pin(async move {
            self.0.node.hand_over().await;
        })
    }

    /// Who votes, who learns, and who is the active controller.
    pub fn quorum(&self) -> QuorumState {
        self.0.node.quorum()
    }

    /// Returns whether the metadata has this node at its present address. Otherwise the node may be
    /// a restored copy, and must not call the addresses in [`Controller::quorum`].
    pub fn is_at_stored_address(&self) -> bool {
        self.0.node.is_at_stored_address()
    }

    /// The `node.id` of each voter.
    pub fn voters(&self) -> Vec<BrokerId> {
        self.0.node.voters()
    }

    /// Gives a controller that learns a vote, or takes it away.
    ///
    /// # Errors
    /// When there is no active controller, or it refuses: the text says why.
    #[inline(never)]
    pub fn change_voter(
        &self,
        member: Member,
        votes: bool,
    ) -> LocalFuture<'_, Result<(), ControllerError>> {
        Box::pin(async move { self.0.node.change_voter(member, votes).await })
    }

    /// Forgets a stopped controller that has no vote and is not a broker. Needs metadata level 3.
    ///
    /// # Errors
    /// When there is no active controller, or it refuses: the text says why.
    #[inline(never)]
    pub fn unregister(&self, node: i32) -> LocalFuture<'_, Result<(), ControllerError>> {
        Box::pin(async move { self.0.node.unregister(node).await })
    }

    /// Makes `command` durable and applies it. The image shows it when the answer comes.
    ///
    /// # Errors
    /// When the controller has stopped, for instance because its disk failed. Whether the command was made durable is then
    /// unknown.
    #[inline(never)]
    pub fn submit(&self, command: Command) -> LocalFuture<'_, Result<Outcome, ControllerError>> {
        Box::pin(async move {
            if let Command::AllocateProducerIds { broker } = command
                && self.image().metadata_level() >= MetadataLevel::V2
                && self.0.node.membership().nodes().count() > 1
            {
                // Restored voters may have forgotten blocks whose ids are in other brokers' logs.
                let generation = raft::quorum_generation(self.image().version()) as i64;
                let lowest = lowest_producer_id(generation, self.0.reactor.wall_clock_ms());
                return self
                    .0
                    .node
                    .submit(Extension::AllocateProducerIdsFrom((broker, lowest)))
                    .await;
            }
            self.0.node.submit(command).await
        })
    }

    /// Like [`Controller::submit`]. Below the command's metadata level nothing is written, and the
    /// outcome is `Refused`.
    ///
    /// # Errors
    /// As [`Controller::submit`].
    #[inline(never)]
    pub fn submit_extension(
        &self,
        extension: Extension,
    ) -> LocalFuture<'_, Result<Outcome, ControllerError>> {
        Box::pin(async move { self.0.node.submit(extension).await })
    }

    /// Sets the features that this node advertises. Call it before other nodes can connect.
    pub fn advertise(&self, features: NodeFeatures) {
        features::advertise(&self.0.node, features);
    }

    /// Stores the advertised features in the image, so that they are known while this node is down.
    ///
    /// # Errors
    /// As [`Controller::submit_extension`].
    #[inline(never)]
    pub fn store_features(&self) -> LocalFuture<'_, Result<Outcome, ControllerError>> {
        Box::pin(async move { features::store(&self.0.node).await })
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
    #[inline(never)]
    pub fn stop(self) -> LocalFuture<'static, ()> {
        Box::pin(async move {
            self.0.node.stop().await;
        })
    }
}
