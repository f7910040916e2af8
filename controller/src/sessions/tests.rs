//! Sessions, moment by moment.

use std::sync::Arc;

use super::*;
use crate::image::Broker;

const TIMEOUT: Duration = Duration::from_secs(2);
const TIMING: Timing = Timing { timeout: TIMEOUT, heartbeat_interval: Duration::from_millis(200) };

fn image(epoch: i64, fenced: bool) -> ClusterImage {
    let broker = Broker { id: BrokerId(1), epoch, fenced, core_count: 1, ..Broker::default() };
    ClusterImage { brokers: [(broker.id, Arc::new(broker))].into(), ..ClusterImage::default() }
}

#[test]
fn a_broker_is_missed_a_whole_session_after_it_was_heard_of() {
    let mut sessions = Sessions::default();
    let start = Instant::from_nanos(5);
    assert_eq!(sessions.expired(&image(3, false), start, TIMING), []);
    let later = start + Duration::from_secs(1);
    sessions.heard_of(BrokerId(1), 3, later, TIMING);
    assert_eq!(sessions.expired(&image(3, false), start + TIMEOUT, TIMING), []);
    let missed = [(BrokerId(1), 3)];
    assert_eq!(sessions.expired(&image(3, false), later + TIMEOUT, TIMING), missed);
    assert_eq!(sessions.expired(&image(3, true), later + TIMEOUT, TIMING), []);
}

#[test]
fn a_new_registration_begins_a_new_session() {
    let mut sessions = Sessions::default();
    let start = Instant::from_nanos(5);
    sessions.heard_of(BrokerId(1), 3, start, TIMING);
    assert_eq!(sessions.expired(&image(4, false), start + TIMEOUT, TIMING), []);
}

#[test]
fn a_slow_unfencing_or_a_stalled_controller_expires_no_session() {
    let mut sessions = Sessions::default();
    let at = |sessions: u32| Instant::from_nanos(5) + TIMEOUT * sessions;
    sessions.heard_of(BrokerId(1), 3, at(0), TIMING);
    assert_eq!(sessions.expired(&image(3, true), at(1), TIMING), []);
    assert_eq!(sessions.expired(&image(3, false), at(2), TIMING), []);
    sessions.extend(TIMEOUT * 2, at(4));
    assert_eq!(sessions.expired(&image(3, false), at(4), TIMING), []);
    assert_eq!(sessions.expired(&image(3, false), at(5), TIMING), [(BrokerId(1), 3)]);
}

/// Runs a cluster of ten, whose brokers send a heartbeat whenever `sends` says so. Returns when
/// each was fenced, in tenths of a second.
fn fenced_at(timing: Timing, sends: impl Fn(i32, u32) -> bool) -> BTreeMap<i32, u32> {
    let broker = |id| (id, Arc::new(Broker { id, epoch: 1, core_count: 1, ..Broker::default() }));
    let brokers = (1..=10).map(BrokerId).map(broker).collect();
    let mut image = ClusterImage { brokers, ..ClusterImage::default() };
    let (mut sessions, mut fenced) = (Sessions::default(), BTreeMap::new());
    for tenth in 0..400 {
        let now = Instant::from_nanos(5) + Duration::from_millis(100) * tenth;
        for id in (1..=10).filter(|id| sends(*id, tenth)) {
            sessions.heard_of(BrokerId(id), 1, now, timing);
        }
        for (id, _) in sessions.expired(&image, now, timing) {
            Arc::make_mut(image.brokers.get_mut(&id).expect("a broker")).fenced = true;
            fenced.insert(id.0, tenth);
        }
    }
    fenced
}

#[test]
fn half_of_the_brokers_are_fenced_on_time_and_more_only_after_kafkas_session() {
    assert_eq!(fenced_at(TIMING, |id, _| id > 5), (1..=5).map(|id| (id, 20)).collect());
    assert_eq!(fenced_at(TIMING, |id, _| id > 6), (1..=6).map(|id| (id, 90)).collect());
}

#[test]
fn one_late_broker_delays_no_fencing_and_two_do_until_they_are_punctual() {
    let with_late = |late: i32, dies_at: u32| {
        fenced_at(TIMING, |id, tenth| match id {
            10 => tenth <= dies_at,
            _ => id > late || tenth % 15 == 0 || tenth > 150,
        })
    };
    assert_eq!(with_late(1, 30), [(10, 50)].into());
    assert_eq!(with_late(2, 30), [(10, 120)].into());
    assert_eq!(with_late(2, 250), [(10, 270)].into());
}

#[test]
fn neither_first_heartbeats_nor_a_long_interval_count_as_late() {
    assert_eq!(fenced_at(TIMING, |id, tenth| id > 1 && tenth >= 15), [(1, 20)].into());
    let slow = Timing { heartbeat_interval: Duration::from_millis(1500), ..TIMING };
    let sends = |id, tenth| tenth % 15 == 0 && (id > 1 || tenth <= 60);
    assert_eq!(fenced_at(slow, sends), [(1, 80)].into());
}

#[test]
fn the_last_controllers_silence_counts_unless_it_has_sent_a_heartbeat() {
    let (image, at) = (image(3, false), |ms: u64| Instant::from_nanos(ms * 1_000_000));
    for (has_sent, expires) in [(false, 2000), (true, 3500)] {
        let mut sessions = Sessions::default();
        sessions.expired(&image, at(1500), TIMING);
        if has_sent {
            sessions.heard_of(BrokerId(1), 3, at(1500), TIMING);
        }
        sessions.inherit(BrokerId(1), at(0));
        assert_eq!(sessions.expired(&image, at(expires - 1), TIMING), []);
        assert_eq!(sessions.expired(&image, at(expires), TIMING), [(BrokerId(1), 3)]);
    }
}
