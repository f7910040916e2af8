//! Adapts a stream, whose operations own their buffers, to the polling interface of hyper.

use std::cell::Cell;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::rt::{Read, ReadBufCursor, Write};

use crate::stream::Stream;

/// Bytes copied for one send.
const SEND_BYTES_MAX: usize = 256 << 10;

type Operation<T> = Option<Pin<Box<dyn Future<Output = io::Result<T>>>>>;

/// What has passed through a connection.
#[derive(Default)]
#[non_exhaustive]
pub struct Traffic {
    /// Bytes that were handed to the socket.
    pub sent: Cell<u64>,
    /// Bytes that were read from it.
    pub received: Cell<u64>,
}

/// A stream that hyper can read and write.
pub struct Io {
    stream: Stream,
    received: Bytes,
    reading: Operation<Bytes>,
    writing: Operation<()>,
    traffic: Rc<Traffic>,
}

impl Io {
    /// Takes over `stream`.
    pub fn new(stream: Stream) -> Self {
        Self {
            stream,
            received: Bytes::new(),
            reading: None,
            writing: None,
            traffic: Rc::default(),
        }
    }

    /// Returns its counters, which outlive it.
    pub fn traffic(&self) -> Rc<Traffic> {
        self.traffic.clone()
    }
}

async fn receive(stream: Stream) -> io::Result<Bytes> {
    let mut bytes = Vec::new();
    stream.read_with(|chunk| bytes.extend_from_slice(chunk)).await?;
    Ok(bytes.into())
}

impl Read for Io {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        mut buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let io = self.get_mut();
        if io.received.is_empty() {
            let reading = io.reading.get_or_insert_with(|| Box::pin(receive(io.stream.clone())));
            let received = ready!(reading.as_mut().poll(context));
            io.reading = None;
            io.received = received?;
            io.traffic.received.update(|bytes| bytes + io.received.len() as u64);
        }
        let len = buffer.remaining().min(io.received.len());
        buffer.put_slice(&io.received.split_to(len));
        Poll::Ready(Ok(()))
    }
}

impl Write for Io {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    /// Only accepts the bytes. The next write or flush sends them.
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.as_mut().poll_flush(context))?;
        let mut bytes = Vec::new();
        for slice in slices {
            bytes.extend_from_slice(&slice[..slice.len().min(SEND_BYTES_MAX - bytes.len())]);
        }
        let (len, stream) = (bytes.len(), self.stream.clone());
        self.writing = Some(Box::pin(async move { stream.write_all(vec![bytes.into()]).await }));
        self.traffic.sent.update(|bytes| bytes + len as u64);
        Poll::Ready(Ok(len))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(writing) = &mut self.writing else { return Poll::Ready(Ok(())) };
        let written = ready!(writing.as_mut().poll(context));
        self.writing = None;
        Poll::Ready(written)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(context)
    }
}
