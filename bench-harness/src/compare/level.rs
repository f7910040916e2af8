//! What was measured at one durability and rate, and whether it may be used.

use serde::Serialize;

use super::Ratio;
use crate::result::RunResult;
use crate::terminal::{micros, thousands};

/// What the rate of a closed loop is called.
pub(super) const MAXIMUM: &str = "maximum rate";

/// The comparison at one durability and rate.
#[derive(Clone, Debug, Serialize)]
pub struct Level {
    /// `page-cache` or `disk`.
    pub durability: String,
    /// The rate that was asked for, in records a second, or `max`.
    pub rate: String,
    /// A higher rate of a climb, at which a broker fell short or was disturbed by the host.
    pub is_limit: bool,
    /// The rounds that were measured once more, since they were not valid, each with the reason. They are not part of the figures.
    pub repeated: Vec<String>,
    /// The brokers, over all rounds.
    pub sides: Vec<RunResult>,
    /// Of the second broker's figures to the first's.
    pub ratios: Vec<Ratio>,
}

impl Level {
    /// The rate in records a second, unless the loop is closed.
    pub(crate) fn asked_per_s(&self) -> Option<f64> {
        self.sides.first()?.rates.asked_per_s
    }

    /// Its durability, and what that came to if `acks` or the file system made it something else.
    pub(crate) fn durability_text(&self) -> String {
        match self.sides.first().map(RunResult::effective_durability) {
            Some(effective) if effective != self.durability => {
                format!("{}, in effect {effective}", self.durability)
            }
            _ => self.durability.clone(),
        }
    }

    /// The load in words.
    pub(crate) fn load(&self) -> String {
        let at = |rate| format!("at {} records/s", thousands(rate));
        self.asked_per_s().map_or_else(|| format!("at the {MAXIMUM}"), at)
    }

    /// Whether its figures may be used, or show no more than where a ladder ended.
    pub(crate) fn is_usable(&self) -> bool {
        self.is_limit || self.sides.iter().all(|side| side.valid)
    }

    /// In a line: the rate and the 99th percentiles.
    pub(crate) fn in_a_line(&self) -> String {
        let sides = self.sides.iter().map(|side| {
            let mark = side.mark();
            format!("{} {}{mark}", side.target, micros(side.produce_latency_us.p99))
        });
        format!("{:>8} records/s: produce p99 {}", self.rate, sides.collect::<Vec<_>>().join(", "))
    }
}
