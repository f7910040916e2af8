//! Re-exports `rdkafka` for the broker's tests, but only in a build of the whole workspace.
//!
//! Cargo has no optional dev-dependencies, and a feature of the broker would make the two test
//! commands compile the broker twice. So the broker depends on this crate without its default
//! feature, which `--workspace` turns on by selecting the crate itself.

#[cfg(feature = "build")]
pub use rdkafka::*;
