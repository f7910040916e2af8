//! What the requests of one connection share.

use std::cell::{Cell, OnceCell, RefCell};
use std::net::SocketAddr;
use std::rc::{Rc, Weak};

use ringlane_acl::{Operation, Principal};
use ringlane_batch::TopicId;
use ringlane_reactor::{Instant, Meter, Notify, OneshotSender, Queue, ShardId, Task};
use ringlane_sorted::SortedSet;

use super::affinity::Affinity;
use super::connection_usage::Usage;
use super::records::fetch::KeptPlan;
use super::records::produce::Produce;
use crate::load::ClientSlot;
use crate::partition::PartitionKey;
use crate::security::{Proof, Session};
use crate::shard::clients::activity::Activity;
use crate::shard::{DetachedSession, Shard};

/// A consumer at the tail reads from memory, or a few batches from a file.
const BULK_BYTES: usize = 256 * 1024;

/// The client at the other end of a connection.
pub(crate) struct Peer {
    pub(crate) address: SocketAddr,
    /// A task of this broker, without a connection. It is allowed everything.
    pub(super) is_own_broker: bool,
    /// It came to the port of one shard. Tools join the listings of all nodes in Metadata, so such
    /// a port lists nothing, and the broker's own lists everything.
    pub(crate) is_at_core_endpoint: bool,
    session: RefCell<Rc<Session>>,
    /// What its last login has proved.
    pub(crate) proof: RefCell<Option<Box<Proof>>>,
    /// Whether a request is changing credentials, which may be its own. `None` if none ever has.
    pub(crate) is_changing_credentials: Cell<Option<bool>>,
    /// When its next request may be taken up, if it has used more than its quota.
    pub(crate) paused_until: Cell<Option<Instant>>,
    /// The end of the pause that its last request earned under `request_percentage`.
    pub(super) over_quota_until: Cell<Instant>,
    pub(super) usage: RefCell<Usage>,
    /// Of the task that completes its requests and sends the responses.
    pub(crate) priority: Cell<Queue>,
    /// Its last lookup of leaders or coordinators was served while this broker was isolated.
    pub(super) has_stale_metadata: Cell<bool>,
    /// Whether its listener is restricted; decided at the first request.
    pub(super) has_only_controller_apis: OnceCell<bool>,
    /// What its ApiVersions said.
    pub(super) software: RefCell<Software>,
    /// Its id among the owners of share sessions, and a sender whose drop ends them.
    pub(super) share_sessions: OnceCell<(u64, OneshotSender<()>)>,
    /// Closes the connection of a producer that stalls after AddOffsetsToTxn.
    pub(super) stall_timer: RefCell<Option<Task<()>>>,
    /// Of its connection on this shard.
    pub(super) activity: RefCell<Weak<Activity>>,
    pub(crate) affinity: Affinity,
    pub(crate) ending: Ending,
    /// The client id of its last request.
    pub(super) client_id: RefCell<Rc<str>>,
    /// The last access to a topic that its session was allowed, under that generation of the ACLs.
    pub(super) allowed: Cell<Option<(u64, TopicId, Operation)>>,
    /// Where the traffic of its session and its last client id is counted.
    pub(super) load_slot: Cell<Option<ClientSlot>>,
    /// The session of its last fetch, or 0.
    pub(super) fetch_session: Cell<i32>,
    pub(super) fetch_plan: RefCell<KeptPlan>,
    /// One of its batches had no leader here. Its later ones may be ahead of the retry.
    pub(super) has_refused_batch: Cell<bool>,
    /// Whether a fetch has been served from a file.
    pub(super) has_got_span: Cell<bool>,
    /// The producer id and epoch of the last commit that it was told to repeat.
    pub(super) early_commit: Cell<Option<(i64, i16)>>,
    /// The lists of its last produces, for the next ones.
    pub(super) spare_produces: RefCell<Vec<Produce>>,
    /// Where it has produced with `acks=0` since its last request of another kind.
    pub(super) unacknowledged: RefCell<SortedSet<(ShardId, PartitionKey)>>,
}

