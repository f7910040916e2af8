//! A device that writes only so many bytes, and completes only so many requests, in a second. Its
//! requests wait in one queue. Writes to the page cache cost nothing until they are written back.

use std::collections::BTreeMap;
use std::time::Duration;

use super::names::InodeId;
use crate::Instant;

/// What reaches the device.
#[derive(Clone, Copy)]
pub(in crate::sim) enum Request {
    Direct {
        bytes: u64,
    },
    /// Up to so many of a file's dirty bytes.
    WriteBack {
        inode: InodeId,
        bytes: u64,
    },
    Sync(InodeId),
    SyncFileSystem,
}

#[derive(Default)]
pub(in crate::sim) struct Speed {
    /// Bytes and requests in a second. Without them, no request waits for another.
    pub(in crate::sim) limits: Option<(u64, u64)>,
    busy_until: Instant,
    dirty_bytes: BTreeMap<InodeId, u64>,
}

impl Speed {
    /// Notes a write to the page cache.
    pub(in crate::sim) fn dirty(&mut self, inode: InodeId, bytes: usize) {
        if self.limits.is_some() {
            *self.dirty_bytes.entry(inode).or_default() += bytes as u64;
        }
    }

    /// Queues `request`, and returns how long it takes.
    pub(in crate::sim) fn submit(&mut self, request: Request, now: Instant) -> Duration {
        let Some((bytes_per_second, requests_per_second)) = self.limits else {
            return Duration::ZERO;
        };
        let (bytes, requests) = match request {
            Request::Direct { bytes } => (bytes, 1),
            Request::WriteBack { inode, bytes } => {
                let dirty = self.dirty_bytes.entry(inode).or_default();
                let written = bytes.min(*dirty);
                *dirty -= written;
                (written, 1)
            }
            Request::Sync(inode) => (self.dirty_bytes.remove(&inode).unwrap_or(0), 1),
            Request::SyncFileSystem => {
                let dirty = std::mem::take(&mut self.dirty_bytes);
                (dirty.values().sum(), 1 + dirty.len() as u64)
            }
        };
        let nanos = (bytes * 1_000_000_000 / bytes_per_second)
            .max(requests * 1_000_000_000 / requests_per_second);
        self.busy_until = self.busy_until.max(now) + Duration::from_nanos(nanos);
        self.busy_until - now
    }
}
