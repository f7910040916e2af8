//! Properties of the planner on random clusters, and the plans for a few typical ones.

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_controller::{Replica, ShardIndex};

use super::*;
use crate::model::{Hold, Item, Node, Standing};
use crate::survey::Disk;

const GIB: u64 = 1 << 30;
const ALL: Goals = Goals { brokers: Some(TOLERANCE), cores: Some(TOLERANCE) };
const LEAVING: Standing = Standing::Leaving(Reason::Decommission);

/// Brokers with two cores and 1000 GiB, one for each letter, which names its rack.
fn cluster(racks: &str) -> Model {
    let nodes = (0..).zip(racks.chars()).map(|(id, rack)| Node {
        id: BrokerId(id),
        rack: Some(rack.into()),
        core_count: 2,
        standing: Standing::Available,
        disk: Disk { total_bytes: 1000 * GIB, used_bytes: 0, least_free_bytes: u64::MAX },
        outgoing_bytes: 0,
        roomiest_share: 1.0,
        is_cordoned: false,
    });
    let (failures, shards_max) = Default::default();
    Model { nodes: nodes.collect(), items: Vec::new(), disk_max_percent: 80, failures, shards_max }
}

/// Adds a partition. Topics have twelve, and cores alternate.
fn add(model: &mut Model, replicas: &[usize], size: u64, rate: u64) {
    let count = model.items.len();
    let topic = TopicId([(count / 12 * 77) as u8; 16]);
    let id = PartitionId { topic, partition: PartitionIndex(count as i32 % 12) };
    let place = |broker| (Replica { broker, core: ShardIndex(count as u16 % 2) }, true);
    let places = model.ids(replicas).into_iter().map(place).collect();
    replicas.iter().for_each(|node| model.nodes[*node].disk.used_bytes += size);
    model.items.push(Item { id, replicas: replicas.to_vec(), places, size, rate, hold: None });
}

fn carried_out(plan: Plan) -> Model {
    let mut model = plan.after;
    for node in &mut model.nodes {
        node.disk.used_bytes -= std::mem::take(&mut node.outgoing_bytes);
    }
    for moved in plan.core_moves {
        let item = model.items.iter_mut().find(|item| item.id == moved.id).unwrap();
        item.places.iter_mut().find(|place| place.0 == moved.from).unwrap().0.core = moved.to;
    }
    model
}

fn rack_count(model: &Model, nodes: impl Iterator<Item = usize>) -> usize {
    nodes.map(|node| &model.nodes[node].rack).collect::<BTreeSet<_>>().len()
}

fn any_cluster() -> impl Strategy<Value = Model> {
    (3..8_usize).prop_flat_map(|count| {
        let mut standings = vec![Standing::Available; 5];
        standings.extend([LEAVING, Standing::Unavailable("is down")]);
        let node = (0..3_u8, 2..5_u16, 100..600_u64, select(standings));
        let replicas = subsequence(Vec::from_iter(0..count), 1..=3).prop_shuffle();
        let item = (replicas, 0..20_u64, 0..24_u32, 0..20_usize);
        (vec(node, count), vec(item, 0..40)).prop_map(move |(nodes, items)| {
            let mut model = cluster(&"a".repeat(count));
            for (node, (rack, cores, gib, standing)) in model.nodes.iter_mut().zip(nodes) {
                (node.rack, node.core_count) = (Some(rack.to_string()), cores);
                (node.disk.total_bytes, node.standing) = (gib * GIB, standing);
            }
            for (at, (replicas, gib, heat, hold)) in items.into_iter().enumerate() {
                add(&mut model, &replicas, gib * GIB, 1 << heat);
                model.items[at].hold = [Hold::Moving, Hold::Leaderless].get(hold).copied();
            }
            model
        })
    })
}

