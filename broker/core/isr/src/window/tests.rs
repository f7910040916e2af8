//! Senders on a link with a rate, a round trip and an endless queue.

use std::collections::VecDeque;

use super::*;

const PIECE: usize = 16 << 10;
const MS: Duration = Duration::from_millis(1);

struct Link {
    /// Each has a sender that always has bytes.
    windows: Vec<Window>,
    /// How much later than those of the first sender the acknowledgements of the others come.
    lag: Duration,
    now: Instant,
    free_at: Instant,
    in_flight: VecDeque<(usize, Sent, Instant)>,
}

impl Link {
    fn new(limits: &'static WindowLimits) -> Self {
        let now = Instant::default();
        let (windows, lag, in_flight) = Default::default();
        let mut link = Self { windows, lag, now, free_at: now, in_flight };
        link.add(limits, 0);
        link
    }

    /// Adds a sender whose wall clock is ahead by `skew_ms`.
    fn add(&mut self, limits: &'static WindowLimits, skew_ms: i64) {
        let window = Window::new(limits, self.now);
        let wall_clock_ms = (self.now.as_nanos() / 1_000_000) as i64 + skew_ms;
        let is_aligned = *limits != WindowLimits::PRODUCES;
        self.windows.push(if is_aligned { window.aligned_to(wall_clock_ms) } else { window });
    }

    /// Returns the share of the rate that was used, and the longest queue in milliseconds.
    fn run(&mut self, seconds: u64, bytes_per_second: f64, round_trip_ms: u32) -> (f64, u128) {
        let end = self.now + Duration::from_secs(seconds);
        let (mut bytes, mut longest) = (0, Duration::ZERO);
        while self.now < end {
            for (index, window) in self.windows.iter_mut().enumerate() {
                while window.room() >= PIECE {
                    let time = Duration::from_secs_f64(PIECE as f64 / bytes_per_second);
                    self.free_at = self.free_at.max(self.now) + time;
                    longest = longest.max(self.free_at.saturating_since(self.now));
                    let due = self.free_at + MS * round_trip_ms + self.lag * u32::from(index > 0);
                    let place = self.in_flight.partition_point(|(.., other)| *other <= due);
                    self.in_flight.insert(place, (index, window.send(PIECE, self.now), due));
                }
            }
            let (index, sent, due) = self.in_flight.pop_front().expect("the window is full");
            self.now = self.now.max(due);
            self.windows[index].acknowledge(sent.end());
            self.windows[index].measure(sent, self.now);
            bytes += PIECE;
        }
        (bytes as f64 / bytes_per_second / seconds as f64, longest.as_millis())
    }

    /// Returns a window that has grown on a fast link, with nothing in flight.
    fn grown(limits: &'static WindowLimits) -> (Window, Instant) {
        let mut link = Self::new(limits);
        link.run(1, 1e8, 1);
        let mut window = link.windows.remove(0);
        window.acknowledge(u64::MAX);
        // Ends a run of late acknowledgements.
        let sent = window.send(0, link.now);
        window.measure(sent, link.now + MS);
        (window, link.now + MS)
    }
}

#[test]
fn history_fills_any_link_and_keeps_its_queue_short() {
    for (rate, round_trip_ms) in [(1e6, 1), (5e6, 1), (5e6, 200), (1e8, 100), (1e9, 1)] {
        let mut link = Link::new(&WindowLimits::HISTORY);
        link.run(3, rate, round_trip_ms);
        let (used, queue_ms) = link.run(20, rate, round_trip_ms);
        assert!(used > 0.95, "{used} of {rate} at {round_trip_ms} ms");
        let limit = 200 + 2 * u128::from(round_trip_ms);
        assert!(queue_ms <= limit, "{queue_ms} ms with {rate} at {round_trip_ms} ms");
    }
}

#[test]
fn a_live_stream_fills_any_link_and_bounds_its_queue() {
    let limits = &WindowLimits::STREAM;
    for (rate, round_trip_ms) in [(1e6, 1), (5e6, 1), (5e6, 200), (1e8, 100), (1e9, 1)] {
        let mut link = Link::new(limits);
        link.run(10, rate, round_trip_ms);
        let (used, queue_ms) = link.run(20, rate, round_trip_ms);
        assert!(used > 0.95, "{used} of {rate} at {round_trip_ms} ms");
        let limit = limits.queue.as_millis() + 200 + 2 * u128::from(round_trip_ms);
        assert!(queue_ms <= limit, "{queue_ms} ms with {rate} at {round_trip_ms} ms");
    }
}

