//! When a member is to send its next heartbeat. Members learn of a rebalance only from responses,
//! and each takes two steps. So they come back soon while their group changes.

use std::time::Duration;

use super::context::Context;
use super::group::ModernGroup;
use super::kind::Kind;

const SHORT_MS_MIN: i32 = 100;
const SHORT_MS_MAX: i32 = 1000;
/// The interval grows with the time since the last change, so a stuck member costs little.
const AGE_DIVISOR: u32 = 4;
/// Members often join together, and the first ones then have to give up partitions.
const UNSETTLED: Duration = Duration::from_secs(2);
/// A large group sends no more heartbeats than this in a millisecond.
const HEARTBEATS_PER_MS_MAX: usize = 2;

pub(crate) fn heartbeat_interval_ms<K: Kind>(
    group: &ModernGroup<K>,
    member_id: &str,
    cx: &Context<'_>,
) -> i32 {
    let (members, age) =
        (group.members(), group.changed_at.map_or(Duration::MAX, |at| cx.now.instant - at));
    let is_waiting = !members[member_id].is_reconciled_to(group.epoch);
    let short_ms = (is_waiting || age < UNSETTLED).then(|| short_ms(age, members.len()));
    cx.settings.heartbeat_interval_ms.min(short_ms.unwrap_or(i32::MAX))
}

fn short_ms(age: Duration, members: usize) -> i32 {
    let by_age = i32::try_from((age / AGE_DIVISOR).as_millis()).unwrap_or(i32::MAX);
    let by_size = i32::try_from(members / HEARTBEATS_PER_MS_MAX).unwrap_or(i32::MAX);
    by_age.clamp(SHORT_MS_MIN, SHORT_MS_MAX).max(by_size)
}

#[test]
fn the_interval_grows_with_the_age_of_the_change_and_with_the_group() {
    let cases = [(0, 1), (1600, 100), (60_000, 100), (0, 5000)];
    let intervals = cases.map(|(ms, members)| short_ms(Duration::from_millis(ms), members));
    assert_eq!(intervals, [100, 400, 1000, 2500]);
}
