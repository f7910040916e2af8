//! Crashes at every kind of write and sync, with logs that share the managers of one to three
//! shards. Some logs are durable and some are not; some are compacted, truncated or deleted from.
//! The journals are recycled again and again, and each life has another number of shards. The rules
//! in `invariants/` hold for every seed. `RINGLANE_SEED` replays one, `RINGLANE_SEEDS` runs that
//! many.

mod acknowledged;
#[path = "../common/mod.rs"]
mod common;
mod every_operation;
mod found;
mod full_disk;
mod invariants;
mod lies;
mod lost;
mod process;
mod roles;
mod scenarios;
mod steps;
mod work;
mod world;
mod write_once;

use ringlane_reactor::Rng;
use ringlane_reactor::sim::Options;

use common::seeds;
use roles::Role;
use world::{Life, World};
use write_once::Load;

const SEEDS: u64 = 80;
/// 9164, 12514 and 29862: `log verify` left to the operator a torn snapshot that the start removes,
/// or writes anew.
const FOUND: [u64; 3] = [9164, 12514, 29862];
const LIVES: usize = 4;
const STEPS: usize = 90;
/// A crash comes at one of this many operations of a life.
const CUT_MAX: u64 = 400;

fn run(seed: u64, load: Load) {
    let mut options = Options::seed(seed);
    let mut rng = Rng::new(seed ^ 0xc4a5);
    options.disk.sector_bytes = if rng.one_in(2) { 512 } else { 4096 };
    let mut world = World::new(options, Role::draw(&mut rng), 2 + rng.below(3) as u32);
    world.load = load;
    for _ in 0..LIVES {
        let life = Life::draw(&mut rng, STEPS);
        world.live(life, Some(rng.below(CUT_MAX)));
    }
    world.finish(1 + rng.below(3) as u16);
}

#[test]
fn a_crash_takes_nothing_that_was_told() {
    common::each_seed("crash", seeds(SEEDS).chain(FOUND), |seed| run(seed, Load::default()));
}

#[test]
fn a_crash_takes_nothing_that_was_written_once() {
    write_once::each_load(seeds(SEEDS), run);
    if seeds(SEEDS).count() as u64 >= SEEDS {
        assert_eq!(steps::unreached(), [""; 0]);
    }
}

#[test]
fn a_crash_takes_nothing_from_a_broker() {
    write_once::each_broker_load(seeds(SEEDS), run);
}
