//! The rate searches of a comparison, one for each broker and durability: which of them goes next,
//! and what each found.

use std::collections::VecDeque;

use crate::search::Search;
use crate::terminal::thousands;
use crate::units::Span;
use crate::validity::Problem;

/// A rate that is derived from a measured one: to two digits, and at least 10 records/s.
pub(super) fn rounded(rate: f64) -> f64 {
    let rate = rate.max(10.0);
    let step = 10f64.powf(rate.log10().floor() - 1.0);
    (rate / step).round() * step
}

/// The rates that are still to be measured, and what each series has held.
pub(super) struct Ladders {
    pub(super) searches: Vec<Search>,
    /// Ascending. Empty if the searches choose their own rates.
    listed: VecDeque<f64>,
    /// Whether a series goes on above a rate that it did not hold.
    tries_all: bool,
}

impl Ladders {
    pub(super) fn climbing(first_rate: Option<f64>, series: usize) -> Self {
        let searches = vec![Search::in_round_steps(first_rate); series];
        Self { searches, listed: VecDeque::new(), tries_all: false }
    }

    pub(super) fn listed(rates: Vec<f64>, tries_all: bool, series: usize) -> Self {
        Self { searches: vec![Search::of_a_list(); series], listed: rates.into(), tries_all }
    }

    /// The next rate, with the indexes of the series that try it. There may be none of those.
    pub(super) fn advance(&mut self) -> Option<(f64, Vec<usize>)> {
        let Some(rate) = self.listed.pop_front() else { return next_step(&self.searches) };
        let goes_on = |at: &usize| self.tries_all || self.searches[*at].lowest_failed().is_none();
        Some((rate, (0..self.searches.len()).filter(goes_on).collect()))
    }
}

/// The next rate, with the indexes of the searches that try it. All searches take their large steps
/// before any bisects, so that a time limit favours no broker.
fn next_step(searches: &[Search]) -> Option<(f64, Vec<usize>)> {
    let gap = |search: &Search| {
        search.lowest_failed().unwrap_or(f64::INFINITY) / search.highest().unwrap_or(1.0)
    };
    let unfinished = searches.iter().filter(|search| search.next_rate().is_some());
    let rate = unfinished.max_by(|one, other| gap(one).total_cmp(&gap(other)))?.next_rate()?;
    Some((rate, (0..searches.len()).filter(|&at| searches[at].next_rate() == Some(rate)).collect()))
}

