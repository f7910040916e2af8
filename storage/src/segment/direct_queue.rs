//! The batches at the end of a segment that wait for a direct write. Readers take them from here.

use std::io;
use std::rc::Rc;

use bytes::Bytes;
use ringlane_reactor::File;

use crate::counted::Counted;

/// Whole batches that are neither in the file nor in the journal. A clone keeps the contents from
/// when it was made. An empty queue allocates nothing.
#[derive(Clone, Default)]
pub(crate) struct DirectQueue(Option<Rc<Queued>>);

#[derive(Clone, Default)]
struct Queued {
    batches: Vec<(Bytes, Rc<Counted>)>,
    len: u64,
    /// How many of the first batches are being written.
    in_flight: usize,
    has_failed: bool,
}

impl DirectQueue {
    pub(crate) fn len(&self) -> u64 {
        self.0.as_ref().map_or(0, |queued| queued.len)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Returns whether the last direct write failed. In a log that is online, the disk is full.
    pub(crate) fn has_failed(&self) -> bool {
        self.0.as_ref().is_some_and(|queued| queued.has_failed)
    }

    pub(crate) fn last(&self) -> Option<Bytes> {
        self.0.as_ref()?.batches.last().map(|(batch, _)| batch.clone())
    }

    pub(crate) fn push(&mut self, batch: &[u8], counted: Counted) {
        let queued = Rc::make_mut(self.0.get_or_insert_default());
        queued.batches.push((Bytes::copy_from_slice(batch), Rc::new(counted)));
        queued.len += batch.len() as u64;
    }

    /// Returns at most `len` bytes from `from` on, in pieces.
    pub(crate) fn slices(&self, mut from: usize, mut len: usize) -> impl Iterator<Item = &[u8]> {
        let batches = self.0.iter().flat_map(|queued| &queued.batches);
        batches.filter_map(move |(batch, _)| {
            let rest = batch.get(from..).unwrap_or_default();
            let piece = &rest[..rest.len().min(len)];
            (from, len) = (from.saturating_sub(batch.len()), len - piece.len());
            (!piece.is_empty()).then_some(piece)
        })
    }

    /// Fills `target` with the bytes from `from` on.
    pub(crate) fn copy_to(&self, from: usize, target: &mut [u8]) {
        let mut filled = 0;
        for piece in self.slices(from, target.len()) {
            target[filled..filled + piece.len()].copy_from_slice(piece);
            filled += piece.len();
        }
        assert_eq!(filled, target.len(), "stale bytes of a buffer never reach a segment");
    }

    /// Returns all batches for a direct write. They stay queued until [`Self::end_write`].
    pub(crate) fn begin_write(&mut self) -> Option<Self> {
        let queued = Rc::make_mut(self.0.as_mut()?);
        assert_eq!(queued.in_flight, 0, "a segment has one direct writer");
        queued.in_flight = queued.batches.len();
        Some(self.clone())
    }

    /// Ends the direct write, and drops its batches if the file has them.
    pub(crate) fn end_write(&mut self, is_written: bool) {
        let Some(queued) = self.0.as_mut().map(Rc::make_mut) else { return };
        let count = std::mem::take(&mut queued.in_flight);
        queued.has_failed = !is_written;
        if is_written {
            let written = queued.batches.drain(..count).map(|(batch, _)| batch.len() as u64);
            queued.len -= written.sum::<u64>();
        }
        self.0.take_if(|queued| queued.batches.is_empty());
    }

    /// Writes all batches through the page cache, from `position` on. On an error they stay.
    ///
    /// Fails while a direct write runs: Linux reports a dirty page in its range as an I/O error.
    pub(crate) fn flush(&mut self, file: &File, mut position: u64) -> io::Result<()> {
        if self.0.as_ref().is_some_and(|queued| queued.in_flight > 0) {
            return Err(io::Error::other("a direct write to the segment is in flight"));
        }
        for batch in self.slices(0, usize::MAX) {
            file.write_at(batch, position)?;
            position += batch.len() as u64;
        }
        self.0 = None;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_removes_only_its_own_batches_and_only_if_it_succeeds() {
        let (total, mut queue) = (Rc::default(), DirectQueue::default());
        queue.push(b"one", Counted::new(&total, 3));
        queue.begin_write();
        queue.push(b"two", Counted::new(&total, 3));
        queue.end_write(false);
        assert_eq!(queue.slices(2, 3).collect::<Vec<_>>().concat(), b"etw");
        queue.begin_write();
        queue.push(b"three", Counted::new(&total, 5));
        queue.end_write(true);
        assert_eq!(queue.slices(0, 99).collect::<Vec<_>>().concat(), b"three");
        assert_eq!((queue.len(), total.get()), (5, 5));
    }
}
