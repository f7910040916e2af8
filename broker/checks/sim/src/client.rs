//! A raw Kafka client for workloads and oracles. It hides nothing: every error is the caller's to judge, nothing is retried,
//! and requests may be pipelined, sent again or abandoned. Where there are several brokers, it
//! follows their leaders.

pub mod admin;
mod connection;
mod epochs;
mod fetch_session;
mod groups;
mod leaders;
mod pipeline;
mod records;
mod topics;
mod transactions;

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use ringlane_reactor::{Instant, Reactor};
use ringlane_wire::messages::{FindCoordinatorRequest, MetadataRequest};
use ringlane_wire::{ErrorCode, Request};

use crate::coverage::{self, Event};
pub use connection::Connection;
use connection::version;
pub(crate) use connection::{decode, decode_in};
pub(crate) use epochs::{Position, epoch_end, validate_position};
pub(crate) use fetch_session::{FetchLimits, FetchSession, Wanted, fetch_many};
pub use groups::{Joined, Member};
use leaders::Leaders;
pub use leaders::{Bootstrap, Elections, Leader};
pub use records::{Acks, Fetched, FetchedRecord, Isolation, ProduceSpec, batch_of};
#[cfg(test)]
pub(crate) use records::{EARLIEST, list_offsets_request, produce_request};
pub use topics::{PartitionDescription, TopicDescription, TopicSpec};
pub use transactions::{Dialect, Identity, TransactionalProducer};

/// Why an exchange gave no result.
#[derive(Debug)]
pub enum Failure {
    /// The connection failed: whether the request was carried out is unknown.
    Io(io::Error),
    /// The broker refused.
    Code(ErrorCode),
}

impl Failure {
    /// The broker's refusal, if it is one.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Io(_) => None,
            Self::Code(code) => Some(*code),
        }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => write!(f, "{error}"),
            Self::Code(code) => write!(f, "{code}"),
        }
    }
}

/// Nothing, or the failure that `code` is.
pub(crate) fn check(code: ErrorCode) -> Result<(), Failure> {
    if code.is_none() { Ok(()) } else { Err(Failure::Code(code)) }
}

/// The host name of a bootstrap server.
pub(crate) fn bootstrap_name(index: usize) -> String {
    format!("bootstrap-{index}")
}

/// The address of the proxy in front of `broker`. The last byte of both is the node id.
pub(crate) fn proxy_of(broker: SocketAddr) -> SocketAddr {
    let SocketAddr::V4(broker) = broker else { unreachable!("hosts have IPv4 addresses") };
    ([10, 0, 3, broker.ip().octets()[3]], broker.port()).into()
}

/// How long a client waits before it tries again after a failure.
const BACKOFF: Duration = Duration::from_millis(100);

/// Whom a coordinator is for, as FindCoordinator has it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum CoordinatorOf {
    Group,
    TransactionalId,
}

/// One client: a connection to each broker that it needs, made anew after it failed.
pub struct Client {
    reactor: Reactor,
    bootstrap: Bootstrap,
    connections: BTreeMap<SocketAddr, Connection>,
    leaders: Leaders,
    /// Whether it goes to the leader that an error names, without a backoff (KIP-951).
    pub(crate) follows_hints: bool,
    /// Whether it looks its bootstrap servers up by name, because their addresses change.
    pub(crate) uses_names: bool,
    /// Whether it reaches each broker through that broker's proxy.
    pub(crate) uses_proxies: bool,
    /// Backoffs in a row double up to this (KIP-580).
    pub(crate) backoff_max: Duration,
    /// The last backoff, and when it ended.
    last_backoff: Option<(Duration, Instant)>,
    positions: BTreeMap<(String, i32), epochs::Position>,
}

impl Client {
    /// A client of one broker that connects when it is first used.
    pub fn new(reactor: &Reactor, broker: SocketAddr) -> Self {
        Self::of(reactor, &Bootstrap::One(broker))
    }

    /// A client of these brokers that connects when it is first used.
    pub fn of(reactor: &Reactor, bootstrap: &Bootstrap) -> Self {
        Self {
            reactor: reactor.clone(),
            bootstrap: bootstrap.clone(),
            connections: BTreeMap::new(),
            leaders: Leaders::default(),
            follows_hints: false,
            uses_names: false,
            uses_proxies: false,
            backoff_max: BACKOFF,
            last_backoff: None,
            positions: BTreeMap::new(),
        }
    }

    /// The same client after its process was started again: nothing is left of the one before.
    pub fn restarted(&self) -> Self {
        Self {
            follows_hints: self.follows_hints,
            uses_names: self.uses_names,
            uses_proxies: self.uses_proxies,
            backoff_max: self.backoff_max,
            ..Self::of(&self.reactor, &self.bootstrap)
        }
    }

    /// Returns a new client that sends every request to the same one of its brokers.
    pub(crate) async fn of_one_broker(&self) -> io::Result<Self> {
        Ok(Self { bootstrap: Bootstrap::One(self.any_broker().await?), ..self.restarted() })
    }

    /// Returns a `ringlane-client` with the same bootstrap servers and credentials.
    pub(crate) async fn library(&self) -> ringlane_client::Client {
        let brokers = match &self.bootstrap {
            Bootstrap::One(broker) => std::slice::from_ref(broker),
            Bootstrap::Several(brokers, _) => brokers,
        };
        let port = brokers[0].port();
        let addresses = brokers.iter().enumerate().map(|(index, broker)| {
            let host =
                if self.uses_names { bootstrap_name(index) } else { broker.ip().to_string() };
            format!("{host}:{port}")
        });
        let dialer = crate::credentials::dialer(&self.reactor, port).await.expect("valid keys");
        let config = ringlane_client::ClientConfig::new(addresses);
        ringlane_client::Client::new_with(&self.reactor, config, dialer)
    }

