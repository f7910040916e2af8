//! Fetch (KIP-74, KIP-320, KIP-392, KIP-516): returns records. A fetch that finds fewer than
//! `min_bytes` waits until its partitions have enough new bytes, or until its deadline. Only then
//! does it read again.

mod response;
mod routing;

use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Instant, ShardId};
use ringlane_wire::messages::fetch::{FetchRequest, FetchResponse};

use super::reading::{PartitionRead, ReadOptions, ReadResult, read_partitions};
use super::waiting::{Growth, wait_for_bytes};
use crate::apis::{Answer, Handled, Request, Started, topics};
use crate::partition::{Batches, ReadPoint};
use crate::shard::memory::MemoryReservation;
use crate::shard::{AskedPartition, SessionUse, Shard};

/// A fetch may hold this much even where memory is short.
const LEAST_BYTES: usize = 64 * 1024;

/// Limits how many times a fetch reads. Two or three are usually enough, because the visible bytes
/// are known to within a few batches. More are needed if the missing bytes do not fit into the
/// response. After the last read the client gets what there is; Kafka does so after the second.
const READS_MAX: usize = 8;

/// A fetch in progress.
struct Fetch {
    request: Request,
    session: SessionUse,
    /// Its partitions, including those that only its session names. An index is called a slot.
    asked: Vec<AskedPartition>,
    /// The latest result for each slot.
    results: Vec<ReadResult>,
    /// The partitions that can be read, by the shard that owns them.
    reads: Vec<(ShardId, Vec<PartitionRead>)>,
    options: ReadOptions,
    deadline: Instant,
    bytes_min: usize,
    /// The generation of the ACLs under which it was authorized.
    acl_generation: u64,
    /// The bytes in `results`, on the connection's account.
    memory: Option<MemoryReservation>,
}

pub(crate) async fn handle(request: Request) -> Handled {
    let shard = request.shard.clone();
    let message: FetchRequest = request.decode()?;
    let (now, by_id) = (shard.reactor.now(), request.version >= topics::BY_ID_FROM);
    let begun = shard.clients.fetch_sessions.borrow_mut().begin(&message, by_id, now);
    let (session, asked) = match begun {
        Ok(begun) => begun,
        Err(error_code) => {
            return request.answer(&FetchResponse { error_code, ..Default::default() });
        }
    };
    let image = shard.image.current();
    let (results, reads) = routing::route_all(&request, &message, &asked, &image);
    let asked_bytes = reads.iter().map(|read| read.max_bytes).fold(0, usize::saturating_add);
    let fetch_max_bytes = shard.config.fetch_max_bytes.min(message.max_bytes).max(0) as usize;
    let options = ReadOptions {
        bytes_max: fetch_max_bytes.min(asked_bytes).min(request.fetched_bytes_max()),
        zero_copy_bytes_min: zero_copy_bytes_min(&request),
        near: routing::brokers_near(&request, &message, &image),
        consumer: request.session.address.into(),
    };
    let max_wait = Duration::from_millis(message.max_wait_ms.max(0) as u64);
    let fetch = Fetch {
        session,
        asked,
        results,
        reads: reads.into_iter().collect(),
        options,
        deadline: now + session.limit_wait(max_wait),
        bytes_min: message.min_bytes.max(0) as usize,
        acl_generation: shard.authorizer.generation(),
        memory: None,
        request,
    };
    Ok(Started::Waiting(Box::pin(fetch.run())))
}

/// Returns from how many bytes on the batches of a partition are sent straight from their file.
fn zero_copy_bytes_min(request: &Request) -> usize {
    if request.shard.transport.is_encrypted(&request.session.listener) {
        return usize::MAX;
    }
    usize::try_from(request.shard.config.fetch_zero_copy_min_bytes).unwrap_or(usize::MAX)
}

