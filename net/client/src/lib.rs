//! A small asynchronous Kafka client on the reactor: for the command line, the load generator and the simulation.
//!
//! Order of reading: [`Connection`] carries requests and answers, [`Client`] knows the cluster and retries, [`Producer`] and
//! [`Consumer`] move records, [`GroupConsumer`] shares partitions with others, [`Admin`] changes and describes.
//! Nothing here touches the operating system but through the reactor, so all of it runs in the simulation.
//!
//! ```no_run
//! use ringlane_client::{
//!     Admin, Client, ClientConfig, Consumer, ConsumerConfig, NewTopic, Position, Producer,
//!     ProducerConfig, ProducerRecord,
//! };
//! use ringlane_reactor::Reactor;
//!
//! async fn round_trip(reactor: Reactor) -> Result<(), ringlane_client::Error> {
//!     let client = Client::connect(&reactor, ClientConfig::new(["127.0.0.1:9092"])).await?;
//!     Admin::new(&client).create_topic(&NewTopic::new("orders", 3)).await?;
//!
//!     let producer = Producer::new(&client, ProducerConfig::default());
//!     let record = ProducerRecord { key: Some(b"k"), value: Some(b"v"), ..Default::default() };
//!     let sent = producer.send("orders", None, &record).await?;
//!     println!("offset {}", sent.await?.offset);
//!
//!     let mut consumer = Consumer::new(&client, ConsumerConfig::default());
//!     consumer.assign([("orders", 0, Position::Earliest)]);
//!     let fetched = consumer.poll().await?;
//!     fetched.for_each(|record| println!("{:?}", record.value))?;
//!     Ok(())
//! }
//! ```

mod admin;
mod backoff;
pub mod balance;
mod client;
pub mod clock;
pub mod cluster;
mod config;
pub mod configs;
mod connection;
mod consumer;
mod error;
mod group;
pub mod groups;
pub mod health;
pub mod keys;
pub mod load;
pub mod log_dirs;
pub mod loss;
pub mod manage;
pub mod managed;
mod metadata;
pub mod metrics;
pub mod mirror;
mod offsets;
pub mod open_connections;
mod pool;
mod producer;
pub mod remote;
mod response_frame;
pub mod route;
pub mod rules;
pub mod share;
pub mod support;
pub mod transactions;
mod trouble;
pub mod usage;
pub mod users;
mod versions;
pub mod webhooks;

pub use admin::{
    AclBinding, Acls, Admin, ConfigChange, ConfigEntry, ConfigResource, ConfigSource, CreatedTopic,
    GroupDescription, GroupListing, GroupMember, GroupOffset, NewTopic, ScramCredential,
    ScramUsers,
};
pub use client::Client;
pub use config::ClientConfig;
pub use connection::{Connection, Pending, Sent};
pub use consumer::{
    Consumer, ConsumerConfig, Extent, Fetched, Isolation, OffsetReset, PositionReset, ResetCause,
    fetch_once,
};
pub use error::{Error, ErrorResponse, RecordFault};
pub use group::{
    Assignor, CommittedOffset, Committer, GroupConfig, GroupConsumer, GroupSession, Start,
    Subscription,
};
pub use metadata::{BrokerInfo, NodeId, PartitionInfo, TopicInfo};
pub use offsets::{OffsetAt, Position, epoch_nanos, is_plausible_timestamp};
pub use producer::{
    Acknowledged, Acks, Delivery, FailedRecords, Ledger, Producer, ProducerConfig, ProducerRecord,
    RetiredId, SendCounts, Throttles, murmur2,
};
pub use response_frame::ResponseFrame;
