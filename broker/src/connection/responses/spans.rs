//! Sends a response whose records are still in their files. They are read as the socket takes them,
//! so the connection holds one piece, whatever the size of the response.
//!
//! The frame's length has left by then. So a read that fails closes the connection, and the client
//! discards the incomplete frame. Its next fetch gets the error.

use std::io;
use std::mem::take;

use bytes::Bytes;
use ringlane_reactor::Part;
use ringlane_storage::{SpanPiece, SpanReader};

use super::{Connection, write};
use crate::apis::Section;
use crate::shard::memory::{MemoryReservation, Pool};

/// How much is read, checked or sent before other tasks may run. It stays in the L2 cache.
const PIECE_BYTES_MAX: usize = 256 * 1024;
/// The same while memory is short.
const PIECE_BYTES_MIN: usize = 16 * 1024;

/// While there is room, a larger batch is held whole up to this size, which is above the default of
/// `max.message.bytes`. It would otherwise be read once for its check, and again to be sent.
const BATCH_BYTES_MAX: usize = 1280 * 1024;

/// Linux lets a socket's send buffer grow to this size by default.
const UNSENT_BYTES_MAX: usize = 4 << 20;
const UNSENT_BYTES_MIN: usize = 64 * 1024;

/// Sends the `earlier` responses, and then the one of `sections`.
pub(super) async fn send(
    connection: &Connection,
    earlier: Vec<Part>,
    sections: Vec<Section>,
) -> io::Result<()> {
    let in_memory = sections.iter().map(|section| match section {
        Section::Bytes(bytes) => bytes.len(),
        Section::Span(_) => 0,
    });
    let _held = connection.account.take(Pool::Responses, in_memory.sum());
    if !earlier.is_empty() {
        super::send(connection, earlier).await?;
    }
    let mut sender = Sender {
        connection,
        gathered: Vec::new(),
        gathered_bytes: 0,
        memory: None,
        batch_memory: None,
    };
    // The socket would keep megabytes of pieces alive, which no account counts.
    connection.stream.set_copying(true);
    let (_counted, unsent_bytes) = connection.shard.clients.memory.begin_stream();
    // Where a sandbox lacks the option, the kernel's own limits apply.
    let is_limited = unsent_bytes < UNSENT_BYTES_MAX
        && connection.stream.limit_unsent(unsent_bytes.max(UNSENT_BYTES_MIN)).is_ok();
    for section in sections {
        match section {
            Section::Bytes(bytes) => sender.gather(bytes),
            Section::Span(mut span) => sender.send_span(&mut span).await?,
        }
    }
    sender.flush().await?;
    connection.stream.set_copying(false);
    if is_limited {
        connection.stream.limit_unsent(0)?;
    }
    Ok(())
}

struct Sender<'a> {
    connection: &'a Connection,
    /// The bytes of the next write. Small spans share one with the headers between them.
    gathered: Vec<Bytes>,
    gathered_bytes: usize,
    /// For the piece that is being read or written.
    memory: Option<MemoryReservation>,
    /// For a batch that exceeds the piece.
    batch_memory: Option<MemoryReservation>,
}

