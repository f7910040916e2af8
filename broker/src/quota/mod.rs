//! Client quotas: who may use how much, and how long a client pauses that used more. All of it is
//! plain functions over state and `now`; the figures are Kafka's.
//!
//! ```text
//! Quotas (what administrators set) ──► Allowance (limit, and the account that clients share)
//! Allowance + amount + now ──► Rates, Mutations ──► pause
//! ```
//!
//! [`Rates`] limits produced bytes, fetched bytes and request time (KIP-13, KIP-124), one instance
//! for each. [`Mutations`] limits created and deleted partitions (KIP-599).

mod accounts;
mod bucket;
pub(crate) mod connection_limits;
pub(crate) mod connections;
mod limits;
mod rate;
mod stored;
mod usage;

#[cfg(test)]
mod tests;

pub use accounts::Account;
pub use bucket::Mutations;
pub use limits::{Allowance, CLIENT_ID, IP, QuotaEntity, QuotaKind, QuotaName, Quotas, USER};
pub use rate::{Rates, Windows, percentage};
pub use stored::key;
pub(crate) use stored::quotas_in;
pub use usage::Usage;

use std::time::Duration;

/// Returns a pause in whole milliseconds, as the protocol has it.
fn pause(ms: f64) -> Duration {
    Duration::from_millis(ms.round().clamp(0.0, f64::from(i32::MAX)) as u64)
}
