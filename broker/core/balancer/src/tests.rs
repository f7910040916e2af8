//! The balancer against the controller's state machine, with brokers that copy when told to.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_client::balance::{BrokerState, Change, Status};
use ringlane_controller::*;

use crate::state::{numbers, partitions};
use crate::*;

const SECOND: Duration = Duration::from_secs(1);

/// Brokers from 1 on, with `min.insync.replicas=2`.
#[derive(Default)]
struct Cluster {
    image: ClusterImage,
    balancer: Balancer,
    settings: Settings,
    now: Duration,
    is_copying: bool,
    has_stale_reports: bool,
}

impl Cluster {
    fn new(brokers: i32, assignments: &[&[i32]]) -> Self {
        let settings = Settings {
            interval: 10 * SECOND,
            dead_broker_timeout: 100 * SECOND,
            disk_max_percent: 85,
            moves_max: 2,
            ..Settings::default()
        };
        let mut cluster = Self { settings, is_copying: true, ..Self::default() };
        cluster.extend(Extension::finalize(MetadataLevel::V3));
        for id in 1..=brokers {
            cluster.submit(Command::RegisterBroker(BrokerRegistration {
                broker: BrokerId(id),
                core_count: 2,
                endpoints: Vec::new(),
                core_endpoints: Vec::new(),
                rack: None,
                fenced: false,
                is_clean: true,
                settings: [("min.insync.replicas".into(), "2".into())].into(),
            }));
        }
        let assignments = (0..).zip(assignments).map(|(index, brokers)| ManualAssignment {
            partition: PartitionIndex(index),
            brokers: brokers.iter().copied().map(BrokerId).collect(),
        });
        cluster.create(1, -1, assignments.collect());
        cluster
    }

    fn create(&mut self, number: u8, count: i16, assignments: Vec<ManualAssignment>) {
        self.submit(Command::CreateTopics(vec![NewTopic {
            name: format!("t{number}"),
            id: TopicId([number; 16]),
            partition_count: count.into(),
            replication_factor: count,
            assignments,
            configs: BTreeMap::new(),
        }]));
    }

    fn reassign(&mut self, partition: i32, brokers: &[i32]) {
        let brokers = Some(brokers.iter().copied().map(BrokerId).collect());
        let partition = PartitionIndex(partition);
        let reassignments = vec![Reassignment { topic: "t1".into(), partition, brokers }];
        self.submit(Command::Reassign { may_change_replication: true, reassignments });
    }

    fn submit(&mut self, command: Command) {
        self.image = apply(self.image.clone(), self.image.version() + 1, &command).0;
    }

    /// Also checks that no ISR shrinks below its minimum.
    fn extend(&mut self, extension: Extension) -> Outcome {
        let (new, outcome) =
            apply_extension(self.image.clone(), self.image.version() + 1, &extension);
        for ((_, before), (_, after)) in partitions(&self.image).zip(partitions(&new)) {
            assert!(after.isr.len() >= before.isr.len().min(2), "{before:?} became {after:?}");
        }
        self.image = new;
        outcome
    }

    fn ask(&mut self, asked: Change) {
        self.extend(Extension::Balance(change(&self.image, asked).unwrap()));
    }

    fn registration(&self, broker: BrokerId) -> (BrokerId, i64) {
        (broker, self.image.broker(broker).unwrap().epoch)
    }

    fn fence(&mut self, id: i32, fenced: bool) {
        let (broker, epoch) = self.registration(BrokerId(id));
        self.submit(Command::FenceBroker { broker, epoch, fenced });
    }

    fn survey(&self) -> Survey {
        let disk = Disk { total_bytes: 1 << 40, used_bytes: 0, least_free_bytes: 1 << 40 };
        let version = self.image.version() - u64::from(self.has_stale_reports);
        let live = self.image.brokers().filter(|broker| !broker.fenced);
        let reports = live.map(|it| (it.id, Report { version, disk, ..Report::default() }));
        Survey { time: self.now, version: self.image.version(), reports: reports.collect() }
    }

