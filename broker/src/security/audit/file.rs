//! Appends to the audit log's file, and rotates it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ringlane_config::BrokerConfig;
use ringlane_reactor::{Disk, File, OpenOptions};

/// Where the audit log is. The file is opened for each write, so that other programs may move it.
pub(crate) struct AuditFile {
    pub(crate) path: PathBuf,
    /// A file of this size is rotated before the next write.
    bytes_max: u64,
    /// How many rotated files are kept.
    rotated_max: u64,
}

impl AuditFile {
    /// Returns the file that the settings name, if any.
    pub(crate) fn configured(config: &BrokerConfig) -> Option<Self> {
        // The values were checked when the settings were loaded.
        let number = |key| config.security.number::<u64>(key).ok().flatten();
        Some(Self {
            path: config.security.non_empty("ringlane.audit.log.file")?.into(),
            bytes_max: number("ringlane.audit.log.max.bytes").unwrap_or(100 << 20),
            rotated_max: number("ringlane.audit.log.max.files").unwrap_or(10),
        })
    }

    /// Appends whole lines and syncs them.
    ///
    /// # Errors
    /// Those of the file system. The caller may retry.
    pub(crate) async fn append(&self, disk: &Disk, lines: Arc<Vec<u8>>) -> io::Result<()> {
        let file = self.open(disk).await?;
        let mut end = file.len()?;
        if end == 0 {
            disk.sync_dir(self.directory()).await?;
        } else if file.read_at(vec![0], end - 1).await? != b"\n" {
            // A crash tore the last line. The next one must not become part of it.
            file.write_behind(Arc::new(b"\n".to_vec()), end).await?;
            end += 1;
        }
        let written = async {
            file.write_behind(lines, end).await?;
            file.sync_data().await
        };
        // Without the truncation, a retry would repeat the lines that did fit.
        written.await.inspect_err(|_| drop(file.set_len(end)))
    }

    /// Takes the rights of other users from the file and the rotated ones. Their directory may be
    /// shared, like `/var/log`.
    pub(crate) async fn close_to_others(&self, disk: &Disk) {
        disk.close_to_others(&self.path).await;
        for path in (1..=self.rotated_max).map(|number| self.rotated(number)) {
            if disk.metadata(&path).await.is_err() {
                break;
            }
            disk.close_to_others(&path).await;
        }
    }

    async fn open(&self, disk: &Disk) -> io::Result<File> {
        if self.directory() == Path::new("/dev") {
            return Err(io::Error::other(
                "the audit log is a device file, which cannot be rotated",
            ));
        }
        disk.create_dir_all(self.directory()).await?;
        let file = disk.open(&self.path, OpenOptions::CREATE).await?;
        if file.len()? < self.bytes_max {
            return Ok(file);
        }
        self.rotate(disk).await?;
        disk.open(&self.path, OpenOptions::CREATE).await
    }

    /// Shifts the files only up to the first gap, so that retrying a rotation deletes no more.
    async fn rotate(&self, disk: &Disk) -> io::Result<()> {
        let mut last = 1;
        while last < self.rotated_max && disk.metadata(&self.rotated(last)).await.is_ok() {
            last += 1;
        }
        for number in (1..last).rev() {
            disk.rename(&self.rotated(number), &self.rotated(number + 1)).await?;
        }
        disk.rename(&self.path, &self.rotated(1)).await
    }

    fn rotated(&self, number: u64) -> PathBuf {
        let mut path = self.path.clone().into_os_string();
        path.push(format!(".{number}"));
        path.into()
    }

    fn directory(&self) -> &Path {
        self.path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."))
    }
}
