//! Where a shard waits for the results of its jobs. The table belongs to the shard alone: a job
//! carries a [`Ticket`] away, and comes back with its result through the mailbox. So a reply needs
//! no lock and no shared count, and the job is freed by the shard that allocated it.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use slab::Slab;

/// Names one awaited result of a shard. It is never used twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket {
    serial: u64,
    index: usize,
}

/// A job that has ended.
pub(crate) trait Finished: Send {
    /// Returns the `Option` that holds its result.
    fn result(&mut self) -> &mut dyn Any;
}

struct Slot {
    serial: u64,
    waker: Option<Waker>,
    finished: Option<Box<dyn Finished>>,
    /// Stays until the job has ended, even if its [`Reply`] is dropped before.
    kept: Option<Box<dyn Any>>,
    is_awaited: bool,
}

/// See the module.
#[derive(Default)]
pub(crate) struct Replies {
    slots: RefCell<Slab<Slot>>,
    last_serial: Cell<u64>,
}

impl Replies {
    /// Returns the ticket for a job, and its reply.
    pub(super) fn open<T>(self: &Rc<Self>) -> (Ticket, Reply<T>) {
        let serial = self.last_serial.get() + 1;
        self.last_serial.set(serial);
        let slot = Slot { serial, waker: None, finished: None, kept: None, is_awaited: true };
        let ticket = Ticket { serial, index: self.slots.borrow_mut().insert(slot) };
        (ticket, Reply::Coming(Awaited { replies: self.clone(), ticket }))
    }

    /// Holds `kept` until the job of `ticket`, which has been sent, comes back.
    pub(super) fn keep(&self, ticket: Ticket, kept: Box<dyn Any>) {
        self.slots.borrow_mut()[ticket.index].kept = Some(kept);
    }

    /// Takes back a job that has ended.
    pub(super) fn complete(&self, ticket: Ticket, finished: Box<dyn Finished>) {
        let mut slots = self.slots.borrow_mut();
        let slot = slots.get_mut(ticket.index).filter(|slot| slot.serial == ticket.serial);
        let Some(slot) = slot else { return };
        let (waker, kept) = (slot.waker.take(), slot.kept.take());
        if slot.is_awaited {
            slot.finished = Some(finished);
        } else {
            slots.remove(ticket.index);
        }
        drop(slots);
        drop(kept);
        waker.into_iter().for_each(Waker::wake);
    }
}

/// The result of a job, when it comes.
pub(crate) enum Reply<T> {
    /// It is here.
    Ready(Option<T>),
    /// It runs, here or on another shard.
    Coming(Awaited),
}

/// A slot in [`Replies`].
pub(crate) struct Awaited {
    replies: Rc<Replies>,
    ticket: Ticket,
}

impl Awaited {
    fn poll_finished(&self, cx: &Context<'_>) -> Poll<Box<dyn Finished>> {
        let mut slots = self.replies.slots.borrow_mut();
        let slot = &mut slots[self.ticket.index];
        if let Some(finished) = slot.finished.take() {
            return Poll::Ready(finished);
        }
        if !slot.waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
            slot.waker = Some(cx.waker().clone());
        }
        Poll::Pending
    }
}

impl Drop for Awaited {
    fn drop(&mut self) {
        let mut slots = self.replies.slots.borrow_mut();
        let slot = &mut slots[self.ticket.index];
        if slot.kept.is_some() {
            (slot.is_awaited, slot.waker) = (false, None);
            return;
        }
        let slot = slots.remove(self.ticket.index);
        drop(slots);
        drop(slot);
    }
}

impl<T> Unpin for Reply<T> {}

impl<T: 'static> Future for Reply<T> {
    type Output = T;

    /// Stays pending if the other shard has ended.
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        let value = match self.get_mut() {
            Self::Ready(value) => value.take(),
            Self::Coming(awaited) => {
                let mut finished = std::task::ready!(awaited.poll_finished(cx));
                finished.result().downcast_mut().and_then(Option::take)
            }
        };
        Poll::Ready(value.expect("a reply is taken once, and has the type of its job"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Done(Option<u8>);

    impl Finished for Done {
        fn result(&mut self) -> &mut dyn Any {
            &mut self.0
        }
    }

    fn poll(reply: &mut Reply<u8>) -> Poll<u8> {
        Pin::new(reply).poll(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn a_late_result_does_not_reach_the_next_user_of_its_slot() {
        let replies = Rc::new(Replies::default());
        let (late, _) = replies.open::<u8>();
        let (ticket, mut reply) = replies.open();
        assert_eq!(late.index, ticket.index);
        replies.complete(late, Box::new(Done(Some(1))));
        assert_eq!(poll(&mut reply), Poll::Pending);
        replies.complete(ticket, Box::new(Done(Some(2))));
        assert_eq!(poll(&mut reply), Poll::Ready(2));
    }

    #[test]
    fn what_is_kept_outlives_a_dropped_reply_until_the_job_ends() {
        let (replies, kept) = (Rc::new(Replies::default()), Rc::new(()));
        let (ticket, reply) = replies.open::<u8>();
        replies.keep(ticket, Box::new(kept.clone()));
        drop(reply);
        assert_eq!(Rc::strong_count(&kept), 2);
        replies.complete(ticket, Box::new(Done(Some(1))));
        assert_eq!((Rc::strong_count(&kept), replies.slots.borrow().len()), (1, 0));
    }
}
