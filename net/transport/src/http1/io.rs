//! Adapts a stream, whose operations own their buffers, to the polling interface of hyper.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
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
pub struct Traffic {
    /// Bytes that were handed to the socket.
    pub sent: Cell<u64>,
    /// Bytes that were read from it.
    pub received: Cell<u64>,
    /// How often hyper has completed a flush, after which the socket has all that it had buffered.
    pub flushes: Cell<u64>,
}

/// A stream that hyper can read and write.
pub struct Io {
    stream: Stream,
    inbound: Rc<RefCell<Inbound>>,
    writing: Operation<()>,
    send_bytes_max: usize,
    traffic: Rc<Traffic>,
}

struct Inbound {
    stream: Stream,
    received: Bytes,
    reading: Operation<Bytes>,
}

/// Watches for the end of an [`Io`]'s input while hyper does not read. Only the task that polls the
/// connection may use it.
#[derive(Clone)]
pub struct Hangup(Rc<RefCell<Inbound>>);

impl Hangup {
    /// Returns once the peer has closed its side, unless it has sent more before that.
    pub async fn wait(&self) {
        poll_fn(|context| {
            let mut inbound = self.0.borrow_mut();
            let has_more =
                ready!(inbound.poll_fill(context)).is_ok() && !inbound.received.is_empty();
            if has_more { Poll::Pending } else { Poll::Ready(()) }
        })
        .await;
    }
}

impl Inbound {
    /// Leaves `received` empty only at the end of the input.
    fn poll_fill(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.received.is_empty() {
            let reading =
                self.reading.get_or_insert_with(|| Box::pin(receive(self.stream.clone())));
            let received = ready!(reading.as_mut().poll(context));
            self.reading = None;
            self.received = received?;
        }
        Poll::Ready(Ok(()))
    }
}

impl Io {
    /// Takes over `stream`.
    pub fn new(stream: Stream) -> Self {
        let inbound = Inbound { stream: stream.clone(), received: Bytes::new(), reading: None };
        Self {
            stream,
            inbound: Rc::new(inbound.into()),
            writing: None,
            send_bytes_max: SEND_BYTES_MAX,
            traffic: Rc::default(),
        }
    }

    /// Makes it hand at most `bytes` to the socket at a time, which is how finely its traffic is
    /// counted.
    pub fn with_send_bytes_max(self, bytes: usize) -> Self {
        Self { send_bytes_max: bytes, ..self }
    }

    /// Returns a watcher for the end of its input.
    pub fn hangup(&self) -> Hangup {
        Hangup(self.inbound.clone())
    }

    /// Returns its counters, which outlive it.
    pub fn traffic(&self) -> Rc<Traffic> {
        self.traffic.clone()
    }

    fn poll_written(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(writing) = &mut self.writing else { return Poll::Ready(Ok(())) };
        let written = ready!(writing.as_mut().poll(context));
        self.writing = None;
        Poll::Ready(written)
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
        let mut inbound = self.inbound.borrow_mut();
        ready!(inbound.poll_fill(context))?;
        let len = buffer.remaining().min(inbound.received.len());
        buffer.put_slice(&inbound.received.split_to(len));
        self.traffic.received.update(|bytes| bytes + len as u64);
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
        ready!(self.poll_written(context))?;
        let mut bytes = Vec::new();
        for slice in slices {
            bytes.extend_from_slice(&slice[..slice.len().min(self.send_bytes_max - bytes.len())]);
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
        ready!(self.poll_written(context))?;
        self.traffic.flushes.update(|count| count + 1);
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(context)
    }
}
