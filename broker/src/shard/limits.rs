//! How shards share broker-wide limits.

use ringlane_config::{BrokerConfig, default_request_memory};
use ringlane_reactor::{AddressBook, Reactor, SharedPool};
use ringlane_remote::TieringPools;
use ringlane_storage::CleanerConfig;

/// What compaction reads and writes at once, at least: 0 is a setting.
const IO_BUFFER_BYTES_MIN: u64 = 1024;

/// What the shards of a broker borrow from, so that one busy shard can use what idle ones do not.
#[derive(Clone, Default)]
pub(crate) struct Pools {
    /// The memory for key maps, and the cleaners' rate.
    pub(super) compaction: SharedPool,
    /// The rate of moves between log directories.
    pub(super) relocation: SharedPool,
    /// The memory for requests and responses, by [`super::memory::Pool`].
    pub(super) requests: [SharedPool; 5],
    /// The memory for large compressed batches of producers, and of the cleaners.
    pub(super) decompression: [SharedPool; 2],
    /// The memory for write buffers and caches of batches.
    pub(super) log_buffers: SharedPool,
    /// What readers have brought into the page cache.
    pub(super) cold_pages: ringlane_storage::ColdPages,
    /// The disk cache and the rates of tiered storage.
    pub(super) tiering: TieringPools,
    /// The addresses of other nodes, so that one shard's lookup serves all.
    pub(super) addresses: AddressBook,
    /// The links to followers, which the streams of all shards share.
    pub(super) follower_links: super::replication::follower_links::FollowerLinks,
    /// The replication throttles of leaders and of followers.
    pub(super) sent: super::replication::throttles::Throttle,
    pub(super) received: super::replication::throttles::Throttle,
}

/// Returns `ringlane.memory.bytes`, or what the container or the host has.
pub(crate) fn memory_bytes(config: &BrokerConfig, reactor: &Reactor) -> Option<u64> {
    u64::try_from(config.memory_bytes).ok().or_else(|| reactor.memory_limit())
}

/// Returns what the requests and responses of all `shards` may hold together.
pub(super) fn request_memory(config: &BrokerConfig, shards: u16) -> u64 {
    let all = match config.queued_max_request_bytes {
        ..=0 => default_request_memory(shards),
        limit => limit.unsigned_abs(),
    };
    all.max(2 * u64::from(config.socket_request_max_bytes.unsigned_abs()))
}

/// Returns the capacities of [`Pools::decompression`]. Producers must not wait for a cleaner, which
/// gets little of a busy shard.
pub(super) fn decompression_memory(config: &BrokerConfig) -> [u64; 2] {
    let all = config.decompression_bytes.unsigned_abs();
    [all - all / 4, (all / 4).max(1)]
}

/// Returns the limits of the cleaners of all shards together.
pub(crate) fn cleaner_config(config: &BrokerConfig) -> CleanerConfig {
    CleanerConfig {
        dedupe_buffer_bytes: config.log_cleaner_dedupe_buffer_size as u64,
        load_factor: config.log_cleaner_io_buffer_load_factor,
        io_buffer_bytes: (config.log_cleaner_io_buffer_size as u64).max(IO_BUFFER_BYTES_MIN),
        io_max_bytes_per_second: config.log_cleaner_io_max_bytes_per_second,
        backoff_ms: config.log_cleaner_backoff_ms as u64,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_held_up_to_the_bound_or_where_there_is_none_to_ours() {
        let share = |queued_max_request_bytes| {
            let config = BrokerConfig { queued_max_request_bytes, ..BrokerConfig::defaults() };
            request_memory(&config, 4)
        };
        assert_eq!(share(1 << 40), 1 << 40);
        assert_eq!(share(1), 200 << 20, "two of the largest requests");
        for none in [0, -1, -2] {
            assert_eq!(share(none), 512 << 20, "{none}");
        }
    }

    #[test]
    fn compaction_always_has_something_to_read_into() {
        let bytes = |log_cleaner_io_buffer_size| {
            let config = BrokerConfig { log_cleaner_io_buffer_size, ..BrokerConfig::defaults() };
            cleaner_config(&config).io_buffer_bytes
        };
        assert_eq!((bytes(8192), bytes(1024), bytes(0)), (8192, 1024, 1024));
    }
}
