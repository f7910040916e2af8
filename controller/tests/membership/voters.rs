//! No change of the voters costs the majority.

use crate::*;

/// One voter and `count - 1` observers.
fn with_observers(count: usize) -> Controllers {
    let mut cluster = Controllers::new(Simulation::new(Options::seed(1)), count as i32);
    cluster.set_quorum(0, Quorum::Alone);
    (1..count).for_each(|at| cluster.set_quorum(at, Quorum::Servers(vec![endpoint(1)])));
    (0..count).for_each(|at| cluster.start(at));
    wait_for_all(&mut cluster);
    cluster
}

fn change(
    cluster: &mut Controllers,
    at: usize,
    of: usize,
    votes: bool,
) -> Result<(), ControllerError> {
    let controller = cluster.controller(at).expect("runs");
    let member = controller.quorum().members.remove(of).member;
    let change = move |_| async move { controller.change_voter(member, votes).await };
    cluster.simulation.block_on(cluster.members[at].host, change)
}

fn voter_count(cluster: &Controllers, at: usize) -> usize {
    let members = cluster.controller(at).expect("runs").quorum().members;
    members.iter().filter(|member| member.votes).count()
}

#[test]
fn a_dead_observer_gets_no_vote() {
    let mut cluster = with_observers(2);
    cluster.crash(1, CrashKind::Process);
    assert!(change(&mut cluster, 0, 1, true).expect_err("it is dead").is_retriable_refusal());
    assert_eq!(voter_count(&cluster, 0), 1);
    submit(&mut cluster, 0, register(1));
}

#[test]
fn an_observer_that_responds_but_lags_gets_no_vote() {
    let mut cluster = with_observers(2);
    let host = cluster.members[1].host;
    let mut faults = cluster.simulation.disk_faults(host);
    faults.latency_max = Duration::from_secs(25);
    cluster.simulation.set_disk_faults(host, faults);
    for broker in 1..50 {
        submit(&mut cluster, 0, register(broker));
    }
    assert!(change(&mut cluster, 0, 1, true).expect_err("it lags").is_retriable_refusal());
    assert_eq!(voter_count(&cluster, 0), 1);
}

#[test]
fn a_sixth_voter_gets_its_vote() {
    let mut cluster = with_observers(6);
    (1..6).for_each(|of| assert_eq!(change(&mut cluster, of, of, true), Ok(())));
    assert_eq!(voter_count(&cluster, 0), 6);
}

#[test]
fn a_voter_that_the_majority_needs_is_not_removed() {
    let mut cluster = three(2);
    let active = cluster.active();
    let (dead, live) = ((active + 1) % 3, (active + 2) % 3);
    cluster.crash(dead, CrashKind::Process);
    for needed in [live, active] {
        let error = change(&mut cluster, active, needed, false).expect_err("it is needed");
        assert!(error.to_string().contains("no majority"), "{error}");
    }
    assert_eq!(change(&mut cluster, active, dead, false), Ok(()));
    submit(&mut cluster, live, register(1));
    assert!(change(&mut with_observers(2), 0, 0, false).is_err(), "the only voter");
}

#[test]
fn a_removed_controller_hands_over_and_is_forgotten_once_it_is_gone() {
    let mut cluster = three(3);
    let removed = cluster.active();
    assert_eq!(change(&mut cluster, removed, removed, false), Ok(()));
    let next = cluster.active();
    assert_ne!(next, removed);
    cluster.crash(removed, CrashKind::Process);
    cluster.simulation.run_for(Duration::from_secs(310));
    assert_eq!(cluster.controller(next).expect("runs").quorum().members.len(), 2);
    cluster.start(removed);
    wait_for_all(&mut cluster);
}

#[test]
fn a_voter_with_a_full_disk_still_votes() {
    let mut cluster = three(4);
    cluster.simulation.run_for(Duration::from_secs(3));
    let dead = cluster.active();
    let (full, other) = ((dead + 1) % 3, (dead + 2) % 3);
    let host = cluster.members[full].host;
    let mut faults = cluster.simulation.disk_faults(host);
    faults.capacity_bytes = cluster.simulation.disk_bytes(host);
    cluster.simulation.set_disk_faults(host, faults);
    let vote = |of: &Controllers| of.simulation.read_file(host, "/data/controller/vote").ok();
    let before = vote(&cluster);
    cluster.crash(dead, CrashKind::Process);
    [full, other].into_iter().for_each(|at| note_end(&mut cluster, at, dead));
    cluster.simulation.run_for(Duration::from_secs(1));
    assert_ne!(vote(&cluster), before);
}

/// Restarts a node on the files that it had before some commands.
fn roll_back(cluster: &mut Controllers, at: usize) {
    let host = cluster.members[at].host;
    cluster.simulation.run_for(Duration::from_secs(2));
    let read = |file: String| (cluster.simulation.read_file(host, &file).expect("is listed"), file);
    let backup: Vec<_> = cluster.simulation.files(host).into_iter().map(read).collect();
    for broker in 1..5 {
        submit(cluster, at, register(broker));
    }
    cluster.simulation.run_for(Duration::from_secs(1));
    lose_disk(cluster, at);
    for (bytes, file) in backup {
        cluster.simulation.write_file(host, file, &bytes).expect("a good disk");
    }
    cluster.start(at);
    wait_for_all(cluster);
}

