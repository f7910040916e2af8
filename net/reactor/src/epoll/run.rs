//! Running a shard: its thread's CPU, its runtime, its main task, and the end of all the others.

use std::cell::Cell;
use std::future::Future;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::{Builder, LocalOptions, LocalRuntime};
use tokio::sync::Notify;

use super::Shard;
use super::shard::set_local;
use super::shares::begin_rounds;
use super::threads::{STACK_BYTES, THREADS_MAX, WorkerCpus, worker_name};
use crate::threads::{End, Stop, place_thread, run_threads};
use crate::{Queue, ShardConfig, ShardId};

/// How long an ending shard waits for the threads that wait for a disk.
const WIND_UP_MAX: Duration = Duration::from_secs(5);

/// So many tasks run before the sockets are looked at again.
const TASKS_PER_TURN: u32 = 64;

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
    let stops: Arc<[Arc<Notify>]> = config.cpus.iter().map(|_| Arc::default()).collect();
    let to_stop = stops.clone();
    let stop = Stop::new(move || to_stop.iter().for_each(|stop| stop.notify_one()));
    run_threads(config.cpus.len(), stop, move |id| {
        run_shard(
            &config.of_shard(id, &worker_cpus),
            id,
            stops[usize::from(id.0)].clone(),
            main.clone(),
        )
    })
}

/// Runs one shard on this thread.
fn run_shard<M, F>(config: &ShardConfig, id: ShardId, stop: Arc<Notify>, main: M) -> io::Result<End>
where
    M: FnOnce(Rc<Shard>) -> F,
    F: Future<Output = io::Result<()>> + 'static,
{
    place_thread(config, id);
    let shard = Shard::new(id, config.cpus.len() as u16, config, stop);
    let runtime = runtime(shard.threads.cpus.clone())?;
    set_local(Some(shard.clone()));
    let ended = Rc::new(Cell::new(None));
    runtime.block_on(async {
        shard.start_spinning();
        let own = shard.clone();
        drop(tokio::task::spawn_local(async move { begin_rounds(&own.shares).await }));
        let (result, of) = (ended.clone(), shard.clone());
        let main = main(shard.clone());
        let main = async move {
            result.set(Some(main.await));
            of.stop();
        };
        shard.spawn(Queue::Client, "main", Box::pin(main)).detach();
        shard.stopped().await;
    });
    // Waits for the threads, then drops the tasks that are left: nothing that a thread uses goes before it.
    runtime.shutdown_timeout(WIND_UP_MAX);
    set_local(None);
    let panic = shard.panic.take();
    Ok(match (panic, ended.take()) {
        (Some(panic), _) => End::Panicked(panic),
        (None, Some(result)) => End::Main(result),
        (None, None) => End::Stopped,
    })
}

/// The runtime of this thread, with a first thread beside it: where none can be made, a start fails, and no later moment.
fn runtime(worker_cpus: WorkerCpus) -> io::Result<LocalRuntime> {
    let runtime = Builder::new_current_thread()
        .enable_io()
        .enable_time()
        .event_interval(TASKS_PER_TURN)
        .max_blocking_threads(THREADS_MAX)
        .thread_keep_alive(Duration::from_secs(u32::MAX.into()))
        .thread_stack_size(STACK_BYTES)
        .thread_name(worker_name())
        // They inherit the one CPU of the shard.
        .on_thread_start(move || worker_cpus.enter())
        .on_thread_park(|| {
            if let Some(shard) = Shard::current() {
                shard.spin.before_sleep(shard.now());
            }
        })
        .build_local(LocalOptions::default())?;
    std::thread::Builder::new()
        .stack_size(STACK_BYTES)
        .spawn(|| {})?
        .join()
        .expect("it does nothing");
    drop(runtime.spawn_blocking(|| {}));
    Ok(runtime)
}