    /// Adds every live replica to its ISR.
    fn copy(&mut self) {
        let image = self.image.clone();
        for (id, state) in partitions(&image) {
            let live = state.replicas.iter().filter(|replica| image.is_live(replica.broker));
            let isr: Vec<_> = live.map(|replica| self.registration(replica.broker)).collect();
            let Some(leader) = state.leader.filter(|_| isr.len() > state.isr.len()) else {
                continue;
            };
            let (leader_epoch, partition_epoch) = (state.leader_epoch.0, state.partition_epoch);
            let changes = vec![IsrChange { id, leader_epoch, partition_epoch, isr }];
            let (broker, epoch) = self.registration(leader);
            self.submit(Command::AlterIsrs { broker, epoch, changes });
        }
    }

    fn run(&mut self, seconds: u32) -> Status {
        for _ in 0..seconds * 2 {
            self.now += SECOND / 2;
            let survey = self.survey();
            match self.balancer.next(&self.image, &self.settings, self.now) {
                Next::Survey => {
                    self.balancer.surveyed(&self.image, &self.settings, survey);
                    let reassignments = self.balancer.take_redirects(&self.image);
                    if !reassignments.is_empty() {
                        self.submit(Command::Reassign {
                            may_change_replication: true,
                            reassignments,
                        });
                    }
                }
                Next::Submit(step) => {
                    assert_eq!(self.extend(Extension::Balance(step)), Outcome::Done)
                }
                Next::Idle | Next::Wait(_) => {}
            }
            if self.is_copying {
                self.copy();
            }
        }
        status(&self.image, &self.settings, &self.survey())
    }

    /// Asks for a change, and returns while its first moves are copying.
    fn begin(&mut self, asked: Change) -> Status {
        self.is_copying = false;
        self.ask(asked);
        self.run(10)
    }

    fn targets(&self) -> Vec<Vec<i32>> {
        partitions(&self.image).map(|(_, state)| numbers(&state.target())).collect()
    }
}

fn replica_counts(status: &Status) -> Vec<u64> {
    status.brokers.iter().map(|broker| broker.replicas).collect()
}

#[test]
fn a_successor_counts_the_running_moves_and_keeps_their_throttle() {
    let mut cluster = Cluster::new(2, &[&[1][..]; 8]);
    let status = cluster.begin(Change::Rebalance);
    assert_eq!((status.moves.len(), status.queued_moves), (2, 2));
    let surveys = [cluster.survey(), cluster.survey()];
    let rest = dry_run(&cluster.image, &cluster.settings, &surveys, Change::Rebalance).unwrap();
    assert_eq!(rest.moves.len(), 2);
    cluster.balancer = Balancer::default();
    cluster.run(10);
    assert_eq!(Vec::from_iter(shares(&cluster.image, BrokerId(1)).iter().map(|it| it.2)), [2, 2]);
    cluster.is_copying = true;
    let status = cluster.run(20);
    assert_eq!((replica_counts(&status), status.completed_moves), (vec![4, 4], 4));
    assert!(!status.rebalancing && shares(&cluster.image, BrokerId(1)).is_empty());
    let next = cluster.balancer.next(&cluster.image, &cluster.settings, cluster.now);
    assert!(matches!(next, Next::Idle));
}

#[test]
fn stale_reports_move_nothing() {
    let mut cluster = Cluster::new(2, &[&[1][..]; 8]);
    cluster.has_stale_reports = true;
    let status = cluster.begin(Change::Rebalance);
    assert!(status.moves.is_empty() && status.paused.unwrap().contains("does not report"));
}

#[test]
fn an_uninvolved_dead_replica_does_not_block_a_move() {
    let mut cluster = Cluster::new(4, &[&[1, 2, 3]]);
    cluster.fence(2, true);
    cluster.ask(Change::Decommission(1));
    assert_eq!(replica_counts(&cluster.run(10)), [0, 1, 1, 1]);
}

#[test]
fn a_move_neither_completes_nor_reverts_below_the_minimum_isr() {
    let mut cluster = Cluster::new(4, &[&[1, 2, 3]]);
    cluster.begin(Change::Decommission(1));
    (2..=3).for_each(|id| cluster.fence(id, true));
    cluster.is_copying = true;
    assert!(cluster.run(10).moves[0].stuck.as_ref().unwrap().contains("broker 2 is down"));
    cluster.ask(Change::CancelDecommission(1));
    assert_eq!(cluster.run(10).moves.len(), 1);
    cluster.fence(2, false);
    assert_eq!(replica_counts(&cluster.run(10)), [1, 1, 1, 0]);
}

