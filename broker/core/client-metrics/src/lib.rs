//! Metrics that clients push about themselves (KIP-714). Administrators subscribe to them as to
//! Kafka's; the page for Prometheus has the last values. Plain functions over state and `now`.
//!
//! ```text
//! Subscription + ClientFacts ──► Wanted (what a client is asked for) ──► Instances ◄── pushed metrics
//! ```

mod instances;
mod otlp;
mod subscription;

#[cfg(test)]
mod tests;

pub use instances::{Instances, Refused};
pub use otlp::{PushError, read_matching};
pub use otlp::{Unreadable, Value, read};
pub use subscription::{
    ClientFacts, KEYS, Subscription, Wanted, check, definition, stored_key, subscriptions_in,
    wanted,
};