#[test]
fn a_window_follows_a_link_that_becomes_slower_longer_or_faster() {
    let mut link = Link::new(&WindowLimits::HISTORY);
    link.run(1, 1e8, 1);
    link.run(30, 1e6, 1);
    assert!(link.run(5, 1e6, 1).1 <= 200);
    link.run(8, 1e7, 200);
    assert!(link.run(5, 1e7, 200).0 > 0.95);
    link.run(1, 1e8, 1);
    assert!(link.run(1, 1e8, 1).0 > 0.95);
}

#[test]
fn any_longer_route_becomes_the_base_within_seconds_and_stays() {
    for longer_ms in [52, 55, 60, 70, 100, 200] {
        let mut link = Link::new(&WindowLimits::HISTORY);
        link.run(1, 1e7, 1);
        link.run(3, 1e7, longer_ms);
        for step in 0..12 {
            let (used, _) = link.run(4, 1e7, longer_ms);
            assert!(used > 0.8, "{used} at {longer_ms} ms, after {} s", 4 * step);
        }
    }
}

#[test]
fn a_stream_ignores_an_ordinary_queue_or_route_and_bounds_an_endless_queue() {
    let mut link = Link::new(&WindowLimits::STREAM);
    link.run(2, 1e7, 1);
    assert!(link.run(2, 1e7, 300).0 > 0.8);
    link.run(30, 1e6, 1);
    let (used, queue_ms) = link.run(60, 1e6, 1);
    assert!(used > 0.95 && queue_ms <= 700, "{used}, {queue_ms} ms");
}

#[test]
fn a_latecomer_gets_its_share_and_nobody_takes_the_queue_of_another_for_the_base() {
    for (skew_ms, queue_max_ms) in [(0, 150), (20, 150), (3_000, 400)] {
        let mut link = Link::new(&WindowLimits::HISTORY);
        for _ in 0..3 {
            link.run(3, 5e6, 1);
            link.add(&WindowLimits::HISTORY, skew_ms * link.windows.len() as i64);
        }
        link.run(40, 5e6, 1);
        let before = Vec::from_iter(link.windows.iter().map(|window| window.acknowledged));
        let (used, queue_ms) = link.run(300, 5e6, 1);
        assert!(used > 0.95 && queue_ms <= queue_max_ms, "{skew_ms}: {used}, {queue_ms} ms");
        for (window, before) in link.windows.iter().zip(before) {
            let share = (window.acknowledged - before) as f64 / 5e6 / 300.0;
            assert!(share > 0.05, "{skew_ms}: {share}");
        }
    }
}

#[test]
fn a_copy_whose_receipts_lag_does_not_take_the_queue_of_another_for_a_longer_route() {
    for (rate, senders) in [(2.5e6, 2), (5e6, 2), (5e6, 3), (2e7, 2), (2e7, 4)] {
        let mut link = Link::new(&WindowLimits::HISTORY);
        // A small window waits longer for each receipt than a large one.
        link.lag = 15 * MS;
        // The streams of each have seen the empty link.
        link.windows[0].lower_base(MS);
        for index in 1..senders {
            link.run(1, rate, 5);
            link.add(&WindowLimits::HISTORY, 0);
            link.windows[index].lower_base(MS);
        }
        for second in 0..60 {
            let (used, _) = link.run(1, rate, 5);
            let base = link.windows.iter().map(Window::base).max();
            assert!(base == Some(MS) && used > 0.8, "{rate}, {second} s: {base:?}, {used}");
        }
    }
}

#[test]
fn produces_wait_for_about_a_second_however_slow_the_followers_are() {
    for rate in [1e5, 1e6, 1e7] {
        let mut link = Link::new(&WindowLimits::PRODUCES);
        link.run(20, rate, 5);
        let (used, queue_ms) = link.run(20, rate, 5);
        assert!(used > 0.95 && queue_ms <= 1_500, "{used} of {rate}, {queue_ms} ms");
    }
}

