//! Fetch (KIP-74, KIP-320, KIP-392, KIP-516): returns records. A fetch reads only the active
//! partitions of its [`Plan`]. If it finds fewer than `min_bytes`, it waits until the plan's ready
//! list has enough new bytes, or until its deadline. Only then does it read again.
//!
//! An error ends the wait. But partitions that are unknown or denied from the beginning are set
//! aside: their errors go into the response for the others.

mod budget;
mod response;
mod routing;
mod turns;

use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::Offset;
use ringlane_reactor::{Either, Instant, Loan, ShardId, race};
use ringlane_wire::messages::fetch::FetchResponse;
use ringlane_wire::streaming::read_fetch;
use ringlane_wire::{ErrorCode, Reader};
use smallvec::SmallVec;

use super::reading::{PartitionRead, ReadOptions, ReadResult, read_partitions};
use crate::apis::peer::Stage;
use crate::apis::scatter::ByOwner;
use crate::apis::{Handled, Request, ResponseAction, Started, spans, topics};
use crate::partition::{Batches, Handoff};
use crate::quota::QuotaKind;
use crate::shard::memory::MemoryReservation;
use crate::shard::{FetchKind, Plan, Reply, SessionUse, Shard};

/// A fetch may hold this much even where memory is short.
const LEAST_BYTES: usize = 64 * 1024;

/// Limits how many times a fetch reads. Two or three are usually enough, because the visible bytes
/// are known to within a few batches. More are needed if the missing bytes do not fit into the
/// response. After the last read the client gets what there is; Kafka does so after the second.
const READS_MAX: usize = 8;

/// Limits the rounds in which the rest of the budget goes to partitions that have more.
const LATER_ROUNDS_MAX: usize = 4;

/// The plan of a connection's last fetch without a session, and its share of the bound on those.
#[derive(Default)]
pub(crate) struct KeptPlan {
    plan: Option<Box<Plan>>,
    partitions: Option<Loan>,
}

impl KeptPlan {
    /// A plan with an unknown topic is dropped, because its names may have any length.
    fn keep(&mut self, shard: &Shard, plan: Box<Plan>) {
        let (pool, count) = (&shard.clients.planned_partitions, plan.len() as u64);
        let loan = self.partitions.get_or_insert_with(|| pool.borrow(0, 0));
        if loan.amount() != count {
            loan.resize(count, shard.config.fetch_session_partitions_max as u64);
        }
        if loan.amount() == count && plan.active().iter().all(|it| plan.entry(*it).route.is_ok()) {
            self.plan = Some(plan);
        } else {
            *self = Self::default();
        }
    }
}

/// Most fetches of a consumer that keeps up have one active partition.
type Results = SmallVec<[ReadResult; 1]>;

/// A fetch in progress.
struct Fetch {
    request: Request,
    kind: FetchKind,
    session: SessionUse,
    plan: Box<Plan>,
    /// The latest result for each active partition of the plan, in its order.
    results: Results,
    options: ReadOptions,
    deadline: Instant,
    bytes_min: usize,
    /// How many partitions the first read has set aside.
    set_aside_count: Option<usize>,
    /// What partitions have handed over during the last wait.
    handoffs: SmallVec<[Handoff; 1]>,
    /// The bytes in `results`, on the connection's account.
    memory: Option<MemoryReservation>,
    /// How much the next read has to wait for. A first batch may be larger than any limit.
    least_bytes: usize,
    turn: Option<Box<Loan>>,
}

pub(crate) async fn handle(request: Request) -> Handled {
    start(request, None)
}

async fn start_in_turn(request: Request, partitions: u64) -> ResponseAction {
    let Some(turn) = turns::take(&request, partitions).await else {
        return ResponseAction::Close(
            "a fetch had no turn at ringlane.fetch.session.max.partitions".into(),
        );
    };
    match start(request, Some(Box::new(turn))) {
        Ok(started) => started.finish().await,
        Err(refusal) => ResponseAction::Close(refusal.0),
    }
}

