//! Names of the first release that were replaced since.
#![allow(deprecated, reason = "keeps released names")]

use ringlane_reactor::AddressReservation;

use super::ListenerAddresses;

/// The addresses of a broker with one plaintext listener.
#[deprecated = "use `ListenerAddresses`, or pass `addresses.into()` to `Broker::new`"]
pub struct Addresses {
    /// The address of all shards together.
    pub shared: AddressReservation,
    /// With `ringlane.core.endpoints`, one more for each shard, in order.
    pub cores: Vec<AddressReservation>,
    /// The advertised host.
    pub advertised_host: String,
    /// The advertised port of the shared address.
    pub advertised_port: u16,
}

impl From<Addresses> for Vec<ListenerAddresses> {
    fn from(addresses: Addresses) -> Self {
        let Addresses { shared, cores, advertised_host, advertised_port } = addresses;
        let name = "PLAINTEXT".to_owned();
        vec![ListenerAddresses { name, shared, cores, advertised_host, advertised_port }]
    }
}
