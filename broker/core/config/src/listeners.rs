//! The listeners to open, for clients and for controllers, each with what it speaks and the address
//! that others are told.

use std::net::IpAddr;

use ringlane_controller::Quorum;
use ringlane_transport::SecurityProtocol;

use super::broker::BrokerConfig;
use super::error::ConfigError;
use super::value::{Endpoint, PLAINTEXT};

/// The port of the listener that a broker has without `listeners`.
pub(super) const DEFAULT_PORT: u16 = 9092;

/// A listener, and the address that its clients are told.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Served {
    /// Where it listens.
    pub endpoint: Endpoint,
    /// What `advertised.listeners` says of it; a port of 0 is the one that it listens on.
    pub advertised: Option<Endpoint>,
    /// Whether it is one of `controller.listener.names`: clients do not get its address.
    pub is_controllers: bool,
}

impl BrokerConfig {
    /// Returns the listeners to open, at least one: first those for clients, where this process is
    /// a broker, then those for controllers, where it is one.
    pub fn served_listeners(&self) -> Vec<Served> {
        let serve = |endpoint: &Endpoint| {
            let mut advertised = self.advertised_listeners.0.iter();
            let advertised = advertised.find(|advertised| advertised.name == endpoint.name);
            let is_controllers = self.is_controller_listener(&endpoint.name);
            Served { endpoint: endpoint.clone(), advertised: advertised.cloned(), is_controllers }
        };
        let (controllers, clients): (Vec<Served>, Vec<Served>) =
            self.listeners.0.iter().map(serve).partition(|served| served.is_controllers);
        let mut served = Vec::new();
        if self.is_broker() {
            served.extend(clients);
            if served.is_empty() {
                let host = "127.0.0.1".into();
                served.push(serve(&Endpoint { name: PLAINTEXT.into(), host, port: DEFAULT_PORT }));
            }
        }
        if self.is_controller() {
            served.extend(controllers);
        }
        served
    }

    /// Returns the name of the listener by which brokers reach this one; of a process that is only
    /// a controller, that of its first listener.
    pub fn inter_broker_listener(&self) -> String {
        match self.inter_broker_listener_name.trim() {
            name if !name.is_empty() && self.is_broker() => name.to_ascii_uppercase(),
            _ => {
                let protocol = self.inter_broker_protocol();
                let rank = |Served { endpoint, is_controllers, .. }: &Served| {
                    let is_namesake = protocol.is_secured() && endpoint.name == protocol.name();
                    let is_other = self.security_protocol(&endpoint.name) != protocol;
                    (*is_controllers, self.is_broker().then_some((is_other, !is_namesake)))
                };
                let best = self.served_listeners().into_iter().min_by_key(rank);
                best.expect("a node has a listener").endpoint.name
            }
        }
    }

    fn inter_broker_protocol(&self) -> SecurityProtocol {
        self.security_inter_broker_protocol.parse().unwrap_or_default()
    }

    /// Returns the protocol of `listener` by `listener.security.protocol.map`.
    pub fn security_protocol(&self, listener: &str) -> SecurityProtocol {
        self.mapped_protocol(listener).and_then(|name| name.parse().ok()).unwrap_or_default()
    }

    /// As in Kafka, the last entry of a name counts.
    fn mapped_protocol(&self, listener: &str) -> Option<&str> {
        let pairs = self.listener_security_protocol_map.split(',');
        let mut pairs = pairs.filter_map(|pair| pair.split_once(':'));
        Some(pairs.rfind(|(name, _)| name.trim().eq_ignore_ascii_case(listener))?.1.trim())
    }

    pub(super) fn controller_listeners(&self) -> impl Iterator<Item = &str> {
        self.controller_listener_names.split(',').map(str::trim).filter(|name| !name.is_empty())
    }

    /// Whether the listener `name` is one of `controller.listener.names`.
    pub fn is_controller_listener(&self, name: &str) -> bool {
        self.controller_listeners().any(|controller| controller.eq_ignore_ascii_case(name))
    }

    /// Returns the listeners that nodes dial: those of controllers, then the inter-broker one.
    pub fn node_listeners(&self) -> Vec<String> {
        let controllers = self.controller_listeners().map(str::to_ascii_uppercase);
        controllers.chain(self.is_broker().then(|| self.inter_broker_listener())).collect()
    }

