//! An IP address or a CIDR network, as the host of an ACL or an entry of a setting.

use std::net::IpAddr;

use ipnet::IpNet;

/// A set of IP addresses with a common prefix. A single address is a network, too.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Network(IpNet);

impl Network {
    /// Parses an IP address or a network in CIDR notation. Returns `None` for a host name.
    pub fn parse(text: &str) -> Option<Self> {
        let address = text.parse::<IpAddr>().map(|address| address.to_canonical().into());
        address.ok().or_else(|| text.parse().ok()).map(Self)
    }

    /// Returns whether `address` is in it.
    pub fn contains(&self, address: IpAddr) -> bool {
        // A dual-stack listener reports IPv4 clients as `::ffff:a.b.c.d`.
        self.0.contains(&address.to_canonical())
    }

    /// Returns whether it has every IPv4 address, or every IPv6 address.
    pub fn is_everything(&self) -> bool {
        self.0.prefix_len() == 0
    }
}
