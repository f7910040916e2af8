//! What metadata level 11 adds: defaults that follow the size of the cluster.

use super::*;
use crate::{
    ALL_CORDONED, GuardedCommand, MIN_IN_SYNC_UNSET, Misplaced, avoid_cordoned, default_factor,
    new_topics,
};

const MINIMUM: &str = "min.insync.replicas";

impl Cluster {
    /// Brokers 1 to `count`, none of which has a `min.insync.replicas`.
    fn of_size(count: i32, level: MetadataLevel) -> Self {
        let mut cluster = Self(ClusterImage::default());
        (1..=count).for_each(|broker| cluster.join(broker, MIN_IN_SYNC_UNSET));
        cluster.apply(Extension::finalize(level));
        cluster
    }

    fn with_topic(count: i32, factor: i16) -> Self {
        let mut cluster = Self::of_size(count, MetadataLevel::V11);
        cluster.create(factor);
        cluster
    }

    fn join(&mut self, broker: i32, minimum: &str) {
        let Command::RegisterBroker(mut new) = registration(broker, 2) else { unreachable!() };
        new.settings.insert(MINIMUM.to_owned(), minimum.to_owned());
        self.apply(Command::RegisterBroker(new));
    }

    fn create(&mut self, factor: i16) {
        let command = Command::CreateTopics(vec![topic(1, "t", 1, factor)]);
        self.apply(avoid_cordoned(&self.0, command, |_| false).0);
    }

    /// Returns the number of replicas after all growth that is due has begun.
    fn grow(&mut self) -> usize {
        self.apply(Extension::GrowDefaultTopics(default_factor::due(&self.0, 3).collect()));
        assert_eq!(default_factor::due(&self.0, 3).count(), 0);
        self.replicas().len()
    }

    fn minimum(&self) -> usize {
        self.0.min_in_sync_of(self.0.topic("t").expect("it was created"), self.state())
    }

    fn marks(&self) -> usize {
        self.0.records(RecordKind::GROWING_TOPICS).count()
    }
}

#[test]
fn the_defaults_follow_the_number_of_brokers_whether_they_run_or_not() {
    for (brokers, factor, minimum) in [(1, 1, 1), (2, 2, 1), (3, 3, 2), (5, 3, 2)] {
        let mut cluster = Cluster::of_size(brokers, MetadataLevel::V11);
        (2..=brokers).for_each(|broker| cluster.fence(broker, true));
        cluster.create(default_factor::UNSET);
        assert_eq!((cluster.replicas().len(), cluster.minimum()), (factor, minimum));
        assert_eq!(cluster.marks(), usize::from(factor < 3));
        cluster.apply(Command::DeleteTopics(vec![FIRST.topic]));
        assert_eq!(cluster.marks(), 0);
    }
}

#[test]
fn level_10_keeps_the_rules_of_its_release() {
    let mut cluster = Cluster::of_size(3, MetadataLevel::V10);
    let error = refusal(&cluster.0, topic(1, "t", 1, default_factor::UNSET));
    assert!(matches!(error, CommandError::InvalidReplicationFactor(_)));
    cluster.create(3);
    assert_eq!(cluster.minimum(), 1);
    cluster.apply(Extension::finalize(MetadataLevel::V11));
    assert_eq!(cluster.minimum(), 2);
    let mut isr = cluster.replicas();
    let others = isr.split_off(1);
    cluster.set_isr(&isr);
    assert_eq!(cluster.state().elr, ids(&others));
}

#[test]
fn a_given_minimum_stays_and_the_greatest_of_the_brokers_counts() {
    for resource in [ConfigResource::Topic("t".to_owned()), ConfigResource::Broker(None)] {
        let mut cluster = Cluster::with_topic(3, 3);
        cluster.set(resource, MINIMUM, "1");
        assert_eq!(cluster.minimum(), 1);
    }
    let mut cluster = Cluster::with_topic(3, 3);
    for (broker, minimum) in [(1, 2), (2, 2), (3, 1)] {
        cluster.join(broker, "1");
        assert_eq!(cluster.minimum(), minimum);
    }
}

#[test]
fn a_topic_grows_with_the_cluster_and_takes_writes_meanwhile() {
    for (given, of_two) in [(MIN_IN_SYNC_UNSET, 1), ("2", 2)] {
        let mut cluster = Cluster::with_topic(1, default_factor::UNSET);
        cluster.join(2, given);
        assert_eq!((cluster.grow(), cluster.minimum()), (2, 1));
        cluster.set_isr(&[1, 2]);
        assert_eq!(cluster.minimum(), of_two);
        cluster.join(3, given);
        assert_eq!(default_factor::due(&cluster.0, 2).count(), 0);
        assert_eq!((cluster.grow(), cluster.minimum()), (3, of_two));
        cluster.set_isr(&[1, 2, 3]);
        cluster.join(4, given);
        assert_eq!((cluster.grow(), cluster.minimum(), cluster.marks()), (3, 2, 0));
    }
}

#[test]
fn chosen_replicas_stay() {
    let mut explicit = Cluster::with_topic(1, 1);
    let mut assigned = Cluster::of_size(1, MetadataLevel::V11);
    assigned.apply(Command::CreateTopics(vec![manual(1, "t", &[(0, &[1])])]));
    let mut reassigned = Cluster::with_topic(2, default_factor::UNSET);
    assert!(reassigned.reassign(Some(&[1])));
    let mut cancelled = Cluster::with_topic(1, default_factor::UNSET);
    cancelled.join(2, MIN_IN_SYNC_UNSET);
    assert!(cancelled.grow() == 2 && cancelled.reassign(None));
    for cluster in [&mut explicit, &mut assigned, &mut reassigned, &mut cancelled] {
        (3..=4).for_each(|broker| cluster.join(broker, MIN_IN_SYNC_UNSET));
        // As from a broker that decided before the reassignment.
        let late = Growth { topic: FIRST.topic, replication_factor: 3 };
        cluster.apply(Extension::GrowDefaultTopics(vec![late]));
        assert_eq!(cluster.grow(), 1);
    }
}