#[test]
fn a_cancellation_restores_the_replicas_and_their_order() {
    let decommission = (Change::Decommission(1), Change::CancelDecommission(1));
    for (start, cancel) in [decommission, (Change::Rebalance, Change::CancelRebalance)] {
        let mut cluster = Cluster::new(3, &[&[1, 2], &[2, 1]]);
        assert!(!cluster.begin(start).moves.is_empty());
        assert!(cluster.begin(cancel).moves.is_empty());
        assert_eq!(cluster.targets(), [[1, 2], [2, 1]]);
    }
}

#[test]
fn a_step_cannot_overtake_a_later_change() {
    let mut cluster = Cluster::new(2, &[&[1]]);
    let late = change(&cluster.image, Change::Rebalance).unwrap();
    cluster.ask(Change::CancelRebalance);
    assert_ne!(cluster.extend(Extension::Balance(late)), Outcome::Done);
}

#[test]
fn a_move_to_a_broker_that_dies_goes_elsewhere() {
    let mut cluster = Cluster::new(3, &[&[1]]);
    assert_eq!(cluster.begin(Change::Decommission(1)).moves[0].to, [2]);
    cluster.fence(2, true);
    cluster.is_copying = true;
    assert_eq!(cluster.run(50).moves[0].stuck.as_deref(), Some("broker 2 is down; start it"));
    assert_eq!(replica_counts(&cluster.run(20)), [0, 0, 1]);
}

#[test]
fn the_only_replica_of_a_dead_broker_is_named_and_not_recreated() {
    let mut cluster = Cluster::new(3, &[&[3, 1], &[3, 1]]);
    cluster.reassign(1, &[3]);
    cluster.fence(3, true);
    cluster.ask(Change::Decommission(3));
    let blocked = cluster.run(200).blocked;
    assert_eq!(Vec::from_iter(blocked.iter().map(|it| (it.partition, it.broker))), [(1, 3)]);
    assert_eq!(cluster.targets(), [vec![2, 1], vec![3]]);
    cluster.fence(3, false);
    let status = cluster.run(10);
    assert!(status.blocked.is_empty() && status.brokers[2].state == BrokerState::Decommissioned);
}

#[test]
fn a_successor_counts_an_absence_from_its_own_start() {
    let mut cluster = Cluster::new(3, &[&[1, 3]]);
    cluster.fence(3, true);
    assert_eq!(replica_counts(&cluster.run(200)), [1, 0, 1], "the mode is off by default");
    (cluster.balancer, cluster.settings.continuous) = (Balancer::default(), true);
    assert_eq!(replica_counts(&cluster.run(95)), [1, 0, 1]);
    assert_eq!(replica_counts(&cluster.run(20)), [1, 1, 0]);
}

#[test]
fn nothing_is_replaced_while_half_of_the_brokers_are_down() {
    let mut cluster = Cluster::new(4, &[&[1, 3]]);
    cluster.settings.continuous = true;
    (3..=4).for_each(|id| cluster.fence(id, true));
    assert_eq!(replica_counts(&cluster.run(200)), [1, 0, 1, 0]);
}

#[test]
fn continuous_balancing_respects_maintenance_and_decommissions_and_comes_to_rest() {
    let mut cluster = Cluster::new(4, &[&[1, 2][..]; 6]);
    cluster.settings.continuous = true;
    cluster.ask(Change::StartMaintenance(1));
    cluster.ask(Change::Decommission(4));
    cluster.fence(1, true);
    assert_eq!(replica_counts(&cluster.run(200)), [6, 6, 0, 0]);
    cluster.fence(1, false);
    cluster.ask(Change::EndMaintenance(1));
    assert_eq!(replica_counts(&cluster.run(40)), [4, 4, 4, 0]);
    let version = cluster.image.version();
    assert_eq!(cluster.run(100).version, version);
}

#[test]
fn a_broker_in_maintenance_leads_only_what_no_other_can() {
    let mut cluster = Cluster::new(3, &[&[1, 2, 3], &[2, 1, 3], &[1, 2, 3]]);
    cluster.reassign(2, &[1]);
    let status = cluster.begin(Change::StartMaintenance(1));
    assert_eq!(Vec::from_iter(status.blocked.iter().map(|it| it.partition)), [2]);
    let all = partitions(&cluster.image).map(|(id, _)| id).collect();
    cluster.submit(Command::ElectLeaders { unclean: false, partitions: all });
    cluster.create(2, 3, Vec::new());
    cluster.fence(2, true);
    assert_eq!(cluster.run(0).brokers[0].leaders, 1);
    let broker = &cluster.begin(Change::EndMaintenance(1)).brokers[0];
    assert_eq!((broker.leaders, broker.state), (3, BrokerState::Active));
}

