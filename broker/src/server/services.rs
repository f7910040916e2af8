//! Starts the HTTP services: the REST proxy on all shards, the others on the controller's. A
//! service gets a way to reach the cluster as a client, and nothing of the shard. A taken port
//! costs the service, never the broker.

mod access;
mod rest;

use std::any::Any;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

pub(super) use rest::stop as stop_rest;
use ringlane_client::ClientConfig;
use ringlane_config::BrokerConfig;
use ringlane_config::http::{HttpListener, TLS_LISTENER, second_address};
use ringlane_console::Console;
use ringlane_http::ServerConfig;
use ringlane_reactor::{AddressReservation, Listener, Queue, Task, race};
use ringlane_registry::Registry;
use ringlane_service::{Cluster, Guard, Sessions};
use tracing::{info, warn};

use super::listeners::join_address;
use super::{ListenerAddresses, transport};
use crate::connection::limits::{self, Ticket};
use crate::registry::{self, ShardAccess};
use crate::security::sasl::users;
use crate::shard::Shard;
use crate::start_error::{StartError, failed};

/// A load balancer must close an idle connection first, or it may send a request into one that is
/// closing. Most keep one for 60 s.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(120);

/// An HTTP service that is switched on.
struct Service {
    /// As in `ringlane.NAME.listener`.
    name: &'static str,
    at: HttpListener,
    /// A further address with the same port.
    second: Option<IpAddr>,
    shard: Rc<Shard>,
    listeners: Arc<[ListenerAddresses]>,
}

/// Checks the services' settings, and returns their tasks. They listen once clients are served.
pub(super) async fn start(
    shard: &Rc<Shard>,
    listeners: &Arc<[ListenerAddresses]>,
) -> Result<Vec<Task<()>>, String> {
    let mut tasks = Vec::new();
    check(&shard.config).map_err(|error| error.to_string())?;
    let service = |name, setting: &str| Service::new(shard, listeners, name, setting);
    if let Some(console) = service("console", &shard.config.console_listener) {
        tasks.extend(console.prepare().await?);
        tasks.push(console.spawn(serve_console));
    }
    if let Some(registry) = service("registry", &shard.config.registry_listener) {
        tasks.extend(registry.prepare().await?);
        tasks.push(registry.spawn(serve_registry));
    }
    let proxies = rest::listeners(shard, listeners);
    for proxy in &proxies {
        tasks.extend(proxy.prepare().await?);
    }
    tasks.extend(proxies.into_iter().next().map(|first| first.spawn(rest::serve)));
    Ok(tasks)
}

/// Returns the sessions of the metrics listener, unless no Kafka listener can check its logins.
pub(super) fn metrics_sessions(
    shard: &Rc<Shard>,
    listeners: &Arc<[ListenerAddresses]>,
) -> Option<Sessions> {
    let service = Service::new(shard, listeners, "metrics", &shard.config.metrics_listener)?;
    service.cluster().ok().map(Sessions::new)
}

/// Refuses settings under which a service cannot work. Returns whether one of them uses TLS.
pub(super) fn check(config: &BrokerConfig) -> Result<bool, StartError> {
    rest::check_webhook_listener(config)?;
    let mut has_tls = false;
    for (name, setting) in [
        ("console", &config.console_listener),
        ("registry", &config.registry_listener),
        ("rest", &config.rest_listener),
        ("webhook", &config.webhook_listener),
    ] {
        let Some(at) = HttpListener::parse(setting).filter(|_| config.is_broker()) else {
            continue;
        };
        has_tls |= at.has_tls;
        let Err(problem) = access::choose(config) else { continue };
        // Applications depend on the registry and the proxy, but not on the console.
        let problem = match name {
            // An endpoint has no login to pass on.
            "webhook" => continue,
            _ if !config.http_broker_listener_name.is_empty() => problem,
            "registry" => format!("ringlane.registry.listener: {problem}"),
            "rest" if !rest::takes_certificates(config) => format!(
                "ringlane.rest.listener: {problem}; for certificates, use https and set \
                 listener.name.https.ssl.client.auth"
            ),
            _ => continue,
        };
        return Err(failed(problem));
    }
    Ok(has_tls)
}

