//! Runs the REST proxy on each shard, and is its way to the brokers and to the audit log.

use std::future::{pending, ready};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_acl::{Operation, Resource};
use ringlane_config::BrokerConfig;
use ringlane_config::http::{HttpListener, TLS_LISTENER};
use ringlane_http::http::StatusCode;
use ringlane_reactor::{AddressReservation, LocalFuture, Queue, race};
use ringlane_registry::client::Client as RegistryClient;
use ringlane_rest::{Budgets, Config, Endpoint, Forwarded, Host, Identity, Proxy, Reply};
use ringlane_service::Sessions;
use ringlane_transport::Dialer;
use tracing::warn;

use super::{Service, join_address};
use crate::apis::manage::rest::serve_on_its_shard;
use crate::connection::delegation;
use crate::peers;
use crate::security::{Session, certificates, endpoints};
use crate::server::{ListenerAddresses, tasks};
use crate::shard::{CONTROLLER_SHARD, Shard};
use crate::start_error::{StartError, failed};

/// As in `ringlane.webhook.listener`.
const WEBHOOK: &str = "webhook";

/// Beside those of reads and streams.
const CONNECTIONS_MAX: usize = 2048;
const SHARD_CONNECTIONS_MIN: usize = 256;
/// How long a shutdown waits for the proxy's requests and instances.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

struct Broker {
    shard: Rc<Shard>,
    /// The host and the ports that this broker advertises on the inter-broker listener.
    own: Rc<(String, Vec<u16>)>,
}

/// Only the listener's own setting counts. One for all listeners may have no effect on the others,
/// so nobody has made sure that its CAs sign only for users.
pub(super) fn takes_certificates(config: &BrokerConfig) -> bool {
    let own = config.security.non_empty("listener.name.https.ssl.client.auth");
    config.rest_listener.to_ascii_lowercase().starts_with("https://")
        && own.is_some_and(|mode| !mode.eq_ignore_ascii_case("none"))
}

/// Refuses a listener for endpoints at whose port another service would respond, because that port
/// faces the internet, and one that no sender could reach.
pub(super) fn check_webhook_listener(config: &BrokerConfig) -> Result<(), StartError> {
    let own = HttpListener::parse(&config.webhook_listener).filter(|_| config.is_broker());
    let Some(HttpListener { address, has_tls }) = own else { return Ok(()) };
    for (name, setting) in [
        ("rest", &config.rest_listener),
        ("console", &config.console_listener),
        ("registry", &config.registry_listener),
        ("metrics", &config.metrics_listener),
    ] {
        let Some(HttpListener { address: other, .. }) = HttpListener::parse(setting) else {
            continue;
        };
        let (ip, port) = (address.ip(), address.port());
        let overlaps = ip == other.ip() || ip.is_unspecified() || other.ip().is_unspecified();
        if overlaps && port != 0 && port == other.port() {
            return Err(failed(format!(
                "ringlane.webhook.listener and ringlane.{name}.listener both have the port {port}; \
                 change one of them"
            )));
        }
    }
    let client_auth = config.security.non_empty("listener.name.https.ssl.client.auth");
    if has_tls && client_auth.is_some_and(|mode| mode.eq_ignore_ascii_case("required")) {
        return Err(failed(
            "ringlane.webhook.listener: webhook senders have no client certificates; set \
             listener.name.https.ssl.client.auth=requested",
        ));
    }
    Ok(())
}

/// Returns the listeners of the proxy that are on: the one for all routes, then the one for
/// endpoints.
pub(super) fn listeners(shard: &Rc<Shard>, kafka: &Arc<[ListenerAddresses]>) -> Vec<Service> {
    let all = [("rest", &shard.config.rest_listener), (WEBHOOK, &shard.config.webhook_listener)];
    all.into_iter()
        .filter_map(|(name, setting)| Service::new(shard, kafka, name, setting))
        .collect()
}