#[test]
fn a_leader_that_hands_a_partition_back_gets_time_to_copy_the_longer_log() {
    let mut cluster = Cluster::new(3, &[&[1, 2]]);
    let state = |cluster: &Cluster| {
        partitions(&cluster.image).map(|(id, it)| (id, it.leader, it.leader_epoch)).next().unwrap()
    };
    cluster.ask(Change::StartMaintenance(1));
    cluster.run(1);
    let (id, leader, epoch) = state(&cluster);
    assert_eq!(leader, Some(BrokerId(2)));
    let (successor, successor_epoch) = cluster.registration(BrokerId(1));
    let transfer = LeaderTransfer { id, leader_epoch: epoch.0, successor, successor_epoch };
    cluster.extend(Extension::TransferLeaders(vec![transfer]));
    cluster.run(3);
    assert_eq!(state(&cluster).1, Some(BrokerId(1)));
    cluster.run(3);
    assert_eq!(state(&cluster).1, Some(BrokerId(2)));
}

#[test]
fn a_maintenance_ends_only_when_the_followers_have_caught_up_too() {
    let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
    cluster.begin(Change::StartMaintenance(2));
    cluster.fence(2, true);
    assert_eq!(cluster.begin(Change::EndMaintenance(2)).brokers[1].state, BrokerState::Returning);
    cluster.fence(2, false);
    assert_eq!(cluster.run(10).brokers[1].state, BrokerState::Returning);
    cluster.is_copying = true;
    assert_eq!(cluster.run(10).brokers[1].state, BrokerState::Active);
}

#[test]
fn a_decommissioned_broker_gets_no_new_topics_and_its_id_can_be_used_again() {
    let mut cluster = Cluster::new(3, &[&[1, 2]]);
    cluster.ask(Change::Decommission(3));
    cluster.create(2, 2, Vec::new());
    assert_eq!(replica_counts(&cluster.run(0)), [3, 3, 0]);
    let refused = change(&cluster.image, Change::Decommission(2));
    assert_eq!(refused, Err(ChangeError::TooFewBrokers("t1".into(), 2, 1)));
    cluster.fence(3, true);
    cluster.submit(Command::UnregisterBroker { broker: BrokerId(3) });
    assert_eq!(BrokerMode::of(&cluster.image, BrokerId(3)), None);
}

#[test]
fn a_copy_gains_at_its_rate_however_fast_the_partition_grows() {
    for appended_per_ms in [0, 50_000] {
        let (mut pace, mut sent) = (Pace::default(), 0);
        pace.set_rate(1_000_000);
        for ms in 0..=1000 {
            while pace.pause(Duration::from_millis(ms), ms * appended_per_ms).is_none() {
                pace.take(10_000);
                sent += 10_000;
            }
        }
        assert!((sent - 1000 * appended_per_ms).abs_diff(1_000_000) <= 20_000, "{sent}");
    }
}

#[test]
fn a_move_that_waits_for_a_lost_broker_replaces_that_one_first() {
    let mut cluster = Cluster::new(4, &[&[1, 2]]);
    cluster.begin(Change::Decommission(1));
    cluster.fence(2, true);
    cluster.is_copying = true;
    assert_eq!(replica_counts(&cluster.run(10)), [1, 1, 1, 0]);
    cluster.ask(Change::Decommission(2));
    assert_eq!(replica_counts(&cluster.run(20)), [0, 0, 1, 1]);
}

#[test]
fn a_blocked_replica_does_not_stop_continuous_balancing() {
    let mut cluster = Cluster::new(3, &[&[1], &[1], &[3]]);
    cluster.settings.continuous = true;
    cluster.fence(3, true);
    let status = cluster.run(200);
    assert_eq!((replica_counts(&status), status.blocked.len()), (vec![1, 1, 1], 1));
}

