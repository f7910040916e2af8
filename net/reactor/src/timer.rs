//! Waiting for a moment, and waiting no longer than a moment.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::FutureExt;

use crate::clock::Instant;
use crate::combine::{Either, race};
use crate::side::Side;
use crate::{epoll, sim, uring};

/// Ready at its deadline. Dropping it removes the timer.
pub struct Sleep(Inner);

enum Inner {
    Uring(uring::Sleep),
    Epoll(epoll::Sleep),
    Sim(sim::Sleep),
}

impl Sleep {
    pub(crate) fn new(side: &Side, deadline: Instant) -> Self {
        Self(match side {
            Side::Uring(shard) => Inner::Uring(shard.sleep_until(deadline)),
            Side::Epoll(shard) => Inner::Epoll(shard.sleep_until(deadline)),
            Side::Sim(shard) => Inner::Sim(shard.sleep_until(deadline)),
        })
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        match &mut self.get_mut().0 {
            Inner::Uring(sleep) => Pin::new(sleep).poll(cx),
            Inner::Epoll(sleep) => Pin::new(sleep).poll(cx),
            Inner::Sim(sleep) => Pin::new(sleep).poll(cx),
        }
    }
}

/// The time given to [`crate::Reactor::timeout`] is over.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Elapsed;

impl fmt::Display for Elapsed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("timed out")
    }
}

impl std::error::Error for Elapsed {}

pub(crate) fn timeout<T>(
    sleep: impl Future<Output = ()>,
    future: impl Future<Output = T>,
) -> impl Future<Output = Result<T, Elapsed>> {
    race(future, sleep).map(|winner| match winner {
        Either::First(value) => Ok(value),
        Either::Second(()) => Err(Elapsed),
    })
}
