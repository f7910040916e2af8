//! Who causes the load, without I/O. Each shard counts the traffic of its connections in a
//! [`Recent`]. A scrape or `ringlane top` moves those counts into the broker's [`Totals`] and
//! [`Window`], so nothing runs while nobody looks. Every table is bounded: what it has no room for
//! is counted under the key `None`.

mod recent;
#[cfg(test)]
mod tests;
mod totals;
mod window;

use std::net::IpAddr;
use std::ops::AddAssign;
use std::sync::Arc;

use ringlane_acl::Principal;
use ringlane_batch::PartitionIndex;
use ringlane_client::load::OTHER;
use ringlane_sorted::SortedMap;

use crate::partition::PartitionKey;

pub(crate) use recent::{ClientSlot, Counted, PartitionSlot, Recent};
pub(crate) use totals::Totals;
pub(crate) use window::{ClosedWindow, ShardCounters, Watch};

/// Stands for the partitions of a topic that are not counted one by one.
pub(crate) const ANY_PARTITION: PartitionIndex = PartitionIndex(-1);

/// A longer client id is truncated.
const CLIENT_ID_BYTES_MAX: usize = 200;

/// A table of clients that is full still has room for so many users.
const USERS_MAX: usize = 10_000;

/// What [`ringlane_client::load::Rates`] describes, as counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) requests: u64,
    pub(crate) errors: u64,
    pub(crate) produced_bytes: u64,
    pub(crate) produced_records: u64,
    pub(crate) produced_batches: u64,
    pub(crate) fetched_bytes: u64,
    pub(crate) cold_bytes: u64,
    pub(crate) throttled_ms: u64,
}

impl AddAssign for Traffic {
    fn add_assign(&mut self, other: Self) {
        self.requests += other.requests;
        self.errors += other.errors;
        self.produced_bytes += other.produced_bytes;
        self.produced_records += other.produced_records;
        self.produced_batches += other.produced_batches;
        self.fetched_bytes += other.fetched_bytes;
        self.cold_bytes += other.cold_bytes;
        self.throttled_ms += other.throttled_ms;
    }
}

/// The connections with one principal and client id, as quotas group them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct ClientKey {
    pub(crate) principal: Principal,
    pub(crate) client_id: Arc<str>,
}

impl ClientKey {
    pub(crate) fn new(principal: &Principal, client_id: &str) -> Self {
        let mut end = client_id.len().min(CLIENT_ID_BYTES_MAX);
        while !client_id.is_char_boundary(end) {
            end -= 1;
        }
        Self { principal: principal.clone(), client_id: client_id[..end].into() }
    }
}

/// The traffic of a client, and the address of one of its connections.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClientTraffic {
    pub(crate) traffic: Traffic,
    pub(crate) host: Option<IpAddr>,
}

/// Returns the entry of `key`, or that of `None` if `table` has `keys_max` other keys.
fn entry<K: Ord, V: Default>(
    table: &mut SortedMap<Option<K>, V>,
    key: Option<K>,
    keys_max: usize,
) -> &mut V {
    let has_room = table.len() < keys_max || table.contains_key(&key);
    table.entry(key.filter(|_| has_room)).or_default()
}

/// Returns the key under which `table` counts a client. Clients choose their ids, so beyond
/// `keys_max` the id is dropped first: one team must not make the bytes of others anonymous.
fn client_key<V>(
    table: &SortedMap<Option<ClientKey>, V>,
    key: Option<ClientKey>,
    keys_max: usize,
) -> Option<ClientKey> {
    if table.len() < keys_max || table.contains_key(&key) {
        return key;
    }
    let user = key.map(|key| ClientKey { client_id: OTHER.into(), ..key });
    let has_room = table.len() < keys_max + USERS_MAX || table.contains_key(&user);
    user.filter(|_| has_room)
}

/// Like [`entry`]. Beyond `keys_max` it has room for a quarter as many whole topics.
fn partition_entry<V: Default>(
    table: &mut SortedMap<Option<PartitionKey>, V>,
    key: Option<PartitionKey>,
    keys_max: usize,
) -> &mut V {
    if table.len() < keys_max || table.contains_key(&key) {
        return table.entry(key).or_default();
    }
    entry(table, key.map(|(topic, _)| (topic, ANY_PARTITION)), keys_max + keys_max / 4)
}
