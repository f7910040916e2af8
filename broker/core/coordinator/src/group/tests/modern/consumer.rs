//! Membership, reconciliation and offsets of consumer groups.

use super::*;

#[test]
fn a_partition_moves_only_after_its_owner_has_revoked_it() {
    let (mut world, mut ann, mut bob) = (World::new(), member("ann"), member("bob"));
    assert_eq!(world.beat(&mut ann), [0, 1, 2, 3]);
    assert_eq!(world.beat(&mut bob), []);
    assert_eq!((world.beat(&mut ann), ann.request.member_epoch), (vec![0, 1], 2));
    world.fail_over();
    assert_eq!((world.beat(&mut bob), world.group().state), (vec![], "Reconciling"));
    assert_eq!((world.beat(&mut ann), ann.request.member_epoch), (vec![0, 1], 3));
    assert_eq!((world.beat(&mut bob), world.group().state), (vec![2, 3], "Stable"));
    let log_end = world.shell.log_end();
    world.converge([ann, bob]);
    assert_eq!(world.shell.log_end(), log_end, "a stable group writes nothing");
}

#[test]
fn a_member_is_described_with_the_partitions_that_it_has_yet_to_revoke() {
    let (mut world, mut ann, mut bob) = (World::new(), member("ann"), member("bob"));
    world.beat(&mut ann);
    let all = world.group().members[0].assignment.clone();
    world.beat(&mut bob);
    assert_eq!(world.beat(&mut ann), [0, 1]);
    assert_eq!(world.group().members[0].assignment, all);
    world.beat(&mut ann);
    assert_ne!(world.group().members[0].assignment, all);
}

#[test]
fn a_member_that_is_revoking_loses_an_unsubscribed_topic_at_once() {
    let (mut world, mut ann, mut bob) = (World::new(), member("ann"), member("bob"));
    world.beat(&mut ann);
    world.beat(&mut bob);
    assert_eq!(world.beat(&mut ann.clone()), [0, 1]);
    ann.request.topics = names(&["other"]);
    assert_eq!((world.beat(&mut ann), world.beat(&mut bob)), (vec![], vec![]));
    assert_eq!((world.beat(&mut ann), world.beat(&mut bob)), (vec![], vec![0, 1, 2, 3]));
}

/// KAFKA-20442
#[test]
fn a_member_that_leaves_last_leaves_no_assignment_pending() {
    let mut world = World::new();
    let [ann] = world.converge([member("ann")]);
    world.change(|cluster| cluster.topics.insert(TOPIC, 3_000));
    world.beat(&mut ann.clone());
    world.leave(ann, -1);
    world.run_jobs();
    world.fail_over();
    assert_eq!((world.group().epoch, world.group().target_epoch), (4, 4));
}

#[test]
fn members_that_are_silent_or_do_not_revoke_are_removed() {
    for (is_silent, timeout_ms) in [(true, 45_000), (false, 20_000)] {
        let (mut world, mut ann, mut bob) = (World::new(), member("ann"), member("bob"));
        world.beat(&mut ann);
        for _ in 0..timeout_ms / 5_000 {
            assert_eq!(world.beat(&mut bob), []);
            if !is_silent {
                world.beat(&mut ann.clone());
            }
            world.shell.advance(5_000);
        }
        assert_eq!(world.beat(&mut bob), [0, 1, 2, 3]);
        assert_eq!(world.try_beat(&mut ann), Err(ErrorCode::UNKNOWN_MEMBER_ID));
    }
}

#[test]
fn the_previous_epoch_is_accepted_only_without_revoked_partitions() {
    let mut world = World::new();
    let [mut zombie] = world.converge([member("ann")]);
    let [mut ann, _] = world.converge([zombie.clone(), member("bob")]);
    assert_eq!(world.try_beat(&mut zombie), Err(ErrorCode::FENCED_MEMBER_EPOCH));
    ann.request.member_epoch -= 1;
    assert_eq!(world.beat(&mut ann), [0, 1]);
    ann.request.member_epoch += 1;
    assert_eq!(world.try_beat(&mut ann), Err(ErrorCode::FENCED_MEMBER_EPOCH));
}

