//! Keeps the bytes that recovery truncates, in case they were no torn write after all. They go to
//! files named `<number>-<segment>-<position>.torn` in the log's directory, which the broker never
//! reads. The oldest make room for new ones.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ringlane_batch::Offset;
use ringlane_reactor::{Disk, File, OpenOptions};

use crate::error::is_shortage;

const SUFFIX: &str = ".torn";
/// The bounds for one log.
const FILES_MAX: usize = 8;
const BYTES_MAX: u64 = 64 << 20;
/// A copy leaves this much of the disk free, so that the startup's checkpoint finds space.
const FREE_BYTES_MIN: u64 = 256 << 20;
const CHUNK_BYTES: u64 = 1 << 20;

/// The kept files of one log, during one recovery.
pub(super) struct TornFiles<'a> {
    disk: &'a Disk,
    dir: &'a Path,
    /// Those of this recovery, which do not make room for each other.
    written: Vec<PathBuf>,
    written_bytes: u64,
    /// Why not everything is kept.
    omission: Option<String>,
}

impl<'a> TornFiles<'a> {
    pub(super) fn new(disk: &'a Disk, dir: &'a Path) -> Self {
        Self { disk, dir, written: Vec::new(), written_bytes: 0, omission: None }
    }

    /// Keeps the bytes in `range` of `file`, the segment at `base`, unless all are zeros. The
    /// startup's checkpoint makes them durable.
    ///
    /// # Errors
    /// The disk's. A lack of space or descriptors is none: the log must open without the copy.
    pub(super) async fn keep(
        &mut self,
        file: &File,
        base: Offset,
        range: Range<u64>,
    ) -> io::Result<()> {
        if are_zeros(file, range.clone()).await? {
            return Ok(());
        }
        let room = if self.written.len() < FILES_MAX { BYTES_MAX - self.written_bytes } else { 0 };
        let len = (range.end - range.start).min(room);
        if len < range.end - range.start {
            let mebibytes = BYTES_MAX >> 20;
            self.omission = Some(format!(
                "a log keeps at most {FILES_MAX} files and {mebibytes} MiB of \
                    truncated data"
            ));
        }
        if len == 0 {
            return Ok(());
        }
        match self.copy(file, base, range.start..range.start + len).await {
            Err(error) if is_shortage(&error) => self.omission = Some(error.to_string()),
            copied => copied?,
        }
        Ok(())
    }

    async fn copy(&mut self, file: &File, base: Offset, range: Range<u64>) -> io::Result<()> {
        let len = range.end - range.start;
        if self.disk.space(self.dir)?.free_bytes < len + FREE_BYTES_MIN {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "the disk is nearly full"));
        }
        let number = self.make_room(len).await?;
        let path = self.dir.join(format!("{number:06}-{}-{}{SUFFIX}", base.0, range.start));
        let copy = self.disk.open(&path, OpenOptions::CREATE_EMPTY).await?;
        self.written.push(path);
        self.written_bytes += len;
        for at in range.clone().step_by(CHUNK_BYTES as usize) {
            let chunk = read_chunk(file, at..range.end).await?;
            copy.write_behind(Arc::new(chunk), at - range.start).await?;
        }
        Ok(())
    }

    /// Removes the oldest files until one of `len` bytes fits. Returns the number for that one.
    async fn make_room(&self, len: u64) -> io::Result<u64> {
        let entries = self.disk.list(self.dir).await?;
        let numbered = entries.iter().filter_map(|entry| Some((number_of(&entry.name)?, entry)));
        let mut files: Vec<_> = numbered.collect();
        files.sort();
        let mut bytes = len;
        for (newer_count, (_, entry)) in files.iter().rev().enumerate() {
            bytes += entry.len;
            if newer_count + 1 >= FILES_MAX || bytes > BYTES_MAX {
                let path = self.dir.join(&entry.name);
                self.disk.remove_file(&path).await?;
                tracing::info!("removed {} to make room for newer truncated bytes", path.display());
            }
        }
        Ok(files.last().map_or(1, |(number, _)| number.saturating_add(1)))
    }

    /// Returns where the truncated bytes are, as a part of a sentence.
    pub(super) fn whereabouts(&self) -> String {
        let paths: Vec<_> = self.written.iter().map(|path| path.display().to_string()).collect();
        match (paths.join(", "), &self.omission) {
            (paths, None) if paths.is_empty() => {
                "the truncated bytes held only zeros or deleted records".to_owned()
            }
            (paths, None) => format!("its bytes are kept in {paths}"),
            (paths, Some(why)) if paths.is_empty() => format!("its bytes are not kept: {why}"),
            (paths, Some(why)) => format!("only its first bytes are kept, in {paths}: {why}"),
        }
    }
}

pub(crate) fn number_of(name: &str) -> Option<u64> {
    name.strip_suffix(SUFFIX)?.split_once('-')?.0.parse().ok()
}

/// Space that a crash left unwritten reads as zeros.
async fn are_zeros(file: &File, range: Range<u64>) -> io::Result<bool> {
    for at in range.clone().step_by(CHUNK_BYTES as usize) {
        if read_chunk(file, at..range.end).await?.iter().any(|byte| *byte != 0) {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn read_chunk(file: &File, range: Range<u64>) -> io::Result<Vec<u8>> {
    file.read_at(vec![0; (range.end - range.start).min(CHUNK_BYTES) as usize], range.start).await
}
