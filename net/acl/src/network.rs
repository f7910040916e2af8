//! An IP address or a CIDR network, as the host of an ACL or an entry of a setting.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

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

    /// Returns whether `networks` together have more than half of all IPv4 addresses, or of IPv6's
    /// global unicast addresses (`2000::/3`).
    pub fn cover_most_addresses(networks: &[Self]) -> bool {
        let disjoint = IpNet::aggregate(&networks.iter().map(|network| network.0).collect());
        let global = IpNet::new_assert(Ipv6Addr::new(0x2000, 0, 0, 0, 0, 0, 0, 0).into(), 3);
        [IpNet::new_assert(Ipv4Addr::UNSPECIFIED.into(), 0), global].iter().any(|all| {
            let inside = disjoint.iter().filter(|network| all.contains(*network));
            let shares =
                inside.map(|part| 0.5_f64.powi((part.prefix_len() - all.prefix_len()).into()));
            disjoint.iter().any(|network| network.contains(all)) || shares.sum::<f64>() > 0.5
        })
    }
}

#[test]
fn networks_are_measured_together() {
    for (list, is_most) in [
        ("0.0.0.0/0", true),
        ("0.0.0.0/1,128.0.0.0/1", true),
        ("192.0.0.0/3,0.0.0.0/1,128.0.0.0/2", true),
        ("::/1,8000::/1", true),
        ("2000::/4,3000::/4", true),
        ("0.0.0.0/2,0.0.0.0/2,1.0.0.0/2", false),
        ("10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,fc00::/7,2001:db8::/32", false),
    ] {
        let networks: Vec<_> =
            list.split(',').map(|entry| Network::parse(entry).unwrap()).collect();
        assert_eq!(Network::cover_most_addresses(&networks), is_most, "{list}");
    }
}
