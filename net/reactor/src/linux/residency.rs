//! What the page cache has of a file: sendfile(2) waits for the device where its pages are not
//! there, whatever flags it has. cachestat(2) tells since Linux 6.5. Before, reads of single bytes
//! tell roughly, and mincore(2) exactly. That needs a mapping, and so the one lock of the process.

use std::io::{self, IoSliceMut};
use std::os::fd::{AsRawFd, OwnedFd};
use std::ptr::null_mut;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::io::{ReadWriteFlags, preadv2};

use super::file::{check, is_any, position, uninterrupted};

/// The number of the system call, on every architecture.
const CACHESTAT: libc::c_long = 451;

/// Without cachestat(2), one of so many bytes is read. Linux evicts pages in the order of their
/// use, so a gap in between is rare, and sendfile(2) then waits for one short read.
const PROBED_BYTES: u64 = 128 << 10;

/// `struct cachestat_range`.
#[repr(C)]
struct Range {
    offset: u64,
    len: u64,
}

/// `struct cachestat`, in pages.
#[repr(C)]
#[derive(Default)]
struct Counts {
    cached: u64,
    dirty: u64,
    written_back: u64,
    evicted: u64,
    recently_evicted: u64,
}

/// Whether the page cache has every byte of the range, which is not empty. Never where the file
/// system cannot tell, or while a write holds the lock that sendfile(2) would wait for.
pub(crate) fn is_resident(file: &OwnedFd, offset: u64, len: u64) -> io::Result<bool> {
    let last = offset + len - 1;
    match ask_cachestat(file, offset, len)? {
        Some(false) => Ok(false),
        // Pages count while they are being read, and complete in about their order.
        Some(true) => can_read(file, [last]),
        None => can_read(file, (offset..last).step_by(PROBED_BYTES as usize).chain([last])),
    }
}

/// Like [`is_resident`], but pages count while they are being read. This starts no read-ahead.
pub(crate) fn has_pages(file: &OwnedFd, offset: u64, len: u64) -> io::Result<bool> {
    match ask_cachestat(file, offset, len)?.map_or_else(|| map(file, offset, len), Ok) {
        Err(error) if is_any(&error, &[libc::EOPNOTSUPP, libc::ENODEV]) => Ok(false),
        has_pages => has_pages,
    }
}

/// Like [`has_pages`], and `None` without cachestat(2).
pub(crate) fn ask_cachestat(file: &OwnedFd, offset: u64, len: u64) -> io::Result<Option<bool>> {
    static IS_UNKNOWN: AtomicBool = AtomicBool::new(false);
    if IS_UNKNOWN.load(Ordering::Relaxed) {
        return Ok(None);
    }
    match count(file, offset, len) {
        Ok(cached) => Ok(Some(cached >= pages(offset, len))),
        Err(error) if is_any(&error, &[libc::EOPNOTSUPP]) => Ok(Some(false)),
        // An older kernel, or a container's seccomp profile that is older than the call. Linux
        // itself refuses it for a file of another user.
        Err(error) if is_any(&error, &[libc::ENOSYS, libc::EPERM]) => {
            IS_UNKNOWN.store(is_any(&error, &[libc::ENOSYS]), Ordering::Relaxed);
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

/// How many pages of the range there are, as cachestat(2) tells.
fn count(file: &OwnedFd, offset: u64, len: u64) -> io::Result<u64> {
    let range = Range { offset, len };
    let mut counts = Counts::default();
    uninterrupted(|| {
        let (range, counts) = (&raw const range, &raw mut counts);
        // SAFETY: both pointers are to locals that have the kernel's layout.
        check(unsafe { libc::syscall(CACHESTAT, file.as_raw_fd(), range, counts, 0) })
    })?;
    Ok(counts.cached)
}

/// Whether all pages of the range are there, as mincore(2) tells of a mapping.
fn map(file: &OwnedFd, offset: u64, len: u64) -> io::Result<bool> {
    let start = offset - offset % page_bytes();
    let (at, len) = (position(start)?.cast_signed(), (offset + len - start) as usize);
    let (fd, mut found) = (file.as_raw_fd(), vec![0_u8; pages(offset, len as u64) as usize + 1]);
    // SAFETY: a new mapping where the kernel has room for one, which nobody reads; the answer has a byte for each page.
    unsafe {
        let mapping = libc::mmap(null_mut(), len, libc::PROT_READ, libc::MAP_SHARED, fd, at);
        if mapping == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let asked = uninterrupted(|| check(libc::mincore(mapping, len, found.as_mut_ptr())));
        libc::munmap(mapping, len);
        asked?;
    }
    Ok(found[..len.div_ceil(page_bytes() as usize)].iter().all(|page| page & 1 == 1))
}

/// Whether the bytes at these `offsets` can be read without waiting.
fn can_read(file: &OwnedFd, offsets: impl IntoIterator<Item = u64>) -> io::Result<bool> {
    for at in offsets {
        let (at, mut byte) = (position(at)?, [0]);
        let mut part = [IoSliceMut::new(&mut byte)];
        match uninterrupted(|| preadv2(file, &mut part, at, ReadWriteFlags::NOWAIT)) {
            Ok(1..) => {}
            Ok(_) => return Ok(false),
            Err(error) if is_any(&error, &[libc::EAGAIN, libc::EOPNOTSUPP]) => return Ok(false),
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

/// How many pages have a byte of the range.
fn pages(offset: u64, len: u64) -> u64 {
    (offset + len).div_ceil(page_bytes()) - offset / page_bytes()
}

fn page_bytes() -> u64 {
    rustix::param::page_size() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    /// On Linux before 6.5 both are the mapping's answer.
    #[test]
    fn a_mapping_tells_what_the_kernel_counts() {
        let path = std::env::temp_dir().join(format!("ringlane-resident-{}", std::process::id()));
        std::fs::write(&path, vec![1; 1 << 20]).unwrap();
        let file = OwnedFd::from(std::fs::File::open(&path).unwrap());
        std::fs::remove_file(&path).unwrap();
        let mut seen = Vec::new();
        for round in 0..2 {
            for (offset, len) in [(0, 1 << 20), (5000, 1), (4095, 2), ((1 << 20) - 1, 1)] {
                let counted = count(&file, offset, len).map(|cached| cached >= pages(offset, len));
                let mapped = map(&file, offset, len).unwrap();
                assert_eq!(mapped, counted.unwrap_or(mapped), "{len} bytes at {offset}");
                seen.push(mapped);
            }
            assert!(!map(&file, 2 << 20, 1).unwrap(), "behind the end");
            if round == 0 {
                // A file system in memory keeps its pages.
                rustix::fs::fsync(&file).unwrap();
                rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed).unwrap();
            }
        }
        assert!(seen[..4].iter().all(|is_there| *is_there), "it was just written");
    }
}
