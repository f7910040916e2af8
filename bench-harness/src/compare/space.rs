//! Whether a trial fits on the drives of the brokers that a comparison starts.

use std::path::{Path, PathBuf};

use ringlane_batch::Codec;

use crate::scenario::Scenario;
use crate::schedule::Arrival;
use crate::terminal::thousands;
use crate::units::Rate;

const REMEDY: &str = "shorten --duration, or name a larger drive with --data-dir";

/// Checks that `directories` together have room for one trial.
pub(super) fn check(
    directories: &[PathBuf],
    scenario: &Scenario,
    replicas: u64,
) -> Result<(), String> {
    let free = directories.iter().map(|directory| ringlane_reactor::space(directory).ok());
    let free_bytes: Option<u64> = free.map(|space| Some(space?.free_bytes)).sum();
    let needed_bytes = least_bytes(scenario).saturating_mul(replicas);
    let Some(free_bytes) = free_bytes.filter(|&free| free < needed_bytes) else { return Ok(()) };
    let [needed, free] = [needed_bytes, free_bytes].map(|bytes| thousands((bytes >> 20) as f64));
    Err(format!("a trial writes {needed} MiB, and the free space is {free} MiB; {REMEDY}"))
}

/// Why a trial failed in which the drive of `directory` filled up.
pub(super) fn ran_out(directory: &Path) -> String {
    let drive = directory.parent().unwrap_or(directory).display();
    format!("the free space of {drive} ran out; {REMEDY}")
}

/// What one replica stores at least. Nothing is known beforehand of a closed loop, of a changing
/// rate, of compression or of what retention leaves.
pub(super) fn least_bytes(scenario: &Scenario) -> u64 {
    if scenario.compression.0 != Codec::None {
        return 0;
    }
    let is_steady = scenario.retention.0 == 0 && scenario.arrival == Arrival::Constant;
    let (shortest, longest) = scenario.record_size.range();
    let records = match scenario.rate {
        Rate::PerSecond(rate) if is_steady => {
            rate * (scenario.warm_up.0 + scenario.duration.0).as_secs_f64()
        }
        _ => 0.0,
    };
    (records as u64).saturating_mul(shortest.midpoint(longest)).saturating_add(scenario.history.0)
}

#[test]
fn a_trial_that_cannot_fit_is_refused() {
    let checked = |text: &str| {
        let scenario = crate::settings::Settings::read(text).and_then(Scenario::new);
        check(&[std::env::temp_dir()], &scenario.expect("valid"), 3)
    };
    let huge = "rate = 1000000\nrecord-size = '1MiB'\nwarm-up = '0s'\nduration = '1000s'\n";
    let refusal = checked(huge).expect_err("three petabytes");
    assert!(refusal.starts_with("a trial writes 3,000,000,000 MiB"), "{refusal}");
    assert_eq!(checked(&format!("{huge}retention = '4MiB'")), Ok(()));
    assert_eq!(checked("rate = 1"), Ok(()));
}
