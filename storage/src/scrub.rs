//! The scrubber reads cold data, to find bit rot while the data can still be restored from
//! elsewhere. Each shard has one. It reads complete and synced segments, at a rate that the
//! scrubbers of a device share.

use ringlane_batch::Offset;

use crate::error::ReadError;
use crate::log::Log;
use crate::log::aborted_check::scrub_index;
use crate::log::read::damage::{complete_segments, scrub_segment};

/// What a pass over the logs came to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubReport {
    /// Bytes read.
    pub bytes: u64,
    /// Damaged ranges that were not known before.
    pub damaged_ranges: u64,
}

/// A shard's scrubber.
pub struct Scrubber {
    /// The most that all scrubbers together read from one device.
    bytes_per_second: u64,
}

impl Scrubber {
    /// Returns a scrubber that has read nothing yet.
    ///
    /// # Panics
    /// When the rate is 0: then there should be no scrubber.
    pub fn new(bytes_per_second: u64) -> Self {
        assert!(bytes_per_second > 0, "a scrubber that may not read is not made");
        Self { bytes_per_second }
    }

    /// Reads every complete segment of `log` below its recovery point. The log remembers the
    /// damage, and reports it once. It also reports a segment that cannot be read at all.
    pub async fn scrub(&self, log: &Log) -> ScrubReport {
        let mut report = ScrubReport::default();
        let add = async |_, scrubbed: ScrubReport| {
            report.bytes += scrubbed.bytes;
            report.damaged_ranges += scrubbed.damaged_ranges;
        };
        self.scrub_from(log, Offset::ZERO, add).await;
        report
    }

    /// Like [`Self::scrub`], for the segments that begin at `from` or later. After each it calls
    /// `passed` with the offset from which to resume.
    pub async fn scrub_from(
        &self,
        log: &Log,
        from: Offset,
        mut passed: impl AsyncFnMut(Offset, ScrubReport),
    ) {
        for base in complete_segments(log).into_iter().filter(|base| *base >= from) {
            match self.scrub_one(log, base).await {
                Ok(scrubbed) => passed(base.plus(1), scrubbed).await,
                // Retention, compaction or a deletion took it away in the meantime.
                Err(_) if !complete_segments(log).contains(&base) => {}
                Err(error) => {
                    let log = log.directory();
                    tracing::error!(log = %log.display(), segment = base.0, %error, "cannot be scrubbed");
                }
            }
        }
    }

    async fn scrub_one(&self, log: &Log, base: Offset) -> std::io::Result<ScrubReport> {
        let scrubbed = scrub_segment(log, base, async |bytes| self.pay(log, bytes).await).await?;
        match scrub_index(log, base, async |bytes| self.pay(log, bytes).await).await {
            Err(ReadError::Disk(reason)) => return Err(std::io::Error::other(reason)),
            // The log has reported damaged batches itself.
            _checked_or_gone => {}
        }
        Ok(ScrubReport { bytes: scrubbed.bytes, damaged_ranges: scrubbed.found })
    }

    /// Waits until `bytes` more may have been read.
    async fn pay(&self, log: &Log, bytes: u64) {
        log.0.manager().device().admit_scrub(bytes, self.bytes_per_second).await;
    }
}
