//! The steps of a shutdown, on the controller's shard: finish the REST proxy's requests, hand
//! leadership over, close the listeners, close the logs.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Either, race};
use ringlane_sorted::SortedMap;
use tracing::{debug, info};

use super::closing::close_logs;
use super::listeners::stop_listeners;
use super::probes::Probes;
use super::services;
use super::startup::Started;
use super::tasks::{self, Stop};
use crate::cluster::liveness::{resignation, waiting};
use crate::logs::disks::generations;
use crate::logs::high_watermarks;
use crate::shard::Shard;
use crate::start_error::{StartError, failed};

/// How long clients stay connected for their last responses while the logs are being closed.
const CONNECTIONS_WAIT: Duration = Duration::from_secs(3);

/// How long connections that were just accepted may take to get their first response.
const NEW_CONNECTIONS_WAIT: Duration = Duration::from_secs(1);
const NEW_CONNECTIONS_POLL: Duration = Duration::from_millis(10);

/// Ready when the broker is to end: it was asked to, or has no log directory to go on with.
pub(super) async fn requested(shard: &Rc<Shard>) -> Result<(), StartError> {
    let failing = async {
        loop {
            let has_failed = shard.lifecycle.failed.notified();
            let failed = shard.logs.dirs.borrow().fatal();
            let failed = failed.or_else(|| shard.lifecycle.fault.borrow().clone());
            if let Some(reason) = failed.or_else(|| shard.cluster.liveness.fatal()) {
                return reason;
            }
            has_failed.await;
        }
    };
    match race(failing, shard.reactor.terminated()).await {
        Either::First(reason) => Err(failed(format!("the broker must stop: {reason}"))),
        Either::Second(()) => Ok(()),
    }
}

/// Stops the broker. After a fault, `ended` is its error, and leadership is not handed over.
pub(super) async fn run(
    shard: &Rc<Shard>,
    started: Started,
    probes: &Probes,
    ended: Result<(), StartError>,
) -> Result<(), StartError> {
    info!("stopping");
    probes.is_stopping.set(true);
    let mut handed_over = Ok(());
    if ended.is_ok() {
        services::stop_rest(shard).await;
        if let Some(directories) = &started.directories {
            generations::advance_at_shutdown(shard, &directories.identities()).await;
        }
        handed_over = resignation::hand_over(shard).await;
    }
    probes.is_closed.set(true);
    stop_listeners(shard).await;
    tasks::stop(shard, Stop::AfterHandover);
    serve_new_connections(shard).await;
    let Some(directories) = started.directories else {
        started.controller.stop().await;
        return ended;
    };
    if !shard.logs.disks.hangs.is_empty() {
        close_connections(shard).await;
    }
    let close = async {
        high_watermarks::write(shard, SortedMap::new()).await;
        close_logs(shard).await
    };
    let mut closing = pin!(waiting::on_disks(shard, "to close the logs", close));
    let in_order = match shard.reactor.timeout(CONNECTIONS_WAIT, &mut closing).await {
        Ok(in_order) => in_order,
        Err(_) => {
            close_connections(shard).await;
            closing.await
        }
    };
    send_last_responses(shard).await;
    report_counters(shard).await;
    started.controller.stop().await;
    ended.and(directories.close(shard, &in_order).await).and(handed_over)
}

/// Waits for the first response of each new connection: clients retry only a close after that.
async fn serve_new_connections(shard: &Rc<Shard>) {
    let serve = |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move {
            let (reactor, clients) = (&shard.reactor, &shard.clients);
            let deadline = reactor.now() + NEW_CONNECTIONS_WAIT;
            let is_recent = |at| reactor.now() < at + NEW_CONNECTIONS_WAIT;
            // A connection in its TLS handshake has no account yet.
            let has_login =
                || clients.connections.logins.borrow().values().any(|it| is_recent(it.0));
            while reactor.now() < deadline
                && (clients.open.has_new_connection(reactor.now(), NEW_CONNECTIONS_WAIT)
                    || has_login())
            {
                reactor.sleep(NEW_CONNECTIONS_POLL).await;
            }
        }
    };
    shard.router.call_all(shard, serve).await;
}

/// Lets the responses leave that the last syncs have completed. A shutdown overtakes the clients'
/// tasks, and a producer without idempotence would write those records again.
async fn send_last_responses(shard: &Rc<Shard>) {
    // A result passes the mailbox, the connection's writer, and its socket.
    const STEPS: u32 = 3;
    let pass = |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move { shard.let_clients_run(CONNECTIONS_WAIT / STEPS).await }
    };
    for _ in 0..STEPS {
        shard.router.call_all(shard, pass).await;
    }
}

/// Sends the clients to other brokers. A request that waits for a disk would hold up the later
/// ones of its connection for as long as the process lives.
async fn close_connections(shard: &Rc<Shard>) {
    let close = |shard: &Rc<Shard>| {
        shard.clients.open.close_all("the broker is shutting down, and is waiting for a disk");
        std::future::ready(())
    };
    shard.router.call_all(shard, close).await;
}

/// What the broker counted while it ran, in one log line.
async fn report_counters(shard: &Rc<Shard>) {
    let values = |shard: &Rc<Shard>| {
        let stalls = shard.reactor.stalls();
        let stalls = [("stalls", stalls.turns), ("stalled_us", stalls.time.as_micros() as u64)];
        std::future::ready(shard.metrics.values().into_iter().chain(stalls).collect::<Vec<_>>())
    };
    let mut total = SortedMap::<&str, u64>::new();
    for (name, value) in shard.router.call_all(shard, values).await.into_iter().flatten() {
        *total.entry(name).or_default() += value;
    }
    let counted: Vec<String> =
        total.iter().map(|(name, value)| format!("{name}={value}")).collect();
    debug!("since the start: {}", counted.join(" "));
}
