//! Runs two short lives; the second one finds the files of the first. It crashes at every single
//! operation that writes or syncs.

use ringlane_reactor::Rng;
use ringlane_reactor::sim::{CrashKind, Options};

use crate::common::{each_seed, seeds};
use crate::roles::Role;
use crate::world::{Life, World};
use crate::write_once::{Load, each_broker_load, each_load};

const SEEDS: u64 = 4;
const LIVES: usize = 2;
const STEPS: usize = 10;

struct Plan {
    seed: u64,
    roles: Vec<Role>,
    lives: Vec<Life>,
    load: Load,
}

impl Plan {
    fn draw(seed: u64, load: Load) -> Self {
        let mut rng = Rng::new(seed ^ 0xe5e7);
        let roles = Role::draw(&mut rng);
        let lives = (0..LIVES).map(|_| Life::draw(&mut rng, STEPS)).collect();
        Self { seed, roles, lives, load }
    }

    /// Runs the lives up to the one that crashes, if one does. Returns how many operations each
    /// had.
    fn run(&self, cut: Option<(usize, u64, CrashKind)>) -> Vec<u64> {
        let mut world = World::new(Options::seed(self.seed), self.roles.clone(), 2);
        world.load = self.load.clone();
        let mut operations = Vec::new();
        for (number, life) in self.lives.iter().enumerate() {
            match cut {
                Some((cut_life, at, kind)) if cut_life == number => {
                    world.live(Life { kind, ..*life }, Some(at));
                    break;
                }
                _ => operations.push(world.live(*life, None)),
            }
        }
        world.finish(1 + self.seed as u16 % 2);
        operations
    }
}

fn cut_everywhere(seed: u64, load: Load) {
    let plan = Plan::draw(seed, load);
    let operations = plan.run(None);
    for (life, count) in operations.into_iter().enumerate() {
        for at in 0..count {
            for kind in [CrashKind::Process, CrashKind::Power] {
                plan.run(Some((life, at, kind)));
            }
        }
    }
}

#[test]
fn a_cut_at_any_operation_takes_nothing_that_was_told() {
    each_seed("crash", seeds(SEEDS), |seed| cut_everywhere(seed, Load::default()));
}

#[test]
fn a_cut_at_any_operation_takes_nothing_that_was_written_once() {
    each_load(seeds(SEEDS / 2), cut_everywhere);
}

#[test]
fn a_cut_at_any_operation_takes_nothing_from_a_broker() {
    each_broker_load(seeds(SEEDS / 2), cut_everywhere);
}
