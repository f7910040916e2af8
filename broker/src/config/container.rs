//! Bounds of memory that follow the limit of a container: where the host gives less than the defaults may take together, they
//! shrink with it. What an operator sets wins.

use super::load::Loaded;

/// The bound on held bytes where `queued.max.request.bytes` does not say, for the whole broker.
pub(crate) const HELD_BYTES_MAX: u32 = 512 << 20;

/// A setting, and for which part of the limit it may stand: one in so many.
struct Bound {
    key: &'static str,
    part: u64,
    /// Whether each shard has as much.
    for_each_shard: bool,
    /// What it means where its default is a number that does not.
    default_bytes: Option<u64>,
    least_bytes: u64,
}

const fn bound(key: &'static str, part: u64, for_each_shard: bool, least_bytes: u64) -> Bound {
    Bound { key, part, for_each_shard, default_bytes: None, least_bytes }
}

const BOUNDS: &[Bound] = &[
    Bound {
        default_bytes: Some(HELD_BYTES_MAX as u64),
        ..bound("queued.max.request.bytes", 4, false, 8 << 20)
    },
    // A shard always takes two of the largest requests.
    bound("socket.request.max.bytes", 8, true, 2 << 20),
    bound("fetch.max.bytes", 8, true, 2 << 20),
    bound("log.cleaner.dedupe.buffer.size", 8, false, 1 << 20),
    bound("ringlane.tail.bytes", 16, true, 0),
    bound("ringlane.segment.direct.bytes", 16, true, 0),
    bound("ringlane.receive.buffer.bytes", 32, true, 65_536),
];

impl Loaded {
    /// Lowers the bounds that are not given to what a process of `shards` shards may take of `memory_bytes`; answers which it
    /// lowered, as `key=value`.
    pub fn fit_into(&mut self, memory_bytes: u64, shards: u16) -> Vec<String> {
        let mut lowered = Vec::new();
        for bound in BOUNDS.iter().filter(|bound| !self.given.contains_key(bound.key)) {
            let shards = if bound.for_each_shard { u64::from(shards.max(1)) } else { 1 };
            let fitting = (memory_bytes / (bound.part * shards)).max(bound.least_bytes);
            let shown = self.config.show(bound.key).and_then(|value| value.parse().ok());
            let before = bound.default_bytes.or(shown).expect("a number of bytes");
            if fitting < before {
                let set = self.config.set(bound.key, &fitting.to_string());
                set.expect("less than the default and not below the least");
                lowered.push(format!("{}={fitting}", bound.key));
            }
        }
        lowered
    }
}

#[cfg(test)]
mod tests {
    use crate::config::load;

    #[test]
    fn a_large_limit_lowers_nothing() {
        let mut loaded = load(None, &[]).expect("defaults");
        let before = loaded.config.clone();
        assert_eq!(loaded.fit_into(16 << 30, 4), [""; 0]);
        assert_eq!(loaded.config, before);
    }

    #[test]
    fn a_small_limit_lowers_what_is_not_given() {
        let given = ["fetch.max.bytes=50000000".to_owned()];
        let mut loaded = load(None, &given).expect("good");
        let lowered = loaded.fit_into(512 << 20, 2);
        assert!(lowered.contains(&format!("queued.max.request.bytes={}", 128 << 20)));
        assert_eq!(loaded.config.socket_request_max_bytes, 32 << 20);
        assert_eq!(loaded.config.fetch_max_bytes, 50_000_000, "an operator knows better");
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
