//! Host names, changing addresses, latency and silent connections between brokers.

use std::net::IpAddr;
use std::time::Duration;

use super::{Brokers, CONTROLLER_PORT};
use crate::client::bootstrap_name;

/// The host name of a broker.
pub fn name(node: i32) -> String {
    format!("broker-{node}")
}

/// From their next startup on, controllers and brokers reach each other by name. Clients are still
/// told IP addresses.
pub fn use_names(brokers: &mut Brokers) {
    let voter = |node| format!("{node}@{}:{CONTROLLER_PORT}", name(node));
    let voters: Vec<String> = brokers.controllers().map(voter).collect();
    brokers.set(&format!("controller.quorum.voters={}", voters.join(",")));
    brokers.set("inter.broker.listener.name=INTERNAL");
    let protocols = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT";
    brokers.set(&format!("listener.security.protocol.map={protocols}"));
    for node in brokers.nodes() {
        brokers.member_mut(node).name = Some(name(node));
        publish(brokers, node);
    }
}

fn publish(brokers: &mut Brokers, node: i32) {
    let ip = Some(brokers.member(node).address.ip());
    brokers.simulation.set_name(&name(node), ip);
    brokers.simulation.set_name(&bootstrap_name(node as usize - 1), ip);
}

/// Moves a stopped broker to an IP address that nobody has had. Its name follows.
pub fn change_address(brokers: &mut Brokers, node: i32) {
    let member = brokers.member_mut(node);
    let IpAddr::V4(old) = member.address.ip() else { unreachable!("hosts have IPv4 addresses") };
    let [a, b, c, d] = old.octets();
    let (host, ip) = (member.host, IpAddr::from([a, b + 1, c, d]));
    member.address.set_ip(ip);
    brokers.simulation.set_ip(host, ip);
    publish(brokers, node);
}

/// Sets the round trip between a broker and each other one.
pub fn set_round_trip(brokers: &mut Brokers, node: i32, round_trip: Duration) {
    for other in brokers.nodes().filter(|other| *other != node) {
        let (a, b) = (brokers.member(node).host, brokers.member(other).host);
        brokers.simulation.set_round_trip(a, b, round_trip);
    }
}

/// Makes the open connections between two brokers drop everything. Returns how many there are.
pub fn silence(brokers: &mut Brokers, node: i32, other: i32) -> usize {
    let (a, b) = (brokers.member(node).host, brokers.member(other).host);
    brokers.simulation.silence(a, b)
}

/// Gives the link from one broker to another a bandwidth and a queue, until it is healed.
pub fn narrow(
    brokers: &mut Brokers,
    (from, to): (i32, i32),
    bytes_per_second: u64,
    queue: Duration,
) {
    let (from, to) = (brokers.member(from).host, brokers.member(to).host);
    brokers.simulation.narrow_link(from, to, bytes_per_second, queue);
}

/// Lets a flow that slows down only on a loss compete for a narrow link, until that is healed.
pub fn add_competing_flow(brokers: &mut Brokers, (from, to): (i32, i32)) {
    let (from, to) = (brokers.member(from).host, brokers.member(to).host);
    brokers.simulation.add_competing_flow(from, to);
}

/// Makes the links between a broker and each other one drop full packets, until they are healed.
pub fn drop_large_packets(brokers: &mut Brokers, node: i32) {
    for other in brokers.nodes().filter(|other| *other != node) {
        let (a, b) = (brokers.member(node).host, brokers.member(other).host);
        brokers.simulation.drop_large_packets(a, b);
        brokers.simulation.drop_large_packets(b, a);
    }
}
