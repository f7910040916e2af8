//! Restores or previews topics, a few at a time. Each has its own result and its own timeout.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use ringlane_client::remote::{PollRestore, Restore, RestoreProgress, Restored};
use ringlane_client::{Client, Error, manage};
use ringlane_command::failure::Failure;
use ringlane_command::output::eprint_line;
use ringlane_reactor::Instant;
use ringlane_wire::ErrorCode;

const TOPICS_AT_ONCE: usize = 4;
const FIRST_REPORT: Duration = Duration::from_secs(2);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// By topic name. `None` means that the store has no such topic.
pub(super) type Results = BTreeMap<String, Result<Option<Restored>, String>>;

/// A topic that a broker is reading.
struct Running {
    call: PollRestore,
    /// The partitions that were read and found, and since when.
    progress: (u64, u64),
    since: Instant,
}

/// Sends `template` for each of `names`. A topic fails after `timeout` without progress.
pub(super) async fn run(
    client: &Client,
    template: &Restore,
    names: &[String],
    timeout: Duration,
) -> Results {
    let (reactor, mut pending) = (client.reactor(), names.iter());
    let (mut running, mut results) = (VecDeque::new(), Results::new());
    let mut next_report = reactor.now() + FIRST_REPORT;
    loop {
        let started = pending.by_ref().take(TOPICS_AT_ONCE - running.len());
        running.extend(started.map(|name| Running::new(client, template, name)));
        if reactor.now() >= next_report && !running.is_empty() {
            report(template, results.len(), names.len(), &running);
            next_report = reactor.now() + REPORT_INTERVAL;
        }
        let Some(mut topic) = running.pop_front() else { return results };
        let name = topic.call.restore.topic.clone();
        let result = match poll(client, &topic.call).await {
            Ok(polled) if polled.is_done => Ok(polled.restored),
            Ok(polled) if topic.advance(&polled, reactor.now()) < timeout => {
                running.push_back(topic);
                continue;
            }
            Ok(_) => Err(format!(
                "the remote store has not responded for {timeout:?}; check the store, or raise \
                 --timeout"
            )),
            Err(Error::Refused(refusal)) if refusal.code == ErrorCode::INVALID_CONFIG => {
                Err(refusal.message.unwrap_or_default())
            }
            // The cluster has failed, and every other topic would wait for it as long.
            Err(error) => {
                let left = running.iter().map(|it| &it.call.restore.topic).chain(pending);
                let reason = Failure::from(error).to_string();
                results.extend(left.chain([&name]).map(|name| (name.clone(), Err(reason.clone()))));
                return results;
            }
        };
        results.insert(name, result);
    }
}

impl Running {
    fn new(client: &Client, template: &Restore, name: &str) -> Self {
        let mut call = PollRestore::default();
        (call.restore, call.attempt) = (template.clone(), client.reactor().random_u64());
        name.clone_into(&mut call.restore.topic);
        Self { call, progress: (0, 0), since: client.reactor().now() }
    }

    /// Returns for how long there has been no progress.
    fn advance(&mut self, polled: &RestoreProgress, now: Instant) -> Duration {
        let progress = (polled.partitions_read, polled.partitions);
        if progress != self.progress {
            (self.progress, self.since) = (progress, now);
        }
        now - self.since
    }
}

async fn poll(client: &Client, call: &PollRestore) -> Result<RestoreProgress, Error> {
    match manage::call(client, call).await {
        // An older broker restores a topic in one request.
        Err(error) if error.code() == Some(ErrorCode::UNSUPPORTED_VERSION) => {
            manage::call(client, &call.restore).await.map(RestoreProgress::done)
        }
        polled => polled,
    }
}

fn report(template: &Restore, done: usize, total: usize, running: &VecDeque<Running>) {
    let topics = running.iter().map(|topic| match (&topic.call.restore.topic, topic.progress) {
        (name, (_, 0)) => format!("{name}: listing partitions"),
        (name, (read, found)) => format!("{name}: {read} of {found} partitions read"),
    });
    let verb = if template.dry_run { "Checking" } else { "Restoring" };
    eprint_line(format!(
        "{verb}: {done} of {total} topics done; {}",
        Vec::from_iter(topics).join("; ")
    ));
}
