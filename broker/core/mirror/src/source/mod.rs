//! Connections to a source. Only requests that read are ever sent. They use old versions where
//! those suffice, because sources are often older than what `ringlane_client::Client` supports.

pub(crate) mod admin;
pub(crate) mod group_settings;
pub(crate) mod groups;
pub(crate) mod records;
pub(crate) mod share;
pub(crate) mod uncopied;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_client::mirror::Spec;
use ringlane_client::{ClientConfig, Connection, Error as ClientError, ResponseFrame};
use ringlane_properties::Properties;
use ringlane_reactor::Reactor;
use ringlane_transport::Dialer;
use ringlane_wire::messages::MetadataRequest;
use ringlane_wire::messages::metadata::{MetadataRequestTopic, MetadataResponseTopic};
use ringlane_wire::{ErrorCode, Request, Uuid};

use crate::error::{Error, Result};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const METADATA_VERSION: i16 = 12;

/// A fetch that waits must not delay other requests.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    Control,
    Fetch,
}

/// The leader of a source partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Leader {
    pub(crate) node: i32,
    pub(crate) epoch: i32,
}

pub(crate) struct SourceTopic {
    pub(crate) error_code: ErrorCode,
    pub(crate) id: Uuid,
    pub(crate) is_internal: bool,
    pub(crate) replication_factor: usize,
    pub(crate) leaders: Vec<Option<Leader>>,
}

pub(crate) type SourceTopics = BTreeMap<String, SourceTopic>;

impl SourceTopic {
    fn new(topic: &MetadataResponseTopic<'_>) -> Self {
        let mut leaders = vec![None; topic.partitions.len()];
        for partition in topic.partitions.iter().filter(|partition| partition.leader_id >= 0) {
            if let Some(leader) = leaders.get_mut(partition.partition_index as usize) {
                *leader = Some(Leader { node: partition.leader_id, epoch: partition.leader_epoch });
            }
        }
        // A partition that is being reassigned has more replicas.
        let replicas = topic.partitions.iter().map(|it| it.replica_nodes.len()).min();
        Self {
            error_code: topic.error_code,
            id: topic.topic_id,
            is_internal: topic.is_internal,
            replication_factor: replicas.unwrap_or(1).max(1),
            leaders,
        }
    }

    pub(crate) fn leader(&self, index: i32) -> Option<Leader> {
        *self.leaders.get(usize::try_from(index).ok()?)?
    }

    /// Returns whether this is another topic than the one with `id`. Old sources have no ids.
    pub(crate) fn replaces(&self, id: [u8; 16]) -> bool {
        !self.id.is_zero() && !Uuid(id).is_zero() && self.id.0 != id
    }
}

/// One source cluster, for one shard.
pub(crate) struct Source {
    pub(crate) reactor: Reactor,
    config: ClientConfig,
    properties: Properties,
    dialer: OnceCell<Dialer>,
    /// The names that the mirror's login may have at the source. Known from its first connection.
    users: OnceCell<Vec<String>>,
    /// Every connection must lead to this cluster: a name may be repointed during a migration.
    cluster_id: OnceCell<String>,
    addresses: RefCell<BTreeMap<i32, String>>,
    connections: RefCell<BTreeMap<(Purpose, String), Connection>>,
    /// Which of the known addresses serves metadata.
    turn: Cell<usize>,
}

impl Source {
    /// Without a `cluster_id`, the first connection decides it.
    pub(crate) fn new(reactor: &Reactor, spec: &Spec, cluster_id: Option<&str>) -> Self {
        let properties: Properties = spec.credentials.0.iter().collect();
        let config = ClientConfig {
            client_id: properties.non_empty("client.id").unwrap_or("ringlane-mirror").to_owned(),
            connect_timeout: CONNECT_TIMEOUT,
            request_timeout: REQUEST_TIMEOUT,
            ..ClientConfig::new(&spec.source)
        };
        Self {
            reactor: reactor.clone(),
            config,
            properties,
            dialer: OnceCell::new(),
            users: OnceCell::new(),
            cluster_id: cluster_id.map(|id| OnceCell::from(id.to_owned())).unwrap_or_default(),
            addresses: RefCell::default(),
            connections: RefCell::default(),
            turn: Cell::new(0),
        }
    }

    pub(crate) fn cluster_id(&self) -> &str {
        self.cluster_id.get().map_or("", String::as_str)
    }

    /// Returns whether the mirror logs in as `principal`.
    pub(crate) fn is_own(&self, principal: &str) -> bool {
        let mut users = self.users.get().into_iter().flatten();
        users.any(|user| principal.strip_prefix("User:") == Some(user))
    }

    /// The brokers of the last metadata.
    pub(crate) fn nodes(&self) -> Vec<i32> {
        self.addresses.borrow().keys().copied().collect()
    }

    pub(crate) fn disconnect(&self) {
        self.connections.take();
    }

