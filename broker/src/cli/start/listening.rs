//! From `listeners` and `advertised.listeners` to addresses that are reserved, before there are
//! shards.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ringlane::server::ListenerAddresses;
use ringlane_command::failure::Failure;
use ringlane_config::{BrokerConfig, Endpoint, Served};
use ringlane_controller::Quorum;
use ringlane_reactor::{AddressReservation, hostname, reserve_address, reserve_port, resolve_all};
use tracing::warn;

/// Takes the addresses of every listener.
///
/// # Errors
/// One sentence: which cannot be had, and what to do.
pub(super) fn reserve(
    config: &BrokerConfig,
    shards: u16,
) -> Result<Vec<ListenerAddresses>, String> {
    let served = config.served_listeners();
    let mut all = Vec::new();
    let mut further = Vec::new();
    for Served { endpoint, advertised, .. } in &served {
        let (shared, others) = reserve_shared(config, endpoint, endpoint.port)?;
        further.push(others);
        let (host, port) = advertised_address(endpoint, advertised.as_ref())?;
        all.push(ListenerAddresses {
            name: endpoint.name.clone(),
            advertised_host: host,
            advertised_port: if port == 0 { shared.address().port() } else { port },
            shared,
            cores: Vec::new(),
        });
    }
    if config.core_endpoints {
        let clients = served.iter().enumerate().filter(|(_, served)| !served.is_controllers);
        for (index, Served { endpoint, .. }) in clients {
            let ports = core_ports(&all, index, endpoint.port, shards)?;
            let ip = all[index].shared.address().ip();
            let cores = ports.into_iter().map(|port| reserve_one(SocketAddr::new(ip, port)));
            all[index].cores = cores.collect::<Result<_, _>>()?;
        }
    }
    extend(&mut all, &further);
    Ok(all)
}

/// Checks that [`reserve`] would succeed, and that the nodes could find each other. A node that
/// runs holds its ports, so only its addresses are tried. Returns each listener's advertised host.
pub(super) fn check(
    config: &BrokerConfig,
    shards: u16,
    is_running: bool,
) -> Result<Vec<(String, String)>, Failure> {
    if !is_running {
        reserve(config, shards)?;
    }
    let mut hosts = Vec::new();
    for Served { endpoint, advertised, .. } in &config.served_listeners() {
        reserve_shared(config, endpoint, 0)?;
        hosts.push((endpoint.name.clone(), advertised_address(endpoint, advertised.as_ref())?.0));
    }
    let controllers: Vec<_> = match config.quorum() {
        Quorum::Alone => return Ok(hosts),
        Quorum::Voters(voters) => {
            let others = voters.into_iter().filter(|(id, _)| id.0 != config.node_id);
            others.map(|(_, endpoint)| endpoint.host).collect()
        }
        Quorum::Servers(servers) => servers.into_iter().map(|endpoint| endpoint.host).collect(),
    };
    for (name, host) in hosts.iter().filter(|(name, _)| config.node_listeners().contains(name)) {
        resolve_all(host, 0).map_err(|error| {
            format!(
                "other nodes would connect to the listener {name} at {host}, which has no address \
                 ({error}): correct advertised.listeners, or add the name to the DNS"
            )
        })?;
    }
    if controllers.iter().all(|host| resolve_all(host, 0).is_err()) {
        let names = controllers.join(", ");
        let remedy = "correct the settings, or add the names to the DNS";
        return Err(format!(
            "none of the controllers' host names can be resolved ({names}): {remedy}"
        )
        .into());
    }
    Ok(hosts)
}

/// Adds the `further` addresses of each listener. They come last, so that none takes a port that
/// another listener asks for, and no startup fails for them.
fn extend(all: &mut [ListenerAddresses], further: &[Vec<IpAddr>]) {
    let taken: Vec<SocketAddr> = all.iter().map(|listener| listener.shared.address()).collect();
    for (ListenerAddresses { name, shared, cores, .. }, ips) in all.iter_mut().zip(further) {
        for reservation in std::iter::once(shared).chain(cores) {
            let first = reservation.address();
            let addresses = ips.iter().map(|ip| SocketAddr::new(*ip, first.port()));
            for address in addresses.filter(|address| !taken.contains(address)) {
                // Unlike `extend_to`, this waits for the port of a process that was just killed.
                drop(reserve_address(address));
                if let Err(error) = reservation.extend_to(address.ip()) {
                    warn!(
                        "{name} cannot listen on {address}: {error}; free that port, or point \
                         clients at {first}"
                    );
                }
            }
        }
    }
}

/// Returns the address that the ready line names: one that can be connected to with IPv4 and with
/// IPv6.
pub(super) fn shown(address: SocketAddr, config: &BrokerConfig) -> SocketAddr {
    match config.served_listeners()[0].endpoint.host.as_str() {
        "" => (Ipv4Addr::UNSPECIFIED, address.port()).into(),
        _ => address,
    }
}

