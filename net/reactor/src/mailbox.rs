//! Messages between the shards of one broker. The same code serves the real reactor and the
//! simulation: a waker knows its executor.
//!
//! A mailbox has a bounded queue, a *lane*, for each sending shard, so senders do not contend. Only
//! the first message of a burst announces its lane to the receiver, which then takes the whole
//! burst. No lock is taken unless a lane is full.

use std::future::poll_fn;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicUsize, fence};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Poll, Waker};

use crossbeam_queue::ArrayQueue;
use futures_util::task::AtomicWaker;

use crate::ShardId;

/// The lanes of the shards divide a mailbox's capacity, down to this.
const LANE_CAPACITY_MIN: usize = 256;

struct Lane<M> {
    messages: ArrayQueue<M>,
    /// The lane's number is in [`Lanes::announced`].
    is_announced: AtomicBool,
    has_waiters: AtomicBool,
    /// Senders that wait for room.
    waiters: Mutex<Vec<Waker>>,
}

struct Lanes<M> {
    /// One for each shard, and a last one for other senders. Each is allocated by its first
    /// message, on the sender's NUMA node.
    lanes: Box<[OnceLock<Box<Lane<M>>>]>,
    capacity: usize,
    announced: ArrayQueue<usize>,
    receiver: AtomicWaker,
}

/// The mailboxes of a broker's shards, made once before the shards start. Each shard joins it once.
pub struct Mesh<M> {
    mailboxes: Vec<Arc<Lanes<M>>>,
}

impl<M> Clone for Mesh<M> {
    fn clone(&self) -> Self {
        Self { mailboxes: self.mailboxes.clone() }
    }
}

impl<M: Send> Mesh<M> {
    /// Mailboxes for `shards` shards that hold `capacity` messages each.
    pub fn new(shards: u16, capacity: usize) -> Self {
        let count = usize::from(shards) + 1;
        let mailbox = |_| {
            Arc::new(Lanes {
                lanes: (0..count).map(|_| OnceLock::new()).collect(),
                capacity: capacity.max(1),
                announced: ArrayQueue::new(count),
                receiver: AtomicWaker::new(),
            })
        };
        Self { mailboxes: (0..shards).map(mailbox).collect() }
    }

    /// The mailbox of `shard`. Only that shard may read it.
    pub fn mailbox(&self, shard: ShardId) -> Mailbox<M> {
        let lanes = self.mailboxes[usize::from(shard.0)].clone();
        Mailbox { lanes, current: AtomicUsize::new(0), left: AtomicUsize::new(0) }
    }

    /// A sender to `shard`'s mailbox, from any thread.
    pub fn sender(&self, shard: ShardId) -> Sender<M> {
        let lanes = self.mailboxes[usize::from(shard.0)].clone();
        Sender { lane: self.mailboxes.len(), capacity: lanes.capacity, lanes }
    }

    /// A sender from one shard to another, with a lane of its own.
    pub fn sender_between(&self, from: ShardId, to: ShardId) -> Sender<M> {
        let Sender { lanes, capacity: all, .. } = self.sender(to);
        let capacity = (all / self.mailboxes.len()).max(LANE_CAPACITY_MIN).min(all);
        Sender { lanes, lane: from.0.into(), capacity }
    }
}

/// Where one shard receives.
pub struct Mailbox<M> {
    lanes: Arc<Lanes<M>>,
    /// The lane whose burst is being taken, and how many of its messages are left.
    current: AtomicUsize,
    left: AtomicUsize,
}

/// Sends to one shard.
pub struct Sender<M> {
    lanes: Arc<Lanes<M>>,
    lane: usize,
    capacity: usize,
}

impl<M> Clone for Sender<M> {
    fn clone(&self) -> Self {
        Self { lanes: self.lanes.clone(), ..*self }
    }
}

