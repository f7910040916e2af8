//! Checks the batches that a read returns. Each must have its checksum and fit its neighbours, as
//! the checksum leaves out the base offset (docs/internals/decisions.md, 7).

use std::io;
use std::ops::Range;

use bytes::Bytes;
use ringlane_batch::{BatchView, LeaderEpoch, Offset, batches, stamp};

use super::damage::between;
use crate::kafka_files::leader_epochs::LeaderEpochs;
use crate::segment::walk::ReadHeaders;
use crate::segment::{
    Located, ReadBatches, ReadRequest, Source, batch_bytes, is_index_fault, locate, read_batches,
};
use crate::types::DamagedRange;

/// What a read comes to when every batch is checked.
pub(crate) enum Trusted {
    /// Whole batches, and the offset behind them.
    Batches(Bytes, Offset),
    /// The segment has no batch from there on.
    Nothing,
    /// The first batch is none that can be trusted.
    Damage(String),
}

/// Reads between the known damaged ranges, and returns the batches before the first bad one. Spans
/// need not check them again if `epoch_at` confirms their leader epochs.
pub(crate) async fn read_trusted(
    source: &Source,
    damage: &[DamagedRange],
    wanted: ReadRequest,
    epoch_at: impl Fn(Offset) -> LeaderEpoch,
) -> io::Result<Trusted> {
    let source = between(source, damage, wanted.from);
    let read = match read_batches(&source, wanted).await {
        Ok(Some(read)) if read.bytes.is_empty() => return nothing_fits(&source, wanted).await,
        Ok(Some(read)) => read,
        Ok(None) if damage.iter().all(|range| range.offsets.end <= wanted.from) => {
            return Ok(Trusted::Nothing);
        }
        Ok(None) => {
            return Ok(Trusted::Damage(
                "the read ended before a batch that is known to be \
            damaged"
                    .into(),
            ));
        }
        Err(error) if error.kind() == io::ErrorKind::InvalidData && !is_index_fault(&error) => {
            return Ok(Trusted::Damage(error.to_string()));
        }
        Err(error) => return Err(error),
    };
    let ReadBatches { bytes, next_offset, first, preceding } = read;
    // Either compaction has left a gap, or a wrong length or offset delta has misled the search.
    if let Some(preceding) = preceding.filter(|_| first.base > wanted.from)
        && !is_intact(&source, &preceding).await?
    {
        return Ok(Trusted::Damage("the checksum of the previous batch does not match".into()));
    }
    let start = preceding.map_or(source.base, |preceding| preceding.last.plus(1));
    let mut checked = Checked::within(start..source.end);
    let mut damage = batches(&bytes).find_map(|batch| checked.take(batch.ok()).err());
    if damage.is_none() && checked.leaves_out_some() {
        // A damaged batch says nothing about this one.
        let following = source.header_at(first.position + checked.len as u64).await.ok().flatten();
        damage = following.and_then(|following| checked.precedes(following.base).err());
    }
    let range = first.position..first.position + checked.len as u64;
    let has_its_epoch =
        |batch: BatchView<'_>| batch.leader_epoch() == epoch_at(batch.last_offset());
    if let Some((reactor, pages)) = &source.pages
        && pages.has_unchecked(range.clone())
        && batches(&bytes[..checked.len]).flatten().all(has_its_epoch)
    {
        pages.note_checked(reactor, range);
    }
    match damage {
        Some(what) if checked.len == 0 => Ok(Trusted::Damage(what.into())),
        Some(_) => Ok(Trusted::Batches(bytes.slice(..checked.len), checked.next)),
        None => Ok(Trusted::Batches(bytes, next_offset)),
    }
}

pub(super) async fn is_intact(source: &Source, batch: &Located) -> io::Result<bool> {
    let bytes = batch_bytes(source, batch).await?;
    Ok(BatchView::parse(&bytes).is_ok_and(|batch| batch.crc_is_valid()))
}

/// Returns `bytes` with the leader epochs that the log has recorded for them. The checksum does not
/// cover a batch's epoch, and a follower would take a wrong one for a diverging log.
pub(crate) fn with_recorded_epochs(bytes: Bytes, epochs: &LeaderEpochs) -> Bytes {
    let (mut corrected, mut position) = (None, 0);
    for batch in batches(&bytes).flatten() {
        let (base, epoch) = (batch.base_offset(), epochs.epoch_at(batch.last_offset()));
        if epoch != batch.leader_epoch() && epoch > LeaderEpoch::NONE {
            let (offset, found) = (base.0, batch.leader_epoch().0);
            tracing::warn!(
                offset,
                found,
                "serving a damaged batch header with leader epoch {epoch}"
            );
            stamp(&mut corrected.get_or_insert_with(|| bytes.to_vec())[position..], base, epoch);
        }
        position += batch.len();
    }
    corrected.map_or(bytes, Bytes::from)
}

/// The trusted batches of a read so far.
struct Checked {
    /// Bytes of them, and the offset behind them.
    len: usize,
    next: Offset,
    /// Both as they were before the last of them.
    before: (usize, Offset),
    /// Where the last of them begins.
    last_base: Offset,
    /// Where the segment ends. Its last batch has no following one that would show a wrong offset.
    end: Offset,
}

impl Checked {
    fn within(Range { start, end }: Range<Offset>) -> Self {
        Self { len: 0, next: start, before: (0, start), last_base: start, end }
    }

    /// Adds the next batch, which may be none.
    fn take(&mut self, batch: Option<BatchView<'_>>) -> Result<(), &'static str> {
        let batch = batch.filter(BatchView::crc_is_valid).ok_or("the checksum does not match")?;
        if self.len > 0 {
            self.precedes(batch.base_offset())?;
        }
        if batch.last_offset() >= self.end {
            return Err("the batch's last offset is outside the segment's range");
        }
        self.before = (self.len, self.next);
        self.last_base = batch.base_offset();
        (self.len, self.next) = (self.len + batch.len(), batch.next_offset());
        Ok(())
    }

    /// Returns whether there is a gap before the last batch. Either compaction left it, or the base
    /// offset is wrong, which the checksum does not cover.
    fn leaves_out_some(&self) -> bool {
        self.last_base > self.before.1
    }

    /// Returns whether a batch at `base` may follow. If not, one of the two has a wrong offset. It
    /// is the last one's if `base` would follow the batch before that.
    fn precedes(&mut self, base: Offset) -> Result<(), &'static str> {
        if base >= self.next {
            return Ok(());
        }
        if self.leaves_out_some() && base >= self.before.1 {
            (self.len, self.next) = self.before;
        }
        Err("the batch offsets are out of order")
    }
}

/// Judges a first batch that is too long or reaches too far. Damage in its header may be the
/// reason.
async fn nothing_fits(source: &Source, wanted: ReadRequest) -> io::Result<Trusted> {
    let first = locate(source, wanted.from).await?;
    let fits = |first: &Located| {
        first.last < wanted.until && (wanted.at_least_one || first.len <= wanted.max_bytes)
    };
    if first.as_ref().is_some_and(fits) {
        return Ok(Trusted::Damage("the batch header changed between two reads".into()));
    }
    if let Some(first) = first.filter(|first| first.last >= wanted.until) {
        // The checksum does not cover the base offset.
        if !is_intact(source, &first).await? || first.last >= source.end {
            return Ok(Trusted::Damage(
                "the batch's last offset is outside the segment's \
                range"
                    .into(),
            ));
        }
    }
    Ok(Trusted::Batches(Bytes::new(), wanted.from))
}
