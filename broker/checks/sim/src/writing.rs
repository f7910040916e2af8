//! How the brokers of a seed write. With the default threshold, no simulated load would bypass the
//! journal.

use std::time::Duration;

use ringlane_reactor::Rng;

/// With so much padding, most batches are larger than the write buffer takes.
const MOSTLY_PADDED_FROM: u64 = 26_000;

/// The settings of a run's brokers, and the batches that they need.
#[derive(Default)]
pub(crate) struct Writing {
    pub(crate) settings: Vec<String>,
    /// Some batches get a key of up to this many bytes: only whole blocks are written directly.
    pub(crate) padding_bytes_max: u64,
    /// Under load the disks become this slow, so that commits queue and logs change their routes.
    pub(crate) disk_latency: Option<Duration>,
}

impl Writing {
    pub(crate) fn of_seed(seed: u64) -> Self {
        // A generator of its own leaves the rest of the seed's run as it is.
        let mut rng = Rng::new(seed ^ 0x0077_7269_7465);
        if rng.one_in(2) {
            return Self::default();
        }
        let bytes = [0, 300, 1000, 4000, 12_000][rng.below(5) as usize];
        let writer = ["cached", "direct", "adaptive"][rng.below(3) as usize];
        let mut settings = vec![
            format!("ringlane.journal.bypass.bytes={bytes}"),
            format!("ringlane.segment.writer={writer}"),
        ];
        if rng.one_in(3) {
            settings.push(format!("ringlane.log.buffer.bytes={}", rng.below(4) << 26));
        }
        if rng.one_in(2) {
            // Journals then grow, and are opened when a shard first needs them.
            settings.push("ringlane.journal.auto.size=true".to_owned());
        }
        if writer == "cached" {
            return Self { settings, ..Self::default() };
        }
        settings.push(format!("ringlane.segment.direct.bytes={}", 20_000 + rng.below(60_000)));
        settings.push("log.segment.bytes=32768".to_owned());
        if bytes <= 4096 && !rng.one_in(3) {
            return Self { settings, padding_bytes_max: 14_000, disk_latency: None };
        }
        settings[0] = format!("ringlane.journal.bypass.bytes={}", 12_000 << rng.below(3));
        settings.push("ringlane.journal.bypass.auto=true".to_owned());
        let disk_latency = rng.one_in(2).then(|| Duration::from_millis(20 + rng.below(60)));
        if disk_latency.is_none() && rng.one_in(2) {
            // Batches that bypass the journal alternate with those that no buffer takes.
            settings[0] = "ringlane.journal.bypass.bytes=21000".to_owned();
            return Self { settings, padding_bytes_max: MOSTLY_PADDED_FROM, disk_latency: None };
        }
        let drive = ["slow", "auto", "fast"][rng.below(3) as usize];
        settings.push(format!("ringlane.journal.bypass.drive={drive}"));
        // The write buffer takes no batch above 16 KiB.
        Self { settings, padding_bytes_max: 22_000, disk_latency }
    }
}

/// Returns whether the journals take their space only as they are written, as in `ringlane dev`.
pub(crate) fn has_sparse_journals(seed: u64) -> bool {
    Rng::new(seed ^ 0x7370_6172_7365).one_in(4)
}

/// Returns the length of a batch's key, where `most` is [`Writing::padding_bytes_max`].
pub(crate) fn draw_padding(most: u64, rng: &mut Rng) -> u64 {
    match most {
        MOSTLY_PADDED_FROM.. if !rng.one_in(4) => most - rng.below(9_000),
        1.. if rng.one_in(5) => rng.below(most),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coverage::Coverage;

    /// Runs seeds that write directly until they have reached the `wanted` steps.
    fn run_until(run: impl Fn(u64), wanted: impl Fn(&str) -> bool) {
        Coverage::install();
        let mut unreached = Coverage::take().unreached();
        unreached.retain(|row| row.strip_prefix("storage: ").is_some_and(&wanted));
        for seed in (0..600).filter(|seed| Writing::of_seed(*seed).padding_bytes_max > 0) {
            run(seed);
            let missed = Coverage::take().unreached();
            unreached.retain(|row| missed.contains(row));
            if unreached.is_empty() {
                return;
            }
        }
        panic!("never reached: {unreached:?}");
    }

    /// A cluster's seed takes ten times as long, so those need not repeat the rare steps.
    #[test]
    fn the_seeds_bypass_the_journal_and_recover_from_that() {
        run_until(|seed| _ = crate::seeds::run(seed), |_| true);
        let is_rare = |step: &str| step.starts_with("route") || step == "remainder-recovered";
        run_until(|seed| _ = crate::multi_broker::seeds::run(seed, 3), |step| !is_rare(step));
    }
}
