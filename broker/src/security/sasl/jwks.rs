//! Keeps a listener's JWKS current: on a schedule, and when a token names an unknown key. While
//! the identity provider is unavailable, the last keys stay in use.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_properties::PropertyError;
use ringlane_reactor::{Notify, Queue, Reactor, Task};
use ringlane_sasl::Mechanism;
use ringlane_sasl::oauth::KeySet;
use ringlane_transport::ProviderEndpoint;
use tracing::warn;

use super::jaas;
use crate::config::BrokerConfig;

pub(super) const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";

/// Anyone can send a token with an unknown key. This bounds the requests that they cause.
const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// A file is cheap to read, so a key that is removed from it stops working soon.
const FILE_INTERVAL_MAX: Duration = Duration::from_secs(5);
/// How long a login waits for newer keys.
const WAIT_MAX: Duration = Duration::from_secs(4);

/// The keys of one listener, and the task that refreshes them.
pub(crate) struct KeySource {
    shared: Rc<Shared>,
    _refresh: Task<()>,
}

/// Contract: logins set `is_wanted` and notify `wanted`. The task clears it before a fetch, and
/// notifies `fetched` afterwards, whatever the result.
struct Shared {
    reactor: Reactor,
    endpoint: ProviderEndpoint,
    keys: RefCell<Option<Arc<KeySet>>>,
    is_wanted: Cell<bool>,
    wanted: Notify,
    fetched: Notify,
}

struct Schedule {
    refresh: Duration,
    backoff: Duration,
    backoff_max: Duration,
}

impl KeySource {
    /// A file must be usable now. A provider may be down: other listeners do not depend on it.
    pub(super) async fn start(
        reactor: &Reactor,
        config: &BrokerConfig,
        listener: &str,
    ) -> Result<Self, PropertyError> {
        let properties = config.mechanism_properties(listener, Mechanism::OAuthBearer.name());
        let module =
            jaas::own_module(config, listener, Mechanism::OAuthBearer)?.unwrap_or_default();
        let duration = |name: &str, default: u32| {
            let ms = properties.number::<u64>(&format!("sasl.oauthbearer.jwks.endpoint.{name}"));
            ms.map(|ms| Duration::from_millis(ms.unwrap_or(default.into()).clamp(1, 1 << 40)))
        };
        let mut schedule = Schedule {
            refresh: duration("refresh.ms", 3_600_000)?,
            backoff: duration("retry.backoff.ms", 100)?,
            backoff_max: duration("retry.backoff.max.ms", 10_000)?,
        };
        let shared = Rc::new(Shared {
            reactor: reactor.clone(),
            endpoint: ProviderEndpoint::load(reactor, &properties, URL, &module).await?,
            keys: RefCell::default(),
            is_wanted: Cell::default(),
            wanted: Notify::new(),
            fetched: Notify::new(),
        });
        if shared.endpoint.is_file() {
            shared.fetch().await.map_err(|problem| properties.error(URL, problem))?;
            schedule.refresh = schedule.refresh.min(FILE_INTERVAL_MAX);
        }
        let task = refresh(shared.clone(), schedule, listener.to_owned());
        Ok(Self { shared, _refresh: reactor.spawn(Queue::Client, task) })
    }

    /// Returns the keys, unless none could be fetched yet. Waits for a fetch if `wants_newer`.
    pub(crate) async fn keys(&self, wants_newer: bool) -> Option<Arc<KeySet>> {
        let shared = &self.shared;
        if wants_newer || shared.keys.borrow().is_none() {
            let fetched = shared.fetched.notified();
            shared.is_wanted.set(true);
            shared.wanted.notify_all();
            let _ = shared.reactor.timeout(WAIT_MAX, fetched).await;
        }
        shared.keys.borrow().clone()
    }
}

impl Shared {
    async fn fetch(&self) -> Result<(), String> {
        let json = self.endpoint.get(&self.reactor).await.map_err(|error| error.to_string())?;
        let keys = Arc::new(KeySet::parse(&json).map_err(|error| error.to_string())?);
        // An empty set counts too: the provider may have revoked all of its keys.
        self.keys.replace(Some(keys.clone()));
        if keys.is_empty() {
            return Err("the JWKS has no RSA, P-256, P-384 or Ed25519 signing key".to_owned());
        }
        Ok(())
    }
}

async fn refresh(shared: Rc<Shared>, schedule: Schedule, listener: String) {
    let reactor = &shared.reactor;
    let mut backoff = schedule.backoff;
    loop {
        shared.is_wanted.set(false);
        let pause = match shared.fetch().await {
            Ok(()) => {
                backoff = schedule.backoff;
                schedule.refresh
            }
            Err(problem) => {
                warn!(listener, "cannot refresh the keys from {URL}, retrying: {problem}");
                let next = (backoff * 2).min(schedule.backoff_max);
                std::mem::replace(&mut backoff, next)
            }
        };
        shared.fetched.notify_all();
        reactor.sleep(pause.min(FETCH_INTERVAL_MIN)).await;
        if !shared.is_wanted.get() {
            let rest = pause.saturating_sub(FETCH_INTERVAL_MIN);
            let _ = reactor.timeout(rest, shared.wanted.notified()).await;
        }
    }
}
