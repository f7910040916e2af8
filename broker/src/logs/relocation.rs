//! Moves logs between the log directories of this broker (KIP-113), on each shard one after the
//! other. The log that is copied is served all the while.

use std::rc::Rc;

use ringlane_storage::{Relocation, partition_directory_name};
use tracing::{error, info};

use crate::partition::PartitionKey;
use crate::shard::{CONTROLLER_SHARD, Move, Shard};

/// Why a log cannot move.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Immovable {
    /// The shard does not have it, or not yet.
    NotHere,
    /// The log is offline, or one of the directories.
    Offline,
}

/// Has the log of a partition move to the directory `to`, on the shard that owns it. Ends its move
/// to another one. No move begins unless `all_there`, every directory: after a crash a start could
/// not tell whether a copy is all that there is. Returns whether the log is moving now.
///
/// # Errors
/// When the log cannot move.
pub(super) fn request(
    shard: &Shard,
    key: PartitionKey,
    to: usize,
    all_there: bool,
) -> Result<bool, Immovable> {
    if shard.partitions.is_offline(key) {
        return Err(Immovable::Offline);
    }
    let partition = shard.partitions.find(key).ok_or(Immovable::NotHere)?;
    if partition.log.is_offline().is_some() {
        return Err(Immovable::Offline);
    }
    if shard.logs.relocations.target_of(key) == Some(to) {
        return Ok(true);
    }
    let was_moving = shard.logs.relocations.cancel(key);
    let target = shard.partitions.directory(to).ok_or(Immovable::Offline)?;
    let is_there = partition.log.directory().parent() == Some(target.directory());
    // A move that cannot be cancelled any more may still take it away.
    if is_there && !was_moving {
        return Ok(false);
    }
    if !is_there && !all_there {
        return Err(Immovable::Offline);
    }
    let relocation = Rc::new(Relocation::new(&partition.log, target));
    shard.logs.relocations.add(Move { key, to, relocation });
    Ok(true)
}

/// Moves the shard's logs as requested, for as long as the shard lives.
pub(crate) async fn run(shard: Rc<Shard>) {
    loop {
        let Move { key, to, relocation } = shard.logs.relocations.first().await;
        let name = shard
            .partitions
            .find(key)
            .map(|partition| partition_directory_name(&partition.topic, partition.key.1));
        let name = name.unwrap_or_default();
        let directory = relocation.directory().to_path_buf();
        let movers = &shard.logs.relocations.movers;
        let pace = |bytes: u64| {
            let (throttle, now) = (&shard.replication.throttles.moved, shard.reactor.now());
            throttle.take((bytes * movers.sharers()) as usize, now);
            throttle.pause(now).unwrap_or_default()
        };
        let loan = movers.borrow(0, 0);
        let outcome = relocation.run(&pace).await;
        drop(loan);
        // Before the controller's shard hears of it, and asks whether the log is still moving.
        shard.logs.relocations.end_first();
        // A log that leaves this shard may make the copy fail.
        let has_moved =
            outcome.as_ref().ok().copied().or(relocation.is_cancelled().then_some(false));
        let note = move |shard: &Rc<Shard>| {
            note_end(shard, key, to, has_moved);
            std::future::ready(())
        };
        shard.router.call(&shard, CONTROLLER_SHARD, note).await;
        match outcome {
            Ok(true) => info!(name, "the log has moved to {}", directory.display()),
            Ok(false) => info!(name, "its move to {} was interrupted", directory.display()),
            Err(error) => {
                error!(name, "the log does not move to {}: {error}", directory.display());
            }
        }
    }
}

/// Runs on the controller's shard. `has_moved` is `None` after an error, and false for a move that
/// was interrupted: that one starts again if it is still requested.
fn note_end(shard: &Shard, key: PartitionKey, to: usize, has_moved: Option<bool>) {
    if has_moved == Some(true) {
        shard.logs.dirs.borrow_mut().moved(key, to);
    }
    let moves = &shard.logs.requested_moves;
    let mut all = moves.all.borrow_mut();
    if let Some(requested) = all.get_mut(&key).filter(|requested| requested.to == to) {
        requested.shard = None;
        if has_moved.is_none() {
            all.remove(&key);
        }
        moves.changed.notify_all();
    }
}
