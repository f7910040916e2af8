//! Share groups: only partitions with state are assigned, and interrupted changes are repeated.

use super::*;
use crate::group::share::{self, StateChange};

fn write<T>(
    world: &mut World,
    act: impl FnOnce(&mut Groups, Now) -> Written<T>,
) -> Result<T, ErrorCode> {
    let pending = world.begin(act);
    world.end(pending)
}

/// Returns the number of assigned partitions, and the change that the heartbeat began.
fn beat(
    world: &mut World,
    id: &str,
    epoch: i32,
) -> Result<(usize, Option<StateChange>), ErrorCode> {
    let request = share::Heartbeat {
        group_id: GROUP.to_owned(),
        member_id: id.to_owned(),
        member_epoch: epoch,
        topics: names(&[TOPIC]),
        ..Default::default()
    };
    let (response, change) = write(world, |groups, now| share::heartbeat(groups, &request, now))?;
    Ok((response.assignment.into_iter().flatten().map(|(_, it)| it.len()).sum(), change))
}

fn next_change(world: &mut World) -> StateChange {
    beat(world, "ann", 0).unwrap().1.expect("a change is due")
}

fn finish(world: &mut World, change: &StateChange, succeeded: bool) {
    write(world, |groups, now| share::finish_change(groups, GROUP, change, succeeded, now))
        .unwrap();
}

fn begin_deletion(world: &mut World) -> Result<StateChange, ErrorCode> {
    write(world, |groups, now| share::begin_deletion(groups, GROUP, None, now))
}

fn initialized() -> World {
    let mut world = World::new();
    let change = next_change(&mut world);
    finish(&mut world, &change, true);
    world
}

#[test]
fn partitions_are_assigned_once_they_have_state() {
    let mut world = World::new();
    let change = next_change(&mut world);
    assert_eq!(change.initialize, [0, 1, 2, 3].map(|it| (topic_id(TOPIC), it, -1)));
    assert_eq!(beat(&mut world, "ann", 0), Ok((0, None)), "changes do not overlap");
    finish(&mut world, &change, false);
    assert_eq!(next_change(&mut world), change);
    world.fail_over();
    assert_eq!(next_change(&mut world), change);
    finish(&mut world, &change, true);
    assert_eq!(beat(&mut world, "ann", 0), Ok((4, None)));
    world.fail_over();
    assert_eq!(beat(&mut world, "ann", 0).unwrap().0, 4);
    assert_eq!(beat(&mut world, "bob", 0), Ok((2, None)), "nobody waits for a revocation");
    assert_eq!(beat(&mut world, "bob", 99), Err(ErrorCode::FENCED_MEMBER_EPOCH));
}

#[test]
fn start_offsets_are_resolved_for_a_subscription_but_not_for_a_reset() {
    let (mut world, topics) = (World::new(), BTreeSet::from([topic_id(TOPIC)]));
    for fails_over in [false, true, false] {
        let reset =
            write(&mut world, |groups, now| share::begin_reset(groups, GROUP, &topics, now));
        let change = reset.unwrap().1;
        assert_eq!(change.resolve, []);
        finish(&mut world, &change, true);
        if fails_over {
            world.fail_over();
        }
        let change = next_change(&mut world);
        assert_eq!((&change.resolve, change.initialize.len()), (&vec![(topic_id(TOPIC), 4)], 0));
        finish(&mut world, &change, true);
        assert_eq!(beat(&mut world, "ann", 0), Ok((4, None)));
        beat(&mut world, "ann", -1).unwrap();
    }
}

/// KAFKA-20742
#[test]
fn an_added_partition_starts_at_its_first_record() {
    let mut world = initialized();
    world.change(|cluster| cluster.topics.insert(TOPIC, 5));
    for _ in 0..2 {
        assert_eq!(next_change(&mut world).initialize, [(topic_id(TOPIC), 4, 0)]);
        world.fail_over();
    }
}

#[test]
fn a_topic_that_is_created_after_the_subscription_starts_at_its_first_record() {
    let mut world = World::new();
    world.change(|cluster| cluster.topics.remove(TOPIC));
    assert_eq!(beat(&mut world, "ann", 0), Ok((0, None)));
    world.change(|cluster| cluster.topics.insert(TOPIC, 1));
    let change = next_change(&mut world);
    assert_eq!(change.initialize, [(topic_id(TOPIC), 0, 0)]);
    finish(&mut world, &change, true);

    beat(&mut world, "ann", -1).unwrap();
    let deletion = begin_deletion(&mut world).unwrap();
    finish(&mut world, &deletion, true);
    assert_eq!(next_change(&mut world).initialize, [(topic_id(TOPIC), 0, -1)]);
}

#[test]
fn an_awaited_topic_starts_at_its_first_record_after_a_failover_while_it_is_new() {
    for (is_new, start) in [(true, 0), (false, -1)] {
        let mut world = World::new();
        world.change(|cluster| cluster.topics.remove(TOPIC));
        assert_eq!(beat(&mut world, "ann", 0), Ok((0, None)));
        world.change(|cluster| cluster.topics.insert(TOPIC, 1));
        world.change(|cluster| cluster.has_new_topics = is_new);
        world.fail_over();
        assert_eq!(next_change(&mut world).initialize, [(topic_id(TOPIC), 0, start)]);
    }
}

#[test]
fn a_new_topic_that_nobody_awaited_follows_the_reset_policy() {
    let mut world = World::new();
    world.change(|cluster| (cluster.topics.insert(TOPIC, 1), cluster.has_new_topics = true));
    assert_eq!(next_change(&mut world).initialize, [(topic_id(TOPIC), 0, -1)]);
}

#[test]
fn a_group_is_deleted_after_its_state_and_never_expires() {
    let mut world = initialized();
    assert_eq!(begin_deletion(&mut world), Err(ErrorCode::NON_EMPTY_GROUP));
    beat(&mut world, "ann", -1).unwrap();
    assert!(world.delete(Ok(())).is_err());
    let change = begin_deletion(&mut world).unwrap();
    assert_eq!(begin_deletion(&mut world), Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS));
    finish(&mut world, &change, true);
    world.shell.advance(3_600_000);
    assert_eq!(world.delete(Ok(())), Ok(()));
    world.fail_over();
    assert!(world.shell.log.is_empty());
}

#[test]
fn an_interrupted_deletion_ends_before_new_state_is_created() {
    let mut world = initialized();
    beat(&mut world, "ann", -1).unwrap();
    begin_deletion(&mut world).unwrap();
    world.fail_over();
    let change = next_change(&mut world);
    assert_eq!((change.delete, change.initialize.len()), (vec![topic_id(TOPIC)], 4));
}

#[test]
fn a_share_group_never_changes_its_type() {
    let mut world = initialized();
    beat(&mut world, "ann", -1).unwrap();
    assert_eq!(world.try_beat(&mut member("bob")), Err(ErrorCode::GROUP_ID_NOT_FOUND));
    let (joins, commits) =
        (world.shell.join(&mut client()), world.shell.commit(&simple(), TOPIC, 1));
    assert_eq!(world.shell.join_error(joins), GroupError::InconsistentGroupProtocol);
    assert_eq!(world.shell.commit_result(commits), Err(GroupError::GroupIdNotFound));
    let mut world = World::new();
    world.shell.commit(&simple(), TOPIC, 1);
    assert_eq!(beat(&mut world, "ann", 0), Err(ErrorCode::GROUP_ID_NOT_FOUND));
}