    /// Whether `listener` is one of the controllers', or an inter-broker listener that leaves
    /// clients another one.
    pub fn is_reserved_for_nodes(&self, listener: &str) -> bool {
        let served = self.served_listeners();
        let mut others = served.iter().filter(|it| it.endpoint.name != listener);
        served.iter().any(|it| it.is_controllers && it.endpoint.name == listener)
            || (self.inter_broker_listener() == listener && others.any(|it| !it.is_controllers))
    }

    /// Whether Raft may dial `listener`. Once all controller listeners are secured, only those.
    pub fn carries_raft(&self, listener: &str) -> bool {
        self.is_controller_listener(listener)
            || self.controller_listeners().next().is_none()
            || self.controller_listeners().any(|name| !self.security_protocol(name).is_secured())
    }

    /// Whether this node gets the Raft log only over connections that it opens itself.
    fn needs_callbacks(&self) -> bool {
        let is_secured = |name: &String| self.security_protocol(name).is_secured();
        !self.is_controller() && self.node_listeners().iter().any(is_secured)
    }

    /// Whether other nodes must reach `listener` before this node can serve: it is the way to this
    /// node's vote. All other listeners stay closed until then, as in Kafka.
    pub fn opens_before_serving(&self, listener: &str) -> bool {
        let served = self.served_listeners();
        let Some(own) = served.iter().find(|it| it.endpoint.name == listener) else { return false };
        let is_at = |it: &Served, port| {
            it.advertised.iter().chain([&it.endpoint]).any(|it| it.port == port)
        };
        // A published port of a container may equal that of the controller listener.
        let has_port = |at: &ringlane_controller::Endpoint| {
            is_at(own, at.port) && !served.iter().any(|it| it.is_controllers && is_at(it, at.port))
        };
        let is_listed = match self.quorum() {
            Quorum::Voters(all) => all.iter().any(|(id, at)| id.0 == self.node_id && has_port(at)),
            Quorum::Servers(all) => all.iter().any(has_port),
            Quorum::Alone => false,
        };
        let is_only_way =
            !served.iter().any(|it| it.is_controllers) && self.inter_broker_listener() == listener;
        self.is_controller() && (own.is_controllers || is_listed || is_only_way)
    }

    /// Whether this node accepts Raft on `listener`. The log holds credentials, so a secured node
    /// does so only where it has to, and a firewall on that port suffices.
    pub fn accepts_raft(&self, listener: &str) -> bool {
        if !self.has_secured_listener() || self.controller_listeners().next().is_none() {
            return true;
        }
        if self.served_listeners().iter().any(|served| served.is_controllers) {
            return self.is_controller_listener(listener);
        }
        !self.needs_callbacks() && self.inter_broker_listener() == listener
    }

    /// Whether another node's `listener` may be dialed without TLS or SASL. A node whose own
    /// traffic is secured does not guess so for a name that it does not serve.
    pub fn may_dial_in_plaintext(&self, listener: &str) -> bool {
        let is_open = |name: &str| !self.security_protocol(name).is_secured();
        let is_served = self.listeners.0.iter().any(|own| own.name == listener);
        is_open(listener) && (is_served || self.node_listeners().iter().any(|name| is_open(name)))
    }
}

/// Checks the listeners and returns warnings. `fault` builds an error from a setting's name and
/// problem.
pub(super) fn check(
    config: &BrokerConfig,
    fault: &impl Fn(&str, &str) -> ConfigError,
) -> Result<Vec<String>, ConfigError> {
    let served = config.served_listeners();
    let Some(first) = served.first() else {
        return Err(fault(
            "process.roles",
            "a controller needs a listener: set controller.listener.names to one of the names in \
             listeners",
        ));
    };
    let mut warnings = Vec::new();
    let is_given = config.listeners.0.contains(&first.endpoint);
    if !is_given && !config.listeners.0.is_empty() {
        let Endpoint { host, port, .. } = &first.endpoint;
        warnings.push(format!(
            "listeners has only the controller listener and no client listener, so the broker \
             listens on {host}:{port}"
        ));
    }
    check_protocols(config, &served, fault)?;
    check_apart(&served).map_err(|problem| fault("listeners", &problem))?;
    check_advertised(config, &served).map_err(|problem| fault("advertised.listeners", &problem))?;
    check_between_brokers(config, &served)
        .map_err(|problem| fault("inter.broker.listener.name", &problem))?;
    warnings.extend(served.iter().filter_map(|served| unserved_warning(config, served)));
    Ok(warnings)
}

