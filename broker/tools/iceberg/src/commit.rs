//! Appends one snapshot to a table, on the condition that its parent is still the current one.
//!
//! Every attempt begins by loading the table, and lets the caller decide again. So a conflict and
//! an unknown outcome are the same case: if an earlier attempt has succeeded, the caller sees that
//! in the table. Of two attempts with the same parent, at most one can succeed, however late it
//! arrives. Nothing is ever deleted here.

use std::pin::{Pin, pin};
use std::time::Duration;

use ringlane_reactor::{Backoff, Instant, Reactor};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tracing::debug;

use crate::catalog::Outcome;
use crate::error::Error;
use crate::files::Directory;
use crate::format::manifest_list::{self, ManifestFile};
use crate::format::metadata::{
    MAIN, Metadata, POSITION, POSITION_SEQUENCE, Properties, Reference, Snapshot,
};
use crate::merge::merge;
use crate::table::{SWEPT_BEFORE, Table};

const TIMEOUT: Duration = Duration::from_secs(120);
/// After this time, the log and `status` say why a commit is being retried.
const QUIET_RETRIES: Duration = Duration::from_secs(3);
/// A commit to another branch takes the sequence number, which some catalogs call invalid.
const INVALID_ATTEMPTS: u32 = 3;

/// New data files, in a manifest that is stored already.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Added {
    pub(crate) manifest: ManifestFile,
    /// The size of the data files.
    pub(crate) bytes: i64,
}

/// What a commit records beside its files.
#[derive(Debug, Default)]
pub(crate) struct Stamp {
    /// Goes into both the summary and the properties.
    pub(crate) position: String,
    pub(crate) summary: Properties,
    pub(crate) properties: Properties,
    /// For dead letters, [`SWEPT_BEFORE`] of the main table, which covers the files of both.
    pub(crate) main_swept_before_ms: Option<i64>,
}

pub(crate) fn new_snapshot_id(reactor: &Reactor) -> i64 {
    (reactor.random_u64() >> 1).cast_signed().max(1)
}

/// Commits `added`, or no files. `decide` returns `None` if the table has this commit already.
pub(crate) async fn append(
    table: &Table,
    added: Option<&Added>,
    decide: impl AsyncFn(&Metadata) -> Result<Option<Stamp>, Error>,
) -> Result<(), Error> {
    let reactor = &table.context.reactor;
    let (began, mut invalid_attempts) = (reactor.now(), 0);
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(4));
    let mut failed = None;
    for attempt in 0.. {
        let outcome = pin!(async {
            if attempt > 0 {
                let percent = 50 + (reactor.random_u64() % 100) as u32;
                reactor.sleep(backoff.next_delay() * percent / 100).await;
            }
            let metadata = table.reload().await?;
            let Some(stamp) = decide(&metadata).await? else { return Ok(None) };
            // Merging takes long, and so would lose against other writers again and again.
            Box::pin(try_append(table, &metadata, added, stamp, attempt == 0)).await.map(Some)
        });
        let error = match report_if_slow(table, began, failed.take(), outcome).await {
            Ok(None | Some(Outcome::Committed(_))) => break,
            Ok(Some(Outcome::Conflict)) => Error::Unavailable(
                "the commit keeps conflicting with commits of other writers".into(),
            ),
            Ok(Some(Outcome::Invalid(reason))) => {
                invalid_attempts += 1;
                Error::Blocked(format!("the catalog rejects the commit: {reason}; see its log"))
            }
            Err(error @ Error::Unavailable(_)) => error,
            Err(error) => return Err(error),
        };
        if invalid_attempts == INVALID_ATTEMPTS || reactor.now() - began >= TIMEOUT {
            return Err(error);
        }
        debug!(table = %table.name, "retrying a commit: {error}");
        failed = Some(error);
    }
    Ok(())
}

/// Awaits `attempt`, and reports why the previous one `failed` once the quiet time is over. That
/// cannot wait for the attempt's end, which a throttled store delays for most of a minute.
async fn report_if_slow<T>(
    table: &Table,
    began: Instant,
    failed: Option<Error>,
    mut attempt: Pin<&mut impl Future<Output = T>>,
) -> T {
    let context = &table.context;
    if let Some(error) = failed {
        let quiet = QUIET_RETRIES.saturating_sub(context.reactor.now() - began);
        if let Ok(outcome) = context.reactor.timeout(quiet, attempt.as_mut()).await {
            return outcome;
        }
        context.retries.borrow_mut().insert(table.name.clone(), error);
        context.wake.notify_all();
    }
    attempt.await
}

