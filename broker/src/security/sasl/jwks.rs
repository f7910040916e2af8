//! Keeps a listener's JWKS current: on a schedule, and when a token names an unknown key. While
//! the identity provider is unavailable, the last keys stay in use, unless Strimzi's options limit
//! their age.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_config::BrokerConfig;
use ringlane_properties::{Properties, PropertyError};
use ringlane_reactor::{Backoff, Instant, Notify, Queue, Reactor, Task};
use ringlane_sasl::jaas::Module;
use ringlane_sasl::oauth::strimzi::Options;
use ringlane_sasl::oauth::{KeySet, KeyUse};
use ringlane_sasl::{Mechanism, SyntaxError};
use ringlane_transport::{ProviderEndpoint, strimzi};
use tracing::warn;

use super::jaas;
use super::strimzi::server_module;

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
    policy: Policy,
    /// With the time of their fetch.
    keys: RefCell<Option<(Instant, Arc<KeySet>)>>,
    is_wanted: Cell<bool>,
    wanted: Notify,
    fetched: Notify,
}

/// When keys are fetched, and which of them count.
#[derive(Clone, Copy)]
struct Policy {
    /// The setting with the URL.
    setting: &'static str,
    refresh: Duration,
    interval_min: Duration,
    backoff: Duration,
    backoff_max: Duration,
    /// How long keys stay in use without a successful fetch.
    lifetime: Option<Duration>,
    key_use: KeyUse,
}

impl Policy {
    fn kafka(properties: &Properties) -> Result<Self, PropertyError> {
        let duration = |name: &str, default: u32| {
            let ms = properties.number::<u64>(&format!("sasl.oauthbearer.jwks.endpoint.{name}"));
            ms.map(|ms| Duration::from_millis(ms.unwrap_or(default.into()).clamp(1, 1 << 40)))
        };
        Ok(Self {
            setting: URL,
            refresh: duration("refresh.ms", 3_600_000)?,
            interval_min: FETCH_INTERVAL_MIN,
            backoff: duration("retry.backoff.ms", 100)?,
            backoff_max: duration("retry.backoff.max.ms", 10_000)?,
            lifetime: None,
            key_use: KeyUse::default(),
        })
    }

    fn with_strimzi(self, options: Options<'_>) -> Result<Self, SyntaxError> {
        let seconds = |name: &str, default: u32| {
            let seconds = options.positive(&format!("oauth.jwks.{name}.seconds"));
            seconds.map(|seconds| Duration::from_secs(seconds.unwrap_or(default).into()))
        };
        let ignores_use = options.boolean("oauth.jwks.ignore.key.use")? == Some(true);
        let interval_min = seconds("refresh.min.pause", 1)?;
        Ok(Self {
            setting: "oauth.jwks.endpoint.uri",
            refresh: seconds("refresh", 300)?,
            interval_min,
            backoff: interval_min,
            backoff_max: self.backoff_max.max(interval_min),
            lifetime: Some(seconds("expiry", 360)?),
            key_use: if ignores_use { KeyUse::Any } else { KeyUse::Signature },
        })
    }
}

impl KeySource {
    /// A file must be usable now. A provider may be down: other listeners do not depend on it.
    pub(super) async fn start(
        reactor: &Reactor,
        config: &BrokerConfig,
        listener: &str,
        mechanism: Mechanism,
    ) -> Result<Self, PropertyError> {
        let properties = config.mechanism_properties(listener, mechanism.name());
        let modules = jaas::modules(config, listener, mechanism)?;
        let (endpoint, mut policy) = load(reactor, &properties, mechanism, &modules).await?;
        if endpoint.is_file() {
            policy.refresh = policy.refresh.min(FILE_INTERVAL_MAX);
        }
        let shared = Rc::new(Shared {
            reactor: reactor.clone(),
            endpoint,
            policy,
            keys: RefCell::default(),
            is_wanted: Cell::default(),
            wanted: Notify::new(),
            fetched: Notify::new(),
        });
        if shared.endpoint.is_file() {
            shared.fetch().await.map_err(|problem| properties.error(URL, problem))?;
        }
        let task = refresh(shared.clone(), listener.to_owned());
        Ok(Self { shared, _refresh: reactor.spawn(Queue::Client, task) })
    }

    /// Returns the keys, unless none are current. Waits for a fetch if `wants_newer`.
    pub(crate) async fn keys(&self, wants_newer: bool) -> Option<Arc<KeySet>> {
        let shared = &self.shared;
        if wants_newer || shared.current().is_none() {
            let fetched = shared.fetched.notified();
            shared.is_wanted.set(true);
            shared.wanted.notify_all();
            let _ = shared.reactor.timeout(WAIT_MAX, fetched).await;
        }
        shared.current()
    }
}

async fn load(
    reactor: &Reactor,
    properties: &Properties,
    mechanism: Mechanism,
    modules: &[Module],
) -> Result<(ProviderEndpoint, Policy), PropertyError> {
    let policy = Policy::kafka(properties)?;
    let Some(module) = server_module(properties, mechanism, modules)? else {
        let module = modules.iter().find(|it| it.is_for(mechanism)).cloned().unwrap_or_default();
        return Ok((ProviderEndpoint::load(reactor, properties, URL, &module).await?, policy));
    };
    let invalid = |problem| strimzi::error(properties, problem);
    let options = Options::of(&module).map_err(invalid)?;
    let endpoint = strimzi::jwks(reactor, properties, options).await?;
    let endpoint = endpoint.ok_or_else(|| strimzi::error(properties, "has no JWKS"))?;
    Ok((endpoint, policy.with_strimzi(options).map_err(invalid)?))
}

impl Shared {
    fn current(&self) -> Option<Arc<KeySet>> {
        let (fetched_at, keys) = self.keys.borrow().clone()?;
        self.policy.lifetime.is_none_or(|it| self.reactor.now() - fetched_at < it).then_some(keys)
    }

    async fn fetch(&self) -> Result<(), String> {
        let json = self.endpoint.get(&self.reactor).await.map_err(|error| error.to_string())?;
        let keys = KeySet::parse_with(&json, self.policy.key_use);
        let keys = Arc::new(keys.map_err(|error| error.to_string())?);
        // An empty set counts too: the provider may have revoked all of its keys.
        self.keys.replace(Some((self.reactor.now(), keys.clone())));
        if keys.is_empty() {
            return Err("the JWKS has no RSA, ECDSA or Ed25519 signing key (use=sig)".to_owned());
        }
        Ok(())
    }
}

async fn refresh(shared: Rc<Shared>, listener: String) {
    let (reactor, policy) = (&shared.reactor, shared.policy);
    let mut backoff = Backoff::new(policy.backoff, policy.backoff_max);
    loop {
        shared.is_wanted.set(false);
        let pause = match shared.fetch().await {
            Ok(()) => {
                backoff.reset();
                policy.refresh
            }
            Err(problem) => {
                let setting = policy.setting;
                warn!(listener, "cannot refresh the keys from {setting}, retrying: {problem}");
                backoff.next_delay()
            }
        };
        shared.fetched.notify_all();
        reactor.sleep(pause.min(policy.interval_min)).await;
        if !shared.is_wanted.get() {
            let rest = pause.saturating_sub(policy.interval_min);
            let _ = reactor.timeout(rest, shared.wanted.notified()).await;
        }
    }
}