proptest! {
    #[test]
    fn planning_converges(mut model in any_cluster()) {
        // Further plans only use the disk space that earlier ones have freed.
        for _ in 0..12 {
            let planned = plan(&model, ALL);
            if planned.moves.is_empty() && planned.core_moves.is_empty() {
                return Ok(());
            }
            model = carried_out(planned);
        }
        prop_assert!(false, "still moving: {:?}", plan(&model, ALL).moves);
    }

    #[test]
    fn a_plan_keeps_replicas_racks_and_disk_limits(model in any_cluster()) {
        let Plan { after, blocked, .. } = plan(&model, ALL);
        let stays = |node: &usize| !model.nodes[*node].standing.is_leaving();
        let racks_left = rack_count(&model, (0..model.nodes.len()).filter(stays));
        for (old, new) in model.items.iter().zip(&after.items) {
            prop_assert_eq!(BTreeSet::from_iter(&new.replicas).len(), old.replicas.len());
            prop_assert!(old.hold.is_none() || old.replicas == new.replicas);
            let spread = |item: &Item| rack_count(&model, item.replicas.iter().copied());
            prop_assert!(spread(new) >= spread(old).min(racks_left), "{old:?} {new:?}");
            for node in &new.replicas {
                prop_assert!(old.replicas.contains(node) || model.is_available(*node));
                let is_named = blocked.iter().any(|it| (it.0, it.1.0) == (old.id, *node as i32));
                prop_assert_eq!(is_named, !stays(node) && old.hold != Some(Hold::Moving));
            }
        }
        let percent = if (0..model.nodes.len()).all(|node| stays(&node)) { 80 } else { 95 };
        for (old, new) in model.nodes.iter().zip(&after.nodes) {
            let limit = old.disk.used_bytes.max(old.disk.total_bytes * percent / 100);
            prop_assert!(new.disk.used_bytes <= limit);
        }
    }

    #[test]
    fn noise_in_the_rates_starts_no_rebalance(rates in vec((1..100_u64, 97..104_u64), 24)) {
        let mut model = cluster("aaaa");
        rates.iter().for_each(|(rate, _)| add(&mut model, &[0, 1], GIB, rate * 100_000));
        let mut model = carried_out(plan(&model, ALL));
        for (item, (_, percent)) in model.items.iter_mut().zip(rates) {
            item.rate = item.rate * percent / 100;
        }
        let again = plan(&model, Goals { brokers: Some(WIDE_TOLERANCE), cores: None });
        prop_assert_eq!(again.moves, []);
    }
}

#[test]
fn a_new_broker_gets_its_share_of_each_topic_and_no_other_replica_moves() {
    let mut model = cluster("aaaa");
    (0..24).for_each(|at| add(&mut model, &[at % 3, (at + 1) % 3, (at + 2) % 3], GIB, 0));
    let planned = plan(&model, ALL);
    assert!(loads(&planned.after).iter().all(|load| (load.replicas, load.leaders) == (18, 6)));
    assert_eq!(planned.moves.iter().map(|it| it.bytes).sum::<u64>(), 18 * GIB);
    for topic in planned.after.items.chunks(12) {
        assert!(topic.iter().filter(|item| item.replicas.contains(&3)).count() >= 8);
    }
}

#[test]
fn hot_partitions_are_separated_although_the_counts_are_even() {
    let (mut brokers, mut cores) = (cluster("aa"), cluster("a"));
    for at in 0..4 {
        let rate = if at % 2 == 0 { 1 << 20 } else { 0 };
        add(&mut brokers, &[at % 2], 0, rate);
        add(&mut cores, &[0], 0, rate);
    }
    let loads = loads(&plan(&brokers, ALL).after);
    assert!(loads.iter().all(|load| (load.replicas, load.bytes_per_second) == (2, 1 << 20)));
    let items = carried_out(plan(&cores, ALL)).items;
    assert_ne!(items[0].places, items[2].places);
}

#[test]
fn racks_are_repaired_and_a_full_disk_gives_up_just_enough() {
    let mut model = cluster("aab");
    add(&mut model, &[0, 1], 0, 0);
    assert_eq!(plan(&model, ALL).moves[0].reason, Reason::Rack);
    let mut model = cluster("aa");
    (0..20).for_each(|at| add(&mut model, &[at % 2], 10 * GIB, 0));
    model.nodes[0].disk.used_bytes = 825 * GIB;
    let reasons: Vec<_> = plan(&model, ALL).moves.iter().map(|it| it.reason).collect();
    assert_eq!(reasons, [Reason::Disk; 3]);
}

#[test]
fn a_replica_waits_for_the_only_broker_that_keeps_its_racks() {
    let mut model = cluster("aabb");
    add(&mut model, &[0, 2], GIB, 0);
    model.nodes[2].standing = LEAVING;
    model.nodes[3].disk.used_bytes = 960 * GIB;
    let planned = plan(&model, Goals::default());
    assert!(planned.moves.is_empty() && planned.blocked[0].2.contains("broker 3, which lacks"));
}

#[test]
fn two_replicas_that_leave_together_stay_in_two_racks() {
    let mut model = cluster("abbba");
    add(&mut model, &[0, 1], GIB, 0);
    (model.nodes[0].standing, model.nodes[1].standing) = (LEAVING, LEAVING);
    model.nodes[4].disk.used_bytes = 900 * GIB;
    assert_eq!(plan(&model, Goals::default()).after.items[0].replicas, [4, 2]);
}

