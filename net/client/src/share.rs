//! A member of a share group (KIP-932): it takes records like from a queue, and acknowledges them.
//!
//! ```no_run
//! use ringlane_client::share::{Acknowledge, ShareConfig, ShareConsumer};
//! use ringlane_client::{Client, Error};
//!
//! async fn work(client: &Client) -> Result<(), Error> {
//!     let mut consumer = ShareConsumer::new(client, ShareConfig::new("workers", ["jobs"]));
//!     let records = consumer.poll().await?;
//!     records.for_each(|record, attempt| println!("{:?}, attempt {attempt}", record.value))?;
//!     consumer.acknowledge_all(&records, Acknowledge::Accept).await?;
//!     consumer.close().await
//! }
//! ```

pub mod calls;
mod membership;
mod records;
mod session;
mod state;

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Queue, Task};

use crate::client::Client;
use crate::error::Error;
use state::{Acknowledgement, Shared};

pub use records::ShareRecords;

/// The settings of a [`ShareConsumer`]. The others are group settings on the brokers.
#[derive(Clone, Debug)]
pub struct ShareConfig {
    /// The share group.
    pub group: String,
    /// The topics to subscribe to.
    pub topics: Vec<String>,
    /// How many records one fetch asks for. The broker rounds it up to whole batches.
    pub records_max: i32,
    /// Whether the broker must not round up (KIP-1206).
    pub is_strict: bool,
    /// How many bytes one fetch asks for.
    pub max_bytes: i32,
    /// How long a fetch waits for records. Acknowledgements to the same broker wait with it.
    pub max_wait: Duration,
}

impl ShareConfig {
    /// Returns the defaults of Kafka's Java client.
    pub fn new(group: &str, topics: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            group: group.to_owned(),
            topics: topics.into_iter().map(Into::into).collect(),
            records_max: 500,
            is_strict: false,
            max_bytes: 50 << 20,
            max_wait: Duration::from_millis(500),
        }
    }
}

/// What a member says about records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Acknowledge {
    /// They were processed.
    Accept = 1,
    /// They should be delivered again.
    Release = 2,
    /// They cannot be processed.
    Reject = 3,
    /// They are still being processed (KIP-1222).
    Renew = 4,
}

/// A member of a share group. Dropping it closes its connections, which releases its records.
pub struct ShareConsumer {
    shared: Rc<Shared>,
    heartbeats: Task<()>,
    sessions: Task<()>,
}

impl ShareConsumer {
    /// Starts to join the group.
    pub fn new(client: &Client, config: ShareConfig) -> Self {
        let (shared, reactor) = (Rc::new(Shared::new(client, config)), client.reactor());
        let heartbeats = reactor.spawn(Queue::Client, membership::heartbeat(shared.clone()));
        let sessions = reactor.spawn(Queue::Client, membership::route(shared.clone()));
        Self { shared, heartbeats, sessions }
    }

    /// Returns how many partitions the coordinator has assigned to it.
    pub fn assigned_count(&self) -> usize {
        self.shared.assignment.borrow().len()
    }

    /// Waits for records of one partition. Fetches start only while it waits. Cancelling it loses
    /// nothing.
    ///
    /// # Errors
    /// One that is not retriable, or has lasted for the retry timeout. The consumer keeps trying.
    pub async fn poll(&mut self) -> Result<ShareRecords, Error> {
        let shared = &self.shared;
        let _polling = shared.pollers.clone();
        loop {
            if let Some(next) = shared.ready.borrow_mut().pop_front() {
                return next;
            }
            shared.work.notify_all();
            shared.arrived.notified().await;
        }
    }

    /// Acknowledges some `offsets` of `records`, whether or not the result is awaited. A `poll`
    /// that follows at once sends it with its fetch. Acknowledgements of one partition that are
    /// sent together succeed or fail together.
    ///
    /// # Errors
    /// The locks were lost, or the result is unknown. The records may be delivered again.
    pub fn acknowledge(
        &self,
        records: &ShareRecords,
        offsets: Range<i64>,
        kind: Acknowledge,
    ) -> impl Future<Output = Result<(), Error>> + use<> {
        let ranges = (records.acquired.iter())
            .map(|(held, _)| held.start.max(offsets.start)..held.end.min(offsets.end));
        let acknowledgement = Rc::new(Acknowledgement {
            origin: records.origin,
            ranges: ranges.filter(|range| !range.is_empty()).collect(),
            kind,
            result: Default::default(),
            finished: Default::default(),
        });
        self.shared.enqueue(acknowledgement.clone());
        async move { acknowledgement.wait().await }
    }

    /// Like [`Self::acknowledge`], for all of `records`.
    ///
    /// # Errors
    /// As [`Self::acknowledge`].
    pub fn acknowledge_all(
        &self,
        records: &ShareRecords,
        kind: Acknowledge,
    ) -> impl Future<Output = Result<(), Error>> + use<> {
        self.acknowledge(records, 0..i64::MAX, kind)
    }

    /// Sends the remaining acknowledgements, releases all other records, and leaves the group.
    ///
    /// # Errors
    /// The coordinator was not reached. It removes the member after the session timeout.
    pub async fn close(self) -> Result<(), Error> {
        self.shared.is_closing.set(true);
        self.shared.work.notify_all();
        self.shared.reroute.notify_all();
        self.sessions.await;
        drop(self.heartbeats);
        membership::leave(&self.shared).await
    }
}