impl Sender<'_> {
    fn gather(&mut self, bytes: Bytes) {
        self.gathered_bytes += bytes.len();
        self.gathered.push(bytes);
    }

    /// Reserves the memory of a piece, unless it has some, and returns the size of that piece.
    async fn reserve(&mut self) -> usize {
        let Connection { shard, account, stream, .. } = self.connection;
        let copies = 1 + usize::from(stream.is_encrypted());
        if self.memory.is_none() {
            // The responses that wait here may be what fills their pool.
            self.memory = Some(match shard.clients.memory.available(copies * PIECE_BYTES_MAX) {
                bytes if bytes >= copies * PIECE_BYTES_MIN => account.take(Pool::Responses, bytes),
                _ => account.acquire(Pool::Pieces, copies * PIECE_BYTES_MIN).await,
            });
        }
        self.memory.as_ref().map_or(0, MemoryReservation::bytes) / copies
    }

    /// Returns how much may be read next, where that is best a whole batch of `batch_bytes`.
    async fn room_for(&mut self, batch_bytes: Option<usize>) -> usize {
        let room = self.reserve().await - self.gathered_bytes;
        let wanted = batch_bytes.filter(|bytes| (room + 1..=BATCH_BYTES_MAX).contains(bytes));
        let Some(wanted) = wanted else { return room };
        let Connection { shard, account, .. } = self.connection;
        let has_room = shard.clients.memory.available(wanted) == wanted;
        self.batch_memory = has_room.then(|| account.take(Pool::Responses, wanted));
        if self.batch_memory.is_some() { wanted } else { room }
    }

    async fn flush(&mut self) -> io::Result<()> {
        let parts = self.gathered.drain(..).map(Part::from).collect();
        let written = write(self.connection, parts, take(&mut self.gathered_bytes)).await;
        (self.memory, self.batch_memory) = (None, None);
        written
    }

    async fn send_span(&mut self, span: &mut SpanReader) -> io::Result<()> {
        let Connection { shard, stream, .. } = self.connection;
        let least = usize::try_from(shard.config.fetch_zero_copy_min_bytes).unwrap_or(usize::MAX);
        let (mut zero_copy, copied) = if stream.is_encrypted() {
            (false, &shard.metrics.bytes_copied_for_tls)
        } else if span.len() < least {
            (false, &shard.metrics.bytes_copied_as_small)
        } else {
            (true, &shard.metrics.bytes_copied_as_uncached)
        };
        while !span.is_empty() {
            // Pages that were found in the page cache might leave it during a later write.
            if zero_copy && !self.gathered.is_empty() {
                self.flush_ahead().await?;
            } else if self.gathered_bytes > self.reserve().await / 4 * 3 {
                self.flush().await?;
            }
            let room = self.room_for(span.next_batch_bytes().filter(|_| !zero_copy)).await;
            let piece = span.peek(&shard.reactor, room, zero_copy).await.inspect_err(|error| {
                shard.metrics.responses_aborted.increment();
                let client = stream.peer();
                tracing::warn!(%client, "closing a connection during a fetch: {error}");
            });
            match piece? {
                SpanPiece::Copied(bytes) => {
                    copied.add(bytes.len() as u64);
                    span.advance(bytes.len());
                    self.gather(bytes);
                }
                SpanPiece::Cached(range) => {
                    self.memory = None;
                    match self.while_sending(stream.write_cached(&range)).await {
                        Ok(sent) => {
                            shard.metrics.bytes_spliced.add(sent as u64);
                            shard.metrics.bytes_sent.add(sent as u64);
                            span.advance(sent);
                        }
                        Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                            zero_copy = false
                        }
                        Err(error) => return Err(error),
                    }
                }
            }
            shard.reactor.yield_if_due().await;
        }
        Ok(())
    }

    /// Like [`Self::flush`], but a header shares its packet with the records after it.
    async fn flush_ahead(&mut self) -> io::Result<()> {
        if self.gathered_bytes > PIECE_BYTES_MIN {
            return self.flush().await;
        }
        let Connection { shard, stream, .. } = self.connection;
        let (parts, bytes) = (take(&mut self.gathered), take(&mut self.gathered_bytes));
        shard.metrics.bytes_sent.add(bytes as u64);
        self.while_sending(async { stream.write_ahead(parts).await.map(|()| bytes) })
            .await
            .map(drop)
    }

    /// Only the time of a `write` counts as a wait for the client, not that of a read.
    async fn while_sending(
        &self,
        write: impl Future<Output = io::Result<usize>>,
    ) -> io::Result<usize> {
        let Connection { shard, activity, .. } = self.connection;
        activity.set_sending(true);
        let written = write.await;
        activity.set_sending(false);
        if matches!(written, Ok(1..)) {
            activity.progressed(shard.reactor.coarse_now());
        }
        written
    }
}
