//! Copies committed offsets. None passes the end of the copy, and a group that has moved here
//! keeps its own.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use ringlane_batch::PartitionIndex;
use ringlane_controller::{BrokerId, ClusterImage};

use super::round::{Positions, Round};
use crate::error::{Error, Result};
use crate::host::{Key, ask};
use crate::join::join_all;
use crate::message::{Body, Commit, GroupOffset, LocalGroup, Message, mismatch};
use crate::source::groups::{self, SourceGroup};
use crate::stored::{self, Cause, Linked, Phase};

/// With the escapes of JSON, a message stays below the limit of a call.
const MESSAGE_BYTES: usize = 128 << 10;
const COMMIT_BYTES: usize = 32;

/// What the supervisor remembers of one group.
#[derive(Default)]
struct Known {
    /// At the source, as last read.
    offsets: Vec<GroupOffset>,
    has_members: bool,
    history: BTreeMap<Key, History>,
}

/// The last round's view of one partition.
#[derive(Clone, Copy)]
struct History {
    wanted: i64,
    /// The local offset was that, too.
    is_written: bool,
}

/// An offset of the source, clamped and under its local name.
type Wanted = (Key, GroupOffset);

#[derive(Default)]
pub(super) struct Groups(RefCell<BTreeMap<String, Known>>);

/// Returns the selected groups, and an error if some may be missing.
pub(crate) async fn list(round: &Round) -> (Vec<SourceGroup>, Result<()>) {
    let nodes = round.source.nodes().into_iter().filter(|_| !round.mirror.spec.skips_groups);
    let (mut all, mut result) = (BTreeMap::new(), Ok(()));
    for listed in join_all(nodes.map(|node| groups::list(&round.source, node))).await {
        result = result.and(listed.map(|it| all.extend(it.into_iter().map(|g| (g.id.clone(), g)))));
    }
    (all.into_values().filter(|it| round.selection.groups.includes(&it.id)).collect(), result)
}

impl Groups {
    /// Reads the source's offsets, as many as it can. With `stable`, returns the topics in which
    /// a transaction is changing some.
    pub(super) async fn read(&self, round: &Round, stable: bool) -> Result<BTreeSet<String>> {
        let (mut listed, mut result) = list(round).await;
        listed.retain(|group| !group.is_share);
        // No broker lists a group while its coordinator changes.
        let is_listed = |id: &String| listed.binary_search_by(|group| group.id.cmp(id)).is_ok();
        let missing: Vec<_> = self.0.borrow().keys().filter(|id| !is_listed(id)).cloned().collect();
        for id in missing {
            if result.is_ok() {
                result = groups::find(&round.source, &id).await.map(|group| listed.push(group));
            }
        }
        let read = listed.iter().map(|group| groups::offsets(&round.source, group, stable));
        let (read, mut unstable) = (join_all(read).await, BTreeSet::new());
        let mut known = self.0.borrow_mut();
        for (group, read) in listed.into_iter().zip(read) {
            match read {
                Ok((offsets, topics)) if offsets.is_empty() && topics.is_empty() => {
                    known.remove(&group.id);
                }
                Ok((offsets, topics)) => {
                    let known = known.entry(group.id).or_default();
                    (known.offsets, known.has_members) = (offsets, group.has_members);
                    unstable.extend(topics);
                }
                Err(error) => result = Err(error),
            }
        }
        result.map(|()| unstable)
    }

    /// Commits the offsets that were last read, as many as it can. Returns warnings for a
    /// promotion.
    pub(super) async fn write(
        &self,
        round: &Round,
        topics: &[Linked],
        positions: &Positions,
    ) -> Result<Vec<String>> {
        let wanted = self.wanted(&round.host.image(), topics, positions);
        let asked = wanted.keys().map(|id| (id.clone(), Vec::new()));
        let (local, read) = exchange(round, asked.collect()).await;
        let (mut commits, mut warnings) = (Vec::new(), Vec::new());
        for (id, local) in &local {
            let mut known = self.0.borrow_mut();
            let known = known.entry(id.clone()).or_default();
            let due = known.due(&wanted[id], local);
            if known.has_members {
                warnings.push(format!("group {id} still has members at the source; stop them"));
            }
            if known.keeps_own(&wanted[id]) && (due.is_empty() || !local.has_members) {
                warnings.push(format!(
                    "group {id} keeps offsets that were committed here and differ from the source's"
                ));
            }
            if !local.has_members {
                commits.extend(split(due, commit_bytes).into_iter().map(|it| (id.clone(), it)));
            } else if !due.is_empty() {
                warnings.push(format!("group {id} has members here, and keeps its own offsets"));
            }
        }
        let (changed, written) = exchange(round, commits).await;
        for id in changed.keys() {
            self.0.borrow_mut().entry(id.clone()).or_default().note_written(&wanted[id]);
        }
        read.and(written).map(|()| warnings)
    }

    fn wanted(
        &self,
        image: &ClusterImage,
        topics: &[Linked],
        positions: &Positions,
    ) -> BTreeMap<String, Vec<Wanted>> {
        let copied = topics.iter().filter(|it| it.link.phase == Phase::Copying);
        let topics: BTreeMap<_, _> = copied.map(|it| (&it.link.source_name, it)).collect();
        let translate = |theirs: &GroupOffset| {
            let topic = &topics.get(&theirs.topic)?.topic;
            let key = (topic.id, PartitionIndex(theirs.partition));
            let position = positions.get(&key).filter(|position| !position.is_undecided)?;
            // Otherwise the source's offsets may count other records than the copy has.
            let stop = stored::stop(image, key);
            if !stop.map_or(position.is_checked, |stop| stop.cause == Cause::Trimmed) {
                return None;
            }
            let offset = theirs.offset.min(position.high_watermark);
            let own = GroupOffset { topic: topic.name.clone(), offset, ..theirs.clone() };
            Some((key, own))
        };
        let known = self.0.borrow();
        let all = known.iter().map(|(id, known)| {
            (id.clone(), known.offsets.iter().filter_map(translate).collect::<Vec<_>>())
        });
        all.filter(|(_, wanted)| !wanted.is_empty()).collect()
    }
}

