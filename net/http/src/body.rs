//! Bodies that a server passes on piece by piece, and how they tell their connection's progress.

use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::Stream;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use ringlane_reactor::OneshotSender;
use ringlane_transport::http1::{Hangup, discard_body};

use crate::connection::{Phase, Progress, State};
use crate::progress::PROGRESS_BYTES_MIN;

/// Closing with unread bytes resets the connection, and the client would not see its error.
const DISCARD_BYTES_MAX: usize = 16 << 20;

/// The body of a request, as it arrives.
pub struct RequestBody {
    incoming: Incoming,
    state: Rc<State>,
    /// Those that were read since the last progress.
    new_bytes: u64,
    /// The client sends it only once it is read.
    is_withheld: bool,
    hangup: Hangup,
}

/// The body of a response.
pub enum ResponseBody {
    /// Sent with its length.
    Whole(Bytes),
    /// Sent in chunks. It is polled only as fast as the client reads, and dropped if that is gone.
    Stream(Pin<Box<dyn Stream<Item = Bytes>>>),
    /// Sent with its length, which must not be 0. The sender is notified once the client's host has
    /// acknowledged all of it, and dropped if the connection ends first.
    WithReceipt(Bytes, OneshotSender<()>),
}

impl RequestBody {
    pub(crate) fn new(
        incoming: Incoming,
        state: Rc<State>,
        is_withheld: bool,
        hangup: Hangup,
    ) -> Self {
        let body = Self { incoming, state, new_bytes: 0, is_withheld, hangup };
        if body.incoming.is_end_stream() {
            body.note_end();
        }
        body
    }

    fn note_end(&self) {
        if self.state.phase() == Phase::Receiving {
            self.state.enter(Phase::Handling);
        }
    }

    /// Returns what restarts the timeout of its request. Reading the body does that by itself.
    pub fn progress(&self) -> Progress {
        Progress(self.state.clone())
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
                self.new_bytes += data.len() as u64;
                if self.new_bytes >= PROGRESS_BYTES_MIN {
                    self.new_bytes = 0;
                    self.state.note_progress();
                }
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
    pub(crate) async fn whole(&mut self, bytes_max: usize) -> io::Result<Option<Bytes>> {
        if self.remaining().is_some_and(|bytes| bytes > bytes_max as u64) {
            return Ok(None);
        }
        let mut all = Vec::new();
        while let Some(chunk) = self.chunk().await? {
            if all.len() + chunk.len() > bytes_max {
                return Ok(None);
            }
            all.extend_from_slice(&chunk);
        }
        all.shrink_to_fit();
        Ok(Some(all.into()))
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
    whole: Bytes,
    stream: Option<Pin<Box<dyn Stream<Item = Bytes>>>>,
    state: Rc<State>,
}

impl Outgoing {
    pub(crate) fn begin(body: ResponseBody, state: Rc<State>) -> Self {
        let (whole, stream, receipt) = match body {
            ResponseBody::Whole(bytes) => (bytes, None, None),
            ResponseBody::WithReceipt(bytes, receipt) => (bytes, None, Some(receipt)),
            ResponseBody::Stream(stream) => (Bytes::new(), Some(stream), None),
        };
        let phase = if stream.is_some() { Phase::Streaming } else { Phase::Responded };
        state.begin_response(phase, receipt);
        let body = Self { whole, stream, state };
        if body.is_end_stream() {
            body.state.end_response();
        }
        body
    }
}

impl Body for Outgoing {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let Self { whole, stream, state } = self.get_mut();
        let next = match stream {
            Some(stream) => ready!(stream.as_mut().poll_next(context)),
            None => Some(std::mem::take(whole)).filter(|all| !all.is_empty()),
        };
        if stream.is_some() && next.is_some() {
            state.note_progress();
        } else {
            state.end_response();
        }
        Poll::Ready(next.map(|bytes| Ok(Frame::data(bytes))))
    }

    fn is_end_stream(&self) -> bool {
        self.stream.is_none() && self.whole.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        match self.stream {
            Some(_) => SizeHint::default(),
            None => SizeHint::with_exact(self.whole.len() as u64),
        }
    }
}
