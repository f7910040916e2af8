//! Decides at startup whether the drive of a log directory syncs a segment so fast that busy
//! partitions write each byte once.

use std::io;
use std::path::Path;
use std::time::Duration;

use ringlane_config::{DriveSpeed, write_once_config};
use ringlane_reactor::{Device, DirectFile, OpenOptions, Reactor};
use ringlane_storage::WriteOnceConfig;

use crate::shard::Shard;

/// Below this, the remainder and the file system's own log cost as much as the journal.
const FAST_PENDING_BYTES: u64 = 12 << 10;
/// An append with its sync is three or four durable writes, unless the file system does more.
const FAST_SYNC: Duration = Duration::from_micros(300);
/// Their lower quartile counts, since the host is busy at startup.
const SAMPLES: usize = 16;
/// A drive that needs longer for the samples is not waited for.
const SAMPLING_MAX: Duration = Duration::from_millis(10);

/// Returns how the logs of `directory` bypass the journal, and logs it.
pub(super) async fn choose(shard: &Shard, directory: &Path) -> WriteOnceConfig {
    let mut config = write_once_config(&shard.config);
    if shard.config.journal_bypass_bytes < 0 {
        return config;
    }
    let (is_fast, reason) = match shard.config.journal_bypass_drive {
        DriveSpeed::Fast => (true, "ringlane.journal.bypass.drive=fast".to_owned()),
        DriveSpeed::Slow => (false, "ringlane.journal.bypass.drive=slow".to_owned()),
        _ if !config.follows_device => return config,
        _ => match measure(&shard.reactor, directory).await {
            Ok(times) => {
                let [commit, sync] = [times.commit, times.sync].map(|time| time.as_micros());
                let reason = format!("a journal write takes {commit} µs, a segment sync {sync} µs");
                (times.are_fast(), reason)
            }
            Err(error) => {
                let directory = directory.display();
                tracing::warn!(%directory, "cannot measure the drive, assuming slow: {error}");
                return config;
            }
        },
    };
    let directory = directory.display();
    if is_fast {
        config.pending_bytes_min = config.pending_bytes_min.min(FAST_PENDING_BYTES);
        tracing::info!(%directory, "fast drive ({reason}): busy partitions write each byte once");
    } else {
        tracing::info!(%directory, "slow drive ({reason}): small batches go through the journal");
    }
    config
}

/// How long the two ways to make a block durable take.
struct Times {
    /// One write to a block that the file has, as in the journal.
    commit: Duration,
    /// An append and its sync, as in a segment.
    sync: Duration,
}

impl Times {
    fn are_fast(&self) -> bool {
        self.commit < Device::FAST_COMMIT && self.sync < FAST_SYNC
    }
}

async fn measure(reactor: &Reactor, directory: &Path) -> io::Result<Times> {
    let (disk, path) = (reactor.disk(), directory.join(".probe-sync"));
    let file = disk.open_direct(&path, OpenOptions::CREATE_EMPTY).await?;
    let measuring = async {
        let sync = sample(reactor, &file, true).await?;
        Ok(Times { commit: sample(reactor, &file, false).await?, sync })
    };
    let times = measuring.await;
    // The next startup reuses a file that stays.
    _ = disk.remove_file(&path).await;
    times
}

async fn sample(reactor: &Reactor, file: &DirectFile, appends: bool) -> io::Result<Duration> {
    const BYTES: usize = DirectFile::BLOCK_BYTES;
    let (mut buffer, mut samples) = (reactor.direct_buffer(BYTES), Vec::new());
    // The first sync also commits the new file, and whatever the startup has written.
    while samples.len() < SAMPLES && samples.iter().skip(1).sum::<Duration>() < SAMPLING_MAX {
        let began = reactor.now();
        let written;
        (written, buffer) = match appends {
            true => file.write(buffer, BYTES, (samples.len() * BYTES) as u64).await,
            false => file.write_durable(buffer, BYTES, 0).await,
        };
        written?;
        if appends {
            file.sync_data().await?;
        }
        samples.push(reactor.now() - began);
    }
    samples.sort_unstable();
    Ok(samples[samples.len() / 4])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn are_fast(commit_micros: u64, sync_micros: u64) -> bool {
        let [commit, sync] = [commit_micros, sync_micros].map(Duration::from_micros);
        Times { commit, sync }.are_fast()
    }

    #[test]
    fn a_virtual_disk_is_slow_at_its_best_and_a_drive_in_memory_is_fast_at_its_worst() {
        assert!(!are_fast(96, 179) && !are_fast(66, 134));
        assert!(are_fast(49, 191));
    }
}
