//! Watches the process's memory. Near its limit the caches shrink, then the pool for requests, and
//! then the log names what holds the most. State that clients have created is never dropped.

mod holders;

use std::future::ready;
use std::rc::Rc;
use std::time::Duration;

use tracing::warn;

use super::metrics_endpoint::{Family, Page};
use crate::shard::{Shard, limits};
use holders::{HOLDERS, Holder};

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// The same while the heap is above an eighth of its limit, when a burst can fill the rest sooner.
const NEAR_SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// The caches shrink between these percentages of the limit, and the second one is warned of. The
/// rest is left for bursts, the buffers of sockets, and the program.
const SHRINKS_FROM: u64 = 50;
const WARNS_FROM: u64 = 80;

/// Producers wait for the write buffers, so these keep a tenth.
const WITHHELD_PERCENT_MAX: u64 = 90;

/// Once so much is withheld of the caches, the pools for requests shrink too.
const REQUESTS_FROM: u8 = 45;

/// The label of what no holder counts: mostly memory that the allocator keeps for reuse.
const OTHER: &str = "other";

/// How near the limit the process is.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Pressure {
    /// Of the limits of the caches.
    withheld_percent: u8,
    is_warned: bool,
}

impl Pressure {
    /// The warning ends only well below its threshold, so that a heap near that warns once.
    fn after(self, used: u64, limit: u64) -> Self {
        let percent = used.saturating_mul(100) / limit.max(1);
        let steps = percent.clamp(SHRINKS_FROM, WARNS_FROM) - SHRINKS_FROM;
        Self {
            withheld_percent: (steps * WITHHELD_PERCENT_MAX / (WARNS_FROM - SHRINKS_FROM)) as u8,
            is_warned: percent >= WARNS_FROM || self.is_warned && percent >= WARNS_FROM - 15,
        }
    }
}

fn limit_bytes(shard: &Shard) -> Option<u64> {
    limits::memory_bytes(&shard.config, &shard.reactor)
}

/// Runs on one shard, for all.
pub(super) async fn watch(shard: Rc<Shard>) {
    let (Some(limit), mut pressure) = (limit_bytes(&shard), Pressure::default()) else { return };
    loop {
        let heap = shard.reactor.process_memory().map(|memory| memory.heap_bytes);
        let used = match heap {
            Some(heap) => heap,
            None => holders::sample(&shard).await.iter().sum(),
        };
        let before = pressure;
        pressure = before.after(used, limit);
        if pressure.withheld_percent != before.withheld_percent {
            withhold(&shard, pressure.withheld_percent).await;
        }
        if pressure.is_warned && !before.is_warned {
            warn_of(&shard, used, limit).await;
        }
        let is_near = heap.is_some_and(|heap| heap > limit / 8);
        shard.reactor.sleep(if is_near { NEAR_SAMPLE_INTERVAL } else { SAMPLE_INTERVAL }).await;
    }
}

async fn withhold(shard: &Rc<Shard>, percent: u8) {
    let shrink = move |shard: &Rc<Shard>| {
        shard.partitions.directories().for_each(|(_, logs)| logs.withhold_memory(percent));
        shard.clients.memory.withhold(percent.saturating_sub(REQUESTS_FROM));
        shard.tiering.cache.iter().for_each(|cache| cache.withhold_memory(percent));
        ready(())
    };
    shard.router.call_all(shard, shrink).await;
}

async fn warn_of(shard: &Rc<Shard>, used: u64, limit: u64) {
    let sample = holders::sample(shard).await;
    let other = used.saturating_sub(sample.iter().sum());
    let all = HOLDERS.iter().zip(sample);
    let (Holder { name, limit: setting, .. }, bytes) =
        all.max_by_key(|(_, bytes)| *bytes).expect("there are holders");
    let [used, limit, bytes, other] = [used, limit, bytes, other].map(|bytes| bytes >> 20);
    warn!(
        "memory is nearly used up: {used} of {limit} MiB, although the caches have shrunk; the \
         largest use is {name} with {bytes} MiB: lower {setting}, or give the broker more memory \
         ({other} MiB are in no use that it counts)"
    );
}

/// The uses add up to the heap, unless the estimates exceed it.
pub(super) async fn add_metrics(page: &mut Page, shard: &Rc<Shard>) {
    let all = holders::sample(shard).await;
    for (holder, bytes) in HOLDERS.iter().zip(&all) {
        page.add(Family::Memory, &[holder.name], bytes);
    }
    let counted: u64 = all.iter().sum();
    let heap = shard.reactor.process_memory().map_or(counted, |memory| memory.heap_bytes);
    page.add(Family::Memory, &[OTHER], heap.saturating_sub(counted));
    page.add(Family::ProcessMemory, &[], heap);
    if let Some(limit) = limit_bytes(shard) {
        page.add(Family::MemoryLimit, &[], limit);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caches_shrink_before_the_warning_which_comes_once() {
        let mut pressure = Pressure::default();
        let seen = [10, 50, 60, 79, 80, 70, 120, 50, 60].map(|used| {
            pressure = pressure.after(used, 100);
            (pressure.withheld_percent, pressure.is_warned)
        });
        assert_eq!(seen.map(|it| it.0), [0, 0, 30, 87, 90, 60, 90, 0, 30]);
        assert_eq!(seen.map(|it| u8::from(it.1)), [0, 0, 0, 0, 1, 1, 1, 0, 0]);
    }

    #[test]
    fn the_manual_explains_each_use() {
        let page = include_str!("../../../docs/hosts.md");
        for name in HOLDERS.iter().map(|holder| holder.name).chain([OTHER]) {
            assert!(page.contains(&format!("`{name}`")), "{name}");
        }
    }
}
