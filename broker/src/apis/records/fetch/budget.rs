//! Keeps a response within its limit when several shards read for it.
//!
//! In the first round each shard has an equal share. Partitions that their share cut short then get
//! what is left, in the order of the request. As in Kafka, only the first batch of the response
//! may exceed a limit (KIP-74). Sessions and clients move the partitions that were served to the
//! end, so every partition becomes the first in its turn.

use std::collections::VecDeque;

use crate::apis::records::reading::{Limit, ReadResult};
use crate::partition::Batches;

/// How many partitions a later round reads at most, each in a job of its own.
const GRANTS_MAX: usize = 64;

/// What one partition may read in a later round.
pub(super) struct Grant {
    /// Its place among the results.
    pub(super) index: usize,
    pub(super) bytes_max: usize,
    pub(super) may_exceed: bool,
}

/// A partition that could return more than it has.
pub(super) struct Starved {
    index: usize,
    limit: usize,
    /// What it has returned. A later round reads these bytes again.
    bytes: usize,
}

/// Returns the partitions that have records and returned none, in the order of the request. With
/// `tops_up`, also those that their share cut short.
pub(super) fn starved(
    results: &[ReadResult],
    partition_limits: impl Iterator<Item = usize>,
    tops_up: bool,
) -> VecDeque<Starved> {
    let starved = |(index, (result, limit)): (usize, (&ReadResult, usize))| {
        let bytes = result.batches.len();
        let is_starved = match bytes {
            0 => !result.is_error_or_redirect() && result.seen.is_some_and(|it| !it.is_at_end()),
            // Its lease has moved on, so the same read might need another download.
            _ if result.is_remote => false,
            _ => tops_up && result.cut_by == Some(Limit::Budget) && bytes < limit,
        };
        is_starved.then_some(Starved { index, limit, bytes })
    };
    results.iter().zip(partition_limits).enumerate().filter_map(starved).collect()
}

/// Divides `left_bytes` among the first of `starved`, and removes those. `first_served` is the
/// first result that has batches.
pub(super) fn grant(
    starved: &mut VecDeque<Starved>,
    mut left_bytes: usize,
    first_served: Option<usize>,
) -> Vec<Grant> {
    let mut grants = Vec::new();
    while let Some(&Starved { index, limit, bytes }) =
        starved.front().filter(|_| grants.len() < GRANTS_MAX)
    {
        let may_exceed = grants.is_empty() && first_served.is_none_or(|first| index < first);
        if left_bytes == 0 && !may_exceed {
            break;
        }
        let bytes_max = limit.min(bytes + left_bytes);
        left_bytes -= bytes_max - bytes;
        grants.push(Grant { index, bytes_max, may_exceed });
        starved.pop_front();
    }
    grants
}

/// Drops the batches that exceed `bytes_max` or their partition's limit, except the first ones.
pub(super) fn trim(
    results: &mut [ReadResult],
    partition_limits: impl Iterator<Item = usize>,
    bytes_max: usize,
) {
    let mut used = 0;
    for (result, limit) in results.iter_mut().zip(partition_limits) {
        let len = result.batches.len();
        if used > 0 && len > limit.min(bytes_max.saturating_sub(used)) {
            (result.batches, result.has_more) = (Batches::default(), true);
            result.aborted.iter_mut().for_each(Vec::clear);
        } else {
            used += len;
        }
    }
}