#[test]
fn a_static_member_returns_to_its_partitions_even_in_a_full_group() {
    let mut world = World::new();
    world.change(|cluster| cluster.settings.max_size = 2);
    let [mut old, mut bob] = world.converge([static_member("old"), member("bob")]);
    let (mut new, epoch) = (static_member("new"), world.group().epoch);
    assert_eq!(world.try_beat(&mut new), Err(ErrorCode::UNRELEASED_INSTANCE_ID));
    assert_eq!(world.try_beat(&mut member("eve")), Err(ErrorCode::GROUP_MAX_SIZE_REACHED));
    world.leave(old.clone(), -2);
    world.fail_over();
    assert_eq!(world.beat(&mut bob), [2, 3]);
    assert_eq!((world.beat(&mut new), world.group().epoch), (vec![0, 1], epoch));
    assert_eq!(world.try_beat(&mut old), Err(ErrorCode::FENCED_INSTANCE_ID));
    let by_instance = MemberIdentity { instance_id: new.request.instance_id, ..Default::default() };
    assert_eq!(world.shell.leave(&[by_instance]), [None]);
    assert_eq!(world.beat(&mut bob), [0, 1, 2, 3]);
}

#[test]
fn the_assignment_follows_the_topics_at_the_assignment_interval() {
    let mut world = World::new();
    world.change(|cluster| cluster.settings.assignment_interval_ms = 1_000);
    let [mut ann] = world.converge([member("ann")]);
    world.change(|cluster| cluster.topics.insert(TOPIC, 5));
    assert_eq!((world.beat(&mut ann).len(), world.group().state), (4, "Assigning"));
    world.shell.advance(1_000);
    assert_eq!(world.beat(&mut ann).len(), 5);
    world.change(|cluster| cluster.topics.clear());
    world.fail_over();
    assert_eq!(world.beat(&mut ann), []);
}

#[test]
fn a_large_assignment_is_a_job_that_a_static_replacement_voids() {
    let (mut world, mut old, mut new) = (World::new(), static_member("old"), static_member("new"));
    world.change(|cluster| cluster.topics.insert(TOPIC, 3_000));
    assert_eq!((world.beat(&mut old), old.request.member_epoch), (vec![], 1));
    world.leave(old, -2);
    assert_eq!(world.beat(&mut new), []);
    world.run_jobs();
    assert_eq!(world.beat(&mut new).len(), 3_000);
}

#[test]
fn members_choose_the_assignor() {
    let mut world = World::new();
    let [mut bob, ann] = world.converge([member("bob"), member("ann")]);
    assert_eq!((world.group().assignor, ann.owns(TOPIC)), ("uniform", vec![2, 3]));
    bob.request.assignor = Some("range".to_owned());
    let [_, ann] = world.converge([bob, ann]);
    assert_eq!((world.group().assignor, ann.owns(TOPIC)), ("range", vec![0, 1]));
}

