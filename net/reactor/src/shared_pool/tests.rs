//! The order of a pool's queue, with claims that are polled by hand.

use std::sync::atomic::AtomicU32;
use std::task::Wake;

use super::*;
use crate::Rng;

#[test]
fn loans_never_exceed_the_capacity_that_they_were_given() {
    let pool = SharedPool::default();
    let (first, second, third) = (pool.borrow(70, 100), pool.borrow(70, 100), pool.borrow(1, 50));
    assert_eq!([first.amount(), second.amount(), third.amount(), pool.sharers()], [70, 30, 0, 3]);
    drop((first, third));
    assert_eq!(pool.borrow(u64::MAX, 100).amount(), 70);
    assert_eq!(pool.sharers(), 1);
}

#[test]
fn nobody_takes_what_an_earlier_claim_waits_for_and_one_may_want_more_than_there_is() {
    let pool = SharedPool::default();
    let first = pool.borrow(60, 100);
    let [mut large, mut small] = [500, 10].map(|amount| pool.claim_whole(amount, 100));
    assert!(small.try_take().is_none() && pool.borrow(10, 100).amount() == 0);
    drop(first);
    assert_eq!((pool.lent(), small.try_take().is_none()), (100, true));
    assert_eq!(large.try_take().map(|loan| loan.amount()), Some(100));
    assert_eq!(small.try_take().map(|loan| loan.amount()), Some(10));
}

#[derive(Default)]
struct Wakes(AtomicU32);

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Relaxed);
    }
}

/// Claims are dropped while they wait and after their grant, and the capacity changes.
#[test]
fn claims_are_granted_in_order_and_each_is_woken_once() {
    for seed in 0..200 {
        let (mut rng, pool, mut capacity) = (Rng::new(seed), SharedPool::default(), 100);
        let mut claims = Vec::<(Claim, Arc<Wakes>)>::new();
        for _ in 0..100 {
            match rng.below(5) {
                0 | 1 if !claims.is_empty() => {
                    drop(claims.remove(rng.below(claims.len() as u64) as usize));
                }
                2 => {
                    capacity = 1 + rng.below(200);
                    pool.set_capacity(capacity);
                }
                _ => {
                    let (claim, wakes) = (pool.claim(1 + rng.below(80), capacity), Arc::default());
                    let waker = Waker::from(Arc::<Wakes>::clone(&wakes));
                    if claim.poll_granted(&mut Context::from_waker(&waker)).is_ready() {
                        waker.wake();
                    }
                    claims.push((claim, wakes));
                }
            }
            let wakes = Vec::from_iter(claims.iter().map(|(_, wakes)| wakes.0.load(Relaxed)));
            let granted = wakes.iter().take_while(|count| **count == 1).count();
            assert!(wakes[granted..].iter().all(|count| *count == 0), "seed {seed}: {wakes:?}");
            assert_eq!(pool.lent(), claims[..granted].iter().map(|it| it.0.amount).sum());
            assert_eq!(pool.is_contended(), granted < claims.len(), "seed {seed}");
            assert!(!pool.is_contended() || pool.lent() >= capacity, "seed {seed}");
        }
    }
}
