//! Properties of the placement, with a model of Kafka's striped placement as the yardstick.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proptest::prelude::*;
use ringlane_batch::TopicId;
use ringlane_reactor::Rng;

use crate::{
    Broker, BrokerId, ClusterImage, Command, Extension, MetadataLevel, NewTopic, apply,
    apply_extension,
};

/// The brokers of each partition. A broker is its index in the list of racks.
type Placement = Vec<Vec<usize>>;

/// Creates topics with `sizes` partitions, while the rack `down` is fenced.
fn ours(racks: &[usize], down: Option<usize>, sizes: &[usize], factor: usize) -> Placement {
    let finalize = Extension::finalize(MetadataLevel::V9);
    let mut image = apply_extension(ClusterImage::default(), 1, &finalize).0;
    for (id, rack) in (0..).map(BrokerId).zip(racks) {
        let (fenced, rack) = (down == Some(*rack), Some(rack.to_string()));
        let broker = Broker { id, epoch: 1, fenced, rack, core_count: 2, ..Broker::default() };
        image.brokers.insert(id, Arc::new(broker));
    }
    image.note_broker_values();
    let topics = (1..).zip(sizes).map(|(number, size)| NewTopic {
        name: format!("t{number}"),
        id: TopicId([number; 16]),
        partition_count: *size as i32,
        replication_factor: factor as i16,
        assignments: Vec::new(),
        configs: BTreeMap::new(),
    });
    let image = apply(image, 2, &Command::CreateTopics(topics.collect())).0;
    assert_eq!(image.partition_count(), sizes.iter().sum::<usize>());
    let partitions = image.topics().flat_map(|topic| &topic.partitions);
    partitions.map(|it| it.replicas.iter().map(|at| at.broker.0 as usize).collect()).collect()
}

/// Partitions go round the racks, and each rack round its brokers, from random starts.
fn striped(racks: &[usize], sizes: &[usize], factor: usize, rng: &mut Rng) -> Placement {
    let members = |rack| Vec::from_iter((0..racks.len()).filter(|at| racks[*at] == rack));
    let racks = Vec::from_iter(BTreeSet::from_iter(racks).into_iter().copied().map(members));
    let mut placement = Vec::new();
    for size in sizes {
        let mut turns = Vec::from_iter(racks.iter().map(|_| rng.below(60) as usize));
        for first in (rng.below(60) as usize..).take(*size) {
            let places = (0..).map(|step| ((first + step) % racks.len(), step / racks.len()));
            let places = places.filter(|(rack, lap)| *lap < racks[*rack].len());
            let brokers = places.take(factor).map(|(rack, lap)| {
                turns[rack] += usize::from(lap == 0);
                racks[rack][(turns[rack] + lap) % racks[rack].len()]
            });
            placement.push(brokers.collect());
        }
    }
    placement
}

fn most<T: Ord>(items: impl Iterator<Item = T>) -> usize {
    let mut counts = BTreeMap::new();
    items.for_each(|item| *counts.entry(item).or_insert(0) += 1);
    counts.into_values().max().unwrap_or(0)
}

/// The most that a broker has: replicas, leaders, second replicas, and those of one leader.
fn fullest(placement: &Placement) -> [usize; 4] {
    let at = |range: std::ops::Range<usize>| most(placement.iter().map(|it| &it[range.clone()]));
    [most(placement.iter().flatten()), at(0..1), at(1..2), at(0..2)]
}

/// Three to five racks of one to four brokers, in any numbering.
fn any_racks() -> impl Strategy<Value = Vec<usize>> {
    let members = |(rack, size)| vec![rack; size];
    let sizes = prop::collection::vec(1..=4_usize, 3..=5);
    sizes
        .prop_map(move |it| Vec::from_iter(it.into_iter().enumerate().flat_map(members)))
        .prop_shuffle()
}

/// About 100 partitions, in topics of one size.
fn any_topics() -> impl Strategy<Value = Vec<usize>> {
    prop::sample::select(vec![1, 2, 3, 6, 9, 50, 108]).prop_map(|size| vec![size; 108 / size])
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: prop::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::with_cases(64)
    })]

    #[test]
    fn no_broker_has_much_more_than_the_fullest_one_of_kafka(
        racks in any_racks(), sizes in any_topics(), factor in 2..=3_usize, seed: u64,
    ) {
        let ours = fullest(&ours(&racks, None, &sizes, factor));
        let kafka = fullest(&striped(&racks, &sizes, factor, &mut Rng::new(seed)));
        prop_assert!((0..4).all(|at| ours[at] <= kafka[at] + 2), "{ours:?} against {kafka:?}");
        prop_assert_eq!(ours[1], sizes.iter().sum::<usize>().div_ceil(racks.len()));
    }

    #[test]
    fn a_rack_that_is_down_gets_only_the_replicas_that_the_spread_needs(
        racks in any_racks(), sizes in any_topics(), down in 0..3_usize,
    ) {
        let placement = ours(&racks, Some(down), &sizes, 3);
        for brokers in &placement {
            let used = BTreeSet::from_iter(brokers.iter().map(|at| racks[*at]));
            prop_assert_eq!((used.len(), used.contains(&down)), (3, !racks.contains(&3)));
            prop_assert!(brokers[..2].iter().all(|at| racks[*at] != down));
        }
        let count = |broker| placement.iter().filter(|it| it.contains(&broker)).count();
        for (a, b) in (0..racks.len()).flat_map(|a| (0..a).map(move |b| (a, b))) {
            prop_assert!(racks[a] != racks[b] || count(a).abs_diff(count(b)) <= 3);
        }
    }
}

#[test]
fn nine_brokers_that_are_numbered_rack_by_rack_get_equal_shares() {
    for sizes in [vec![9; 12], vec![1; 108], vec![108]] {
        let found = fullest(&ours(&[0, 0, 0, 1, 1, 1, 2, 2, 2], None, &sizes, 3));
        assert!(found.iter().zip([37, 12, 14, 5]).all(|(it, most)| *it <= most), "{found:?}");
    }
}

/// Every release must choose these, because each node places for itself.
#[test]
fn the_choice_never_changes() {
    assert_eq!(
        ours(&[0, 0, 1, 1, 2], None, &[3, 1], 3),
        [[3, 0, 4], [1, 2, 4], [4, 1, 3], [2, 4, 0]]
    );
}
