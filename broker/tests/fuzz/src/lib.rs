//! Fuzz targets for Ringlane's own parsers, as plain functions. `run` drives them with libFuzzer;
//! see `docs/internals/testing.md`.
#![allow(clippy::disallowed_methods, reason = "openssl and keytool write seeds to real files")]

mod batch;
mod journal;
#[allow(dead_code, reason = "the targets use a part of it")]
#[path = "../../../../net/transport/tests/tls/pki.rs"]
mod pki;
mod properties;
mod proxy;
mod recovery;
#[path = "../../../../storage/tests/common/mod.rs"]
mod storage;
mod tls;
mod wire;

/// A parser with the properties that must hold for every input.
pub struct Target {
    /// Its name on the command line of `run`.
    pub name: &'static str,
    /// Returns whether the parser accepted the input. Panics if a property is violated.
    pub check: fn(&[u8]) -> bool,
    /// Generates valid inputs for the fuzzer to start from.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// Defines [`TARGETS`], and a test for each.
macro_rules! targets {
    ($($name:ident: $check:path, $seeds:path;)+) => {
        /// All targets.
        pub const TARGETS: &[Target] =
            &[$(Target { name: stringify!($name), check: $check, seeds: $seeds }),+];

        /// A fuzzer whose seeds are refused never gets past the first check of a parser.
        #[cfg(test)]
        mod accepts_its_seeds {
            use super::*;
            use crate::pki::is_installed;

            $(#[test]
            fn $name() {
                let seeds = $seeds();
                let has_tools = || is_installed("openssl") && is_installed("keytool");
                assert!(!seeds.is_empty() || !has_tools());
                for (index, seed) in seeds.iter().enumerate() {
                    assert!($check(seed), "seed {index} is refused");
                }
            })+
        }
    };
}

targets! {
    frames: wire::check_frames, wire::frame_seeds;
    messages: wire::check_message, wire::message_seeds;
    batches: batch::check, batch::seeds;
    proxy_headers: proxy::check, proxy::seeds;
    certificates: tls::check_chain, tls::chain_seeds;
    key_stores: tls::check_store, tls::store_seeds;
    properties_files: properties::check, properties::seeds;
    journal_groups: journal::check, journal::seeds;
    segments: recovery::check_segment, recovery::segment_seeds;
    crashed_logs: recovery::check_crashed_log, recovery::edit_seeds;
}
