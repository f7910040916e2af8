//! Fits the defaults of the memory bounds into the broker's budget: `ringlane.memory.bytes`, the
//! limit of its container, or the memory of its host. What an operator sets wins.

use super::load::Loaded;

const MIB: u64 = 1 << 20;
const REQUESTS: &str = "queued.max.request.bytes";
const LOG_BUFFERS: &str = "ringlane.log.buffer.bytes";
const PAGE_CACHE: &str = "ringlane.fetch.page.cache.bytes";
const JOURNAL_GROUP: &str = "ringlane.journal.group.bytes";
/// What the write buffers of a shard take in one log directory.
const WRITE_BUFFER_BYTES: u64 = 80 * MIB;
/// With so much for each shard, the caches of tiered storage have their full size.
const REMOTE_BYTES: u64 = 182 * MIB;

/// Returns the bound on requests and responses where `queued.max.request.bytes` does not say.
pub fn default_request_memory(shards: u16) -> u64 {
    (512 * MIB).max(64 * MIB * u64::from(shards))
}

impl Loaded {
    /// Lowers the bounds that are not given to what a process of `shards` shards may take of
    /// `memory_bytes`. Returns those that it lowered, as `key=value`.
    pub fn fit_into(&mut self, memory_bytes: u64, shards: u16) -> Vec<String> {
        let (config, count) = (&self.config, u64::from(shards.max(1)));
        let is_given = |key: &str| self.given.contains_key(key);
        let number = |value: i32| u64::from(value.unsigned_abs());
        let largest_batch = 2 * MIB.max(number(config.message_max_bytes) / 2 + MIB / 4);
        let own_buffers = (config.segment_direct_bytes.unsigned_abs() / 2).saturating_mul(3);
        let own_buffers =
            own_buffers.saturating_add(config.tail_bytes.unsigned_abs() + WRITE_BUFFER_BYTES);
        let journals = count * config.log_directories().len().max(1) as u64;
        let buffers = own_buffers.saturating_mul(journals);
        let has_cache_sizes =
            is_given("ringlane.tail.bytes") || is_given("ringlane.segment.direct.bytes");
        // The pool would shrink a given size, too. Without it, the other cache has its own bound.
        let unpooled = |bytes: i64| if has_cache_sizes { bytes.unsigned_abs() } else { 0 };
        let remote = u64::from(config.remote_log_storage_system_enable) * count * REMOTE_BYTES;
        let rest_buffers = if config.has_rest_proxy() { config.rest_memory_bytes() } else { 0 };
        // Each setting with its default, the part of the memory that it may take, and its least.
        let bounds = [
            (REQUESTS, default_request_memory(shards), 4, 8 * MIB),
            // Two of the largest requests always fit.
            ("socket.request.max.bytes", number(config.socket_request_max_bytes), 8, largest_batch),
            ("fetch.max.bytes", number(config.fetch_max_bytes), 8, 2 * MIB),
            (
                "log.cleaner.dedupe.buffer.size",
                config.log_cleaner_dedupe_buffer_size as u64,
                8,
                MIB,
            ),
            (LOG_BUFFERS, if has_cache_sizes { 0 } else { buffers }, 4, 0),
            ("ringlane.tail.bytes", unpooled(config.tail_bytes), 16 * count, 0),
            ("ringlane.segment.direct.bytes", unpooled(config.segment_direct_bytes), 16 * count, 0),
            (
                "ringlane.receive.buffer.bytes",
                number(config.receive_buffer_bytes),
                32 * count,
                65_536,
            ),
            (
                "ringlane.segment.direct.max.bytes",
                config.segment_direct_max_bytes.unsigned_abs(),
                if has_cache_sizes { 16 } else { 8 } * journals,
                0,
            ),
            // What a journal holds may also be unwritten in the page cache.
            (
                "ringlane.journal.max.bytes",
                config.journal_max_bytes.unsigned_abs(),
                4 * journals,
                0,
            ),
            (PAGE_CACHE, config.fetch_page_cache_bytes as u64, 4, 16 * MIB),
            // An eighth, since a body is copied into its batch.
            ("ringlane.rest.buffer.bytes", rest_buffers, 16, 12 * MIB),
            // An eighth, for three buffers each.
            (JOURNAL_GROUP, number(config.journal_group_bytes), 24 * journals, 65_536),
            ("ringlane.decompression.bytes", config.decompression_bytes.unsigned_abs(), 16, MIB),
            ("ringlane.remote.memory.bytes", remote, 8, 0),
            // A sixteenth, for 500 bytes in a session and as many without one.
            (
                "ringlane.fetch.session.max.partitions",
                number(config.fetch_session_partitions_max),
                16 * 1000 * count,
                1000,
            ),
            // A sixty-fourth, for 24 bytes each.
            (
                "ringlane.share.session.max.partitions",
                number(config.share_session_partitions_max),
                64 * 24 * count,
                10_000,
            ),
            (
                "ringlane.metrics.max.client.bytes",
                number(config.telemetry_kept_bytes_max),
                64 * count,
                MIB,
            ),
        ];
        let mut lowered = Vec::new();
        for (key, default, part, least) in bounds {
            let fitting = (memory_bytes / part).max(least);
            if fitting < default && !self.given.contains_key(key) {
                let set = self.config.set(key, &fitting.to_string());
                set.expect("less than the default and not below the least");
                lowered.push(format!("{key}={fitting}"));
            }
        }
        // The page cache is the only bound that is not the process's memory, so it also grows.
        if !self.given.contains_key(PAGE_CACHE) {
            let quarter = i64::try_from(memory_bytes / 4).expect("a quarter of 64 bits");
            self.config.fetch_page_cache_bytes = self.config.fetch_page_cache_bytes.max(quarter);
        }
        lowered
    }
}

