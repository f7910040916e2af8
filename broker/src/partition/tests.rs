//! What waits for an acknowledgement when the disk fails or the topic is deleted: two things that a client must tell apart.

use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

use ringlane_batch::{BatchBuilder, BatchFields, Codec, TimestampMs};
use ringlane_config::BrokerConfig;
use ringlane_controller::{
    BrokerId, BrokerRegistration, ClusterImage, Command, Replica, ShardIndex, apply,
};
use ringlane_isr::{Ack, Divergence, LogSummary, Subscriber};
use ringlane_reactor::sim::{Options, Simulation};
use ringlane_reactor::{Queue, Reactor};
use ringlane_storage::{LogManager, LogManagerConfig, Recovered};

use super::*;

pub(crate) fn run<F: Future<Output = ()> + 'static>(story: impl FnOnce(Reactor) -> F + 'static) {
    let mut simulation = Simulation::new(Options::seed(1));
    let host = simulation.host("broker", IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1)), 1);
    simulation.block_on(host, story);
}

/// A durable partition, and the end of a record that is in its log and not yet on disk.
pub(crate) async fn with_a_record_in_flight(reactor: &Reactor) -> (Rc<Partition>, Offset) {
    let (recovered, config) = (Recovered::default(), LogManagerConfig::default());
    let logs = LogManager::new(
        reactor,
        Path::new("/data"),
        Arc::new(recovered),
        config,
        Default::default(),
    );
    let key = (TopicId([9; 16]), PartitionIndex(0));
    let created = Log::create(&logs, Path::new("/data/orders-0"), key, LogConfig::default()).await;
    logs.checkpoint_recovered_logs().await.expect("a good disk");
    logs.open_journal().await.expect("a good disk");
    let config = TopicConfig::defaults(&BrokerConfig::defaults());
    let log = created.expect("a new log");
    let partition = Partition::open("orders".into(), key, log, config, Rc::default(), None);
    partition.update(assignment(&state(1, 1), 1));
    let appended = partition.append(&mut record(), Origin::Client, 1).await.expect("appended");
    let end = appended.last_offset.plus(1);
    assert!(partition.high_watermark().offset() < end, "durable takes longer than appended");
    (partition, end)
}

pub(crate) fn record() -> Vec<u8> {
    let mut builder = BatchBuilder::new(Codec::None);
    builder.append(TimestampMs(1), None, Some(b"value"), &[]);
    builder.finish(&BatchFields::default()).to_vec()
}

#[test]
fn what_is_on_disk_is_acknowledged() {
    run(|reactor| async move {
        let (partition, end) = with_a_record_in_flight(&reactor).await;
        assert_eq!(partition.acknowledged(end, LeaderEpoch(0), Acks::All).await, Ok(()));
    });
}

#[test]
fn a_waiting_fetch_sees_no_growth_until_the_high_watermark_moves() {
    run(|reactor| async move {
        let (partition, first) = with_a_record_in_flight(&reactor).await;
        partition.update(assignment(&state(2, 2), 2));
        follower_acknowledges(&partition, first, &reactor);
        partition.append(&mut record(), Origin::Client, 1).await.expect("appended");
        let second = first.plus(1);
        partition.acknowledged(second, LeaderEpoch(0), Acks::Leader).await.expect("durable");
        let point = ReadPoint::new(&partition, first, false);
        assert_eq!((point.high_watermark, point.growth(&partition)), (first, Some(0)));
        follower_acknowledges(&partition, second, &reactor);
        assert_eq!(point.growth(&partition), Some(record().len() as u64));
    });
}

#[test]
fn a_reader_is_told_of_a_new_log_start_as_soon_as_it_is_visible() {
    run(|reactor| async move {
        let (partition, end) = with_a_record_in_flight(&reactor).await;
        partition.acknowledged(end, LeaderEpoch(0), Acks::All).await.expect("durable");
        let list = ringlane_reactor::ReadyList::default();
        let watch = Watch::new(list.clone(), &Default::default(), 7);
        partition.readers.insert(&watch, ReadPoint::new(&partition, end, false));
        let (log, high_watermark) = (partition.log.clone(), partition.high_watermark());
        let delete = async move { log.delete_records_before(end, high_watermark).await };
        let _deleting = reactor.spawn(Queue::Client, delete);
        while partition.log.log_start().offset() < end {
            reactor.sleep(std::time::Duration::from_micros(10)).await;
        }
        assert_eq!(Vec::from_iter(list.drain()), [7]);
    });
}

