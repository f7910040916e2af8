//! The task that sends. As in Java's producer, a broker gets a request once one of its batches is
//! full or has lingered, and the first batch of each of its partitions goes along. What takes time
//! (connecting, leaders, the identity) happens in tasks beside it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use ringlane_batch::{ProducerEpoch, ProducerId};
use ringlane_reactor::{Instant, Notify, Queue};
use ringlane_wire::messages::InitProducerIdRequest;

use super::Acks;
use super::ProducerConfig;
use super::batch::{Batch, Identity};
use super::coordinator::Coordinator;
use super::queue::{Pace, Readiness};
use super::request;
use super::state::{QueueIndex, State};
use super::throttles::UserThrottles;
use super::transaction::{EXPLICIT_PRODUCE_VERSION_MAX, Transaction};
use super::transactional::add_partitions;
use crate::client::Client;
use crate::error::Error;
use crate::metadata::NodeId;

/// What the producer, its sender and the requests under way share.
pub(super) struct Shared {
    pub(super) client: Client,
    pub(super) config: ProducerConfig,
    pub(super) state: RefCell<State>,
    /// Rings when the sender has to look.
    pub(super) wake: Notify,
    /// Rings when batches ended.
    pub(super) ended: Notify,
    /// Of a transactional producer.
    pub(super) coordinator: Option<Rc<Coordinator>>,
    pub(super) throttles: RefCell<Option<UserThrottles>>,
    /// Each task that waits for room in the buffer holds a clone.
    waiting_for_room: Rc<()>,
}

/// Batches that go into one request.
pub(super) type Load = Vec<(QueueIndex, Batch)>;

impl Shared {
    pub(super) fn new(client: Client, mut config: ProducerConfig) -> Self {
        config.idempotent &= config.acks != Acks::None;
        let id = config.transactional_id.as_deref();
        let coordinator = id.map(|id| Rc::new(Coordinator::new(client.clone(), id)));
        let state = RefCell::new(State::new(id.map(|_| Transaction::default())));
        let (wake, ended) = (Notify::new(), Notify::new());
        let (throttles, waiting_for_room) = Default::default();
        Self { client, config, state, wake, ended, coordinator, throttles, waiting_for_room }
    }

    /// The highest version in which a transaction's records may be sent.
    pub(super) fn produce_version_max(&self) -> i16 {
        let state = self.state.borrow();
        match state.transaction.as_ref().is_some_and(Transaction::is_implicit) {
            true => i16::MAX,
            false => EXPLICIT_PRODUCE_VERSION_MAX,
        }
    }

    pub(super) async fn wait_for_room(&self) {
        loop {
            let ended = self.ended.notified();
            if self.state.borrow().buffered_bytes() < self.config.buffer_bytes_max {
                return;
            }
            let _waiting = self.waiting_for_room.clone();
            ended.await;
        }
    }

    /// Whether the buffer is so full that no batch lingers. Java's sender acts only on a record
    /// that waits for room, and only when something else has woken it.
    fn is_exhausted(&self, state: &State) -> bool {
        match state.is_like_java {
            true => Rc::strong_count(&self.waiting_for_room) > 1,
            false => state.buffered_bytes() >= self.config.buffer_bytes_max,
        }
    }

    pub(super) async fn flush(&self) -> Result<(), Error> {
        self.state.borrow_mut().flushes += 1;
        self.wake.notify_all();
        loop {
            let ended = self.ended.notified();
            if self.state.borrow().batch_count == 0 {
                break;
            }
            ended.await;
        }
        let mut state = self.state.borrow_mut();
        state.flushes -= 1;
        state.first_error.take().map_or(Ok(()), Err)
    }

    /// Takes in what became of the batches of a request to `node`.
    pub(super) fn answered(
        &self,
        node: NodeId,
        ends: Vec<(QueueIndex, Batch, Result<i64, Error>)>,
    ) {
        if let Some(throttles) = &*self.throttles.borrow()
            && let Some(connection) = self.client.existing_connection(node)
            && let Some(until) = connection.throttled_until()
        {
            throttles.extend(node, until);
        }
        {
            let mut state = self.state.borrow_mut();
            let to_node = state.nodes.get_mut(&node).expect("a request went there");
            to_node.in_flight -= 1;
            for (index, batch, end) in ends {
                state.answered(self, index, batch, end);
            }
        }
        self.ended.notify_all();
        self.wake.notify_all();
    }
}

