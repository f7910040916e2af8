//! Controllers that are far apart, cut off, or at new addresses.

use crate::*;

#[test]
fn controllers_found_decide_and_fail_over_at_a_long_round_trip() {
    for seed in 0..10 {
        let mut cluster = Controllers::new(Simulation::new(Options::seed(seed)), 3);
        for (a, b) in [(0, 1), (0, 2), (1, 2)] {
            let (a, b) = (cluster.members[a].host, cluster.members[b].host);
            // Each request takes two of these here, because it opens a connection.
            cluster.simulation.set_round_trip(a, b, Duration::from_millis(200));
        }
        (0..3).for_each(|at| cluster.start(at));
        wait_for_all(&mut cluster);
        let dead = cluster.active();
        let term = cluster.controller(dead).expect("runs").quorum().term;
        cluster.simulation.run_for(Duration::from_secs(10));
        submit(&mut cluster, dead, register(1));
        assert_eq!(cluster.controller(dead).expect("runs").quorum().term, term, "seed {seed}");
        cluster.crash(dead, CrashKind::Process);
        let before = cluster.simulation.now();
        (0..3).filter(|&at| at != dead).for_each(|at| note_end(&mut cluster, at, dead));
        cluster.active();
        let took = cluster.simulation.now().saturating_since(before);
        assert!(took < Duration::from_secs(2), "seed {seed}: {took:?}");
    }
}

#[test]
fn a_follower_that_was_cut_off_does_not_depose_the_leader() {
    let mut cluster = three(4);
    let active = cluster.active();
    let before = cluster.controller(active).expect("runs").quorum();
    let away = (active + 1) % 3;
    let [own, a, b] = [away, active, (active + 2) % 3].map(|at| cluster.members[at].host);
    cluster.simulation.partition(own, a);
    cluster.simulation.partition(own, b);
    note_end(&mut cluster, away, active);
    cluster.simulation.run_for(Duration::from_secs(20));
    assert_eq!(cluster.controller(away).expect("runs").quorum().active, None);
    cluster.simulation.heal(own, a);
    cluster.simulation.heal(own, b);
    cluster.simulation.run_for(Duration::from_secs(5));
    let after = cluster.controller(away).expect("runs").quorum();
    assert_eq!((after.active, after.term), (before.active, before.term));
}

#[test]
fn a_leader_without_a_majority_is_not_active() {
    let mut cluster = three(5);
    let active = cluster.active();
    (1..3).for_each(|step| cluster.crash((active + step) % 3, CrashKind::Process));
    cluster.simulation.run_for(Duration::from_millis(2100));
    assert_eq!(cluster.controller(active).expect("runs").quorum().active, None);
    cluster.start((active + 1) % 3);
    submit(&mut cluster, active, register(1));
}

#[test]
fn all_controllers_may_change_their_addresses_at_once() {
    let moved = |node| ringlane_controller::Endpoint { port: 9999, ..endpoint(node) };
    let voters = Quorum::Voters((1..=3).map(|node| (BrokerId(node), moved(node))).collect());
    for quorum in [voters, Quorum::Servers((1..=3).map(moved).collect())] {
        let mut cluster = three(6);
        (0..3).for_each(|at| cluster.crash(at, CrashKind::Process));
        for at in 0..3 {
            cluster.members[at].port = 9999;
            cluster.set_quorum(at, quorum.clone());
            cluster.start(at);
        }
        wait_for_all(&mut cluster);
        submit(&mut cluster, 0, register(1));
        let members = cluster.controller(0).expect("runs").quorum().members;
        assert!(members.iter().all(|known| known.member.endpoints == [moved(known.member.node)]));
    }
}

#[test]
fn the_leader_finds_a_member_at_its_new_address() {
    let mut cluster = three(7);
    let moved = (cluster.active() + 1) % 3;
    cluster.crash(moved, CrashKind::Process);
    cluster.members[moved].port = 9999;
    cluster.start(moved);
    wait_for_all(&mut cluster);
    submit(&mut cluster, moved, register(1));
}

#[test]
fn a_command_times_out_on_a_leader_without_a_majority() {
    let mut cluster = three(5);
    let active = cluster.active();
    (1..3).for_each(|step| cluster.crash((active + step) % 3, CrashKind::Process));
    let (leader, host) = (cluster.controller(active).expect("runs"), cluster.members[active].host);
    let result = cluster.simulation.block_on(host, move |reactor| async move {
        reactor.timeout(Duration::from_secs(40), leader.submit(register(1))).await.ok()
    });
    assert!(matches!(result, Some(Err(ControllerError::Unanswered(_)))), "{result:?}");
}
