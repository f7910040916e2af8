//! What a reset of its offsets makes a group skip or repeat. The commands and the console ask
//! before it.

use std::collections::BTreeMap;

use super::{GroupOffset, GroupType, clamp_to_log, offsets};
use crate::{Client, Error, OffsetAt};

/// The new offset of a partition, and what it means for the group.
pub struct Move {
    /// Where the group goes on.
    pub to: GroupOffset,
    /// What it has committed.
    pub before: Option<i64>,
    /// By how many offsets of the log the group moves forward, or back if it is negative. `None`
    /// without a committed offset.
    distance: Option<i64>,
}

impl Move {
    /// Returns how many offsets the group never reads.
    pub fn skipped(&self) -> Option<i64> {
        self.distance.map(|distance| distance.max(0))
    }

    /// Returns how many offsets the group reads again.
    pub fn repeated(&self) -> Option<i64> {
        self.distance.map(|distance| (-distance).max(0))
    }
}

/// Returns a group's offsets by topic and partition.
pub async fn committed(
    client: &Client,
    group: &str,
    kind: GroupType,
) -> Result<BTreeMap<(String, i32), i64>, Error> {
    let all = offsets(client, group, kind).await?.into_iter();
    Ok(all.map(|at| ((at.topic, at.partition), at.offset)).collect())
}

/// Compares `moved` with the committed offsets. Records that are deleted already do not count.
pub async fn measure(
    client: &Client,
    committed: &BTreeMap<(String, i32), i64>,
    moved: &[GroupOffset],
) -> Result<Vec<Move>, Error> {
    let mut moves = Vec::new();
    for of_topic in moved.chunk_by(|one, other| one.topic == other.topic) {
        let before = |to: &GroupOffset| committed.get(&(to.topic.clone(), to.partition)).copied();
        let old = Vec::from_iter(of_topic.iter().map(|to| OffsetAt {
            partition: to.partition,
            offset: before(to).unwrap_or(to.offset),
            timestamp: -1,
        }));
        let old = clamp_to_log(client, &of_topic[0].topic, &old).await?;
        moves.extend(of_topic.iter().zip(old).map(|(to, old)| Move {
            to: to.clone(),
            before: before(to),
            distance: before(to).map(|_| to.offset - old.offset),
        }));
    }
    Ok(moves)
}

/// Returns a sentence for each topic and direction. Markers and compacted records have offsets too,
/// so the numbers are upper bounds.
pub fn consequences(group: &str, moves: &[Move]) -> Vec<String> {
    let mut sentences = Vec::new();
    for of_topic in moves.chunk_by(|one, other| one.to.topic == other.to.topic) {
        let topic = &of_topic[0].to.topic;
        let skipped: i64 = of_topic.iter().filter_map(Move::skipped).sum();
        let repeated: i64 = of_topic.iter().filter_map(Move::repeated).sum();
        for (verb, count) in [("skip", skipped), ("repeat", repeated)] {
            sentences.extend((count > 0).then(|| {
                format!("this makes {group} {verb} up to {count} of the records of {topic}")
            }));
        }
    }
    sentences
}