/// Starts the proxies of all shards, and then holds their registry.
pub(super) async fn serve(service: Service) -> io::Result<()> {
    let (shard, config) = (&service.shard, &service.shard.config);
    let registry = (!config.registry_listener.is_empty() && service.name != WEBHOOK)
        .then(|| service.registry())
        .transpose()
        .map_err(io::Error::other)?;
    shard.rest.registry.replace(registry.as_ref().map(Rc::downgrade).unwrap_or_default());
    let budgets = Budgets::within(
        config.rest_memory_bytes() as usize,
        config.rest_consumers_max as usize,
        config.rest_readers_max as usize,
    );
    let connections_max = CONNECTIONS_MAX + budgets.connections_max();
    // Any shard may have a request's instance, so all proxies exist before one listens.
    let here = on_any_shard(&service);
    let create = move |shard: &Rc<Shard>| ready(create(&here(shard), budgets.clone()));
    shard.router.call_all(shard, create).await.into_iter().collect::<io::Result<()>>()?;
    let mut reservations = Vec::new();
    for listener in listeners(shard, &service.listeners) {
        match open(&listener, connections_max).await {
            Ok(reserved) => reservations.push(reserved),
            Err(problem) => warn!("the {} service is not running: {problem}", listener.name),
        }
    }
    pending().await
}

fn on_any_shard(service: &Service) -> impl Fn(&Rc<Shard>) -> Service + Clone + Send + use<> {
    let (Service { name, at, second, .. }, listeners) = (service, service.listeners.clone());
    let (name, at, second) = (*name, *at, *second);
    move |shard| Service { name, at, second, shard: shard.clone(), listeners: listeners.clone() }
}

/// Makes the proxies of all shards listen at the service's address.
async fn open(service: &Service, connections_max: usize) -> io::Result<Arc<AddressReservation>> {
    let needs_login =
        service.name == WEBHOOK || service.cluster().map_or(true, |it| it.needs_login());
    let (shard, reserved) = (&service.shard, Arc::new(service.reserve(needs_login).await?));
    let (here, own) = (on_any_shard(service), reserved.clone());
    let listen = move |shard: &Rc<Shard>| ready(listen(&here(shard), &own, connections_max));
    shard.router.call_all(shard, listen).await.into_iter().collect::<io::Result<()>>()?;
    // If the listener for endpoints cannot open, senders must not be given the whole proxy.
    if service.name == WEBHOOK || shard.config.webhook_listener.is_empty() {
        shard.rest.endpoints_url.replace(Some(public_url(service, reserved.address())));
    }
    Ok(reserved)
}

/// Returns the URL at which senders are likely to reach the socket that is bound to `bound`.
fn public_url(service: &Service, bound: SocketAddr) -> String {
    let advertised = service.shard.config.rest_advertised_url.trim_end_matches('/');
    if service.name != WEBHOOK && !advertised.is_empty() {
        return advertised.to_owned();
    }
    let authority = match service.listeners.first().filter(|_| bound.ip().is_unspecified()) {
        Some(kafka) => join_address(&kafka.advertised_host, bound.port()),
        None => bound.to_string(),
    };
    format!("{}://{authority}", if service.at.has_tls { "https" } else { "http" })
}

