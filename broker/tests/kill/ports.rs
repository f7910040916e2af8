//! Ports below those that the kernel gives away: they must stay ours from one start to the next.

use std::net::TcpListener;
use std::sync::atomic::{AtomicU16, Ordering};

/// Returns the first of `count` free ports in a row.
pub(crate) fn free_ports(count: u16) -> u16 {
    // Tests of one process run in parallel, so each searches a range of its own.
    static CALLS: AtomicU16 = AtomicU16::new(0);
    let range = CALLS.fetch_add(1, Ordering::Relaxed) % 6;
    let lowest = 15_000 + (std::process::id() % 10_000) as u16 + range * 1000;
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let mut firsts = lowest..lowest + 1000;
    firsts.find(|&first| (first..first + count).all(is_free)).expect("free ports")
}
