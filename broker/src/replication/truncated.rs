//! Saves records that a follower must drop although they may have been committed. They go to
//! segment files under `truncated/` in the log directory, which the broker never reads.
//! `logs/erasure.rs` removes them with their topic or its retention.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use ringlane_batch::{Offset, TopicId};
use ringlane_isr::UnseenLog;
use ringlane_reactor::{Disk, OpenOptions};
use ringlane_storage::{Log, TRUNCATED_DIRECTORY};
use tracing::{error, warn};

use crate::logs::disks::id_of;
use crate::partition::Partition;
use crate::shard::Shard;

const READ_BYTES: usize = 1 << 20;

/// Durably saves the records from `from` on, unless they are known to be uncommitted.
///
/// # Errors
/// The disk's. The records must stay in the log then.
pub(crate) async fn save(shard: &Shard, partition: &Partition, from: Offset) -> io::Result<()> {
    let log = &partition.log;
    let (from, end) = (from.max(log.log_start().offset()), log.log_end().offset());
    let is_committed = from < partition.high_watermark().offset();
    // The operator allows unclean elections to end a fork, and may still want these records.
    let is_unseen = || {
        let image = shard.image.current();
        UnseenLog::all(&image, id_of(partition.key)).any(|log| log.broker == shard.broker())
    };
    let is_given_up = || partition.accepts_loss() && !is_unseen();
    if from >= end || is_given_up() || !is_committed && !may_be_fork(shard, partition) {
        return Ok(());
    }
    let directory = Box::pin(save_tail(shard, partition, from)).await?;
    let (topic, partition, path) = (&partition.topic, partition.key.1.0, directory.display());
    let saved = format!(
        "they are saved in {path} and truncated; read the files with `ringlane log dump --records` \
         before the topic's retention.ms has passed"
    );
    if is_committed {
        error!(%topic, partition, "the leader lacks committed records from offset {from}: {saved}");
    } else {
        warn!(
            %topic, partition,
            "the leader lacks records from offset {from}, which were uncommitted unless a broker \
             was restored or elected uncleanly: {saved}"
        );
    }
    Ok(())
}

/// Durably saves the records from `from` on, and returns their directory.
///
/// # Errors
/// The disk's.
pub(crate) async fn save_tail(
    shard: &Shard,
    partition: &Partition,
    from: Offset,
) -> io::Result<PathBuf> {
    let log = &partition.log;
    let (from, end) = (from.max(log.log_start().offset()), log.log_end().offset());
    // The name identifies the records, so a repeated attempt replaces the files of the first.
    let name = format!("{}.{}.{}", partition.key.0, log.epoch_at(Offset(end.0 - 1)).0, end.0);
    let disk = shard.reactor.disk();
    let write = async {
        let directory = create_directory(&disk, &log.directory(), &name).await?;
        copy(&disk, log, from..end, &directory).await.map(|()| directory)
    };
    partition.as_truncation(Box::pin(write)).await
}

/// Returns whether another replica has restarted, perhaps on a snapshot, since this one was in
/// sync. The local high watermark proves nothing then: after a crash it is seconds old.
fn may_be_fork(shard: &Shard, partition: &Partition) -> bool {
    let image = shard.image.current();
    let since = partition.in_sync_at.get().max(shard.logs.disks.generation_at_startup.get());
    let state = image.partition(&partition.topic, partition.key.1);
    let replicas = state.into_iter().flat_map(|state| &state.replicas);
    // A broker epoch is the metadata version of the registration.
    replicas
        .filter_map(|replica| image.broker(replica.broker))
        .any(|other| other.id != shard.broker() && other.epoch.unsigned_abs() > since)
}

/// Moves the segments with records from `from` on out of a faulty log that is about to be deleted.
///
/// # Errors
/// The disk's.
pub(crate) async fn save_segments(
    shard: &Shard,
    log: &Path,
    topic: TopicId,
    from: Offset,
) -> io::Result<()> {
    let disk = shard.reactor.disk();
    let entries = match disk.list(log).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        listed => listed?,
    };
    let mut names: Vec<_> = entries.into_iter().map(|entry| entry.name).collect();
    names.retain(|name| name.ends_with(".log"));
    names.sort();
    let first = names.partition_point(|name| *name <= segment_name(from)).saturating_sub(1);
    let name = format!("{topic}.faulty.{}", shard.reactor.wall_clock_ms());
    let directory = create_directory(&disk, log, &name).await?;
    for name in &names[first..] {
        disk.rename(&log.join(name), &directory.join(name)).await?;
    }
    disk.sync_file_system(&directory).await?;
    warn!(
        "a faulty log has committed records from offset {from} that the leader cannot confirm: \
         their segments are saved in {}",
        directory.display()
    );
    Ok(())
}

/// Durably creates `truncated/<log>/<name>` beside the directory `log`.
async fn create_directory(disk: &Disk, log: &Path, name: &str) -> io::Result<PathBuf> {
    let log_name = log.file_name().unwrap_or_default();
    let directory = log.with_file_name(TRUNCATED_DIRECTORY).join(log_name).join(name);
    disk.create_dir_all(&directory).await?;
    for parent in directory.ancestors().skip(1).take(3) {
        disk.sync_dir(parent).await?;
    }
    Ok(directory)
}

/// Writes one file for each segment of the log that `offsets` touches.
async fn copy(disk: &Disk, log: &Log, offsets: Range<Offset>, directory: &Path) -> io::Result<()> {
    let (mut next, temporary) = (offsets.start, directory.join("segment.tmp"));
    while next < offsets.end {
        let path = directory.join(segment_name(next));
        let end = log.segment_end(next).clamp(next.plus(1), offsets.end);
        let (file, mut position) = (disk.open(&temporary, OpenOptions::CREATE_EMPTY).await?, 0);
        while next < end {
            let read = log.read(next, READ_BYTES, offsets.end, true).await;
            let read = read.map_err(|error| io::Error::other(error.to_string()))?;
            for bytes in &read.batches {
                file.write_behind(bytes.to_vec().into(), position).await?;
                position += bytes.len() as u64;
            }
            file.sync_data().await?;
            next = read.next_offset.max(next.plus(1));
        }
        disk.rename(&temporary, &path).await?;
    }
    disk.sync_dir(directory).await
}

fn segment_name(base: Offset) -> String {
    format!("{:020}.log", base.0)
}
