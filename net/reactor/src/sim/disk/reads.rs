//! Reads that go wrong although the file is intact.

use std::io;
use std::ops::Range;

use crate::Rng;

/// What goes wrong with a read. The file stays as it is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReadFault {
    /// It fails with EIO.
    Error,
    /// It returns too few bytes, in half of the cases none, as Linux 5.10 does for a cold cache.
    Short,
    /// It returns zeros in place of the file's bytes.
    Zeros,
}

/// The faults of a disk's reads, beyond those of `DiskFaults`.
#[derive(Default)]
pub(in crate::sim) struct Reads {
    /// How many there were.
    pub(in crate::sim) count: u64,
    pub(in crate::sim) short_one_in: u64,
    /// The numbers of the reads that go wrong, and how.
    pub(in crate::sim) planned: Option<(Range<u64>, ReadFault)>,
}

impl Reads {
    /// Counts a read, and returns what goes wrong with it.
    pub(super) fn next_fault(&mut self, rng: &mut Rng) -> Option<ReadFault> {
        let number = self.count;
        self.count += 1;
        match &self.planned {
            Some((numbers, fault)) if numbers.contains(&number) => Some(*fault),
            _ => rng.one_in(self.short_one_in).then_some(ReadFault::Short),
        }
    }
}

impl ReadFault {
    /// Spoils the `bytes` of a read, and returns its result.
    pub(super) fn apply(self, bytes: &mut [u8], rng: &mut Rng) -> io::Result<usize> {
        let intact = match self {
            Self::Short if !bytes.is_empty() && rng.one_in(2) => rng.below(bytes.len() as u64),
            _ => 0,
        };
        bytes[intact as usize..].fill(0);
        match self {
            Self::Error => Err(io::Error::from_raw_os_error(libc::EIO)),
            Self::Short => Ok(intact as usize),
            Self::Zeros => Ok(bytes.len()),
        }
    }
}
