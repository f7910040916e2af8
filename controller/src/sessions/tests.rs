//! Sessions, moment by moment.

use std::sync::Arc;

use super::*;
use crate::image::Broker;

const TIMEOUT: Duration = Duration::from_secs(2);

fn image(epoch: i64, fenced: bool) -> ClusterImage {
    let broker = Broker { id: BrokerId(1), epoch, fenced, core_count: 1, ..Broker::default() };
    ClusterImage { brokers: [(broker.id, Arc::new(broker))].into(), ..ClusterImage::default() }
}

#[test]
fn a_broker_is_missed_a_whole_session_after_it_was_heard_of() {
    let mut sessions = Sessions::default();
    let start = Instant::from_nanos(5);
    assert_eq!(sessions.expired(&image(3, false), start, TIMEOUT), []);
    let later = start + Duration::from_secs(1);
    sessions.heard_of(BrokerId(1), 3, later);
    assert_eq!(sessions.expired(&image(3, false), start + TIMEOUT, TIMEOUT), []);
    let missed = [(BrokerId(1), 3)];
    assert_eq!(sessions.expired(&image(3, false), later + TIMEOUT, TIMEOUT), missed);
    assert_eq!(sessions.expired(&image(3, true), later + TIMEOUT, TIMEOUT), []);
}

#[test]
fn a_new_registration_begins_a_new_session() {
    let mut sessions = Sessions::default();
    let start = Instant::from_nanos(5);
    sessions.heard_of(BrokerId(1), 3, start);
    assert_eq!(sessions.expired(&image(4, false), start + TIMEOUT, TIMEOUT), []);
}

#[test]
fn a_slow_unfencing_or_a_stalled_controller_expires_no_session() {
    let mut sessions = Sessions::default();
    let at = |sessions: u32| Instant::from_nanos(5) + TIMEOUT * sessions;
    sessions.heard_of(BrokerId(1), 3, at(0));
    assert_eq!(sessions.expired(&image(3, true), at(1), TIMEOUT), []);
    assert_eq!(sessions.expired(&image(3, false), at(2), TIMEOUT), []);
    sessions.extend(TIMEOUT * 2, at(4));
    assert_eq!(sessions.expired(&image(3, false), at(4), TIMEOUT), []);
    assert_eq!(sessions.expired(&image(3, false), at(5), TIMEOUT), [(BrokerId(1), 3)]);
}