impl<M: Send> Mailbox<M> {
    /// The next message, in the order in which each sender sent them.
    pub async fn receive(&self) -> M {
        poll_fn(|cx| {
            if let Some(message) = self.take() {
                return Poll::Ready(message);
            }
            self.lanes.receiver.register(cx.waker());
            // A message that came before the registration woke nobody.
            self.take().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    fn take(&self) -> Option<M> {
        let lane = |number: usize| self.lanes.lanes[number].get().expect("it was announced");
        loop {
            if let Some(left) = self.left.load(Relaxed).checked_sub(1) {
                self.left.store(left, Relaxed);
                if let Some(message) = lane(self.current.load(Relaxed)).pop() {
                    return Some(message);
                }
                continue;
            }
            let number = self.lanes.announced.pop()?;
            // First, so that a message which the count misses announces the lane again.
            lane(number).is_announced.swap(false, SeqCst);
            self.current.store(number, Relaxed);
            self.left.store(lane(number).messages.len(), Relaxed);
        }
    }
}

impl<M> Drop for Mailbox<M> {
    /// Leaves the rest of a burst to the next mailbox of the shard.
    fn drop(&mut self) {
        if *self.left.get_mut() > 0 {
            self.lanes.announce(*self.current.get_mut());
        }
    }
}

impl<M> Lanes<M> {
    fn announce(&self, number: usize) {
        let lane = self.lanes[number].get().expect("it has messages");
        if !lane.is_announced.swap(true, SeqCst) {
            assert!(self.announced.push(number).is_ok(), "a lane is announced once");
            self.receiver.wake();
        }
    }
}

impl<M> Lane<M> {
    fn pop(&self) -> Option<M> {
        let message = self.messages.pop()?;
        // Pairs with the fence in `send`: either we see the waiter, or it sees the room.
        fence(SeqCst);
        if self.has_waiters.load(Relaxed) {
            self.has_waiters.store(false, Relaxed);
            // All of them, because one may have given up since.
            let waiters = std::mem::take(&mut *self.waiters());
            waiters.into_iter().for_each(Waker::wake);
        }
        Some(message)
    }

    fn waiters(&self) -> MutexGuard<'_, Vec<Waker>> {
        self.waiters.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<M: Send> Sender<M> {
    fn lane(&self) -> &Lane<M> {
        self.lanes.lanes[self.lane].get_or_init(|| {
            Box::new(Lane {
                messages: ArrayQueue::new(self.capacity),
                is_announced: AtomicBool::new(false),
                has_waiters: AtomicBool::new(false),
                waiters: Mutex::default(),
            })
        })
    }

    /// Sends `message` without waiting. It may overtake one that waits in [`Sender::send`].
    ///
    /// # Errors
    /// The message, if the mailbox is full.
    pub fn try_send(&self, message: M) -> Result<(), M> {
        self.lane().messages.push(message)?;
        self.lanes.announce(self.lane);
        Ok(())
    }

    /// Sends `message`, waiting while the mailbox is full.
    pub async fn send(&self, message: M) {
        let lane = self.lane();
        let mut message = Some(message);
        poll_fn(|cx| {
            let mut push = || {
                message = message.take().and_then(|message| lane.messages.push(message).err());
                message.is_none()
            };
            if push() {
                return Poll::Ready(());
            }
            lane.waiters().push(cx.waker().clone());
            lane.has_waiters.store(true, Relaxed);
            fence(SeqCst);
            if push() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
        self.lanes.announce(self.lane);
    }
}

#[test]
fn each_senders_messages_stay_in_order_and_a_full_lane_blocks_only_its_sender() {
    use std::pin::pin;
    use std::task::Context;

    let (mesh, cx) = (Mesh::new(3, 2), &mut Context::from_waker(Waker::noop()));
    let mut send = |from, message| {
        let sender = mesh.sender_between(ShardId(from), ShardId(0));
        pin!(sender.send(message)).poll(cx).is_ready()
    };
    assert_eq!([send(1, 10), send(2, 20), send(1, 11), send(1, 0)], [true, true, true, false]);
    assert_eq!(mesh.mailbox(ShardId(0)).take(), Some(10));
    assert!(send(2, 21) && send(1, 12));
    let mailbox = mesh.mailbox(ShardId(0));
    assert_eq!(Vec::from_iter(std::iter::from_fn(|| mailbox.take())), [20, 21, 11, 12]);
}