fn start(request: Request, turn: Option<Box<Loan>>) -> Handled {
    let (shard, message) =
        (&request.shard, read_fetch(&mut Reader::new(request.body()), request.version)?);
    if turn.is_none()
        && let Some(partitions) = turns::needed(&request, &message)
    {
        return Ok(Started::Waiting(Box::pin(start_in_turn(request, partitions))));
    }
    let (now, kind) = (shard.reactor.coarse_now(), routing::kind(&request, &message));
    let last_plan = || request.peer.fetch_plan.borrow_mut().plan.take().unwrap_or_default();
    let begun =
        shard.clients.fetch_sessions.borrow_mut().begin(&message, kind.by_id, now, last_plan);
    let (session, mut plan) = match begun {
        Ok(begun) => begun,
        Err(error_code) => {
            return request.answer(&FetchResponse { error_code, ..Default::default() });
        }
    };
    let fetch_max_bytes = shard.config.fetch_max_bytes.min(message.max_bytes).max(0) as usize;
    let options = ReadOptions {
        bytes_max: fetch_max_bytes.min(plan.max_bytes()).min(request.fetched_bytes_max()),
        // Each read reserves its memory first.
        memory_bytes_max: 0,
        may_exceed: true,
        from_any_replica: kind.from_any_replica,
        read_committed: kind.read_committed,
        span_bytes_min: spans::bytes_min(&request),
        near: routing::brokers_near(&request, &message, kind),
        consumer: request.session.address.into(),
    };
    // Partitions report neither the progress of a near follower nor the isolation of their broker.
    if !options.near.is_empty() || shard.cluster.isolation.is_isolated() {
        plan.forget_points();
    }
    let max_wait = Duration::from_millis(message.max_wait_ms.max(0) as u64);
    let (deadline, bytes_min) = (now + session.limit_wait(max_wait), message.min_bytes.max(0));
    let fetch = Fetch {
        kind,
        session,
        plan,
        results: Results::new(),
        options,
        deadline,
        bytes_min: bytes_min as usize,
        set_aside_count: None,
        handoffs: SmallVec::new(),
        memory: None,
        least_bytes: LEAST_BYTES,
        turn,
        request,
    };
    Ok(Started::Waiting(Box::pin(fetch.run())))
}

impl Fetch {
    async fn run(mut self) -> ResponseAction {
        let shard = self.request.shard.clone();
        self.request.release_frame();
        self.fill(&shard).await;
        let by_shard = self.plan.active().iter().zip(&self.results).filter_map(|(slot, result)| {
            Some((self.plan.entry(*slot).route.as_ref().ok()?.owner, result.batches.len()))
        });
        self.request.peer.affinity.note(&shard.reactor, by_shard);
        let from_files = self.results.iter().filter(|result| result.is_from_file);
        let is_cut = from_files.clone().any(|result| result.cut_by.is_some());
        self.request.peer.note_fetch(from_files.map(|result| result.batches.len()).sum(), is_cut);
        let is_throttled = self.request.is_limited(QuotaKind::ConsumerBytes)
            && Box::pin(self.request.charge_fetch(self.sum(Batches::len))).await;
        // The connection counts the response's memory from here until it is sent.
        let results = (!is_throttled).then_some(self.results);
        response::build(&self.request, self.session, self.kind, self.plan, results)
    }