async fn serve_console(service: Service) -> Result<(), String> {
    let cluster = service.cluster()?;
    let (listener, mut config) = service.listen(cluster.needs_login()).await?;
    config.connections_max = 48;
    let is_writable = service.shard.config.console_writable;
    let mut console = Console::new(cluster, service.guard(), is_writable);
    if !service.shard.config.registry_listener.is_empty() {
        console = console.with_registry(service.registry()?);
    }
    let console = Rc::new(console);
    let handler = move |request| console.clone().handle(request);
    ringlane_http::serve(&service.shard.reactor, listener, config, handler).await;
    Ok(())
}

async fn serve_registry(service: Service) -> Result<(), String> {
    let (listener, mut config) = service.listen(service.cluster()?.needs_login()).await?;
    // Every serializer keeps a connection. A body holds a schema of 1 MiB with its escapes.
    (config.connections_max, config.body_bytes_max) = (256, 2 << 20);
    let (shard, registry) = (service.shard.clone(), service.registry()?);
    let handler = move |request| {
        let (shard, responding) = (shard.clone(), registry.clone().handle(request));
        async move {
            let response = responding.await;
            let status = response.status().as_u16();
            *shard.registry.responses.borrow_mut().entry(status).or_default() += 1;
            response
        }
    };
    ringlane_http::serve(&service.shard.reactor, listener, config, handler).await;
    Ok(())
}

impl Service {
    /// Returns `None` if the service is off.
    fn new(
        shard: &Rc<Shard>,
        listeners: &Arc<[ListenerAddresses]>,
        name: &'static str,
        setting: &str,
    ) -> Option<Self> {
        let at = HttpListener::parse(setting).filter(|_| shard.config.is_broker())?;
        let second = second_address(setting);
        Some(Self { name, at, second, shard: shard.clone(), listeners: listeners.clone() })
    }

    /// Returns a view of the broker's one copy of the schemas. Each HTTP service may have its own.
    fn registry(&self) -> Result<Rc<Registry>, String> {
        let (store, access) = (registry::store(&self.shard), ShardAccess(self.shard.clone()));
        let (sessions, guard) = (Sessions::new(self.cluster()?), self.guard());
        let level = self.shard.config.registry_compatibility.parse()?;
        Ok(Rc::new(Registry::new(store, Box::new(access), sessions, guard, level)))
    }

    /// Fails the startup on wrong settings. Returns the task that reloads the keys.
    async fn prepare(&self) -> Result<Option<Task<()>>, String> {
        if !self.at.has_tls || self.shard.transport.is_encrypted(TLS_LISTENER) {
            return Ok(None);
        }
        let failed = |problem: &str| format!("ringlane.{}.listener: {problem}", self.name);
        if self.listeners.iter().any(|listener| listener.name == TLS_LISTENER) {
            return Err(failed(
                "https uses the listener name HTTPS, which a Kafka listener already has; rename \
                 that Kafka listener",
            ));
        }
        transport::start_https(&self.shard).await.map(Some).map_err(|problem| failed(&problem))
    }

    fn spawn<F, E: std::fmt::Display>(self, serve: fn(Self) -> F) -> Task<()>
    where
        F: Future<Output = Result<(), E>> + 'static,
    {
        let (name, shard, reactor) = (self.name, self.shard.clone(), self.shard.reactor.clone());
        let closing = shard.lifecycle.closing.notified();
        let serving = async move {
            shard.lifecycle.serving_gate.pass().await;
            if let Err(problem) = Box::pin(serve(self)).await {
                warn!("the {name} service is not running: {problem}");
            }
        };
        reactor.spawn(Queue::Background, async move {
            race(serving, closing).await;
        })
    }

