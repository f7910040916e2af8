//! The task that sends a connection's responses, in the order of the requests.

mod spans;

use std::future::poll_fn;
use std::io;
use std::rc::Rc;
use std::task::Poll;

use bytes::BytesMut;
use ringlane_reactor::Part;

use super::order::Kind;
use super::{Connection, Pending};
use crate::apis::{ResponseAction, Section};
use crate::shard::clients::activity::FirstResponse;
use crate::shard::memory::Pool;
use crate::shard::metrics::ProduceStage;

/// One send takes responses that are ready until it has this much.
const SEND_BYTES: usize = 256 * 1024;

/// At most this much of a response is given to the kernel at once.
const PIECE_BYTES: usize = 1 << 20;

/// Returns when a send fails.
pub(super) async fn write_responses(connection: Rc<Connection>) {
    loop {
        let (parts, sections) = next_responses(&connection).await;
        let sent = match sections.is_empty() {
            true => send(&connection, parts).await,
            // Boxed, so that other connections do not carry its state.
            false => Box::pin(spans::send(&connection, parts, sections)).await,
        };
        if connection.activity.first_response.get() == FirstResponse::Sending {
            connection.activity.first_response.set(FirstResponse::Sent);
        }
        if let Some(began) = connection.produced_at.take() {
            let (shard, now) = (&connection.shard, connection.shard.reactor.coarse_now());
            shard.metrics.end_stage(ProduceStage::Send, began, now);
            connection.produced_last.set(Some(now));
        }
        if sent.is_err() {
            return connection.stream.shutdown();
        }
        // Responses before a close are sent first: the last one may say why.
        if connection.refused.borrow().is_some() {
            connection.activity.close("a request was refused");
        }
    }
}

/// Returns all responses that are ready at the front of the queue, for one vectored send. The
/// second value is a last one with spans. There are none only after a request that closes the
/// connection.
async fn next_responses(connection: &Connection) -> (Vec<Part>, Vec<Section>) {
    poll_fn(|cx| {
        let (mut output, mut has_taken) = (Output::default(), false);
        // What a client does not read must not pile up here.
        while output.len() < SEND_BYTES && output.sections.is_empty() {
            let mut answers = connection.answers.borrow_mut();
            // A request that is not polled during a send must not be granted memory meanwhile.
            let is_deferred = |front: &Pending| {
                front.kind == Kind::Waiting && output.len() > 0 && !connection.serves_node()
            };
            if answers
                .front_mut()
                .is_none_or(|it| is_deferred(it) || it.started.poll(cx).is_pending())
            {
                break;
            }
            let front = answers.pop_front().expect("it was just polled");
            drop(answers);
            take(connection, front, &mut output);
            has_taken = true;
        }
        let has_output = output.len() > 0 || !output.sections.is_empty();
        if has_output || has_taken && connection.refused.borrow().is_some() {
            output.end_buffer();
            return Poll::Ready((output.parts, output.sections));
        }
        if connection.answers.borrow().is_empty() {
            connection.idle_writer.replace(Some(cx.waker().clone()));
            connection.popped.notify_all();
        }
        Poll::Pending
    })
    .await
}

/// The responses of one send: `parts`, then `buffer`, and then `sections`.
#[derive(Default)]
struct Output {
    parts: Vec<Part>,
    part_bytes: usize,
    buffer: BytesMut,
    sections: Vec<Section>,
}

impl Output {
    fn len(&self) -> usize {
        self.part_bytes + self.buffer.len()
    }

    fn end_buffer(&mut self) {
        if !self.buffer.is_empty() {
            self.part_bytes += self.buffer.len();
            self.parts.push(std::mem::take(&mut self.buffer).freeze().into());
        }
    }

    fn push(&mut self, parts: Vec<Part>) {
        self.end_buffer();
        self.part_bytes += parts.iter().map(Part::len).sum::<usize>();
        if self.parts.is_empty() {
            self.parts = parts;
        } else {
            self.parts.extend(parts);
        }
    }
}

fn take(connection: &Connection, pending: Pending, output: &mut Output) {
    let answer = pending.started.take(&mut output.buffer);
    let shard = &connection.shard;
    let now = shard.reactor.coarse_now();
    shard.metrics.end(&pending.measured, now);
    if let Some(sent) = pending.sent {
        connection.end_produce(sent, now);
    }
    if pending.kind == Kind::Produce {
        connection.activity.progressed(now);
        if matches!(answer, ResponseAction::Send(_) | ResponseAction::Buffered) {
            connection.produced_at.set(connection.produced_at.get().or(Some(now)));
        }
    }
    if let Some(count) = connection.in_flight(pending.kind) {
        count.set(count.get() - 1);
    }
    let first_response = &connection.activity.first_response;
    if first_response.get() == FirstResponse::Owed && !pending.measured.is_handshake() {
        let has_response = matches!(
            answer,
            ResponseAction::Send(_) | ResponseAction::Stream(_) | ResponseAction::Buffered
        );
        first_response.set(if has_response { FirstResponse::Sending } else { FirstResponse::Sent });
    }
    connection.popped.notify_all();
    match answer {
        ResponseAction::Send(answer) => output.push(answer),
        ResponseAction::Stream(sections) => output.sections = sections,
        ResponseAction::Buffered | ResponseAction::Nothing => {}
        ResponseAction::Close(reason) => _ = connection.refused.borrow_mut().get_or_insert(reason),
    }
}

async fn send(connection: &Connection, parts: Vec<Part>) -> io::Result<()> {
    let bytes: usize = parts.iter().map(Part::len).sum();
    let encrypted_bytes = if connection.stream.is_encrypted() { bytes.min(SEND_BYTES) } else { 0 };
    let _held = connection.account.take(Pool::Responses, bytes + encrypted_bytes);
    write(connection, parts, bytes).await
}

/// Writes `parts`, which have `bytes`.
async fn write(connection: &Connection, mut parts: Vec<Part>, bytes: usize) -> io::Result<()> {
    let activity = &connection.activity;
    let mut sent = Ok(());
    // A large response leaves in pieces, so that a client that takes it slowly is seen to take it.
    while sent.is_ok() && !parts.is_empty() {
        activity.set_sending(true);
        sent = connection.stream.write_parts(piece(&mut parts)).await;
        activity.progressed(connection.shard.reactor.coarse_now());
    }
    activity.set_sending(false);
    connection.shard.metrics.bytes_sent.add(bytes as u64);
    sent
}

/// Takes at most [`PIECE_BYTES`] from the front of `parts`.
fn piece(parts: &mut Vec<Part>) -> Vec<Part> {
    let mut room = PIECE_BYTES;
    let whole = parts.iter().take_while(|part| {
        let fits = part.len() <= room;
        room -= part.len().min(room);
        fits
    });
    let whole = whole.count();
    if whole == parts.len() {
        return std::mem::take(parts);
    }
    let rest = parts.split_off(whole);
    let mut piece = std::mem::replace(parts, rest);
    let taken: usize = piece.iter().map(Part::len).sum();
    if taken < PIECE_BYTES {
        piece.push(parts[0].split_to(PIECE_BYTES - taken));
    }
    piece
}
