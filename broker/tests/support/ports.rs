//! Ports below those that the kernel gives away: they must stay ours from one start to the next.

use std::net::TcpListener;
use std::sync::atomic::{AtomicU16, Ordering};

/// Returns the first of `count` free ports in a row.
pub(crate) fn free_ports(count: u16) -> u16 {
    // Tests run in parallel and restart their brokers, so no port is given out twice.
    static GIVEN: AtomicU16 = AtomicU16::new(0);
    let lowest = 10_000 + (std::process::id() % 100) as u16 * 100;
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let mut firsts = (0..1000).map(|_| lowest + GIVEN.fetch_add(count, Ordering::Relaxed) % 10_000);
    firsts.find(|&first| (first..first + count).all(is_free)).expect("free ports")
}
