//! The table of a broker's long-running tasks: where each one runs, and from when until when.

use std::cell::RefCell;
use std::future::ready;
use std::rc::Rc;

use ringlane_reactor::{LocalFuture, Queue, Task};
use tracing::debug;

use crate::cluster::liveness::{self, health};
use crate::cluster::{self, credentials, features, preferred_leaders};
use crate::connection::{limits, listener};
use crate::logs::disks::missing::end_report_when_in_sync;
use crate::logs::disks::{self, generations};
use crate::logs::{
    compaction, erasure, full_disk, high_watermarks, metadata_dir, producer_expiry, relocation,
    requested_moves, retention, scrub,
};
use crate::markers::effects;
use crate::replication::forget_unseen_logs;
use crate::shard::{CONTROLLER_SHARD, Shard};
use crate::{balancing, mirror, peers, replication, share, tiering};

#[derive(PartialEq, Eq)]
enum RunsOn {
    Every,
    Shard0,
}

/// The step of a startup after which a task starts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// The node is a member of its cluster.
    Joined,
    /// The shard accepts connections.
    Listening,
    /// The logs, if the node has any, are recovered and can be opened.
    Recovered,
    /// The logs are open, and the broker serves clients as soon as it is unfenced. A node that is
    /// only a controller has no such tasks.
    Serving,
}

/// The step of a shutdown at which a task is cancelled.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    /// Other brokers lead, and the logs are about to be closed. Only for tasks of shard 0.
    AfterHandover,
    /// The shard exits. Closing a log waits for a task that is changing its files.
    AtExit,
}

struct Row {
    name: &'static str,
    runs_on: RunsOn,
    queue: Queue,
    starts: Stage,
    stops: Stop,
    run: fn(Rc<Shard>) -> LocalFuture<'static, ()>,
}

macro_rules! tasks {
    ($($name:literal $on:ident $queue:ident $starts:ident $stops:ident $run:path;)+) => {
        const TASKS: &[Row] = &[$(Row {
            name: $name,
            runs_on: RunsOn::$on,
            queue: Queue::$queue,
            starts: Stage::$starts,
            stops: Stop::$stops,
            run: |shard| Box::pin($run(shard)),
        }),+];
    };
}

