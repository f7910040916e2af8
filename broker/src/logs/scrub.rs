//! Has the shard's logs scrubbed in the background, within `ringlane.scrub.bytes.per.second`.
//!
//! A pass may take longer than the broker runs, so its position is kept in
//! `journal/shard-<n>.scrub` of the first log directory that works. Losing it only repeats work.

use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{Offset, PartitionIndex, TopicId};
use ringlane_reactor::{Device, race};
use ringlane_storage::journal::journal_directory;
use ringlane_storage::{ScrubReport, Scrubber};
use tracing::debug;

use crate::partition::PartitionKey;
use crate::shard::Shard;

/// Each save syncs a file, so small segments share one.
const SAVE_INTERVAL: Duration = Duration::from_secs(2);
const FILE_BYTES_MAX: u64 = 256;
/// A block each for the file, its inode and its directory, and the file system's own journal.
const SAVE_COST_BYTES: u64 = 16 << 10;

/// The content of the file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Progress {
    /// When the last whole pass ended, by the wall clock. 0 before the first.
    ended_ms: i64,
    /// Where the pass that is under way goes on.
    next: Option<(PartitionKey, Offset)>,
}

impl Progress {
    fn encode(self) -> String {
        let next = self.next.map(|((topic, partition), offset)| {
            format!(" {:032x} {} {}", u128::from_be_bytes(topic.0), partition.0, offset.0)
        });
        format!("{}{}\n", self.ended_ms, next.unwrap_or_default())
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = str::from_utf8(bytes).ok()?.split_whitespace();
        let ended_ms = fields.next()?.parse().ok()?;
        let Some(topic) = fields.next() else { return Some(Self { ended_ms, next: None }) };
        let topic = TopicId(u128::from_str_radix(topic, 16).ok()?.to_be_bytes());
        let key = (topic, PartitionIndex(fields.next()?.parse().ok()?));
        Some(Self { ended_ms, next: Some((key, Offset(fields.next()?.parse().ok()?))) })
    }

    async fn load(shard: &Shard) -> Option<Self> {
        let (_, path) = file(shard)?;
        Self::decode(&shard.reactor.disk().read(&path, FILE_BYTES_MAX).await.ok()?)
    }

    async fn save(self, shard: &Shard) {
        let Some((device, path)) = file(shard) else { return };
        device.wait_while_hung().await;
        device.admit_write(SAVE_COST_BYTES).await;
        if let Err(error) = shard.reactor.disk().replace(&path, self.encode().as_bytes()).await {
            debug!(path = %path.display(), %error, "the scrubber's position is not saved");
        }
    }
}

fn file(shard: &Shard) -> Option<(Device, PathBuf)> {
    let (_, logs) = shard.partitions.directories().find(|(_, it)| it.is_online())?;
    let name = format!("shard-{}.scrub", shard.reactor.shard().0);
    Some((logs.device().clone(), journal_directory(logs.directory()).join(name)))
}

/// Scrubs until the shard closes, as the settings say.
pub(crate) async fn run(shard: Rc<Shard>) {
    let Ok(bytes_per_second @ 1..) = u64::try_from(shard.config.scrub_bytes_per_second) else {
        return;
    };
    let interval = Duration::from_millis(shard.config.scrub_interval_ms.max(0) as u64);
    let scrubber = Scrubber::new(bytes_per_second);
    let passes = async {
        let mut progress = Progress::load(&shard).await.unwrap_or_default();
        shard.logs.scrub_ended_ms.set(Some(progress.ended_ms));
        if progress.next.is_some() {
            finish_pass(&shard, &scrubber, &mut progress).await;
        }
        loop {
            let began = shard.reactor.now();
            finish_pass(&shard, &scrubber, &mut progress).await;
            shard.reactor.sleep_until(began + interval).await;
            shard.reactor.yield_now().await;
        }
    };
    race(passes, shard.lifecycle.closing.notified()).await;
}

async fn finish_pass(shard: &Shard, scrubber: &Scrubber, progress: &mut Progress) {
    let (start, mut saved_at) = (progress.next, shard.reactor.now());
    // Holding the logs would keep deleted ones in memory until the end of the pass.
    let mut keys = Vec::from_iter(shard.partitions.all().iter().map(|partition| partition.key));
    keys.retain(|key| start.is_none_or(|(first, _)| *key >= first));
    keys.sort_unstable();
    for key in keys {
        let Some(log) = shard.partitions.find(key).map(|it| it.log.clone()) else { continue };
        let from = start.filter(|(first, _)| key == *first).map_or(Offset::ZERO, |it| it.1);
        let passed = async |next, report: ScrubReport| {
            shard.metrics.scrubbed_bytes.add(report.bytes);
            shard.metrics.damaged_ranges_found.add(report.damaged_ranges);
            if shard.reactor.now() >= saved_at + SAVE_INTERVAL {
                progress.next = Some((key, next));
                progress.save(shard).await;
                saved_at = shard.reactor.now();
            }
        };
        scrubber.scrub_from(&log, from, passed).await;
    }
    progress.ended_ms = shard.reactor.wall_clock_ms();
    shard.logs.scrub_ended_ms.set(Some(progress.ended_ms));
    // A pass that was too short to be saved is repeated at once after a restart.
    if progress.next.take().is_some() {
        progress.save(shard).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_survives_its_file_and_damage_resets_it() {
        for next in [None, Some(((TopicId([7; 16]), PartitionIndex(3)), Offset(90)))] {
            let progress = Progress { ended_ms: 5, next };
            assert_eq!(Progress::decode(progress.encode().as_bytes()), Some(progress));
        }
        for damaged in [&b""[..], b"\0\0", b"5 07", b"5 x 1 2", b"\xff"] {
            assert_eq!(Progress::decode(damaged), None);
        }
    }
}
