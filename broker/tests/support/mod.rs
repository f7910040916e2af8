//! What the suites share: broker processes, clients, raw frames, ports, keys and seeds.

pub(crate) mod broker;
pub(crate) mod clients;
pub(crate) mod command;
pub(crate) mod members;
#[path = "../../../net/transport/tests/tls/pki.rs"]
pub(crate) mod pki;
pub(crate) mod ports;
pub(crate) mod random;
pub(crate) mod raw;
