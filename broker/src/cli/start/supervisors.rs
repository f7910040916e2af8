//! Reports readiness and shutdown to systemd and to Testcontainers.

use std::net::SocketAddr;

use ringlane_command::output;
use ringlane_reactor::{Queue, Reactor, notify_service_manager};
use tracing::warn;

use super::sources;

/// Testcontainers waits for one of these phrases of Kafka's log. They are printed, not logged, so
/// that no log level hides them.
const KAFKA_READY: &str =
    "for tools that wait for Kafka: Transitioning from RECOVERY to RUNNING, Kafka Server started";

pub(super) fn report_ready(address: SocketAddr, node_id: i32) {
    notify(&format!("READY=1\nSTATUS=ready on {address}"));
    if sources::environment().is_ok_and(|environment| environment.is_enabled()) {
        // A broken standard output was already reported with the ready line.
        let _ = output::print_line(format!("{KAFKA_READY}, [KafkaServer id={node_id}] started"));
    }
}

/// On shard 0, starts the task that reports the beginning of a shutdown.
pub(super) fn report_shutdown(reactor: &Reactor) {
    if reactor.shard().0 != 0 {
        return;
    }
    let signals = reactor.clone();
    let report = async move {
        signals.terminated().await;
        notify("STOPPING=1\nSTATUS=shutting down");
    };
    reactor.spawn(Queue::Controller, report).detach();
}

fn notify(state: &str) {
    if let Err(error) = notify_service_manager(state) {
        warn!("cannot notify the service manager at $NOTIFY_SOCKET: {error}");
    }
}