    /// Where it runs.
    pub fn reactor(&self) -> &Reactor {
        &self.reactor
    }

    /// The connection to any broker, made if there is none.
    ///
    /// # Errors
    /// As connect(2).
    pub async fn connection(&mut self) -> io::Result<&mut Connection> {
        let broker = self.any_broker().await?;
        self.connection_to(broker).await
    }

    /// The connection to `broker`, made if there is none.
    ///
    /// # Errors
    /// As connect(2).
    pub async fn connection_to(&mut self, broker: SocketAddr) -> io::Result<&mut Connection> {
        if !self.connections.contains_key(&broker) {
            let address = if self.uses_proxies { proxy_of(broker) } else { broker };
            let connection = Connection::open(&self.reactor, address).await?;
            self.connections.insert(broker, connection);
        }
        Ok(self.connections.get_mut(&broker).expect("it was just made"))
    }

    /// Closes the connection to `broker`, whatever is under way on it.
    pub fn disconnect(&mut self, broker: SocketAddr) {
        self.connections.remove(&broker);
    }

    async fn any_broker(&self) -> io::Result<SocketAddr> {
        let brokers = match &self.bootstrap {
            Bootstrap::One(broker) => return Ok(*broker),
            Bootstrap::Several(brokers, _) => brokers,
        };
        let index = (self.reactor.random_u64() % brokers.len() as u64) as usize;
        if !self.uses_names {
            return Ok(brokers[index]);
        }
        Ok(self.reactor.resolve(&bootstrap_name(index), brokers[index].port()).await?[0])
    }

    /// Waits a little, as clients do before they try again. Then it asks anew who leads. If an
    /// error has named a new leader, it goes there at once.
    pub async fn back_off(&mut self) {
        if self.follows_hints && self.leaders.follow_hints() {
            return coverage::count(Event::HintFollowed);
        }
        let jitter = Duration::from_micros(self.reactor.random_u64() % 100_000);
        let recent = self.last_backoff.filter(|(last, end)| self.reactor.now() < *end + *last);
        let backoff = recent.map_or(BACKOFF, |(last, _)| (last * 2).min(self.backoff_max));
        self.reactor.sleep(backoff + jitter).await;
        self.last_backoff = Some((backoff, self.reactor.now()));
        self.leaders.forget();
    }

    /// One request to any broker, and its answer. A failure closes the connection.
    ///
    /// # Errors
    /// What the connection failed with.
    pub async fn ask<R: Request>(&mut self, request: &R) -> io::Result<Bytes> {
        let broker = self.any_broker().await?;
        self.ask_at(broker, request).await
    }

    /// One request to `broker`, and its answer. A failure closes the connection.
    ///
    /// # Errors
    /// What the connection failed with.
    pub async fn ask_at<R: Request>(
        &mut self,
        broker: SocketAddr,
        request: &R,
    ) -> io::Result<Bytes> {
        self.ask_in(version(R::API_KEY), broker, request).await
    }

    async fn ask_in<R: Request>(
        &mut self,
        version: i16,
        broker: SocketAddr,
        request: &R,
    ) -> io::Result<Bytes> {
        let answer = match self.connection_to(broker).await {
            Ok(connection) => connection.call_in(version, request).await,
            Err(error) => Err(error),
        };
        if answer.is_err() {
            self.disconnect(broker);
        }
        answer
    }

    /// The leader of a partition: the only broker, or the one that a broker names.
    ///
    /// # Errors
    /// [`Failure`]; LEADER_NOT_AVAILABLE when that broker knows none.
    pub async fn leader(&mut self, topic: &str, partition: i32) -> Result<Leader, Failure> {
        let elections = match &self.bootstrap {
            Bootstrap::One(broker) => return Ok(Leader::alone(*broker)),
            Bootstrap::Several(_, elections) => elections.clone(),
        };
        if let Some(leader) = self.leaders.leader(topic, partition) {
            return Ok(leader);
        }
        let frame = self.ask(&topics::all_topics()).await?;
        self.leaders.learn(&decode::<MetadataRequest<'_>>(&frame), &elections);
        let leader = self.leaders.leader(topic, partition);
        leader.ok_or(Failure::Code(ErrorCode::LEADER_NOT_AVAILABLE))
    }

    /// Asks who coordinates `group`, which creates `__consumer_offsets` where there is none.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn find_coordinator(&mut self, group: &str) -> Result<SocketAddr, Failure> {
        self.find_coordinator_of(CoordinatorOf::Group, group).await
    }

    async fn find_coordinator_of(
        &mut self,
        kind: CoordinatorOf,
        key: &str,
    ) -> Result<SocketAddr, Failure> {
        let request = FindCoordinatorRequest {
            key_type: kind as i8,
            coordinator_keys: vec![key],
            ..Default::default()
        };
        let frame = self.ask(&request).await?;
        let found = &decode::<FindCoordinatorRequest<'_>>(&frame).coordinators[0];
        check(found.error_code)?;
        Ok(self.leaders.learn_coordinator(kind, key, found.host, found.port))
    }

    /// The coordinator of `key`: the only broker, or the one that was found.
    async fn coordinator(&mut self, kind: CoordinatorOf, key: &str) -> Result<SocketAddr, Failure> {
        match (&self.bootstrap, self.leaders.coordinator(kind, key)) {
            (Bootstrap::One(broker), _) => Ok(*broker),
            (_, Some(broker)) => Ok(broker),
            _ => self.find_coordinator_of(kind, key).await,
        }
    }
}
