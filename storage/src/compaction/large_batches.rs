//! Gives the cleaner the records of a batch, and rebuilds it. A small batch is decompressed at once
//! and never suspends. A large one is a stream, so that it neither stalls the shard nor is in
//! memory as a whole.

use bytes::Bytes;
use ringlane_batch::{
    BatchBuilder, BatchError, BatchFields, BatchView, Codec, Decompressor, Offset, Record,
    RecordStream, StreamingBuilder,
};
use ringlane_reactor::{Loan, Reactor, SharedPool};

/// Limit for decompression. Every batch was decompressed and checked when it was appended.
const DECOMPRESSED_BYTES_MAX: usize = 1 << 30;

/// What is decompressed at once, or compressed with a fast codec.
const WHOLE_BYTES_MAX: usize = 128 << 10;

/// What is compressed at once with gzip, which is ten times slower.
const GZIP_BYTES_MAX: usize = 16 << 10;

/// A stream with a larger record borrows memory for that.
const RECORD_BYTES_MAX: usize = 256 << 10;

/// See the module.
#[derive(Default)]
pub(crate) struct Expander {
    decompressor: Decompressor,
    /// The offset and the checksum of the batch whose records it holds, for the rebuild.
    held: Option<(Offset, u32)>,
    /// What streams borrow their memory from, and its capacity.
    memory: Option<(SharedPool, u64)>,
}

/// The records of a large batch.
struct Stream<'a> {
    batch: BatchView<'a>,
    records: RecordStream<'a>,
    record_bytes_max: usize,
    loan: Option<Loan>,
}

impl Expander {
    pub(crate) fn new(memory: Option<(SharedPool, u64)>) -> Self {
        Self { decompressor: Decompressor::new(), held: None, memory }
    }

    /// Shows `visit` the records of `batch` until it returns false. Returns whether it never did.
    pub(super) async fn for_each(
        &mut self,
        batch: &BatchView<'_>,
        mut visit: impl FnMut(&Record<'_>) -> bool,
    ) -> Result<bool, BatchError> {
        let mut visit_all = |records: ringlane_batch::Records<'_>| {
            for record in records {
                if !visit(&record?) {
                    return Ok(false);
                }
            }
            Ok(true)
        };
        if let Some(payload) = self.small_payload(batch, WHOLE_BYTES_MAX)? {
            return visit_all(batch.records_in(payload));
        }
        let mut stream = self.stream(batch).await?;
        while let Some(records) = stream.records.next_piece()? {
            if !visit_all(records)? {
                return Ok(false);
            }
            self.before_next_piece(&mut stream).await;
        }
        Ok(true)
    }

    /// Returns the batch of `builder`, to which `add` may add each record of `batch`.
    pub(super) async fn rebuild(
        &mut self,
        batch: &BatchView<'_>,
        mut builder: BatchBuilder,
        fields: &BatchFields,
        mut add: impl FnMut(&mut BatchBuilder, Record<'_>),
    ) -> Result<Bytes, BatchError> {
        let step = if batch.codec()? == Codec::Gzip { GZIP_BYTES_MAX } else { WHOLE_BYTES_MAX };
        if let Some(payload) = self.small_payload(batch, step)? {
            for record in batch.records_in(payload) {
                add(&mut builder, record?);
            }
            return Ok(builder.finish(fields));
        }
        let mut stream = self.stream(batch).await?;
        let mut builder = StreamingBuilder::new(builder);
        while let Some(records) = stream.records.next_piece()? {
            for record in records {
                add(builder.records(), record?);
            }
            while builder.compress(step) {
                Reactor::current().yield_if_due().await;
            }
            self.before_next_piece(&mut stream).await;
        }
        Ok(builder.finish(fields))
    }

    /// Returns the decompressed records of `batch`, unless they have more than `bytes_max`.
    fn small_payload<'a>(
        &'a mut self,
        batch: &BatchView<'a>,
        bytes_max: usize,
    ) -> Result<Option<&'a [u8]>, BatchError> {
        let (codec, input) = (batch.codec()?, batch.payload());
        // For lz4 and zstd, the estimate counts whole blocks.
        if input.len() > bytes_max || codec.estimate_decompressed(input) > WHOLE_BYTES_MAX {
            return Ok(None);
        }
        if codec == Codec::None {
            return Ok(Some(input));
        }
        let identity = Some((batch.base_offset(), batch.stored_crc()));
        if self.held != identity {
            self.held = None;
            match self.decompressor.decompress(codec, input, WHOLE_BYTES_MAX) {
                Err(BatchError::TooLargeDecompressed(_)) => return Ok(None),
                decompressed => decompressed?,
            };
            self.held = identity;
        }
        Ok(Some(self.decompressor.output()).filter(|payload| payload.len() <= bytes_max))
    }

    async fn stream<'a>(&self, batch: &BatchView<'a>) -> Result<Stream<'a>, BatchError> {
        let loan = self.borrow(batch, RECORD_BYTES_MAX).await;
        let records = RecordStream::new(batch, DECOMPRESSED_BYTES_MAX)?;
        Ok(Stream { batch: *batch, records, record_bytes_max: RECORD_BYTES_MAX, loan })
    }

    async fn before_next_piece(&self, stream: &mut Stream<'_>) {
        if stream.records.next_record_bytes() > stream.record_bytes_max {
            stream.record_bytes_max = stream.records.next_record_bytes().next_power_of_two();
            // Two streams that kept their loans could wait for each other.
            stream.loan = None;
            stream.loan = self.borrow(&stream.batch, stream.record_bytes_max).await;
        }
        Reactor::current().yield_if_due().await;
    }

    /// Waits for the memory to rebuild a compressed `batch`. A record is held as it is read and as
    /// it is written.
    async fn borrow(&self, batch: &BatchView<'_>, record_bytes: usize) -> Option<Loan> {
        let (pool, capacity) = self.memory.as_ref()?;
        let codec = batch.codec().ok().filter(|codec| *codec != Codec::None)?;
        let of_codec = codec.stream_bytes(batch.payload());
        let bytes = of_codec.saturating_add(batch.len() + 3 * record_bytes);
        Some(pool.claim_whole(bytes as u64, *capacity).granted().await)
    }
}
