//! The clients of one caller, on whose connections the brokers see that caller.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{Client, ClientConfig, TopicInfo};
use ringlane_reactor::{Instant, Reactor};
use ringlane_transport::Dialer;

use crate::budget::{Accounts, Budgets};
use crate::error::{self, Error, Result};
use crate::host::{Config, Identity};

const CALLERS_MAX: usize = 256;
const CALLER_IDLE_MAX: Duration = Duration::from_secs(300);
const IDLE_CLIENTS_MAX: usize = 2;
/// A caller's connections end sooner than it does, because each shard has its own.
const CLIENT_IDLE_MAX: Duration = Duration::from_secs(30);
pub(crate) const ANONYMOUS: &str = "User:ANONYMOUS";
/// Kafka's limit.
const TOPIC_BYTES_MAX: usize = 249;

/// By principal and address.
#[derive(Default)]
pub(crate) struct Callers(RefCell<BTreeMap<(String, IpAddr), Rc<Caller>>>);

pub(crate) struct Caller {
    pub(crate) identity: Identity,
    pub(crate) accounts: Accounts,
    reactor: Reactor,
    config: ClientConfig,
    dialer: Dialer,
    /// One request has one at a time.
    idle: RefCell<Vec<Client>>,
    used_at: Cell<Instant>,
}

impl Callers {
    pub(crate) fn len(&self) -> usize {
        self.0.borrow().len()
    }

    /// Returns the caller, whom `create` makes if it is new. At the limit, that replaces the one
    /// that was used least recently, whose requests in progress keep it for as long as they need.
    pub(crate) fn get(
        &self,
        identity: Identity,
        now: Instant,
        create: impl FnOnce(Identity) -> Caller,
    ) -> Rc<Caller> {
        let (mut callers, Identity { principal, address }) = (self.0.borrow_mut(), identity);
        let key = (principal, address.ip());
        if let Some(caller) = callers.get(&key) {
            caller.used_at.set(now);
            return caller.clone();
        }
        if callers.len() >= CALLERS_MAX {
            let oldest =
                callers.iter().min_by_key(|(_, of)| of.used_at.get()).map(|of| of.0.clone());
            oldest.map(|key| callers.remove(&key));
        }
        let caller = Rc::new(create(Identity { principal: key.0.clone(), address }));
        callers.insert(key, caller.clone());
        caller
    }

    pub(crate) fn drop_idle(&self, now: Instant) {
        self.0.borrow_mut().retain(|_, caller| {
            let idle_for = now - caller.used_at.get();
            if idle_for >= CLIENT_IDLE_MAX {
                caller.idle.take();
            }
            idle_for < CALLER_IDLE_MAX
        });
    }
}

impl Caller {
    pub(crate) fn new(
        reactor: &Reactor,
        (config, budgets): (&Config, &Budgets),
        identity: Identity,
        dialer: Dialer,
    ) -> Self {
        let accounts = match identity.principal.as_str() {
            ANONYMOUS => budgets.accounts(&identity.address.ip().to_string()),
            principal => budgets.accounts(principal),
        };
        Self {
            identity,
            accounts,
            reactor: reactor.clone(),
            config: client_config(config),
            dialer,
            idle: RefCell::default(),
            used_at: Cell::new(reactor.now()),
        }
    }

    /// Returns a client that nobody else uses, and that creates no topic.
    pub(crate) fn lease(&self) -> Client {
        let new = || Client::new_with(&self.reactor, self.config.clone(), self.dialer.clone());
        self.idle.borrow_mut().pop().unwrap_or_else(new)
    }

    /// Takes back a client that has no request in flight.
    pub(crate) fn give_back(&self, client: Client) {
        let mut idle = self.idle.borrow_mut();
        if idle.len() < IDLE_CLIENTS_MAX {
            idle.push(client);
        }
    }
}

pub(crate) fn client_config(config: &Config) -> ClientConfig {
    ClientConfig {
        client_id: "ringlane-rest".to_owned(),
        connect_timeout: Duration::from_secs(3),
        request_timeout: Duration::from_secs(20),
        retry_timeout: Duration::from_secs(10),
        unknown_topic_timeout: Duration::from_millis(200),
        metadata_max_age: Duration::from_secs(5),
        allow_auto_topic_creation: false,
        ..ClientConfig::new([&config.address])
    }
}

pub(crate) fn check_topic_name(topic: &str) -> Result<()> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if !(1..=TOPIC_BYTES_MAX).contains(&topic.len()) || !topic.bytes().all(is_legal) {
        return Err(Error::new(
            error::NO_TOPIC,
            format!("Topic {topic:.300} not found: that is not a valid topic name."),
        ));
    }
    Ok(())
}

/// Returns the topic as a broker describes it now. That also checks the caller's permission again.
pub(crate) async fn current_topic(client: &Client, topic: &str) -> Result<Rc<TopicInfo>> {
    check_topic_name(topic)?;
    match client.refresh(&[topic]).await {
        Err(error) if !error.is_retriable() => Err(error.into()),
        _ => Ok(client.topic(topic).await?),
    }
}

pub(crate) fn check_partition(topic: &TopicInfo, partition: i32) -> Result<()> {
    let exists = usize::try_from(partition).is_ok_and(|index| index < topic.partitions.len());
    if exists { Ok(()) } else { Err(Error::no_partition(&topic.name, partition)) }
}
