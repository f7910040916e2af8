//! Measures a device's bandwidth for the metrics. Nothing decides by it.

use std::time::Duration;

use crate::clock::Instant;

const PERIOD: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Bandwidth {
    /// The most that this process has written in a period with a standing queue.
    pub(crate) bytes_per_second: Option<f64>,
    began: Instant,
    bytes: u64,
}

impl Bandwidth {
    pub(crate) fn raise(&mut self, bytes_per_second: f64) {
        self.bytes_per_second = Some(self.bytes_per_second.unwrap_or(0.0).max(bytes_per_second));
    }

    pub(crate) fn wrote(&mut self, now: Instant, bytes: u64, is_saturated: bool) {
        self.bytes += bytes;
        let elapsed = now - self.began;
        if elapsed >= PERIOD {
            if is_saturated {
                self.raise(self.bytes as f64 / elapsed.as_secs_f64());
            }
            (self.began, self.bytes) = (now, 0);
        }
    }
}

#[test]
fn only_a_saturated_device_shows_its_bandwidth() {
    let (mut bandwidth, mut now) = (Bandwidth::default(), Instant::default());
    let seen = [(900, false), (500, true), (100, true)].map(|(bytes, is_saturated)| {
        now = now + PERIOD;
        bandwidth.wrote(now, bytes, is_saturated);
        bandwidth.bytes_per_second
    });
    assert_eq!(seen, [None, Some(500.0), Some(500.0)]);
}
