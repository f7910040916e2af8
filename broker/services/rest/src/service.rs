//! What all requests of one shard share.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{Client, ClientConfig};
use ringlane_http::Shutdown;
use ringlane_reactor::{Instant, Notify, Reactor, Semaphore};

use crate::budget::Budgets;
use crate::caller::{self, Caller, Callers};
use crate::deliveries::DeliveryCounts;
use crate::error::{self, Error, Result};
use crate::host::{Config, Host, Identity};
use crate::partitioners::Partitioners;
use crate::schemas::Schemas;
use crate::writer::{SHARED_ADDRESS, Writer, Writers};

/// Converting this much takes some tens of microseconds.
const INLINE_BYTES_MAX: usize = 8 << 10;
/// How soon a request in progress notices that its broker is cut off.
const CUT_OFF_INTERVAL: Duration = Duration::from_millis(250);
/// After a shutdown has begun, requests may go on sending records for this long.
pub(crate) const SHUTDOWN_GRACE: Duration = Duration::from_secs(3);

pub(crate) struct Service {
    pub(crate) reactor: Reactor,
    pub(crate) host: Rc<dyn Host>,
    pub(crate) config: Config,
    pub(crate) callers: Callers,
    pub(crate) writers: Writers,
    pub(crate) partitioners: Partitioners,
    pub(crate) schemas: Schemas,
    pub(crate) budgets: Budgets,
    pub(crate) deliveries: DeliveryCounts,
    /// A batch's size as JSON is known only afterwards, so few are rendered at a time.
    pub(crate) rendering: Semaphore,
    pub(crate) shutdown: Shutdown,
    grace_ends_at: Cell<Option<Instant>>,
    activities: Cell<usize>,
    activity_ended: Notify,
}

/// Work that a shutdown waits for, until it is dropped.
pub(crate) struct Activity(Rc<Service>);

impl Service {
    pub(crate) fn new(reactor: &Reactor, host: Box<dyn Host>, config: Config) -> Self {
        let host = Rc::<dyn Host>::from(host);
        let own = || Budgets::new(config.body_bytes_max, config.consumers_max, config.readers_max);
        Self {
            reactor: reactor.clone(),
            callers: Callers::default(),
            writers: Writers::default(),
            partitioners: Partitioners::default(),
            schemas: Schemas::new(reactor, host.clone(), config.registry.clone()),
            budgets: config.budgets.clone().unwrap_or_else(own),
            deliveries: DeliveryCounts::default(),
            rendering: Semaphore::new(2),
            shutdown: Shutdown::default(),
            grace_ends_at: Cell::new(None),
            activities: Cell::new(0),
            activity_ended: Notify::new(),
            host,
            config,
        }
    }

    /// `mechanism` is how the caller has logged in, if at all.
    pub(crate) fn caller(&self, identity: Identity, mechanism: Option<&'static str>) -> Rc<Caller> {
        self.callers.get(identity, self.reactor.now(), |identity| {
            mechanism.inspect(|mechanism| self.host.audit_login(&identity, mechanism));
            let dialer = self.host.dialer_for(&identity);
            Caller::new(&self.reactor, (&self.config, &self.budgets), identity, dialer)
        })
    }

    /// Returns the writer for the caller's records to `topic`. A stream keeps its `current` one if
    /// it may, because another could overtake it.
    pub(crate) fn writer(
        &self,
        caller: &Identity,
        topic: &str,
        current: Option<Rc<Writer>>,
    ) -> Rc<Writer> {
        let may_share = self.host.may_share_producer(caller, SHARED_ADDRESS, topic);
        let is_usable = |own: &Rc<Writer>| !own.has_failed.get() && (may_share || !own.is_shared);
        current.filter(is_usable).unwrap_or_else(|| {
            let address = if may_share { SHARED_ADDRESS } else { caller.address };
            let identity = Identity { address, ..caller.clone() };
            self.writers.get((&identity, topic), &self.budgets, self.reactor.now(), || {
                // ACLs and the audit log must see who creates a topic.
                let allow_auto_topic_creation = self.config.creates_topics && !may_share;
                let config = ClientConfig {
                    allow_auto_topic_creation,
                    ..caller::client_config(&self.config)
                };
                Client::new_with(&self.reactor, config, self.host.dialer_for(&identity))
            })
        })
    }

    /// Runs `work` on `len_bytes` of input: here if they are few, and otherwise off the shard.
    pub(crate) async fn convert<T: Send + 'static>(
        &self,
        len_bytes: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        if len_bytes <= INLINE_BYTES_MAX {
            return Ok(work());
        }
        let computed = Box::pin(self.reactor.compute(work)).await;
        computed.map_err(|error| Error::new(error::RETRIABLE, error))
    }

    /// Fails if records for `topic` would only wait for their timeout, because this broker is cut
    /// off. Their sender may still have the time to try another.
    pub(crate) fn check_reachable(&self, topic: &str) -> Result<()> {
        if self.host.is_cut_off(Some(topic)) { Err(Error::cut_off()) } else { Ok(()) }
    }

    /// Returns the error of [`Self::check_reachable`] once there is one.
    pub(crate) async fn unreachable(&self, topic: &str) -> Error {
        loop {
            match self.check_reachable(topic) {
                Ok(()) => self.reactor.sleep(CUT_OFF_INTERVAL).await,
                Err(error) => return error,
            }
        }
    }

    pub(crate) fn begin_activity(self: &Rc<Self>) -> Activity {
        self.activities.update(|count| count + 1);
        Activity(self.clone())
    }

    /// Begins the shutdown, and returns once all activities have ended.
    pub(crate) async fn stop(&self) {
        self.grace_ends_at.set(Some(self.reactor.now() + SHUTDOWN_GRACE));
        self.shutdown.begin();
        while self.activities.get() > 0 {
            self.activity_ended.notified().await;
        }
    }

    /// Fails once a shutdown takes no more records.
    pub(crate) fn check_grace(&self) -> Result<()> {
        match self.grace_ends_at.get() {
            Some(end) if self.reactor.now() >= end => Err(stopping()),
            _ => Ok(()),
        }
    }

    /// Returns the error of [`Self::check_grace`] once there is one.
    pub(crate) async fn grace_ended(&self) -> Error {
        self.shutdown.begun().await;
        let end = self.grace_ends_at.get().expect("it is set before the shutdown begins");
        if self.reactor.now() < end {
            self.reactor.sleep_until(end).await;
        }
        stopping()
    }
}

fn stopping() -> Error {
    Error::new(error::RETRIABLE, "The broker is stopping. No record from here on was stored.")
}

impl Drop for Activity {
    fn drop(&mut self) {
        self.0.activities.update(|count| count - 1);
        self.0.activity_ended.notify_all();
    }
}
