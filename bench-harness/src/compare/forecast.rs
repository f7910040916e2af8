//! Estimates how long the parts of a comparison take. Pure.

use std::time::Duration;

use crate::scenario::Scenario;
use crate::units::Span;

/// The time of a trial beyond its load: settling the drive, creating topics, verifying.
const OVERHEAD: Duration = Duration::from_secs(2);

/// What a closed loop adds: filling the page cache, and deleting gigabytes.
const CLOSED_LOOP_OVERHEAD: Duration = Duration::from_secs(10);

/// Of one broker for one load, averaged over a JVM and a native process.
const WARM_UP: Duration = Duration::from_secs(16);

/// The first warm-up, with the broker's startup, takes so many times as long.
const FIRST_WARM_UP_FACTOR: u32 = 2;

pub(super) fn trial(scenario: &Scenario) -> Duration {
    let extra = if scenario.is_open_loop() { Duration::ZERO } else { CLOSED_LOOP_OVERHEAD };
    scenario.warm_up.0 + scenario.duration.0 + OVERHEAD + extra
}

/// `longest` is the limit of the plan.
pub(super) fn warm_up(longest: Span) -> Duration {
    WARM_UP.min(longest.0)
}

pub(super) fn first_warm_up(longest: Span) -> Duration {
    warm_up(longest) * FIRST_WARM_UP_FACTOR
}

/// One broker's warm-up and trials.
pub(super) fn load(scenario: &Scenario, rounds: usize, warm_up_max: Span) -> Duration {
    warm_up(warm_up_max) + trial(scenario) * rounds as u32
}