#[test]
fn a_deleted_topic_is_not_a_failed_disk() {
    run(|reactor| async move {
        let (partition, end) = with_a_record_in_flight(&reactor).await;
        let waiting = partition.clone();
        let waiting = reactor.spawn(Queue::Client, async move {
            waiting.acknowledged(end, LeaderEpoch(0), Acks::All).await
        });
        partition.end();
        partition.log.clone().delete().await.expect("deleted");
        assert_eq!(waiting.await, Err(Unacknowledged::Gone));
        assert_eq!(
            partition.acknowledged(end.plus(1), LeaderEpoch(0), Acks::All).await,
            Err(Unacknowledged::Gone)
        );
    });
}

#[test]
fn a_closed_log_acknowledges_nothing_more() {
    run(|reactor| async move {
        let (partition, end) = with_a_record_in_flight(&reactor).await;
        partition.log.close().await.expect("closed");
        assert_eq!(
            partition.acknowledged(end.plus(1), LeaderEpoch(0), Acks::All).await,
            Err(Unacknowledged::LogOffline)
        );
    });
}

/// `close` makes durable what is in the log; what comes later is for the next leader.
#[test]
fn a_broker_that_is_being_stopped_has_no_failed_disk() {
    run(|reactor| async move {
        let (partition, end) = with_a_record_in_flight(&reactor).await;
        partition.stop();
        partition.log.close().await.expect("closed");
        assert_eq!(partition.acknowledged(end, LeaderEpoch(0), Acks::All).await, Ok(()));
        assert_eq!(
            partition.acknowledged(end.plus(1), LeaderEpoch(0), Acks::All).await,
            Err(Unacknowledged::Stopping)
        );
    });
}

/// A partition that broker 0 leads, with so many replicas, of which the first are in sync.
pub(crate) fn state(replicas: i32, in_sync: i32) -> ringlane_controller::Partition {
    let replica = |id| Replica { broker: BrokerId(id), core: ShardIndex(0) };
    ringlane_controller::Partition {
        leader: Some(BrokerId(0)),
        leader_epoch: LeaderEpoch(0),
        partition_epoch: 0,
        replicas: (0..replicas).map(replica).collect(),
        isr: (0..in_sync).map(BrokerId).collect(),
        elr: Vec::new(),
        adding: Vec::new(),
        removing: Vec::new(),
    }
}

pub(crate) fn follower_acknowledges(partition: &Partition, end: Offset, reactor: &Reactor) {
    let follower = Subscriber { broker: BrokerId(1), broker_epoch: 5, stream: 0 };
    assert_eq!(partition.subscribe(follower, &partition.summary()), Some(Divergence::At(end)));
    partition.follower_acknowledged(follower, Ack::new(end, None), reactor.now());
}

/// Returns an image with three live brokers, whose epochs are 4, 5 and 6.
pub(crate) fn image() -> ClusterImage {
    (0..3).fold(ClusterImage::default(), |image, id| {
        let registration = BrokerRegistration {
            broker: BrokerId(id),
            core_count: 1,
            endpoints: Vec::new(),
            core_endpoints: Vec::new(),
            rack: None,
            fenced: false,
            is_clean: true,
            settings: Default::default(),
        };
        apply(image, 4 + id as u64, &Command::RegisterBroker(registration)).0
    })
}

pub(crate) fn assignment(
    state: &ringlane_controller::Partition,
    min_in_sync: usize,
) -> Assignment<'_> {
    Assignment { own: BrokerId(0), state, min_in_sync, rule: CommitRule::default() }
}

