//! The threads of a process's shards, and the order in which they end.

use std::any::Any;
use std::io;
use std::sync::Arc;

use crate::config::ShardConfig;
use crate::linux::{give_way, run_on};
use crate::shard::ShardId;

/// Address space of a shard's stack, of which only what is used costs memory.
const STACK_BYTES: usize = 2 << 20;

/// How a shard came to its end.
pub(crate) enum End {
    Main(io::Result<()>),
    Panicked(Box<dyn Any + Send>),
    /// Another shard could not start, or panicked.
    Stopped,
}

/// Stops every shard when dropped: on every way out of a shard's thread but the end of its main.
#[derive(Clone)]
pub(crate) struct Stop(Arc<dyn Fn() + Send + Sync>);

impl Stop {
    pub(crate) fn new(stop: impl Fn() + Send + Sync + 'static) -> Self {
        Self(Arc::new(stop))
    }
}

/// See [`Stop`].
struct StopAll<'a>(&'a Stop);

impl Drop for StopAll<'_> {
    fn drop(&mut self) {
        (self.0.0)();
    }
}

/// Gives the thread of shard `id` its scheduling policy and its CPU. This precedes any buffer, so
/// that first touch puts the buffers on the NUMA node of that CPU.
pub(crate) fn place_thread(config: &ShardConfig, id: ShardId) {
    if config.gives_way {
        give_way();
    }
    let cpu = config.cpus[usize::from(id.0)];
    if config.pinned
        && let Err(error) = run_on(&[cpu])
    {
        tracing::warn!("shard {} is not pinned to CPU {cpu}: {error}", id.0);
    }
}

/// Runs `shard` on `count` threads and waits for them; see [`crate::run_shards`].
pub(crate) fn run_threads(
    count: usize,
    stop: Stop,
    shard: impl Fn(ShardId) -> io::Result<End> + Send + Clone + 'static,
) -> io::Result<()> {
    let count = u16::try_from(count).map_err(|_| io::ErrorKind::InvalidInput)?;
    let start = |number: u16| {
        let (shard, stop) = (shard.clone(), stop.clone());
        let thread = std::thread::Builder::new().name(format!("shard-{number}"));
        thread.stack_size(STACK_BYTES).spawn(move || {
            let guard = StopAll(&stop);
            let ended = shard(ShardId(number));
            if matches!(ended, Ok(End::Main(_))) {
                std::mem::forget(guard);
            }
            ended
        })
    };
    let mut result = Ok(());
    let mut threads = Vec::new();
    for number in 0..count {
        match start(number) {
            Ok(thread) => threads.push(thread),
            Err(error) => {
                result = Err(error);
                drop(StopAll(&stop));
                break;
            }
        }
    }
    let ended: Vec<_> = threads.into_iter().map(|thread| thread.join()).collect();
    for end in ended {
        match end {
            Ok(Ok(End::Panicked(panic))) | Err(panic) => std::panic::resume_unwind(panic),
            Ok(Ok(End::Main(end))) => result = result.and(end),
            Ok(Ok(End::Stopped)) => {}
            Ok(Err(error)) => result = result.and(Err(error)),
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_that_end_well_release_what_would_have_stopped_them() {
        let descriptors = Arc::new(());
        let held = descriptors.clone();
        let stop = Stop::new(move || unreachable!("nothing stops {held:?}"));
        run_threads(2, stop, |_| Ok(End::Main(Ok(())))).unwrap();
        assert_eq!(Arc::strong_count(&descriptors), 1);
    }
}
