//! Running a shard on this thread: glommio's executor, the ring, the main task, and the end of all the others.

use std::future::Future;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use glommio::{LocalExecutor, LocalExecutorBuilder, Placement};

use super::Shard;
use super::driver::Driver;
use super::shard::set_local;
use super::waker::Inbox;
use crate::requirements::MEMLOCK_REMEDY;
use crate::threads::{End, Stop, place_thread, run_threads};
use crate::{Queue, ShardConfig, ShardId};

/// glommio's own rings see no I/O of ours: the least it accepts.
const EXECUTOR_RING_DEPTH: usize = 8;
const EXECUTOR_IO_BYTES: usize = 64 << 10;

/// glommio's preemption timer must never fire. The driver bounds the turns; and glommio 0.9 goes to sleep with tasks in its
/// queues when the timer fires between being armed and the first task.
const EXECUTOR_PREEMPT: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// See [`crate::run_shards_with_workers`].
pub(crate) fn run_shards<M, F>(
    config: &ShardConfig,
    worker_cpus: &[Vec<usize>],
    main: M,
) -> io::Result<()>
where
    M: Fn(Rc<Shard>) -> F + Send + Clone + 'static,
    F: Future<Output = io::Result<()>> + 'static,
{
    let (config, worker_cpus) = (config.clone(), Arc::<[_]>::from(worker_cpus));
    let inboxes = config.cpus.iter().map(|_| Inbox::new().map(Arc::new));
    let inboxes: Arc<[Arc<Inbox>]> = inboxes.collect::<io::Result<Vec<_>>>()?.into();
    let to_stop = inboxes.clone();
    let stop = Stop::new(move || to_stop.iter().for_each(|inbox| inbox.stop()));
    run_threads(config.cpus.len(), stop, move |id| {
        run_shard(&config.of_shard(id, &worker_cpus), id, &inboxes, main.clone())
    })
}

/// Runs one shard on this thread.
fn run_shard<M, F>(
    config: &ShardConfig,
    id: ShardId,
    inboxes: &[Arc<Inbox>],
    main: M,
) -> io::Result<End>
where
    M: FnOnce(Rc<Shard>) -> F,
    F: Future<Output = io::Result<()>> + 'static,
{
    place_thread(config, id);
    let inbox = inboxes[usize::from(id.0)].clone();
    let count = inboxes.len() as u16;
    let executor = executor(id).map_err(with_remedy)?;
    let ended = executor.run(async {
        let shard = Shard::new(id, count, config.clone(), inbox).map_err(with_remedy)?;
        shard.start_queues();
        shard.ring.poll_bell(shard.inbox.bell());
        set_local(Some(shard.clone()));
        let result = start_main(&shard, main(shard.clone()));
        Driver(shard.clone()).await;
        let panic = shard.loop_state.panic.take();
        Ok::<_, io::Error>(match (panic, result.take()) {
            (Some(panic), _) => End::Panicked(panic),
            (None, Some(result)) => End::Main(result),
            (None, None) => End::Stopped,
        })
    });
    // The executor goes first: its last tasks hold the shard.
    drop(executor);
    set_local(None);
    ended
}

/// Starts the main task; its result appears in the cell.
fn start_main(
    shard: &Rc<Shard>,
    main: impl Future<Output = io::Result<()>> + 'static,
) -> Rc<std::cell::Cell<Option<io::Result<()>>>> {
    let result = Rc::new(std::cell::Cell::new(None));
    let (ended, of) = (result.clone(), shard.clone());
    let main = async move {
        ended.set(Some(main.await));
        of.loop_state.main_ended.set(true);
    };
    shard.spawn(Queue::Client, "main", Box::pin(main)).detach();
    result
}

/// Returns glommio's executor for this thread. Any placement but `Unbound` would make glommio parse
/// the topology in sysfs, and panic on what it does not expect there.
fn executor(id: ShardId) -> io::Result<LocalExecutor> {
    LocalExecutorBuilder::new(Placement::Unbound)
        .name(&format!("shard-{}", id.0))
        .io_memory(EXECUTOR_IO_BYTES)
        .ring_depth(EXECUTOR_RING_DEPTH)
        .preempt_timer(EXECUTOR_PREEMPT)
        .make()
        .map_err(io::Error::from)
}

/// The check of the host cannot know what the user's other processes have locked.
fn with_remedy(error: io::Error) -> io::Error {
    if error.kind() != io::ErrorKind::OutOfMemory {
        return error;
    }
    let cause = "all processes of this user share the limit of locked memory";
    io::Error::new(
        error.kind(),
        format!("cannot create a ring: {error}; {cause}: {MEMLOCK_REMEDY}"),
    )
}