/// Also returns the further addresses that the listener should have.
fn reserve_shared(
    config: &BrokerConfig,
    endpoint: &Endpoint,
    port: u16,
) -> Result<(AddressReservation, Vec<IpAddr>), String> {
    let host = &endpoint.host;
    if host.is_empty() {
        let every_address = (Ipv4Addr::UNSPECIFIED, port).into();
        let reserved = reserve_port(port).map_err(|error| not_reserved(every_address, &error))?;
        return Ok((reserved, Vec::new()));
    }
    let is_default = !config.listeners.0.contains(endpoint);
    let resolved = if is_default || host.eq_ignore_ascii_case("localhost") {
        vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]
    } else {
        let resolved = resolve_all(host, port)
            .map_err(|error| format!("listeners: the host {host} has no address: {error}"))?;
        // A link-local address is complete only with its scope.
        if let [only @ SocketAddr::V6(_)] = resolved[..] {
            return Ok((reserve_one(only)?, Vec::new()));
        }
        resolved.iter().map(SocketAddr::ip).collect()
    };
    let (first, further) = choose_addresses(&resolved);
    Ok((reserve_one(SocketAddr::new(first, port))?, further))
}

/// Returns the address that a listener needs, and those that it takes where it can. As in Java, the
/// first is IPv4 if its host has one. But clients may try any, and kcat gives up at a refusal.
fn choose_addresses(resolved: &[IpAddr]) -> (IpAddr, Vec<IpAddr>) {
    let first = *resolved.iter().find(|ip| ip.is_ipv4()).unwrap_or(&resolved[0]);
    if first == Ipv4Addr::UNSPECIFIED {
        // Not `::`, because a firewall in front of this listener may know only IPv4.
        return (first, vec![Ipv6Addr::LOCALHOST.into()]);
    }
    let is_wanted = |ip: &IpAddr| {
        let is_usable = matches!(ip, IpAddr::V6(ip) if !ip.is_unicast_link_local());
        is_usable && *ip != first && (ip.is_loopback() || !first.is_loopback())
    };
    (first, resolved.iter().copied().filter(is_wanted).collect())
}

/// Returns the address for clients: the advertised one, else the listener's own. If the listener
/// has no single address, the host is this machine's name.
fn advertised_address(
    endpoint: &Endpoint,
    advertised: Option<&Endpoint>,
) -> Result<(String, u16), String> {
    let Endpoint { host, port, .. } = advertised.unwrap_or(endpoint);
    let host = match host.as_str() {
        "" | "0.0.0.0" | "::" => hostname().map_err(|error| {
            format!("advertised.listeners is not set, and this host's name cannot be read: {error}")
        })?,
        host => host.to_owned(),
    };
    Ok((host, *port))
}

/// Returns a port for each core: those after the listener's, or, as the listener's own, any free
/// ones if that is 0.
fn core_ports(
    all: &[ListenerAddresses],
    index: usize,
    port: u16,
    shards: u16,
) -> Result<Vec<u16>, String> {
    if port == 0 {
        return Ok(vec![0; usize::from(shards)]);
    }
    let name = &all[index].name;
    let last = port.checked_add(shards).ok_or_else(|| {
        format!(
            "ringlane.core.endpoints: there are not enough ports above {port}, the port of the \
             listener {name}, to give each core its own"
        )
    })?;
    let ports = port + 1..=last;
    let taken = all.iter().find(|other| ports.contains(&other.shared.address().port()));
    match taken {
        Some(other) => Err(format!(
            "ringlane.core.endpoints: the per-core ports of the listener {name} are {} to {last}, \
             but the listener {} uses one of them: set listeners to ports that are further apart",
            port + 1,
            other.name
        )),
        None => Ok(ports.collect()),
    }
}

fn reserve_one(address: SocketAddr) -> Result<AddressReservation, String> {
    reserve_address(address).map_err(|error| not_reserved(address, &error))
}

fn not_reserved(address: SocketAddr, error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::AddrInUse => format!(
            "another process listens on {address}: stop it, or set listeners=PLAINTEXT://{}:PORT to a free port",
            address.ip()
        ),
        io::ErrorKind::PermissionDenied => format!(
            "no permission to listen on {address}: ports below 1024 need CAP_NET_BIND_SERVICE; set listeners to a higher port"
        ),
        io::ErrorKind::AddrNotAvailable => format!(
            "cannot listen on {address}, which is not an address of this host: set listeners to a \
             local address, and advertised.listeners to what clients connect to"
        ),
        _ => format!("cannot listen on {address}: {error}; check listeners"),
    }
}

#[test]
fn a_name_gets_both_families_but_never_leaves_loopback() {
    for (resolved, expected) in [
        ("127.0.0.1", "127.0.0.1"),
        ("::1 127.0.0.1", "127.0.0.1 ::1"),
        ("0.0.0.0", "0.0.0.0 ::1"),
        ("2001:db8::7 fe80::7 192.0.2.7 192.0.2.8", "192.0.2.7 2001:db8::7"),
        ("2001:db8::7 127.0.1.1", "127.0.1.1"),
    ] {
        let parse = |text: &str| -> Vec<IpAddr> {
            text.split(' ').map(|ip| ip.parse().expect("an address")).collect()
        };
        let (first, further) = choose_addresses(&parse(resolved));
        assert_eq!([vec![first], further].concat(), parse(expected), "{resolved}");
    }
}
