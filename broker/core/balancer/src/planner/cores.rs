//! Evens out the cores of each broker, by write rate and by the numbers of replicas and leaders,
//! and spreads the leaders of each topic over them, or over those that it is limited to.

mod limits;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

use ringlane_batch::TopicId;
use ringlane_controller::{PartitionId, Replica, ShardIndex};

use super::scale::{FLOORS, Scale, Weight, descend};
use crate::model::Model;

/// A leader also validates batches, and serves followers and consumers.
const LEADER_COST: f64 = 2.0;

/// As in the controller's placement: from this many cores on, core 0 leads less.
const LIGHTER_FIRST_CORE_FROM: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct PlannedCoreMove {
    pub(crate) id: PartitionId,
    pub(crate) from: Replica,
    pub(crate) to: ShardIndex,
    pub(crate) rate: u64,
}

#[derive(Clone)]
struct Owned {
    planned: PlannedCoreMove,
    weight: Weight,
    is_movable: bool,
    role: Role,
    /// Whether its topic may use each core, unless it may use all.
    allowed: Option<Rc<[bool]>>,
}

impl Owned {
    fn core(&self) -> usize {
        self.planned.to.0.into()
    }

    fn may_use(&self, core: usize) -> bool {
        self.allowed.as_ref().is_none_or(|allowed| allowed[core])
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Leader,
    /// With its leader's core, if their brokers have the same number of cores.
    Follower(Option<ShardIndex>),
}

pub(super) fn plan(model: &Model, tolerance: f64) -> Vec<PlannedCoreMove> {
    let core_counts = model.nodes.iter().map(|node| usize::from(node.core_count));
    let mut brokers: Vec<_> = owned_by_node(model).into_iter().zip(core_counts).collect();
    // The controller accepts uneven numbers of followers, to save replication connections. The
    // test covers all brokers, because a leader's move concerns its followers too.
    let is_settled = |(owned, cores): &(Vec<Owned>, usize)| {
        is_as_placed(owned, *cores) && has_even_rates(owned, *cores, tolerance)
    };
    if brokers.iter().all(is_settled) {
        return Vec::new();
    }
    for (owned, core_count) in &mut brokers {
        even_out(owned, *core_count, tolerance);
    }
    let all = brokers.into_iter().flat_map(|(owned, _)| owned).map(|owned| owned.planned);
    all.filter(|planned| planned.to != planned.from.core).collect()
}

fn owned_by_node(model: &Model) -> Vec<Vec<Owned>> {
    let (mut by_node, limited) =
        (vec![Vec::new(); model.nodes.len()], limits::allowed_cores(model));
    for item in &model.items {
        let leader = &model.nodes[item.replicas[0]];
        let leader_core = item.places.iter().find(|(place, _)| place.broker == leader.id);
        for &(from, is_movable) in &item.places {
            let node = model.index_of(from.broker);
            if item.replicas.contains(&node) && model.is_available(node) {
                // Bytes on disk cost a core nothing, so that dimension counts leaders.
                let (role, leaders, cost) = if item.replicas[0] == node {
                    (Role::Leader, FLOORS[1], LEADER_COST)
                } else {
                    let is_alike = model.nodes[node].core_count == leader.core_count;
                    let core = leader_core.filter(|_| is_alike).map(|(place, _)| place.core);
                    (Role::Follower(core), 0.0, 1.0)
                };
                let planned = PlannedCoreMove { id: item.id, from, to: from.core, rate: item.rate };
                let weight = [1.0, leaders, cost * item.rate as f64];
                let core_count = usize::from(model.nodes[node].core_count);
                let allowed = limited.get(&(item.id.topic, core_count)).cloned();
                by_node[node].push(Owned { planned, weight, is_movable, role, allowed });
            }
        }
    }
    by_node
}

/// Returns whether a broker's replicas are as even as the controller's placement guarantees.
fn is_as_placed(owned: &[Owned], core_count: usize) -> bool {
    let count = |is_counted: fn(Role) -> bool| {
        let mut counts = vec![0; core_count];
        owned.iter().filter(|one| is_counted(one.role)).for_each(|one| counts[one.core()] += 1);
        counts
    };
    let leaders = count(|role| role == Role::Leader);
    let most = leaders.iter().copied().max().unwrap_or(0);
    let has_its_share = |(core, &own): (usize, &usize)| {
        let is_lighter = core == 0 && core_count >= LIGHTER_FIRST_CORE_FROM;
        most <= if is_lighter { 2 * own + 2 } else { own + 1 }
    };
    let is_apart =
        |one: &Owned| matches!(one.role, Role::Follower(Some(core)) if core != one.planned.to);
    // Each of the other followers went to the core that had the fewest replicas.
    let fewest = count(|_| true).into_iter().min().unwrap_or(0);
    leaders.iter().enumerate().all(has_its_share)
        && !owned.iter().any(is_apart)
        && owned.iter().all(|one| one.may_use(one.core()))
        && count(|role| role == Role::Follower(None)).iter().all(|own| *own <= fewest + 1)
        && !TopicLeaders::of(owned, core_count).has_excess()
}

fn has_even_rates(owned: &[Owned], core_count: usize, tolerance: f64) -> bool {
    let rate = |one: &Owned| (one.core(), [0.0, 0.0, one.weight[2]]);
    let scale = Scale::new(&vec![Some([1.0; 3]); core_count], owned.iter().map(rate));
    let busy = owned.iter().filter(|one| one.is_movable && one.planned.rate > 0);
    busy.map(|one| (one, rate(one))).all(|(one, (from, weight))| {
        let others = (0..core_count).filter(|core| *core != from && one.may_use(*core));
        let to = scale.lightest(weight, others);
        to.is_none_or(|to| scale.gap(weight, from, to) <= tolerance)
    })
}

/// No move takes a core above a topic's limit, or goes to one that the topic may not use. So the
/// moves that repair an excess are finite, and the others lower the imbalance: planning ends, and a
/// second plan is empty.
fn even_out(owned: &mut [Owned], core_count: usize, tolerance: f64) {
    let mut topics = TopicLeaders::of(owned, core_count);
    let placed = owned.iter().map(|one| (one.core(), one.weight));
    let reserved = (0, first_core_reserve(owned, &topics));
    let mut scale = Scale::new(&vec![Some([1.0; 3]); core_count], placed.chain([reserved]));
    let mut order: Vec<_> = (0..owned.len()).filter(|at| owned[*at].is_movable).collect();
    order.sort_by_key(|at| Reverse(owned[*at].weight[2] as u64));
    descend(tolerance, &order, |at, threshold| {
        let one = &mut owned[at];
        let (from, weight) = (one.core(), one.weight);
        let topic = topics.by_topic.get_mut(&one.planned.id.topic);
        let topic = topic.filter(|_| one.role == Role::Leader);
        let has_room = |core: usize| topic.as_ref().is_none_or(|it| it.on_core[core] < it.limit);
        let others =
            (0..core_count).filter(|core| *core != from && has_room(*core) && one.may_use(*core));
        let to = scale.lightest(weight, others)?;
        let is_excess =
            !one.may_use(from) || topic.as_ref().is_some_and(|it| it.on_core[from] > it.limit);
        (is_excess || scale.gap(weight, from, to) > threshold).then(|| {
            scale.shift(weight, from, to);
            if let Some(topic) = topic {
                topic.on_core[from] -= 1;
                topic.on_core[to] += 1;
            }
            one.planned.to = ShardIndex(to as u16);
        })
    });
}

/// Returns the load that stands for the controller on core 0. As in the controller's placement,
/// that core gets half a share of the leaders that are left after a topic's full rounds.
fn first_core_reserve(owned: &[Owned], topics: &TopicLeaders) -> Weight {
    let cores = topics.core_count;
    if cores < LIGHTER_FIRST_CORE_FROM {
        return [0.0; 3];
    }
    let totals = topics.by_topic.values().map(|topic| topic.on_core.iter().sum::<usize>());
    let (all, left) = totals.fold((0, 0), |(all, left), own| (all + own, left + own % cores));
    let leaders = left as f64 / (2 * cores - 1) as f64;
    [leaders * owned.len() as f64 / all.max(1) as f64, leaders * FLOORS[1], 0.0]
}

/// The leaders of each topic on the cores of one broker.
struct TopicLeaders {
    core_count: usize,
    by_topic: BTreeMap<TopicId, Spread>,
}

struct Spread {
    on_core: Vec<usize>,
    usable_cores: usize,
    /// The most that one core may have: 1.25 times the mean, rounded up.
    limit: usize,
}

impl TopicLeaders {
    fn of(owned: &[Owned], core_count: usize) -> Self {
        let mut by_topic = BTreeMap::new();
        for one in owned.iter().filter(|one| one.role == Role::Leader) {
            let usable_cores = || (0..core_count).filter(|core| one.may_use(*core)).count();
            let empty =
                || Spread { on_core: vec![0; core_count], usable_cores: usable_cores(), limit: 0 };
            by_topic.entry(one.planned.id.topic).or_insert_with(empty).on_core[one.core()] += 1;
        }
        for topic in by_topic.values_mut() {
            topic.limit =
                (5 * topic.on_core.iter().sum::<usize>()).div_ceil(4 * topic.usable_cores);
        }
        Self { core_count, by_topic }
    }

    fn has_excess(&self) -> bool {
        self.by_topic.values().any(|topic| topic.on_core.iter().any(|own| *own > topic.limit))
    }
}

#[cfg(test)]
mod tests;
