//! Chooses the cores of each topic that has `ringlane.topic.shards.max`. As in the controller's
//! placement, they are the same on all brokers that have as many cores.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

use ringlane_batch::TopicId;

use crate::model::Model;

/// For a topic and a number of cores: whether it may use each. Absent if it may use all.
pub(super) type AllowedCores = BTreeMap<(TopicId, usize), Rc<[bool]>>;

/// A topic that uses as many cores as it may keeps them. The others keep what they can, and
/// otherwise take the cores on which limited topics have the fewest replicas.
pub(super) fn allowed_cores(model: &Model) -> AllowedCores {
    let limit = |topic: TopicId| model.shards_max[&topic];
    let excess = |topic: TopicId, counts: &[usize]| {
        counts.iter().filter(|count| **count > 0).count().cmp(&limit(topic))
    };
    let mut topics = Vec::from_iter(replicas_on_cores(model));
    topics.sort_by_key(|((topic, _), counts)| excess(*topic, counts).is_gt());
    let (mut claimed, mut all) = (BTreeMap::<usize, Vec<usize>>::new(), AllowedCores::new());
    for ((topic, core_count), counts) in topics {
        let claimed = claimed.entry(core_count).or_insert_with(|| vec![0; core_count]);
        let keeps = excess(topic, &counts).is_le();
        let mut cores = Vec::from_iter(0..core_count);
        cores.sort_by_key(|&at| (!(keeps && counts[at] > 0), claimed[at], Reverse(counts[at])));
        let (mut allowed, total) = (vec![false; core_count], counts.iter().sum::<usize>());
        for &core in &cores[..limit(topic)] {
            allowed[core] = true;
            claimed[core] += total.div_ceil(limit(topic));
        }
        all.insert((topic, core_count), allowed.into());
    }
    all
}

/// Counts the replicas of limited topics that may move. The others must not change the choice of
/// the next plan.
fn replicas_on_cores(model: &Model) -> BTreeMap<(TopicId, usize), Vec<usize>> {
    let mut all = BTreeMap::new();
    for item in &model.items {
        let Some(limit) = model.shards_max.get(&item.id.topic) else { continue };
        for (place, is_movable) in &item.places {
            let core_count = usize::from(model.nodes[model.index_of(place.broker)].core_count);
            if *limit < core_count {
                let counts = all.entry((item.id.topic, core_count));
                let counts = counts.or_insert_with(|| vec![0; core_count]);
                counts[usize::from(place.core.0)] += usize::from(*is_movable);
            }
        }
    }
    all
}
