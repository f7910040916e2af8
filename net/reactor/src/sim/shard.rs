//! A simulated shard: what a [`crate::Reactor`] of the simulation points to.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::{Future, pending, poll_fn};
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use super::host::HostId;
use super::task::TaskHandle;
use super::time::Sleep;
use super::world::World;
use crate::clock_steps::ClockSteps;
use crate::scheduler::Scheduler;
use crate::{Instant, Queue, Rng, ShardId};

/// One shard of one run of a host's process.
pub(crate) struct Shard {
    world: Rc<World>,
    host: HostId,
    incarnation: u64,
    id: ShardId,
    shard_count: u16,
    rng: RefCell<Rng>,
    pub(crate) cpu_time: Cell<Duration>,
    pub(crate) clock_steps: RefCell<ClockSteps>,
    /// For each watched directory, how many failed syncs of its volume are not news to this shard.
    pub(super) seen_sync_failures: RefCell<BTreeMap<PathBuf, u64>>,
}

thread_local! {
    static CURRENT: RefCell<Option<Rc<Shard>>> = const { RefCell::new(None) };
}

/// Makes `shard` the one whose task this thread polls, and returns the one before it.
pub(super) fn set_current(shard: Option<Rc<Shard>>) -> Option<Rc<Shard>> {
    CURRENT.with(|current| current.replace(shard))
}

/// Returns the name of the host whose task is being polled and the virtual time, for log lines.
pub fn current_host() -> Option<(String, Instant)> {
    let shard = Shard::current()?;
    let name = shard.world.hosts.try_borrow().ok()?.get(shard.host.index())?.name.clone();
    let now = shard.world.timeline.try_borrow().ok()?.now();
    Some((name, now))
}

impl Shard {
    /// Returns the shard whose task this thread polls, if any.
    pub(crate) fn current() -> Option<Rc<Self>> {
        CURRENT.with(|current| current.borrow().clone())
    }

    pub(super) fn new(
        world: Rc<World>,
        host: HostId,
        incarnation: u64,
        id: ShardId,
        shard_count: u16,
        rng: Rng,
    ) -> Self {
        Self {
            world,
            host,
            incarnation,
            id,
            shard_count,
            rng: RefCell::new(rng),
            cpu_time: Cell::default(),
            clock_steps: RefCell::default(),
            seen_sync_failures: RefCell::default(),
        }
    }

    pub(super) fn world(&self) -> &Rc<World> {
        &self.world
    }

    pub(super) fn host(&self) -> HostId {
        self.host
    }

    pub(super) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Host and shard in one number.
    pub(super) fn key(&self) -> u64 {
        u64::from(self.host.0) << 16 | u64::from(self.id.0)
    }

    pub(crate) fn id(&self) -> ShardId {
        self.id
    }

    pub(crate) fn shard_count(&self) -> u16 {
        self.shard_count
    }

    pub(crate) fn now(&self) -> Instant {
        self.world.now()
    }

    pub(crate) fn wall_clock_ms(&self) -> i64 {
        let now = self.world.now();
        self.world.with_host(self.host, |host| host.wall_clock.read_ms(now))
    }

    pub(crate) fn random_u64(&self) -> u64 {
        self.rng.borrow_mut().next_u64()
    }

    pub(crate) fn sleep_until(self: &Rc<Self>, deadline: Instant) -> Sleep {
        Sleep::new(self.clone(), deadline)
    }

    /// The seed chooses which of the ready tasks runs. Priorities count only on a crowded shard.
    pub(crate) fn spawn(
        self: &Rc<Self>,
        priority: Queue,
        body: Pin<Box<dyn Future<Output = ()>>>,
    ) -> TaskHandle {
        let task = self.world.scheduler.add(self.clone(), priority, body);
        TaskHandle::new(self.world.clone(), task)
    }

    /// Returns the address that `name` had when the lookup began, so a slow result may be stale.
    pub(crate) async fn resolve(self: &Rc<Self>, name: &str) -> io::Result<IpAddr> {
        let found = self.world.network.borrow().names.get(name);
        self.pause(found.delay).await;
        found.ip.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "the name has no address"))
    }

    pub(crate) fn scheduler(&self, directory: &Path) -> Arc<Scheduler> {
        self.world.with_host(self.host, |host| match host.process_of(self) {
            Some(process) => process.schedulers.entry(directory.into()).or_default().clone(),
            None => Arc::default(),
        })
    }

    pub(crate) async fn terminated(&self) {
        poll_fn(|cx| {
            self.world.with_host(self.host, |host| match host.process_of(self) {
                Some(process) if process.stopping => Poll::Ready(()),
                Some(process) => {
                    process.waiting_for_stop.push(cx.waker().clone());
                    Poll::Pending
                }
                None => Poll::Pending,
            })
        })
        .await;
    }

    /// Whether what this shard does still has an effect: its process is the host's last one, and not past its crash. (Once
    /// a process is over, the kernel has closed what its handles close once more.)
    pub(super) fn is_alive(&self) -> bool {
        self.world.with_host(self.host, |host| {
            host.incarnation == self.incarnation && !host.disk.is_cut()
        })
    }

    /// Goes on at once in a living process; in one past its crash, never.
    pub(super) async fn alive(&self) {
        if !self.is_alive() {
            pending::<()>().await;
        }
    }

    pub(super) async fn pause(self: &Rc<Self>, duration: Duration) {
        self.sleep_until(self.now() + duration).await;
    }
}
