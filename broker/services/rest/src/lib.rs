//! Produces and consumes over HTTP, with the API of Confluent's REST Proxy.
//!
//! Each shard has a [`Proxy`], which is a Kafka client. `login` finds out who has sent a request;
//! the [`Host`] opens connections on which the brokers see that caller. `produce` and `read`
//! keep nothing between requests. A consumer instance is a task (`consumers`) on one shard of the
//! broker that has created it, and the other shards and brokers forward to it.

mod body;
mod budget;
mod call;
mod caller;
mod consumers;
mod cors;
mod deliveries;
mod endpoint;
mod error;
mod host;
mod json;
mod leadership;
mod login;
mod media;
mod metadata;
mod parameters;
mod partitioners;
mod produce;
mod read;
mod render;
mod routes;
mod schemas;
mod service;
mod signature;
mod waiting;
mod writer;

pub use budget::Budgets;
pub use call::{Forwarded, Reply};
pub use endpoint::{Endpoint, InvalidEndpoint};
pub use host::{Config, Host, Identity};
pub use routes::{Proxy, Statistics};
