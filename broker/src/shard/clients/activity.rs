//! What a connection waits for, when it last moved, and whether the broker wants it closed.

mod pace;
mod stall;

use std::any::Any;
use std::cell::{Cell, OnceCell, RefCell};
use std::rc::{Rc, Weak};
use std::time::Duration;

use ringlane_reactor::{Instant, Notify};
use ringlane_transport::Stream;

use crate::shard::memory::Account;
use pace::Pace;
use stall::Stall;

pub(super) use stall::CHECK_INTERVAL;

/// Why the broker closes a connection.
#[derive(Clone, Copy)]
pub(crate) struct Closure {
    /// For the log.
    pub(crate) reason: &'static str,
    /// Its produces may never end, and its client must find another broker.
    pub(crate) is_urgent: bool,
}

/// How far a connection is with its first request after ApiVersions and SASL. franz-go takes a
/// close before that response for a wrong setting, and fails its buffered records.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FirstResponse {
    NotRequested,
    Owed,
    Sending,
    Sent,
}

/// The state of one connection, as other tasks of its shard see it.
pub(crate) struct Activity {
    pub(super) number: u64,
    pub(super) account: Rc<Account>,
    /// What the handlers know of its client. A shard's state cannot name their types.
    pub(crate) client: OnceCell<Weak<dyn Any>>,
    /// `None` once the connection has ended.
    pub(super) stream: RefCell<Option<Stream>>,
    pace: RefCell<Pace>,
    stall: RefCell<Stall>,
    progressed_at: Cell<Instant>,
    /// How many of its produces have begun and have no result yet.
    pub(crate) produces: Cell<usize>,
    pub(crate) first_response: Cell<FirstResponse>,
    closure: Cell<Option<Closure>>,
    closed: Notify,
}

impl Activity {
    pub(super) fn new(number: u64, account: Rc<Account>, stream: Stream, now: Instant) -> Self {
        Self {
            number,
            account,
            client: OnceCell::new(),
            stream: Some(stream).into(),
            pace: RefCell::default(),
            stall: RefCell::default(),
            progressed_at: now.into(),
            produces: Cell::new(0),
            first_response: FirstResponse::NotRequested.into(),
            closure: Cell::new(None),
            closed: Notify::new(),
        }
    }

    /// Notes that the connection took or gave bytes.
    pub(crate) fn progressed(&self, now: Instant) {
        self.progressed_at.set(now);
    }

    pub(crate) fn progressed_at(&self) -> Instant {
        self.progressed_at.get()
    }

    /// Notes that the broker waits for the rest of a frame.
    pub(crate) fn start_receiving(&self, now: Instant) {
        self.pace.borrow_mut().begin_read(now);
        self.stall.borrow_mut().set_receiving(true);
    }

    /// Notes that `bytes` came from the socket.
    pub(crate) fn receive(&self, bytes: usize, now: Instant) {
        self.pace.borrow_mut().end_read(now);
        self.stall.borrow_mut().receive(bytes);
        self.progressed(now);
    }

    /// Notes that the broker does not wait for the client's bytes.
    pub(crate) fn stop_receiving(&self) {
        self.stall.borrow_mut().set_receiving(false);
    }

    /// Notes that a frame of `bytes` is complete.
    pub(crate) fn end_frame(&self, bytes: usize) {
        self.pace.borrow_mut().end_frame(bytes);
        self.stop_receiving();
    }

    /// Returns whether the client's requests take long to arrive.
    pub(crate) fn is_slow(&self) -> bool {
        self.pace.borrow().is_slow()
    }

    /// Notes that the broker begins to write to the client, or has finished.
    pub(crate) fn set_sending(&self, is_sending: bool) {
        self.stall.borrow_mut().set_sending(is_sending);
    }

    /// Returns whether a write to the client is in progress.
    pub(crate) fn is_sending(&self) -> bool {
        self.stall.borrow().is_sending
    }

    pub(super) fn has_stalled(&self) -> bool {
        self.stall.borrow().has_stalled(self.is_slow())
    }

    pub(super) fn check_for_stall(&self) {
        let stream = self.stream.borrow();
        let stream = stream.as_ref().filter(|_| self.is_sending());
        let unsent_bytes = stream.and_then(|stream| stream.unacknowledged_bytes().ok());
        self.stall.borrow_mut().check(unsent_bytes.unwrap_or(0));
    }

    /// Closes the connection if no bytes have moved for `silence`.
    pub(crate) fn close_if_silent(&self, now: Instant, silence: Duration) {
        if self.progressed_at.get() + silence <= now {
            self.close("no request after AddOffsetsToTxn");
        }
    }

    /// Makes the connection close, once its produces have their responses.
    pub(crate) fn close(&self, reason: &'static str) {
        self.close_with(Closure { reason, is_urgent: false });
    }

    pub(super) fn close_with(&self, closure: Closure) {
        self.closure.set(Some(closure));
        self.closed.notify_all();
    }

    /// Returns whether the connection is to close.
    pub(crate) fn is_closing(&self) -> bool {
        self.closure.get().is_some()
    }

    /// Ready when the connection is to close.
    pub(crate) async fn closed(&self) -> Closure {
        loop {
            if let Some(closure) = self.closure.get() {
                return closure;
            }
            self.closed.notified().await;
        }
    }
}
