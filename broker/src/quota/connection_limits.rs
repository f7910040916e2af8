//! Kafka's limits on the number of connections and on how fast they are opened (KIP-402, KIP-612).

use std::net::IpAddr;
use std::time::Duration;

use ringlane_config::connections::{MAX_CONNECTIONS, MAX_CREATION_RATE};
use ringlane_config::{AddressOverrides, BrokerConfig, ListenerLimits};
use ringlane_reactor::{Instant, ShardId};
use ringlane_sorted::SortedMap;

use super::{Account, Allowance, Mutations, Windows};

/// A connection that would wait longer is closed: its client gives up after about this time.
const DELAY_MAX: Duration = Duration::from_secs(10);

/// Why a new connection is closed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum LimitReached {
    #[error("max.connections ({0}) reached")]
    Broker(i32),
    #[error("max.connections of the listener {0} ({1}) reached")]
    Listener(String, i32),
    #[error("max.connections.per.ip ({0}) reached")]
    Address(i32),
    #[error("max.connection.creation.rate ({0}) exceeded")]
    CreationRate(i32),
    #[error("connection_creation_rate ({0}) exceeded")]
    AddressRate(i32),
    #[error("the open file limit allows no more client connections")]
    Descriptors,
    #[error("the memory allows no more client connections: add memory, or set max.connections")]
    Memory,
}

/// The settings in force.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Limits {
    total: i32,
    pub(crate) per_address: i32,
    pub(crate) overrides: AddressOverrides,
    creation_rate: i32,
    listeners: ListenerLimits,
}

impl Limits {
    pub(crate) fn of(settings: &BrokerConfig) -> Self {
        Self {
            total: settings.max_connections,
            per_address: settings.max_connections_per_ip,
            overrides: settings.max_connections_per_ip_overrides.clone(),
            creation_rate: settings.max_connection_creation_rate,
            listeners: settings.listener_limits.clone(),
        }
    }

    pub(crate) fn has_total(&self) -> bool {
        self.total < i32::MAX
    }

    /// Without a limit, no connection is worth a message to the shard that counts.
    pub(crate) fn is_bounded(&self) -> bool {
        self.total.min(self.per_address).min(self.creation_rate) < i32::MAX
            || !self.overrides.0.is_empty()
            || !self.listeners.by_key().is_empty()
    }
}

/// What a connection counts against.
#[derive(Clone, Debug)]
pub(crate) struct Subject {
    pub(crate) address: IpAddr,
    /// `None` for an HTTP service.
    pub(crate) listener: Option<String>,
    /// Whether the listener is reserved for nodes.
    pub(crate) is_for_nodes: bool,
}

impl Subject {
    fn counts_for_broker(&self) -> bool {
        self.listener.is_some() && !self.is_for_nodes
    }

    /// Clients on a node's host must not use up its connections to the listeners for nodes.
    fn address_key(&self) -> (bool, IpAddr) {
        (self.is_for_nodes, self.address)
    }
}

/// A connection: its shard, and its number there.
pub(crate) type ConnectionId = (ShardId, u64);

/// The connections of a broker that count against its limits.
pub(crate) struct Counts {
    subjects: SortedMap<ConnectionId, Subject>,
    total: i32,
    by_listener: SortedMap<Option<String>, i32>,
    by_address: SortedMap<(bool, IpAddr), i32>,
    /// One token bucket for the broker, and one for each listener.
    created: Mutations,
}

impl Counts {
    pub(crate) fn new(windows: Windows) -> Self {
        // Kafka averages the rate over all windows but one, which allows a burst of that size.
        let count = windows.count.saturating_sub(1).max(1);
        Self {
            subjects: SortedMap::new(),
            total: 0,
            by_listener: SortedMap::new(),
            by_address: SortedMap::new(),
            created: Mutations::new(Windows { count, ..windows }),
        }
    }

    /// Reserves a connection's turn within the creation rates, and returns how long it must wait.
    pub(crate) fn reserve_turn(
        &mut self,
        subject: &Subject,
        limits: &Limits,
        now: Instant,
    ) -> Result<Duration, LimitReached> {
        let Some(listener) = &subject.listener else { return Ok(Duration::ZERO) };
        let of_broker = Some(limits.creation_rate).filter(|_| subject.counts_for_broker());
        let of_listener = limits.listeners.of(listener, MAX_CREATION_RATE);
        let mut allowances = Vec::new();
        for (name, rate) in [(None, of_broker), (Some(listener.clone()), of_listener)] {
            let Some(rate) = rate.filter(|rate| *rate < i32::MAX) else { continue };
            // With a rate of 0, Kafka still accepts a connection in each window.
            let account = Account { user: None, client_id: name };
            let allowance = Allowance { limit: rate.max(1).into(), account };
            if self.created.record(&allowance, 0, now) >= DELAY_MAX {
                return Err(LimitReached::CreationRate(rate));
            }
            allowances.push(allowance);
        }
        let delays = allowances.iter().map(|allowance| self.created.record(allowance, 1, now));
        Ok(delays.max().unwrap_or_default())
    }