/// Sends for as long as the producer lives.
pub(super) async fn run(shared: Rc<Shared>) {
    let reactor = shared.client.reactor().clone();
    loop {
        let wake = shared.wake.notified();
        let now = reactor.now();
        let mut plan = plan(&shared, now);
        if plan.expired {
            shared.ended.notify_all();
        }
        for (node, ready) in std::mem::take(&mut plan.ready) {
            if let Some(throttled_until) = send_to(&shared, node, ready) {
                plan.look_at(throttled_until);
            }
        }
        add_partitions(&shared);
        // With transactions the coordinator gives identities, at the start and behind a transaction with a gap.
        if let Some(old) = plan.needs_identity.filter(|_| shared.coordinator.is_none()) {
            identify(&shared, old);
        }
        refresh(&shared);
        match plan.next {
            Some(next) => drop(reactor.timeout(next - reactor.now(), wake).await),
            None => wake.await,
        }
    }
}

/// What the sender does in one look.
#[derive(Default)]
struct Plan {
    /// The brokers that get a request, each with the queues whose first batch may join it.
    ready: BTreeMap<NodeId, Vec<QueueIndex>>,
    /// Some partition needs an identity other than this one.
    needs_identity: Option<Option<Identity>>,
    /// When to look again, if nothing happens.
    next: Option<Instant>,
    expired: bool,
}

impl Plan {
    fn look_at(&mut self, when: Instant) {
        self.next = Some(self.next.map_or(when, |next| next.min(when)));
    }
}

fn plan(shared: &Shared, now: Instant) -> Plan {
    let mut plan = Plan::default();
    let mut guard = shared.state.borrow_mut();
    let state = &mut *guard;
    let pace = Pace {
        linger: shared.config.linger,
        batch_bytes: shared.config.batch_bytes,
        in_flight_max: shared.config.in_flight_max,
        idempotent: shared.config.idempotent,
        may_reorder: state.is_like_java && !shared.config.idempotent,
        flushing: state.flushes > 0 || shared.is_exhausted(state),
    };
    let (batch_count, mut lingering) = (state.batch_count, Vec::new());
    for index in state.active.clone() {
        state.expire(&shared.config, index, now);
        let queue = &state.queues[index];
        let Some(oldest) = queue.oldest() else {
            if queue.is_empty() {
                state.active.remove(&index);
            }
            continue;
        };
        plan.look_at(oldest + shared.config.delivery_timeout);
        match queue.readiness(&pace, now) {
            Readiness::NotBefore(when) => plan.look_at(when),
            Readiness::Lingers(until) => {
                plan.look_at(until);
                lingering.push(index);
            }
            readiness => {
                if let Some(leader) = admit(shared, state, &mut plan, index, readiness) {
                    plan.ready.entry(leader).or_default().push(index);
                }
            }
        }
    }
    if !plan.ready.is_empty() {
        for index in lingering {
            let readiness = state.queues[index].readiness(&Pace { flushing: true, ..pace }, now);
            let leader = admit(shared, state, &mut plan, index, readiness);
            if let Some(ready) = leader.and_then(|leader| plan.ready.get_mut(&leader)) {
                ready.push(index);
            }
        }
    }
    plan.expired = state.batch_count < batch_count;
    plan
}

/// Returns the leader of a queue whose first batch can go now. Otherwise notes what it lacks.
fn admit(
    shared: &Shared,
    state: &mut State,
    plan: &mut Plan,
    index: QueueIndex,
    readiness: Readiness,
) -> Option<NodeId> {
    let queue = &mut state.queues[index];
    match readiness {
        Readiness::Ready => {}
        Readiness::NeedsIdentity(old) => {
            // Another producer id would not fence what a broker still holds of the old one.
            let bumped = old.and_then(Identity::bumped).filter(|_| state.transaction.is_none());
            let is_fresh = |identity: &Identity| old.is_none_or(|old| old.id != identity.id);
            let Some(identity) = bumped.or(state.identity.filter(is_fresh)) else {
                plan.needs_identity = Some(old);
                return None;
            };
            queue.identify(identity);
        }
        Readiness::Lingers(_) | Readiness::NotBefore(_) | Readiness::Blocked => return None,
    }
    if !state.transaction.as_mut().is_none_or(|transaction| transaction.admits(index)) {
        return None;
    }
    let leader = shared.client.known_leader(&queue.topic, queue.index);
    if leader.is_none() {
        state.stale.insert(queue.topic.clone());
    }
    leader
}