#[test]
fn an_invalid_heartbeat_creates_no_group() {
    let refusal = |change: fn(&mut Heartbeat)| {
        let (mut world, mut ann) = (World::new(), member("ann"));
        change(&mut ann.request);
        let code = world.try_beat(&mut ann).expect_err("it is invalid");
        assert!(world.shell.groups.summaries().is_empty() && world.shell.log.is_empty());
        code
    };
    let invalid: [fn(&mut Heartbeat); 8] = [
        |it| it.member_id.clear(),
        |it| it.group_id = " ".to_owned(),
        |it| it.instance_id = Some(String::new()),
        |it| it.rebalance_timeout_ms = None,
        |it| it.topics = None,
        |it| it.owned = None,
        |it| it.member_epoch = -2,
        |it| it.member_epoch = -3,
    ];
    assert_eq!(invalid.map(refusal), [ErrorCode::INVALID_REQUEST; 8]);
    assert_eq!(refusal(|it| it.member_epoch = 5), ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(refusal(|it| it.assignor = Some("x".into())), ErrorCode::UNSUPPORTED_ASSIGNOR);
}

/// KAFKA-20066
#[test]
fn an_old_epoch_commits_only_partitions_that_were_held_ever_since() {
    let mut world = World::new();
    let [old] = world.converge([member("ann")]);
    let [ann, bob] = world.converge([old.clone(), member("bob")]);
    world.leave(bob, -1);
    let [ann] = world.converge([ann]);
    world.fail_over();
    let mut validate = |client: Client, partition, in_transaction, is_recent| {
        let mut request = world.shell.commit_request(&client, TOPIC, 1);
        (request.partitions[0].partition, request.knows_group_id_not_found) =
            (partition, is_recent);
        world.shell.groups.validate_commit(&request, in_transaction).err()
    };
    assert_eq!(validate(old.committer(), 0, false, true), None);
    assert_eq!(validate(old.committer(), 3, false, true), Some(ErrorCode::STALE_MEMBER_EPOCH));
    assert_eq!(validate(old.committer(), 3, true, false), Some(ErrorCode::ILLEGAL_GENERATION));
    assert_eq!(validate(ann.committer(), 3, true, false), None);
    assert_eq!(validate(ann.committer(), 3, false, false), Some(ErrorCode::UNSUPPORTED_VERSION));
    assert_eq!(validate(simple(), 0, false, true), Some(ErrorCode::UNKNOWN_MEMBER_ID));
    assert_eq!(validate(simple(), 0, true, true), None);
    let fetch = |member_id, epoch| world.shell.groups.validate_fetch(GROUP, member_id, epoch).err();
    assert_eq!(fetch(Some("ann"), old.request.member_epoch), Some(ErrorCode::STALE_MEMBER_EPOCH));
    assert_eq!(fetch(None, -1), None);
}

#[test]
fn offsets_of_subscribed_topics_expire_only_after_the_group_is_empty() {
    let mut world = World::new();
    world.change(|cluster| cluster.settings.session_timeout_ms = i32::MAX);
    let retention_ms = GroupConfig::default().offsets_retention_ms as u64;
    let [ann] = world.converge([member("ann")]);
    world.shell.commit(&ann.committer(), TOPIC, 1);
    world.shell.commit(&ann.committer(), "other", 2);
    let offsets_after = |world: &mut World, ms| {
        world.shell.settle();
        world.shell.advance(ms);
        world.shell.settle();
        [TOPIC, "other"].map(|topic| world.shell.offset(topic))
    };
    assert_eq!(offsets_after(&mut world, retention_ms), [Some(1), None]);
    world.leave(ann, -1);
    assert_eq!(offsets_after(&mut world, retention_ms / 4), [Some(1), None]);
    world.fail_over();
    world.shell.groups.config.offsets_retention_max_ms = retention_ms as i64;
    assert_eq!(offsets_after(&mut world, retention_ms / 4), [Some(1), None]);
    assert_eq!(offsets_after(&mut world, retention_ms / 2), [None, None]);
    assert_eq!(world.group_type(), None);
}

#[test]
fn members_come_back_soon_only_while_their_group_changes() {
    let interval_ms = |world: &mut World, member: &mut Consumer| {
        let pending = world.send(member);
        let response = world.end(pending).unwrap();
        let interval_ms = response.heartbeat_interval_ms;
        member.adopt(response);
        interval_ms
    };
    let mut world = World::new();
    let [mut first] = world.converge([member("first")]);
    world.shell.advance(5_000);
    assert_eq!(interval_ms(&mut world, &mut first), 5_000);

    let mut second = member("second");
    assert_eq!(interval_ms(&mut world, &mut second), 100);
    world.run_jobs();
    world.shell.advance(3_000);
    assert_eq!(interval_ms(&mut world, &mut second), 750, "it waits for the first member");
    let [mut first, mut second] = world.converge([first, second]);
    assert_eq!([&mut first, &mut second].map(|it| interval_ms(&mut world, it)), [5_000; 2]);
}