    /// Reads until there are enough bytes, an error, or no time left.
    async fn fill(&mut self, shard: &Rc<Shard>) {
        let mut download_deadline = None;
        for count in 1.. {
            routing::route(&self.request, &mut self.plan, self.kind);
            let acl_generation = shard.authorizer.generation();
            let Some(mut missing_bytes) = self.read(shard).await else {
                self.results.clear();
                continue;
            };
            let mut deadline = self.deadline;
            if self.awaits_download() {
                let least = download_deadline.get_or_insert_with(|| remote_deadline(shard));
                (missing_bytes, deadline) = (missing_bytes.max(1), deadline.max(*least));
            }
            let ending = &self.request.peer.ending;
            let is_last = missing_bytes == 0
                || count >= READS_MAX
                || shard.reactor.coarse_now() >= deadline
                || ending.has_reached(Stage::Overdue);
            // A read may wait for long, and must not return what was written after a revocation.
            let is_authorized = acl_generation == shard.authorizer.generation();
            if is_last && is_authorized {
                return;
            }
            // A waiting fetch must not hold memory that others need, so it reads these again.
            self.memory = None;
            self.results.clear();
            if !is_last {
                self.request.held.assert_holds_nothing();
                let timeout =
                    race(shard.reactor.sleep_until(deadline), ending.reached(Stage::Overdue));
                if self.bytes_min == 1 && self.options.near.is_empty() {
                    self.plan.handoffs.open(self.options.bytes_max.min(LEAST_BYTES));
                }
                let wait = race(self.plan.wait_for(missing_bytes), timeout);
                if self.turn.is_none() {
                    wait.await;
                } else if let Either::Second(()) = race(wait, Box::pin(turns::end(shard))).await {
                    self.deadline = shard.reactor.coarse_now();
                }
                self.handoffs.extend(self.plan.handoffs.close());
            }
        }
    }

    /// Reads the active partitions, except idle ones. Returns how many bytes are missing, or 0 if
    /// the response is urgent. `None`, at most once, if it has to wait for more memory.
    async fn read(&mut self, shard: &Rc<Shard>) -> Option<usize> {
        self.plan.refresh();
        if cfg!(debug_assertions) {
            self.plan.check_invariants(|route| {
                let is_own = route.owner == shard.reactor.shard();
                let partition = shard.partitions.find(route.key).filter(|_| is_own)?;
                let offsets = || (partition.high_watermark(), partition.last_stable_offset());
                (!partition.is_truncating()).then(offsets).map(|it| (it.0.offset(), it.1.offset()))
            });
        }
        let (active, mut unread) = (self.plan.active(), SmallVec::<[usize; 4]>::new());
        let mut set_aside_count = 0;
        self.results.reserve(active.len());
        for (index, slot) in active.iter().enumerate() {
            let entry = self.plan.entry(*slot);
            self.results.push(match (&entry.route, entry.idle_point()) {
                (Err(error_code), _) => {
                    set_aside_count += usize::from(topics::is_unknown_or_denied(*error_code));
                    (*error_code).into()
                }
                (Ok(_), Some(point)) => {
                    let offset = Offset(entry.asked.partition.fetch_offset);
                    ReadResult::empty(point.at(offset), self.kind.read_committed)
                }
                (Ok(_), None) => {
                    unread.push(index);
                    ErrorCode::NONE.into()
                }
            });
        }
        self.set_aside_count.get_or_insert(set_aside_count);
        let (budget_bytes, mut is_full) = (self.options.bytes_max, false);
        if !self.take_handoffs(shard, &unread) && !unread.is_empty() {
            let mut reads = ByOwner::new();
            for (owner, read) in unread.iter().map(|index| partition_read(&self.plan, *index)) {
                reads.push(owner, read);
            }
            let is_repeated = self.least_bytes > LEAST_BYTES;
            let wanted = if is_repeated { self.least_bytes } else { budget_bytes };
            let memory = self.request.held.for_response(wanted, self.least_bytes).await;
            self.options.memory_bytes_max = memory.bytes();
            let is_shared = reads.owner_count() > 1;
            self.read_shares(shard, reads, budget_bytes).await;
            is_full = is_shared && Box::pin(self.read_starved(shard, budget_bytes)).await;
            let bytes = self.sum(Batches::memory_bytes);
            if !is_repeated && bytes > LEAST_BYTES && !memory.can_grow_to(bytes) {
                self.least_bytes = bytes;
                return None;
            }
            memory.set(bytes);
            self.memory = Some(memory);
        }
        if is_full || self.is_urgent() {
            return Some(0);
        }
        Some(self.bytes_min.min(budget_bytes).saturating_sub(self.available_bytes()))
    }