/// What the climb found. `problem` is why the lowest rate that did not hold did not; `time_up` is
/// the time that was given, where it was up before the ladder's end.
pub(super) fn sentence(
    search: &Search,
    problem: Option<&Problem>,
    time_up: Option<Span>,
) -> String {
    let is_generator = problem.is_some_and(|it| it.cause.is_generator());
    let problem = problem.map_or("the reason is unknown", |it| &it.sentence);
    let failed = search.lowest_failed();
    let mut sentence = match (search.highest(), failed) {
        (Some(held), Some(failed)) => {
            format!("{} records/s held; {} did not: {problem}", thousands(held), thousands(failed))
        }
        (Some(held), None) => format!("{} records/s held", thousands(held)),
        (None, Some(failed)) => {
            format!("{} records/s did not hold: {problem}", thousands(failed))
        }
        (None, None) => "no rate was tried".to_owned(),
    };
    if failed.is_some() && is_generator {
        sentence.push_str(
            ". At that rate the load generator was at its limit: give it more CPUs, and the \
             brokers may sustain more",
        );
    }
    match (time_up, failed) {
        (Some(time), Some(_)) => {
            sentence.push_str(&format!(
                ". The time limit ({time}) was reached before the rates in between were tried"
            ));
        }
        (Some(time), None) => {
            sentence.push_str(&format!(
                "; higher rates were not tried, because the time limit ({time}) was reached"
            ));
        }
        (None, None) => sentence.push_str(", which is the highest rate that the search tries"),
        (None, Some(_)) => {}
    }
    sentence
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validity::Cause;

    /// Climbs where rates up to `limit` hold: what was tried, and the ladder in the end.
    fn climb(limit: f64) -> (Vec<f64>, Search) {
        let (mut ladder, mut tried) = (Search::in_round_steps(None), Vec::new());
        while let Some(rate) = ladder.next_rate() {
            tried.push(rate);
            ladder.tried(rate <= limit);
            assert!(tried.len() < 20, "the climb ends: {tried:?}");
        }
        (tried, ladder)
    }

    #[test]
    fn it_climbs_in_large_steps_and_goes_between() {
        let (tried, ladder) = climb(20_000.0);
        assert_eq!(tried, [1e3, 3e3, 1e4, 3e4, 17e3, 23e3]);
        assert_eq!((ladder.highest(), ladder.lowest_failed()), (Some(17e3), Some(23e3)));
    }

    #[test]
    fn each_broker_climbs_to_its_own_limit() {
        let (limits, mut ladders) = ([2e5, 2e4], [Search::in_round_steps(Some(1e4)); 2]);
        let mut steps = Vec::new();
        while let Some((rate, climbers)) = next_step(&ladders) {
            climbers.iter().for_each(|&at| ladders[at].tried(rate <= limits[at]));
            steps.push((rate, climbers.len()));
        }
        assert_eq!(steps[..4], [(1e4, 2), (3e4, 2), (1e5, 1), (3e5, 1)]);
        assert_eq!(ladders.map(|ladder| ladder.highest()), [Some(17e4), Some(17e3)]);
    }

    #[test]
    fn a_broker_gets_every_listed_rate_but_no_share_above_its_limit() {
        for (tries_all, expected) in [(true, [2, 2, 2]), (false, [2, 2, 1])] {
            let mut ladders = Ladders::listed(vec![1.0, 2.0, 3.0], tries_all, 2);
            let mut tried = Vec::new();
            while let Some((rate, climbers)) = ladders.advance() {
                tried.push(climbers.len());
                for at in climbers {
                    ladders.searches[at].record(rate, at == 0 || rate != 2.0);
                }
            }
            assert_eq!(tried, expected);
            let found = Vec::from_iter(ladders.searches.iter().map(Search::highest));
            assert_eq!(found, [Some(3.0), Some(1.0)], "a rate above a failed one is no limit");
        }
    }

    #[test]
    fn a_rate_near_the_limit_is_found_in_few_runs() {
        for limit in (10..10_000).map(|hundreds| f64::from(hundreds) * 100.0) {
            let (tried, ladder) = climb(limit);
            let found = ladder.highest().expect("the first step holds");
            assert!(found <= limit && found * 1.4 >= limit, "{limit}: {found}");
            assert!(tried.len() <= 9, "{limit}: {tried:?}");
        }
    }

    #[test]
    fn it_ends_at_the_highest_step_and_where_the_first_fails() {
        let (tried, ladder) = climb(f64::INFINITY);
        assert_eq!(tried, [1e3, 3e3, 1e4, 3e4, 1e5, 3e5, 1e6, 3e6, 1e7]);
        assert_eq!((ladder.highest(), ladder.lowest_failed()), (Some(1e7), None));
        let (tried, ladder) = climb(500.0);
        assert_eq!(tried, [1e3]);
        assert_eq!((ladder.highest(), ladder.lowest_failed()), (None, Some(1e3)));
    }
    #[test]
    fn it_says_what_it_found() {
        let minute = Some(Span(std::time::Duration::from_secs(60)));
        let (_, found) = climb(20_000.0);
        let slow = Cause::Other.with("kafka: the target does not sustain the rate");
        let slow = Some(&slow);
        assert_eq!(
            sentence(&found, slow, None),
            "17,000 records/s held; 23,000 did not: kafka: the target does not sustain the rate"
        );
        let busy = Cause::GeneratorSaturated.with("kafka: a core of the generator was saturated");
        let text = sentence(&found, Some(&busy), minute);
        assert!(text.contains("the load generator was at its limit"), "{text}");
        let end = "The time limit (60s) was reached before the rates in between were tried";
        assert!(text.ends_with(end), "{text}");
        let (_, all) = climb(f64::INFINITY);
        assert_eq!(
            sentence(&all, None, None),
            "10,000,000 records/s held, which is the highest rate that the search tries"
        );
        assert!(
            sentence(&all, None, minute)
                .ends_with("higher rates were not tried, because the time limit (60s) was reached")
        );
        let (_, none) = climb(1.0);
        assert!(sentence(&none, slow, None).starts_with("1,000 records/s did not hold: kafka: "));
    }
}
