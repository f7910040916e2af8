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
/// not tell whether a copy is all that there is.
///
/// # Errors
/// When the log cannot move.
pub(crate) fn request(
    shard: &Shard,
    key: PartitionKey,
    to: usize,
    all_there: bool,
) -> Result<(), Immovable> {
    if shard.partitions.is_offline(key) {
        return Err(Immovable::Offline);
    }
    let partition = shard.partitions.find(key).ok_or(Immovable::NotHere)?;
    if partition.log.is_offline().is_some() {
        return Err(Immovable::Offline);
    }
    if shard.logs.relocations.target_of(key) == Some(to) {
        return Ok(());
    }
    let was_moving = shard.logs.relocations.cancel(key);
    let target = shard.partitions.directory(to).ok_or(Immovable::Offline)?;
    let is_there = partition.log.directory().parent() == Some(target.directory());
    // A move that cannot be cancelled any more may still take it away.
    if is_there && !was_moving {
        return Ok(());
    }
    if !is_there && !all_there {
        return Err(Immovable::Offline);
    }
    let relocation = Rc::new(Relocation::new(&partition.log, target));
    shard.logs.relocations.add(Move { key, to, relocation });
    Ok(())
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
        let pace = |bytes: u64| {
            let (throttle, now) = (&shard.replication.throttles.moved, shard.reactor.now());
            throttle.take(bytes as usize, now);
            throttle.pause(now).unwrap_or_default()
        };
        match relocation.run(&pace).await {
            Ok(true) => {
                let note = move |shard: &Rc<Shard>| {
                    shard.logs.dirs.borrow_mut().moved(key, to);
                    std::future::ready(())
                };
                shard.router.call(&shard, CONTROLLER_SHARD, note).await;
                info!(name, "the log has moved to {}", directory.display());
            }
            Ok(false) => info!(name, "its move to {} was cancelled", directory.display()),
            Err(error) => {
                error!(name, "the log does not move to {}: {error}", directory.display());
            }
        }
        shard.logs.relocations.end_first();
    }
}
