//! The image that a start would come to, read from the files of a controller that does not run. Nothing is changed.

use std::path::Path;

use openraft::EntryPayload;
use ringlane_reactor::Disk;

use super::log::{State, read_vote};
use super::{identity, log_file, snapshot};
use crate::apply::apply_proposal;
use crate::error::ControllerError;
use crate::image::ClusterImage;

/// The files of a controller that does not run.
#[derive(Debug)]
pub struct MetadataOnDisk {
    /// As [`image_on_disk`] returns it.
    pub committed: ClusterImage,
    /// With the entries that are not known to be committed. The file learns of a commit only with
    /// the next entry, so most of them are.
    pub latest: ClusterImage,
    /// The names of the files that a start needs beside those that are there.
    pub missing_files: Vec<&'static str>,
    /// The log does not end as after a clean stop of 0.8.0 or later.
    pub may_be_cut: bool,
}

/// The image in `dir`; `None` where there is no controller's data. A single voter commits all that it
/// has when it elects itself, so every entry counts. With several, what is known to be committed does.
///
/// # Errors
/// Those of a start, but for a broker's id.
pub async fn image_on_disk(
    disk: &Disk,
    dir: &Path,
) -> Result<Option<ClusterImage>, ControllerError> {
    Ok(metadata_on_disk(disk, dir, &mut |_| ()).await?.map(|metadata| metadata.committed))
}

/// Like [`image_on_disk`], with more of what the files say. Calls `visit` with each image from the
/// snapshot's to the latest.
///
/// # Errors
/// As [`image_on_disk`].
pub async fn metadata_on_disk(
    disk: &Disk,
    dir: &Path,
    visit: &mut dyn FnMut(&ClusterImage),
) -> Result<Option<MetadataOnDisk>, ControllerError> {
    let loaded = snapshot::load(disk, &dir.join("snapshot")).await?;
    let path = dir.join("log");
    let groups = log_file::read(disk, &path).await?;
    let is_empty = groups.is_empty();
    let (state, vote) = (State::of(groups, &path)?, read_vote(disk, &dir.join("vote")).await?);
    state.check_against(vote, &path)?;
    if loaded.is_none() && is_empty {
        return Ok(None);
    }
    let (meta, mut image) = loaded.unwrap_or_default();
    let voters =
        state.newest_voters().unwrap_or_else(|| meta.last_membership.voter_ids().collect());
    let end =
        if voters.len() > 1 { state.committed().map_or(0, |id| id.index + 1) } else { u64::MAX };
    let entries = state.into_entries().filter(|entry| Some(entry.log_id) > meta.last_log_id);
    let (first, mut committed) = (meta.last_log_id.map_or(0, |last| last.index + 1), None);
    visit(&image);
    for (due, entry) in (first..).zip(entries) {
        let index = entry.log_id.index;
        if index != due {
            let message = format!(
                "found metadata log entry {index} where {due} was expected: the \
                snapshot is missing"
            );
            return Err(ControllerError::Corrupt { path, message });
        }
        if index >= end {
            committed.get_or_insert_with(|| image.clone());
        }
        if let EntryPayload::Normal(command) = entry.payload {
            image = apply_proposal(image, index, &command).0;
            visit(&image);
        }
    }
    let lacks =
        [("vote", vote.is_none()), ("identity", identity::lacks(disk, dir, &voters).await?)];
    Ok(Some(MetadataOnDisk {
        committed: committed.unwrap_or_else(|| image.clone()),
        latest: image,
        missing_files: lacks.into_iter().filter(|it| it.1).map(|it| it.0).collect(),
        may_be_cut: !is_empty && !log_file::ends_whole(disk, &path).await?,
    }))
}
