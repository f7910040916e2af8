//! The binary's memory allocator, and the task that returns its free memory to the kernel.

use std::ffi::c_long;
use std::time::Duration;

use mimalloc::sys::mi_option_purge_delay;
use ringlane_reactor::{Allocator, Heaps, Queue, Reactor};

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

const RELEASE_INTERVAL: Duration = Duration::from_secs(3);

/// One pass visits a quarter of mimalloc's arenas. A pass without work returns at once.
const PASSES: u32 = 8;

/// Reserves the heaps for shards on these NUMA `nodes`, in a process of up to `limit` bytes.
pub(super) fn reserve_heaps(nodes: &[Option<usize>], limit: Option<u64>) -> Heaps {
    let nodes = nodes.iter().flatten().copied().collect();
    let reserved = limit.map(|limit| Heaps::reserve(&nodes, limit)).transpose();
    reserved.map(Option::unwrap_or_default).unwrap_or_else(|error| {
        tracing::warn!(
            "cannot reserve addresses for the heap, which may so get huge pages, and memory of \
             other NUMA nodes: {error}; remove the limit of virtual memory (ulimit -v)"
        );
        Heaps::default()
    })
}

/// Returns all free memory to the kernel now.
pub(super) fn release() {
    mimalloc::collect(true);
}

/// What a burst may add to the heap before the next look at it: this, or more with many shards.
const BURST_BYTES: u64 = 512 << 20;
const BURST_BYTES_OF_SHARD: u64 = 64 << 20;

/// mimalloc returns freed pages only after a delay, in which a burst can double the heap. Near the
/// `limit` of memory it returns them at once, which costs page faults.
fn fit_purge_delay(reactor: &Reactor, limit: u64, usual_delay: c_long) {
    let Some(memory) = reactor.process_memory() else { return };
    let burst = BURST_BYTES.max(BURST_BYTES_OF_SHARD * u64::from(reactor.shard_count()));
    let is_near = 2 * (memory.heap_bytes + burst) > limit;
    mimalloc::option_set(mi_option_purge_delay, if is_near { 0 } else { usual_delay });
}

/// Starts the task on this shard. mimalloc releases unused pages only while a thread calls it, so
/// a shard that falls idle would otherwise retain the memory of its last burst.
pub(super) fn release_periodically(reactor: &Reactor, limit: Option<u64>) {
    // mimalloc would also collect within one allocation of 10,000, on the shard. This is its limit.
    mimalloc::option_set(mimalloc::sys::mi_option_generic_collect, 1_000_000);
    let limit = limit.filter(|_| reactor.shard().0 == 0);
    let (own, usual_delay) = (reactor.clone(), mimalloc::option_get(mi_option_purge_delay));
    let release = async move {
        // The shards take turns, so that one thread does their work.
        own.sleep(RELEASE_INTERVAL * u32::from(own.shard().0) / u32::from(own.shard_count())).await;
        loop {
            limit.into_iter().for_each(|limit| fit_purge_delay(&own, limit, usual_delay));
            own.sleep(RELEASE_INTERVAL).await;
            // Whoever collects first returns the free pages of the whole process, which takes the
            // kernel 10 ms after a burst. The shard is then left with sorting its own.
            own.offload(true, || (0..PASSES).for_each(|_| mimalloc::collect(false))).await;
            // Not forced: a busy shard is about to reuse what it has just freed.
            mimalloc::collect(false);
        }
    };
    reactor.spawn::<()>(Queue::Background, release).detach();
}
