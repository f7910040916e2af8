//! Voters that are slow keep their leader, and one that is lost is replaced after its lease.

use crate::*;

fn set_round_trips(cluster: &mut Controllers, ms: u64) {
    for (a, b) in [(0, 1), (0, 2), (1, 2)] {
        let (a, b) = (cluster.members[a].host, cluster.members[b].host);
        // Each request takes two of these here, because it opens a connection.
        cluster.simulation.set_round_trip(a, b, Duration::from_millis(ms / 2));
    }
}

fn set_step_times(cluster: &mut Controllers, ms: u64) {
    for member in &cluster.members {
        cluster.simulation.set_step_time(member.host, Duration::from_millis(ms));
    }
}

/// Cuts the power of the active controller, and returns when another one is active.
fn time_to_replace(cluster: &mut Controllers) -> Duration {
    let (dead, began) = (cluster.active(), cluster.simulation.now());
    cluster.crash(dead, CrashKind::Power);
    cluster.active();
    cluster.simulation.now() - began
}

fn keeps_its_leader(slow_down: fn(&mut Controllers, u64), steps: [u64; 3]) {
    for seed in 0..4 {
        let mut cluster = three(seed);
        let active = cluster.active();
        let leader = cluster.controller(active).expect("runs");
        let before = leader.quorum();
        for ms in steps {
            slow_down(&mut cluster, ms);
            cluster.simulation.run_for(Duration::from_secs(20));
            let now = leader.quorum();
            assert_eq!(
                (now.active, now.term),
                (before.active, before.term),
                "seed {seed}, {ms} ms"
            );
        }
        drop(leader);
        submit(&mut cluster, active, register(1));
        slow_down(&mut cluster, 0);
        cluster.simulation.run_for(Duration::from_secs(15));
        let took = time_to_replace(&mut cluster);
        assert!(took < Duration::from_millis(2200), "seed {seed}: {took:?}");
    }
}

#[test]
fn voters_that_respond_late_keep_their_leader() {
    keeps_its_leader(set_round_trips, [700, 1500, 3000]);
}

#[test]
fn voters_that_are_short_of_cpu_keep_their_leader() {
    keeps_its_leader(set_step_times, [10, 20, 40]);
}

#[test]
fn a_leader_that_is_lost_under_overload_is_replaced() {
    let mut cluster = three(1);
    for ms in [700, 1500] {
        set_round_trips(&mut cluster, ms);
        cluster.simulation.run_for(Duration::from_secs(10));
    }
    let took = time_to_replace(&mut cluster);
    assert!(took < Duration::from_secs(15), "{took:?}");
}

#[test]
fn a_pause_of_all_voters_elects_nobody() {
    for seed in 0..4 {
        let mut cluster = three(seed);
        let active = cluster.active();
        let before = cluster.controller(active).expect("runs").quorum();
        // One step each.
        set_step_times(&mut cluster, 3000);
        cluster.simulation.run_for(Duration::from_secs(1));
        set_step_times(&mut cluster, 1);
        cluster.simulation.run_for(Duration::from_secs(6));
        let after = cluster.controller(active).expect("runs").quorum();
        assert_eq!((after.active, after.term), (before.active, before.term), "seed {seed}");
    }
}

#[test]
fn voters_that_are_suddenly_slow_settle_on_a_leader() {
    for seed in 0..4 {
        let mut cluster = three(seed);
        set_round_trips(&mut cluster, 3000);
        let seen = [30, 30].map(|seconds| {
            cluster.simulation.run_for(Duration::from_secs(seconds));
            let quorum = cluster.controller(0).expect("runs").quorum();
            (quorum.active, quorum.term)
        });
        assert!(seen[0].0.is_some() && seen[0] == seen[1], "seed {seed}: {seen:?}");
    }
}
