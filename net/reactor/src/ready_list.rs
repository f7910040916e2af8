//! A list of keys that have changed, which any shard fills and one task empties.
//!
//! A message could still be on its way when the task looks. A key is in this list as soon as
//! [`ReadyList::push`] returns, so the task sees every change that preceded its look.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::task::Poll;

use crossbeam_queue::SegQueue;
use futures_util::task::AtomicWaker;

/// See the module. Clones are the same list. Whoever pushes keys has to bound their number.
#[derive(Clone, Default)]
pub struct ReadyList(Arc<Shared>);

#[derive(Default)]
struct Shared {
    keys: SegQueue<usize>,
    /// What was added since the last drain, and how much of that wakes the task.
    amount: AtomicU64,
    wanted: AtomicU64,
    task: AtomicWaker,
}

impl ReadyList {
    /// Adds a key, without waking the task.
    pub fn push(&self, key: usize) {
        self.0.keys.push(key);
    }

    /// Adds to the amount for which the task waits. Push the key first: a drain that discards this
    /// amount then returns that key.
    pub fn add(&self, amount: u32) {
        let sum = self.0.amount.fetch_add(amount.into(), SeqCst) + u64::from(amount);
        if sum >= self.0.wanted.load(SeqCst) {
            self.0.task.wake();
        }
    }

    /// Sets the amount to zero, and removes the keys that the list has now.
    pub fn drain(&self) -> impl Iterator<Item = usize> {
        self.0.amount.store(0, SeqCst);
        (0..self.0.keys.len()).map_while(|_| self.0.keys.pop())
    }

    /// Waits until `wanted` has been added since the last drain.
    pub async fn wait_for(&self, wanted: u32) {
        poll_fn(|cx| {
            self.0.task.register(cx.waker());
            self.0.wanted.store(wanted.into(), SeqCst);
            let is_reached = self.0.amount.load(SeqCst) >= u64::from(wanted);
            if is_reached { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

#[test]
fn the_task_is_woken_only_by_the_amount_that_it_wants() {
    use std::task::{Context, Wake, Waker};

    struct Wakes(AtomicU64);
    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, SeqCst);
        }
    }

    let (list, wakes) = (ReadyList::default(), Arc::new(Wakes(AtomicU64::new(0))));
    let waker = Waker::from(wakes.clone());
    let cx = &mut Context::from_waker(&waker);
    list.add(50);
    assert_eq!(list.drain().count(), 0);
    let mut waiting = std::pin::pin!(list.wait_for(10));
    assert!(waiting.as_mut().poll(cx).is_pending(), "the drain has discarded the first amount");
    for (key, amount, woken) in [(7, 9, 0), (3, 1, 1)] {
        list.push(key);
        list.add(amount);
        assert_eq!(wakes.0.load(SeqCst), woken);
    }
    assert!(waiting.poll(cx).is_ready());
    assert_eq!(Vec::from_iter(list.drain()), [7, 3]);
}
