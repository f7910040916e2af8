//! What the ledgers of several shards grant together.

use ringlane_reactor::sim::{Options, Simulation};
use ringlane_reactor::{Either, Queue};

use super::*;

const MIB: usize = 1 << 20;

fn ledgers<const N: usize>(bytes: usize) -> [Rc<Ledger>; N] {
    let pools = <[SharedPool; 5]>::default();
    [(); N].map(|()| Ledger::new(pools.clone(), bytes, N))
}

fn simulate<F: Future<Output = ()> + 'static>(scenario: fn(Reactor) -> F) {
    let mut simulation = Simulation::new(Options::seed(1));
    let host = simulation.host("broker", [10, 0, 0, 1].into(), 1);
    simulation.block_on(host, scenario);
}

#[test]
fn what_is_held_for_a_client_that_has_left_is_given_back_whole() {
    let [ledger] = ledgers(160);
    let account = ledger.open();
    let before = account.take(Pool::Requests, 60);
    account.leave();
    let after = account.take(Pool::Reserve, 50);
    assert!(ledger.is_full_of_left());
    drop(before);
    assert!(!ledger.is_full_of_left());
    drop(after);
    assert_eq!((ledger.held_bytes(), ledger.left_bytes.get()), (0, 0));
}

#[test]
fn a_claim_gets_the_surplus_of_an_idle_shard_at_once() {
    simulate(|reactor| async move {
        let [idle, busy] = ledgers(16 * MIB);
        drop(idle.open().take(Pool::Requests, 9 * MIB));
        let own = reactor.clone();
        let repay = async move { idle.share(Pool::Requests).repay(&own).await };
        let _task = reactor.spawn(Queue::Client, repay);
        reactor.sleep(REPAY_DELAY / 10).await;
        let account = busy.open();
        assert!(!busy.share(Pool::Requests).has_room());
        assert!(
            reactor.timeout(REPAY_DELAY / 10, account.acquire(Pool::Requests, MIB)).await.is_ok()
        );
    });
}

#[test]
fn a_response_waits_for_other_responses_but_not_for_requests() {
    simulate(|reactor| async move {
        let [ledger] = ledgers(16 * MIB);
        let (account, sender) = (ledger.open(), ledger.open());
        let request = Rc::new(account.take(Pool::Requests, 16 * MIB));
        let begins = async || {
            let first = race(request.for_response(MIB, MIB), reactor.sleep(REPAY_DELAY)).await;
            matches!(first, Either::First(_))
        };
        assert!(begins().await);
        let sent = sender.take(Pool::Responses, 4 * MIB);
        assert!(!begins().await);
        drop(sent);
        assert!(begins().await);
    });
}

#[test]
fn the_responses_of_busy_shards_leave_memory_for_another_shard() {
    let [ledgers @ .., last] = ledgers::<8>(512 * MIB);
    let take =
        |ledger: &Rc<Ledger>| ledger.open().take(Pool::Responses, ledger.available(50 * MIB));
    let _held = ledgers.each_ref().map(take);
    assert_eq!(last.available(50 * MIB), 4 * MIB);
}
