//! Merges our small manifests, so that planning a query does not open one for each commit.

use ringlane_reactor::join_bounded;

use crate::error::Error;
use crate::files::{Directory, Files, malformed};
use crate::format::manifest;
use crate::format::manifest_list::ManifestFile;
use crate::format::metadata::{Metadata, Snapshot};
use crate::table::Table;

/// A manifest of this size is not rewritten again.
const SMALL_BYTES: i64 = 1 << 20;
const MERGED_BYTES_MAX: i64 = 8 << 20;
/// Java's default.
const COUNT_MIN: usize = 100;
const READS_AT_ONCE: usize = 8;

/// Returns the positions of the manifests to merge, if there are enough.
fn choose(metadata: &Metadata, manifests: &[ManifestFile], files: &Files) -> Vec<usize> {
    let is_small = |manifest: &ManifestFile| {
        files.own_name(&manifest.path).is_some_and(|name| name.ends_with(manifest::SUFFIX))
            && manifest.spec_id == i64::from(metadata.default_spec_id)
            && manifest.length < SMALL_BYTES
    };
    let mut chosen = Vec::from_iter((0..manifests.len()).filter(|at| is_small(&manifests[*at])));
    let count_min = metadata.property("commit.manifest.min-count-to-merge").unwrap_or(COUNT_MIN);
    if chosen.len() < count_min.max(2)
        || metadata.property("commit.manifest-merge.enabled") == Some(false)
    {
        return Vec::new();
    }
    let mut bytes = 0;
    chosen.retain(|at| {
        bytes += manifests[*at].length;
        bytes <= MERGED_BYTES_MAX
    });
    chosen
}

/// Replaces some of `manifests` by one that `snapshot` adds.
pub(crate) async fn merge(
    table: &Table,
    metadata: &Metadata,
    snapshot: &Snapshot,
    created_ms: i64,
    manifests: &mut Vec<ManifestFile>,
) -> Result<(), Error> {
    let (files, schema) = (table.files().await?, metadata.schema()?);
    let chosen = choose(metadata, manifests, &files);
    let spec = metadata.default_spec().and_then(|spec| spec.bind(&schema));
    let (Some(&first), Ok(spec)) = (chosen.first(), spec) else { return Ok(()) };
    let reads = chosen.iter().map(|at| Box::pin(files.read(&manifests[*at].path)));
    let contents = join_bounded(READS_AT_ONCE, reads).await;
    let mut writer =
        manifest::Writer::new(&schema, &spec, snapshot.snapshot_id, files.sync_marker());
    for (at, bytes) in chosen.iter().zip(contents) {
        let from = &manifests[*at];
        writer.add_existing(from, &bytes?).map_err(|error| malformed(&from.path, &error))?;
        table.context.reactor.yield_if_due().await;
    }
    let (bytes, merged) = writer.finish();
    let path = files.write((Directory::Metadata, created_ms, manifest::SUFFIX), bytes).await?;
    chosen.iter().rev().for_each(|at| drop(manifests.remove(*at)));
    manifests
        .insert(first, ManifestFile { path, sequence_number: snapshot.sequence_number, ..merged });
    Ok(())
}
