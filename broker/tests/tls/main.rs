//! Broker processes with secured listeners, and `ringlane` commands as their clients.
#![expect(
    clippy::disallowed_methods,
    reason = "starts processes and opens sockets, outside any reactor"
)]

#[expect(dead_code, reason = "the librdkafka tests use the rest of it")]
#[path = "../librdkafka/broker.rs"]
mod broker;
mod clusters;
mod listeners;
mod oauth;
#[path = "../../../net/transport/tests/tls/pki.rs"]
mod pki;
#[path = "../kill/ports.rs"]
mod ports;
mod renewal;
mod site;
