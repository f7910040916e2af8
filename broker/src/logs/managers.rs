//! Creates a shard's log manager for each log directory, from the broker's settings.

use std::path::Path;
use std::rc::Rc;

use ringlane_config::BrokerConfig;
use ringlane_reactor::Queue;
use ringlane_sorted::SortedMap;
use ringlane_storage::journal::JournalConfig;
use ringlane_storage::{IoConfig, LogManager, LogManagerConfig, OpenLogs, SharedResources};

use super::journal_size;
use super::offline::watch;
use super::recovery::FoundDirectory;
use crate::shard::Shard;

/// Returns the managers by the index of their directory, and watches each for a failure.
pub(super) fn create(
    shard: &Rc<Shard>,
    open: &[FoundDirectory],
    largest_batch: u64,
) -> SortedMap<usize, LogManager> {
    let config = manager_config(shard, open.len());
    // Most of a shard's logs are in its home directory, so equal parts would go unused.
    let open_logs = OpenLogs::new(shard.descriptors.logs_of_each(shard.reactor.shard_count(), 1));
    let buffer_bytes = u64::try_from(shard.config.log_buffer_bytes).ok();
    let shared = SharedResources {
        open_logs: Some(open_logs),
        cold_pages: shard.logs.cold_pages.clone(),
        cold_page_bytes: shard.config.fetch_page_cache_bytes.unsigned_abs(),
        buffer_memory: buffer_bytes.map(|bytes| (shard.logs.buffer_memory.clone(), bytes)),
    };
    let files_max =
        shard.descriptors.journal_files_of_each(shard.reactor.shard_count(), open.len());
    let logs = open.iter().map(|open| {
        let (recovered, mut config) = (open.recovered.clone(), config.clone());
        config.io = io_config(&shard.config, shard.reactor.shard().0.into(), open.index);
        if shard.config.journal_auto_size
            && let Ok(space) = shard.reactor.disk().space(&open.path)
        {
            let shards = shard.reactor.shard_count();
            config.journal =
                journal_size::fit(config.journal, space.total_bytes, shards, largest_batch);
            let bytes_max = shard.config.journal_max_bytes.unsigned_abs();
            config.io.journal_files_max =
                journal_size::files_max(config.journal, bytes_max, space.total_bytes, shards)
                    .min(files_max);
        }
        let logs = LogManager::new(&shard.reactor, &open.path, recovered, config, shared.clone());
        if shard.reactor.shard().0 == 0
            && let Some(bytes_per_second) = measured_bandwidth(&open.path)
        {
            logs.device().assume_bandwidth(bytes_per_second);
        }
        logs.keep_records(&open.refused);
        let watch = watch(shard.clone(), open.index, logs.clone());
        shard.reactor.spawn(Queue::Background, watch).detach();
        (open.index, logs)
    });
    logs.collect()
}

/// Returns what `ringlane tune disk` has measured. The start has warned of a file that is unusable.
fn measured_bandwidth(directory: &Path) -> Option<u64> {
    let text = ringlane_reactor::read_to_string(&ringlane_tuning::disk::profile_path(directory));
    ringlane_tuning::disk::parse_bandwidth(&text.ok()?)
}

/// The crash tests of storage run with [`IoConfig::default`], so only a setting may change it.
fn io_config(config: &BrokerConfig, shard: usize, directory: usize) -> IoConfig {
    // Shard 0 keeps the reserve of every directory, and probes it.
    let is_home = shard % config.log_directories().len() == directory;
    IoConfig {
        paces_commits: config.journal_pacing,
        grows_journal: config.journal_auto_size,
        keeps_journal_sparse: !config.journal_preallocate,
        defers_space: config.journal_auto_size && config.journal_preallocate,
        defers_journal: config.journal_auto_size && shard > 0 && !is_home,
        direct_cache_bytes_max: match config.log_buffer_bytes {
            ..0 => config.segment_direct_max_bytes.unsigned_abs(),
            _ => 0,
        },
        checkpoint_base_bytes: config.checkpoint_base_bytes.unsigned_abs().into(),
        erase_interval: Some(super::erasure::interval(config)),
        reserve_bytes: config.disk_reserve_bytes.unsigned_abs(),
        ..IoConfig::default()
    }
}

fn manager_config(shard: &Shard, directories: usize) -> LogManagerConfig {
    let (config, shards) = (&shard.config, shard.reactor.shard_count());
    LogManagerConfig {
        open_logs_max: shard.descriptors.logs_of_each(shards, directories),
        journal: JournalConfig {
            // Whole blocks.
            file_bytes: (config.journal_file_bytes as u64).next_multiple_of(4096),
            files: config.journal_files as u32,
            group_bytes_max: config.journal_group_bytes as usize,
        },
        batch_cache_bytes_max: config.tail_bytes as u64,
        write_once: ringlane_config::write_once_config(config),
        ..LogManagerConfig::default()
    }
}

#[test]
fn the_default_settings_give_the_values_that_storage_crashes_with() {
    assert_eq!(io_config(&BrokerConfig::defaults(), 0, 0), IoConfig::default());
}
