//! Reads the records of a large batch piece by piece. It holds one piece and the record that
//! continues after it, however much the batch decompresses to.

use super::{RecordFrame, Records};
use crate::batch::BatchView;
use crate::compression::Codec;
use crate::compression::stream::Decoder;
use crate::error::{BatchError, RecordFault};
use crate::varint::Cursor;

/// The longest size of a record.
const SIZE_BYTES_MAX: usize = 5;

/// A piece ends with the record that reaches this size.
const PIECE_BYTES_MAX: usize = 128 << 10;

/// The records of one batch. After an error it must be dropped.
pub struct RecordStream<'a> {
    decoder: Option<Decoder<'a>>,
    window: Vec<u8>,
    /// The bytes of `window` that pieces have had.
    taken: usize,
    /// The last piece ended before the window's whole records did, as in a large snappy block.
    has_more: bool,
    frame: RecordFrame,
    /// How many records the pieces have had.
    index: i32,
    decompressed_bytes: usize,
    limit_bytes: usize,
    next_record_bytes: usize,
}

impl<'a> RecordStream<'a> {
    /// Returns the records of a stored `batch`, which may decompress to `limit_bytes`.
    ///
    /// # Errors
    /// `UnknownCodec` or `Compression`.
    pub fn new(batch: &BatchView<'a>, limit_bytes: usize) -> Result<Self, BatchError> {
        // Compaction leaves such a header behind to remember the producer's sequence.
        let is_empty = batch.record_count() == 0 && batch.payload().is_empty();
        let codec = if is_empty { Codec::None } else { batch.codec()? };
        let decoder = Decoder::new(codec, batch.payload(), false)?;
        Ok(Self::of(decoder, RecordFrame::of(batch), limit_bytes))
    }

    /// Like [`Self::new`], for a producer's batch. The records have the producer's timestamps.
    pub(crate) fn as_created(
        batch: &BatchView<'a>,
        limit_bytes: usize,
    ) -> Result<Self, BatchError> {
        let decoder = Decoder::new(batch.codec()?, batch.payload(), true)?;
        Ok(Self::of(
            decoder,
            RecordFrame { append_time: None, ..RecordFrame::of(batch) },
            limit_bytes,
        ))
    }

    fn of(decoder: Decoder<'a>, frame: RecordFrame, limit_bytes: usize) -> Self {
        Self {
            decoder: Some(decoder),
            window: Vec::new(),
            taken: 0,
            has_more: false,
            frame,
            index: 0,
            decompressed_bytes: 0,
            limit_bytes,
            next_record_bytes: 0,
        }
    }

    /// Returns the size that the record after the last piece claims, or 0. The stream will hold
    /// that much.
    pub fn next_record_bytes(&self) -> usize {
        self.next_record_bytes
    }