/// How far a client has ended its connection.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    #[default]
    Open,
    /// It sends no more. It may still read, or may be gone.
    HalfClosed,
    /// That was a while ago, so its requests respond with what they have.
    Overdue,
}

/// Lets the connection end the waits of its requests.
#[derive(Default)]
pub(crate) struct Ending {
    stage: Cell<Stage>,
    advanced: Notify,
}

impl Ending {
    pub(crate) fn advance(&self, stage: Stage) {
        self.stage.set(stage);
        self.advanced.notify_all();
    }

    pub(super) fn has_reached(&self, stage: Stage) -> bool {
        self.stage.get() >= stage
    }

    pub(super) async fn reached(&self, stage: Stage) {
        while !self.has_reached(stage) {
            self.advanced.notified().await;
        }
    }
}

/// A [`Peer`] on its way to another shard.
pub(crate) struct DetachedPeer {
    address: SocketAddr,
    listener: String,
    is_at_core_endpoint: bool,
    principal: Principal,
    mechanism: Option<&'static str>,
    is_token: bool,
    proof: Option<Box<Proof>>,
    paused_until: Option<Instant>,
    over_quota_until: Instant,
    has_stale_metadata: bool,
    has_refused_batch: bool,
    software: Software,
    usage: Usage,
    fetch_session: Option<DetachedSession>,
    unacknowledged: SortedSet<(ShardId, PartitionKey)>,
}

impl DetachedPeer {
    /// Continues the client on `shard`.
    pub(crate) fn attach(self, shard: &Shard) -> Peer {
        let Self { address, principal, mechanism, is_token, .. } = self;
        let listener: Rc<str> = self.listener.into();
        let mut peer = Peer::new(address, listener.clone());
        peer.is_at_core_endpoint = self.is_at_core_endpoint;
        peer.set_session(Session { principal, address, listener, mechanism, is_token });
        peer.proof.replace(self.proof);
        peer.paused_until.set(self.paused_until);
        peer.over_quota_until.set(self.over_quota_until);
        peer.has_stale_metadata.set(self.has_stale_metadata);
        peer.has_refused_batch.set(self.has_refused_batch);
        peer.software.replace(self.software);
        peer.usage.replace(self.usage);
        peer.unacknowledged.replace(self.unacknowledged);
        if let Some(session) = self.fetch_session {
            shard.clients.fetch_sessions.borrow_mut().attach(session, shard.reactor.now());
        }
        peer
    }
}

/// The name and version of a client library.
#[derive(Default)]
pub(super) struct Software {
    pub(super) name: String,
    pub(super) version: String,
}

impl Software {
    /// Returns whether it is Ringlane's own client library.
    pub(super) fn is_ringlane(&self) -> bool {
        self.name == "ringlane"
    }

    /// Returns whether it is franz-go under its default name.
    pub(super) fn is_franz_go(&self) -> bool {
        self.name == "kgo"
    }

    /// Returns whether it is Apache Kafka's own client.
    pub(super) fn is_java(&self) -> bool {
        self.name == "apache-kafka-java"
    }

    /// Returns whether its consumer is known to check the CRC of batches by default.
    pub(super) fn checks_crc(&self) -> bool {
        self.is_java() || self.is_franz_go() || self.is_ringlane()
    }

    /// Returns whether it is librdkafka or one of its bindings.
    pub(super) fn is_librdkafka(&self) -> bool {
        self.name.contains("rdkafka") || self.name.starts_with("confluent-kafka")
    }
}

impl Peer {
    /// Returns a client that has said nothing yet.
    pub(crate) fn new(address: SocketAddr, listener: Rc<str>) -> Self {
        Self {
            address,
            is_own_broker: false,
            is_at_core_endpoint: false,
            session: RefCell::new(Rc::new(Session::anonymous(address, listener))),
            proof: RefCell::default(),
            is_changing_credentials: Cell::default(),
            paused_until: Cell::default(),
            has_stale_metadata: Cell::default(),
            has_refused_batch: Cell::default(),
            has_got_span: Cell::default(),
            early_commit: Cell::default(),
            over_quota_until: Cell::default(),
            usage: RefCell::default(),
            priority: Cell::new(Queue::Client),
            has_only_controller_apis: OnceCell::new(),
            software: RefCell::default(),
            share_sessions: OnceCell::new(),
            stall_timer: RefCell::default(),
            activity: RefCell::default(),
            affinity: Affinity::default(),
            ending: Ending::default(),
            client_id: RefCell::default(),
            allowed: Cell::default(),
            load_slot: Cell::default(),
            fetch_session: Cell::default(),
            fetch_plan: RefCell::default(),
            spare_produces: RefCell::default(),
            unacknowledged: RefCell::default(),
        }
    }

