//! What SASL logins are checked against: each listener's mechanisms, SCRAM users and delegation
//! tokens. `connection/authentication.rs` runs the logins.

mod initial_users;
mod jaas;
mod jwks;
mod listener;
mod strimzi;
pub(crate) mod tokens;
pub(crate) mod users;

use std::cell::OnceCell;
use std::rc::Rc;

use initial_users::InitialUsers;
pub(crate) use jaas::{client_properties, own_mechanism_setting};
use jwks::KeySource;
pub(crate) use listener::{Enabled, Kerberos, Listener, Verifier};
use ringlane_config::BrokerConfig;
use ringlane_properties::PropertyError;
use ringlane_reactor::{Notify, Reactor};
use ringlane_sasl::Mechanism;
use ringlane_sorted::SortedMap;
pub(crate) use strimzi::Strimzi;
use tokens::Tokens;

/// A shard's SASL state. It is loaded once, before the listeners open.
#[derive(Default)]
pub(crate) struct Sasl {
    loaded: OnceCell<Loaded>,
    /// Notified when this shard's image has other SCRAM credentials or delegation tokens.
    pub(crate) credentials_changed: Notify,
}

struct Loaded {
    listeners: SortedMap<String, Rc<Listener>>,
    /// By listener and mechanism.
    key_sources: SortedMap<(String, &'static str), KeySource>,
    initial_users: InitialUsers,
    tokens: Option<Tokens>,
}

impl Sasl {
    /// Reads the settings and the files that they name. Only one shard `fetches_keys`, so that
    /// an identity provider gets one request per listener instead of one per core.
    ///
    /// # Errors
    /// The first setting that cannot be honoured.
    pub(crate) async fn load(
        &self,
        reactor: &Reactor,
        config: &BrokerConfig,
        fetches_keys: bool,
    ) -> Result<(), PropertyError> {
        let (mut listeners, mut key_sources) = (SortedMap::new(), SortedMap::new());
        let names = config.served_listeners().into_iter().map(|served| served.endpoint.name);
        for name in names.filter(|name| config.security_protocol(name).has_sasl()) {
            let listener = Listener::load(reactor, config, &name).await?;
            for enabled in listener.enabled.iter().filter(|it| fetches_keys && it.needs_keys()) {
                let source = KeySource::start(reactor, config, &name, enabled.mechanism).await?;
                key_sources.insert((name.clone(), enabled.mechanism.name()), source);
            }
            listeners.insert(name, Rc::new(listener));
        }
        let initial_users = InitialUsers::load(reactor, config)?;
        let tokens =
            if config.has_secured_listener() { Tokens::load(&config.security)? } else { None };
        let loaded = Loaded { listeners, key_sources, initial_users, tokens };
        assert!(self.loaded.set(loaded).is_ok(), "SASL is loaded once");
        Ok(())
    }

    /// Returns the mechanisms of a listener: none, unless it uses SASL.
    pub(crate) fn listener(&self, name: &str) -> Rc<Listener> {
        self.loaded().listeners.get(name).cloned().unwrap_or_default()
    }

    /// Returns a listener's JWKS, on the shard that fetches it.
    pub(crate) fn key_source(&self, listener: &str, mechanism: Mechanism) -> Option<&KeySource> {
        self.loaded().key_sources.get(&(listener.to_owned(), mechanism.name()))
    }

    pub(crate) fn initial_users(&self) -> &InitialUsers {
        &self.loaded().initial_users
    }

    /// Returns `None` if delegation tokens are disabled.
    pub(crate) fn tokens(&self) -> Option<&Tokens> {
        self.loaded().tokens.as_ref()
    }

    fn loaded(&self) -> &Loaded {
        self.loaded.get().expect("SASL is loaded before the listeners open")
    }
}