#[test]
fn neither_a_refused_reassignment_nor_a_redirect_ends_the_growth() {
    let mut cluster = Cluster::with_topic(1, default_factor::UNSET);
    assert!(!cluster.reassign(Some(&[7])));
    cluster.join(2, MIN_IN_SYNC_UNSET);
    assert_eq!(cluster.grow(), 2);
    cluster.join(3, MIN_IN_SYNC_UNSET);
    assert!(cluster.reassign(Some(&[1, 3])));
    assert_eq!(cluster.grow(), 3);
}

#[test]
fn growth_waits_for_a_leader_and_for_cordoned_brokers() {
    let mut cluster = Cluster::of_size(3, MetadataLevel::V11);
    cluster.set(ConfigResource::Broker(Some(BrokerId(3))), ALL_CORDONED, "true");
    cluster.create(default_factor::UNSET);
    assert!(cluster.grow() == 2 && !cluster.replicas().contains(&3));
    (1..=2).for_each(|broker| cluster.fence(broker, true));
    (4..=6).for_each(|broker| cluster.join(broker, MIN_IN_SYNC_UNSET));
    assert_eq!(cluster.grow(), 2);
    cluster.fence(2, false);
    assert!(cluster.grow() == 3 && !cluster.replicas().contains(&3));
}

#[test]
fn a_topic_that_was_placed_on_a_broker_just_before_it_was_fenced_is_placed_again() {
    let mut cluster = Cluster::of_size(3, MetadataLevel::V11);
    cluster.set(ConfigResource::Broker(Some(BrokerId(3))), ALL_CORDONED, "true");
    let command = Command::CreateTopics(vec![topic(1, "a", 1, 2), topic(2, "t", 2, 1)]);
    let placed = avoid_cordoned(&cluster.0, command.clone(), |_| false).0;
    cluster.fence(1, true);
    let mut outcome = cluster.apply(placed);
    let (misplaced, again) = Misplaced::find(command.clone(), &outcome).expect("one is on 1");
    assert_eq!(again, Command::CreateTopics(vec![topic(2, "t", 2, 1)]));
    misplaced.merge(&mut outcome, cluster.apply(avoid_cordoned(&cluster.0, again, |_| false).0));
    let Outcome::TopicsCreated(results) = &outcome else { panic!("{outcome:?}") };
    assert_eq!(Vec::from_iter(results.iter().flatten().map(|it| &it.name)), ["a", "t"]);
    assert!(Misplaced::find(command, &outcome).is_none() && cluster.replicas() == [2]);
}

#[test]
fn a_topic_for_which_only_a_stopping_broker_is_not_cordoned_lacks_brokers() {
    let mut cluster = Cluster::of_size(2, MetadataLevel::V11);
    cluster.set(ConfigResource::Broker(Some(BrokerId(2))), ALL_CORDONED, "true");
    let (broker, epoch) = cluster.registered(1);
    cluster.apply(Command::StopBroker { broker, epoch });
    let command = Command::CreateTopics(vec![topic(1, "t", 1, 1)]);
    let mut outcome = cluster.apply(avoid_cordoned(&cluster.0, command.clone(), |_| false).0);
    let (misplaced, again) = Misplaced::find(command, &outcome).expect("it is on 1");
    misplaced.merge(&mut outcome, cluster.apply(avoid_cordoned(&cluster.0, again, |_| false).0));
    let Outcome::TopicsCreated(results) = &outcome else { panic!("{outcome:?}") };
    assert!(matches!(results[..], [Err(CommandError::InvalidReplicationFactor(_))]), "{results:?}");
}

#[test]
fn every_created_topic_is_marked_as_new_even_if_the_records_are_full() {
    let mut cluster = Cluster::of_size(1, MetadataLevel::V11);
    let filler = RecordValue { version: 0, bytes: vec![0; 64 << 20] };
    cluster.0.records.put(RecordKind::ACLS, vec![1], filler);
    let create = |cluster: &mut Cluster, topics| {
        let command = Command::CreateTopics(topics);
        let guards = new_topics::marks(&cluster.0, &command);
        cluster.apply(Extension::Guarded(GuardedCommand { guards, command }));
    };
    let marked = |cluster: &Cluster| [1, 2, 3].map(|it| new_topics::is_new(&cluster.0, id(it)));
    create(&mut cluster, vec![topic(1, "a", 1, 1), topic(2, "a", 1, 1), topic(3, "c", 1, 1)]);
    assert_eq!(marked(&cluster), [true, false, true], "a refused topic leaves no mark");
    create(&mut cluster, vec![topic(1, "a", 1, 1)]);
    assert_eq!(marked(&cluster), [true, false, true], "a command may be sent twice");
    cluster.apply(Command::DeleteTopics(vec![id(1)]));
    assert_eq!(marked(&cluster), [false, false, true]);
    cluster.apply(Extension::AlterRecords(vec![new_topics::removal(id(3))]));
    assert_eq!(marked(&cluster), [false; 3]);
}
