//! Holds a log's remainders back during a replay. A later sync has usually written their blocks,
//! and writing a part of such a block again would first read it from the disk.

use ringlane_reactor::DirectFile;

use crate::journal::{Entry, EntryHead};

/// The remainders that no sync entry has made obsolete, in the order of the journal.
#[derive(Default)]
pub(super) struct HeldRemainders(Vec<(EntryHead, Vec<u8>)>);

impl HeldRemainders {
    pub(super) fn add(&mut self, entry: &Entry<'_>) {
        self.0.push((entry.head, entry.payload.to_vec()));
    }

    /// Drops those whose whole block the sync entry of `sync` covers. A sync in a later segment
    /// need not have touched an earlier one.
    pub(super) fn synced(&mut self, sync: &EntryHead) {
        let block = |head: &EntryHead| head.position as usize / DirectFile::BLOCK_BYTES;
        let is_covered =
            |held: &EntryHead| held.segment_base == sync.segment_base && block(held) < block(sync);
        self.0.retain(|(held, _)| !is_covered(held));
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        self.0.iter().map(|(head, payload)| Entry { head: *head, payload })
    }
}
