//! Runs the REST proxy, and is its way to the brokers and to the audit log.

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;

use ringlane_client::Dialer;
use ringlane_reactor::Queue;
use ringlane_rest::{Config, Host, Identity, Proxy};
use ringlane_service::Sessions;

use super::{Service, join_address};
use crate::config::BrokerConfig;
use crate::config::http::TLS_LISTENER;
use crate::connection::delegation;
use crate::peers;
use crate::security::{Principal, Session};
use crate::shard::Shard;

const CONNECTIONS_MAX: usize = 2048;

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

pub(super) async fn serve(service: Service) -> io::Result<()> {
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
    if !shard.config.registry_listener.is_empty() {
        config.registry = Some(service.registry().map_err(io::Error::other)?);
    }
    config.takes_certificates = takes_certificates(&shard.config);
    config.creates_topics = shard.config.auto_create_topics_enable;
    config.body_bytes_max = shard.config.rest_body_max_bytes as usize;
    config.consumers_max = shard.config.rest_consumers_max as usize;
    config.readers_max = shard.config.rest_readers_max as usize;

    let needs_login = config.sessions.as_ref().is_none_or(|of| of.cluster().needs_login());
    let (listener, mut server) = service.listen(needs_login).await.map_err(io::Error::other)?;
    // Its requests are clients' records, and the background queue may get only a tenth of a core.
    (server.connections_max, server.queue) = (CONNECTIONS_MAX + config.readers_max, Queue::Client);
    let proxy = Rc::new(Proxy::new(&shard.reactor, Box::new(broker), config));
    shard.rest.replace(Rc::downgrade(&proxy));
    let handler = Box::new(move |request| proxy.clone().handle(request));
    ringlane_http::serve_streaming(&shard.reactor, listener, server, handler).await;
    Ok(())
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
        let user = self.shard.transport.acceptor(TLS_LISTENER)?.context().user_of(subject)?;
        Some(Principal::user(&user).as_str().to_owned())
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
