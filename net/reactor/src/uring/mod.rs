//! The real side of the facade. glommio is the executor of each shard: a pinned thread and task queues with shares. A
//! ring of our own carries all I/O, and is where a shard sleeps (docs/internals/decisions.md, 1:
//! why not in glommio's rings). Nothing outside this folder names either.
//!
//! Order of reading: `run` starts the shards, `driver` is the loop of one, `task` and `waker` what it runs, `ring` and
//! `op` how it talks to the kernel; `receive`, `stream`, `send_file`, `listener`, `file`, `direct`, `directory`, `file_system` are what is built on that.

mod buffers;
mod direct;
mod directory;
mod driver;
mod file;
mod file_system;
mod fixed;
mod listener;
mod op;
mod receive;
mod ring;
mod run;
mod send_file;
mod shard;
mod sleep;
mod stream;
mod task;
mod waker;
mod write_behind;
mod zero_copy;

pub(crate) use file::{File, FileLock};
pub(crate) use fixed::{Buffer, FIXED_BYTES_PER_SHARD, is_exempt, try_fixed_buffers};
pub(crate) use listener::Listener;
pub(crate) use run::run_shards;
pub(crate) use shard::Shard;
pub(crate) use sleep::Sleep;
pub(crate) use stream::{Chunk, Stream};
pub(crate) use task::TaskHandle;

/// Makes a ring as a shard does and drops it again, to learn whether the host allows it.
pub(crate) fn try_ring() -> std::io::Result<()> {
    ring::Ring::new(&crate::ShardConfig::single()).map(drop)
}
