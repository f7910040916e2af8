//! ShareFetch (KIP-932, KIP-1206, KIP-1222): acknowledges records, and locks and returns new ones.
//! A fetch holds no locks and no records while it waits.

use std::rc::Rc;
use std::time::Duration;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_reactor::{Instant, race};
use ringlane_share::partition::Owner;
use ringlane_share::sessions::{FINAL_EPOCH, INITIAL_EPOCH, Session, SessionKey, SessionRequest};
use ringlane_wire::messages::share_fetch::{ShareFetchRequest, ShareFetchResponse};
use ringlane_wire::{ErrorCode, Uuid};

use super::acknowledgements::{Applied, Parsed};
use super::queues::{self, Visit};
use super::response::{self, Fetched};
use super::session;
use crate::apis::peer::Stage;
use crate::apis::{Handled, Request, ResponseAction, Started, spans, topics};
use crate::partition::{Batches, PartitionKey};
use crate::quota::QuotaKind;
use crate::shard::Shard;
use crate::shard::memory::MemoryReservation;
use crate::shard::share::ShareSettings;
use crate::share::acquire::{Delivery, Demand};

/// A fetch may hold this much even where memory is short.
const LEAST_BYTES: usize = 64 << 10;
/// Memory is not short while a fetch may hold this much.
const AMPLE_BYTES: usize = 4 << 20;
/// A fetch with a failed partition waits this long at most. Clients retry without a back-off.
/// As in a Fetch, one that is unknown or denied from the beginning leaves the others their wait.
const ERROR_WAIT: Duration = Duration::from_millis(50);
/// The pause between two measurements of a fetch that has fewer than `min_bytes`.
const MEASURE_PAUSE: Duration = Duration::from_millis(20);
/// The acquire mode in which `max_records` is strict. The other one is 0.
const RECORD_LIMIT: i8 = 1;

/// A fetch in progress.
struct Fetch {
    key: SessionKey,
    session: Session,
    settings: Rc<ShareSettings>,
    demand: Demand,
    bytes_min: usize,
    deadline: Instant,
    has_routed: bool,
    results: Fetched,
    deliveries: Vec<(PartitionKey, Delivery)>,
    /// The bytes in `deliveries`, on the connection's account.
    memory: Option<MemoryReservation>,
}

pub(crate) async fn handle(mut request: Request) -> Handled {
    let message: ShareFetchRequest = request.decode()?;
    let (begun, max_wait) = (begin(&request, &message).await, max_wait(&message));
    match begun {
        Ok((fetch, applied)) => Ok(Started::Waiting(Box::pin(fetch.run(request, applied)))),
        Err(error_code) => {
            if error_code == ErrorCode::SHARE_SESSION_LIMIT_REACHED {
                // As in Kafka, so that the client does not spin.
                request.release_frame();
                request.shard.reactor.sleep(max_wait).await;
            }
            request.answer(&ShareFetchResponse { error_code, ..Default::default() })
        }
    }
}

async fn begin(
    request: &Request,
    message: &ShareFetchRequest<'_>,
) -> Result<(Fetch, Applied), ErrorCode> {
    let key = session::identify(request, message.group_id, message.member_id)?;
    let (step, acknowledgements) = parse(key.clone(), message);
    validate(message, &acknowledgements)?;
    let before = request.shard.reactor.now();
    let session = session::advance(request, step).await?;
    // It takes the time first, so that the write of the acknowledgements confirms its locks, too.
    let mut fetch = Fetch::new(request, message, key.clone(), session);
    let applied = acknowledgements.apply(request, key.clone()).await;
    if message.share_session_epoch == FINAL_EPOCH {
        session::release(&request.shard, key.0, fetch.session.id).await;
        fetch.demand.records = 0;
    } else if fetch.session.joined_at >= before && !fetch.session.partitions.is_empty() {
        queues::open_all(&request.shard, fetch.plan(request)).await;
    }
    Ok((fetch, applied))
}

