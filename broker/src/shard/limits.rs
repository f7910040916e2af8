//! How shards share broker-wide limits.

use ringlane_reactor::SharedPool;
use ringlane_storage::CleanerConfig;

use crate::config::{BrokerConfig, HELD_BYTES_MAX};

/// What compaction reads and writes at once, at least: 0 is a setting.
const IO_BUFFER_BYTES_MIN: u64 = 1024;

/// What the shards of a broker borrow from, so that one busy shard can use what idle ones do not.
#[derive(Clone, Default)]
pub(crate) struct Pools {
    /// The memory for key maps, and the cleaners' rate.
    pub(super) compaction: SharedPool,
    /// The rate of moves between log directories.
    pub(super) relocation: SharedPool,
}

/// Returns what the connections of one of `shards` may hold.
pub(super) fn held_bytes_share(config: &BrokerConfig, shards: u16) -> i64 {
    let all = match config.queued_max_request_bytes {
        ..=0 => HELD_BYTES_MAX.into(),
        limit => limit,
    };
    // A shard can always take the largest request beside another's.
    (all / i64::from(shards)).max(2 * i64::from(config.socket_request_max_bytes))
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
            held_bytes_share(&config, 2)
        };
        assert_eq!(share(1 << 40), 1 << 39);
        assert_eq!(share(1), 200 << 20, "two of the largest requests");
        for none in [0, -1, -2] {
            assert_eq!(share(none), 256 << 20, "{none}");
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
