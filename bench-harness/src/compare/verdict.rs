//! Whether the rounds of a comparison show a difference. Pure: ratios in, a verdict out.
//!
//! A round gives one ratio, so a slow minute of the host affects both of its terms. The interval is
//! Student's, at 95 %, over the logarithms of those ratios.

use statrs::distribution::{ContinuousCDF, StudentsT};
use statrs::statistics::Statistics;

/// With fewer rounds, nothing is concluded.
pub(super) const ROUNDS_MIN: usize = 3;

/// A smaller factor is no difference. A winner's whole interval lies beyond it.
const MARGIN: f64 = 1.05;

/// What must remain of a lead in the worst case. The bound of a pause is nearly exact, so without
/// a margin one comparison of equal brokers in 40 would find a winner.
const WORST_CASE_MARGIN: f64 = 1.02;

/// "No difference" needs an interval that rules this factor out: a fifth less throughput.
const RESOLUTION: f64 = 1.25;

/// The reason for no conclusion when only the interval is too wide.
pub(super) const VARYING: &str = "the rounds vary too much";

/// What is known of the second broker's figure, compared with the first's.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Verdict {
    Higher,
    Lower,
    NoDifference,
    /// With the reasons.
    NoConclusion(Vec<String>),
}

/// The interval of `ratio`, which is that of all records, from the ratios of its `rounds`.
pub(super) fn interval(ratio: f64, rounds: &[f64]) -> Option<[f64; 2]> {
    let logs: Vec<f64> = rounds.iter().map(|ratio| ratio.ln()).collect();
    if logs.len() < 2 || logs.iter().any(|log| !log.is_finite()) {
        return None;
    }
    let (count, mean) = (logs.len() as f64, logs.iter().mean());
    let student = StudentsT::new(0.0, 1.0, count - 1.0).ok()?.inverse_cdf(0.975);
    let reach = student * logs.iter().std_dev() / count.sqrt();
    // One stall can move a percentile of all records far from the rounds' mean.
    Some([f64::min((mean - reach).exp(), ratio), f64::max((mean + reach).exp(), ratio)])
}

/// The verdict on `ratio`. Any of `obstacles` prevents one, however clear the figures are.
pub(super) fn decide(ratio: f64, rounds: &[f64], mut obstacles: Vec<String>) -> Verdict {
    let bounds = interval(ratio, rounds);
    if rounds.len() < ROUNDS_MIN {
        obstacles.push(format!("a verdict needs {ROUNDS_MIN} rounds"));
    } else if bounds.is_none() {
        obstacles.push("the figure was zero in a round".into());
    }
    let Some([low, high]) = bounds.filter(|_| obstacles.is_empty()) else {
        return Verdict::NoConclusion(obstacles);
    };
    let is_small = (1.0 / MARGIN..=MARGIN).contains(&ratio) || (low..=high).contains(&1.0);
    // One outlier must not block a verdict however many rounds follow it.
    let dissent_max = rounds.len().saturating_sub(4) / 4;
    let agree =
        |is_against: fn(&&f64) -> bool| rounds.iter().filter(is_against).count() <= dissent_max;
    if low > MARGIN && agree(|round| **round <= 1.0) {
        Verdict::Higher
    } else if high < 1.0 / MARGIN && agree(|round| **round >= 1.0) {
        Verdict::Lower
    } else if is_small && low > 1.0 / RESOLUTION && high < RESOLUTION {
        Verdict::NoDifference
    } else {
        Verdict::NoConclusion(vec![VARYING.into()])
    }
}

/// Whether `verdict` still holds with an interval that gives the benefit of a doubt to the other
/// broker.
pub(super) fn survives(verdict: &Verdict, [low, high]: [f64; 2]) -> bool {
    match verdict {
        Verdict::Higher => low > WORST_CASE_MARGIN,
        Verdict::Lower => high < 1.0 / WORST_CASE_MARGIN,
        Verdict::NoDifference => low > 1.0 / RESOLUTION && high < RESOLUTION,
        Verdict::NoConclusion(_) => true,
    }
}

pub(super) fn geometric_mean(rounds: &[f64]) -> f64 {
    (rounds.iter().map(|ratio| ratio.ln()).sum::<f64>() / rounds.len() as f64).exp()
}

/// Whether only the spread of these ratios prevents a verdict, so that more rounds may bring one.
pub(super) fn needs_more_rounds(rounds: &[f64]) -> bool {
    let mean = geometric_mean(rounds);
    rounds.len() >= ROUNDS_MIN
        && mean.is_normal()
        && matches!(decide(mean, rounds, Vec::new()), Verdict::NoConclusion(_))
}