#[test]
fn a_restored_voter_catches_up() {
    let mut cluster = three(5);
    let follower = (cluster.active() + 1) % 3;
    roll_back(&mut cluster, follower);
    submit(&mut cluster, follower, register(5));
    assert_eq!(cluster.controller(follower).expect("runs").image().brokers().len(), 5);
}

#[test]
fn a_node_that_is_ahead_of_a_restored_quorum_exits_with_the_cause() {
    let mut cluster = with_observers(2);
    roll_back(&mut cluster, 0);
    assert!(exclusion(&mut cluster, 1).contains("restored from older copies"));
}

#[test]
fn a_quorum_that_starts_twice_from_the_same_files_reuses_no_term() {
    for mut cluster in [with_observers(1), three(6)] {
        let all = 0..cluster.members.len();
        all.clone().for_each(|at| cluster.crash(at, CrashKind::Process));
        let mut backup = Vec::new();
        for host in cluster.members.iter().map(|member| member.host) {
            for file in cluster.simulation.files(host) {
                backup.push((
                    host,
                    cluster.simulation.read_file(host, &file).expect("exists"),
                    file,
                ));
            }
        }
        let [first, second] = [(); 2].map(|()| {
            all.clone().for_each(|at| cluster.start(at));
            wait_for_all(&mut cluster);
            let term = cluster.controller(0).expect("runs").quorum().term;
            all.clone().for_each(|at| lose_disk(&mut cluster, at));
            for (host, bytes, file) in &backup {
                cluster.simulation.write_file(*host, file, bytes).expect("a good disk");
            }
            term
        });
        assert_ne!(first, second);
    }
}

#[test]
fn a_restored_voter_does_not_resume_a_term_that_an_observer_remembers() {
    for restarts in 1..5 {
        let mut cluster = with_observers(2);
        let host = cluster.members[0].host;
        let files = ["/data/controller/vote", "/data/controller/log"];
        let backup = files.map(|file| cluster.simulation.read_file(host, file).expect("exists"));
        for _ in 0..restarts {
            cluster.crash(0, CrashKind::Process);
            cluster.start(0);
            cluster.simulation.run_for(Duration::from_secs(2));
        }
        let lost_term = cluster.controller(1).expect("runs").quorum().term;
        cluster.crash(0, CrashKind::Process);
        for (file, bytes) in files.into_iter().zip(backup) {
            cluster.simulation.write_file(host, file, &bytes).expect("a good disk");
        }
        cluster.start(0);
        assert!(exclusion(&mut cluster, 1).contains("restored from older copies"));
        cluster.active();
        assert!(cluster.controller(0).expect("runs").quorum().term > lost_term);
    }
}

fn exclusion(cluster: &mut Controllers, at: usize) -> String {
    let (node, host) = (cluster.controller(at).expect("runs"), cluster.members[at].host);
    let error = cluster.simulation.block_on(host, move |reactor| async move {
        reactor.timeout(Duration::from_secs(10), node.exclusion()).await.ok()
    });
    error.expect("it is excluded").to_string()
}

#[test]
fn a_node_waits_for_file_descriptors_and_exits_after_an_io_error() {
    let mut cluster = with_observers(2);
    let host = cluster.members[1].host;
    for no_descriptors in [true, false] {
        let mut faults = cluster.simulation.disk_faults(host);
        faults.no_descriptors = no_descriptors;
        cluster.simulation.set_disk_faults(host, faults);
        // Enough for snapshots, which open files.
        for broker in 1..50 {
            submit(&mut cluster, 0, register(broker));
        }
        cluster.simulation.run_for(Duration::from_secs(2));
    }
    submit(&mut cluster, 1, register(1));
    let mut faults = cluster.simulation.disk_faults(host);
    faults.sync_error_one_in = 1;
    cluster.simulation.set_disk_faults(host, faults);
    submit(&mut cluster, 0, register(1));
    assert!(exclusion(&mut cluster, 1).contains("check the disk"));
}

#[test]
fn only_a_stopped_observer_is_unregistered() {
    let mut cluster = with_observers(3);
    let unregister = |cluster: &mut Controllers, node| {
        let controller = cluster.controller(1).expect("runs");
        let change = move |_| async move { controller.unregister(node).await };
        cluster.simulation.block_on(cluster.members[1].host, change).map_err(|it| it.to_string())
    };
    assert!(unregister(&mut cluster, 1).expect_err("it votes").contains("is a voter"));
    assert!(unregister(&mut cluster, 3).expect_err("it runs").contains("still running"));
    cluster.crash(2, CrashKind::Process);
    assert_eq!(unregister(&mut cluster, 3), Ok(()));
    assert_eq!(cluster.controller(1).expect("runs").quorum().members.len(), 2);
}
