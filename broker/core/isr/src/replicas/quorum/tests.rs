//! Tests what a leader commits and proposes under quorum commit. Broker 0 leads.

mod membership;
mod proposals;

use ringlane_controller::{Command, Extension, MetadataLevel, RecordChange, apply_extension};

use super::*;
use crate::replicas::tests::{NOW, after, ids, image, leader_log, log, state};
use crate::{Ack, Divergence, Subscriber};

const LOG_END: Offset = Offset(100);

struct Leader {
    replicas: Replicas,
    state: Partition,
    image: ClusterImage,
}

fn subscriber(broker: i32) -> Subscriber {
    Subscriber { broker: BrokerId(broker), broker_epoch: (broker + 1).into(), stream: 1 }
}

impl Leader {
    fn new(count: i32, isr: &[i32], elr: &[i32], slack: usize) -> Self {
        let (image, state) = (image(count), Partition { elr: ids(elr), ..state(count, isr) });
        let mut replicas = Replicas::new(BrokerId(0), &state, count as usize / 2 + 1);
        replicas.set_rule(CommitRule { is_quorum: true, slack, successor: None });
        Self { replicas, state, image }
    }

    fn stop(&mut self) {
        let stop = Command::StopBroker { broker: BrokerId(0), epoch: 1 };
        self.image = after(self.image.clone(), &stop);
    }

    /// Returns a leader whose followers are all in sync, and have acknowledged its log end.
    fn caught_up(count: i32, slack: usize) -> Self {
        let mut leader = Self::new(count, &Vec::from_iter(0..count), &[], slack);
        (1..count).for_each(|broker| leader.acknowledge(broker, LOG_END.0));
        leader
    }

    fn alter_record(&mut self, change: RecordChange) {
        for step in [Extension::finalize(MetadataLevel::V8), Extension::AlterRecords(vec![change])]
        {
            (self.image, _) = apply_extension(self.image.clone(), self.image.version() + 1, &step);
        }
    }

    /// Subscribes a follower whose log ends at `end`. The leader has committed its whole log.
    fn subscribe(&mut self, broker: i32, end: i64) -> Option<Divergence> {
        self.replicas.subscribe(subscriber(broker), &log(end), &leader_log(LOG_END.0))
    }

    fn acknowledge(&mut self, broker: i32, end: i64) {
        self.acknowledge_at(broker, end, LOG_END, NOW);
    }

    fn acknowledge_at(&mut self, broker: i32, end: i64, log_end: Offset, now: Instant) {
        let from = subscriber(broker);
        let follower = self.replicas.followers.get_mut(&from.broker).expect("a follower");
        follower.subscribe(from, Some(Offset(end)));
        let ack = Ack { end: Offset(end), start: Some(Offset::ZERO) };
        self.replicas.acknowledge(from, ack, log_end, now);
    }

    fn committed(&self, own_end: i64) -> Option<i64> {
        self.replicas.committed_end(Offset(own_end)).map(|end| end.0)
    }

    /// Returns the ISR, the slack and the successor of the proposal that is due.
    fn propose(
        &mut self,
        committed: i64,
        now: Instant,
    ) -> Option<(Vec<i32>, Option<u8>, Option<i32>)> {
        let wanted = self.replicas.wanted_quorum(&Check {
            image: &self.image,
            topic: TopicId::ZERO,
            state: &self.state,
            durable_end: LOG_END,
            high_watermark: Offset(committed),
            log_end: LOG_END,
            joins_at: Offset(committed),
            now,
            lag_max: Duration::from_secs(30),
        })?;
        let isr = wanted.isr.iter().map(|(broker, _)| broker.0).collect();
        Some((isr, wanted.slack, wanted.successor.map(|broker| broker.0)))
    }
}

#[test]
fn any_two_of_three_commit_once_all_have_acknowledged_in_the_epoch() {
    let mut leader = Leader::new(3, &[0, 1, 2], &[], 1);
    leader.acknowledge(1, 90);
    assert_eq!(leader.committed(100), None, "broker 2 may have a longer log that diverges");
    leader.acknowledge(2, 10);
    assert_eq!(leader.committed(100), Some(90));
    leader.acknowledge(2, 80);
    assert_eq!(leader.committed(5), Some(80), "the leader's disk is the slow one");
    leader.replicas.update(&leader.state, 3);
    assert_eq!(leader.committed(5), Some(5), "min.insync.replicas was raised");
}

#[test]
fn a_higher_slack_counts_only_when_the_controller_has_committed_it() {
    let mut leader = Leader::new(3, &[0, 1, 2], &[], 0);
    leader.acknowledge(1, 90);
    leader.acknowledge(2, 10);
    assert_eq!(leader.propose(10, NOW), Some((vec![0, 1, 2], Some(1), None)));
    assert_eq!(leader.committed(100), Some(10));
}

#[test]
fn a_lower_slack_counts_at_once_and_is_proposed_when_the_members_have_caught_up() {
    let mut leader = Leader::new(3, &[0, 1, 2], &[], 1);
    leader.acknowledge(1, 90);
    leader.acknowledge(2, 10);
    leader.replicas.set_rule(CommitRule { is_quorum: false, slack: 1, successor: None });
    assert_eq!((leader.propose(90, NOW), leader.committed(100)), (None, Some(10)));
    leader.acknowledge(2, 90);
    assert_eq!(leader.propose(90, NOW), Some((vec![0, 1, 2], Some(0), None)));
    leader.replicas.proposal_ended(false);
    leader.replicas.set_rule(CommitRule { is_quorum: true, slack: 1, successor: None });
    leader.acknowledge(1, 100);
    assert_eq!(leader.propose(90, NOW), Some((vec![0, 1, 2], Some(1), None)));
    assert_eq!(leader.committed(100), Some(90), "the first proposal may still be applied");
}