fn create(service: &Service, budgets: Budgets) -> io::Result<()> {
    let (shard, name) = (&service.shard, service.shard.config.inter_broker_listener());
    let own = service.listeners.iter().find(|listener| listener.name == name);
    let own = own.ok_or_else(|| io::Error::other(format!("the listener {name} is not open")))?;
    let ports = own.cores.iter().map(|core| core.address().port()).chain([own.advertised_port]);
    let broker = Broker {
        shard: shard.clone(),
        own: Rc::new((own.advertised_host.clone(), ports.collect())),
    };

    let address = join_address(&own.advertised_host, own.advertised_port);
    let mut config = Config::new(shard.broker().0, address, service.guard());
    config.sessions = service.cluster().ok().map(Sessions::new);
    config.takes_certificates = takes_certificates(&shard.config);
    config.creates_topics = shard.config.auto_create_topics_enable;
    config.body_bytes_max = shard.config.rest_body_max_bytes as usize;
    config.budgets = Some(budgets);
    let origins = shard.config.rest_allowed_origins.split(',').map(str::trim);
    config.allowed_origins = origins.filter(|origin| !origin.is_empty()).map(Into::into).collect();
    config.advertised_url =
        Some(shard.config.rest_advertised_url.clone()).filter(|url| !url.is_empty());

    let proxy = Rc::new(Proxy::new(&shard.reactor, Box::new(broker), config));
    shard.rest.proxy.replace(Rc::downgrade(&proxy));
    let closing = shard.lifecycle.closing.notified();
    let holding = async move {
        closing.await;
        drop(proxy);
    };
    tasks::keep_until_exit(shard, shard.reactor.spawn(Queue::Background, holding));
    Ok(())
}

fn listen(
    service: &Service,
    reserved: &AddressReservation,
    connections_max: usize,
) -> io::Result<()> {
    let shard = &service.shard;
    let Some(proxy) = shard.rest.proxy() else { return Ok(()) };
    let mut server = service.server_config();
    // The kernel deals connections by a hash, so a shard may get more than its share.
    let share = 2 * connections_max / usize::from(shard.reactor.shard_count());
    server.connections_max = share.clamp(SHARD_CONNECTIONS_MIN, connections_max);
    // Its requests are clients' records, and the background queue may get only a tenth of a core.
    server.queue = Queue::Client;
    let serving = match (service.name, service.listen_on(reserved)?) {
        (WEBHOOK, listener) => proxy.listen_for_endpoints(listener, server),
        (_, listener) => proxy.listen(listener, server),
    };
    let closing = shard.lifecycle.closing.notified();
    let serving = async move {
        race(serving, closing).await;
    };
    tasks::keep_until_exit(shard, shard.reactor.spawn(Queue::Client, serving));
    Ok(())
}

/// Finishes the requests in progress, and has the instances leave their groups.
pub(in crate::server) async fn stop(shard: &Rc<Shard>) {
    if !shard.config.has_rest_proxy() {
        return;
    }
    let stop = |shard: &Rc<Shard>| {
        let (reactor, proxy) = (shard.reactor.clone(), shard.rest.proxy());
        async move { reactor.timeout(STOP_TIMEOUT, proxy?.stop()).await.err() }
    };
    if shard.router.call_all(shard, stop).await.iter().any(Option::is_some) {
        warn!(
            "the REST proxy still has requests in progress {STOP_TIMEOUT:?} after shutdown began; \
             they will get no response"
        );
    }
}

impl Host for Broker {
    fn dialer_for(&self, caller: &Identity) -> Dialer {
        let (shard, own, caller) = (self.shard.clone(), self.own.clone(), caller.clone());
        Dialer::default().with_connector(Rc::new(move |host, port| {
            let is_own = own.0 == host && own.1.contains(&port);
            let (shard, caller, host) = (shard.clone(), caller.clone(), host.to_owned());
            Box::pin(async move {
                match is_own {
                    true => Ok(delegation::connect_locally(&shard, &caller).await?),
                    false => delegation::connect(&shard, (&host, port), &caller).await,
                }
            })
        }))
    }

    fn node_dialer(&self) -> io::Result<Dialer> {
        self.shard.transport.dialer(&self.shard.config, "")
    }

    fn other_brokers(&self) -> Vec<(i32, String)> {
        let (shard, image) = (&self.shard, self.shard.image.current());
        let others = image.brokers().filter(|broker| broker.id != shard.broker() && !broker.fenced);
        let located = others.filter_map(|broker| {
            let endpoint = peers::endpoint(&image, &shard.config, broker.id, None)?;
            Some((broker.id.0, join_address(&endpoint.host, endpoint.port)))
        });
        located.collect()
    }

