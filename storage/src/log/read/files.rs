//! Opens the files of a log's segments, and keeps those of the last read open.

use std::cell::Cell;
use std::io;
use std::rc::Rc;

use ringlane_batch::Offset;
use ringlane_reactor::OpenOptions;

use crate::log::Log;
use crate::log::state::FilesVersion;
use crate::segment::Files;

/// The files of a log that are open besides those of its active segment, and whether any are used.
#[derive(Default)]
pub(crate) struct OpenFiles {
    /// The log's files were used since the clock of open files came by.
    was_used: bool,
    /// The clock of open files knows of the log.
    is_watched: bool,
    /// A worker frees the active segment's reserved space.
    pub(crate) is_trimming: bool,
    /// The files of the complete segment that was read last.
    last_read: Option<Box<(Offset, Files)>>,
    /// See [`Log::disk_read_bytes`].
    pub(crate) disk_read_bytes: Rc<Cell<u64>>,
}

impl OpenFiles {
    /// Notes that the log's files are used.
    pub(crate) fn touch(&mut self) {
        self.was_used = true;
    }

    /// Starts the watch of the clock of open files. Returns whether it did not run before.
    pub(crate) fn watch(&mut self) -> bool {
        !std::mem::replace(&mut self.is_watched, true)
    }

    /// Ends what [`OpenFiles::watch`] began.
    pub(crate) fn unwatch(&mut self) {
        self.is_watched = false;
    }

    /// Returns whether the files were used since the clock of open files came by.
    pub(crate) fn was_used(&self) -> bool {
        self.was_used
    }

    /// Returns whether the files were used since the last call.
    pub(crate) fn take_used(&mut self) -> bool {
        std::mem::take(&mut self.was_used)
    }

    /// Closes the files of the last read.
    pub(crate) fn forget(&mut self) {
        self.last_read = None;
    }

    /// Closes the files of the last read if they belong to a segment before `base`.
    pub(crate) fn forget_before(&mut self, base: Offset) {
        self.last_read.take_if(|last| last.0 < base);
    }
}

/// Returns the files of the segment at `base`, where they are open.
pub(crate) fn known_files(log: &Log, base: Offset) -> Option<Files> {
    let state = log.0.state.borrow();
    let open = state.segments.iter().rev().find(|segment| segment.base == base);
    let last_read = state.open_files.last_read.as_ref().filter(|last| last.0 == base);
    let known = open.and_then(|segment| segment.files.clone());
    known.or_else(|| last_read.map(|last| last.1.clone()))
}

/// Opens the files of the segment at `base`, and returns the version that they are of. Waits for a
/// move to another log directory that is renaming the log.
pub(super) async fn open_files(log: &Log, base: Offset) -> (FilesVersion, io::Result<Files>) {
    loop {
        let (dir, version) = (log.directory(), log.0.state.borrow().files_version());
        let opened = Files::open(&log.0.disk, &dir, base, OpenOptions::READ).await;
        if opened.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
            log.0.settled_in_directory().await;
            if log.0.state.borrow().dir != dir {
                continue;
            }
        }
        return (version, opened);
    }
}

/// Returns the files of the segment at `base`. Opens them unless they are open, or are those of the
/// last read.
pub(crate) async fn files_of(log: &Log, base: Offset) -> io::Result<Files> {
    log.0.state.borrow_mut().open_files.touch();
    if let Some(files) = known_files(log, base) {
        return Ok(files);
    }
    let (version, opened) = open_files(log, base).await;
    let files = opened?;
    {
        let mut state = log.0.state.borrow_mut();
        let has_segment = state.segments.iter().any(|segment| segment.base == base);
        if state.is_closed() || !has_segment || state.files_version() != version {
            return Ok(files);
        }
        state.open_files.last_read = Some(Box::new((base, files.clone())));
    }
    log.0.manager().opened_files(log);
    Ok(files)
}