/// Whether `host` is a loopback address, as far as that is known without a lookup.
pub(super) fn is_loopback(host: &str) -> bool {
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost") || ip.is_ok_and(|ip| ip.to_canonical().is_loopback())
}

/// Warns if clients are sent where a listener on loopback is not. A proxy may make that right.
fn unserved_warning(config: &BrokerConfig, served: &Served) -> Option<String> {
    let Endpoint { name, host, port } = &served.endpoint;
    let advertised = served.advertised.as_ref().filter(|_| is_loopback(host))?;
    let is_default = !config.listeners.0.contains(&served.endpoint);
    let wanted_port = if advertised.port == 0 { *port } else { advertised.port };
    let wanted_host = match is_loopback(&advertised.host) {
        true if !is_default || wanted_port == *port => return None,
        true => "localhost",
        false => "",
    };
    Some(format!(
        "advertised.listeners sends the clients of {name} to port {wanted_port} of {:?}, but it \
         listens only on port {port} of {host}. Unless a proxy forwards their connections, put \
         {name}://{wanted_host}:{wanted_port} into listeners",
        advertised.host
    ))
}

/// Brokers reach each other where clients do: controllers may be elsewhere.
fn check_between_brokers(config: &BrokerConfig, served: &[Served]) -> Result<(), String> {
    let name = config.inter_broker_listener();
    let found = served.iter().find(|served| served.endpoint.name == name);
    if found.is_some_and(|found| !found.is_controllers || !config.is_broker()) {
        return Ok(());
    }
    let clients = served.iter().filter(|served| !served.is_controllers);
    let clients: Vec<&str> = clients.map(|served| served.endpoint.name.as_str()).collect();
    let clients = clients.join(" or ");
    Err(match found {
        Some(_) => format!("this listener is for controllers: use {clients} instead"),
        None => format!(
            "there is no such listener: use {clients} instead, or add this name to listeners"
        ),
    })
}

/// No listener becomes plaintext by an omission or a typo.
fn check_protocols(
    config: &BrokerConfig,
    served: &[Served],
    fault: &impl Fn(&str, &str) -> ConfigError,
) -> Result<(), ConfigError> {
    let map = "listener.security.protocol.map";
    let names = served.iter().map(|served| served.endpoint.name.as_str());
    let names: Vec<&str> = names.chain(config.controller_listeners()).collect();
    let is_secured = names.iter().any(|name| config.security_protocol(name).is_secured());
    for name in names {
        match config.mapped_protocol(name).map(str::parse::<SecurityProtocol>) {
            Some(Ok(_)) => {}
            Some(Err(allowed)) => return Err(fault(map, &format!("{name} {allowed}"))),
            None if name == PLAINTEXT || (config.is_controller_listener(name) && !is_secured) => {}
            None => {
                let remedy = format!("add {name}:PLAINTEXT, {name}:SSL or {name}:SASL_SSL to it");
                return Err(fault("listeners", &format!("{map} lacks {name}: {remedy}")));
            }
        }
    }
    let wanted = config.inter_broker_protocol();
    let found = config.security_protocol(&config.inter_broker_listener());
    if config.is_broker() && wanted.is_secured() && found != wanted {
        let problem =
            format!("the inter-broker listener uses {found}: add a listener that uses {wanted}");
        return Err(fault("security.inter.broker.protocol", &problem));
    }
    Ok(())
}

