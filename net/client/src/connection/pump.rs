//! The three tasks of a connection: one writes what is queued, one reads answers, one watches the deadlines.

use std::rc::Rc;

use ringlane_transport::explain_frame_error;
use ringlane_wire::frame::correlation_id;
use ringlane_wire::{ApiKey, FrameAssembler};

use super::{Shared, security};
use crate::error::Error;

/// The broker enforces `controller_mutation_rate` by refusing these (KIP-599). So a client evades
/// nothing if it leaves a connection that is muted for longer than its requests may take.
const MUTATIONS: [ApiKey; 3] =
    [ApiKey::CreateTopics, ApiKey::CreatePartitions, ApiKey::DeleteTopics];

/// Writes everything that is queued with one send, again and again: requests started in one turn leave together.
pub(super) async fn write(shared: Rc<Shared>) {
    let mut login_at = shared.stream.reauthenticate_at();
    loop {
        let more = shared.to_write.notified();
        if shared.state.borrow().closed.is_some() {
            return;
        }
        let throttled_until = shared.state.borrow().throttled_until;
        if let Some(until) = throttled_until.filter(|until| shared.reactor.now() < *until) {
            _ = shared.reactor.timeout(until - shared.reactor.now(), more).await;
            continue;
        }
        let (parts, count) = {
            let mut state = shared.state.borrow_mut();
            (std::mem::take(&mut state.outgoing), state.queued_count)
        };
        if parts.is_empty() {
            more.await;
            continue;
        }
        if login_at.is_some_and(|at| shared.reactor.now() >= at) {
            login_at = match security::reauthenticate(&shared).await {
                Ok(next) => next,
                Err(error) => return shared.close_with(error),
            };
        }
        if let Err(error) = shared.stream.write_all(parts).await {
            return shared.close(format!("writing failed: {error}"));
        }
        {
            let mut state = shared.state.borrow_mut();
            assert!(state.written_count < count, "frames are written once, in order");
            state.written_count = count;
        }
        shared.written.notify_all();
    }
}

/// Hands each answer to who waits for it, until the broker ends the connection or sends what is no answer.
pub(super) async fn read(shared: Rc<Shared>, frame_bytes_max: usize) {
    let mut assembler = FrameAssembler::new(frame_bytes_max);
    let mut frames = Vec::new();
    loop {
        let read = shared.stream.read_frames(&mut assembler, |frame| frames.push(frame)).await;
        let pushed = match read.map_err(std::io::Error::downcast) {
            Ok((0, _)) => return shared.close("the broker closed it".into()),
            Ok((_, pushed)) => pushed,
            Err(Ok(error)) => return shared.close_with(security::convert(&shared.address, error)),
            Err(Err(error)) => return shared.close(format!("reading failed: {error}")),
        };
        shared.state.borrow_mut().received_at = shared.reactor.coarse_now();
        for frame in frames.drain(..) {
            let id = correlation_id(&frame).ok();
            let waiting = id.and_then(|id| shared.state.borrow_mut().waiting.remove(&id));
            let Some(waiting) = waiting else {
                return not_the_protocol(
                    &shared,
                    "received a response to a request that was never \
                    sent",
                );
            };
            let throttle_time = waiting.throttle_field.read(&frame);
            shared.state.borrow_mut().throttle(throttle_time, shared.reactor.now());
            // Whoever asked may have stopped waiting: then nobody takes it.
            let _ = waiting.answer.send(frame);
            if throttle_time > shared.request_timeout && MUTATIONS.contains(&waiting.api_key) {
                let seconds = throttle_time.as_secs();
                return shared.close(format!("the broker throttles it for {seconds} s"));
            }
        }
        if let Err(error) = pushed {
            return not_the_protocol(&shared, &explain_frame_error(&error).to_string());
        }
    }
}

fn not_the_protocol(shared: &Shared, reason: &str) {
    let address = shared.address.clone();
    shared.close_with(Error::Protocol { address, reason: reason.to_owned() });
}

/// Ends the connection when a request has waited too long.
pub(super) async fn watch(shared: Rc<Shared>) {
    loop {
        let earlier = shared.earlier_deadline.notified();
        let now = shared.reactor.now();
        let (deadline, overdue) = {
            let mut state = shared.state.borrow_mut();
            if state.closed.is_some() {
                return;
            }
            let received_at = state.received_at;
            state.waiting.values_mut().for_each(|waiting| waiting.postpone(received_at));
            let first = state.waiting.values().min_by_key(|waiting| waiting.deadline);
            let overdue = first.filter(|first| first.deadline <= now);
            let late = overdue.map(|first| Error::TimedOut {
                address: shared.address.clone(),
                api_key: first.api_key,
                after: first.timeout,
            });
            let next = first.map(|first| first.deadline);
            state.watched = next;
            (next, late)
        };
        if let Some(error) = overdue {
            return shared.close_with(error);
        }
        match deadline {
            // A wake at a deadline that was met meanwhile finds the next one.
            Some(deadline) => drop(shared.reactor.timeout(deadline - now, earlier).await),
            None => earlier.await,
        }
    }
}