#[cfg(test)]
mod tests {
    use ringlane_reactor::Rng;

    use super::*;
    use crate::compare::ROUNDS;

    const COMPARISONS: u64 = 2_000;

    /// A factor around 1 whose logarithm is nearly normal, with this standard deviation.
    fn noise(rng: &mut Rng, deviation: f64) -> f64 {
        let sum: f64 = (0..12).map(|_| rng.below(1 << 20) as f64 / f64::from(1 << 20)).sum();
        ((sum - 6.0) * deviation).exp()
    }

    /// The share of comparisons that end as `wanted`. Trials vary by `deviation`, and the host's
    /// speed varies by another 10 % from round to round.
    fn share(true_ratio: f64, deviation: f64, wanted: &[Verdict]) -> f64 {
        let compare = |seed| {
            let rng = &mut Rng::new(seed);
            let (mut sums, mut rounds) = ((0.0, 0.0), Vec::new());
            while rounds.len() < ROUNDS
                || rounds.len() % 2 == 1
                || rounds.len() < 2 * ROUNDS && needs_more_rounds(&rounds)
            {
                let host = noise(rng, 0.1);
                let [first, second] =
                    [host, host * true_ratio].map(|mean| mean * noise(rng, deviation));
                sums = (sums.0 + first, sums.1 + second);
                rounds.push(second / first);
            }
            decide(sums.1 / sums.0, &rounds, Vec::new())
        };
        let count = (0..COMPARISONS).map(compare).filter(|found| wanted.contains(found)).count();
        count as f64 / COMPARISONS as f64
    }

    #[test]
    fn equal_brokers_show_no_difference_in_19_of_20() {
        for deviation in [0.01, 0.03, 0.05, 0.08] {
            let found = share(1.0, deviation, &[Verdict::NoDifference]);
            assert!(found >= 0.95, "{deviation}: {found}");
        }
    }

    #[test]
    fn a_slowdown_of_a_fifth_is_found() {
        for deviation in [0.01, 0.03, 0.05] {
            let found = share(0.8, deviation, &[Verdict::Lower]);
            assert!(found >= 0.95, "less throughput, {deviation}: {found}");
            let found = share(1.2, deviation, &[Verdict::Higher]);
            assert!(found >= 0.9, "more latency, {deviation}: {found}");
        }
    }

    #[test]
    fn on_a_noisy_host_a_wrong_verdict_is_rare() {
        for deviation in [0.1, 0.3] {
            // Each further pair of rounds is another chance to err. The sum stays within the 5 %
            // that the interval promises.
            assert!(share(1.0, deviation, &[Verdict::Higher, Verdict::Lower]) < 0.05);
            assert!(share(0.8, deviation, &[Verdict::Higher, Verdict::NoDifference]) < 0.03);
        }
    }

    #[test]
    fn the_interval_is_students() {
        // The logarithms are 0, 1 and 2: a mean of 1, and a standard error of 1 / sqrt(3).
        let rounds = [0.0, 1.0, 2.0].map(f64::exp);
        let [low, high] = interval(rounds[1], &rounds).expect("three rounds").map(f64::ln);
        assert!((low + 1.484).abs() < 1e-3 && (high - 3.484).abs() < 1e-3, "{low} {high}");
    }

    #[test]
    fn further_rounds_outweigh_an_outlier() {
        let rounds = [1.02, 0.7, 0.75, 0.72, 0.8, 0.74, 0.71, 0.77];
        assert!(needs_more_rounds(&rounds[..6]));
        assert_eq!(decide(0.77, &rounds, Vec::new()), Verdict::Lower);
    }

    #[test]
    fn clear_figures_are_not_enough() {
        let is_open = |verdict| matches!(verdict, Verdict::NoConclusion(_));
        assert_eq!(decide(3.0, &[3.0; 3], Vec::new()), Verdict::Higher);
        assert!(is_open(decide(3.0, &[3.0; 3], vec!["cold".into()])));
        assert!(is_open(decide(3.0, &[3.0; 2], Vec::new())));
        assert!(is_open(decide(0.1, &[3.0; 6], Vec::new())), "all records say otherwise");
        assert!(is_open(decide(3.0, &[3.0, 3.0, 3.0, 3.0, 3.0, 0.99], Vec::new())));
        assert!(is_open(decide(0.0, &[0.0; 3], Vec::new())));
    }
}
