//! The tests of the `ringlane` binary that `cargo test` runs. They need no Kafka client but the
//! binary's own commands. `full.rs` has the others.
#![expect(
    clippy::disallowed_methods,
    reason = "starts processes and opens sockets, outside any reactor"
)]

mod acknowledged;
mod compatibility;
mod dev;
mod start;
mod stored;
#[expect(dead_code, reason = "the suites of full.rs use the rest")]
mod support {
    pub(crate) mod broker;
    pub(crate) mod command;
    pub(crate) mod members;
    pub(crate) mod ports;
    pub(crate) mod raw;
}
