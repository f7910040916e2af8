//! Chooses the ports of the brokers of `ringlane dev`, and holds them until the end. Otherwise a
//! cluster that starts beside this one could take a port before its broker listens there.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use ringlane_command::failure::Failure;
use ringlane_command::output::eprint_line;
use ringlane_config::http::HttpListener;
use ringlane_reactor::{AddressReservation, reserve_address, reserve_port};

pub(super) const DEFAULT_PORT: u16 = 9092;

/// The HTTP services of each broker, as in `ringlane.NAME.listener`. Every broker has each, so that
/// one remains when a broker is killed.
pub(super) const SERVICES: [&str; 4] = ["console", "metrics", "registry", "rest"];

/// Returns the first broker's port of a service, in a cluster on the default port.
fn usual_port(service: &str, brokers: u16) -> u16 {
    match service {
        "console" => 9480,
        "metrics" => 9404,
        "registry" => 8081,
        // The proxies follow the registries.
        _ => 8081 + brokers,
    }
}

/// Where a broker listens.
#[derive(Clone)]
pub(super) struct Addresses {
    pub(super) kafka: SocketAddr,
    pub(super) services: Vec<Service>,
}

/// An HTTP service of one broker.
#[derive(Clone)]
pub(super) struct Service {
    pub(super) name: &'static str,
    /// Where this host reaches it.
    pub(super) address: SocketAddr,
    has_tls: bool,
    setting: String,
}

impl Service {
    pub(super) fn url(&self) -> String {
        let scheme = if self.has_tls { "https" } else { "http" };
        let path = if self.name == "metrics" { "/metrics" } else { "" };
        format!("{scheme}://{}{path}", self.address)
    }
}

impl Addresses {
    pub(super) fn http_settings(&self) -> impl Iterator<Item = String> {
        self.services.iter().map(|it| format!("ringlane.{}.listener={}", it.name, it.setting))
    }

    /// Takes the address that the broker has reported, if the user's `listeners` lack the planned
    /// port.
    pub(super) fn follow_listeners(&mut self, listeners: Option<&str>, reported: SocketAddr) {
        let port = format!(":{}", self.kafka.port());
        if listeners.is_some_and(|all| !all.split(',').any(|it| it.trim().ends_with(&port))) {
            self.kafka = reachable(reported);
        }
    }
}

/// The addresses of all brokers.
pub(super) struct Plan {
    pub(super) brokers: Vec<Addresses>,
    held: Vec<AddressReservation>,
}

impl Plan {
    /// `given` returns the value that the user gave a setting.
    pub(super) fn new<'a>(
        first_port: u16,
        count: u16,
        given: &dyn Fn(&str) -> Option<&'a str>,
    ) -> Result<Self, Failure> {
        let mut plan = Self { brokers: Vec::new(), held: Vec::new() };
        for index in 0..count {
            let port = nth_port(first_port, index);
            let kafka = plan
                .hold((Ipv4Addr::LOCALHOST, port).into())
                .map_err(|error| format!("cannot listen on port {port}: {error}; change --port"))?;
            plan.brokers.push(Addresses { kafka, services: Vec::new() });
        }
        // The user's ports go first, and the usual ones give way.
        let settings = SERVICES.map(|name| (name, given(&format!("ringlane.{name}.listener"))));
        for (name, setting) in settings {
            if let Some(setting) = setting {
                plan.add(name, setting, true);
            }
        }
        for (name, _) in settings.into_iter().filter(|(_, setting)| setting.is_none()) {
            // These two fail the startup if they cannot use any of the listeners.
            if given("listeners").is_none() || !matches!(name, "registry" | "rest") {
                // A cluster on other ports may run beside the default one.
                let port = if first_port == DEFAULT_PORT { usual_port(name, count) } else { 0 };
                plan.add(name, &format!("localhost:{port}"), false);
            }
        }
        let shared = plan.held.iter().try_for_each(AddressReservation::share);
        shared.map_err(|error| format!("cannot pass the ports to the brokers: {error}"))?;
        Ok(plan)
    }

    /// Gives every broker the service, from the port of `setting` on. A setting that is empty or
    /// wrong is left to the brokers, which say what is wrong with it.
    fn add(&mut self, name: &'static str, setting: &str, is_given: bool) {
        let Some(HttpListener { address: first, has_tls }) = HttpListener::parse(setting) else {
            return;
        };
        let host = setting.rsplit_once(':').map_or("", |(host, _)| host);
        for index in 0..self.brokers.len() {
            let wanted = nth_port(first.port(), index as u16);
            let mut hold = |port| self.hold(SocketAddr::new(first.ip(), port));
            let Ok(address) = hold(wanted).or_else(|_| hold(0)) else { return };
            let (id, port) = (index + 1, address.port());
            if is_given && ![0, port].contains(&wanted) {
                eprint_line(format!(
                    "port {wanted} is not free, so ringlane.{name}.listener of broker {id} has \
                     port {port}"
                ));
            }
            let (address, setting) = (reachable(address), format!("{host}:{port}"));
            self.brokers[index].services.push(Service { name, address, has_tls, setting });
        }
    }

    fn hold(&mut self, address: SocketAddr) -> io::Result<SocketAddr> {
        // A reservation would wait a second for our own to end.
        if self.held.iter().any(|held| held.address().port() == address.port()) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let is_any = address.ip() == Ipv6Addr::UNSPECIFIED;
        let held = if is_any { reserve_port(address.port()) } else { reserve_address(address) }?;
        let address = held.address();
        self.held.push(held);
        Ok(address)
    }
}

/// Returns 0, which is any free port, if `first` is 0 or there are no more ports.
fn nth_port(first: u16, index: u16) -> u16 {
    first.checked_add(index).filter(|_| first != 0).unwrap_or(0)
}

fn reachable(bound: SocketAddr) -> SocketAddr {
    if bound.ip().is_unspecified() { (Ipv4Addr::LOCALHOST, bound.port()).into() } else { bound }
}

#[test]
fn the_usual_ports_of_a_cluster_of_any_size_are_distinct() {
    assert_eq!(SERVICES.map(|name| usual_port(name, 1)), [9480, 9404, 8081, 8082]);
    for count in 1..=16 {
        let firsts = SERVICES.map(|name| usual_port(name, count)).into_iter().chain([DEFAULT_PORT]);
        let mut ports: Vec<u16> = firsts.flat_map(|first| first..first + count).collect();
        ports.sort_unstable();
        assert!(ports.windows(2).all(|pair| pair[0] != pair[1]), "{count} brokers");
    }
}
