//! The kernel's counters of a block device (`Documentation/block/stat.rst`). Unlike a process's own
//! counts, they include the writeback of the page cache and the file system's log.

use std::fs::File;
use std::os::unix::fs::FileExt;

const SECTOR_BYTES: u64 = 512;

pub(crate) struct BlockDevice(File);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct BlockCounters {
    /// Bytes of completed writes.
    pub(crate) written_bytes: u64,
    /// Requests that the driver has and has not completed.
    pub(crate) in_flight: u64,
}

impl BlockDevice {
    /// Opens the counters of the device `number`. `None` without sysfs, and for file systems with
    /// no block device of their own, such as btrfs, ZFS and overlayfs.
    pub(crate) fn open(number: u64) -> Option<Self> {
        let (major, minor) = (rustix::fs::major(number), rustix::fs::minor(number));
        File::open(format!("/sys/dev/block/{major}:{minor}/stat")).ok().map(Self)
    }

    pub(crate) fn counters(&self) -> Option<BlockCounters> {
        let mut line = [0; 512];
        let len = self.0.read_at(&mut line, 0).ok()?;
        parse(str::from_utf8(&line[..len]).ok()?)
    }
}

fn parse(line: &str) -> Option<BlockCounters> {
    let field = |index| line.split_whitespace().nth(index)?.parse::<u64>().ok();
    let written_bytes = field(6)?.wrapping_mul(SECTOR_BYTES);
    Some(BlockCounters { written_bytes, in_flight: field(8)? })
}

#[test]
fn the_seventh_field_counts_written_sectors_and_the_ninth_requests_in_flight() {
    let counters = parse("      1 2 3 4 5 6     70 8 9 10 11 12 13 14 15 16 17\n");
    assert_eq!(counters, Some(BlockCounters { written_bytes: 70 * 512, in_flight: 9 }));
    assert_eq!(parse("1 2 3 4\n"), None);
}
