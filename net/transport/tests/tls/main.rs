//! Stores from openssl and keytool, used for handshakes in the simulation.
#![expect(clippy::disallowed_methods, reason = "reads what other programs wrote")]

mod certificates;
mod generated;
mod java;
mod pki;
mod provider;
mod records;
mod stores;
mod streams;
mod trust;
mod world;
