//! Estimates how well a topic's next batch will compress, with the steps of Java's
//! `CompressionRatioEstimator`, so that `batch.size` bounds the compressed bytes.

/// The estimate follows a better ratio slowly, because a batch that is too large must be split.
const IMPROVING_STEP: f32 = 0.005;
const DETERIORATING_STEP: f32 = 0.05;
const MARGIN: f32 = 1.05;

/// Compressed over uncompressed bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct CompressionRatio(f32);

impl Default for CompressionRatio {
    fn default() -> Self {
        Self(1.0)
    }
}

impl CompressionRatio {
    /// What an uncompressed byte counts against the size of a batch.
    pub(super) fn weight(self) -> f32 {
        self.0 * MARGIN
    }

    pub(super) fn observe(&mut self, ratio: f32) {
        if ratio > self.0 {
            self.0 = ratio.max(self.0 + DETERIORATING_STEP);
        } else {
            self.0 = ratio.max(self.0 - IMPROVING_STEP);
        }
    }
}

#[test]
fn the_estimate_improves_slowly_and_deteriorates_at_once() {
    let mut estimate = CompressionRatio::default();
    (0..60).for_each(|_| estimate.observe(0.5));
    assert!((estimate.0 - 0.7).abs() < 1e-3, "{estimate:?}");
    (0..60).for_each(|_| estimate.observe(0.5));
    assert_eq!(estimate.0, 0.5);
    estimate.observe(0.9);
    assert_eq!(estimate.0, 0.9);
}