#[test]
fn a_producer_that_begins_behind_a_long_queue_gets_one_produce_at_a_time() {
    let (now, produce) = (Instant::default(), 1 << 20);
    let mut window = Window::new(&WindowLimits::PRODUCES, now);
    let sent = window.send(produce, now);
    window.acknowledge(sent.end());
    window.measure(sent, now + Duration::from_secs(12));
    assert!(window.size() < produce, "{window:?}");
}

#[test]
fn no_window_starves_behind_the_queue_of_others() {
    for limits in [&WindowLimits::HISTORY, &WindowLimits::STREAM] {
        for foreign_ms in [200, 800] {
            let mut link = Link::new(limits);
            link.run(1, 1e6, 1);
            let (used, _) = link.run(120, 1e6, foreign_ms);
            assert!(used > 0.5, "{used} behind {foreign_ms} ms");
            link.run(40, 1e6, 1);
            let queue_ms = link.run(5, 1e6, 1).1;
            assert!(queue_ms <= limits.queue.as_millis() + 150, "their queue becomes its own");
        }
    }
}

#[test]
fn a_producer_without_acknowledgements_may_send_no_more_until_the_next() {
    let (mut window, now) = Link::grown(&WindowLimits::PRODUCES);
    let sent = window.send(1 << 20, now);
    window.expire(now + 1_100 * MS);
    assert_eq!(window.room(), 0);
    window.measure(sent, now + 1_100 * MS);
    assert!(window.room() > 8 << 20);
}

#[test]
fn a_pause_of_the_sender_or_of_its_peer_is_no_evidence() {
    for limits in [&WindowLimits::PRODUCES, &WindowLimits::HISTORY] {
        let (mut window, now) = Link::grown(limits);
        let size = window.size();
        let burst = Vec::from_iter((0..size / PIECE).map(|_| window.send(PIECE, now)));
        for sent in burst {
            window.acknowledge(sent.end());
            window.measure(sent, now + 3_000 * MS);
        }
        window.expire(now + Duration::from_secs(3_600));
        assert_eq!(window.room(), size);
    }
}

#[test]
fn a_sender_with_little_to_send_is_not_the_cause_of_a_constant_delay() {
    let (mut window, mut now) = Link::grown(&WindowLimits::HISTORY);
    let size = window.size();
    for _ in 0..10 {
        let sent = window.send(size / 10, now);
        now = now + 200 * MS;
        window.acknowledge(sent.end());
        window.measure(sent, now);
    }
    assert_eq!(window.size(), size);
}

#[test]
fn a_window_takes_the_size_of_another_until_it_has_filled_the_link_itself() {
    let mut link = Link::new(&WindowLimits::STREAM);
    link.windows[0].raise_size(1 << 20);
    assert_eq!(link.windows[0].size(), 1 << 20);
    link.run(5, 1e6, 1);
    link.windows[0].raise_size(1 << 20);
    assert!(link.windows[0].size() < 600_000);
}

#[test]
fn a_peer_cannot_acknowledge_more_than_was_sent_or_take_it_back() {
    let mut window = Window::new(&WindowLimits::STREAM, Instant::default());
    window.send(100, Instant::default());
    window.acknowledge(u64::MAX);
    window.acknowledge(0);
    assert_eq!(window.in_flight(), 0);
}

#[test]
fn two_late_acknowledgements_around_a_pause_are_no_evidence() {
    let (mut window, start) = Link::grown(&WindowLimits::HISTORY);
    let size = window.size();
    for now in [start, start + 5_000 * MS] {
        let sent = window.send(size, now);
        window.acknowledge(sent.end());
        window.measure(sent, now + 200 * MS);
    }
    assert_eq!(window.size(), size);
}

#[test]
fn a_stream_does_not_drain_once_its_link_has_room_again() {
    let mut link = Link::new(&WindowLimits::STREAM);
    link.run(5, 1e6, 1);
    let window = &mut link.windows[0];
    let size = window.size();
    for second in 6..30 {
        let now = Instant::default() + Duration::from_secs(second);
        window.acknowledge(u64::MAX);
        let sent = window.send(PIECE, now);
        window.measure(sent, now + MS);
        assert_eq!(window.size(), size, "after {second} s");
    }
}
