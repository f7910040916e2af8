//! The faults of a standalone broker's seed. No replica takes over, so the broker runs up to four
//! times, and each run ends with a shutdown or a crash, often during its recovery.

use std::time::Duration;

use ringlane_reactor::Rng;
use ringlane_reactor::sim::{CrashKind, HostId};

use super::nemesis::{CRASH_OPERATIONS_MAX, Nemesis};
use super::{Clients, Run, draw_storage, saturate_disks, start_mover};
use crate::audit::audit;
use crate::cluster::CRASH_WAIT_MAX;
use crate::faults::Fault;
use crate::multi_broker::Brokers;
use crate::seeds::{Outcome, draw_options, draw_shards, run_turns};
use crate::transactions::Shop;
use crate::workload::{Habits, Plan};
use crate::writing::Writing;

const NODE: i32 = 1;
/// The longest time between two faults while the broker runs.
const PAUSE_MS_MAX: u64 = 1_500;
/// The longest time until it starts again.
const DOWNTIME_MS_MAX: u64 = 3_000;

pub(crate) fn run(seed: u64) -> Outcome {
    let mut rng = Rng::new(seed ^ 0x7269_6e67_6c61_6e65);
    let options = draw_options(seed, &mut rng);
    let mut brokers = Brokers::standalone(options);
    draw_storage(&mut brokers, &mut rng);
    let moves_logs = rng.one_in(3);
    let padding_bytes_max = Writing::of_seed(seed).padding_bytes_max;
    let habits = Habits { padding_bytes_max, ..Habits::default() };
    let (work, hosts) = Plan::draw(&mut rng).start_with(&mut brokers, habits);
    work.spawn_checkers(&mut brokers);
    let shop = Shop::open(&mut brokers, &work, 1, seed);
    if moves_logs {
        start_mover(&mut brokers, &work, Rng::new(seed ^ 0x006d_6f76_6573));
    }
    let changes_shards = rng.one_in(2);
    let nemesis = Nemesis::new(brokers, options, work.oracle.clone(), rng);
    let mut run = Run::new(nemesis, Clients::new(work, shop));
    for _ in 0..=run.nemesis.rng.below(4) {
        if changes_shards && run.nemesis.rng.one_in(2) {
            run.nemesis.brokers.set_shards(NODE, draw_shards(&mut run.nemesis.rng));
        }
        boot_and_end(&mut run, &hosts);
    }
    run.finish();
    run.audit();
    run.nemesis.kill(NODE, CrashKind::Power);
    run.nemesis.brokers.start();
    audit_records(&mut run);
    run.serve_everyone();
    run.audit();
    run.outcome()
}

fn boot_and_end(run: &mut Run, clients: &[HostId]) {
    let Nemesis { brokers, rng, .. } = &mut run.nemesis;
    brokers.boot(NODE);
    let kind = if rng.one_in(2) { CrashKind::Process } else { CrashKind::Power };
    match rng.below(6) {
        0..3 => {
            // The first operations are those of its startup.
            let operations_max = if rng.below(3) == 0 { 30 } else { CRASH_OPERATIONS_MAX };
            brokers.crash_at(NODE, rng.below(operations_max), kind, CRASH_WAIT_MAX);
            // It may have had nothing left to write.
            run.nemesis.kill(NODE, kind);
        }
        3 => {
            disturb(&mut run.nemesis, clients);
            run.nemesis.kill(NODE, kind);
        }
        4 => {
            brokers.start();
            saturate_disks(brokers);
            disturb(&mut run.nemesis, clients);
            audit_records(run);
            run.nemesis.kill(NODE, kind);
        }
        _ => {
            disturb(&mut run.nemesis, clients);
            run.nemesis.deaths += 1;
            run.nemesis.brokers.stop([NODE]);
        }
    }
    let nemesis = &mut run.nemesis;
    // The power may go after the process went.
    if kind == CrashKind::Process && nemesis.rng.one_in(4) {
        nemesis.kill(NODE, CrashKind::Power);
    }
    nemesis.brokers.simulation.run_for(Duration::from_millis(nemesis.rng.below(DOWNTIME_MS_MAX)));
}

/// Some time passes, in which a client may be cut off and the clock may jump.
fn disturb(nemesis: &mut Nemesis, clients: &[HostId]) {
    let broker = nemesis.brokers.member(NODE).host;
    for _ in 0..2 {
        let client = clients[nemesis.rng.below(clients.len() as u64) as usize];
        match nemesis.rng.below(6) {
            0 => nemesis.brokers.simulation.partition(client, broker),
            1 => nemesis.brokers.simulation.partition_one_way(broker, client),
            2 => nemesis.inject(Fault::ClockJump),
            _ => {}
        }
        nemesis.brokers.simulation.run_for(Duration::from_millis(nemesis.rng.below(PAUSE_MS_MAX)));
        nemesis.brokers.simulation.heal(client, broker);
    }
    run_turns(&mut nemesis.brokers.simulation, &mut nemesis.rng);
}

/// The part of the audit that can run while clients write.
fn audit_records(run: &mut Run) {
    let oracle = run.clients.work.oracle.clone();
    let audited =
        run.nemesis.brokers.client(async move |mut client| audit(&mut client, &oracle).await);
    audited.unwrap_or_else(|violation| panic!("{violation}"));
}