fn parse(key: SessionKey, message: &ShareFetchRequest<'_>) -> (SessionRequest, Parsed) {
    let key_of = |topic: Uuid, index| (TopicId(topic.0), PartitionIndex(index));
    let (mut added, mut parsed) = (Vec::new(), Parsed::default());
    for topic in &message.topics {
        for partition in &topic.partitions {
            let key = key_of(topic.topic_id, partition.partition_index);
            added.push(key);
            if !partition.acknowledgement_batches.is_empty() {
                let batches = (partition.acknowledgement_batches.iter())
                    .map(|it| ((it.first_offset, it.last_offset), &it.acknowledge_types[..]));
                parsed.add(key, batches, message.is_renew_ack);
            }
        }
    }
    let forgotten = (message.forgotten_topics_data.iter())
        .flat_map(|topic| topic.partitions.iter().map(|index| key_of(topic.topic_id, *index)));
    let (epoch, is_fetch) = (message.share_session_epoch, message.max_records > 0);
    (SessionRequest { key, epoch, is_fetch, added, forgotten: forgotten.collect() }, parsed)
}

fn validate(message: &ShareFetchRequest<'_>, acknowledgements: &Parsed) -> Result<(), ErrorCode> {
    let limits = [message.max_wait_ms, message.min_bytes, message.max_bytes, message.max_records];
    let is_invalid = message.is_renew_ack && limits != [0; 4]
        || message.share_session_epoch == INITIAL_EPOCH && !acknowledgements.is_empty()
        || !(0..=RECORD_LIMIT).contains(&message.share_acquire_mode);
    if is_invalid { Err(ErrorCode::INVALID_REQUEST) } else { Ok(()) }
}

fn max_wait(message: &ShareFetchRequest<'_>) -> Duration {
    Duration::from_millis(message.max_wait_ms.max(0) as u64)
}

impl Fetch {
    fn new(
        request: &Request,
        message: &ShareFetchRequest,
        key: SessionKey,
        session: Session,
    ) -> Self {
        let shard = &request.shard;
        let settings = ShareSettings::of(shard, &key.0);
        let bytes_max = shard.config.fetch_max_bytes.min(message.max_bytes).max(0) as usize;
        let demand = Demand {
            owner: Owner { member: key.1.clone(), session: session.id },
            // Unlike Fetch, Kafka's ShareFetch returns nothing for a limit of 0 bytes.
            records: if message.max_bytes > 0 { message.max_records.into() } else { 0 },
            bytes: bytes_max.min(request.fetched_bytes_max()),
            is_first: true,
            is_strict: message.share_acquire_mode == RECORD_LIMIT,
            range_len: message.batch_size.into(),
            read_committed: settings.read_committed,
            arrived_at: shard.reactor.now(),
            span_bytes_min: spans::bytes_min(request),
            is_encrypted: spans::is_encrypted(request),
        };
        // The first response lists every partition, later ones only those with news.
        let listed =
            session.partitions.iter().take_while(|_| message.share_session_epoch == INITIAL_EPOCH);
        Self {
            results: listed.map(|key| (*key, Default::default())).collect(),
            bytes_min: demand.bytes.min(message.min_bytes.max(0) as usize),
            deadline: demand.arrived_at + max_wait(message),
            has_routed: false,
            deliveries: Vec::new(),
            memory: None,
            key,
            session,
            settings,
            demand,
        }
    }

    async fn run(mut self, mut request: Request, applied: Applied) -> ResponseAction {
        request.release_frame();
        if !self.demand.is_met() && !self.session.partitions.is_empty() {
            self.fill(&request).await;
        }
        request.charge(QuotaKind::ConsumerBytes, self.sum(Batches::len)).await;
        for (key, delivery) in self.deliveries {
            let result = self.results.entry(key).or_default();
            if delivery.confirmed.wait().await {
                (result.batches, result.acquired) = (delivery.batches, delivery.acquired);
            } else {
                result.error = Some(ErrorCode::NOT_LEADER_OR_FOLLOWER);
            }
        }
        for (key, outcome) in applied.outcomes().await {
            self.results.entry(key).or_default().acknowledged = Some(outcome);
        }
        response::fetched(&request, self.settings.group.share_record_lock_duration_ms, self.results)
    }

