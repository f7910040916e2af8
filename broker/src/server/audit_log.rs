//! Collects the audit events of all shards and writes them, on the controller's shard.

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_reactor::{Notify, Queue, Task};
use serde_json::json;
use tracing::{error, info};

use crate::security::audit::{AuditFile, Event};
use crate::shard::Shard;
use crate::start_error::{StartError, failed};

const WRITE_INTERVAL: Duration = Duration::from_millis(200);

/// How long a shutdown waits for the last events to be written.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// Writes the audit log, if one is configured, for as long as `broker` runs.
pub(super) async fn record_during(
    shard: &Rc<Shard>,
    broker: impl Future<Output = Result<(), StartError>>,
) -> Result<(), StartError> {
    let log = AuditLog::open(shard).await?;
    let result = broker.await;
    if let Some(log) = log {
        log.close().await;
    }
    result
}

/// The running writer.
struct AuditLog {
    writer: Rc<Writer>,
    task: Task<()>,
}

impl AuditLog {
    /// Starts the writer if an audit log is configured. Its first line proves that the file works.
    async fn open(shard: &Rc<Shard>) -> Result<Option<Self>, StartError> {
        let Some(file) = AuditFile::configured(&shard.config) else { return Ok(None) };
        let (is_closing, closing) = (Cell::new(false), Notify::new());
        let writer = Rc::new(Writer { shard: shard.clone(), file, is_closing, closing });
        writer.write(writer.lines(&[writer.marker("start")])).await.map_err(|error| {
            failed(format!(
                "cannot write the audit log {}: {error}; set ringlane.audit.log.file to a regular \
                 file that the broker may write",
                writer.file.path.display()
            ))
        })?;
        writer.file.close_to_others(&shard.reactor.disk()).await;
        // Not in the background queue, which busy clients would starve.
        let task = shard.reactor.spawn(Queue::Client, writer.clone().run());
        Ok(Some(Self { writer, task }))
    }

    /// Writes the remaining events.
    async fn close(self) {
        self.writer.is_closing.set(true);
        self.writer.closing.notify_all();
        if self.writer.shard.reactor.timeout(CLOSE_TIMEOUT, self.task).await.is_err() {
            error!("the last audit events are lost: the audit log cannot be written");
        }
    }
}

struct Writer {
    shard: Rc<Shard>,
    file: AuditFile,
    is_closing: Cell<bool>,
    closing: Notify,
}

impl Writer {
    async fn run(self: Rc<Self>) {
        while !self.is_closing.get() {
            _ = self.shard.reactor.timeout(WRITE_INTERVAL, self.closing.notified()).await;
            self.flush(None).await;
        }
        self.flush(Some("stop")).await;
    }

    /// Retries until the events are written. Meanwhile the shards' queues fill, and then drop.
    async fn flush(&self, marker: Option<&'static str>) {
        let take = |shard: &Rc<Shard>| std::future::ready(shard.audit.take());
        let by_shard = self.shard.router.call_all(&self.shard, take).await;
        let mut events: Vec<Event> = by_shard.into_iter().flatten().collect();
        events.sort_by_key(|event| event.time_ms);
        events.extend(marker.map(|name| self.marker(name)));
        if events.is_empty() {
            return;
        }
        let (lines, path) = (self.lines(&events), self.file.path.display());
        let mut has_failed = false;
        while let Err(error) = self.write(lines.clone()).await {
            self.shard.metrics.audit_write_errors.increment();
            if !std::mem::replace(&mut has_failed, true) {
                error!(
                    "cannot write the audit log {path}: {error}; events are queued, and dropped \
                     once the queue is full"
                );
            }
            self.shard.reactor.sleep(WRITE_INTERVAL).await;
        }
        if has_failed {
            info!("the audit log {path} is being written again");
        }
    }

    fn marker(&self, name: &'static str) -> Event {
        let fields = json!({ "authorizer": self.shard.authorizer.is_enabled() });
        Event::new(name, self.shard.reactor.wall_clock_ms(), fields)
    }

    fn lines(&self, events: &[Event]) -> Arc<Vec<u8>> {
        let lines = events.iter().map(|event| event.line(self.shard.config.node_id));
        Arc::new(lines.collect::<String>().into_bytes())
    }

    async fn write(&self, lines: Arc<Vec<u8>>) -> io::Result<()> {
        self.file.append(&self.shard.reactor.disk(), lines).await
    }
}