    /// Decompresses about 64 KiB more. Returns the records that are complete then, perhaps none, or
    /// `None` after the last.
    ///
    /// # Errors
    /// `Compression`, `TooLargeDecompressed`, and `Record` if the records do not match their count.
    /// The iterator returns the faults within a record.
    pub fn next_piece(&mut self) -> Result<Option<Records<'_>>, BatchError> {
        let first = self.index;
        let fault = |index, fault| BatchError::Record { index, fault };
        if !self.has_more && !self.decompress()? {
            return match (self.window.is_empty(), first == self.frame.count) {
                (true, true) => Ok(None),
                (true, false) => Err(fault(first, RecordFault::Missing)),
                (false, _) => Err(fault(first, RecordFault::Length)),
            };
        }
        let start = self.taken;
        self.take_whole_records().map_err(|found| fault(self.index, found))?;
        let (rest, count) = (Cursor::new(&self.window[start..self.taken]), self.index);
        let frame = RecordFrame { count, ..self.frame };
        Ok(Some(Records { rest, frame, index: first, is_over: count == first }))
    }

    /// Replaces what is taken by the decoder's next bytes. Returns false after its end.
    fn decompress(&mut self) -> Result<bool, BatchError> {
        self.window.drain(..std::mem::take(&mut self.taken));
        let (Some(decoder), before) = (&mut self.decoder, self.window.len()) else {
            return Ok(false);
        };
        if !decoder.read(&mut self.window)? {
            self.decoder = None;
        }
        self.decompressed_bytes += self.window.len() - before;
        if self.decompressed_bytes > self.limit_bytes {
            return Err(BatchError::TooLargeDecompressed(self.limit_bytes));
        }
        Ok(true)
    }

    fn take_whole_records(&mut self) -> Result<(), RecordFault> {
        (self.next_record_bytes, self.has_more) = (0, false);
        let (start, mut rest) = (self.taken, Cursor::new(&self.window[self.taken..]));
        while !rest.is_empty() && !self.has_more {
            if self.index >= self.frame.count {
                return Err(RecordFault::Trailing);
            }
            let is_size_whole = rest.len() >= SIZE_BYTES_MAX;
            match rest.length() {
                Ok(size) if size <= rest.len() => _ = rest.take(size)?,
                Ok(size) => {
                    self.next_record_bytes = size;
                    break;
                }
                Err(fault) if is_size_whole => return Err(fault),
                Err(_) => break,
            }
            (self.index, self.taken) = (self.index + 1, self.window.len() - rest.len());
            self.has_more = self.taken - start >= PIECE_BYTES_MAX;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::batch::{BatchHeader, seal};
    use crate::{
        BatchBuilder, BatchFields, Codec, Limits, Record, StreamingBuilder, TimestampMs, validate,
        validate_as_stream,
    };

    fn values(sizes: &[usize]) -> Vec<Vec<u8>> {
        let value = |(seed, size): (usize, &usize)| {
            (0..*size).map(|at| (at * at / 977 + seed) as u8).collect()
        };
        sizes.iter().enumerate().map(value).collect()
    }

    fn built(codec: Codec, values: &[Vec<u8>]) -> Vec<u8> {
        let mut builder = StreamingBuilder::new(BatchBuilder::new(codec));
        for (time, value) in (0..).zip(values) {
            builder.records().append(TimestampMs(time), None, Some(value), &[]);
            while builder.compress(16 << 10) {}
        }
        builder.finish(&BatchFields::default()).to_vec()
    }

    #[test]
    fn the_header_that_compaction_leaves_of_a_compressed_batch_has_no_records() {
        for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
            let mut header = built(codec, &values(&[1]))[..BatchHeader::LEN].to_vec();
            header[BatchHeader::LEN - 4..].fill(0);
            header[8..12].copy_from_slice(&(BatchHeader::LEN as i32 - 12).to_be_bytes());
            seal(&mut header);
            let batch = BatchView::parse(&header).expect("a batch");
            let mut stream = RecordStream::new(&batch, 0).expect("a stream");
            while let Some(piece) = stream.next_piece().expect("nothing to decompress") {
                assert_eq!(piece.count(), 0, "{codec:?}");
            }
        }
    }

    fn value_of(record: Result<Record<'_>, BatchError>) -> Vec<u8> {
        record.expect("a good record").value.expect("a value").to_vec()
    }

    #[test]
    fn a_batch_that_expands_much_is_never_held_whole() {
        let values = vec![vec![7; 1000]; 3000];
        for codec in Codec::ALL {
            let bytes = built(codec, &values);
            let batch = BatchView::parse(&bytes).expect("a batch");
            let (mut stream, mut count) = (RecordStream::new(&batch, 4 << 20).expect("a codec"), 0);
            while let Some(records) = stream.next_piece().expect("it is whole") {
                count += records.count();
                assert!(stream.window.capacity() <= 256 << 10, "{codec:?}");
            }
            assert_eq!(count, 3000);
            let mut stream = RecordStream::new(&batch, 1 << 20).expect("a codec");
            let end = std::iter::from_fn(|| stream.next_piece().map(|it| it.map(drop)).transpose())
                .find_map(Result::err);
            assert_eq!(end, Some(BatchError::TooLargeDecompressed(1 << 20)));
        }
    }

    #[test]
    fn the_one_block_of_unframed_snappy_comes_in_pieces() {
        let mut bytes = built(Codec::None, &vec![vec![7; 1000]; 3000]);
        let payload = bytes.split_off(BatchHeader::LEN);
        bytes.extend(snap::raw::Encoder::new().compress_vec(&payload).expect("it is small"));
        let length = (bytes.len() - BatchHeader::LOG_OVERHEAD) as i32;
        bytes[BatchHeader::LENGTH..][..4].copy_from_slice(&length.to_be_bytes());
        bytes[BatchHeader::ATTRIBUTES + 1] = Codec::Snappy.id();
        let batch = BatchView::parse(&bytes).expect("a batch");
        let (mut stream, mut counts) = (RecordStream::new(&batch, 4 << 20).unwrap(), Vec::new());
        while let Some(records) = stream.next_piece().expect("it is whole") {
            counts.push(records.map(value_of).count());
        }
        assert_eq!((counts.iter().sum::<usize>(), counts.iter().max()), (3000, Some(&130)));
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 24,
            rng_seed: RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        #[test]
        fn a_stream_has_the_records_of_the_whole_and_accepts_nothing_that_the_whole_refuses(
            sizes in prop::collection::vec(prop_oneof![0..200_usize, 0..90_000_usize], 1..8),
            changes in prop::collection::vec((any::<prop::sample::Index>(), 1..=255_u8), 6),
        ) {
            let (values, limits) = (values(&sizes), Limits::new(1 << 20));
            for codec in Codec::ALL {
                let bytes = built(codec, &values);
                let batch = BatchView::parse(&bytes).expect("a batch");
                let whole = batch.records(1 << 20).expect("it decompresses");
                prop_assert!(whole.iter().map(value_of).eq(values.iter().cloned()));
                let (mut stream, mut read) = (RecordStream::new(&batch, 1 << 20).unwrap(), vec![]);
                while let Some(records) = stream.next_piece().expect("it is whole") {
                    read.extend(records.map(value_of));
                }
                prop_assert!(read == values);
                prop_assert!(validate(&bytes, &limits).is_ok());
                prop_assert!(matches!(validate_as_stream(&bytes, &limits, 1 << 20), Ok(Some(_))));
                let largest = *sizes.iter().max().expect("there is one");
                for lower in [
                    Limits { record_bytes_max: largest, ..limits.clone() },
                    Limits { decompressed_bytes_max: largest, ..limits.clone() },
                    Limits { is_compacted: true, ..limits.clone() },
                ].iter().filter(|_| codec != Codec::None) {
                    let streamed = validate_as_stream(&bytes, lower, 1 << 20).err();
                    prop_assert_eq!(streamed, validate(&bytes, lower).err());
                }
                for (round, (index, bits)) in changes.iter().enumerate() {
                    // The header and the beginning of the payload get half of the changes.
                    let end = if round % 2 == 0 { bytes.len() } else { bytes.len().min(80) };
                    let mut changed = bytes.clone();
                    changed[21 + index.index(end - 21)] ^= bits;
                    seal(&mut changed);
                    let streamed = validate_as_stream(&changed, &limits, 1 << 20);
                    if let Some(verdict) = streamed.transpose() {
                        let is_valid = validate(&changed, &limits).is_ok();
                        prop_assert_eq!(verdict.is_ok(), is_valid, "{:?}", codec);
                    }
                }
            }
        }
    }
}
