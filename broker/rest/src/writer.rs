//! The producers of one shard. A principal has one for all its addresses, unless ACLs tell them
//! apart. A partition remembers each producer id for a day, so a new producer reuses an old id.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{Client, Producer, ProducerConfig, RetiredId, TopicInfo};
use ringlane_reactor::Instant;

use crate::budget::Budgets;
use crate::host::Identity;

/// The address at which the brokers see a producer that several addresses share.
pub(crate) const SHARED_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

const WRITERS_MAX: usize = 256;
const IDLE_MAX: Duration = Duration::from_secs(300);
/// Less than the server's timeout, so that the caller learns of each record.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// Java's producer sends so much to one partition before it moves on.
const STICKY_BYTES: u64 = 16 << 10;
/// What a record takes in its batch beside its key, value and headers, roughly.
const RECORD_OVERHEAD_BYTES: u64 = 16;

#[derive(Default)]
pub(crate) struct Writers {
    /// By principal and address.
    all: RefCell<BTreeMap<(String, IpAddr), Rc<Writer>>>,
    retired: Rc<RefCell<Vec<RetiredId>>>,
}

pub(crate) struct Writer {
    /// Only produces. A broker responds in order, so a fetch that waits would hold records up.
    pub(crate) client: Client,
    pub(crate) is_shared: bool,
    /// Its producer may have failed for good, so the next request gets another.
    pub(crate) has_failed: Cell<bool>,
    /// `None` only while it is dropped.
    producer: Option<Producer>,
    retired: Rc<RefCell<Vec<RetiredId>>>,
    used_at: Cell<Instant>,
    /// Counts the bytes of records without a key, from a random start.
    keyless_bytes: Cell<u64>,
}

impl Writers {
    /// Returns the writer of `identity`, for which `connect` makes a client if it is new. At the
    /// limit, that replaces the one that was used least recently, whose requests keep it.
    pub(crate) fn get(
        &self,
        identity: &Identity,
        budgets: &Budgets,
        now: Instant,
        connect: impl FnOnce() -> Client,
    ) -> Rc<Writer> {
        let mut all = self.all.borrow_mut();
        let key = (identity.principal.clone(), identity.address.ip());
        if let Some(writer) = all.get(&key).filter(|writer| !writer.has_failed.get()) {
            writer.used_at.set(now);
            return writer.clone();
        }
        all.remove(&key);
        if all.len() >= WRITERS_MAX {
            let oldest = all.iter().min_by_key(|(_, writer)| writer.used_at.get());
            oldest.map(|(key, _)| key.clone()).map(|key| all.remove(&key));
        }
        let client = connect();
        let config = ProducerConfig {
            linger: Duration::from_millis(1),
            batch_bytes: 128 << 10,
            acks_timeout: Duration::from_secs(15),
            delivery_timeout: DELIVERY_TIMEOUT,
            ..ProducerConfig::default()
        };
        let producer = Producer::shared(&client, config, self.retired.borrow_mut().pop());
        producer.share_throttles(&budgets.throttles, &identity.principal);
        let writer = Rc::new(Writer {
            is_shared: identity.address == SHARED_ADDRESS,
            has_failed: Cell::new(false),
            producer: Some(producer),
            retired: self.retired.clone(),
            used_at: Cell::new(now),
            keyless_bytes: Cell::new((client.reactor().random_u64() >> 32) * STICKY_BYTES),
            client,
        });
        all.insert(key, writer.clone());
        writer
    }

    pub(crate) fn drop_idle(&self, now: Instant) {
        self.all.borrow_mut().retain(|_, writer| now - writer.used_at.get() < IDLE_MAX);
    }
}

impl Writer {
    pub(crate) fn producer(&self) -> &Producer {
        self.producer.as_ref().expect("it is not being dropped")
    }

    /// Returns a partition with a leader for a record without a key. The producer would stay on one
    /// for a whole batch, and its batches are larger than Java's.
    pub(crate) fn sticky_partition(&self, topic: &TopicInfo, len_bytes: usize) -> Option<i32> {
        let (before, count) = (self.keyless_bytes.get(), topic.partitions.len());
        self.keyless_bytes.set(before + len_bytes as u64 + RECORD_OVERHEAD_BYTES);
        let mut order = (0..count).map(|step| ((before / STICKY_BYTES) as usize + step) % count);
        order.find(|index| topic.partitions[*index].leader.is_some()).map(|index| index as i32)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.retired.borrow_mut().extend(self.producer.take().and_then(Producer::retire));
    }
}
