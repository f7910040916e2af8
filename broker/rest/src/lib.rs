//! Produces and consumes over HTTP, with the API of Confluent's REST Proxy.
//!
//! It is a Kafka client and never sees a shard. `login` finds out who has sent a request, and the
//! [`Host`] opens connections on which the brokers see that caller. `produce` and `read` keep
//! nothing between requests. A consumer instance is a task (`consumers`) on the broker that has
//! created it, and the other brokers forward to it.

mod body;
mod budget;
mod caller;
mod consumers;
mod error;
mod host;
mod json;
mod login;
mod media;
mod metadata;
mod produce;
mod read;
mod render;
mod routes;
mod schemas;
mod service;

pub use consumers::forward::{Forwarded, Reply};
pub use host::{Config, Host, Identity};
pub use routes::{Proxy, Statistics};