#[test]
fn a_rate_is_measured_only_within_one_leader_epoch() {
    let survey = |seconds, epoch, count| {
        let written = Some((epoch, count));
        let replicas = vec![ReplicaReport { topic: 1, index: 0, size: 0, written, pinned: false }];
        let reports = [(BrokerId(1), Report { replicas, ..Report::default() })].into();
        Survey { time: SECOND * seconds, version: 0, reports }
    };
    let (first, same, other) = (survey(1, 5, 100), survey(3, 5, 300), survey(3, 6, 9000));
    assert!(same.has_leaders_of(&first) && same.rates_since(&first).into_values().eq([100]));
    assert!(!other.has_leaders_of(&first) && other.rates_since(&first).is_empty());
}

#[test]
fn an_operators_reassignment_to_a_dead_leaving_broker_goes_elsewhere() {
    // Broker 4 is a new replica, or an old one that was to stay.
    let scenarios: [(&[i32], &[i32], &[i32]); 2] =
        [(&[1, 2], &[1, 2, 4], &[1, 2, 3]), (&[1, 2, 4], &[1, 2, 4, 5], &[1, 2, 3, 5])];
    for (before, wanted, after) in scenarios {
        let mut cluster = Cluster::new(wanted.len() as i32 + 1, &[before]);
        cluster.reassign(0, wanted);
        cluster.fence(4, true);
        cluster.ask(Change::Decommission(4));
        let status = cluster.run(15);
        assert_eq!(cluster.targets(), [after]);
        assert_eq!(status.brokers[3].state, BrokerState::Decommissioned);
        assert!(status.moves.is_empty() && status.blocked.is_empty());
    }
}

#[test]
fn an_uninvolved_dead_replica_does_not_keep_an_operators_move_on_a_leaving_broker() {
    let mut cluster = Cluster::new(4, &[&[1, 2, 3]]);
    cluster.fence(2, true);
    cluster.reassign(0, &[4, 2, 3]);
    assert_eq!(replica_counts(&cluster.run(10)), [1, 1, 1, 1]);
    cluster.ask(Change::Decommission(1));
    assert_eq!(replica_counts(&cluster.run(10)), [0, 1, 1, 1]);
}

#[test]
fn a_reassignment_to_another_dead_broker_blocks_a_decommission_by_name() {
    let mut cluster = Cluster::new(4, &[&[1, 2]]);
    cluster.reassign(0, &[4, 2]);
    cluster.fence(4, true);
    cluster.ask(Change::Decommission(1));
    let blocked = cluster.run(100).blocked;
    assert_eq!((blocked.len(), blocked[0].broker, gauges(&cluster.image).blocked), (1, 1, 1));
    assert!(blocked[0].reason.contains("reassign t1 --partition 0 --cancel"), "{blocked:?}");
    assert_eq!(cluster.targets(), [[4, 2]]);
}

#[test]
fn an_own_move_that_needs_a_dead_replica_is_listed_as_blocked() {
    let mut cluster = Cluster::new(4, &[&[1, 2, 3]]);
    assert!(cluster.begin(Change::Decommission(1)).blocked.is_empty());
    (2..=3).for_each(|id| cluster.fence(id, true));
    cluster.is_copying = true;
    assert!(cluster.run(10).blocked[0].reason.contains("broker 2 is down"));
}

#[test]
fn a_decommission_does_not_wait_for_a_new_broker_that_is_down_for_maintenance() {
    let mut cluster = Cluster::new(3, &[&[1]]);
    assert_eq!(cluster.begin(Change::Decommission(1)).moves[0].to, [2]);
    cluster.ask(Change::StartMaintenance(2));
    cluster.fence(2, true);
    cluster.is_copying = true;
    assert!(cluster.run(50).blocked.is_empty());
    assert_eq!(replica_counts(&cluster.run(30)), [0, 0, 1]);
}

#[test]
fn a_move_that_was_reverted_tries_another_broker_although_the_first_is_back() {
    let mut cluster = Cluster::new(3, &[&[1]]);
    assert_eq!(cluster.begin(Change::Decommission(1)).moves[0].to, [2]);
    cluster.fence(2, true);
    assert!((0..70).any(|_| cluster.run(1).moves.is_empty()));
    cluster.fence(2, false);
    assert_eq!(cluster.run(10).moves[0].to, [3]);
}