#[test]
fn an_eligible_replica_is_dropped_when_the_isr_has_its_records() {
    let mut leader = Leader::new(3, &[0, 1], &[2], 1);
    leader.acknowledge(1, 40);
    assert_eq!(leader.propose(50, NOW), None);
    leader.acknowledge(1, 50);
    assert_eq!(leader.propose(50, NOW), Some((vec![0, 1], Some(0), None)));
    assert_eq!(Leader::new(3, &[0], &[1, 2], 1).propose(50, NOW), None, "too few are in sync");
}

#[test]
fn a_successor_must_have_every_committed_record() {
    let mut leader = Leader::new(3, &[0, 1, 2], &[], 1);
    leader.acknowledge(1, 90);
    leader.acknowledge(2, 10);
    leader.replicas.set_rule(CommitRule {
        is_quorum: true,
        slack: 1,
        successor: Some(BrokerId(2)),
    });
    assert_eq!((leader.propose(90, NOW), leader.committed(100)), (None, Some(10)));
    leader.acknowledge(2, 90);
    assert_eq!(leader.propose(90, NOW), Some((vec![0, 1, 2], Some(1), Some(2))));
}

#[test]
fn a_follower_that_keeps_records_from_being_committed_is_dropped_after_a_while() {
    let mut leader = Leader::new(5, &[0, 1, 2, 3, 4], &[], 2);
    (1..=3).for_each(|broker| leader.acknowledge(broker, 100));
    assert_eq!(leader.propose(50, NOW), None);
    assert!(leader.replicas.needs_check());
    assert_eq!(leader.propose(50, NOW + ALIGNMENT_WAIT), Some((vec![0, 1, 2, 3], Some(1), None)));
}

#[test]
fn a_handover_to_a_successor_that_lags_for_long_is_declined() {
    let mut leader = Leader::new(3, &[0, 1, 2], &[], 1);
    leader.acknowledge(1, 100);
    leader.acknowledge(2, 10);
    leader.replicas.set_rule(CommitRule {
        is_quorum: true,
        slack: 1,
        successor: Some(BrokerId(2)),
    });
    assert_eq!(leader.propose(90, NOW + JOIN_LAG_MAX), Some((vec![0, 1, 2], Some(1), None)));
    assert_eq!(leader.committed(100), Some(100));
}

#[test]
fn a_reassignment_does_not_wait_long_for_a_slow_member() {
    let mut leader = Leader::new(3, &[0, 1, 2], &[], 1);
    leader.state.removing = ids(&[2]);
    leader.acknowledge(1, 100);
    leader.acknowledge(2, 10);
    assert_eq!(leader.propose(90, NOW), None);
    assert_eq!(leader.propose(90, NOW + JOIN_LAG_MAX), Some((vec![0, 1], Some(0), None)));
}

#[test]
fn no_consumer_is_sent_to_a_member_that_commits_pass_by() {
    let mut leader = Leader::new(3, &[0, 1, 2], &[], 1);
    let nearest = |leader: &Leader| leader.replicas.most_caught_up(&ids(&[2]), Offset(5));
    leader.acknowledge(1, 100);
    leader.acknowledge(2, 10);
    leader.propose(100, NOW);
    assert_eq!(nearest(&leader), Some(BrokerId(2)));
    leader.propose(100, NOW + JOIN_LAG_MAX);
    assert_eq!(nearest(&leader), None);
    leader.acknowledge(2, 100);
    leader.propose(100, NOW + JOIN_LAG_MAX);
    assert_eq!(nearest(&leader), Some(BrokerId(2)));
}

#[test]
fn a_leader_that_shuts_down_hands_over_with_the_slack_of_those_that_stay() {
    let mut leader = Leader::new(3, &[0, 1, 2], &[], 1);
    leader.acknowledge(1, 80);
    leader.acknowledge(2, 90);
    leader.stop();
    assert_eq!((leader.propose(90, NOW), leader.committed(100)), (None, Some(80)));
    leader.acknowledge(1, 90);
    assert_eq!(leader.propose(90, NOW), Some((vec![0, 1, 2], Some(0), Some(1))));
}

#[test]
fn a_leader_that_shuts_down_gives_up_on_a_follower_that_hangs() {
    let mut leader = Leader::new(3, &[0, 1, 2], &[], 1);
    leader.acknowledge(1, 10);
    leader.acknowledge(2, 100);
    leader.stop();
    assert_eq!(leader.propose(100, NOW), None);
    assert_eq!(leader.propose(100, NOW + JOIN_LAG_MAX), Some((vec![0, 2], Some(0), Some(2))));
}

#[test]
fn a_member_at_half_the_rate_stays_lagging_between_its_acknowledgements() {
    let mut leader = Leader::new(3, &[0, 1, 2], &[], 1);
    for tenths in 1..100 {
        let (now, log_end) = (NOW + Duration::from_millis(100) * tenths, i64::from(tenths) * 10);
        leader.acknowledge_at(1, log_end, Offset(log_end), now);
        leader.acknowledge_at(2, log_end / 2, Offset(log_end), now);
        let lagging: Vec<_> = leader.replicas.lagging(now).iter().map(|(it, _)| it.0).collect();
        let is_left_behind = leader.replicas.is_left_behind(BrokerId(2));
        assert!(tenths < 16 || lagging == [2] && is_left_behind, "after {tenths} tenths");
    }
    let later = NOW + Duration::from_secs(11);
    leader.acknowledge_at(2, 990, Offset(990), later);
    assert!(leader.replicas.lagging(later).is_empty());
}
