//! Loads the keys and the login of each secured listener at startup, and gives them to all shards.

mod keys;

use std::rc::Rc;

use keys::Keys;
use ringlane_config::BrokerConfig;
use ringlane_config::http::TLS_LISTENER;
use ringlane_controller::Quorum;
use ringlane_reactor::{LocalFuture, Queue, Reactor, Task};
use ringlane_sorted::SortedMap;
use ringlane_transport::{Dialer, TlsContext};

use crate::security::sasl::{Sasl, client_properties, own_mechanism_setting};
use crate::shard::Shard;
use crate::start_error::{StartError, failed};

/// Prepares the listeners that this node serves, given with their advertised hosts, and the
/// controller listeners that it dials. Returns the tasks that load renewed files.
pub(crate) async fn start(
    shard: &Rc<Shard>,
    served: impl Iterator<Item = (String, String)>,
) -> Result<Vec<Task<()>>, String> {
    let config = &shard.config;
    let dialed = dialed_listeners(config);
    let mut hosts: SortedMap<_, _> = dialed.iter().map(|name| (name.clone(), None)).collect();
    hosts.extend(served.map(|(name, host)| (name, Some(host))));
    hosts.retain(|name, _| config.security_protocol(name).is_secured());
    let mut watched = Vec::new();
    for (name, host) in hosts {
        let of_listener = |problem: String| format!("listener {name}: {problem}");
        let mut context = None;
        if config.security_protocol(&name).has_tls() {
            let keys = Keys::load(shard, &name, host).await.map_err(of_listener)?;
            context = Some(keys.context.clone());
            watched.push(keys);
        }
        let listener = name.clone();
        let job = move |shard: &Rc<Shard>| add(shard.clone(), listener.clone(), context.clone());
        let problem = shard.router.call_all(shard, job).await.into_iter().flatten().next();
        if let Some(problem) = problem.filter(|_| dialed.contains(&name)) {
            return Err(of_listener(problem));
        }
    }
    let watch = |keys: Keys| shard.reactor.spawn(Queue::Background, keys.watch(shard.clone()));
    Ok(watched.into_iter().map(watch).collect())
}

/// Loads what the secured listeners need, as a startup would: key stores, JAAS settings and the
/// files that they name. It opens no connection.
///
/// # Errors
/// The first setting or file that would keep the node from starting.
#[inline(never)]
pub fn check_security<'a>(
    reactor: &'a Reactor,
    config: &'a BrokerConfig,
) -> LocalFuture<'a, Result<(), StartError>> {
    Box::pin(async move {
        Sasl::default().load(reactor, config, false).await.map_err(failed)?;
        let served =
            Vec::from_iter(config.served_listeners().into_iter().map(|it| it.endpoint.name));
        let dialed = dialed_listeners(config);
        for name in served.iter().chain(dialed.iter().filter(|name| !served.contains(name))) {
            let protocol = config.security_protocol(name);
            if protocol.has_tls() {
                keys::check(reactor, config, name, served.contains(name)).await?;
            }
            if protocol.has_sasl() && dialed.contains(name) {
                let key = own_mechanism_setting(config, name);
                let mechanism = config.security.non_empty(key).unwrap_or("GSSAPI");
                client_properties(config, name, mechanism).map_err(|cause| {
                    failed(format!("cannot log in to other nodes ({key}={mechanism}): {cause}"))
                })?;
            }
        }
        Ok(())
    })
}

/// Loads the keys of the HTTP services as a startup would, and discards them.
pub(super) async fn check_https(
    reactor: &Reactor,
    config: &BrokerConfig,
) -> Result<(), StartError> {
    keys::check(reactor, config, TLS_LISTENER, true).await.map(drop)
}

/// Returns the dialer with which this node would reach others on `listener`. `host` is the one that
/// it advertises there, if it serves that listener.
///
/// # Errors
/// It cannot log in, or nodes with the same settings would reject its certificate.
pub(super) async fn checked_dialer(
    reactor: &Reactor,
    config: &BrokerConfig,
    listener: &str,
    host: Option<&str>,
) -> Result<Dialer, StartError> {
    let of_listener = |problem: String| failed(format!("listener {listener}: {problem}"));
    let mut context = None;
    if config.security_protocol(listener).has_tls() {
        let own = keys::check(reactor, config, listener, host.is_some()).await?;
        let now_ms = reactor.wall_clock_ms();
        if let Some(why) =
            host.and_then(|host| keys::objection(&own, config, listener, host, now_ms))
        {
            return Err(of_listener(format!("the other nodes would reject this one: {why}")));
        }
        context = Some(own);
    }
    dialer(reactor, config, listener, context).await.map_err(of_listener)
}

pub(super) fn dialed_listeners(config: &BrokerConfig) -> Vec<String> {
    if config.quorum() == Quorum::Alone { Vec::new() } else { config.node_listeners() }
}

/// Loads the keys of the HTTP services. Returns the task that loads renewed files.
pub(crate) async fn start_https(shard: &Rc<Shard>) -> Result<Task<()>, String> {
    let keys = Keys::load(shard, TLS_LISTENER, Some(String::new())).await?;
    let context = keys.context.clone();
    let add = move |shard: &Rc<Shard>| {
        let dialer = Err("this listener serves only HTTP".to_owned());
        shard.transport.add(TLS_LISTENER, Some(context.clone()), dialer);
        std::future::ready(())
    };
    shard.router.call_all(shard, add).await;
    Ok(shard.reactor.spawn(Queue::Background, keys.watch(shard.clone())))
}

/// Returns why this node cannot dial the listener, if it cannot.
async fn add(shard: Rc<Shard>, listener: String, context: Option<TlsContext>) -> Option<String> {
    let dialer = dialer(&shard.reactor, &shard.config, &listener, context.clone()).await;
    shard.transport.add(&listener, context, dialer.clone());
    dialer.err()
}

async fn dialer(
    reactor: &Reactor,
    config: &BrokerConfig,
    listener: &str,
    tls: Option<TlsContext>,
) -> Result<Dialer, String> {
    let dialer = tls.map(|context| Dialer::default().with_tls(context)).unwrap_or_default();
    if !config.security_protocol(listener).has_sasl() {
        return Ok(dialer);
    }
    let key = own_mechanism_setting(config, listener);
    let mechanism = config.security.non_empty(key).unwrap_or("GSSAPI");
    let failed =
        |cause: String| format!("cannot log in to other nodes ({key}={mechanism}): {cause}");
    let properties = client_properties(config, listener, mechanism).map_err(failed)?;
    dialer.with_sasl(reactor, &properties).await.map_err(|error| failed(error.to_string()))
}
