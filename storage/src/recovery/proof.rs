//! What the journal proves of batches that bypassed it. Startup and `ringlane log recovery` both
//! ask here whether an invalid batch is a torn tail or the loss of acknowledged records.

use std::path::Path;

use ringlane_batch::{BatchView, LeaderEpoch, Offset};

use crate::journal::{Entry, EntryKind};
use crate::kafka_files::names::FileKind;
use crate::segment::Batch;

/// A boundary between batches up to which a log was synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SyncPoint {
    pub(crate) base: Offset,
    pub(crate) position: u64,
    pub(crate) offset: Offset,
    /// No batch before it has a later leader epoch. `NONE` if that is not known.
    pub(crate) epoch: LeaderEpoch,
}

impl SyncPoint {
    /// Returns whether `batch` of the segment `base` lies before this point, but has a later offset
    /// or epoch. The checksum covers neither, and the replica would skip records or not truncate.
    pub(crate) fn contradicts(&self, base: Offset, batch: &Batch, log_start: Offset) -> bool {
        // After an unclean election, an older epoch can follow the deleted batches.
        let has_epoch = self.epoch > LeaderEpoch::NONE && batch.last_offset >= log_start;
        let is_later =
            batch.last_offset >= self.offset || has_epoch && batch.leader_epoch > self.epoch;
        is_later && (base, batch.end()) <= (self.base, self.position)
    }

    /// Returns the problem of a log whose valid batches end at `position` of the segment `base`.
    pub(crate) fn loss(&self, base: Offset, position: u64) -> Option<String> {
        ((base, position) < (self.base, self.position)).then(|| {
            format!(
                "the valid batches end at byte {position} of {}, but the log was synced up to \
                 offset {}: records that were acknowledged are lost; put the segments back from \
                 a copy or a replica, or remove the log's .kept file, which a start leaves in \
                 journal/, to truncate the log there",
                FileKind::Segment.path(Path::new(""), base).display(),
                self.offset
            )
        })
    }
}

/// The sum of a log's journal entries after its checkpoint.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Proof {
    /// The last sync entry, or a later truncation below it or below the checkpoint.
    synced: Option<SyncPoint>,
    /// Every batch before this offset was synced, or is written again by the replay.
    end: Option<Offset>,
}

impl Proof {
    /// Takes the next entry of a log whose checkpoint has `recovery_point`.
    pub(crate) fn take(&mut self, entry: &Entry<'_>, recovery_point: Offset) {
        let (head, end) = (&entry.head, self.end.get_or_insert(recovery_point));
        let (base, offset) = (head.segment_base, head.base_offset);
        let epoch = self.synced.map_or(LeaderEpoch::NONE, |synced| synced.epoch);
        let point = SyncPoint { base, position: u64::from(head.position), offset, epoch };
        match head.kind {
            EntryKind::Batch if entry.is_segment_sync() => {
                let epoch = entry.synced_epoch().unwrap_or(LeaderEpoch::NONE);
                self.synced = Some(SyncPoint { epoch, ..point });
                *end = offset.max(*end);
            }
            EntryKind::Batch if offset == *end && entry.remainder().is_none() => {
                *end = BatchView::parse(entry.payload).map_or(offset, |batch| batch.next_offset());
            }
            EntryKind::Truncate => {
                // The scan will begin before the checkpoint, which has synced all that stays.
                let checkpointed = (offset < recovery_point).then_some(point);
                self.synced = self.synced.map(|synced| synced.min(point)).or(checkpointed);
                *end = offset.min(*end);
            }
            EntryKind::Batch | EntryKind::LogStart => {}
        }
    }

    pub(crate) fn has_sync(&self) -> bool {
        self.synced.is_some()
    }

    /// Returns the point that a scan must reach, if it answers for the records from `from` on.
    /// Earlier segments may have been compacted or deleted since their sync.
    pub(crate) fn synced_after(&self, from: Offset) -> Option<SyncPoint> {
        self.synced.filter(|synced| synced.offset > from)
    }

    /// Returns the offset from which scanned batches may be in the page cache alone. `None` if the
    /// log has no entries after its checkpoint.
    pub(crate) fn end(&self) -> Option<Offset> {
        self.end
    }
}