    /// Links it with its connection on this shard.
    pub(crate) fn connect(self: &Rc<Self>, activity: &Rc<Activity>, now: Instant) {
        self.activity.replace(Rc::downgrade(activity));
        self.usage.borrow_mut().opened_at.get_or_insert(now);
        let own: Weak<Self> = Rc::downgrade(self);
        activity.client.get_or_init(|| own);
    }

    /// Runs `work`, and counts its time as the client's.
    #[inline]
    pub(crate) fn measure<T>(&self, work: impl FnOnce() -> T) -> T {
        let meter = self.usage.borrow_mut().cpu.next_poll();
        let _running = meter.as_ref().map(Meter::start);
        work()
    }

    /// Runs `change`, and keeps the connection open for its response even if it revokes the login.
    pub(super) async fn change_credentials<T>(&self, change: impl Future<Output = T>) -> T {
        self.is_changing_credentials.set(Some(true));
        let result = change.await;
        self.is_changing_credentials.set(Some(false));
        result
    }

    /// Makes its next fetch a bulk read if the last one took much from files, or had to leave some
    /// of their records behind.
    pub(super) fn note_fetch(&self, file_bytes: usize, has_left_records: bool) {
        if !self.priority.get().serves_nodes() {
            let is_bulk = has_left_records || file_bytes >= BULK_BYTES;
            self.priority.set(if is_bulk { Queue::Bulk } else { Queue::Client });
        }
    }

    /// Returns whether a task or a share session ties the connection to its shard.
    pub(crate) fn is_pinned(&self) -> bool {
        self.stall_timer.borrow().is_some() || self.share_sessions.get().is_some()
    }

    /// Takes the client and its fetch session from `shard`. No request may be in flight.
    pub(crate) fn detach(&self, shard: &Shard) -> DetachedPeer {
        let Session { principal, address, listener, mechanism, is_token } =
            (*self.session()).clone();
        let mut sessions = shard.clients.fetch_sessions.borrow_mut();
        DetachedPeer {
            address,
            listener: listener.to_string(),
            is_at_core_endpoint: self.is_at_core_endpoint,
            principal,
            mechanism,
            is_token,
            proof: self.proof.take(),
            paused_until: self.paused_until.get(),
            over_quota_until: self.over_quota_until.get(),
            has_stale_metadata: self.has_stale_metadata.get(),
            has_refused_batch: self.has_refused_batch.get(),
            software: self.software.take(),
            usage: self.usage.take(),
            fetch_session: sessions.detach(self.fetch_session.get()),
            unacknowledged: self.unacknowledged.take(),
        }
    }

    /// Returns who the client is now.
    pub(crate) fn session(&self) -> Rc<Session> {
        self.session.borrow().clone()
    }

    /// Sets the identity of the requests that begin from now on.
    pub(crate) fn set_session(&self, session: Session) {
        self.session.replace(Rc::new(session));
        self.allowed.set(None);
        self.load_slot.set(None);
    }

    /// Returns whether `session` is still the connection's.
    pub(super) fn has_session(&self, session: &Rc<Session>) -> bool {
        Rc::ptr_eq(&self.session.borrow(), session)
    }

    /// Returns whether `id` is still that of the connection's last request.
    pub(super) fn has_client_id(&self, id: &Rc<str>) -> bool {
        Rc::ptr_eq(&self.client_id.borrow(), id)
    }

    /// Returns `id`, without an allocation if the last request had the same.
    pub(super) fn client_id(&self, id: &str) -> Rc<str> {
        let mut last = self.client_id.borrow_mut();
        if **last != *id {
            *last = id.into();
            self.load_slot.set(None);
        }
        last.clone()
    }
}
