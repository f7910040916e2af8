//! mimalloc as a program's allocator, with a heap for each NUMA node, and without huge pages.
//!
//! In one heap, a page that a thread of one socket has freed or left goes to any other thread. So
//! the shards of a node allocate in an arena that is theirs alone, whose pages they touch first.

use std::alloc::{GlobalAlloc, Layout};
use std::collections::{BTreeMap, BTreeSet};
use std::io;

use mimalloc::{Arena, Heap, MiMalloc, ReserveOptions, sys};

use crate::linux::forbid_huge_pages;

/// mimalloc has room for 160 arenas of 16 GiB.
const RESERVED_BYTES_MAX: u64 = 2 << 40;

/// mimalloc. Where the heap of a node has no room, as for a block of gigabytes, the main heap has.
pub struct Allocator;

// SAFETY: every block comes from mimalloc, which frees a block of any of its heaps.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller has the same duties.
        let block = unsafe { MiMalloc.alloc(layout) };
        if block.is_null() { from_main_heap(layout) } else { block }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller has the same duties.
        let block = unsafe { MiMalloc.alloc_zeroed(layout) };
        if block.is_null() { from_main_heap(layout) } else { block }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller has the same duties.
        unsafe { MiMalloc.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller has the same duties, and a call that fails leaves the block as it was.
        unsafe {
            let moved = MiMalloc.realloc(block, layout, size);
            if !moved.is_null() {
                return moved;
            }
            sys::mi_heap_realloc_aligned(sys::mi_heap_main(), block.cast(), size, layout.align())
                .cast()
        }
    }
}

/// Returns zeros, or null.
#[cold]
#[inline]
fn from_main_heap(layout: Layout) -> *mut u8 {
    // SAFETY: the main heap always exists, and an alignment is a power of two.
    unsafe { sys::mi_heap_zalloc_aligned(sys::mi_heap_main(), layout.size(), layout.align()) }
        .cast()
}

/// The heaps of the NUMA nodes. They last as long as the process.
///
/// Its functions are inline, so that a program with another allocator does not link mimalloc.
#[derive(Clone, Default)]
pub struct Heaps(BTreeMap<usize, &'static Heap>);

impl Heaps {
    /// Reserves addresses for heaps of up to `memory_bytes`: the main one and, if there are several
    /// `nodes`, one for each. The arenas that mimalloc would add by itself may get huge pages.
    ///
    /// # Errors
    /// If the process may not have that many addresses.
    #[inline]
    pub fn reserve(nodes: &BTreeSet<usize>, memory_bytes: u64) -> io::Result<Self> {
        let bytes = memory_bytes.min(RESERVED_BYTES_MAX / (nodes.len() as u64 + 1)) as usize;
        // Committing piece by piece takes the process's lock, and splits an arena into more
        // mappings than Linux allows. But under strict accounting, untouched pages would count.
        let overcommit = std::fs::read_to_string("/proc/sys/vm/overcommit_memory");
        let commit = overcommit.is_ok_and(|mode| mode.trim() != "2");
        let reserve = |exclusive| {
            let options = ReserveOptions { exclusive, commit, ..ReserveOptions::default() };
            let arena = Arena::reserve_from_os(bytes, options).ok_or(io::ErrorKind::OutOfMemory)?;
            let start = arena.area().addr().get();
            // A kernel that refuses the advice has no huge pages.
            forbid_huge_pages(start..start + arena.area().len());
            io::Result::Ok(arena)
        };
        reserve(false)?;
        let of_node = |node: &usize| {
            let heap = Heap::try_new_in_arena(reserve(true)?).ok_or(io::ErrorKind::OutOfMemory)?;
            Ok((*node, &*Box::leak(Box::new(heap))))
        };
        nodes.iter().filter(|_| nodes.len() > 1).map(of_node).collect::<io::Result<_>>().map(Self)
    }

    /// Makes the calling thread allocate in the heap of `node`, if that has one.
    #[inline]
    pub fn enter(&self, node: usize) {
        if let Some(heap) = self.0.get(&node) {
            // SAFETY: the heap is never dropped, and the thread gets its own part of it.
            unsafe { sys::mi_theap_set_default(sys::mi_heap_get_theap(heap.as_ptr())) };
        }
    }
}
