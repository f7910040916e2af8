//! See `signal/`.

mod signal;

use ringlane_reactor::Driver;

#[test]
fn every_shard_learns_of_a_signal() {
    match Driver::of_this_host() {
        Driver::Epoll => ringlane_reactor::skip_test("needs io_uring, which this host refuses"),
        ring => signal::every_shard_learns_of_a_signal_also_one_that_asks_late(ring),
    }
}
