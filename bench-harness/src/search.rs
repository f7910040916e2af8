//! The search for the highest rate that keeps a bound. Pure: it says which rate to try next, and is told whether it held.
//!
//! Invariant: what held is below what failed.

/// The rates of a search in round steps, in records a second.
const ROUND_RATES: [f64; 9] = [1e3, 3e3, 1e4, 3e4, 1e5, 3e5, 1e6, 3e6, 1e7];

/// The precision of a search in round steps, where each rate costs several trials.
const ROUND_PRECISION: f64 = 0.4;

/// See the file's head.
#[derive(Clone, Copy, Debug)]
pub struct Search {
    start: f64,
    held: Option<f64>,
    failed: Option<f64>,
    precision: f64,
    steps: Steps,
}

/// How a search moves until one rate has held and another has failed.
#[derive(Clone, Copy, Debug)]
enum Steps {
    /// Up or down by a factor of two.
    Doubling,
    /// Only up, along [`ROUND_RATES`], so that several searches share their rates.
    Round,
    /// It has no rates of its own, and is told about others.
    Listed,
}

impl Search {
    /// From `start` on, in records a second, until the highest rate that holds and the lowest that does not are closer than
    /// `precision`, as a share of the former.
    pub fn new(start: f64, precision: f64) -> Self {
        assert!(start > 0.0 && precision > 0.0, "a search has a start and an end");
        Self { start, held: None, failed: None, precision, steps: Steps::Doubling }
    }

    /// A coarse search in round steps, upwards from `start` or from the lowest step.
    pub(crate) fn in_round_steps(start: Option<f64>) -> Self {
        Self { steps: Steps::Round, ..Self::new(start.unwrap_or(ROUND_RATES[0]), ROUND_PRECISION) }
    }

    /// What rates from a list have shown of a limit. It proposes none.
    pub(crate) fn of_a_list() -> Self {
        Self { steps: Steps::Listed, ..Self::in_round_steps(None) }
    }

    /// The rate to try; none when the search is over.
    pub(crate) fn next_rate(&self) -> Option<f64> {
        match (self.held, self.failed, self.steps) {
            (_, _, Steps::Listed) => None,
            (None, None, _) => Some(self.start),
            (Some(held), None, Steps::Doubling) => Some(held * 2.0),
            (Some(held), None, Steps::Round) => ROUND_RATES.into_iter().find(|rate| *rate > held),
            // If nothing holds at one record a second, nothing ever will.
            (None, Some(failed), Steps::Doubling) => {
                (failed > 1.0).then(|| (failed / 2.0).max(1.0).floor())
            }
            (None, Some(_), Steps::Round) => None,
            (Some(held), Some(failed), _) => self.between(held, failed),
        }
    }

    /// The geometric middle, because rates are compared by their ratio.
    fn between(&self, held: f64, failed: f64) -> Option<f64> {
        let middle = (held * failed).sqrt();
        let unit = match self.steps {
            Steps::Doubling => 1.0,
            // Two significant digits.
            Steps::Round | Steps::Listed => 10f64.powf(middle.log10().floor() - 1.0),
        };
        let rate = (middle / unit).round() * unit;
        (failed / held > 1.0 + self.precision && held < rate && rate < failed).then_some(rate)
    }

    /// Takes in whether the rate of `Self::next_rate` held.
    pub fn tried(&mut self, holds: bool) {
        if let Some(rate) = self.next_rate() {
            self.record(rate, holds);
        }
    }

    /// Takes in whether `rate` held. A rate outside those that bracket the limit changes nothing.
    pub(crate) fn record(&mut self, rate: f64, holds: bool) {
        if self.held.is_none_or(|held| held < rate) && self.failed.is_none_or(|it| rate < it) {
            *(if holds { &mut self.held } else { &mut self.failed }) = Some(rate);
        }
    }

    /// The highest rate that held.
    pub fn highest(&self) -> Option<f64> {
        self.held
    }

    /// The lowest rate that did not hold.
    pub(crate) fn lowest_failed(&self) -> Option<f64> {
        self.failed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Searches where rates up to `limit` hold; how many were tried, and what was found.
    fn search(start: f64, limit: f64) -> (usize, Option<f64>) {
        let mut search = Search::new(start, 0.05);
        let mut tried = 0;
        while let Some(rate) = search.next_rate() {
            search.tried(rate <= limit);
            tried += 1;
            assert!(tried < 50, "the search ends");
        }
        (tried, search.highest())
    }

    #[test]
    fn the_limit_is_found_from_below_and_from_above() {
        for start in [100.0, 1_000.0, 1_000_000.0] {
            for limit in [137.0, 5_000.0, 76_543.0] {
                let (tried, found) = search(start, limit);
                let found = found.expect("some rate holds");
                assert!(found <= limit && found * 1.06 >= limit, "{start} {limit}: {found}");
                assert!(tried <= 22, "{start} {limit}: {tried} runs");
            }
        }
        assert_eq!(search(1_000.0, 0.5).1, None, "where nothing holds the search ends");
        assert_eq!(search(1_000.0, 3.0).1, Some(3.0), "no whole rate lies between 3 and 4");
    }
}
