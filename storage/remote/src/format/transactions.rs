//! The transactions that the uploaded records leave open. A log that restarts after those records
//! must write their markers again.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_batch::{BatchView, Offset};
use serde::{Deserialize, Serialize};

use super::document::AsOffset;
use super::manifest::Manifest;

/// A transaction whose marker is not uploaded: its producer id and epoch, and its first offset.
#[derive(Serialize, Deserialize, Clone, Copy, PartialEq, Eq, Debug)]
pub struct Unmarked(pub i64, pub i16, #[serde(with = "AsOffset")] pub Offset);

/// What one segment does to the open transactions.
#[derive(Default)]
pub(crate) struct SegmentTransactions {
    /// The producers that have a marker in it.
    marked: BTreeSet<i64>,
    /// By producer: the transaction of its batches after its last marker.
    open: BTreeMap<i64, Unmarked>,
}

impl SegmentTransactions {
    /// Takes the segment's next batch.
    pub(crate) fn observe(&mut self, batch: &BatchView<'_>) {
        let (id, epoch) = (batch.producer_id().0, batch.producer_epoch().0);
        if batch.is_control() {
            self.open.remove(&id);
            self.marked.insert(id);
        } else if batch.is_transactional() && id >= 0 {
            self.open.entry(id).or_insert(Unmarked(id, epoch, batch.base_offset())).1 = epoch;
        }
    }

    /// Updates a manifest that ends before the segment at `base`. `aborting` is what the log's
    /// index says about the end of that segment.
    pub(crate) fn apply(mut self, manifest: &mut Manifest, base: Offset, aborting: Vec<i64>) {
        // A marker may be among records that were lost before their upload.
        let continues = |id: &i64| base == manifest.end && !self.marked.contains(id);
        for earlier in manifest.unmarked.iter().filter(|earlier| continues(&earlier.0)) {
            self.open.entry(earlier.0).or_insert(*earlier).2 = earlier.2;
        }
        // The index of a replica that copied only the tail may lack an earlier transaction.
        let earlier = manifest.aborting.iter().copied().filter(continues);
        let aborting: BTreeSet<i64> = earlier.chain(aborting).collect();
        manifest.aborting = aborting.into_iter().collect();
        manifest.unmarked = self.open.into_values().collect();
    }
}