#[test]
fn idle_leaders_are_spread_over_cores_whose_replicas_are_even() {
    let mut model = cluster("aa");
    (0..24).for_each(|at| add(&mut model, &[at % 2, (at + 1) % 2], 0, 0));
    let items = carried_out(plan(&model, ALL)).items;
    let on_first_core = |item: &&Item| item.places[0].0.core == ShardIndex(0);
    let led_by_first = items.iter().filter(|item| item.replicas[0] == 0);
    assert_eq!(led_by_first.filter(on_first_core).count(), 6);
}

/// Returns how many leaders of each topic each node has.
fn leaders_by_topic(model: &Model) -> Vec<Vec<usize>> {
    let count = |topic: &[Item], node| topic.iter().filter(|it| it.replicas[0] == node).count();
    let nodes = 0..model.nodes.len();
    model.items.chunks(12).map(|topic| nodes.clone().map(|n| count(topic, n)).collect()).collect()
}

#[test]
fn topics_that_each_lead_on_one_broker_are_spread_without_a_copy() {
    let mut model = cluster("aaa");
    for at in 0..36 {
        let (first, rate) = (at / 12, 1_000_000 + 10_000 * (at as u64 * 7 % 12));
        add(&mut model, &[first, (first + 1) % 3, (first + 2) % 3], GIB, rate);
    }
    let planned = plan(&model, ALL);
    assert_eq!(leaders_by_topic(&planned.after), [[4, 4, 4]; 3]);
    assert_eq!(planned.moves.len(), 24, "only the leaders above the limit");
    assert!(planned.moves.iter().all(|it| it.reason == Reason::Leader));
    assert_eq!(plan(&carried_out(planned), ALL).moves, []);
}

#[test]
fn the_partitions_of_a_failed_broker_would_go_to_all_its_followers() {
    let mut model = cluster("abc");
    (0..36).for_each(|at| add(&mut model, &[at % 3, (at + 1) % 3, (at + 2) % 3], GIB, 0));
    let planned = plan(&model, ALL);
    assert!(planned.moves.iter().all(|it| it.bytes == 0 && it.from[0] == it.to[0]));
    for (leader, successor) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
        let items = planned.after.items.iter();
        assert_eq!(items.filter(|it| it.replicas[..2] == [leader, successor]).count(), 6);
    }
    assert_eq!(plan(&carried_out(planned), ALL).moves, []);
}

#[test]
fn leaders_go_round_a_ring_if_no_two_brokers_can_exchange_them() {
    let mut model = cluster("aaa");
    (0..36).for_each(|at| add(&mut model, &[at / 12, (at / 12 + 1) % 3], GIB, 0));
    let (order, mut leaders) = (Vec::from_iter(0..36), Leaders::new(&model));
    leaders.even_out(&mut model, &order, TOLERANCE, true);
    assert_eq!(leaders_by_topic(&model), [[8, 4, 0], [0, 8, 4], [4, 0, 8]]);
}

#[test]
fn unreplicated_topics_swap_brokers_only_if_they_are_crowded() {
    for (on_first, swapped) in [(12, 12), (8, 0)] {
        let mut model = cluster("aa");
        let node = |at: usize| usize::from((at % 12 < on_first) != (at < 12));
        (0..24).for_each(|at| add(&mut model, &[node(at)], GIB, 0));
        let planned = plan(&model, ALL);
        assert_eq!(planned.moves.len(), swapped);
        assert!(swapped == 0 || leaders_by_topic(&planned.after) == [[6, 6]; 2]);
    }
}

#[test]
fn each_planned_replica_takes_room_on_the_roomiest_volume() {
    let mut model = cluster("aa");
    (0..3).for_each(|_| add(&mut model, &[0], 200 * GIB, 0));
    (model.nodes[0].standing, model.nodes[1].roomiest_share) = (LEAVING, 0.3);
    let planned = plan(&model, Goals::default());
    assert_eq!((planned.moves.len(), planned.blocked.len()), (2, 1));
}

#[test]
fn a_cordoned_broker_gets_no_replica_and_is_named() {
    let mut model = cluster("aa");
    (0..4).for_each(|_| add(&mut model, &[0], 0, 0));
    model.nodes[1].is_cordoned = true;
    assert_eq!(plan(&model, ALL).moves, []);
    model.nodes[0].standing = LEAVING;
    assert!(plan(&model, ALL).blocked[0].2.contains("broker 1, which has all log directories"));
}
