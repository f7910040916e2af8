//! Bodies that a server passes on piece by piece, and how they tell their connection's progress.

use std::cell::Cell;
use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::Stream;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use ringlane_reactor::{Instant, Reactor};
use ringlane_transport::http1::{Hangup, discard_body, read_body};

/// Closing with unread bytes resets the connection, and the client would not see its error.
const DISCARD_BYTES_MAX: usize = 16 << 20;

/// What a connection is doing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Accepted(Instant),
    /// It has the head of a request, and waits for the body.
    Receiving(Instant),
    Handling,
    /// It sends a stream, and has last taken a piece of it then.
    Streaming(Instant),
    Responded(Instant),
    Closed,
}

/// The body of a request, as it arrives.
pub struct RequestBody {
    incoming: Incoming,
    phase: Rc<Cell<Phase>>,
    /// The client sends it only once it is read.
    is_withheld: bool,
    hangup: Hangup,
}

/// The body of a response.
#[non_exhaustive]
pub enum ResponseBody {
    /// Sent with its length.
    Whole(Bytes),
    /// Sent in chunks. It is polled only as fast as the client reads, and dropped if that is gone.
    Stream(Pin<Box<dyn Stream<Item = Bytes>>>),
}

impl RequestBody {
    pub(crate) fn new(
        incoming: Incoming,
        phase: Rc<Cell<Phase>>,
        is_withheld: bool,
        hangup: Hangup,
    ) -> Self {
        let body = Self { incoming, phase, is_withheld, hangup };
        if body.incoming.is_end_stream() {
            body.note_end();
        }
        body
    }

    fn note_end(&self) {
        if matches!(self.phase.get(), Phase::Receiving(_)) {
            self.phase.set(Phase::Handling);
        }
    }

    /// Returns the bytes that are left, unless the body comes in chunks.
    pub fn remaining(&self) -> Option<u64> {
        self.incoming.size_hint().exact()
    }

    /// Returns whether the client waits to be asked for it, which the first read does.
    pub fn is_withheld(&self) -> bool {
        self.is_withheld
    }

    /// Returns the next bytes, or `None` at the end. It may be cancelled.
    ///
    /// # Errors
    /// The connection breaks, or the body is malformed.
    pub async fn chunk(&mut self) -> io::Result<Option<Bytes>> {
        self.is_withheld = false;
        while let Some(frame) = self.incoming.frame().await {
            if let Ok(data) = frame.map_err(io::Error::other)?.into_data() {
                if self.incoming.is_end_stream() {
                    self.note_end();
                }
                return Ok(Some(data));
            }
        }
        self.note_end();
        Ok(None)
    }

    /// Returns once the client has closed its side of the connection. Call it after the body's end.
    pub async fn hangup(&self) {
        self.hangup.wait().await;
    }

    /// Returns all of it, or `None` if it is longer than `bytes_max`.
    pub(crate) async fn whole(&mut self, bytes_max: usize) -> hyper::Result<Option<Bytes>> {
        let body = read_body(&mut self.incoming, bytes_max).await?;
        Ok(body.inspect(|_| self.note_end()))
    }

    /// Reads and drops what the client is still sending, so that it gets to read an early response.
    pub async fn discard(&mut self) {
        if !self.is_withheld {
            discard_body(&mut self.incoming, DISCARD_BYTES_MAX).await;
        }
    }
}

/// A response's body, as hyper takes it.
pub(crate) struct Outgoing {
    pub(crate) body: ResponseBody,
    pub(crate) phase: Rc<Cell<Phase>>,
    pub(crate) reactor: Reactor,
}

impl Body for Outgoing {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let Self { body, phase, reactor } = self.get_mut();
        let next = match body {
            ResponseBody::Whole(bytes) => Some(std::mem::take(bytes)).filter(|all| !all.is_empty()),
            ResponseBody::Stream(stream) => {
                let next = ready!(stream.as_mut().poll_next(context));
                let now = reactor.now();
                phase.set(if next.is_some() {
                    Phase::Streaming(now)
                } else {
                    Phase::Responded(now)
                });
                next
            }
        };
        Poll::Ready(next.map(|bytes| Ok(Frame::data(bytes))))
    }

    fn is_end_stream(&self) -> bool {
        matches!(&self.body, ResponseBody::Whole(bytes) if bytes.is_empty())
    }

    fn size_hint(&self) -> SizeHint {
        match &self.body {
            ResponseBody::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
            ResponseBody::Stream(_) => SizeHint::default(),
        }
    }
}
