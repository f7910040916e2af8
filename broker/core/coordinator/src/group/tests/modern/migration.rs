//! Groups that change their protocol while they have members.

use ringlane_wire::messages::consumer_protocol::ConsumerProtocolAssignment;

use super::*;

/// Version 0 of the consumer protocol: a subscription to the topic, and all its partitions.
const SUBSCRIPTION: &str = "\0\0\0\0\0\x01\0\x01t\0\0\0\0";
const EVERYTHING: &str =
    "\0\0\0\0\0\x01\0\x01t\0\0\0\x04\0\0\0\0\0\0\0\x01\0\0\0\x02\0\0\0\x03\0\0\0\0";
/// Version 1: the subscription of a cooperative member that owns partition 3.
const OWNS_3: &str = "\0\x01\0\0\0\x01\0\x01t\0\0\0\0\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\x03";

pub(super) fn classic() -> Client {
    Client { protocols: vec![("range", SUBSCRIPTION)], ..Client::default() }
}

/// Joins and syncs, and returns the member's partitions. A leader takes all.
fn rejoin(world: &mut World, client: &mut Client) -> Vec<i32> {
    let shell = &mut world.shell;
    let token = shell.join(client);
    shell.settle();
    if !shell.answers.contains_key(&token) {
        shell.advance(INITIAL_DELAY_MS);
    }
    shell.joined(token, client);
    let token = shell.sync(client, &[(client, EVERYTHING)]);
    shell.settle();
    let assignment = ConsumerProtocolAssignment::decode(shell.synced(token).unwrap()).unwrap();
    assignment.assigned_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
}

fn classic_group() -> (World, Client) {
    let (mut world, mut old) = (World::new(), classic());
    assert_eq!(rejoin(&mut world, &mut old), [0, 1, 2, 3]);
    (world, old)
}

fn mixed_group() -> (World, Client, Consumer) {
    let ((mut world, mut old), mut new) = (classic_group(), static_member("new"));
    assert_eq!(world.beat(&mut new), []);
    world.shell.commit(&old, TOPIC, 7);
    assert_eq!(world.shell.heartbeat(&old), Err(GroupError::RebalanceInProgress));
    assert_eq!(rejoin(&mut world, &mut old), [0, 1]);
    world.fail_over();
    assert_eq!((world.beat(&mut new), world.shell.heartbeat(&old)), (vec![2, 3], Ok(())));
    (world, old, new)
}

#[test]
fn a_downgraded_group_rebalances_even_after_a_failover() {
    for fails_over in [false, true] {
        let (mut world, mut old, new) = mixed_group();
        world.leave(new, -1);
        if fails_over {
            world.fail_over();
        }
        assert_eq!(world.group_type(), Some(GroupType::Classic));
        assert_eq!(world.shell.heartbeat(&old), Err(GroupError::RebalanceInProgress));
        assert_eq!(rejoin(&mut world, &mut old), [0, 1, 2, 3]);
        world.fail_over();
        assert_eq!((world.shell.log.len(), world.shell.offset(TOPIC)), (2, Some(7)));
    }
}

#[test]
fn a_static_member_changes_its_protocol_without_a_rebalance() {
    let (mut world, old, new) = mixed_group();
    let mut restarted = classic();
    restarted.identity.instance_id = new.request.instance_id;
    assert_eq!(rejoin(&mut world, &mut restarted), [2, 3]);
    assert_eq!((world.shell.state(), world.shell.heartbeat(&old)), (GroupState::Stable, Ok(())));
    assert_eq!(world.beat(&mut static_member("again")), [2, 3]);
}

#[test]
fn the_member_that_completes_a_downgrade_learns_that_it_leads() {
    let (mut world, old, new) = mixed_group();
    let mut restarted = classic();
    restarted.identity.instance_id = new.request.instance_id;
    let token = world.shell.join(&mut restarted);
    world.shell.settle();
    let joined = world.shell.joined(token, &mut restarted);
    assert_eq!((&joined.leader, joined.members.len()), (&joined.member_id, 2));
    assert!(joined.skip_assignment);
    // A leader joins again when a topic has grown.
    world.fail_over();
    world.shell.join(&mut restarted);
    assert_eq!(world.shell.heartbeat(&old), Err(GroupError::RebalanceInProgress));
}

#[test]
fn a_downgrade_fences_no_member_that_is_an_epoch_behind() {
    let (mut world, mut old, new) = mixed_group();
    let mut second = classic();
    second.identity.instance_id = Some("second".into());
    rejoin(&mut world, &mut second);
    world.leave(new, -1);
    assert_eq!(world.shell.heartbeat(&old), Err(GroupError::RebalanceInProgress));
    for member in [&mut old, &mut second] {
        let token = world.shell.join(member);
        world.shell.settle();
        world.shell.joined(token, member);
    }
    assert_eq!(world.group_type(), Some(GroupType::Classic));
    assert_eq!([&old, &second].map(|member| world.shell.heartbeat(member)), [Ok(()); 2]);
}