/// Sends one request to `node`, if another may be in flight, with the first batches of as many of
/// `ready` as fit. Returns the end of the throttle time, if that keeps it from sending.
fn send_to(shared: &Rc<Shared>, node: NodeId, mut ready: Vec<QueueIndex>) -> Option<Instant> {
    let Some(connection) = shared.client.existing_connection(node) else {
        connect(shared, node, &ready);
        return None;
    };
    // Batches wait here and not at the broker, so one that expires is known not to be stored.
    let now = shared.client.reactor().now();
    let of_others = shared.throttles.borrow().as_ref().and_then(|throttles| throttles.until(node));
    let in_flight_max = match connection.throttled_until().max(of_others.filter(|at| now < *at)) {
        Some(until) if now < until => return Some(until),
        Some(_) => 1,
        None => shared.config.in_flight_max,
    };
    let mut state = shared.state.borrow_mut();
    let to_node = state.nodes.entry(node).or_default();
    if to_node.in_flight >= in_flight_max {
        return None;
    }
    to_node.in_flight += 1;
    // When not all fit into a request, the last partitions must not always wait.
    let first = to_node.next_queue;
    ready.sort_unstable_by_key(|index| (*index < first, *index));
    let (mut load, mut bytes): (Load, usize) = (Vec::new(), 0);
    for index in ready {
        let is_over =
            bytes + state.queues[index].first_len_bytes() > shared.config.request_bytes_max;
        if is_over && !load.is_empty() {
            state.nodes.entry(node).or_default().next_queue = index;
            break;
        }
        let (batch, sent_bytes) = state.take(index, shared.config.idempotent);
        load.push((index, batch));
        bytes += sent_bytes;
    }
    state.sent.requests += 1;
    drop(state);
    request::send(shared, node, &connection, load);
    // More batches may be ready for a further request.
    shared.wake.notify_all();
    None
}

/// Connects to `node` in a task of its own; meanwhile its partitions wait. When it fails, so does what waits for it: once.
fn connect(shared: &Rc<Shared>, node: NodeId, ready: &[QueueIndex]) {
    {
        let mut state = shared.state.borrow_mut();
        let to_node = state.nodes.entry(node).or_default();
        if std::mem::replace(&mut to_node.connecting, true) {
            return;
        }
    }
    let (shared, ready) = (shared.clone(), ready.to_vec());
    let reactor = shared.client.reactor().clone();
    let connect = async move {
        let outcome = shared.client.connection(node).await;
        {
            let mut state = shared.state.borrow_mut();
            state.nodes.entry(node).or_default().connecting = false;
            if let Err(error) = outcome {
                for index in ready {
                    let topic = state.queues[index].topic.clone();
                    state.stale.insert(topic);
                    if let Some(first) = state.queues[index].first_mut() {
                        first.last_error = Some(Rc::new(error.clone()));
                    }
                }
            }
        }
        shared.wake.notify_all();
    };
    reactor.spawn(Queue::Client, connect).detach();
}

/// Asks for a producer id other than that of `old`, in a task of its own.
fn identify(shared: &Rc<Shared>, old: Option<Identity>) {
    {
        let mut state = shared.state.borrow_mut();
        if state.identity.is_some_and(|current| old.is_none_or(|old| old.id != current.id)) {
            return shared.wake.notify_all();
        }
        if std::mem::replace(&mut state.identifying, true) {
            return;
        }
    }
    let shared = shared.clone();
    let reactor = shared.client.reactor().clone();
    let ask = async move {
        let outcome = ask_identity(&shared.client).await;
        {
            let mut state = shared.state.borrow_mut();
            state.identifying = false;
            match outcome {
                Ok(identity) => state.identity = Some(identity),
                // It was tried for as long as calls are: batches that are left run into their delivery timeout.
                Err(error) if error.is_retriable() => {}
                Err(error) => state.fail(error),
            }
        }
        shared.ended.notify_all();
        shared.wake.notify_all();
    };
    reactor.spawn(Queue::Client, ask).detach();
}

async fn ask_identity(client: &Client) -> Result<Identity, Error> {
    let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
    let identity = client.call_any(&request, |answer| {
        let response = answer.decode::<InitProducerIdRequest<'_>>()?;
        answer.check(response.error_code, "", None)?;
        let (id, epoch) =
            (ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch));
        Ok(Identity { id, epoch })
    });
    identity.await
}

/// Asks for the leaders of topics that may have changed, in a task of its own, with a pause between two attempts.
fn refresh(shared: &Rc<Shared>) {
    let topics = {
        let mut state = shared.state.borrow_mut();
        if state.stale.is_empty() || std::mem::replace(&mut state.refreshing, true) {
            return;
        }
        std::mem::take(&mut state.stale)
    };
    let shared = shared.clone();
    let reactor = shared.client.reactor().clone();
    let ask = async move {
        let names: Vec<&str> = topics.iter().map(|topic| &**topic).collect();
        // What fails is asked again as long as a partition of it has something to send.
        let outcome = shared.client.refresh(&names).await;
        shared.state.borrow_mut().give_up_missing(&shared.client, &topics, &outcome);
        shared.ended.notify_all();
        let reactor = shared.client.reactor();
        reactor.sleep(shared.client.config().backoff_min).await;
        {
            let mut state = shared.state.borrow_mut();
            state.refreshing = false;
            if let Err(error) = outcome {
                state.explain(&topics, &Rc::new(error));
            }
        }
        shared.wake.notify_all();
    };
    reactor.spawn(Queue::Client, ask).detach();
}