    fn principal_of(&self, subject: &str) -> Option<String> {
        let context = self.shard.transport.acceptor(TLS_LISTENER)?.context();
        Some(certificates::principal_of(&self.shard.config, &context, subject).ok()?.to_string())
    }

    fn may_share_producer(&self, caller: &Identity, shared: SocketAddr, topic: &str) -> bool {
        let authorizer = &self.shard.authorizer;
        let may_write_from = |address| {
            let session = Session { address, ..delegation::session_of(&self.shard, caller) };
            let allowed = authorizer.allowed(&session, Resource::topic(topic));
            allowed.contains(Operation::Write) && allowed.contains(Operation::Describe)
        };
        self.shard.image.current().topic(topic).is_some()
            && (!authorizer.is_enabled()
                || may_write_from(caller.address) && may_write_from(shared))
    }

    fn registry_for(&self, caller: &Identity) -> Option<RegistryClient> {
        if self.shard.config.registry_listener.is_empty() {
            return None;
        }
        let (shard, caller) = (self.shard.clone(), caller.clone());
        Some(RegistryClient::in_process(Rc::new(move |request| {
            let (shard, Identity { principal, address, .. }) = (shard.clone(), caller.clone());
            let handle = move |shard: &Rc<Shard>| {
                let registry = shard.rest.registry.borrow().upgrade();
                async move { Some(registry?.handle_for(request, principal, address).await) }
            };
            Box::pin(async move {
                shard.router.call(&shard, CONTROLLER_SHARD, handle).await.unwrap_or_else(|| {
                    let status = StatusCode::SERVICE_UNAVAILABLE;
                    ringlane_http::response(status, ringlane_http::TEXT, "the broker is stopping")
                })
            })
        })))
    }

    fn endpoint(&self, name: &str) -> Option<Endpoint> {
        endpoints::find(&self.shard.image.current(), name)
    }

    fn is_cut_off(&self, topic: Option<&str>) -> bool {
        let isolation = &self.shard.cluster.isolation;
        let is_suspended = |name: &str| {
            let image = self.shard.image.current();
            let topic = image.topic(name);
            topic.is_none_or(|topic| topic.partitions.iter().any(|it| isolation.suspends(it)))
        };
        isolation.is_isolated() && topic.is_none_or(is_suspended)
    }

    fn batch_bytes_max(&self, topic: &str) -> Option<usize> {
        let image = self.shard.image.current();
        let (topic, settings) = (image.topic(topic), self.shard.settings(&image));
        let limit = |key: &str, default: i32| {
            topic.and_then(|it| it.configs.get(key)?.trim().parse().ok()).unwrap_or(default)
        };
        let segment_bytes = limit("segment.bytes", settings.log_segment_bytes);
        let bytes_max = limit("max.message.bytes", settings.message_max_bytes);
        bytes_max.min(segment_bytes).min(settings.journal_file_bytes).try_into().ok()
    }

    fn pass_to_shard(
        &self,
        call: Box<Forwarded>,
    ) -> Result<LocalFuture<'static, Option<Reply>>, Box<Forwarded>> {
        let reactor = &self.shard.reactor;
        if call.shard(reactor.shard_count()) == reactor.shard().0 {
            return Err(call);
        }
        Ok(Box::pin(serve_on_its_shard(self.shard.clone(), *call)))
    }

    fn audit_login(&self, caller: &Identity, mechanism: &'static str) {
        let (mechanism, listener) = (Some(mechanism), "REST".into());
        let session = Session {
            mechanism,
            listener,
            is_token: false,
            ..delegation::session_of(&self.shard, caller)
        };
        self.shard.audit.login(&session);
    }

    fn audit_failed_login(&self, address: SocketAddr, mechanism: &'static str, reason: &str) {
        self.shard.audit.login_failed(
            &Session::anonymous(address, "REST".into()),
            mechanism,
            None,
            reason,
        );
    }
}