    /// Counts a connection whose address may have `address_max`, unless a limit is reached.
    pub(crate) fn admit(
        &mut self,
        id: ConnectionId,
        subject: Subject,
        limits: &Limits,
        address_max: i32,
    ) -> Result<(), LimitReached> {
        if subject.counts_for_broker() && self.total >= limits.total {
            return Err(LimitReached::Broker(limits.total));
        }
        if let Some(name) = &subject.listener
            && let Some(max) = limits.listeners.of(name, MAX_CONNECTIONS)
            && self.by_listener.get(&subject.listener).is_some_and(|count| *count >= max)
        {
            return Err(LimitReached::Listener(name.clone(), max));
        }
        if self.by_address.get(&subject.address_key()).copied().unwrap_or(0) >= address_max {
            return Err(LimitReached::Address(address_max));
        }
        self.add(id, subject);
        Ok(())
    }

    /// Counts a connection whatever the limits are.
    pub(crate) fn add(&mut self, id: ConnectionId, subject: Subject) {
        self.change(&subject, 1);
        assert!(self.subjects.insert(id, subject).is_none(), "a connection is counted once");
    }

    /// Does nothing if the connection is not counted.
    pub(crate) fn remove(&mut self, id: ConnectionId) {
        if let Some(subject) = self.subjects.remove(&id) {
            self.change(&subject, -1);
        }
    }

    fn change(&mut self, subject: &Subject, by: i32) {
        self.total += if subject.counts_for_broker() { by } else { 0 };
        *self.by_listener.entry(subject.listener.clone()).or_default() += by;
        let of_address = self.by_address.entry(subject.address_key()).or_default();
        *of_address += by;
        if *of_address == 0 {
            self.by_address.remove(&subject.address_key());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn setup(settings: &[(&str, &str)]) -> (Counts, Limits) {
        let mut config = BrokerConfig::defaults();
        settings.iter().for_each(|(key, value)| config.set(key, value).unwrap());
        (Counts::new(Windows { count: 11, seconds: 1 }), Limits::of(&config))
    }

    fn subject(listener: &str) -> Subject {
        Subject {
            address: [10, 0, 0, 1].into(),
            listener: Some(listener.to_owned()).filter(|name| name != "HTTP"),
            is_for_nodes: listener == "INTERNAL",
        }
    }

    #[test]
    fn clients_use_up_no_limit_of_a_listener_for_nodes() {
        let own = ("listener.name.internal.max.connections", "2");
        let (mut counts, limits) = setup(&[("max.connections", "2"), own]);
        let mut admit = |n, name| counts.admit((ShardId(0), n), subject(name), &limits, 3).err();
        assert_eq!([admit(0, "CLIENT"), admit(1, "CLIENT"), admit(2, "HTTP")], [None, None, None]);
        assert_eq!(admit(3, "CLIENT"), Some(LimitReached::Broker(2)));
        assert_eq!(admit(4, "HTTP"), Some(LimitReached::Address(3)));
        assert_eq!([admit(5, "INTERNAL"), admit(6, "INTERNAL")], [None, None]);
        assert_eq!(admit(7, "INTERNAL"), Some(LimitReached::Listener("INTERNAL".into(), 2)));
        (0..8).for_each(|n| counts.remove((ShardId(0), n)));
        assert!(counts.total == 0 && counts.by_address.is_empty());
    }

    #[test]
    fn connections_beyond_the_burst_wait_for_their_turn() {
        let (mut counts, limits) = setup(&[("max.connection.creation.rate", "2")]);
        let mut turn = |name| counts.reserve_turn(&subject(name), &limits, Instant::default());
        let delays_ms: Vec<_> = (0..40).map(|_| turn("CLIENT").unwrap().as_millis()).collect();
        assert_eq!((delays_ms[19], delays_ms[20], delays_ms[39]), (0, 500, 10_000));
        assert_eq!(turn("CLIENT"), Err(LimitReached::CreationRate(2)));
        assert_eq!(turn("INTERNAL"), Ok(Duration::ZERO));
    }
}
