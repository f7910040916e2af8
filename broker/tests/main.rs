//! The tests of the `ringlane` binary, one module for each suite. To run one suite, name it:
//! `cargo test -p ringlane --test binary kill::`.
#![expect(
    clippy::disallowed_methods,
    reason = "starts processes and opens sockets, outside any reactor"
)]

mod cli;
mod cluster;
mod compatibility;
mod file_systems;
mod hostile;
mod kill;
mod librdkafka;
mod start;
mod stored;
mod support;
mod tls;
