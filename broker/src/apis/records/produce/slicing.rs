//! Divides the batches that a request has for one shard into jobs. A job validates and appends its
//! batches without yielding, so that no later request overtakes them. Shards yield between jobs.

use std::collections::VecDeque;

use ringlane_batch::{BatchView, Codec};

use super::append::PartitionAppend;

/// The work of one job, in bytes of uncompressed batches. A larger batch is a job of its own.
const JOB_COST_MAX: usize = 1 << 20;

/// What a batch costs whatever its size.
const BATCH_COST_MIN: usize = 4 << 10;

/// Decompressing a batch costs about this many times as much as checking and copying its bytes.
const COMPRESSED_COST_FACTOR: usize = 16;

/// The cost of the batches that a job has taken.
#[derive(Default)]
pub(super) struct Job(usize);

impl Job {
    /// Adds a batch. Returns false if it does not fit, and so begins the next job.
    pub(super) fn takes(&mut self, records: &[u8]) -> bool {
        self.add(cost(records))
    }

    fn add(&mut self, cost: usize) -> bool {
        let fits = self.0 == 0 || self.0 + cost <= JOB_COST_MAX;
        self.0 = if fits { self.0 + cost } else { cost };
        fits
    }
}

/// Returns `batches` in order. The usual request is one job, which keeps the allocation.
pub(super) fn jobs(batches: Vec<PartitionAppend>) -> impl Iterator<Item = Vec<PartitionAppend>> {
    let mut batches = VecDeque::from(batches);
    std::iter::from_fn(move || {
        let mut job = Job::default();
        match batches.iter().take_while(|batch| job.takes(&batch.records)).count() {
            0 => None,
            len if len == batches.len() => Some(std::mem::take(&mut batches).into()),
            len => Some(batches.drain(..len).collect()),
        }
    })
}

fn cost(records: &[u8]) -> usize {
    let codec = BatchView::parse(records).and_then(|batch| batch.codec());
    let factor = if matches!(codec, Ok(Codec::None)) { 1 } else { COMPRESSED_COST_FACTOR };
    factor * records.len().max(BATCH_COST_MIN)
}

#[test]
fn a_job_has_at_least_one_batch_and_otherwise_keeps_to_its_cost() {
    let len = |costs: &[usize]| {
        let mut job = Job::default();
        costs.iter().take_while(|cost| job.add(**cost)).count()
    };
    assert_eq!(len(&[]), 0);
    assert_eq!(len(&[2 * JOB_COST_MAX, 1]), 1);
    assert_eq!(len(&[1, JOB_COST_MAX, 1]), 1);
    assert_eq!(len(&[JOB_COST_MAX / 4; 9]), 4);
}
