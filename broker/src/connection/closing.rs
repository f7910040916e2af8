//! Sends the responses that a connection owes before it closes. The records of a produce are in the
//! log, and a producer without a response would write them again.

use std::time::Duration;

use ringlane_reactor::race;

use super::Connection;
use crate::apis::Stage;
use crate::shard::clients::activity::FirstResponse;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long a client may leave its responses in the socket before the broker gives up.
const UNREAD_MAX: Duration = Duration::from_secs(1);

/// How long a client has to read responses that its host has received. A client discards them when
/// it notices the close first.
const LINGER: Duration = Duration::from_millis(100);

/// Bounds the whole wait where produces may never end.
const URGENT_MAX: Duration = Duration::from_millis(500);

/// How long a change of credentials may keep a connection open that is to be closed.
const CREDENTIAL_CHANGE_MAX: Duration = Duration::from_secs(10);

/// How long the fetches of a client that has ended its side go on waiting for records.
const HALF_CLOSED_FETCH_WAIT: Duration = Duration::from_secs(5);

/// How long such a client stays connected while no response leaves: the default of clients'
/// `request.timeout.ms`.
const HALF_CLOSED_IDLE_MAX: Duration = Duration::from_secs(30);

/// Returns when a client that has ended its side has all its responses. Only a failed write shows
/// that it is gone instead, so the wait is bounded, and its memory counts as left behind meanwhile.
pub(super) async fn finish_responses(connection: &Connection) {
    let Connection { shard, account, activity, peer, .. } = connection;
    let reactor = &shard.reactor;
    account.leave();
    activity.stop_receiving();
    activity.progressed(reactor.now());
    peer.ending.advance(Stage::HalfClosed);
    let sent = async {
        while connection.idle_writer.borrow().is_none() {
            connection.popped.notified().await;
        }
    };
    let timed_out = async {
        reactor.sleep(HALF_CLOSED_FETCH_WAIT).await;
        peer.ending.advance(Stage::Overdue);
        let deadline = || activity.progressed_at() + HALF_CLOSED_IDLE_MAX;
        while reactor.now() < deadline() {
            reactor.sleep_until(deadline()).await;
        }
    };
    race(sent, timed_out).await;
}

/// Waits briefly for the response to the connection's first request, if that has begun.
pub(super) async fn finish_first_request(connection: &Connection) {
    let (reactor, first) = (&connection.shard.reactor, &connection.activity.first_response);
    let deadline = reactor.now() + URGENT_MAX;
    while matches!(first.get(), FirstResponse::Owed | FirstResponse::Sending)
        && reactor.now() < deadline
    {
        reactor.sleep(POLL_INTERVAL).await;
    }
}

/// Waits for the response to a request that may have revoked the connection's own login. Its client
/// cannot log in again to ask for the result.
pub(super) async fn finish_credential_change(connection: &Connection) {
    let reactor = &connection.shard.reactor;
    let is_changing = &connection.peer.is_changing_credentials;
    if is_changing.get().is_none() {
        return;
    }
    let deadline = reactor.now() + CREDENTIAL_CHANGE_MAX;
    while is_changing.get() == Some(true) && reactor.now() < deadline {
        reactor.sleep(POLL_INTERVAL).await;
    }
    reactor.sleep(LINGER).await;
}

/// Returns when the client has its produce responses, has left, or does not read them. No request
/// may begin any more, and nothing else may read the connection.
pub(super) async fn finish_produces(connection: &Connection, is_urgent: bool) {
    let reactor = &connection.shard.reactor;
    let is_recent =
        connection.produced_last.get().is_some_and(|at| reactor.now() < at + UNREAD_MAX);
    if !is_recent && !owes_response(connection) {
        return;
    }
    let finished = race(deliver(connection), discard_requests(connection));
    if is_urgent {
        race(finished, reactor.sleep(URGENT_MAX)).await;
    } else {
        finished.await;
    }
}

fn owes_response(connection: &Connection) -> bool {
    connection.activity.produces.get() > 0 || connection.produced_at.get().is_some()
}

async fn deliver(connection: &Connection) {
    let reactor = &connection.shard.reactor;
    let (mut unread, mut produced_last) = (Duration::ZERO, None);
    while unread < UNREAD_MAX {
        let is_sending = connection.activity.is_sending()
            || connection.stream.unacknowledged_bytes().is_ok_and(|bytes| bytes > 0);
        if !is_sending && !owes_response(connection) {
            return reactor.sleep(LINGER).await;
        }
        let before = std::mem::replace(&mut produced_last, connection.produced_last.get());
        unread = if is_sending && before == produced_last {
            unread + POLL_INTERVAL
        } else {
            Duration::ZERO
        };
        reactor.sleep(POLL_INTERVAL).await;
    }
}

/// Reads until the client leaves. A client that is blocked in a write may read no response, and
/// closing a socket with unread bytes resets it, which drops what has not been sent.
async fn discard_requests(connection: &Connection) {
    let reactor = &connection.shard.reactor;
    loop {
        match connection.stream.read_with(|_| ()).await {
            Ok(0) => break,
            Ok(_) => reactor.yield_if_due().await,
            Err(_) => return,
        }
    }
    // It may have ended only its own side.
    let deadline = reactor.now() + HALF_CLOSED_IDLE_MAX;
    while owes_response(connection) && reactor.now() < deadline {
        reactor.sleep(POLL_INTERVAL).await;
    }
}
