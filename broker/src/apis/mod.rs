//! What all handlers share: a request, and how it becomes a response.
//!
//! To add an API: its messages in `net/wire`, its handler in the folder of its subject, and its row
//! in `dispatch`.

mod access;
mod admin;
mod affinity;
mod connection_usage;
mod coordinators;
mod destruction;
mod discovery;
mod dispatch;
mod error_versions;
mod errors;
mod groups;
mod isolated;
mod large_responses;
mod listeners;
pub(crate) mod local;
pub(crate) mod manage;
mod metadata_records;
mod offload;
mod peer;
mod records;
mod scatter;
mod security;
pub(crate) mod share;
mod spans;
mod telemetry;
mod throttle;
mod topics;
mod traffic;
mod transactions;

use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
pub use dispatch::TABLE;
pub(crate) use dispatch::start;
pub(crate) use peer::{DetachedPeer, Peer, Stage};
use records::produce::Produce;
use ringlane_acl::{Operation, ResourceType};
use ringlane_reactor::Part;
use ringlane_wire::{ApiKey, Decode, DecodeError, EncodeError, ErrorCode, Message, Reader, frame};
use throttle::Throttle;

use crate::security::Session;
use crate::shard::memory::MemoryReservation;
use crate::shard::{NODE_CLIENT_ID, Shard};

type LocalFuture<T> = Pin<Box<dyn Future<Output = T>>>;

/// One API that the broker serves.
pub struct Api {
    /// Key, name and versions.
    pub key: ApiKey,
    /// Every permission that its handler checks. Empty if anyone may call it.
    pub permissions: &'static [(Operation, ResourceType)],
    /// Whether its changes go to the audit log.
    pub is_audited: bool,
    handle: fn(Request) -> LocalFuture<Handled>,
}

/// What a connection does with a request's outcome.
#[derive(Debug)]
pub(crate) enum ResponseAction {
    /// Sends it.
    Send(Vec<Part>),
    /// Sends it, and reads its spans as the socket takes them.
    Stream(Vec<Section>),
    /// Sends what [`Started::take`] has appended to the connection's buffer.
    Buffered,
    /// Sends nothing: a produce with acks=0.
    Nothing,
    /// Closes, for this reason.
    Close(String),
}

/// A part of a response with records that are still in their files.
#[derive(Debug)]
pub(crate) enum Section {
    Bytes(Bytes),
    Span(Box<ringlane_storage::SpanReader>),
}

impl From<Bytes> for Section {
    fn from(bytes: Bytes) -> Self {
        Self::Bytes(bytes)
    }
}

/// A request that has begun.
pub(crate) enum Started {
    /// It is answered.
    Done(ResponseAction),
    /// A produce that waits for its commits.
    Producing(Produce),
    /// The rest runs when the connection's earlier requests have their results.
    /// `connection/order.rs` says which later ones may begin meanwhile.
    Waiting(LocalFuture<ResponseAction>),
}

impl Started {
    /// Ready when the request has its result.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match self {
            Self::Done(_) => {}
            Self::Producing(produce) => ready!(produce.poll(cx)),
            Self::Waiting(future) => *self = Self::Done(ready!(future.as_mut().poll(cx))),
        }
        Poll::Ready(())
    }

    /// Returns the answer once [`Self::poll`] is ready. The responses to produces share `buffer`.
    pub(crate) fn take(self, buffer: &mut BytesMut) -> ResponseAction {
        match self {
            Self::Done(answer) => answer,
            Self::Producing(produce) => produce.respond(buffer),
            Self::Waiting(_) => unreachable!("a request is polled until it is ready"),
        }
    }

    /// Waits for the answer, which is never [`ResponseAction::Buffered`].
    async fn finish(self) -> ResponseAction {
        match self {
            Self::Done(answer) => answer,
            Self::Producing(produce) => produce.finish(None).await,
            Self::Waiting(future) => future.await,
        }
    }
}

/// What a handler gives: the request has begun, or the connection closes because its bytes mean nothing.
pub(crate) type Handled = Result<Started, ProtocolError>;

/// Why a connection closes: what the client sent is not the protocol.
#[derive(Debug)]
pub(crate) struct ProtocolError(String);

impl From<DecodeError> for ProtocolError {
    fn from(error: DecodeError) -> Self {
        Self(format!("cannot decode the request: {error}"))
    }
}

impl From<EncodeError> for ProtocolError {
    fn from(error: EncodeError) -> Self {
        Self(format!("cannot encode the response in the requested API version: {error}"))
    }
}

/// Where a client came from, and to which listener.
pub(crate) struct Client<'a> {
    pub(crate) peer: &'a Rc<Peer>,
    pub(crate) listener: &'a Rc<str>,
}

