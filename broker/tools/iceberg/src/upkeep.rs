//! Expires snapshots, and deletes our files that no snapshot refers to.
//!
//! Such a file may still be on its way into a commit, from a worker that is frozen. So before
//! anything is deleted, an empty snapshot records the time before which no file may be committed
//! any more. That holds whatever the clocks of the workers say.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use ringlane_reactor::{Reactor, join_bounded};
use serde_json::json;
use tracing::info;

use crate::catalog::Outcome;
use crate::context::Context;
use crate::error::Error;
use crate::expiry::expired;
use crate::files::{Directory, Files, created_ms, malformed};
use crate::format::manifest;
use crate::position::{Advance, Source};
use crate::settings::{Settings, TableName};
use crate::table::Table;
use crate::{dead_letters, round};

/// Each pass holds this many names, and reads all manifests.
const NAMES_PER_PASS: usize = 100_000;
const EXPIRY_ATTEMPTS: usize = 5;
const REQUESTS_AT_ONCE: usize = 8;

/// Looks after `table` and its dead letters. Returns the number of files that it has deleted.
pub(crate) async fn run(table: &Table, source: &Source) -> Result<usize, Error> {
    let Context { reactor, settings, upkeep, .. } = &*table.context;
    let _turn = upkeep.acquire().await;
    let grace: Duration = settings.upkeep_interval.max(10 * settings.commit_interval);
    let before_ms = reactor.wall_clock_ms() - grace.as_millis() as i64;
    let fence = Advance { sweeps_before_ms: Some(before_ms), ..Advance::within(source) };
    let dead_letters = Table::load(&table.context, &dead_letters::name_for(&table.name)).await?;
    let (mut deleted, mut is_fenced) = (0, false);
    for target in [table].into_iter().chain(dead_letters.as_deref()) {
        // Another table may share its files, as after Spark's `snapshot` procedure.
        if target.reload().await?.property("gc.enabled") == Some(false) {
            continue;
        }
        expire(target).await?;
        let mut listing =
            Listing { directories: vec![Directory::Data, Directory::Metadata], token: None };
        while let Some(mut sweep) = listing.next_pass(target, before_ms).await? {
            sweep.spare_referenced(target).await?;
            if !sweep.names.is_empty() && !std::mem::replace(&mut is_fenced, true) {
                // This also publishes the dead letters that were decided on before it.
                Box::pin(round::commit(table, &fence, None)).await?;
                sweep.spare_referenced(target).await?;
            }
            deleted += sweep.delete(target).await?;
        }
    }
    Ok(deleted)
}

async fn expire(table: &Table) -> Result<(), Error> {
    for _ in 0..EXPIRY_ATTEMPTS {
        let metadata = table.history().await?;
        let ids = expired(&metadata, table.context.reactor.wall_clock_ms());
        if ids.is_empty() {
            break;
        }
        // A rollback in between could make one of them the current snapshot.
        let unmoved = metadata.refs.iter().map(|(name, reference)| {
            let id = reference.snapshot_id;
            json!({ "type": "assert-ref-snapshot-id", "ref": name, "snapshot-id": id })
        });
        let update = json!({ "action": "remove-snapshots", "snapshot-ids": ids });
        match table.commit(unmoved.collect(), vec![update]).await? {
            Outcome::Conflict => {}
            Outcome::Committed(_) => {
                info!("expired {} snapshots of {}", ids.len(), table.name);
                break;
            }
            Outcome::Invalid(reason) => {
                return Err(Error::Stopped(format!(
                    "the catalog rejected the request to expire snapshots: {reason}"
                )));
            }
        }
    }
    Ok(())
}

/// Goes through our directories.
struct Listing {
    directories: Vec<Directory>,
    token: Option<String>,
}

/// Old files that no snapshot seen so far refers to.
struct Sweep {
    directory: Directory,
    names: BTreeSet<String>,
    /// The manifest lists and manifests that were read.
    seen: BTreeSet<String>,
}