#[test]
fn a_record_is_acknowledged_when_all_replicas_in_sync_keep_it() {
    run(|reactor| async move {
        let (partition, end) = with_a_record_in_flight(&reactor).await;
        partition.update(assignment(&state(2, 2), 2));
        let by = |acks| partition.acknowledged(end, LeaderEpoch(0), acks);
        assert_eq!(by(Acks::Leader).await, Ok(()));
        assert!(partition.high_watermark().offset() < end, "the other one has said nothing");
        follower_acknowledges(&partition, end, &reactor);
        assert_eq!(by(Acks::All).await, Ok(()));
    });
}

/// Records the slot and the outcome of each wait that ends.
impl Waiter for RefCell<Vec<(usize, Outcome)>> {
    fn wait_ended(self: Rc<Self>, _: &Partition, wait: Wait, outcome: Outcome) {
        self.borrow_mut().push((wait.slot, outcome));
    }
}

#[test]
fn a_wait_ends_with_its_own_offset_or_at_its_own_deadline() {
    run(|reactor| async move {
        let (partition, end) = with_a_record_in_flight(&reactor).await;
        partition.update(assignment(&state(2, 2), 2));
        partition.acknowledged(end, LeaderEpoch(0), Acks::Leader).await.expect("durable");
        let (ended, began) = (Rc::new(RefCell::new(Vec::new())), reactor.now());
        let after = |ms| began + std::time::Duration::from_millis(ms);
        for (slot, (later, ms)) in [(1, 900), (0, 900), (2, 300), (0, 100)].into_iter().enumerate()
        {
            let (end, epoch, deadline) = (end.plus(later), LeaderEpoch(0), Some(after(ms)));
            partition.expire_waits_from(&reactor, after(ms));
            let wait = Wait { end, epoch, acks: Acks::All, deadline, slot, began };
            partition.when_acknowledged(wait, ended.clone());
        }
        reactor.sleep_until(after(200)).await;
        assert_eq!(ended.take(), [(3, None)]);
        follower_acknowledges(&partition, end, &reactor);
        assert_eq!(ended.take(), [(1, Some(Ok(())))], "it overtakes a wait for a later offset");
        reactor.sleep_until(after(800)).await;
        assert_eq!(ended.take(), [(2, None)]);
        reactor.sleep_until(after(1000)).await;
        assert_eq!(ended.take(), [(0, None)]);
    });
}

#[test]
fn a_leader_that_was_replaced_acknowledges_nothing() {
    run(|reactor| async move {
        let (partition, end) = with_a_record_in_flight(&reactor).await;
        partition.update(assignment(&state(2, 2), 1));
        let waiting = partition.clone();
        let waiting = reactor.spawn(Queue::Client, async move {
            waiting.acknowledged(end, LeaderEpoch(0), Acks::All).await
        });
        let next = ringlane_controller::Partition {
            leader: Some(BrokerId(1)),
            leader_epoch: LeaderEpoch(1),
            ..state(2, 2)
        };
        partition.update(assignment(&next, 1));
        assert_eq!(waiting.await, Err(Unacknowledged::NotLeader));
        // It leads again, and may have cut the record in between.
        let again = ringlane_controller::Partition { leader_epoch: LeaderEpoch(2), ..state(2, 2) };
        partition.update(assignment(&again, 1));
        follower_acknowledges(&partition, end, &reactor);
        let acknowledged = partition.acknowledged(end, LeaderEpoch(0), Acks::All).await;
        assert_eq!(acknowledged, Err(Unacknowledged::NotLeader));
    });
}

/// The previous leader may have acknowledged records above this one's high watermark.
#[test]
fn a_follower_joins_a_new_leader_only_with_the_records_from_before_the_election() {
    run(|reactor| async move {
        let (partition, end) = with_a_record_in_flight(&reactor).await;
        for (leader, epoch) in [(1, 1), (0, 2)] {
            let (leader, leader_epoch) = (Some(BrokerId(leader)), LeaderEpoch(epoch));
            let elected = ringlane_controller::Partition { leader, leader_epoch, ..state(3, 2) };
            partition.update(assignment(&elected, 2));
        }
        let follower = Subscriber { broker: BrokerId(2), broker_epoch: 6, stream: 0 };
        partition.subscribe(follower, &LogSummary::EMPTY);
        let members_after = |end| {
            partition.follower_acknowledged(follower, Ack::new(end, None), reactor.now());
            let lag_max = std::time::Duration::from_secs(30);
            partition.wanted_isr(&image(), reactor.now(), lag_max).map(|wanted| wanted.isr.len())
        };
        assert_eq!(partition.high_watermark().offset(), Offset::ZERO);
        assert_eq!(members_after(Offset::ZERO), None);
        assert_eq!(members_after(end), Some(3));
    });
}