/// Stores the mark that a command does before it reassigns partition 0.
fn mark(cluster: &mut Cluster, brokers: &[i32]) {
    let brokers = Some(brokers.iter().copied().map(BrokerId).collect());
    let asked = [Reassignment { topic: "t1".into(), partition: PartitionIndex(0), brokers }];
    let records = manual::mark(&cluster.image, &cluster.survey(), &asked);
    cluster.extend(Extension::Balance(BalanceStep { records, actions: Vec::new() }));
}

fn mark_count(cluster: &Cluster) -> usize {
    cluster.image.records(RecordKind::BALANCER).filter(|it| it.0.starts_with(b"move/")).count()
}

#[test]
fn only_a_marked_reassignment_is_throttled_and_its_mark_ends_with_it() {
    let mut cluster = Cluster::new(4, &[&[1, 2], &[1, 2]]);
    (cluster.is_copying, cluster.settings.throttle) = (false, Some(0));
    mark(&mut cluster, &[1, 2, 3]);
    cluster.run(10);
    (0..2).for_each(|partition| cluster.reassign(partition, &[1, 2, 3]));
    let stuck: Vec<_> = cluster.run(100).moves.iter().map(|it| it.stuck.is_some()).collect();
    assert_eq!((stuck, shares(&cluster.image, BrokerId(1)).len()), (vec![true, false], 1));
    cluster.reassign(0, &[1, 2, 4]);
    assert_eq!(shares(&cluster.image, BrokerId(1)), [], "another tool has taken it over");
    cluster.run(1);
    assert_eq!(mark_count(&cluster), 0);
    mark(&mut cluster, &[1, 2, 4]);
    cluster.is_copying = true;
    assert!(cluster.run(2).moves.is_empty() && mark_count(&cluster) == 0);
}

#[test]
fn the_mark_of_an_interrupted_command_expires() {
    let mut cluster = Cluster::new(2, &[&[1]]);
    mark(&mut cluster, &[2]);
    cluster.run(manual::START_MAX.as_secs() as u32 - 1);
    let next = cluster.balancer.next(&cluster.image, &cluster.settings, cluster.now);
    assert!(matches!(next, Next::Wait(_)) && mark_count(&cluster) == 1);
    cluster.run(2);
    assert_eq!(mark_count(&cluster), 0);
}

#[test]
fn a_copy_that_producers_wait_for_is_not_throttled() {
    let mut cluster = Cluster::new(3, &[&[1]]);
    mark(&mut cluster, &[1, 2, 3]);
    cluster.reassign(0, &[1, 2, 3]);
    assert_eq!((shares(&cluster.image, BrokerId(1)), mark_count(&cluster)), (vec![], 1));
    let mut cluster = Cluster::new(5, &[&[1, 2, 3]]);
    mark(&mut cluster, &[1, 4, 5]);
    cluster.reassign(0, &[1, 4, 5]);
    assert_eq!(shares(&cluster.image, BrokerId(1)).len(), 2);
    (2..=3).for_each(|id| cluster.fence(id, true));
    assert_eq!(shares(&cluster.image, BrokerId(1)), []);
}

#[test]
fn a_change_of_an_older_client_is_an_action() {
    for change in [Change::Rebalance, Change::Decommission(4)] {
        let action = serde_json::from_value(serde_json::json!(change)).unwrap();
        assert!(matches!(action, manual::Action::Change(same) if same == change));
    }
}

#[test]
fn copies_to_a_full_disk_take_no_share_from_a_healthy_one() {
    let mut cluster = Cluster::new(3, &[&[1][..]; 4]);
    cluster.settings.moves_max = 4;
    cluster.begin(Change::Decommission(1));
    let (broker, epoch) = cluster.registration(BrokerId(2));
    for core in [0, 1].map(ShardIndex) {
        let own = partitions(&cluster.image).filter(|(_, it)| it.core_on(broker) == Some(core));
        let faults = own.map(|(id, _)| (id, ReplicaFault::Full)).collect();
        cluster.extend(Extension::ReportFaults(FaultReport { broker, epoch, core, faults }));
    }
    let mut all =
        Vec::from_iter(shares(&cluster.image, BrokerId(1)).iter().map(|it| (it.1.0, it.2)));
    all.sort();
    assert_eq!(all, [(2, 4), (2, 4), (3, 2), (3, 2)]);
}
