//! The plans for cores, on seeded clusters that the controller has placed.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_batch::TopicId;
use ringlane_controller::*;

use super::plan;
use crate::model::{Model, Settings, Standing};
use crate::planner::{TOLERANCE, WIDE_TOLERANCE};
use crate::survey::{Rates, Survey};

const SEEDS: u64 = 60;

/// A linear congruential generator with Knuth's constants.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) % bound
    }
}

/// Returns an idle cluster at metadata level 6. `topics` are partition counts and factors.
fn placed(core_counts: &[u16], topics: &[(i32, i16)]) -> Model {
    let level = Extension::finalize(MetadataLevel::V6);
    let mut image = apply_extension(ClusterImage::default(), 1, &level).0;
    let brokers = (1..).zip(core_counts).map(|(id, &core_count)| {
        Command::RegisterBroker(BrokerRegistration {
            broker: BrokerId(id),
            core_count,
            endpoints: Vec::new(),
            core_endpoints: Vec::new(),
            rack: None,
            fenced: false,
            is_clean: true,
            settings: BTreeMap::new(),
        })
    });
    let new_topics = (1..).zip(topics).map(|(number, &(partition_count, replication_factor))| {
        Command::CreateTopics(vec![NewTopic {
            name: format!("t{number}"),
            id: TopicId([number; 16]),
            partition_count,
            replication_factor,
            assignments: Vec::new(),
            configs: BTreeMap::new(),
        }])
    });
    for (version, command) in (2..).zip(brokers.chain(new_topics)) {
        image = apply(image, version, &command).0;
    }
    let (settings, survey) = (Settings::default(), Survey::default());
    let mut model = Model::new(&image, &settings, &survey, &Rates::new(), &BTreeSet::new());
    assert_eq!(model.items.len() as i32, topics.iter().map(|topic| topic.0).sum::<i32>());
    // Without a survey, nothing would be allowed to move.
    model.nodes.iter_mut().for_each(|node| node.standing = Standing::Available);
    model.items.iter_mut().flat_map(|item| &mut item.places).for_each(|place| place.1 = true);
    model
}

fn any_placed(random: &mut Random) -> Model {
    let any_count = |random: &mut Random| [1, 2, 4, 7, 8, 12, 32][random.below(7) as usize];
    let (brokers, usual) = (1 + random.below(5), any_count(random));
    let core_count = |_| if random.below(4) == 0 { any_count(random) } else { usual };
    let core_counts: Vec<u16> = (0..brokers).map(core_count).collect();
    let (count, most) = (1 + random.below(30), [4, 30, 100][random.below(3) as usize]);
    let topic = |_| (1 + random.below(most) as i32, 1 + random.below(brokers.min(3)) as i16);
    placed(&core_counts, &(0..count).map(topic).collect::<Vec<_>>())
}

/// Carries out a plan, and returns the number of its moves.
fn rebalance(model: &mut Model) -> usize {
    let moves = plan(model, TOLERANCE);
    for moved in &moves {
        let item = model.items.iter_mut().find(|item| item.id == moved.id).unwrap();
        let place = item.places.iter_mut().find(|place| place.0 == moved.from).unwrap();
        assert!(place.1, "a pinned replica stays");
        place.0.core = moved.to;
    }
    moves.len()
}

/// Returns the leaders on each core, by node and topic.
fn leaders(model: &Model) -> BTreeMap<(usize, TopicId), Vec<usize>> {
    let mut counts = BTreeMap::new();
    for item in &model.items {
        let idle = vec![0; model.nodes[item.replicas[0]].core_count.into()];
        let cores = counts.entry((item.replicas[0], item.id.topic)).or_insert(idle);
        cores[usize::from(item.places[0].0.core.0)] += 1;
    }
    counts
}

fn is_spread(cores: &[usize]) -> bool {
    let mean = cores.iter().sum::<usize>() as f64 / cores.len() as f64;
    cores.iter().all(|count| *count as f64 <= (1.25 * mean).ceil())
}

#[test]
fn nothing_moves_in_a_cluster_that_the_controller_has_just_placed() {
    for seed in 0..SEEDS {
        let moves = plan(&any_placed(&mut Random(seed)), TOLERANCE);
        assert_eq!(moves.len(), 0, "seed {seed}");
    }
}