#[cfg(test)]
mod tests {
    use crate::load;

    #[test]
    fn a_large_limit_lowers_nothing() {
        let mut loaded = load(None, &[]).expect("defaults");
        let before = loaded.config.clone();
        assert_eq!(loaded.fit_into(16 << 30, 4), [""; 0]);
        assert_eq!(loaded.config, before);
    }

    #[test]
    fn the_bound_on_cached_pages_grows_with_the_host_unless_it_is_given() {
        let given = ["ringlane.fetch.page.cache.bytes=1073741824".to_owned()];
        for (given, bound) in [(&[][..], 128 << 30), (&given, 1 << 30)] {
            let mut loaded = load(None, given).expect("good");
            loaded.fit_into(512 << 30, 64);
            assert_eq!(loaded.config.fetch_page_cache_bytes, bound);
        }
    }

    #[test]
    fn a_small_limit_lowers_what_is_not_given() {
        let given = ["fetch.max.bytes=50000000".to_owned()];
        let mut loaded = load(None, &given).expect("good");
        let lowered = loaded.fit_into(512 << 20, 2);
        assert!(lowered.contains(&format!("queued.max.request.bytes={}", 128 << 20)));
        assert_eq!(loaded.config.socket_request_max_bytes, 64 << 20);
        assert_eq!(loaded.config.log_buffer_bytes, 128 << 20);
        assert_eq!(loaded.config.fetch_max_bytes, 50_000_000, "an operator knows better");
    }

    #[test]
    fn the_buffers_of_webhooks_do_not_grow_with_the_shards() {
        for (memory_bytes, shards, expected) in
            [(384 << 20, 1, 24 << 20), (384 << 20, 32, 24 << 20), (64 << 30, 32, 768 << 20)]
        {
            let mut loaded = load(None, &["ringlane.webhook.listener=:1".into()]).expect("good");
            loaded.fit_into(memory_bytes, shards);
            assert_eq!(loaded.config.rest_memory_bytes(), expected);
        }
    }

    #[test]
    fn the_journals_of_many_shards_keep_to_an_eighth() {
        let mut loaded = load(None, &["log.dirs=/a,/b".to_owned()]).expect("good");
        loaded.fit_into(768 << 20, 32);
        assert_eq!(loaded.config.journal_group_bytes * 3 * 64, 96 << 20);
    }

    #[test]
    fn what_each_shard_may_keep_does_not_grow_with_the_shards() {
        let tiered = ["remote.log.storage.system.enable=true", "ringlane.remote.url=file:///store"];
        for shards in [8, 64] {
            let mut loaded = load(None, &tiered.map(String::from)).expect("good");
            loaded.fit_into(8 << 30, shards);
            let (config, shards) = (&loaded.config, i64::from(shards));
            let of_each = 1000 * i64::from(config.fetch_session_partitions_max)
                + 24 * i64::from(config.share_session_partitions_max)
                + i64::from(config.telemetry_kept_bytes_max);
            assert!(shards * of_each <= 768 << 20, "{shards} shards");
            assert_eq!(
                (config.remote_memory_bytes, config.decompression_bytes),
                (1 << 30, 1 << 29)
            );
        }
    }

    #[test]
    fn no_lowered_default_overrules_a_setting() {
        let given =
            ["message.max.bytes=30000000", "ringlane.tail.bytes=1000000000"].map(String::from);
        let mut loaded = load(None, &given).expect("good");
        loaded.fit_into(64 << 20, 32);
        assert!(loaded.config.socket_request_max_bytes > 30_000_000);
        assert_eq!(loaded.config.log_buffer_bytes, -1);
        assert_eq!(loaded.config.segment_direct_bytes, 128 << 10, "the other cache still shrinks");
    }

    #[test]
    fn every_limit_leaves_settings_that_are_allowed() {
        for memory_bytes in [0, 1 << 20, 64 << 20, 1 << 30] {
            for shards in [1, 64, u16::MAX] {
                let mut loaded = load(None, &[]).expect("defaults");
                loaded.fit_into(memory_bytes, shards);
                assert!(loaded.config.socket_request_max_bytes >= 2 << 20);
            }
        }
    }
}
