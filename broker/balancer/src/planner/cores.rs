//! Evens out the cores of each broker, by write rate and by the numbers of replicas and leaders.

use std::cmp::Reverse;

use ringlane_controller::{CoreIndex, PartitionId, Replica};

use super::scale::{FLOORS, Scale, Weight, descend};
use crate::model::Model;

/// A leader also validates batches, and serves followers and consumers.
const LEADER_COST: f64 = 2.0;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct PlannedCoreMove {
    pub(crate) id: PartitionId,
    pub(crate) from: Replica,
    pub(crate) to: CoreIndex,
    pub(crate) rate: u64,
}

#[derive(Clone)]
struct Owned {
    planned: PlannedCoreMove,
    weight: Weight,
    is_movable: bool,
}

pub(super) fn plan(model: &Model, tolerance: f64) -> Vec<PlannedCoreMove> {
    let mut by_node = vec![Vec::new(); model.nodes.len()];
    for item in &model.items {
        for &(from, is_movable) in &item.places {
            let node = model.index_of(from.broker);
            if item.replicas.contains(&node) && model.is_available(node) {
                // Bytes on disk cost a core nothing, so that dimension counts leaders.
                let (leaders, cost) =
                    if item.replicas[0] == node { (FLOORS[1], LEADER_COST) } else { (0.0, 1.0) };
                let planned = PlannedCoreMove { id: item.id, from, to: from.core, rate: item.rate };
                let weight = [1.0, leaders, cost * item.rate as f64];
                by_node[node].push(Owned { planned, weight, is_movable });
            }
        }
    }
    for (node, owned) in model.nodes.iter().zip(&mut by_node) {
        even_out(owned, node.core_count.into(), tolerance);
    }
    let all = by_node.into_iter().flatten().map(|owned| owned.planned);
    all.filter(|planned| planned.to != planned.from.core).collect()
}

fn even_out(owned: &mut [Owned], core_count: usize, tolerance: f64) {
    let placed = owned.iter().map(|one| (usize::from(one.planned.to.0), one.weight));
    let mut scale = Scale::new(&vec![Some([1.0; 3]); core_count], placed);
    let mut order: Vec<_> = (0..owned.len()).filter(|at| owned[*at].is_movable).collect();
    order.sort_by_key(|at| Reverse(owned[*at].weight[2] as u64));
    descend(tolerance, &order, |at, threshold| {
        let (from, weight) = (usize::from(owned[at].planned.to.0), owned[at].weight);
        let to = scale.lightest(weight, (0..core_count).filter(|core| *core != from))?;
        (scale.gap(weight, from, to) > threshold).then(|| {
            scale.shift(weight, from, to);
            owned[at].planned.to = CoreIndex(to as u16);
        })
    });
}