/// One request: its frame, its header's facts, and the shard that it reached.
pub(crate) struct Request {
    /// The shard whose connection received it.
    pub(crate) shard: Rc<Shard>,
    /// Its bytes on the account of its connection. Work that outlives the connection keeps it.
    pub(crate) held: Rc<MemoryReservation>,
    /// Which API.
    pub(crate) key: ApiKey,
    /// Which version of it, one that is served.
    pub(crate) version: i16,
    /// What the client calls itself.
    pub(crate) client_id: Rc<str>,
    /// Who sent it.
    pub(crate) session: Rc<Session>,
    /// The listener that it reached: clients are told the addresses of the same one.
    pub(crate) listener: Rc<str>,
    api: &'static Api,
    peer: Rc<Peer>,
    throttle: Throttle,
    correlation_id: i32,
    frame: Bytes,
    body_start: usize,
}

impl Request {
    /// The request's message, borrowed from its frame. What follows it is passed over, as Kafka does: librdkafka 2.16 asks for
    /// the metadata of all topics with three bytes too many (confluentinc/librdkafka#5049).
    fn decode<'a, M: Decode<'a>>(&'a self) -> Result<M, ProtocolError> {
        Ok(M::decode(&mut Reader::new(self.body()), self.version)?)
    }

    /// The frame without its header.
    fn body(&self) -> &[u8] {
        &self.frame[self.body_start..]
    }

    /// A slice of the frame as shared bytes.
    fn share(&self, slice: &[u8]) -> Bytes {
        self.frame.slice_ref(slice)
    }

    /// Where in the frame `slice` of it begins.
    fn position_of(&self, slice: &[u8]) -> usize {
        slice.as_ptr().addr() - self.frame.as_ptr().addr()
    }

    /// Takes the frame out of the request, to change it in place. Nothing can be decoded any more.
    fn take_frame(&mut self) -> BytesMut {
        // Nobody else has it, so nothing is copied.
        std::mem::take(&mut self.frame).into()
    }

    /// Frees the frame of a request that may wait for other clients, who need that memory to
    /// proceed. Nothing can be decoded any more. What was shared or copied must go to state with a
    /// bound of its own at once: a response is not polled while an earlier one is being sent.
    fn release_frame(&mut self) {
        (self.frame, self.body_start) = (Bytes::new(), 0);
        self.held.set(0);
    }

    /// The frame of the answer.
    fn encode(&self, response: &impl Message) -> Result<ResponseAction, ProtocolError> {
        let (version, id) = (self.version, self.correlation_id);
        let pause_ms = self.throttle_time_ms();
        let elsewhere = |len| panic!("nobody said where {len} bytes of records are");
        let (parts, errors) =
            frame::encode_throttled_response(version, id, pause_ms, response, elsewhere)?;
        self.count_response(&errors, pause_ms);
        Ok(ResponseAction::Send(parts))
    }

    /// Counts a response that a streaming writer has `encoded`, and returns its answer.
    fn sent(
        &self,
        encoded: Result<(ResponseAction, Vec<ErrorCode>), EncodeError>,
        pause_ms: i32,
    ) -> ResponseAction {
        match encoded {
            Ok((answer, errors)) => {
                self.count_response(&errors, pause_ms);
                answer
            }
            Err(error) => ResponseAction::Close(ProtocolError::from(error).0),
        }
    }

    fn count_response(&self, errors: &[ErrorCode], pause_ms: i32) {
        // These errors are how a follower confirms its leader (`cluster::leadership`).
        let is_confirmation = self.key == ApiKey::OffsetForLeaderEpoch
            && *self.client_id == *NODE_CLIENT_ID
            && matches!(
                errors,
                [ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::UNKNOWN_LEADER_EPOCH]
            );
        let errors = if is_confirmation { &[] } else { errors };
        self.shard.metrics.count_errors(self.key, errors);
        if (!errors.is_empty() || pause_ms > 0) && self.key != ApiKey::ApiVersions {
            traffic::count_for_client(self, |traffic| {
                traffic.errors += errors.len() as u64;
                traffic.throttled_ms += u64::from(pause_ms.unsigned_abs());
            });
        }
    }

    /// Ends the request with this answer.
    fn answer(&self, response: &impl Message) -> Handled {
        Ok(Started::Done(self.encode(response)?))
    }

    /// The same, for the end of a waiting future.
    fn respond_later(&self, response: &impl Message) -> ResponseAction {
        self.encode(response).unwrap_or_else(|refusal| ResponseAction::Close(refusal.0))
    }
}