impl Fetch {
    async fn run(mut self) -> Answer {
        self.fill().await;
        if self.acl_generation != self.request.shard.authorizer.generation() {
            routing::reauthorize(&self.request, &self.asked, &mut self.results);
        }
        if self.request.charge_fetch(self.sum(Batches::len)).await {
            self.results.clear();
        }
        // The connection counts the response's memory from here until it is sent.
        response::build(&self.request, self.session, self.asked, self.results)
    }

    /// Reads until there are enough bytes, an error, or no time left.
    async fn fill(&mut self) {
        let shard = self.request.shard.clone();
        let (mut growth, mut download_deadline) = (None, None);
        for count in 1.. {
            let (mut missing_bytes, mut deadline) =
                (self.read(&shard, growth).await, self.deadline);
            if self.awaits_download() {
                let least = download_deadline.get_or_insert_with(|| remote_deadline(&shard));
                (missing_bytes, deadline) = (missing_bytes.max(1), deadline.max(*least));
            }
            let is_last = missing_bytes == 0 || count == READS_MAX || self.reads.is_empty();
            if is_last || shard.reactor.now() >= deadline {
                return;
            }
            // A waiting fetch must not hold memory that others need, so it reads these again.
            self.memory = None;
            self.results.iter_mut().for_each(|result| result.batches = Batches::default());
            growth = wait_for_bytes(&shard, &self.points(), missing_bytes, deadline).await;
        }
    }

    /// Reads the partitions, except those that `growth` found idle. Returns how many bytes are
    /// missing, or 0 if the response is urgent.
    async fn read(&mut self, shard: &Rc<Shard>, growth: Option<Growth>) -> u64 {
        let account = self.request.held.account();
        let mut memory = account.hold(&shard.reactor, self.options.bytes_max, LEAST_BYTES).await;
        // Each shard gets a share, so that the response stays within its limit.
        let share_bytes = memory.bytes() / self.reads.len().max(1);
        let mut replies = Vec::with_capacity(self.reads.len());
        for (owner, reads) in &self.reads {
            let reads = match &growth {
                Some(growth) if growth.shard == *owner => without_idle(reads, growth),
                _ => reads.clone(),
            };
            let options = ReadOptions { bytes_max: share_bytes, ..self.options.clone() };
            let job = move |shard: &Rc<Shard>| read_partitions(shard.clone(), reads, options);
            replies.push(shard.router.submit(shard, *owner, job).await);
        }
        for reply in replies {
            for (slot, result) in reply.await {
                self.results[slot] = result;
            }
        }
        memory.set(self.sum(Batches::memory_bytes));
        self.memory = Some(memory);
        if self.results.iter().any(ReadResult::is_urgent) {
            return 0;
        }
        // A shard that has filled its share returns no more, however long the fetch waits.
        self.bytes_min.min(share_bytes).saturating_sub(self.sum(Batches::len)) as u64
    }

    /// Returns whether the response would be empty only because remote records are not cached yet.
    fn awaits_download(&self) -> bool {
        self.results.iter().any(|result| result.is_remote)
            && self.results.iter().all(|result| !result.is_urgent() && result.batches.len() == 0)
    }

    fn sum(&self, bytes: impl Fn(&Batches) -> usize) -> usize {
        self.results.iter().map(|result| bytes(&result.batches)).sum()
    }

    /// Returns the read point of each of `reads`.
    fn points(&self) -> Vec<(ShardId, Vec<ReadPoint>)> {
        let point = |read: &PartitionRead| {
            self.results[read.slot].seen.expect("a fetch does not wait after an error")
        };
        self.reads
            .iter()
            .map(|(owner, reads)| (*owner, reads.iter().map(point).collect()))
            .collect()
    }
}

fn remote_deadline(shard: &Shard) -> Instant {
    let wait_ms = shard.current_settings().remote_fetch_max_wait_ms;
    shard.reactor.now() + Duration::from_millis(wait_ms as u64)
}

fn without_idle(reads: &[PartitionRead], growth: &Growth) -> Vec<PartitionRead> {
    let reads = reads.iter().zip(&growth.is_idle);
    reads.filter(|(_, is_idle)| !**is_idle).map(|(read, _)| *read).collect()
}