async fn try_append(
    table: &Table,
    base: &Metadata,
    added: Option<&Added>,
    mut stamp: Stamp,
    may_merge: bool,
) -> Result<Outcome, Error> {
    let (reactor, files) = (&table.context.reactor, table.files().await?);
    stamp.summary.extend(counts(base.head(), added));
    stamp.summary.insert(POSITION.into(), stamp.position.clone());
    stamp.properties.insert(POSITION.into(), stamp.position);
    stamp.properties.insert(POSITION_SEQUENCE.into(), (base.last_sequence_number + 1).to_string());
    let mut snapshot = Snapshot {
        snapshot_id: added.map_or_else(|| new_snapshot_id(reactor), |of| of.manifest.snapshot_id),
        parent_snapshot_id: base.head_id(),
        sequence_number: base.last_sequence_number + 1,
        // Java rejects a snapshot that seems older than the table's last change.
        timestamp_ms: reactor.wall_clock_ms().max(base.last_updated_ms + 1),
        manifest_list: String::new(),
        summary: stamp.summary,
        schema_id: Some(base.current_schema_id),
    };
    let mut manifests = match (base.head_id(), base.head()) {
        (None, _) => Vec::new(),
        (_, Some(head)) => files.manifests(head).await?,
        (Some(id), None) => {
            return Err(Error::Stopped(format!(
                "the table's metadata does not contain its current snapshot {id}"
            )));
        }
    };
    manifests.retain(ManifestFile::has_live_files);
    // A sweep that is still running may delete a file with an earlier time in its name.
    let swept_before_ms = base.property(SWEPT_BEFORE).max(stamp.main_swept_before_ms);
    let created_ms = reactor.wall_clock_ms().max(swept_before_ms.unwrap_or(0));
    if may_merge {
        merge(table, base, &snapshot, created_ms, &mut manifests).await?;
    }
    if let Some(Added { manifest, .. }) = added {
        let (sequence_number, min_sequence_number) =
            (snapshot.sequence_number, snapshot.sequence_number);
        manifests
            .insert(0, ManifestFile { sequence_number, min_sequence_number, ..manifest.clone() });
    }
    let list = manifest_list::write(&snapshot, &manifests, files.sync_marker());
    snapshot.manifest_list =
        files.write((Directory::Metadata, created_ms, "-list.avro"), list).await?;
    let parent =
        json!({ "type": "assert-ref-snapshot-id", "ref": MAIN, "snapshot-id": base.head_id() });
    table.commit(vec![parent], updates(base, &snapshot, &stamp.properties)).await
}

fn updates(base: &Metadata, snapshot: &Snapshot, properties: &Properties) -> Vec<Value> {
    // The update replaces the branch's retention, too.
    let retention = base.refs.get(MAIN).cloned().unwrap_or_default();
    let (snapshot_id, kind) = (snapshot.snapshot_id, "branch".to_owned());
    let mut branch = json!(Reference { snapshot_id, kind, ..retention });
    (branch["action"], branch["ref-name"]) = ("set-snapshot-ref".into(), MAIN.into());
    vec![
        json!({ "action": "add-snapshot", "snapshot": snapshot }),
        branch,
        json!({ "action": "set-properties", "updates": properties }),
    ]
}

/// Returns the summary's operation and counts. A total that the parent lacks stays unknown.
fn counts(parent: Option<&Snapshot>, added: Option<&Added>) -> Properties {
    let (files, rows, bytes) =
        added.map_or((0, 0, 0), |of| (of.manifest.files[0], of.manifest.rows[0], of.bytes));
    let mut summary = Properties::from([
        ("operation".into(), "append".into()),
        ("engine-name".into(), "ringlane-iceberg".into()),
        ("engine-version".into(), env!("CARGO_PKG_VERSION").into()),
    ]);
    let unchanged = ["delete-files", "position-deletes", "equality-deletes"].map(|unit| (unit, 0));
    for (unit, count) in [("data-files", files), ("records", rows), ("files-size", bytes)]
        .into_iter()
        .chain(unchanged)
    {
        summary.extend((count > 0).then(|| (format!("added-{unit}"), count.to_string())));
        let key = format!("total-{unit}");
        let before = parent.map_or(Some(0), |parent| parent.summary.get(&key)?.parse::<i64>().ok());
        summary.extend(before.map(|before| (key, before.saturating_add(count).to_string())));
    }
    summary
}