/// As Kafka: each has a name and a port of its own; IPv4 and IPv6 may share a port.
fn check_apart(served: &[Served]) -> Result<(), String> {
    let listeners: Vec<&Endpoint> = served.iter().map(|served| &served.endpoint).collect();
    let is_v6 = |endpoint: &Endpoint| endpoint.host.contains(':');
    let takes_both = |endpoint: &Endpoint| matches!(endpoint.host.as_str(), "" | "::");
    for (index, endpoint) in listeners.iter().enumerate() {
        let Endpoint { name, port, .. } = endpoint;
        let before = &listeners[..index];
        if before.iter().any(|other| other.name == *name) {
            return Err(format!("has two listeners called {name}: listener names must be unique"));
        }
        let shares = |other: &&&Endpoint| {
            let are_apart =
                is_v6(other) != is_v6(endpoint) && !takes_both(other) && !takes_both(endpoint);
            *port != 0 && other.port == *port && !are_apart
        };
        if let Some(other) = before.iter().find(shares) {
            let other = &other.name;
            return Err(format!(
                "{other} and {name} have the same port {port}: change one of the ports"
            ));
        }
    }
    Ok(())
}

fn check_advertised(config: &BrokerConfig, served: &[Served]) -> Result<(), String> {
    let names: Vec<&str> = served.iter().map(|served| served.endpoint.name.as_str()).collect();
    for Endpoint { name, .. } in &config.advertised_listeners.0 {
        let is_listed = config.listeners.0.iter().any(|listener| listener.name == *name);
        if !names.contains(&name.as_str()) && !is_listed && !config.is_controller_listener(name) {
            return Err(format!(
                "there is no listener {name}: listeners has {}; use the same names in both",
                names.join(", ")
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::{Loaded, load};

    fn read(file: &str) -> Result<Loaded, String> {
        load(Some(("f", file.as_bytes())), &[]).map_err(|error| error.to_string())
    }

    fn error(file: &str) -> String {
        read(file).expect_err("refused")
    }

    /// The name of each listener that is opened, and whether it is for controllers.
    fn served(file: &str) -> Vec<(String, bool)> {
        let served = read(file).expect("good settings").config.served_listeners();
        served.into_iter().map(|served| (served.endpoint.name, served.is_controllers)).collect()
    }

    const LISTENERS: &str = "listeners=CONTROLLER://:9093,PLAINTEXT://:9092\n\
        controller.listener.names=CONTROLLER\n\
        advertised.listeners=PLAINTEXT://a:1,CONTROLLER://a:2\n\
        listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n";

    #[test]
    fn each_role_opens_its_own_listeners_and_clients_come_first() {
        let (clients, controllers) = (("PLAINTEXT".into(), false), ("CONTROLLER".into(), true));
        let with = |roles: &str| served(&format!("{LISTENERS}{roles}"));
        assert_eq!(with(""), [clients.clone(), controllers.clone()]);
        assert_eq!(with("process.roles=controller"), [controllers]);
        let servers = "controller.quorum.bootstrap.servers=b:9093\n";
        assert_eq!(with(&format!("{servers}process.roles=broker")), [clients]);
    }

    #[test]
    fn brokers_reach_each_other_by_the_named_listener_or_the_first() {
        let listener = |file: &str| {
            let loaded = read(&format!("{LISTENERS}{file}"));
            loaded.map(|loaded| loaded.config.inter_broker_listener())
        };
        assert_eq!(listener("").as_deref(), Ok("PLAINTEXT"));
        assert_eq!(listener("inter.broker.listener.name=plaintext").as_deref(), Ok("PLAINTEXT"));
        assert_eq!(listener("process.roles=controller").as_deref(), Ok("CONTROLLER"));
        let said = listener("inter.broker.listener.name=CONTROLLER").expect_err("no broker there");
        assert!(said.contains("is for controllers: use PLAINTEXT instead"), "{said}");
        let said = listener("inter.broker.listener.name=INTERNAL").expect_err("none");
        assert!(said.contains("no such listener: use PLAINTEXT instead"), "{said}");
    }

    #[test]
    fn a_secured_node_accepts_raft_only_where_it_has_to() {
        let accepted = |more: &str| {
            let file = format!(
                "listeners=A://:1,B://:2,C://:3\ncontroller.listener.names=C\n\
                 controller.quorum.bootstrap.servers=b:3\ninter.broker.listener.name=B\n\
                 listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT,C:PLAINTEXT{more}"
            );
            let config = read(&file).expect("good settings").config;
            ["A", "B", "C"].into_iter().filter(|name| config.accepts_raft(name)).collect::<String>()
        };
        assert_eq!(accepted(""), "ABC");
        assert_eq!(accepted(",A:SSL"), "C", "the last entry of a name counts");
        assert_eq!(accepted(",A:SSL\nprocess.roles=broker"), "B");
        assert_eq!(accepted(",B:SSL\nprocess.roles=broker"), "");
    }

    #[test]
    fn only_the_way_to_a_vote_opens_before_the_node_serves() {
        let early = |more: &str| {
            let file = format!(
                "node.id=1\nlisteners=A://:1,B://:2,C://:3\ninter.broker.listener.name=B\n\
                 listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT,C:PLAINTEXT\n\
                 controller.listener.names=C\n{more}"
            );
            let config = read(&file).expect("good settings").config;
            let all = ["A", "B", "C"].into_iter();
            all.filter(|name| config.opens_before_serving(name)).collect::<String>()
        };
        assert_eq!(early("controller.quorum.voters=1@a:3,2@b:1"), "C");
        assert_eq!(early("controller.quorum.voters=2@b:3\nprocess.roles=broker"), "");
        assert_eq!(early("controller.quorum.voters=1@a:2,2@b:2"), "BC", "as the others know it");
        assert_eq!(early("controller.quorum.bootstrap.servers=a:2,b:2"), "BC");
        assert_eq!(
            early("controller.quorum.voters=1@a:3,2@b:3\nadvertised.listeners=A://h:3"),
            "C"
        );
        assert_eq!(early("controller.listener.names="), "B");
    }

    #[test]
    fn the_inter_broker_protocol_selects_a_listener() {
        let listener = |more: &str| {
            let file = format!("listeners=SASL_SSL://:1,PLAINTEXT://:2,SSL://:3\n{more}");
            read(&file).expect("good settings").config.inter_broker_listener()
        };
        assert_eq!(listener(""), "PLAINTEXT");
        assert_eq!(listener("security.inter.broker.protocol=ssl"), "SSL");
    }

    #[test]
    fn controllers_need_a_listener_and_beside_tls_a_protocol() {
        let names = "controller.listener.names=CONTROLLER\n";
        let said = error(&format!("{names}listeners=SSL://:9092,CONTROLLER://:9093"));
        assert!(said.contains("lacks CONTROLLER"), "{said}");
        let said = error(&format!("{names}process.roles=controller"));
        assert!(said.contains("a controller needs a listener"), "{said}");
    }

    #[test]
    fn listeners_of_any_name_are_served_where_they_speak_plaintext() {
        let file = "listeners=clients://:9092, INTERNAL://10.0.0.1:9093\n\
                    listener.security.protocol.map=CLIENTS:PLAINTEXT,internal:plaintext\n\
                    advertised.listeners=CLIENTS://kafka.example.com:19092\n";
        let served = read(file).expect("good").config.served_listeners();
        let told: Vec<_> = served
            .iter()
            .map(|served| {
                (served.endpoint.name.as_str(), served.advertised.as_ref().map(|at| at.port))
            })
            .collect();
        assert_eq!(told, [("CLIENTS", Some(19092)), ("INTERNAL", None)]);
    }

    #[test]
    fn what_is_wrong_with_a_listener_is_said_at_its_line() {
        let said =
            error("listeners=PLAINTEXT://:9092\nadvertised.listeners=INTERNAL://kafka:9092\n");
        assert!(said.starts_with("f:2: advertised.listeners=INTERNAL://kafka:9092: "), "{said}");
        assert!(said.contains("no listener INTERNAL") && said.contains("has PLAINTEXT"), "{said}");
        let said = error("\nlisteners=CLIENTS://:9092");
        assert!(
            said.starts_with("f:2: listeners=") && said.contains("add CLIENTS:PLAINTEXT"),
            "{said}"
        );
        let said = error("listeners=A://:9093\nlistener.security.protocol.map=A:TLS");
        assert!(said.starts_with("f:2: ") && said.contains("A must be PLAINTEXT, SSL"), "{said}");
        let map = "listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT\n";
        let said = error(&format!("{map}listeners=A://:1,A://:2"));
        assert!(said.contains("two listeners called A"), "{said}");
        let said = error(&format!("{map}listeners=A://:1,B://127.0.0.1:1"));
        assert!(said.contains("the same port 1"), "{said}");
        read(&format!("{map}listeners=A://[::1]:1,B://127.0.0.1:1")).expect("as Kafka");
    }
}
