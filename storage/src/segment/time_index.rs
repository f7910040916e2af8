//! `.timeindex` says up to where no record is newer than a timestamp (Kafka's `TimeIndex`). An
//! entry has 12 bytes: the timestamp as i64, and the offset relative to the segment's base as i32.
//! The offset is the last one of the batch with that timestamp.

use ringlane_batch::{Offset, TimestampMs};
use ringlane_reactor::File;

use super::index::{IndexEntry, search_synced};
use super::offset_index::relative;

/// The largest timestamp of all batches up to `offset`, where the batch with it ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeEntry {
    pub(crate) timestamp: TimestampMs,
    pub(crate) offset: Offset,
}

impl IndexEntry for TimeEntry {
    const LEN: usize = 12;

    fn encode(&self, base: i64, bytes: &mut Vec<u8>) {
        bytes.extend(self.timestamp.0.to_be_bytes());
        bytes.extend(relative(self.offset, base).to_be_bytes());
    }

    fn decode(base: i64, bytes: &[u8]) -> Self {
        let (timestamp, offset) = bytes.split_at(8);
        let timestamp = i64::from_be_bytes(timestamp.try_into().expect("an entry has 12 bytes"));
        let offset = u32::from_be_bytes(offset.try_into().expect("an entry has 12 bytes"));
        let offset = Offset(base).plus(i64::from(offset));
        Self { timestamp: TimestampMs(timestamp), offset }
    }
}

/// Returns how many of the `count` entries in the file point below `offset`, and the last of them.
/// It reads only the synced part.
pub(crate) async fn below(
    file: &File,
    base: Offset,
    count: u32,
    offset: Offset,
) -> std::io::Result<(u32, Option<TimeEntry>)> {
    search_synced(file, base, count, offset, |entry: &TimeEntry| entry.offset).await
}