    /// Stores the handoffs and returns true, if each of the `unread` results has one.
    fn take_handoffs(&mut self, shard: &Shard, unread: &[usize]) -> bool {
        let mut handoffs = std::mem::take(&mut self.handoffs);
        handoffs.retain(|it| it.point.read_committed == self.kind.read_committed);
        let bytes: usize = handoffs.iter().map(|it| it.batches.len()).sum();
        if bytes > self.options.bytes_max || shard.cluster.isolation.is_isolated() {
            return false;
        }
        for &index in unread {
            let slot = self.plan.active()[index];
            let found = handoffs.iter().position(|it| self.plan.entry(slot).takes(it));
            // The reads then replace what was stored so far.
            let Some(found) = found else { return false };
            let Handoff { point, batches, .. } = handoffs.swap_remove(found);
            self.plan.note_read(slot, Some(point));
            self.results[index] =
                ReadResult { batches, ..ReadResult::empty(point, point.read_committed) };
        }
        true
    }

    /// Returns whether the response must be sent at once, however few bytes it has.
    fn is_urgent(&self) -> bool {
        let mut set_aside_count = 0;
        let results = self.plan.active().iter().zip(&self.results);
        for (slot, _) in results.filter(|(_, result)| result.is_urgent()) {
            match self.plan.entry(*slot).route {
                Err(error_code) if topics::is_unknown_or_denied(error_code) => set_aside_count += 1,
                _ => return true,
            }
        }
        // Nothing is left to wait for, or a partition has gone during the wait.
        set_aside_count == self.plan.len() || Some(set_aside_count) > self.set_aside_count
    }

    /// Returns the limit of each partition in `results`.
    fn limits(plan: &Plan) -> impl Iterator<Item = usize> {
        plan.active().iter().map(|slot| plan.entry(*slot).asked.max_bytes())
    }

    /// Returns the bytes that count for `min_bytes`. As in Kafka, a partition with a backlog counts
    /// with its whole limit, which whole batches rarely fill.
    fn available_bytes(&self) -> usize {
        let has_bytes = self.results.iter().any(|result| result.batches.len() > 0);
        let available = |(result, limit): (&ReadResult, usize)| {
            let bytes = result.batches.len();
            let is_left_out = has_bytes
                && bytes == 0
                && !result.is_remote
                && result.seen.is_some_and(|it| !it.is_at_end());
            if result.cut_by.is_some() || is_left_out { bytes.max(limit) } else { bytes }
        };
        self.results.iter().zip(Self::limits(&self.plan)).map(available).sum()
    }

    /// The first round: every shard with something to read gets an equal share of `budget_bytes`.
    async fn read_shares(
        &mut self,
        shard: &Rc<Shard>,
        reads: ByOwner<PartitionRead>,
        budget_bytes: usize,
    ) {
        let (count, first) = (reads.owner_count(), reads.iter().map(|read| read.index).min());
        let mut replies = Vec::with_capacity(count);
        for (owner, reads) in reads.into_iter() {
            let (bytes_max, may_exceed) = (budget_bytes / count, Some(reads[0].index) == first);
            let memory_bytes_max = self.options.memory_bytes_max / count;
            let options =
                ReadOptions { bytes_max, memory_bytes_max, may_exceed, ..self.options.clone() };
            replies.push(submit(shard, owner, reads, options).await);
        }
        for reply in replies {
            self.store(reply.await);
        }
    }

