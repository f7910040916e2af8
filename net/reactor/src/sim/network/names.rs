//! The simulated name server, which all hosts share.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

/// What a lookup of a name finds, and how long it takes.
#[derive(Clone, Copy, Default)]
pub(in crate::sim) struct Name {
    pub(in crate::sim) ip: Option<IpAddr>,
    pub(in crate::sim) delay: Duration,
}

/// At first only `localhost` has an address.
pub(in crate::sim) struct Names(BTreeMap<String, Name>);

impl Names {
    pub(super) fn new() -> Self {
        let loopback = Name { ip: Some(Ipv4Addr::LOCALHOST.into()), delay: Duration::ZERO };
        Self(BTreeMap::from([("localhost".to_owned(), loopback)]))
    }

    pub(in crate::sim) fn get(&self, name: &str) -> Name {
        self.0.get(name).copied().unwrap_or_default()
    }

    pub(in crate::sim) fn entry(&mut self, name: &str) -> &mut Name {
        self.0.entry(name.to_owned()).or_default()
    }
}
