//! What one shard's connections have done since the last collection.

use std::net::IpAddr;

use ringlane_sorted::SortedMap;

use super::{ClientKey, ClientTraffic, PartitionKey, Traffic, client_key, partition_entry};

pub(super) const PARTITIONS_MAX: usize = 4096;
pub(super) const CLIENTS_MAX: usize = 2048;

/// Where a client is counted until the next collection. A connection keeps it, so that its
/// requests need no lookup.
#[derive(Clone, Copy)]
pub(crate) struct ClientSlot {
    collection: u64,
    index: usize,
}

/// The same for a partition, which a fetch plan keeps.
#[derive(Clone, Copy)]
pub(crate) struct PartitionSlot {
    collection: u64,
    index: usize,
}

#[derive(Default)]
pub(crate) struct Recent {
    collection: u64,
    partitions: Vec<Traffic>,
    partition_slots: SortedMap<Option<PartitionKey>, Option<usize>>,
    clients: Vec<(Option<ClientKey>, ClientTraffic)>,
    slots: SortedMap<Option<ClientKey>, Option<usize>>,
}

/// What a collection takes from a shard.
#[derive(Default)]
pub(crate) struct Counted {
    pub(super) partitions: SortedMap<Option<PartitionKey>, Traffic>,
    pub(super) clients: Vec<(Option<ClientKey>, ClientTraffic)>,
}

impl Recent {
    pub(crate) fn partition(&mut self, key: PartitionKey) -> &mut Traffic {
        self.partition_at(&mut None, key)
    }

    /// Like [`Self::partition`]. `slot` belongs to `key`, and is valid afterwards.
    pub(crate) fn partition_at(
        &mut self,
        slot: &mut Option<PartitionSlot>,
        key: PartitionKey,
    ) -> &mut Traffic {
        let index = match *slot {
            Some(slot) if slot.collection == self.collection => slot.index,
            _ => *partition_entry(&mut self.partition_slots, Some(key), PARTITIONS_MAX)
                .get_or_insert_with(|| {
                    self.partitions.push(Traffic::default());
                    self.partitions.len() - 1
                }),
        };
        *slot = Some(PartitionSlot { collection: self.collection, index });
        &mut self.partitions[index]
    }

    /// Returns a client's counts. `identify` is called unless `slot` is valid, which it is then.
    pub(crate) fn client(
        &mut self,
        slot: &mut Option<ClientSlot>,
        identify: impl FnOnce() -> (ClientKey, IpAddr),
    ) -> &mut Traffic {
        let index = match *slot {
            Some(slot) if slot.collection == self.collection => slot.index,
            _ => self.find(identify()),
        };
        *slot = Some(ClientSlot { collection: self.collection, index });
        &mut self.clients[index].1.traffic
    }

    #[cold]
    fn find(&mut self, (key, host): (ClientKey, IpAddr)) -> usize {
        let key = client_key(&self.slots, Some(key), CLIENTS_MAX);
        *self.slots.entry(key.clone()).or_default().get_or_insert_with(|| {
            let counts =
                ClientTraffic { host: key.is_some().then_some(host), ..Default::default() };
            self.clients.push((key, counts));
            self.clients.len() - 1
        })
    }

    /// Returns the counts, and begins again from zero.
    pub(crate) fn take(&mut self) -> Counted {
        self.collection += 1;
        self.slots.clear();
        let (counts, clients) =
            (std::mem::take(&mut self.partitions), std::mem::take(&mut self.clients));
        let slots = std::mem::take(&mut self.partition_slots).into_iter();
        let partitions = slots.filter_map(|(key, index)| Some((key, counts[index?]))).collect();
        Counted { partitions, clients }
    }
}
