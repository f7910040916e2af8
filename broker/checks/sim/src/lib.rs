//! The broker, whole, in the deterministic simulation: virtual time, a disk, a network and clocks with faults, and one seed
//! that replays one run.
//!
//! Order of reading: `member` starts and ends one broker, [`multi_broker`] runs any number of them,
//! and [`multi_broker::seeds`] draws a run. [`workload`] has its clients, each a [`client`];
//! [`oracle`] notes what they were told, [`audit`] reads what is there, [`invariants`] compares the
//! two. [`transactions`] has what is only about those. `scenarios/` and `multi_broker/scenarios/`
//! are scenarios, with one broker ([`cluster`]) and with three.

pub mod audit;
mod cleanup;
pub mod client;
pub mod cluster;
pub mod coverage;
mod credentials;
pub mod faults;
pub mod invariants;
mod member;
pub mod multi_broker;
pub mod oracle;
#[cfg(test)]
mod scenarios;
pub mod seeds;
#[cfg(test)]
mod tests;
pub mod transactions;
pub mod workload;
mod writing;
