//! Whether a file system writes a file's blocks where they lie.

use std::io;

use rustix::fs::{IFlags, ioctl_getflags, ioctl_setflags};

use super::file::{OpenFile, uninterrupted};
use super::file_system_type::{self, BCACHEFS, BTRFS, ZFS};

impl OpenFile {
    pub(crate) fn writes_in_place(&self) -> io::Result<bool> {
        match file_system_type::of(&self.fd)? {
            BTRFS => self.exempt(),
            BCACHEFS | ZFS => Ok(false),
            _ => Ok(true),
        }
    }

    /// Asks for no copy on write, which takes effect on an empty file only; whether it has.
    fn exempt(&self) -> io::Result<bool> {
        let flags = self.flags()?;
        if !flags.contains(IFlags::NOCOW) && self.len()? == 0 {
            uninterrupted(|| ioctl_setflags(&self.fd, flags | IFlags::NOCOW))?;
        }
        Ok(self.flags()?.contains(IFlags::NOCOW))
    }

    fn flags(&self) -> io::Result<IFlags> {
        uninterrupted(|| ioctl_getflags(&self.fd))
    }
}
