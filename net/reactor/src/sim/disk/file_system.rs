//! The sync of everything: all files of a volume, and all names of the disk.

use std::io;
use std::path::Path;

use super::Disk;
use super::content::{Landing, Snapshot};
use super::names::{InodeId, Tree};
use crate::{FileId, Rng};

/// A sync of everything on its way: what it covers.
pub(in crate::sim) struct FileSystemSync {
    directory: InodeId,
    volume: Option<InodeId>,
    files: Vec<(InodeId, Snapshot)>,
    names: u64,
}

impl Disk {
    pub(in crate::sim) fn make_volume(&mut self, path: &Path) -> io::Result<()> {
        let directory = self.tree.find(path)?;
        self.volumes.insert(directory);
        Ok(())
    }

    /// Returns the directory at which the volume of `path` begins; `None` for the host's first.
    fn volume_of(&mut self, path: &Path) -> Option<InodeId> {
        if self.volumes.is_empty() {
            return None;
        }
        let mut ancestors = path.ancestors().filter_map(|path| self.tree.find(path).ok());
        ancestors.find(|directory| self.volumes.contains(directory))
    }

    /// Drops the `files` that are on another volume than `path`.
    fn keep_volume_of(&mut self, path: &Path, files: &mut Vec<(InodeId, Snapshot)>) {
        let own = self.volume_of(path);
        for volume in &self.volumes {
            let below = self.tree.below(*volume);
            files.retain(|(inode, _)| below.contains(inode) == (own == Some(*volume)));
        }
    }

    pub(in crate::sim) fn file_id(&mut self, path: &Path) -> io::Result<FileId> {
        self.check_path(path)?;
        let inode = self.tree.find(path)?;
        Ok(FileId { volume: self.volume_of(path).unwrap_or(0), inode, is_link: false })
    }

    pub(in crate::sim) fn is_unlinked(&self, file: InodeId) -> bool {
        !self.tree.has_name(file)
    }

    /// Returns how many syncs of the volume of `path` have failed.
    pub(in crate::sim) fn sync_failures(&mut self, path: &Path) -> u64 {
        let volume = self.volume_of(path);
        self.sync_failures.get(&volume).copied().unwrap_or(0)
    }

    /// Begins a sync of everything. `None`: the crash cut fell on it.
    pub(in crate::sim) fn start_sync_file_system(
        &mut self,
        path: &Path,
    ) -> io::Result<Option<FileSystemSync>> {
        self.check_path(path)?;
        if self.faults.no_threads {
            return Err(io::Error::from_raw_os_error(libc::EAGAIN));
        }
        let directory = self.tree.find(path)?;
        if !self.tree.is_directory(directory) {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        let (mut files, names) = (self.tree.unsynced_files(), self.tree.snapshot());
        files.retain(|(inode, _)| self.check(*inode).is_ok());
        self.keep_volume_of(path, &mut files);
        if !self.cut_is_next() {
            self.operations += 1;
            let volume = self.volume_of(path);
            return Ok(Some(FileSystemSync { directory, volume, files, names }));
        }
        let part = |tree: &mut Tree, rng: &mut Rng| {
            for (inode, snapshot) in &files {
                let file = tree.file(*inode).expect("the file was there a moment ago");
                match rng.below(3) {
                    0 => {}
                    1 => file.tear_sync(snapshot, rng),
                    _ => file.install(snapshot, rng, |_| Landing::Right),
                }
            }
        };
        let whole = |tree: &mut Tree, rng: &mut Rng| {
            for (inode, snapshot) in &files {
                tree.file(*inode)?.install(snapshot, rng, |_| Landing::Right);
            }
            tree.sync_names_before(names);
            Ok(())
        };
        self.operate(part, whole).map(|()| None)
    }

    pub(in crate::sim) fn end_sync_file_system(&mut self, sync: &FileSystemSync) -> io::Result<()> {
        let faults = self.faults;
        let is_dead = self.check(sync.directory).is_err();
        let fails = self.rng.one_in(faults.sync_error_one_in) || is_dead;
        let lost = !fails && self.rng.one_in(faults.sync_lost_one_in);
        for (inode, snapshot) in &sync.files {
            if is_dead && self.check(*inode).is_ok() {
                // It lies on another device than the one that has failed.
                continue;
            }
            // A file that has gone since needs no sync.
            let fails = fails || self.check(*inode).is_err();
            let Ok(file) = self.tree.file(*inode) else { continue };
            if fails && self.open.contains_key(inode) {
                self.unreported_errors.insert(*inode);
            }
            match fails {
                true => file.fail_sync(snapshot, &mut self.rng),
                false => file.install(snapshot, &mut self.rng, |rng| faults.landing(lost, rng)),
            }
        }
        if fails {
            // A dead device has lost no page of another directory.
            *self.sync_failures.entry(sync.volume).or_default() += u64::from(!is_dead);
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }
        self.tree.sync_names_before(sync.names);
        Ok(())
    }
}
