//! Tests what a leader concludes from one follower's subscriptions and acknowledgements.

use super::*;

const LAG_MAX: Duration = Duration::from_secs(30);

fn at(ms: u64) -> Instant {
    Instant::from_nanos(1) + Duration::from_millis(ms)
}

fn process(broker_epoch: i64) -> Subscriber {
    Subscriber { broker: BrokerId(1), broker_epoch, stream: 7 }
}

fn acknowledge(follower: &mut FollowerProgress, end: i64, log_end: i64, at_ms: u64) {
    follower.acknowledge(Ack::new(Offset(end), Some(Offset::ZERO)), Offset(log_end), at(at_ms));
}

/// Returns a follower of broker epoch 3 that acknowledges `end` at 0 ms.
fn follower(end: i64, log_end: i64) -> FollowerProgress {
    let mut follower = FollowerProgress::UNKNOWN;
    follower.subscribe(process(3), Some(Offset::ZERO));
    acknowledge(&mut follower, end, log_end, 0);
    follower
}

#[test]
fn an_acknowledgement_counts_only_up_to_the_log_end_of_the_leader() {
    let follower = follower(12, 9);
    assert_eq!((follower.acknowledged(), follower.shown()), (Offset(9), Offset(9)));
    assert!(follower.has_reached(Offset(9)) && !follower.has_reached(Offset(10)));
}

#[test]
fn a_new_subscription_counts_only_the_records_that_the_follower_retains() {
    let mut follower = follower(9, 9);
    follower.subscribe(process(3), Some(Offset(4)));
    assert_eq!((follower.acknowledged(), follower.shown()), (Offset(4), Offset(4)));
    assert_eq!(follower.verified_end(3), Some(Offset(4)));
    assert!(follower.has_acknowledged() && !follower.has_reached(Offset(4)));
    follower.subscribe(process(3), None);
    assert_eq!((follower.acknowledged(), follower.verified_end(3)), (Offset::ZERO, None));
}

#[test]
fn a_restarted_follower_inherits_nothing_from_its_old_process() {
    let mut follower = follower(9, 9);
    assert_eq!(follower.verified_end(4), None);
    follower.subscribe(process(4), Some(Offset(9)));
    assert_eq!((follower.broker_epoch(), follower.acknowledged()), (4, Offset::ZERO));
    assert_eq!((follower.verified_end(4), follower.has_acknowledged()), (None, false));
}

#[test]
fn an_expelled_follower_counts_for_nothing_until_it_has_been_removed() {
    let mut follower = follower(9, 9);
    assert!(!follower.must_leave());
    follower.expel();
    assert_eq!((follower.acknowledged(), follower.stream()), (Offset::ZERO, None));
    assert!(follower.must_leave());
    follower.note_removal();
    assert!(!follower.must_leave());
}

#[test]
fn tombstones_are_retained_for_a_follower_as_long_as_it_is_subscribed() {
    let mut follower = follower(5, 9);
    follower.release_purge_limit();
    assert_eq!(follower.purge_limit(), Some(Offset(5)));
    follower.unsubscribe();
    follower.release_purge_limit();
    assert_eq!((follower.purge_limit(), follower.verified_end(3)), (None, None));
}

#[test]
fn the_lag_is_the_time_to_reach_an_earlier_log_end() {
    let mut follower = follower(5, 9);
    let lag_ms = |follower: &FollowerProgress, ms| follower.lag(at(ms)).as_millis();
    acknowledge(&mut follower, 8, 12, 100);
    assert_eq!(lag_ms(&follower, 200), 200, "it has not reached offset 9");
    acknowledge(&mut follower, 9, 12, 300);
    assert_eq!((lag_ms(&follower, 400), lag_ms(&follower, 700)), (300, 400));
    acknowledge(&mut follower, 12, 12, 800);
    assert_eq!(lag_ms(&follower, 900), 0);
}

#[test]
fn a_follower_keeps_up_until_it_has_lagged_for_the_limit() {
    assert!(follower(5, 9).is_keeping_up(at(29_999), LAG_MAX));
    assert!(!follower(5, 9).is_keeping_up(at(30_000), LAG_MAX));
    assert!(follower(9, 9).is_keeping_up(at(30_000), Duration::ZERO), "it lacks nothing");
}

#[test]
fn a_follower_is_close_for_a_while_after_it_reached_a_recent_log_end() {
    let is_close = |end, acknowledged_ms, now_ms| {
        let mut follower = follower(5, 9);
        acknowledge(&mut follower, end, 12, acknowledged_ms);
        follower.is_close(at(now_ms))
    };
    assert!(is_close(9, 499, 499) && is_close(9, 100, 599));
    assert!(!is_close(8, 100, 100), "it has not reached that end");
    assert!(!is_close(9, 500, 500), "that end is too old");
    assert!(!is_close(9, 100, 600), "its acknowledgement is too old");
}

#[test]
fn the_wait_for_a_joining_follower_ends_even_if_it_stays_close() {
    let mut follower = follower(5, 9);
    let is_joining = |follower: &mut FollowerProgress, is_candidate, ms| {
        follower.update_joining(is_candidate, at(ms));
        follower.is_joining()
    };
    assert!(!is_joining(&mut follower, true, 0), "it is not close");
    acknowledge(&mut follower, 9, 12, 100);
    assert!(!is_joining(&mut follower, false, 100));
    assert!(is_joining(&mut follower, true, 100));
    acknowledge(&mut follower, 12, 15, 500);
    assert!(is_joining(&mut follower, true, 599));
    assert!(!is_joining(&mut follower, true, 600));
}