impl Known {
    fn due(&mut self, wanted: &[Wanted], group: &LocalGroup) -> Vec<Commit> {
        let local: BTreeMap<_, _> =
            group.offsets.iter().map(|it| ((&it.topic, it.partition), it)).collect();
        let mut due = Vec::new();
        for (key, to) in wanted {
            let local = local.get(&(&to.topic, to.partition)).copied();
            let history = self.history.get(key).copied();
            if local.is_none_or(|local| replaces(to, local, group, history)) {
                due.push(Commit { to: to.clone(), expected: local.map(|local| local.offset) });
                // The commit's result may never arrive.
                self.history.remove(key);
            } else {
                let is_written = local.is_some_and(|local| local.offset == to.offset);
                self.history.insert(*key, History { wanted: to.offset, is_written });
            }
        }
        due
    }

    /// Returns whether [`Self::due`] has left an offset alone that differs from the source's.
    fn keeps_own(&self, wanted: &[Wanted]) -> bool {
        wanted.iter().any(|(key, _)| self.history.get(key).is_some_and(|it| !it.is_written))
    }

    fn note_written(&mut self, wanted: &[Wanted]) {
        for (key, to) in wanted {
            let history = History { wanted: to.offset, is_written: true };
            self.history.entry(*key).or_insert(history);
        }
    }
}

/// The mirror's own offset follows the source in both directions. Anyone else's only moves
/// forward, and only when the source's has moved.
fn replaces(
    to: &GroupOffset,
    local: &GroupOffset,
    group: &LocalGroup,
    history: Option<History>,
) -> bool {
    let is_own = local.leader_epoch < 0
        && history.map_or(!group.had_members, |it| it.is_written && it.wanted == local.offset);
    if is_own {
        return (to.offset, &to.metadata) != (local.offset, &local.metadata);
    }
    to.offset > local.offset && history.is_none_or(|history| history.wanted != to.offset)
}

fn commit_bytes(commit: &Commit) -> usize {
    COMMIT_BYTES + commit.to.topic.len() + commit.to.metadata.len()
}

/// Divides `items` into parts that fit a message.
fn split<T>(items: Vec<T>, bytes: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
    let (mut parts, mut used) = (Vec::<Vec<T>>::new(), 0);
    for item in items {
        used += bytes(&item);
        match parts.last_mut() {
            Some(part) if used <= MESSAGE_BYTES => part.push(item),
            _ => {
                used = bytes(&item);
                parts.push(vec![item]);
            }
        }
    }
    parts
}

type Commits = (String, Vec<Commit>);

/// Sends commits to their coordinators. Returns the groups that had no error, and one error.
async fn exchange(round: &Round, all: Vec<Commits>) -> (BTreeMap<String, LocalGroup>, Result<()>) {
    let (mut by_broker, mut result) = (BTreeMap::<BrokerId, Vec<Commits>>::new(), Ok(()));
    for commits in all {
        let found = round.host.coordinator(&commits.0).await;
        result = result.and(found.map(|broker| by_broker.entry(broker).or_default().push(commits)));
    }
    let bytes =
        |(id, commits): &Commits| 512 + id.len() + commits.iter().map(commit_bytes).sum::<usize>();
    let parts = by_broker.into_iter().flat_map(|(broker, all)| {
        split(all, bytes).into_iter().map(move |part| send(round, broker, part))
    });
    let (mut groups, mut failed) = (BTreeMap::new(), BTreeSet::new());
    for (id, local) in join_all(parts).await.into_iter().flatten() {
        failed.extend(local.is_err().then(|| id.clone()));
        result = result.and(local.map(|local| _ = groups.insert(id, local)));
    }
    groups.retain(|id, _| !failed.contains(id));
    (groups, result)
}

async fn send(
    round: &Round,
    to: BrokerId,
    part: Vec<Commits>,
) -> Vec<(String, Result<LocalGroup>)> {
    let ids: Vec<_> = part.iter().map(|(id, _)| id.clone()).collect();
    let error = match ask(&*round.host, (to, 0), Message::Groups(part)).await {
        Ok(Body::Groups(groups)) => {
            let groups = groups.into_iter().map(|group| group.map_err(Error::Unavailable));
            return ids.into_iter().zip(groups).collect();
        }
        Ok(_) => mismatch(),
        Err(error) => error,
    };
    ids.into_iter().map(|id| (id, Err(error.clone()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moves(local: i64, to: i64, had_members: bool, written: Option<i64>) -> bool {
        let at = |offset| GroupOffset { offset, leader_epoch: -1, ..GroupOffset::default() };
        let group = LocalGroup { had_members, ..LocalGroup::default() };
        let history = written.map(|wanted| History { wanted, is_written: true });
        replaces(&at(to), &at(local), &group, history)
    }

    #[test]
    fn a_reset_at_the_source_follows_even_after_a_failover() {
        assert!(moves(50, 10, false, Some(50)));
        assert!(moves(50, 10, false, None));
    }

    #[test]
    fn a_group_that_has_moved_here_is_never_rewound() {
        assert!(!moves(80, 50, false, Some(50)));
        assert!(!moves(80, 50, true, None));
    }

    #[test]
    fn a_reset_here_lasts_until_the_source_moves() {
        assert!(!moves(10, 50, false, Some(50)));
        assert!(moves(10, 60, false, Some(50)));
    }
}
