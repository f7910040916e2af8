//! Checks whole batches whose bytes come in pieces of any size. No I/O.
//!
//! A batch must have its checksum. That leaves out the base offset and the leader epoch, so those
//! must fit the neighbours and the log's epochs, as in a read that copies (`log/read/trusted.rs`).

use std::io;
use std::ops::Range;

use ringlane_batch::{BatchHeader, LeaderEpoch, Offset, crc_append};

use super::Located;
use super::reader::damaged;

/// What the log knows of a run of batches before they are read.
pub(crate) struct Expected {
    pub(crate) first: Located,
    /// The position after the last batch.
    pub(crate) end: u64,
    /// No batch reaches this offset.
    pub(crate) next_offset: Offset,
    /// The leader epochs of the batches, each with its first offset.
    pub(crate) epochs: Vec<(LeaderEpoch, Offset)>,
}

impl Expected {
    /// Checks what the checksum leaves out, in the header at `position`. The previous batch has
    /// ended before `next_offset`, which moves behind this one.
    pub(super) fn check_header(
        &self,
        header: &[u8; BatchHeader::LEN],
        position: u64,
        next_offset: &mut Offset,
    ) -> io::Result<Located> {
        let batch = Located::parse(header, position, self.end)?.expect("the header is complete");
        if position == self.first.position && batch != self.first {
            return Err(damaged(position, "changed between two reads"));
        }
        batch.follows(next_offset)?;
        if *next_offset > self.next_offset {
            return Err(damaged(position, "has an offset that overlaps a later batch"));
        }
        let recorded = self.epochs.iter().rfind(|(_, start)| *start <= batch.last);
        if recorded.is_some_and(|(epoch, _)| *epoch != batch.epoch && *epoch > LeaderEpoch::NONE) {
            return Err(damaged(position, "has a wrong leader epoch"));
        }
        Ok(batch)
    }
}

/// How far a check has come.
#[derive(Clone)]
pub(super) struct BatchCheck {
    /// The position of the next byte.
    pub(super) position: u64,
    /// Where the current batch begins. Those before it are intact.
    pub(super) intact_end: u64,
    header: [u8; BatchHeader::LEN],
    /// Where the current batch ends, and its checksum so far. Both are valid after its header.
    batch_end: u64,
    crc: u32,
    next_offset: Offset,
    /// What `next_offset` was at `intact_end`.
    pub(super) intact_offset: Offset,
}

impl BatchCheck {
    pub(super) fn new(expected: &Expected) -> Self {
        let Located { position, base, .. } = expected.first;
        let header = [0; BatchHeader::LEN];
        Self {
            position,
            intact_end: position,
            header,
            batch_end: 0,
            crc: 0,
            next_offset: base,
            intact_offset: base,
        }
    }

    /// Returns the check as it was at the end of its last whole batch.
    pub(super) fn rewound(&self) -> Self {
        Self { position: self.intact_end, batch_end: 0, next_offset: self.intact_offset, ..*self }
    }

    /// Returns the positions of the batch that it has begun, once it has that header.
    pub(super) fn current(&self) -> Option<Range<u64>> {
        (self.position < self.batch_end).then_some(self.intact_end..self.batch_end)
    }

    /// Takes the next `bytes`. Damage shows at the latest with the last byte of the run.
    pub(super) fn take(&mut self, mut bytes: &[u8], expected: &Expected) -> io::Result<()> {
        while !bytes.is_empty() {
            let filled = (self.position - self.intact_end) as usize;
            let is_header = filled < BatchHeader::LEN;
            let wanted = match is_header {
                true => BatchHeader::LEN - filled,
                false => (self.batch_end - self.position) as usize,
            };
            let piece;
            (piece, bytes) = bytes.split_at(wanted.min(bytes.len()));
            self.position += piece.len() as u64;
            if is_header {
                self.header[filled..][..piece.len()].copy_from_slice(piece);
                if piece.len() == wanted {
                    self.begin_batch(expected)?;
                }
            } else {
                self.crc = crc_append(self.crc, piece);
            }
            if self.position == self.batch_end {
                if self.header[BatchHeader::CRC..BatchHeader::ATTRIBUTES] != self.crc.to_be_bytes()
                {
                    return Err(damaged(self.intact_end, "does not match its checksum"));
                }
                (self.intact_end, self.intact_offset) = (self.position, self.next_offset);
            }
        }
        if self.position == expected.end && self.intact_end < expected.end {
            return Err(damaged(self.intact_end, "ends within a batch header"));
        }
        Ok(())
    }

    fn begin_batch(&mut self, expected: &Expected) -> io::Result<()> {
        let batch = expected.check_header(&self.header, self.intact_end, &mut self.next_offset)?;
        self.batch_end = batch.position + batch.len;
        self.crc = crc_append(0, &self.header[BatchHeader::ATTRIBUTES..]);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use ringlane_batch::{BatchBuilder, BatchFields, Codec, TimestampMs, stamp};

    use super::*;

    /// Returns three batches of one record, of which the last has a later epoch.
    fn run() -> (Vec<u8>, Expected) {
        let epochs = vec![(LeaderEpoch(3), Offset(0)), (LeaderEpoch(4), Offset(12))];
        let mut bytes = Vec::new();
        for (offset, epoch) in [(10, 3), (11, 3), (12, 4)] {
            let mut builder = BatchBuilder::new(Codec::None);
            builder.append(TimestampMs(1), None, Some(&[7; 40]), &[]);
            let mut batch = builder.finish(&BatchFields::default()).to_vec();
            stamp(&mut batch, Offset(offset), LeaderEpoch(epoch));
            bytes.extend(batch);
        }
        let end = 500 + bytes.len() as u64;
        let first = Located::parse(&bytes, 500, end).unwrap().unwrap();
        (bytes, Expected { first, end, next_offset: Offset(13), epochs })
    }

    fn check(bytes: &[u8], piece_bytes: usize, expected: &Expected) -> io::Result<u64> {
        let mut check = BatchCheck::new(expected);
        bytes.chunks(piece_bytes).try_for_each(|piece| check.take(piece, expected))?;
        Ok(check.intact_end)
    }

    #[test]
    fn intact_batches_pass_in_pieces_of_every_size() {
        let (bytes, expected) = run();
        for piece_bytes in 1..=bytes.len() {
            assert_eq!(check(&bytes, piece_bytes, &expected).unwrap(), expected.end);
        }
    }

    #[test]
    fn every_wrong_bit_is_found() {
        let (mut bytes, expected) = run();
        for bit in 0..8 * bytes.len() {
            bytes[bit / 8] ^= 1 << (bit % 8);
            for piece_bytes in [1, 50, bytes.len()] {
                assert!(check(&bytes, piece_bytes, &expected).is_err(), "bit {bit}");
            }
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
    }
}
