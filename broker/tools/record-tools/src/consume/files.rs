//! Records as files: each value below one directory, under its key as path.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use ringlane_batch::Record;
use ringlane_command::failure::Failure;
use ringlane_reactor::{Disk, OpenOptions, Reactor};

use super::written::Written;

pub(super) struct Files {
    disk: Disk,
    directory: PathBuf,
    /// Directories that are there.
    made: BTreeSet<PathBuf>,
    /// Not written yet, one for each record; none for a record without value.
    pending: Vec<Option<(PathBuf, Vec<u8>)>>,
}

impl Files {
    pub(super) async fn open(reactor: &Reactor, directory: &Path) -> Result<Self, Failure> {
        let disk = reactor.disk();
        disk.create_dir_all(directory).await.map_err(|error| failed(directory, &error))?;
        disk.watch_file_system(directory).await.map_err(|error| failed(directory, &error))?;
        let made = BTreeSet::from([directory.to_owned()]);
        Ok(Self { disk, directory: directory.to_owned(), made, pending: Vec::new() })
    }

    /// Takes a record. One without value deletes nothing and makes no file.
    pub(super) fn add(&mut self, place: (&str, i32), record: &Record<'_>) -> Result<(), Failure> {
        let Some(value) = record.value else {
            self.pending.push(None);
            return Ok(());
        };
        let own_name = format!("{}-{}-{}", place.0, place.1, record.offset);
        let path = match record.key {
            None => PathBuf::from(&own_name),
            Some(key) => safe_path(key).ok_or_else(|| {
                let key = String::from_utf8_lossy(key);
                Failure::Failed(format!(
                    "the key {key:?} of record {own_name} is not a safe relative path; omit \
                     --output to read this record"
                ))
            })?,
        };
        self.pending.push(Some((self.directory.join(path), value.to_vec())));
        Ok(())
    }

    /// Writes what was added, up to the first file that cannot be written; with `sync` durably.
    pub(super) async fn flush(&mut self, sync: bool) -> Written {
        let mut written = Written { records: 0, outcome: Ok(()) };
        for file in std::mem::take(&mut self.pending) {
            if let Some((path, value)) = file {
                written.outcome = self.write(&path, &value).await;
            }
            if written.outcome.is_err() {
                break;
            }
            written.records += 1;
        }
        if sync && let Err(failure) = self.sync().await {
            written = Written { records: 0, outcome: Err(failure) };
        }
        written
    }

    async fn write(&mut self, path: &Path, value: &[u8]) -> Result<(), Failure> {
        if let Some(parent) = path.parent()
            && !self.made.contains(parent)
        {
            self.disk.create_dir_all(parent).await.map_err(|error| failed(parent, &error))?;
            self.made.insert(parent.to_owned());
        }
        let file = self.disk.open(path, OpenOptions::CREATE_EMPTY).await;
        let file = file.map_err(|error| failed(path, &error))?;
        if let Err(error) = file.write_at(value, 0) {
            // A part of it would look like the whole.
            let _ = self.disk.remove_file(path).await;
            return Err(failed(path, &error));
        }
        Ok(())
    }

    /// Makes all files and their names durable.
    pub(super) async fn sync(&self) -> Result<(), Failure> {
        let synced = self.disk.sync_file_system(&self.directory).await;
        synced.map_err(|error| failed(&self.directory, &error))
    }
}

fn failed(path: &Path, error: &std::io::Error) -> Failure {
    Failure::Failed(format!("cannot write {}: {error}; choose another --output", path.display()))
}

/// A key as a path that stays below where it begins: of names alone. As tar does, an absolute path is
/// taken below the directory.
fn safe_path(key: &[u8]) -> Option<PathBuf> {
    let key = std::str::from_utf8(key).ok().filter(|key| !key.contains('\0'))?;
    let path = Path::new(key.trim_start_matches('/'));
    let is_name = |component: Component<'_>| matches!(component, Component::Normal(_));
    let is_safe = path.components().all(is_name) && path.components().next().is_some();
    is_safe.then(|| path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_paths_below_the_directory_are_taken() {
        assert_eq!(safe_path(b"a/b.txt"), Some("a/b.txt".into()));
        assert_eq!(safe_path(b"/etc/passwd"), Some("etc/passwd".into()));
        for bad in [&b""[..], b"/", b"/../x", b"../x", b"a/../../x", b"./a", b"a\0b", b"\xff"] {
            assert_eq!(safe_path(bad), None, "{}", String::from_utf8_lossy(bad));
        }
    }
}