    /// This broker is dialed at its own socket: in a container, its advertised address may only
    /// work from outside.
    fn cluster(&self) -> Result<Cluster, String> {
        let access = access::choose(&self.shard.config)?;
        let own = self.listeners.iter().find(|listener| listener.name == access.listener);
        let own = own.ok_or_else(|| format!("the listener {} is not open", access.listener))?;
        let (host, port) = (&own.advertised_host, own.advertised_port);
        let config = ClientConfig {
            client_id: format!("ringlane-{}", self.name),
            connect_timeout: Duration::from_secs(2),
            request_timeout: Duration::from_secs(20),
            retry_timeout: Duration::from_secs(5),
            ..ClientConfig::new([join_address(host, port)])
        };
        let mut cluster = Cluster::new(&self.shard.reactor, config);
        let cores = own.cores.iter().map(|core| (core.address().port(), core.address()));
        for (port, bound) in cores.chain([(port, own.shared.address())]) {
            cluster.dialer = cluster.dialer.with_route(host, port, reachable(bound));
        }
        cluster.tls = self.shard.transport.acceptor(&access.listener);
        cluster.mechanisms = access.mechanisms;
        let shard = self.shard.clone();
        cluster.login_quota = Some(Rc::new(move |address| {
            let shard = shard.clone();
            Box::pin(async move { limits::check_address_rate(&shard, address).await.is_ok() })
        }));
        let shard = self.shard.clone();
        cluster.password_stamp = Some(Rc::new(move |user| {
            users::stamp(&shard.image.borrow(), user, shard.reactor.wall_clock_ms())
        }));
        let properties = self.shard.config.mechanism_properties(&access.listener, "OAUTHBEARER");
        if let Some(claim) = properties.non_empty("sasl.oauthbearer.sub.claim.name") {
            claim.clone_into(&mut cluster.subject_claim);
        }
        Ok(cluster)
    }

    fn guard(&self) -> Guard {
        let advertised = self.listeners.iter().map(|listener| listener.advertised_host.as_str());
        let allowed = self.shard.config.http_allowed_hosts.split_terminator(',');
        Guard::new(advertised.chain(allowed).map(str::to_owned))
    }

    async fn listen(&self, needs_login: bool) -> Result<(Listener, ServerConfig), String> {
        let listener =
            self.reserve(needs_login).await.and_then(|reserved| self.listen_on(&reserved));
        Ok((listener.map_err(|error| error.to_string())?, self.server_config()))
    }

    fn listen_on(&self, reserved: &AddressReservation) -> io::Result<Listener> {
        ringlane_http::listen_on(&self.shard.reactor, reserved).map_err(|error| {
            io::Error::other(format!("cannot listen on {}: {error}", reserved.address()))
        })
    }

    async fn reserve(&self, needs_login: bool) -> io::Result<AddressReservation> {
        let (name, HttpListener { address, has_tls }) = (self.name, self.at);
        let setting = format!("ringlane.{name}.listener");
        let reserved = ringlane_http::reserve(&self.shard.reactor, address, self.second).await;
        let reserved = reserved.map_err(|error| {
            io::Error::other(format!(
                "cannot listen on {address}: {error}; set {setting} to a free port, or to an empty \
                 value to disable it"
            ))
        })?;
        let address = reserved.address();
        info!("{name}: {}://{}/", if has_tls { "https" } else { "http" }, reachable(address));
        let is_exposed = !address.ip().to_canonical().is_loopback();
        if is_exposed && !needs_login {
            warn!("anyone who reaches {address} can use the {name} without a login; see {setting}");
        } else if is_exposed && !has_tls {
            let what = match name {
                "webhook" => "secrets and records reach the webhook endpoints".to_owned(),
                _ => format!("passwords reach the {name}"),
            };
            warn!("{what} unencrypted; set {setting}=https://{address}");
        }
        Ok(reserved)
    }

    fn server_config(&self) -> ServerConfig {
        let mut config = ServerConfig {
            keep_alive_timeout: Some(KEEP_ALIVE_TIMEOUT),
            tls: self.shard.transport.acceptor(TLS_LISTENER).filter(|_| self.at.has_tls),
            ..ServerConfig::default()
        };
        let shard = self.shard.clone();
        config.admission = Some(Rc::new(move |peer| {
            let shard = shard.clone();
            Box::pin(async move {
                let ticket = Ticket::admit_http(&shard, peer.ip()).await;
                let ticket = ticket.inspect_err(|refusal| limits::report(&shard, peer, refusal));
                Some(Box::new(ticket.ok()?) as Box<dyn Any>)
            })
        }));
        config
    }
}

/// Returns an address at which this host reaches a socket that is bound to `bound`.
fn reachable(bound: SocketAddr) -> SocketAddr {
    if bound.ip().is_unspecified() { (Ipv4Addr::LOCALHOST, bound.port()).into() } else { bound }
}
