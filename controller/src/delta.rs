//! What differs between the topics of two images. A broker works it out once, and its shards then
//! visit only those partitions.

use std::sync::Arc;

use imbl::ordmap::DiffItem;
use ringlane_batch::{PartitionIndex, TopicId};

use crate::image::{ClusterImage, Partition, Topic};

/// A topic that was created, changed or deleted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicDelta {
    /// Its id.
    pub id: TopicId,
    /// `None` if it was created.
    pub old: Option<Arc<Topic>>,
    /// `None` if it was deleted.
    pub new: Option<Arc<Topic>>,
    /// The partitions whose state differs, or that only one of the two has, in ascending order.
    pub partitions: Vec<PartitionIndex>,
}

impl TopicDelta {
    /// Returns the topics in which `before` and `image` differ, in order of name. The images need
    /// not be consecutive. A name that was reused appears as a deletion and then as a creation.
    pub fn between(before: &ClusterImage, image: &ClusterImage) -> Vec<Self> {
        Self::each_between(before, image).collect()
    }

    /// Like [`Self::between`], one topic at a time, so that the caller can yield in between.
    pub fn each_between<'a>(
        before: &'a ClusterImage,
        image: &'a ClusterImage,
    ) -> impl Iterator<Item = Self> {
        let items = before.topics.by_name.diff(&image.topics.by_name);
        let pairs = items.flat_map(|item| match item {
            DiffItem::Add(_, new) => [Some((None, Some(new))), None],
            DiffItem::Remove(_, old) => [Some((Some(old), None)), None],
            DiffItem::Update { old: (_, old), new: (_, new) } if old.id == new.id => {
                [Some((Some(old), Some(new))), None]
            }
            DiffItem::Update { old: (_, old), new: (_, new) } => {
                [Some((Some(old), None)), Some((None, Some(new)))]
            }
        });
        pairs.flatten().map(|(old, new)| Self::of(old, new))
    }

    fn of(old: Option<&Arc<Topic>>, new: Option<&Arc<Topic>>) -> Self {
        let id = old.or(new).expect("one of the images has it").id;
        let [olds, news] = [old, new].map(|topic| topic.map_or(&[][..], |it| &it.partitions));
        let changed = (0..olds.len().max(news.len())).filter(|&at| olds.get(at) != news.get(at));
        let partitions = changed.map(|at| PartitionIndex(at as i32)).collect();
        Self { id, old: old.cloned(), new: new.cloned(), partitions }
    }

    /// Returns whether the topic was there before, and has other settings now.
    pub fn is_reconfigured(&self) -> bool {
        self.old.as_ref().zip(self.new.as_ref()).is_some_and(|(a, b)| a.configs != b.configs)
    }

    /// Returns the old and the new state of each changed partition that both images have.
    pub fn updates(&self) -> impl Iterator<Item = (&Partition, &Partition)> {
        self.partitions.iter().filter_map(|&index| {
            self.old.as_ref()?.partition(index).zip(self.new.as_ref()?.partition(index))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use ringlane_batch::LeaderEpoch;

    use super::*;

    fn topic(id: u8, name: &str, partitions: usize) -> Topic {
        let partition = Partition {
            leader: None,
            leader_epoch: LeaderEpoch(0),
            partition_epoch: 0,
            replicas: Vec::new(),
            adding: Vec::new(),
            removing: Vec::new(),
            isr: Vec::new(),
            elr: Vec::new(),
        };
        let (id, partitions) = (TopicId([id; 16]), vec![partition; partitions]);
        Topic { id, name: name.to_owned(), partitions, configs: Default::default() }
    }

    #[test]
    fn a_delta_lists_only_what_differs() {
        let mut before = ClusterImage::default();
        for (id, name) in (1..).zip(["deleted", "elected", "grown", "reused", "same", "set"]) {
            before.put_topic(topic(id, name, 3));
        }
        let mut image = before.clone();
        assert_eq!(TopicDelta::between(&before, &image), []);
        image.remove_topic(TopicId([1; 16]));
        image.topic_mut(TopicId([2; 16])).unwrap().partitions[1].partition_epoch += 1;
        image.put_topic(topic(3, "grown", 4));
        image.remove_topic(TopicId([4; 16]));
        image.put_topic(topic(7, "reused", 1));
        image.topic_mut(TopicId([6; 16])).unwrap().configs.insert("a".into(), "b".into());
        image.put_topic(topic(8, "youngest", 2));
        let summary = |it: &TopicDelta| {
            let indexes = Vec::from_iter(it.partitions.iter().map(|index| index.0));
            (it.id.0[0], it.new.is_some(), indexes, it.updates().count(), it.is_reconfigured())
        };
        let expected = [
            (1, false, vec![0, 1, 2], 0, false),
            (2, true, vec![1], 1, false),
            (3, true, vec![3], 0, false),
            (4, false, vec![0, 1, 2], 0, false),
            (7, true, vec![0], 0, false),
            (6, true, vec![], 0, true),
            (8, true, vec![0, 1], 0, false),
        ];
        assert_eq!(
            Vec::from_iter(TopicDelta::between(&before, &image).iter().map(summary)),
            expected
        );
    }

    #[test]
    fn a_delta_between_large_images_is_what_a_comparison_of_all_topics_finds() {
        let mut rng = ringlane_reactor::Rng::new(1);
        let mut images = vec![ClusterImage::default()];
        for _ in 0..40 {
            let mut image = images.last().unwrap().clone();
            for _ in 0..1 << rng.below(11) {
                let number = rng.below(3000);
                let id = TopicId(u128::from(number).to_be_bytes());
                match image.topic_mut(id) {
                    Some(known) if rng.one_in(2) => known.partitions[0].partition_epoch += 1,
                    Some(_) => _ = image.remove_topic(id),
                    None => image.put_topic(Topic { id, ..topic(0, &number.to_string(), 1) }),
                }
            }
            for before in images.iter().rev().take(3) {
                let all = before.topics().chain(image.topics()).map(|topic| topic.id);
                let differ = all.filter(|id| before.topic_by_id(*id) != image.topic_by_id(*id));
                let found = TopicDelta::between(before, &image).into_iter().map(|delta| delta.id);
                assert_eq!(BTreeSet::from_iter(found), BTreeSet::from_iter(differ));
            }
            images.push(image);
        }
    }
}
