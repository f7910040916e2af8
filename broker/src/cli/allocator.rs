//! The binary's memory allocator, and the task that returns its free memory to the kernel.

use std::time::Duration;

use mimalloc::MiMalloc;
use ringlane_reactor::{Queue, Reactor};

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

const RELEASE_INTERVAL: Duration = Duration::from_secs(3);

/// Returns all free memory to the kernel now.
pub(super) fn release() {
    mimalloc::collect(true);
}

/// Starts the task on this shard. mimalloc releases unused pages only while a thread calls it, so
/// a shard that falls idle would otherwise retain the memory of its last burst.
pub(super) fn release_periodically(reactor: &Reactor) {
    let timers = reactor.clone();
    let release = async move {
        loop {
            timers.sleep(RELEASE_INTERVAL).await;
            // Not forced: a busy shard is about to reuse what it has just freed.
            mimalloc::collect(false);
        }
    };
    reactor.spawn::<()>(Queue::Background, release).detach();
}