/// It was admitted before, and has waited for a transaction coordinator since.
#[test]
fn a_leader_that_was_replaced_appends_nothing() {
    run(|reactor| async move {
        let (partition, end) = with_a_record_in_flight(&reactor).await;
        let next = ringlane_controller::Partition {
            leader: Some(BrokerId(1)),
            leader_epoch: LeaderEpoch(1),
            ..state(2, 2)
        };
        partition.update(assignment(&next, 1));
        let appended = partition.append(&mut record(), Origin::Client, 1).await;
        let fenced =
            AppendError::FencedLeaderEpoch { found: LeaderEpoch(0), current: LeaderEpoch(1) };
        assert_eq!(appended, Err(fenced));
        assert_eq!(partition.log.log_end().offset(), end);
    });
}

/// It led for a moment, and has written nothing. The next leader has records of an earlier one.
#[test]
fn a_follower_takes_records_that_are_older_than_its_own_lead() {
    run(|reactor| async move {
        let (partition, end) = with_a_record_in_flight(&reactor).await;
        let led_by = |leader, epoch| ringlane_controller::Partition {
            leader: Some(BrokerId(leader)),
            leader_epoch: LeaderEpoch(epoch),
            ..state(2, 2)
        };
        partition.update(assignment(&led_by(0, 1), 1));
        partition.update(assignment(&led_by(1, 2), 1));
        partition.align(Alignment::Truncate(end)).await.expect("a good disk");
        let mut batch = record();
        ringlane_batch::stamp(&mut batch, end, LeaderEpoch(0));
        let appended = partition.append(&mut batch, Origin::Replication, 1).await;
        assert_eq!(appended.map(|appended| appended.base_offset), Ok(end));
    });
}

#[test]
fn a_record_is_refused_when_too_few_stay_in_sync() {
    run(|reactor| async move {
        let (partition, end) = with_a_record_in_flight(&reactor).await;
        partition.update(assignment(&state(3, 2), 2));
        assert!(partition.has_enough_in_sync());
        partition.update(assignment(&state(3, 1), 2));
        let acknowledged = partition.acknowledged(end, LeaderEpoch(0), Acks::All).await;
        assert_eq!(acknowledged, Err(Unacknowledged::NotEnoughReplicas));
    });
}

#[test]
fn a_follower_leaves_retention_to_its_leader_unless_its_disk_is_full() {
    run(|reactor| async move {
        let (partition, end) = with_a_record_in_flight(&reactor).await;
        let (leader, leader_epoch) = (Some(BrokerId(1)), LeaderEpoch(1));
        let led = ringlane_controller::Partition { leader, leader_epoch, ..state(2, 2) };
        partition.update(assignment(&led, 1));
        partition.follow_high_watermark(end);
        assert_eq!(partition.retention_limit().offset(), Offset::ZERO);
        partition.set_unfit(true);
        assert_eq!(partition.retention_limit().offset(), end);
    });
}

#[test]
fn a_handle_does_not_find_the_partition_that_has_taken_its_slot() {
    run(|reactor| async move {
        let (old, _) = with_a_record_in_flight(&reactor).await;
        let (key, config) = ((old.key.0, PartitionIndex(1)), old.config());
        let new =
            Partition::open("orders".into(), key, old.log.clone(), config, Rc::default(), None);
        let all = crate::shard::Partitions::default();
        all.take_up(old.clone());
        let mut handle = all.handle(old.key);
        all.remove_one(old.key);
        all.take_up(new.clone());
        assert_eq!(all.handle(new.key).slot, handle.slot);
        assert!(all.find_by(&mut handle).is_none());
        all.take_up(old.clone());
        assert!(all.find_by(&mut handle).is_some_and(|found| Rc::ptr_eq(&found, &old)));
        assert_eq!(handle, all.handle(old.key));
    });
}
