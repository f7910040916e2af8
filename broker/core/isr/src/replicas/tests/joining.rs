//! Tests when a follower is proposed for the ISR, and when the high watermark waits for it.

use super::*;

/// Returns the ISR that is due at a log end and a high watermark of 12.
fn propose(replicas: &mut Replicas, image: &ClusterImage) -> Option<Vec<(BrokerId, i64)>> {
    replicas.wanted_isr(image, Offset(12), Offset(12), NOW, LAG_MAX).map(|wanted| wanted.isr)
}

/// Returns a leader whose follower has promptly reached an earlier log end, and now has `end`.
fn with_close_follower(isr: &[i32], end: i64) -> Replicas {
    let mut replicas = Replicas::new(BrokerId(0), &state(2, isr), 1);
    acknowledge(&mut replicas, FOLLOWER, 2, Offset(5), Offset(9), NOW);
    assert!(!replicas.may_start_joining(FOLLOWER, NOW));
    replicas.acknowledge(subscriber(FOLLOWER, 2), ack(end, 0), Offset(12), NOW);
    assert!(replicas.may_start_joining(FOLLOWER, NOW));
    replicas
}

/// KIP-903: the new process may have lost the log.
#[test]
fn a_restarted_follower_does_not_join_on_an_acknowledgement_of_its_old_process() {
    let mut replicas = with_close_follower(&[0], 12);
    let restarted = register(image(2), FOLLOWER);
    assert_eq!(propose(&mut replicas, &restarted), None);
    acknowledge(&mut replicas, FOLLOWER, 3, Offset(12), Offset(12), NOW);
    assert_eq!(propose(&mut replicas, &restarted), Some(vec![(BrokerId(0), 1), (FOLLOWER, 3)]));
}

#[test]
fn a_follower_that_is_fenced_or_stops_is_neither_proposed_nor_awaited() {
    let fence = Command::FenceBroker { broker: FOLLOWER, epoch: 2, fenced: true };
    for command in [fence, Command::StopBroker { broker: FOLLOWER, epoch: 2 }] {
        for end in [9, 12] {
            let mut replicas = with_close_follower(&[0], end);
            assert_eq!(propose(&mut replicas, &after(image(2), &command)), None);
            assert!(!replicas.has_joining());
        }
    }
}

#[test]
fn the_high_watermark_waits_for_a_close_follower_so_that_it_can_join() {
    let mut replicas = with_close_follower(&[0], 9);
    assert_eq!(propose(&mut replicas, &image(2)), None);
    assert!(replicas.has_joining() && !replicas.may_start_joining(FOLLOWER, NOW));
    assert_eq!(replicas.committed_end(Offset(12)), Some(Offset(9)));
    replicas.acknowledge(subscriber(FOLLOWER, 2), ack(12, 0), Offset(12), NOW);
    assert_eq!(propose(&mut replicas, &image(2)), Some(vec![(BrokerId(0), 1), (FOLLOWER, 2)]));
    assert!(!replicas.has_joining());
    assert_eq!(Vec::from_iter(replicas.others_in_sync()), [FOLLOWER]);
    assert_eq!(replicas.committed_end(Offset(15)), Some(Offset(12)), "the proposal holds it now");
}

#[test]
fn a_member_of_the_isr_is_not_joining() {
    let mut replicas = with_close_follower(&[0, 1], 9);
    assert_eq!(propose(&mut replicas, &image(2)), None);
    assert!(!replicas.has_joining());
}

#[test]
fn the_high_watermark_does_not_wait_for_a_close_follower_whose_log_has_failed() {
    let mut replicas = Replicas::new(BrokerId(0), &state(2, &[0]), 1);
    acknowledge(&mut replicas, FOLLOWER, 2, Offset(5), Offset(9), NOW);
    replicas.fail(FOLLOWER, Offset(12));
    acknowledge(&mut replicas, FOLLOWER, 2, Offset(5), Offset(9), NOW);
    replicas.acknowledge(subscriber(FOLLOWER, 2), ack(9, 0), Offset(12), NOW);
    assert_eq!(propose(&mut replicas, &image(2)), None);
    assert_eq!(replicas.committed_end(Offset(12)), Some(Offset(12)));
}