#[test]
fn topics_are_spread_although_the_totals_are_even() {
    let mut model = placed(&[4], &[(16, 1); 4]);
    for (at, item) in model.items.iter_mut().enumerate() {
        item.places[0].0.core = ShardIndex(at as u16 / 16);
    }
    // Of each topic's 16 leaders, five may stay, and four would in a perfect spread.
    let moves = rebalance(&mut model);
    assert!((4 * 11..=4 * 12).contains(&moves), "{moves} moves");
    assert!(leaders(&model).values().all(|cores| is_spread(cores)), "{:?}", leaders(&model));
}

#[test]
fn one_plan_spreads_every_topic_and_the_next_moves_nothing() {
    for seed in 0..SEEDS {
        let mut random = Random(seed);
        let mut model = any_placed(&mut random);
        for item in &mut model.items {
            item.rate = (seed % 2) << random.below(24);
            for (place, node) in item.places.iter_mut().zip(&item.replicas) {
                let core = u16::from(item.id.topic.0[0]) + random.below(2) as u16;
                place.0.core = ShardIndex(core % model.nodes[*node].core_count);
            }
        }
        rebalance(&mut model);
        assert!(leaders(&model).values().all(|cores| is_spread(cores)), "seed {seed}");
        for tolerance in [TOLERANCE, WIDE_TOLERANCE] {
            assert_eq!(plan(&model, tolerance).len(), 0, "seed {seed}");
        }
    }
}

#[test]
fn pinned_leaders_stay_and_the_others_make_room() {
    let mut model = placed(&[4], &[(8, 1)]);
    for (at, item) in model.items.iter_mut().enumerate() {
        item.places[0] = (Replica { broker: BrokerId(1), core: ShardIndex(0) }, at >= 5);
    }
    assert_eq!((rebalance(&mut model), rebalance(&mut model)), (3, 0));
}

#[test]
fn a_rebalance_keeps_the_first_of_many_cores_lighter() {
    let mut model = placed(&[8], &[(1, 1); 75]);
    model.items.iter_mut().for_each(|item| item.places[0].0.core = ShardIndex(1));
    rebalance(&mut model);
    assert_eq!(leaders(&model).values().map(|cores| cores[0]).sum::<usize>(), 5);
}

#[test]
fn followers_on_one_core_are_spread_although_the_leaders_are_even() {
    for core_counts in [[4, 4], [4, 2]] {
        let mut model = placed(&core_counts, &[(32, 2)]);
        model.items.iter_mut().for_each(|item| item.places[1].0.core = ShardIndex(0));
        assert!(rebalance(&mut model) > 0, "{core_counts:?}");
    }
}

/// Returns the cores that a topic uses on a node.
fn cores_of(model: &Model, topic: u8, node: usize) -> BTreeSet<u16> {
    let items = model.items.iter().filter(|item| item.id.topic == TopicId([topic; 16]));
    let places = items.flat_map(|item| &item.places).map(|place| place.0);
    places.filter(|place| place.broker == model.nodes[node].id).map(|place| place.core.0).collect()
}

#[test]
fn limited_topics_move_to_cores_of_their_own_and_spread_again_when_the_limit_rises() {
    let mut model = placed(&[16; 3], &[(48, 3); 3]);
    for (limit, expected) in [(4, 4), (5, 5), (99, 16)] {
        model.shards_max = (1..=3).map(|topic| (TopicId([topic; 16]), limit)).collect();
        assert!(rebalance(&mut model) > 0);
        for node in 0..3 {
            let cores = [1, 2, 3].map(|topic| cores_of(&model, topic, node));
            assert!(cores.iter().all(|it| it.len() <= expected && it.len() > expected / 2));
            let distinct = BTreeSet::from_iter(cores.iter().flatten()).len();
            assert!(limit > 4 || distinct == 12, "{cores:?}");
        }
        assert_eq!(rebalance(&mut model), 0, "a second plan is empty");
    }
}

#[test]
fn no_plan_leaves_a_topic_above_its_limit() {
    for seed in 0..SEEDS {
        let mut random = Random(seed);
        let mut model = any_placed(&mut random);
        let limits = [1, 2, 5].map(|topic| (topic, 1 + random.below(6) as usize));
        model.shards_max = limits.map(|(topic, limit)| (TopicId([topic; 16]), limit)).into();
        rebalance(&mut model);
        for (topic, limit) in limits {
            let mut nodes = 0..model.nodes.len();
            assert!(nodes.all(|node| cores_of(&model, topic, node).len() <= limit), "seed {seed}");
        }
        assert!((0..3).any(|_| rebalance(&mut model) == 0), "seed {seed}: the plans end");
    }
}
