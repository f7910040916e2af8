//! Allows transparent huge pages for I/O buffers, but not for the heap.
//!
//! Huge pages in the heap would multiply the memory of an idle broker. The allocator avoids them by
//! disabling them for the whole process, which also makes `MADV_HUGEPAGE` ineffective.

use std::ops::Range;

/// Narrows a process-wide ban on huge pages to the mapping that holds the heap. On any failure the
/// ban stays, which costs only speed. `allocator.rs` marks the mappings that the heap grows into.
pub(crate) fn allow_huge_pages_outside_heap() {
    const ZERO: libc::c_ulong = 0;
    // SAFETY: this option of prctl(2) takes numbers and reads a flag.
    if unsafe { libc::prctl(libc::PR_GET_THP_DISABLE, ZERO, ZERO, ZERO, ZERO) } != 1 {
        return;
    }
    let Ok(maps) = std::fs::read_to_string("/proc/self/maps") else { return };
    // The text itself is on the heap.
    let Some(heap) = mapping_of(&maps, maps.as_ptr().addr()) else { return };
    if forbid_huge_pages(heap) {
        // SAFETY: this changes only the size of future pages, not the contents of any memory.
        unsafe { libc::prctl(libc::PR_SET_THP_DISABLE, ZERO, ZERO, ZERO, ZERO) };
    }
}

/// Returns whether the kernel has taken the advice.
pub(crate) fn forbid_huge_pages(addresses: Range<usize>) -> bool {
    let start = std::ptr::without_provenance_mut(addresses.start);
    // SAFETY: this changes only the size of future pages, not the contents of any memory.
    unsafe { libc::madvise(start, addresses.len(), libc::MADV_NOHUGEPAGE) == 0 }
}

/// Returns the mapping that contains `address`, from the text of proc_pid_maps(5).
fn mapping_of(maps: &str, address: usize) -> Option<Range<usize>> {
    let parse = |line: &str| {
        let (start, end) = line.split(' ').next()?.split_once('-')?;
        Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
    };
    maps.lines().filter_map(parse).find(|mapping| mapping.contains(&address))
}

#[cfg(test)]
mod tests {
    use super::mapping_of;

    #[test]
    fn an_address_is_found_in_its_mapping() {
        let maps = "1000-2000 r--p 00000000 fe:00 17 /bin/a-b\n2000-a000 rw-p 00000000 00:00 0\n";
        assert_eq!(mapping_of(maps, 0x2000), Some(0x2000..0xa000));
        assert_eq!(mapping_of(maps, 0xa000), None);
    }
}