impl Listing {
    async fn next_pass(&mut self, table: &Table, before_ms: i64) -> Result<Option<Sweep>, Error> {
        let Some(&directory) = self.directories.last() else { return Ok(None) };
        let mut names = BTreeSet::new();
        while names.len() < NAMES_PER_PASS {
            let files = table.files().await?;
            let part = files.store.list(&files.directory(directory), self.token.as_deref()).await?;
            let is_old = |name: &String| created_ms(name).is_some_and(|ms| ms < before_ms);
            names.extend(part.objects.into_iter().filter(is_old));
            self.token = part.next;
            if self.token.is_none() {
                self.directories.pop();
                break;
            }
        }
        Ok(Some(Sweep { directory, names, seen: BTreeSet::new() }))
    }
}

impl Sweep {
    /// Any file that cannot be read ends the sweep, since it may refer to one of the names.
    async fn spare_referenced(&mut self, table: &Table) -> Result<(), Error> {
        if self.names.is_empty() {
            return Ok(());
        }
        let mut snapshots = table.history().await?.snapshots;
        snapshots.retain(|snapshot| self.seen.insert(snapshot.manifest_list.clone()));
        // Most files are in the newest one.
        snapshots.sort_by_key(|snapshot| std::cmp::Reverse(snapshot.sequence_number));
        for some in snapshots.chunks(REQUESTS_AT_ONCE) {
            let files = table.files().await?;
            some.iter().for_each(|snapshot| self.spare(&files, &snapshot.manifest_list));
            let lists = some.iter().map(|snapshot| Box::pin(files.manifests(snapshot)));
            for list in join_bounded(REQUESTS_AT_ONCE, lists).await {
                for manifest in list? {
                    self.spare(&files, &manifest.path);
                    let is_due = self.directory == Directory::Data && manifest.content == 0;
                    if is_due && !self.names.is_empty() && self.seen.insert(manifest.path.clone()) {
                        let bytes = table.files().await?.read(&manifest.path).await?;
                        let spared =
                            manifest::for_each_live(&bytes, |path| self.spare(&files, path));
                        spared.map_err(|error| malformed(&manifest.path, &error))?;
                    }
                }
            }
            if self.names.is_empty() {
                break;
            }
        }
        Ok(())
    }

    fn spare(&mut self, files: &Files, path: &str) {
        if let Some(name) = files.own_name(path) {
            self.names.remove(name);
        }
    }

    async fn delete(self, table: &Table) -> Result<usize, Error> {
        for some in Vec::from_iter(&self.names).chunks(100 * REQUESTS_AT_ONCE) {
            let files = table.files().await?;
            let keys =
                Vec::from_iter(some.iter().map(|name| files.directory(self.directory) + name));
            let deletions = keys.iter().map(|key| files.store.delete(key));
            join_bounded(REQUESTS_AT_ONCE, deletions)
                .await
                .into_iter()
                .collect::<Result<(), _>>()?;
        }
        Ok(self.names.len())
    }
}

/// A table as a reader finds it.
#[derive(Default)]
pub struct Contents {
    /// The Parquet files of its current snapshot.
    pub data_files: Vec<Bytes>,
    /// The number of manifests that list them.
    pub manifests: usize,
}

/// Reads a whole table into memory, for tests. One that does not exist is empty.
///
/// # Errors
/// The catalog or the store fails, or a file is missing.
pub async fn contents(
    reactor: &Reactor,
    settings: &Settings,
    table: &str,
) -> Result<Contents, Error> {
    let name = TableName::parse(table)
        .ok_or_else(|| Error::Stopped(format!("{table} is not a table name")))?;
    let table = Table::load(&Context::new(reactor, settings.clone()).await?, &name).await?;
    let head = table.as_ref().and_then(|table| table.metadata().head().cloned());
    let Some((table, head)) = table.zip(head) else { return Ok(Contents::default()) };
    let (files, mut contents, mut paths) = (table.files().await?, Contents::default(), Vec::new());
    for manifest in files.manifests(&head).await? {
        let listed = manifest::for_each_live(&files.read(&manifest.path).await?, |path| {
            paths.push(path.to_owned())
        });
        listed.map_err(|error| malformed(&manifest.path, &error))?;
        contents.manifests += 1;
    }
    for path in paths {
        contents.data_files.push(files.read(&path).await?);
    }
    Ok(contents)
}