#[test]
fn a_cooperative_member_keeps_partitions_through_an_upgrade_in_a_rebalance() {
    let (mut world, mut new) = (World::new(), member("zoe"));
    let mut old = Client { protocols: vec![("cooperative-sticky", OWNS_3)], ..Client::default() };
    let waiting = world.shell.join(&mut old);
    assert_eq!(world.beat(&mut new), [1]);
    assert_eq!(world.shell.join_error(waiting), GroupError::RebalanceInProgress);
    assert_eq!((rejoin(&mut world, &mut old), world.beat(&mut new)), (vec![], vec![1]));
    old.protocols[0].1 = SUBSCRIPTION;
    assert_eq!((rejoin(&mut world, &mut old), world.beat(&mut new)), (vec![0, 2], vec![1, 3]));
}

/// KAFKA-21719.
#[test]
fn a_sync_after_an_upgrade_may_name_any_assignor_of_its_member() {
    let mut world = World::new();
    let protocols = vec![("range", SUBSCRIPTION), ("cooperative-sticky", SUBSCRIPTION)];
    let mut old = Client { protocols, ..Client::default() };
    rejoin(&mut world, &mut old);
    world.beat(&mut member("new"));
    let errors = ["cooperative-sticky", "roundrobin"].map(|name| {
        let request = SyncRequest {
            token: world.shell.token(),
            group_id: GROUP.to_owned(),
            identity: old.identity.clone(),
            generation: Generation(old.generation),
            protocol_type: None,
            protocol_name: Some(name.to_owned()),
            assignments: Vec::new(),
        };
        let effects = world.shell.groups.sync(&request, world.shell.now);
        world.shell.take(effects);
        world.shell.settle();
        world.shell.synced(request.token).unwrap_err()
    });
    assert_eq!(errors, [GroupError::RebalanceInProgress, GroupError::InconsistentGroupProtocol]);
}

#[test]
fn a_conversion_that_is_not_stored_is_rolled_back() {
    let (mut world, old) = classic_group();
    _ = world.send(&member("new"));
    world.shell.settle_with(Err(AppendError::Unavailable));
    assert_eq!((world.shell.state(), world.shell.heartbeat(&old)), (GroupState::Stable, Ok(())));

    let (mut world, mut old, mut new) = mixed_group();
    let before = world.group();
    new.request.member_epoch = -1;
    _ = world.send(&new);
    let joins = world.shell.join(&mut old);
    world.shell.joined(joins, &mut old);
    let syncs = world.shell.sync(&old, &[(&old, EVERYTHING)]);
    assert_eq!(world.shell.appends.len(), 1, "the assignment waits for the downgrade");
    world.shell.settle_with(Err(AppendError::Unavailable));
    assert_eq!(world.shell.synced(syncs), Err(GroupError::CoordinatorNotAvailable));
    assert_eq!(world.group(), before);
}

#[test]
fn a_refused_upgrade_leaves_the_classic_group_alone() {
    let refusal = |change: fn(&mut Cluster)| {
        let (mut world, old) = classic_group();
        world.change(change);
        let code = world.try_beat(&mut member("new")).expect_err("it is refused");
        assert_eq!((world.shell.log.len(), world.shell.heartbeat(&old)), (1, Ok(())));
        code
    };
    assert_eq!(refusal(|it| it.settings.allows_upgrade = false), ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(refusal(|it| it.settings.max_size = 1), ErrorCode::GROUP_MAX_SIZE_REACHED);
    let mut world = World::new();
    world.shell.stable([client()]);
    assert_eq!(world.try_beat(&mut member("new")), Err(ErrorCode::GROUP_ID_NOT_FOUND));
}

#[test]
fn classic_members_alone_keep_a_consumer_group_going() {
    let obstacles: [fn(&mut Cluster); 2] =
        [|it| it.settings.allows_downgrade = false, |it| it.batch_bytes_max = 300];
    for obstacle in obstacles {
        let (mut world, mut old, new) = mixed_group();
        world.change(obstacle);
        world.leave(new, -1);
        assert_eq!(world.shell.heartbeat(&old), Ok(()));
        world.shell.advance(1);
        assert_eq!(world.shell.heartbeat(&old), Err(GroupError::RebalanceInProgress));
        assert_eq!((rejoin(&mut world, &mut old).len(), world.group().state), (4, "Stable"));
    }
}

#[test]
fn an_empty_group_changes_its_type_under_any_policy() {
    let (mut world, old) = classic_group();
    world.change(|it| (it.settings.allows_upgrade, it.settings.allows_downgrade) = (false, false));
    world.shell.commit(&old, TOPIC, 7);
    world.shell.leave(&[old.identity]);
    let [new] = world.converge([member("new")]);
    let refused = world.shell.join(&mut classic());
    assert_eq!(world.shell.join_error(refused), GroupError::InconsistentGroupProtocol);
    world.leave(new, -1);
    rejoin(&mut world, &mut classic());
    world.fail_over();
    assert_eq!((world.shell.state(), world.shell.offset(TOPIC)), (GroupState::Stable, Some(7)));
}
