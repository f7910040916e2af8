//! The file `deletion` in the directory of a deleted log says why it was deleted. Only an export
//! reads it, and works without it, so it is not synced.

use std::path::Path;

use ringlane_batch::Offset;
use ringlane_reactor::{Disk, OpenOptions};

use crate::kafka_files::offset_checkpoint::{decode_single, encode_single};

const FILE_NAME: &str = "deletion";
const FILE_BYTES_MAX: u64 = 4096;

/// Why a log was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deletion {
    /// Its replica has moved away, and the partition lives on elsewhere.
    Replica,
    /// Its topic was deleted.
    Topic {
        /// How many partitions the topic had.
        partition_count: i32,
        /// The partition's log start offset. With tiered storage it may be before the log's own.
        log_start: Offset,
        /// When, in milliseconds since 1970.
        time_ms: i64,
    },
}

impl Deletion {
    /// A failure, as on a full disk, must not keep the log from being deleted.
    pub(crate) async fn write(self, disk: &Disk, dir: &Path) {
        let text = encode_single(match self {
            Self::Replica => "replica".to_owned(),
            Self::Topic { partition_count, log_start, time_ms } => {
                format!("topic {partition_count} {log_start} {time_ms}")
            }
        });
        if let Ok(file) = disk.open(&dir.join(FILE_NAME), OpenOptions::CREATE_EMPTY).await {
            _ = file.write_behind(text.into_bytes().into(), 0).await;
        }
    }

    /// Returns why the log in `dir` was deleted. `None` after a crash, for a log that was offline,
    /// and for one that a release up to 0.8.0 has deleted.
    pub async fn read(disk: &Disk, dir: &Path) -> Option<Self> {
        let text = disk.read(&dir.join(FILE_NAME), FILE_BYTES_MAX).await.ok()?;
        if let Ok(["replica"]) = decode_single(&text) {
            return Some(Self::Replica);
        }
        let Ok(["topic", count, start, time]) = decode_single(&text) else { return None };
        Some(Self::Topic {
            partition_count: count.parse().ok()?,
            log_start: Offset(start.parse().ok()?),
            time_ms: time.parse().ok()?,
        })
    }
}
