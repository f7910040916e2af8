//! `kill -9` of the real binary under load, again and again on one data directory: nothing that was acknowledged or shown is
//! lost, moved or changed. In half of the rounds what was not synced of the segments is damaged before the next start:
//! the journal alone must restore it. `RINGLANE_ROUNDS` says how many rounds, `RINGLANE_SEED` which.
#![expect(
    clippy::disallowed_types,
    reason = "threads of a test share what they were told, outside any shard"
)]

mod audit;
mod damage;
mod ledger;
mod load;
mod rounds;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use crate::support::broker::Directory;
use crate::support::random::{number, seed};
use rounds::Rounds;

const ROUNDS: u64 = 7;

#[test]
fn what_was_acknowledged_survives() {
    let seed = seed();
    let directory = Directory::new();
    println!("seed {seed}");
    let mut rounds = Rounds::new(&directory, seed);
    for round in 0..number("RINGLANE_ROUNDS").unwrap_or(ROUNDS) {
        let outcome = catch_unwind(AssertUnwindSafe(|| rounds.run(round)));
        if let Err(panic) = outcome {
            println!(
                "seed {seed} failed in round {round}; its files stay in {}",
                directory.path("").display()
            );
            drop(rounds); // the broker's process ends
            std::mem::forget(directory);
            resume_unwind(panic);
        }
    }
}