    /// The later rounds; see [`budget`]. Returns whether records had to be left for the next fetch.
    async fn read_starved(&mut self, shard: &Rc<Shard>, budget_bytes: usize) -> bool {
        // Reading a partition again pays only if the response gains much by it.
        let used_bytes = self.sum(Batches::len);
        let tops_up = used_bytes < self.bytes_min || used_bytes <= budget_bytes / 2;
        let mut starved = budget::starved(&self.results, Self::limits(&self.plan), tops_up);
        for _ in 0..LATER_ROUNDS_MAX {
            let used_bytes = self.sum(Batches::len);
            let first_served = self.results.iter().position(|result| result.batches.len() > 0);
            let left_bytes = budget_bytes.saturating_sub(used_bytes);
            let mut left_memory =
                self.options.memory_bytes_max.saturating_sub(self.sum(Batches::memory_bytes));
            let mut replies = Vec::new();
            for grant in budget::grant(&mut starved, left_bytes, first_served) {
                let budget::Grant { index, bytes_max, may_exceed } = grant;
                let (owner, read) = partition_read(&self.plan, index);
                let held_bytes = self.results[index].batches.memory_bytes();
                let more_memory = bytes_max.saturating_sub(held_bytes).min(left_memory);
                left_memory -= more_memory;
                let memory_bytes_max = held_bytes + more_memory;
                let options =
                    ReadOptions { bytes_max, memory_bytes_max, may_exceed, ..self.options.clone() };
                replies.push(submit(shard, owner, vec![read], options).await);
            }
            for reply in replies {
                self.store(reply.await);
            }
            if starved.is_empty() || used_bytes > 0 && self.sum(Batches::len) == used_bytes {
                break;
            }
        }
        budget::trim(&mut self.results, Self::limits(&self.plan), budget_bytes);
        !starved.is_empty() && self.sum(Batches::len) > 0
    }

    fn store(&mut self, ShardRead { reads, results }: ShardRead) {
        for (read, result) in reads.iter().zip(results) {
            let point = result.seen.filter(|_| !result.is_error_or_redirect() && !result.is_remote);
            self.plan.note_read(self.plan.active()[read.index], point);
            self.results[read.index] = result;
        }
    }

    /// Returns whether the response would be empty only because remote records are not cached yet.
    fn awaits_download(&self) -> bool {
        self.results.iter().any(|result| result.is_remote)
            && self.sum(Batches::len) == 0
            && !self.is_urgent()
    }

    fn sum(&self, bytes: impl Fn(&Batches) -> usize) -> usize {
        self.results.iter().map(|result| bytes(&result.batches)).sum()
    }
}

/// Returns the read of the active partition at `index`, and the shard that does it.
fn partition_read(plan: &Plan, index: usize) -> (ShardId, PartitionRead) {
    let entry = plan.entry(plan.active()[index]);
    let (route, asked) = (entry.route.as_ref().expect("it has no error"), &entry.asked.partition);
    let read = PartitionRead {
        index,
        key: route.key,
        current_leader_epoch: asked.current_leader_epoch,
        last_fetched_epoch: asked.last_fetched_epoch,
        offset: Offset(asked.fetch_offset),
        max_bytes: entry.asked.max_bytes(),
        watch: route.watch.clone(),
    };
    (route.owner, read)
}

/// Both lists come back, so that the shard which allocated them frees them.
struct ShardRead {
    reads: Vec<PartitionRead>,
    results: Vec<ReadResult>,
}

fn submit(
    shard: &Rc<Shard>,
    owner: ShardId,
    reads: Vec<PartitionRead>,
    options: ReadOptions,
) -> impl Future<Output = Reply<ShardRead>> {
    let mut results = Vec::with_capacity(reads.len());
    let job = move |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move {
            read_partitions(&shard, &reads, &options, &mut results).await;
            ShardRead { reads, results }
        }
    };
    shard.router.submit(shard, owner, job)
}

fn remote_deadline(shard: &Shard) -> Instant {
    let wait_ms = shard.current_settings().remote_fetch_max_wait_ms;
    shard.reactor.now() + Duration::from_millis(wait_ms as u64)
}