    /// Acquires records, and waits for some until the deadline.
    async fn fill(&mut self, request: &Request) {
        let shard = &request.shard;
        let is_here = shard.share.sessions.borrow().contains(&self.key);
        loop {
            let (visits, is_last) = (self.plan(request), shard.reactor.now() >= self.deadline);
            if self.bytes_min > 1 && !is_last && !Box::pin(self.has_enough(shard, &visits)).await {
                let next = shard.reactor.now() + MEASURE_PAUSE;
                shard.reactor.sleep_until(next.min(self.deadline)).await;
            } else {
                self.acquire(request, visits).await;
                if is_last || !self.deliveries.is_empty() {
                    return;
                }
            }
            self.memory = None;
            request.held.assert_holds_nothing();
            let readable = queues::wait(shard, self.plan(request));
            let ending = &request.peer.ending;
            let timeout =
                race(shard.reactor.sleep_until(self.deadline), ending.reached(Stage::HalfClosed));
            race(readable, timeout).await;
            // A session ends with its connection, which must not keep the member's records locked.
            let is_closed = ending.has_reached(Stage::HalfClosed)
                || is_here && !shard.share.sessions.borrow().contains(&self.key);
            if is_closed || !request.authorize(Operation::Read, Resource::group(&self.key.0)) {
                return;
            }
        }
    }

    /// Returns the partitions that have not failed: by priority, then by shard, starting at the
    /// session's turn.
    fn plan(&mut self, request: &Request) -> Vec<Visit> {
        let (image, partitions) = (request.shard.image.current(), self.session.partitions.clone());
        let (later, sooner) = partitions.split_at(self.session.turn % partitions.len());
        let mut visits: Vec<Visit> = Vec::new();
        for &key in sooner.iter().chain(later) {
            if self.results.get(&key).is_some_and(|result| result.error.is_some()) {
                continue;
            }
            let (owner, topic) = match session::route(request, &image, key) {
                Ok(route) => route,
                Err(error) if !self.has_routed && topics::is_unknown_or_denied(error) => {
                    self.results.entry(key).or_default().error = Some(error);
                    continue;
                }
                Err(error) => {
                    self.fail(request, key, error);
                    continue;
                }
            };
            let rank = self.settings.rank_of(&topic.name);
            match visits.iter_mut().find(|visit| (visit.owner, visit.rank) == (owner, rank)) {
                Some(visit) => visit.keys.push(key),
                None => {
                    let ((group, member), joined_at) = (self.key.clone(), self.session.joined_at);
                    let (read_committed, keys) = (self.demand.read_committed, vec![key]);
                    let visit =
                        Visit { owner, rank, group, member, joined_at, read_committed, keys };
                    visits.push(visit);
                }
            }
        }
        self.has_routed = true;
        if visits.is_empty() {
            self.shorten_wait(request);
        }
        visits.sort_by_key(|visit| visit.rank);
        visits
    }

    fn fail(&mut self, request: &Request, key: PartitionKey, error: ErrorCode) {
        self.results.entry(key).or_default().error = Some(error);
        self.shorten_wait(request);
    }

    fn shorten_wait(&mut self, request: &Request) {
        self.deadline = self.deadline.min(request.shard.reactor.now() + ERROR_WAIT);
    }

    async fn has_enough(&self, shard: &Rc<Shard>, visits: &[Visit]) -> bool {
        let mut missing = self.bytes_min;
        for visit in visits.iter().cloned() {
            let (owner, demand) = (visit.owner, self.demand.clone());
            let job = move |shard: &Rc<Shard>| visit.missing_bytes(shard.clone(), demand, missing);
            missing = shard.router.call(shard, owner, job).await;
        }
        missing == 0
    }

    /// Visits one shard after the other, because they share the limits of the fetch.
    async fn acquire(&mut self, request: &Request, visits: Vec<Visit>) {
        let shard = &request.shard;
        let memory = request.held.for_response(self.demand.bytes, LEAST_BYTES).await;
        let mut demand =
            Demand { bytes: self.demand.bytes.min(memory.bytes()), ..self.demand.clone() };
        // With TLS, a span saves only memory, at the price of a second read.
        if demand.is_encrypted && memory.bytes() >= self.demand.bytes.min(AMPLE_BYTES) {
            demand.span_bytes_min = None;
        }
        for visit in visits {
            let owner = visit.owner;
            let job = move |shard: &Rc<Shard>| visit.acquire(shard.clone(), demand);
            let (left, results) = shard.router.call(shard, owner, job).await;
            for (key, result) in results {
                match result {
                    Ok(delivery) => self.deliveries.push((key, delivery)),
                    Err(error) => self.fail(request, key, error),
                }
            }
            demand = left;
            if demand.is_met() {
                break;
            }
        }
        memory.set(self.sum(Batches::memory_bytes));
        self.memory = Some(memory);
    }

    fn sum(&self, bytes: fn(&Batches) -> usize) -> usize {
        self.deliveries.iter().map(|(_, delivery)| bytes(&delivery.batches)).sum()
    }
}
