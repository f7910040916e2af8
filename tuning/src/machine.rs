//! A machine as the knobs see it: its files, its topology, and where the broker's data is to be.

use std::path::Path;

use crate::block_devices;
use crate::host::Host;
use crate::mounts::{self, Mount};
use crate::root::{Root, Unread};

/// What a check looks at.
#[derive(Clone, Debug)]
pub struct Machine {
    /// Its files.
    pub root: Root,
    /// Its cores and devices.
    pub host: Host,
    /// The broker's data directory on it, an absolute path.
    pub data: String,
}

impl Machine {
    /// Reads the topology of the machine whose file system is `root`; `data` is an absolute path on it.
    pub fn read(root: Root, data: &Path) -> Self {
        let host = Host::read(&root);
        let data = root.real_path(data);
        Self { root, host, data }
    }

    /// Returns the write cache (`write back`, `write through`) of the devices that hold the data,
    /// if they agree.
    pub fn write_cache(&self) -> Option<String> {
        let devices = block_devices::holding_data(self);
        let mut caches = devices.iter().map(|it| self.root.setting(&it.queue_file("write_cache")));
        let first = caches.next()?.ok()?;
        caches.all(|cache| cache.as_ref() == Ok(&first)).then_some(first)
    }

    /// The mount that holds the data directory.
    pub(crate) fn data_mount(&self) -> Result<Mount, Unread> {
        mounts::read(&self.root, &self.data)
    }
}