tasks! {
    // name               shard  queue       starts    stops         function
    "credentials"         Shard0 Background  Joined    AfterHandover credentials::maintain;
    "clock steps"         Shard0 Background  Joined    AfterHandover cluster::clock_steps::watch;
    "feature upgrade"     Shard0 Controller  Joined    AfterHandover features::finish_upgrade;
    "other voters"        Shard0 Controller  Joined    AfterHandover peers::watch_voters;
    "node addresses"      Shard0 Controller  Joined    AfterHandover peers::learn_addresses;
    "preferred leaders"   Shard0 Background  Joined    AfterHandover preferred_leaders::keep;
    "metadata directory"  Shard0 Background  Joined    AfterHandover metadata_dir::watch;
    "node origins"        Shard0 Background  Recovered AfterHandover tiering::origin::vouch;
    "publish images"      Shard0 Controller  Recovered AfterHandover cluster::publish;
    "idle connections"    Every  Background  Listening AtExit        listener::close_idle;
    "request memory"      Every  Client      Listening AtExit        listener::release_memory;
    "connection limits"   Every  Client      Listening AtExit        limits::report_released;
    "compaction"          Every  Background  Serving   AtExit        compact;
    "full disks"          Every  Background  Serving   AtExit        full_disk::report;
    "transaction markers" Every  Replication Serving   AtExit        effects::run;
    "share cleanup"       Every  Background  Serving   AtExit        share::remove_deleted_topics;
    "retention"           Every  Background  Serving   AtExit        retention::run;
    "remote cache expiry" Every  Background  Serving   AtExit        erasure::expire_remote_cache;
    "producer expiry"     Every  Background  Serving   AtExit        producer_expiry::run;
    "offset expiry"       Every  Background  Serving   AtExit        super::offset_expiry::run;
    "limit warnings"      Every  Background  Serving   AtExit        super::limit_usage::watch;
    "tiering"             Every  Replication Serving   AtExit        tiering::run;
    "log end reports"     Every  Replication Serving   AtExit        cluster::report_log_ends;
    "disk faults"         Every  Replication Serving   AtExit        disks::run;
    "scrubbing"           Every  Background  Serving   AtExit        scrub::run;
    "relocation"          Every  Background  Serving   AtExit        relocation::run;
    "mirrors"             Every  Replication Serving   AtExit        mirror::run;
    "ISR changes"         Every  Replication Serving   AtExit        replication::keep_in_sync;
    "append gates"        Every  Replication Serving   AtExit        replication::open_gates;
    "unseen logs"         Shard0 Background  Serving   AfterHandover forget_unseen_logs;
    "generations"         Shard0 Controller  Serving   AfterHandover generations::run;
    "missing logs"        Shard0 Controller  Serving   AfterHandover end_report_when_in_sync;
    "ignored ACLs"        Shard0 Controller  Serving   AfterHandover health::stop_beside_acls;
    "heartbeats"          Shard0 Controller  Serving   AfterHandover liveness::beat;
    "balancer"            Shard0 Background  Serving   AfterHandover balancing::run;
    "failure detection"   Shard0 Controller  Serving   AfterHandover peers::watch;
    "memory"              Shard0 Controller  Serving   AfterHandover super::memory::watch;
    "high watermarks"     Shard0 Background  Serving   AfterHandover high_watermarks::keep;
    "saved copies"        Shard0 Background  Serving   AfterHandover erasure::expire_saved_copies;
    "requested moves"     Shard0 Background  Serving   AfterHandover requested_moves::resume;
    "clocks"              Shard0 Background  Serving   AfterHandover cluster::clocks::watch;
    "internal topics"     Shard0 Background  Serving   AfterHandover cluster::grow_internal_topics;
    "new topics"          Shard0 Background  Serving   AfterHandover cluster::unmark_old_topics;
    "growing topics"      Shard0 Background  Serving   AfterHandover balancing::grow_topics;
    "synced topics"       Shard0 Controller  Serving   AfterHandover cluster::confirm_synced_topics;
}

async fn compact(shard: Rc<Shard>) {
    if shard.config.log_cleaner_enable {
        compaction::run(shard).await;
    }
}

/// Starts this shard's tasks of `stage`.
pub(super) fn start_here(shard: &Rc<Shard>, stage: Stage) {
    let is_here =
        |row: &Row| row.runs_on == RunsOn::Every || shard.reactor.shard() == CONTROLLER_SHARD;
    if stage == Stage::Serving {
        shard.reactor.log_stalls();
    }
    for row in TASKS.iter().filter(|row| row.starts == stage && is_here(row)) {
        debug!(task = row.name, "starting");
        let task = shard.reactor.spawn_named(row.queue, row.name, (row.run)(shard.clone()));
        handles(shard, row.stops).borrow_mut().push(task);
    }
}

pub(super) async fn start_everywhere(shard: &Rc<Shard>, stage: Stage) {
    let start = move |shard: &Rc<Shard>| {
        start_here(shard, stage);
        ready(())
    };
    shard.router.call_all(shard, start).await;
}

/// Takes the handle of a task whose number depends on the settings.
pub(super) fn keep_until_exit(shard: &Shard, task: Task<()>) {
    handles(shard, Stop::AtExit).borrow_mut().push(task);
}

/// Cancels this shard's tasks of that step.
pub(super) fn stop(shard: &Shard, step: Stop) {
    drop(handles(shard, step).take());
}

fn handles(shard: &Shard, step: Stop) -> &RefCell<Vec<Task<()>>> {
    match step {
        Stop::AfterHandover => &shard.lifecycle.tasks_until_handover,
        Stop::AtExit => &shard.lifecycle.tasks_until_exit,
    }
}

#[test]
fn a_task_of_every_shard_starts_and_stops_at_steps_that_every_shard_takes() {
    for row in TASKS.iter().filter(|row| row.runs_on == RunsOn::Every) {
        let starts_everywhere = matches!(row.starts, Stage::Listening | Stage::Serving);
        assert!(starts_everywhere && row.stops == Stop::AtExit, "{}", row.name);
    }
}
