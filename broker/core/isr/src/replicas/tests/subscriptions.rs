//! Tests how a leader starts and ends the subscriptions of its followers.

use super::*;

fn on_stream(broker_epoch: i64, stream: u64) -> Subscriber {
    Subscriber { broker: FOLLOWER, broker_epoch, stream }
}

#[test]
fn only_a_follower_in_the_isr_or_the_elr_must_have_every_committed_record() {
    for (isr, elr, expected) in [
        (&[0, 1][..], &[][..], Divergence::FollowerLostRecords),
        (&[0], &[1], Divergence::FollowerLostRecords),
        (&[0, 2], &[], Divergence::At(Offset(5))),
    ] {
        let state = Partition { elr: ids(elr), ..state(3, isr) };
        let mut replicas = Replicas::new(BrokerId(0), &state, 2);
        assert_eq!(replicas.subscribe(on_stream(2, 1), &log(5), &leader_log(9)), Some(expected));
        assert_eq!(replicas.is_subscribed(on_stream(2, 1)), expected == Divergence::At(Offset(5)));
    }
}

#[test]
fn a_broker_without_a_replica_cannot_subscribe() {
    let mut replicas = Replicas::new(BrokerId(0), &state(2, &[0]), 1);
    replicas.update(&state(1, &[0]), 1);
    assert_eq!(replicas.subscribe(on_stream(2, 1), &log(9), &leader_log(9)), None);
}

#[test]
fn a_delayed_subscription_from_an_abandoned_stream_does_not_count_as_lost_records() {
    let lost = Some(Divergence::FollowerLostRecords);
    for (from, expected) in
        [(on_stream(2, 1), None), (on_stream(2, 2), lost), (on_stream(3, 3), lost)]
    {
        let mut replicas = Replicas::new(BrokerId(0), &state(2, &[0, 1]), 1);
        replicas.subscribe(on_stream(2, 2), &log(9), &leader_log(9));
        assert_eq!(replicas.subscribe(from, &log(5), &leader_log(9)), expected, "{from:?}");
        assert_eq!(replicas.is_subscribed(on_stream(2, 2)), expected.is_none(), "{from:?}");
    }
}

#[test]
fn the_end_of_an_old_stream_does_not_end_the_subscription_on_a_new_one() {
    let mut replicas = Replicas::new(BrokerId(0), &state(2, &[0, 1]), 1);
    for stream in [1, 2] {
        replicas.subscribe(on_stream(2, stream), &log(9), &leader_log(9));
    }
    replicas.unsubscribe(on_stream(2, 1));
    assert!(replicas.is_subscribed(on_stream(2, 2)) && !replicas.is_subscribed(on_stream(2, 1)));
    replicas.unsubscribe(on_stream(2, 2));
    assert!(!replicas.is_subscribed(on_stream(2, 2)));
}

#[test]
fn a_new_isr_ends_only_the_subscriptions_of_the_followers_that_leave() {
    for (before, after, stays) in [
        (&[0, 1][..], &[0, 1][..], true),
        (&[0, 2], &[0], true),
        (&[0], &[0, 1], true),
        (&[0, 1], &[0], false),
    ] {
        let mut replicas = Replicas::new(BrokerId(0), &state(3, before), 1);
        replicas.subscribe(on_stream(2, 1), &log(9), &leader_log(9));
        replicas.update(&Partition { partition_epoch: 8, ..state(3, after) }, 1);
        assert_eq!(replicas.is_subscribed(on_stream(2, 1)), stays, "{before:?} to {after:?}");
    }
}
