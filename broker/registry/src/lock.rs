//! Lets the tasks of one shard take turns, in the order of their arrival.

use std::cell::RefCell;
use std::collections::BTreeMap;

use ringlane_reactor::{OneshotSender, oneshot};

#[derive(Default)]
pub(crate) struct Lock {
    /// The holder and the waiters by ticket. Dropping a sender wakes its waiter.
    queue: RefCell<BTreeMap<u64, Option<OneshotSender<()>>>>,
}

/// A place in the queue. A task that is cancelled gives it up, too.
pub(crate) struct Turn<'a>(&'a Lock, u64);

impl Lock {
    pub(crate) async fn acquire(&self) -> Turn<'_> {
        let (sender, receiver) = oneshot();
        let last = self.queue.borrow().last_key_value().map(|(ticket, _)| *ticket);
        let turn = Turn(self, last.map_or(0, |last| last + 1));
        self.queue.borrow_mut().insert(turn.1, last.map(|_| sender));
        receiver.await;
        turn
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut queue = self.0.queue.borrow_mut();
        queue.remove(&self.1);
        if let Some(mut first) = queue.first_entry() {
            first.get_mut().take();
        }
    }
}

#[test]
fn turns_pass_in_order_and_skip_cancelled_waiters() {
    use std::task::{Context, Waker};

    let (lock, context) = (Lock::default(), &mut Context::from_waker(Waker::noop()));
    let [mut first, mut cancelled, mut last] = [(); 3].map(|()| Box::pin(lock.acquire()));
    let held = first.as_mut().poll(context);
    assert!(held.is_ready() && cancelled.as_mut().poll(context).is_pending());
    assert!(last.as_mut().poll(context).is_pending());
    drop(cancelled);
    assert!(last.as_mut().poll(context).is_pending());
    drop(held);
    assert!(last.as_mut().poll(context).is_ready());
}
