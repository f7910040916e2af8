//! What a server knows of one connection: its phase, its progress, and whether its last response
//! has reached the client.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Backoff, Instant, Notify, OneshotSender, Reactor};

use crate::progress::{Meter, PROGRESS_BYTES_MIN};

/// The kernel does not report acknowledgements, so they are polled for, with growing pauses.
const ACKNOWLEDGEMENT_PAUSE_MIN: Duration = Duration::from_micros(200);
const ACKNOWLEDGEMENT_PAUSE_MAX: Duration = Duration::from_millis(50);

/// What a connection is doing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Accepted,
    /// It has the head of a request, and waits for the body.
    Receiving,
    Handling,
    Streaming,
    Responded,
    Closed,
}

pub(crate) struct State {
    pub(crate) reactor: Reactor,
    phase: Cell<Phase>,
    /// When the phase began, or last made progress.
    progress_at: Cell<Instant>,
    /// Set once the TLS handshake is done.
    pub(crate) meter: OnceCell<Meter>,
    /// The bytes that were sent, and those not acknowledged, at the last progress of a response.
    last_sample: Cell<(u64, usize)>,
    /// The count of flushes when hyper took the end of the last response.
    ended_at_flush: Cell<Option<u64>>,
    receipt: RefCell<Option<OneshotSender<()>>>,
    has_receipt: Notify,
}

/// Lets a handler that is slow, but not stuck, restart the timeout of its request.
#[derive(Clone)]
pub struct Progress(pub(crate) Rc<State>);

impl Progress {
    /// Restarts the timeout.
    pub fn note(&self) {
        self.0.note_progress();
    }
}

impl State {
    pub(crate) fn new(reactor: &Reactor) -> Self {
        Self {
            reactor: reactor.clone(),
            phase: Cell::new(Phase::Accepted),
            progress_at: Cell::new(reactor.now()),
            meter: OnceCell::new(),
            last_sample: Cell::new((0, 0)),
            ended_at_flush: Cell::new(None),
            receipt: RefCell::default(),
            has_receipt: Notify::new(),
        }
    }

    pub(crate) fn phase(&self) -> Phase {
        self.phase.get()
    }

    pub(crate) fn enter(&self, phase: Phase) {
        self.phase.set(phase);
        self.note_progress();
    }

    pub(crate) fn progress_at(&self) -> Instant {
        self.progress_at.get()
    }

    pub(crate) fn note_progress(&self) {
        self.progress_at.set(self.reactor.now());
    }

    fn meter(&self) -> &Meter {
        self.meter.get().expect("a connection with requests has a meter")
    }

    /// `receipt` is notified once the client's host has acknowledged the whole response.
    pub(crate) fn begin_response(&self, phase: Phase, receipt: Option<OneshotSender<()>>) {
        self.enter(phase);
        self.last_sample.set((self.meter().traffic.sent.get(), 0));
        self.ended_at_flush.set(None);
        if receipt.is_some() {
            self.receipt.replace(receipt);
            self.has_receipt.notify_all();
        }
    }

    /// Notes that hyper has taken the last bytes of the response.
    pub(crate) fn end_response(&self) {
        self.enter(Phase::Responded);
        self.ended_at_flush.set(Some(self.meter().traffic.flushes.get()));
    }

    /// Returns whether the socket has taken all of the last response.
    pub(crate) fn is_flushed(&self) -> bool {
        self.ended_at_flush.get().is_some_and(|count| self.meter().traffic.flushes.get() > count)
    }

    /// Returns whether the client's host has acknowledged all that the socket has taken.
    fn is_acknowledged(&self) -> bool {
        matches!(self.meter().socket.unacknowledged_bytes(), Ok(0))
    }

    /// Returns whether no response is under way. hyper never takes the body of a response to HEAD.
    pub(crate) fn is_idle(&self) -> bool {
        (self.is_flushed() || self.ended_at_flush.get().is_none()) && self.is_acknowledged()
    }

    /// Notes progress if the client has taken more of a response that is still under way.
    pub(crate) fn sample_response(&self) {
        let Meter { socket, traffic } = self.meter();
        let (sent_before, unacknowledged_before) = self.last_sample.get();
        let sent = traffic.sent.get();
        if sent < sent_before + PROGRESS_BYTES_MIN
            && unacknowledged_before == 0
            && self.is_flushed()
        {
            return;
        }
        let unacknowledged = socket.unacknowledged_bytes().unwrap_or(0);
        let moved = sent - sent_before + unacknowledged.abs_diff(unacknowledged_before) as u64;
        if moved >= PROGRESS_BYTES_MIN {
            self.last_sample.set((sent, unacknowledged));
            if unacknowledged > 0 || !self.is_flushed() {
                self.note_progress();
            }
        }
    }

    /// Notifies the receipt if its response has arrived. Returns whether none is left waiting.
    pub(crate) fn try_confirm(&self) -> bool {
        let has_arrived = |_: &mut OneshotSender<()>| self.is_flushed() && self.is_acknowledged();
        let mut receipt = self.receipt.borrow_mut();
        receipt.take_if(has_arrived).map(|receipt| receipt.send(()));
        receipt.is_none()
    }

    /// Returns once no receipt waits for its response.
    pub(crate) async fn confirm(&self) {
        let mut backoff = Backoff::new(ACKNOWLEDGEMENT_PAUSE_MIN, ACKNOWLEDGEMENT_PAUSE_MAX);
        while !self.try_confirm() {
            self.reactor.sleep(backoff.next_delay()).await;
        }
    }

    /// Confirms each response with a receipt. It never returns.
    pub(crate) async fn confirm_all(&self) {
        loop {
            self.confirm().await;
            self.has_receipt.notified().await;
        }
    }

    /// Drops a receipt whose response has not arrived.
    pub(crate) fn close(&self) {
        self.try_confirm();
        self.receipt.take();
        self.enter(Phase::Closed);
    }
}
