//! Builds responses whose records are still in their files. The connection reads those as it sends
//! them (`connection/responses/spans.rs`).

use std::collections::VecDeque;

use ringlane_storage::SpanReader;
use ringlane_wire::{Message, Records, frame};

use super::{Request, ResponseAction, Section};
use crate::partition::Batches;

/// The spans of a response that is being encoded, in their order.
#[derive(Default)]
pub(super) struct Spans(VecDeque<Box<SpanReader>>);

impl Spans {
    /// Has the broker check every batch, unless the client does. A client that has found damage
    /// comes back for that batch on a new connection, where the broker must find it to repair it.
    pub(super) fn check_for(&mut self, request: &Request) {
        if self.is_empty() {
            return;
        }
        let is_first = !request.peer.has_got_span.replace(true);
        if !request.peer.software.borrow().checks_crc() {
            self.0.iter_mut().for_each(|span| span.distrust_cache());
        } else if is_first {
            self.0.iter_mut().for_each(|span| span.distrust_first_batch());
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns what stands for the next `batches` in the response.
    pub(super) fn place(&mut self, batches: Batches) -> Records<'static> {
        match batches {
            Batches::Memory(batches) => Records::Parts(batches),
            Batches::File(span) => {
                let len = span.len();
                self.0.push_back(span);
                Records::Elsewhere(len)
            }
        }
    }

    /// Returns the span for the next place, which has `len` bytes.
    pub(super) fn next(&mut self, len: usize) -> Section {
        let span = self.0.pop_front().expect("a span for each place");
        assert_eq!(span.len(), len, "places and spans come in the same order");
        Section::Span(span)
    }
}

pub(super) fn is_encrypted(request: &Request) -> bool {
    request.shard.transport.is_encrypted(&request.session.listener)
}

/// Returns from how many bytes on the batches of a partition are read only when they are sent.
pub(super) fn bytes_min(request: &Request) -> Option<usize> {
    let config = &request.shard.config;
    let zero_copy = usize::try_from(config.fetch_zero_copy_min_bytes).ok();
    let zero_copy = zero_copy.filter(|_| !is_encrypted(request)).unwrap_or(usize::MAX);
    // The broker's own requests have no connection that would read them.
    (!request.peer.is_own_broker).then(|| zero_copy.min(config.fetch_stream_min_bytes as usize))
}

/// Like [`Request::respond_later`], for a `response` that has places for `spans`.
pub(super) fn answer(
    request: &Request,
    response: &impl Message,
    mut spans: Spans,
) -> ResponseAction {
    if spans.is_empty() {
        return request.respond_later(response);
    }
    let (version, id) = (request.version, request.correlation_id);
    let pause_ms = request.throttle_time_ms();
    let encoded =
        frame::encode_throttled_response(version, id, pause_ms, response, |len| spans.next(len));
    request.sent(
        encoded.map(|(sections, errors)| (ResponseAction::Stream(sections), errors)),
        pause_ms,
    )
}
