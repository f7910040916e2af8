//! `connection_creation_rate` (KIP-612): how often an IP address may connect. Each limit is a
//! metadata record, whose value is a big-endian f64 and then the address as it was given.

use std::net::IpAddr;
use std::time::Duration;

use ringlane_controller::{ClusterImage, RecordChange, RecordKind, RecordValue};
use ringlane_reactor::Instant;

use super::{Account, Allowance, Rates, Windows};

/// Kafka's name of the quota.
pub(crate) const NAME: &str = "connection_creation_rate";

const KIND: RecordKind = RecordKind::CONNECTION_QUOTAS;

/// Returns the record key of an address, or with `None` of the default.
pub(crate) fn key(name: Option<&str>) -> Result<Vec<u8>, String> {
    let Some(name) = name else { return Ok(Vec::new()) };
    let error = |_| format!("{name:.255} is not a valid IP address, such as 10.1.2.3.");
    name.parse().map(|address| canonical(address).into_bytes()).map_err(error)
}

fn canonical(address: IpAddr) -> String {
    address.to_canonical().to_string()
}

/// Returns the change that sets a limit, or with `None` removes it.
pub(crate) fn change(name: Option<&str>, limit: Option<f64>) -> Result<RecordChange, String> {
    let key = key(name)?;
    let Some(limit) = limit else { return Ok(RecordChange::delete(KIND, key)) };
    if !(1.0..=f64::from(i32::MAX)).contains(&limit) || limit.fract() > 1e-6 {
        return Err(format!("{NAME} must be a whole number from 1 to {}.", i32::MAX));
    }
    let bytes = [&limit.to_be_bytes(), name.unwrap_or_default().as_bytes()].concat();
    Ok(RecordChange::put(KIND, key, RecordValue { version: 0, bytes }))
}

fn decode(value: &RecordValue) -> Option<(Option<&str>, f64)> {
    let (limit, name) = value.bytes.split_first_chunk()?;
    let name = str::from_utf8(name).ok().filter(|name| !name.is_empty());
    Some((name, f64::from_be_bytes(*limit)))
}

/// Returns each address, or `None` for the default, with its limit.
pub(crate) fn all(image: &ClusterImage) -> impl Iterator<Item = (Option<&str>, f64)> {
    image.records(KIND).filter_map(|(_, value)| decode(value))
}

/// Returns how many connections a second `address` may open, if that is limited.
pub(crate) fn limit(image: &ClusterImage, address: IpAddr) -> Option<f64> {
    image.records(KIND).next()?;
    let own = image.record(KIND, canonical(address).as_bytes());
    decode(own.or_else(|| image.record(KIND, &[]))?).map(|(_, limit)| limit)
}

/// How often each address has connected.
pub(crate) struct ConnectionRates(Rates);

impl ConnectionRates {
    pub(crate) fn new(windows: Windows) -> Self {
        // As with request time, a delay lasts at most one window.
        Self(Rates::of_request_time(windows))
    }

    /// Counts a connection. One over the limit does not count, and gets the delay before its close.
    pub(crate) fn admit(&mut self, from: IpAddr, limit: f64, now: Instant) -> Result<(), Duration> {
        let account = Account { user: None, client_id: Some(canonical(from)) };
        let allowance = Allowance { limit, account };
        let delay = self.0.record(&allowance, 1.0, now);
        if delay.is_zero() {
            return Ok(());
        }
        self.0.take_back(&allowance, 1.0, now);
        Err(delay)
    }
}
