//! The inter-broker Kafka client: one connection to each broker, at its current address.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{ClientConfig, Connection, Error, ResponseFrame};
use ringlane_controller::{BrokerId, Endpoint};
use ringlane_reactor::{Notify, Queue, Reactor};
use ringlane_sorted::SortedMap;
use ringlane_transport::Dialer;
use ringlane_wire::Request;
use ringlane_wire::messages::{ApiVersionsRequest, MetadataRequest};

use crate::shard::{NODE_CLIENT_ID, Shard};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A request or a ping without a response for this long closes its connection.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

const PING_INTERVAL: Duration = Duration::from_secs(2);

/// A connection that nobody has used for this many ping intervals is closed.
const IDLE_INTERVALS_MAX: u32 = 30;

/// Further requests to the same broker fail at once.
const REQUESTS_MAX: usize = 16_384;

/// A broker and its `host:port`.
type Target = (BrokerId, Rc<str>);

/// Sends Kafka requests to other brokers.
#[derive(Default)]
pub(crate) struct InterBrokerClient {
    slots: Rc<RefCell<SortedMap<Target, Rc<Slot>>>>,
}

/// A connection that is open or being opened. Each waiting request holds a reference.
#[derive(Default)]
struct Slot {
    connection: OnceCell<Result<Connection, Error>>,
    opened: Notify,
    idle_intervals: Cell<u32>,
}

impl InterBrokerClient {
    /// Sends `request` in `version` to `broker` at `endpoint`, and waits for the response.
    ///
    /// # Errors
    /// The broker is unreachable, overloaded or silent, or another node has its address.
    pub(crate) async fn call<R: Request>(
        &self,
        shard: &Shard,
        broker: BrokerId,
        endpoint: &Endpoint,
        version: i16,
        request: &R,
    ) -> Result<ResponseFrame, Error> {
        let Endpoint { host, port, .. } = endpoint;
        let address =
            if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let address: Rc<str> = address.into();
        let slot = self.slot(shard, (broker, address.clone()), &endpoint.listener);
        if Rc::strong_count(&slot) > REQUESTS_MAX {
            return Err(Error::Connect { address, reason: "too many requests are waiting".into() });
        }
        slot.idle_intervals.set(0);
        loop {
            match slot.connection.get() {
                Some(connection) => return connection.clone()?.call_in(version, request).await,
                None => slot.opened.notified().await,
            }
        }
    }

    /// Connects in a task of its own, so that a slow name lookup outlasts an impatient caller.
    fn slot(&self, shard: &Shard, target: Target, listener: &str) -> Rc<Slot> {
        if let Some(slot) = self.slots.borrow().get(&target).filter(|slot| !slot.has_failed()) {
            return slot.clone();
        }
        let slot = Rc::new(Slot::default());
        self.slots.borrow_mut().insert(target.clone(), slot.clone());
        let (reactor, slots, own) = (shard.reactor.clone(), self.slots.clone(), slot.clone());
        let cluster_id = shard.image.current().cluster_id().to_owned();
        let dialer = shard.transport.dialer(&shard.config, listener);
        let run = async move {
            let opened = match dialer {
                Ok(dialer) => open(&reactor, &dialer, &target, &cluster_id).await,
                Err(error) => Err(Error::Connect { address: target.1, reason: error.to_string() }),
            };
            let opened = own.connection.get_or_init(|| opened);
            own.opened.notify_all();
            if let Ok(connection) = opened {
                own.ping(&reactor, connection).await;
            }
            slots.borrow_mut().retain(|_, slot| !Rc::ptr_eq(slot, &own));
        };
        shard.reactor.spawn(Queue::Replication, run).detach();
        slot
    }
}

impl Slot {
    fn has_failed(&self) -> bool {
        self.connection
            .get()
            .is_some_and(|opened| opened.as_ref().map_or(true, Connection::is_closed))
    }

    /// Pings while the connection is idle. Returns when it has failed or is no longer needed.
    async fn ping(&self, reactor: &Reactor, connection: &Connection) {
        while self.idle_intervals.get() < IDLE_INTERVALS_MAX {
            reactor.sleep(PING_INTERVAL).await;
            let is_idle = self.idle_intervals.replace(self.idle_intervals.get() + 1) > 0;
            if is_idle && connection.call_in(0, &ApiVersionsRequest::default()).await.is_err() {
                return;
            }
        }
    }
}

/// Connects, and checks that the address still belongs to that broker of this cluster.
async fn open(
    reactor: &Reactor,
    dialer: &Dialer,
    target: &Target,
    cluster_id: &str,
) -> Result<Connection, Error> {
    let (broker, address) = target;
    let config = ClientConfig {
        client_id: NODE_CLIENT_ID.to_owned(),
        connect_timeout: CONNECT_TIMEOUT,
        request_timeout: RESPONSE_TIMEOUT,
        ..ClientConfig::new([&**address])
    };
    let connection = Connection::open_with(reactor, address, &config, dialer).await?;
    let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
    let frame = connection.call(&request).await?;
    let response = frame.decode::<MetadataRequest<'_>>()?;
    // Every node names itself as the controller here.
    let (node, cluster) = (response.controller_id, response.cluster_id.unwrap_or_default());
    if (node, cluster) != (broker.0, cluster_id) {
        let reason = format!("node {node} of cluster {cluster} listens there");
        return Err(Error::Connect { address: address.clone(), reason });
    }
    Ok(connection)
}
