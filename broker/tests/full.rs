//! The tests of the `ringlane` binary that take long or need librdkafka, one module for each suite.
//! To run one suite, name it: `.ci/cargo test --workspace --test full kill::`.
#![expect(
    clippy::disallowed_methods,
    reason = "starts processes and opens sockets, outside any reactor"
)]

extern crate ringlane_librdkafka as rdkafka;

mod cli;
mod cluster;
mod file_systems;
mod hostile;
mod kill;
mod librdkafka;
#[allow(dead_code, reason = "the suites of main.rs use the rest")]
mod support;
mod tls;