    /// Asks another broker next time, because this one's metadata may be stale.
    pub(crate) fn rotate(&self) {
        self.turn.set(self.turn.get() + 1);
    }

    /// Describes the named topics, or all. It never creates one.
    pub(crate) async fn metadata(&self, names: Option<&[&str]>) -> Result<SourceTopics> {
        let called = call(&self.any().await?, METADATA_VERSION, &metadata_request(names)).await;
        let answer = called.inspect_err(|_| self.rotate())?;
        let response = answer.decode::<MetadataRequest<'_>>()?;
        let addresses = response.brokers.iter().map(|broker| {
            let (open, close) = if broker.host.contains(':') { ("[", "]") } else { ("", "") };
            (broker.node_id, format!("{open}{}{close}:{}", broker.host, broker.port))
        });
        if response.brokers.is_empty() {
            self.rotate();
            return Err(Error::Source(format!(
                "the metadata from {} lists no live broker",
                answer.address()
            )));
        }
        self.addresses.replace(addresses.collect());
        let topics = response.topics.iter();
        Ok(topics.filter_map(|it| Some((it.name?.to_owned(), SourceTopic::new(it)))).collect())
    }

    /// Returns a connection to any broker.
    pub(crate) async fn any(&self) -> Result<Connection> {
        let mut addresses = self.config.bootstrap.clone();
        addresses.extend(self.addresses.borrow().values().cloned());
        let mut result = Err(Error::Invalid("the mirror has no source address".to_owned()));
        let first = self.turn.get();
        for turn in first..first + addresses.len() {
            // Set first, so that a caller that gives up does not try this address again.
            self.turn.set(turn + 1);
            result = self.connect(Purpose::Control, &addresses[turn % addresses.len()]).await;
            if result.is_ok() {
                self.turn.set(turn);
                break;
            }
        }
        result
    }

    pub(crate) async fn node(&self, purpose: Purpose, node: i32) -> Result<Connection> {
        let address = self.addresses.borrow().get(&node).cloned();
        let address = address.ok_or_else(|| Error::Source(format!("broker {node} is offline")))?;
        self.connect(purpose, &address).await
    }

    async fn connect(&self, purpose: Purpose, address: &str) -> Result<Connection> {
        let key = (purpose, address.to_owned());
        if let Some(open) = self.connections.borrow().get(&key).filter(|it| !it.is_closed()) {
            return Ok(open.clone());
        }
        let connection = Box::pin(self.open(address)).await?;
        let mut connections = self.connections.borrow_mut();
        connections.retain(|_, connection| !connection.is_closed());
        Ok(connections.entry(key).or_insert(connection).clone())
    }

    async fn open(&self, address: &str) -> Result<Connection> {
        let dialer = self.dialer().await?;
        let connection =
            Connection::open_with(&self.reactor, address, &self.config, dialer).await?;
        if self.users.get().is_none() {
            let users = dialer.likely_users(&self.reactor).await;
            _ = self.users.set(users.map_err(|error| Error::Source(error.to_string()))?);
        }
        let answer = call(&connection, METADATA_VERSION, &metadata_request(Some(&[]))).await?;
        let found = answer.decode::<MetadataRequest<'_>>()?.cluster_id.unwrap_or_default();
        let expected = self.cluster_id.get_or_init(|| found.to_owned());
        if found != expected {
            return Err(Error::Source(format!(
                "{address} belongs to the cluster {found}, but the mirror's source is the cluster \
                 {expected}"
            )));
        }
        Ok(connection)
    }

    async fn dialer(&self) -> Result<&Dialer> {
        if let Some(dialer) = self.dialer.get() {
            return Ok(dialer);
        }
        let loaded = Dialer::for_client(&self.reactor, &self.properties).await;
        let dialer = loaded.map_err(|error| Error::Invalid(format!("--source-config: {error}")))?;
        Ok(self.dialer.get_or_init(|| dialer))
    }
}

fn metadata_request<'a>(names: Option<&[&'a str]>) -> MetadataRequest<'a> {
    let topic = |name: &&'a str| MetadataRequestTopic { name: Some(name), ..Default::default() };
    let topics = names.map(|names| names.iter().map(topic).collect());
    MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() }
}

/// Returns the broker's highest version of the API, up to `max`.
fn version<R: Request>(connection: &Connection, max: i16) -> Result<i16, ClientError> {
    match connection.version(R::API_KEY) {
        Err(ClientError::Unsupported { theirs: Some(theirs), .. })
            if R::API_KEY.versions().contains(theirs.end()) =>
        {
            Ok(max.min(*theirs.end()))
        }
        common => Ok(max.min(common?)),
    }
}

pub(crate) async fn call<R: Request>(
    connection: &Connection,
    version_max: i16,
    request: &R,
) -> Result<ResponseFrame, ClientError> {
    connection.call_in(version::<R>(connection, version_max)?, request).await
}
