//! The addresses of a broker's listeners, and when its shards accept connections on them.

use std::future::ready;
use std::io;
use std::rc::Rc;
use std::sync::Arc;

use ringlane_controller::{CoreEndpoint, Endpoint, ShardIndex};
use ringlane_reactor::{AddressReservation, race};
use tracing::info;

use super::tasks::{self, Stage};
use crate::connection::listener::{self, Port};
use crate::connection::priority;
use crate::shard::Shard;
use crate::start_error::{StartError, failed};

/// A listener of a broker: its addresses, and what its clients are told.
pub struct ListenerAddresses {
    /// Its name, by which brokers tell clients the addresses that they can reach.
    pub name: String,
    /// The address of all shards together.
    pub shared: AddressReservation,
    /// With `ringlane.core.endpoints`, one more for each shard, in order.
    pub cores: Vec<AddressReservation>,
    /// The host that clients are told.
    pub advertised_host: String,
    /// The port that clients are told for the shared address.
    pub advertised_port: u16,
}

impl ListenerAddresses {
    pub(super) fn endpoint(&self, port: u16) -> Endpoint {
        Endpoint { listener: self.name.clone(), host: self.advertised_host.clone(), port }
    }

    /// Scripts take the rest of the first line for the address, so the others have their own.
    pub(super) fn log(&self) {
        let name = &self.name;
        info!("{name} listens on {}", self.shared.address());
        for address in self.shared.addresses().skip(1) {
            info!("{name} also listens on {address}");
        }
        info!(
            "{name} is advertised as {}",
            join_address(&self.advertised_host, self.advertised_port)
        );
    }

    pub(super) fn core_endpoints(&self) -> impl Iterator<Item = CoreEndpoint> {
        let cores = (0..).map(ShardIndex).zip(&self.cores);
        cores.map(|(core, address)| CoreEndpoint {
            core,
            endpoint: self.endpoint(address.address().port()),
        })
    }
}

pub(super) fn join_address(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// For whom a startup opens listeners.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Opening {
    /// Only those on which other nodes reach this node's vote.
    Voters,
    /// All of them. Health checks take an open port as the sign that a broker serves.
    Clients,
}

/// Makes every shard accept the connections without which this node cannot join its cluster.
pub(super) async fn open_for_voters(
    shard: &Rc<Shard>,
    listeners: &Arc<[ListenerAddresses]>,
) -> Result<(), StartError> {
    open_everywhere(shard, listeners, Opening::Voters).await
}

/// Opens the remaining listeners, and lets every shard process the requests of clients.
pub(super) async fn begin_serving(
    shard: &Rc<Shard>,
    listeners: &Arc<[ListenerAddresses]>,
) -> Result<(), StartError> {
    open_everywhere(shard, listeners, Opening::Clients).await
}

async fn open_everywhere(
    shard: &Rc<Shard>,
    listeners: &Arc<[ListenerAddresses]>,
    opening: Opening,
) -> Result<(), StartError> {
    let listeners = listeners.clone();
    let open = move |shard: &Rc<Shard>| ready(open_here(shard, &listeners, opening));
    shard.router.call_all(shard, open).await.into_iter().try_for_each(|it| it.map_err(failed))
}

fn open_here(
    shard: &Rc<Shard>,
    listeners: &[ListenerAddresses],
    opening: Opening,
) -> io::Result<()> {
    let (config, opened) = (&shard.config, &shard.lifecycle.open_listeners);
    let is_due = |at: &&ListenerAddresses| match opening {
        Opening::Voters => config.opens_before_serving(&at.name),
        Opening::Clients => true,
    };
    for at in listeners.iter().filter(is_due) {
        if opened.borrow().contains(&at.name) {
            continue;
        }
        if opened.borrow().is_empty() {
            tasks::start_here(shard, Stage::Listening);
        }
        opened.borrow_mut().push(at.name.clone());
        let name: Rc<str> = at.name.as_str().into();
        listen(shard, &at.shared, Port { listener: name.clone(), is_core_endpoint: false })?;
        if let Some(own) = at.cores.get(usize::from(shard.reactor.shard().0)) {
            listen(shard, own, Port { listener: name, is_core_endpoint: true })?;
        }
    }
    if opening == Opening::Clients {
        shard.lifecycle.serving_gate.open();
    }
    Ok(())
}

/// Accepts connections to `port` until [`stop_listeners`].
fn listen(shard: &Rc<Shard>, address: &AddressReservation, port: Port) -> io::Result<()> {
    let backlog = shard.config.socket_listen_backlog_size as u32;
    let listener = shard.reactor.listen(address, backlog)?;
    let (own, queue) = (shard.clone(), priority::of_listener(shard, &port.listener));
    let accept = async move {
        race(listener::accept(own.clone(), listener, port), own.lifecycle.closing.notified()).await;
    };
    tasks::keep_until_exit(shard, shard.reactor.spawn(queue, accept));
    Ok(())
}

pub(super) async fn stop_listeners(shard: &Rc<Shard>) {
    let close = |shard: &Rc<Shard>| {
        shard.lifecycle.closing.notify_all();
        ready(())
    };
    shard.router.call_all(shard, close).await;
}
