//! One client connection: frames in, answers out in the order of the requests. Requests are taken up in the order in which
//! they came, each before the next is: most are then answered; a Produce is appended, and waits for the disk beside its
//! successors. Fetch, JoinGroup and SyncGroup are only decoded by then: they look for records, or ask the group, once they
//! are at the front of the queue of answers.

mod admission;
mod authentication;
pub(crate) mod limits;
pub(crate) mod listener;
mod migration;
mod node_addresses;
mod peer;
mod proxy;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::{pending, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use ringlane_reactor::{Either, Instant, Notify, Part, Queue, ShardId, Stream as Socket, race};
use ringlane_transport::Stream;
use ringlane_wire::frame::FrameAssembler;
use tracing::{debug, info};

use crate::apis::{self, Answer, Peer, Started};
use crate::peers::{Link, is_preamble};
use crate::quota::connection_limits::Refusal;
use crate::shard::Shard;
use crate::shard::memory::{Account, MemoryReservation};
use crate::shard::metrics::{Measured, ProduceStage};
use admission::{LOGIN_TIMEOUT, LoginLimits};
use authentication::{Authentication, Step};
use limits::{IDENTIFY_TIMEOUT, Ticket};
use migration::{Inbound, Migration};
use proxy::{Proxied, explain_frame_error};

/// One send takes answers that are ready until it has this much.
const SEND_BYTES: usize = 256 * 1024;

/// At most this much of an answer is given to the kernel at once.
const PIECE_BYTES: usize = 1 << 20;

/// How long a rejected client has to read its error and close first.
const FAILED_LOGIN_LINGER: Duration = Duration::from_secs(1);

/// Why a connection ended, other than by its client's wish.
enum End {
    /// The client closed it, or its network did.
    Gone,
    /// The client broke the protocol, or asked for the close with its request.
    Refused(String),
    /// The broker closed it for this reason: it was idle or stalled.
    Closed(&'static str),
    /// The peer is a broker, and this was its first frame.
    Peer(Bytes, Box<Link>, Option<Box<Authentication>>),
    /// It is idle, and continues on that shard.
    Migrates(ShardId, Box<Inbound>),
}

/// What the two tasks of a connection share.
///
/// Contract: the reader pushes answers and waits at the bound on requests in flight; the writer pops them.
struct Connection {
    shard: Rc<Shard>,
    stream: Stream,
    /// The name of the listener that accepted it.
    listener: Rc<str>,
    account: Rc<Account>,
    peer: Rc<Peer>,
    answers: RefCell<VecDeque<Pending>>,
    pushed: Notify,
    popped: Notify,
    /// When the first produce response of the next send was ready.
    produced_at: Cell<Option<Instant>>,
    refused: RefCell<Option<String>>,
    /// Until the SASL login is complete.
    login_limits: Cell<Option<LoginLimits>>,
    /// `None` once it has moved from the shard that accepted it.
    ticket: Option<Rc<Ticket>>,
    /// Whether the writer has an answer that it has not sent yet.
    is_answering: Cell<bool>,
    /// Unanswered requests other than produces. They may wait for the client's next request.
    others_in_flight: Cell<usize>,
}

impl Connection {
    fn push(&self, pending: Pending) {
        let is_other = usize::from(!pending.measured.is_produce());
        self.others_in_flight.set(self.others_in_flight.get() + is_other);
        self.answers.borrow_mut().push_back(pending);
        self.pushed.notify_all();
    }
}

/// An answer that is on its way, and the bytes of its request, which are held until then, or longer by work that goes on
/// without the connection.
struct Pending {
    started: Started,
    measured: Measured,
    _request: Rc<MemoryReservation>,
}

/// Serves `socket`, which came to `listener`, until it ends.
async fn run(
    shard: Rc<Shard>,
    socket: Socket,
    listener: Rc<str>,
    ticket: Ticket,
    proxied: Option<Box<Proxied>>,
) {
    let address = proxied.as_ref().map_or_else(|| socket.peer(), |proxied| proxied.client);
    let client = Rc::new(Peer::new(address, listener.clone()));
    let mut received = proxied.map(|proxied| proxied.received).unwrap_or_default();
    let protocol = shard.config.security_protocol(&listener);
    let mut limits = protocol.is_secured().then(|| LoginLimits::new(&shard, &listener));
    let stream = match limits.as_mut().filter(|_| protocol.has_tls()) {
        Some(limits) => {
            let received = std::mem::take(&mut received);
            Box::pin(admission::accept_tls(&shard, socket, received, &client, limits)).await
        }
        None => Some(socket.into()),
    };
    let Some(stream) = stream else { return };
    let (limits, ticket) = (limits.filter(|_| protocol.has_sasl()), Rc::new(ticket));
    let Some(inbound) = first_inbound(&shard, &client, limits, received) else {
        return stream.shutdown();
    };
    let mut next =
        serve(shard.clone(), stream, client, limits, Some(ticket.clone()), inbound).await;
    while let Some(migration) = next {
        let to = migration.to;
        let resume = move |shard: &Rc<Shard>| resume(shard.clone(), *migration);
        next = Box::pin(shard.router.call(&shard, to, resume)).await;
    }
}

/// Returns the state of a new connection that has sent `received`, unless that is no frame.
fn first_inbound(
    shard: &Rc<Shard>,
    client: &Rc<Peer>,
    limits: Option<LoginLimits>,
    received: Vec<u8>,
) -> Option<Inbound> {
    let bytes_max = shard.config.socket_request_max_bytes as usize;
    let mut assembler = FrameAssembler::new(limits.map_or(bytes_max, |limits| limits.frame_bytes));
    let mut frames = VecDeque::new();
    shard.metrics.bytes_received.add(received.len() as u64);
    if let Err(error) = assembler.push(&received, &mut |frame| frames.push_back(frame)) {
        shard.metrics.connections_refused.increment();
        info!(peer = %client.address, "connection closed: {}", explain_frame_error(error));
        return None;
    }
    let listener = &client.session().listener;
    let sasl = limits.map(|_| Box::new(Authentication::new(shard, listener, client)));
    Some(Inbound { assembler, frames, bytes: received.len(), sasl, moves: 0 })
}

async fn resume(shard: Rc<Shard>, migration: Migration) -> Option<Box<Migration>> {
    let (stream, client, inbound) = migration.unpack(&shard).ok()?;
    serve(shard, stream, client, None, None, inbound).await
}

/// Serves a connection until it ends, or is to move to another shard.
async fn serve(
    shard: Rc<Shard>,
    stream: Stream,
    client: Rc<Peer>,
    limits: Option<LoginLimits>,
    ticket: Option<Rc<Ticket>>,
    inbound: Inbound,
) -> Option<Box<Migration>> {
    let (peer, listener) = (client.address, client.session().listener.clone());
    if shard.config.connection_migration && shard.reactor.shard_count() > 1 {
        client.affinity.start(shard.reactor.now(), inbound.moves);
    }
    let counted = shard.metrics.connect();
    let account = shard.clients.memory.open(shard.reactor.now());
    let connection = Rc::new(Connection {
        shard: shard.clone(),
        stream,
        listener,
        account,
        peer: client,
        login_limits: Cell::new(limits),
        ticket,
        is_answering: Cell::new(false),
        others_in_flight: Cell::new(0),
        answers: RefCell::default(),
        pushed: Notify::new(),
        popped: Notify::new(),
        produced_at: Cell::default(),
        refused: RefCell::default(),
    });
    // Dropped with this function, and with it whatever the client still waits for.
    let writer = shard.reactor.spawn(Queue::Client, write_answers(connection.clone()));
    let told_to_close = race(connection.account.evicted(), writer);
    let _timer = limits.map(|limits| {
        shard.reactor.spawn(Queue::Client, time_out_login(connection.clone(), limits))
    });
    let end = match race(read_requests(&connection, inbound), told_to_close).await {
        Either::First(end) => end,
        Either::Second(Either::First(reason)) => End::Closed(reason),
        // Without it nothing is answered any more, and the reader may be waiting for that.
        Either::Second(Either::Second(())) => End::Gone,
    };
    connection.account.leave();
    let end = match end {
        // Brokers are not bounded as clients are: an overload must not shrink the replicas in sync.
        End::Peer(preamble, link, sasl) => {
            drop(counted);
            let session = connection.peer.session();
            // Boxed, because a client's connection needs a fifth of its memory.
            let ticket = connection.ticket.clone().expect("a first frame precedes any move");
            // Its descriptor would stay open after the link has moved to another shard.
            drop(connection);
            Box::pin(peer::serve(shard, session, sasl, &preamble, *link, &ticket)).await;
            return None;
        }
        End::Migrates(to, inbound) => {
            let Connection { stream, peer, .. } = &*connection;
            match Box::pin(Migration::pack(&shard, to, stream, peer, *inbound)).await {
                Ok(migration) => return Some(Box::new(migration)),
                Err(_) => End::Gone,
            }
        }
        end => end,
    };
    connection.stream.close(&shard.reactor).await;
    report_end(&connection, peer, end);
    None
}

fn report_end(connection: &Connection, peer: SocketAddr, end: End) {
    let shard = &connection.shard;
    let refused = connection.refused.take();
    match (end, refused) {
        (End::Refused(reason), _) | (_, Some(reason)) => {
            shard.metrics.connections_refused.increment();
            info!(%peer, "connection closed: {reason}");
        }
        (End::Closed(_), None) if shard.cluster.isolation.is_isolated() => {
            info!(%peer, "connection closed: this broker is cut off from the cluster");
        }
        (End::Closed(reason), None) => {
            shard.metrics.connections_closed.increment();
            info!(%peer, "connection closed: {reason}");
        }
        (End::Gone | End::Peer(..) | End::Migrates(..), None) => debug!(%peer, "connection ended"),
    }
}

async fn time_out_login(connection: Rc<Connection>, limits: LoginLimits) {
    connection.shard.reactor.sleep_until(limits.deadline).await;
    if connection.login_limits.get().is_some() {
        let mut reason = format!("no SASL login within {LOGIN_TIMEOUT}");
        if !connection.shard.lifecycle.serving_gate.is_open() {
            reason.push_str(": this node is still starting, and may be waiting for a quorum");
        }
        connection.refused.replace(Some(reason));
        connection.stream.shutdown();
        // Ends the writer, and with it a reader that waits for something other than the socket.
        connection.pushed.notify_all();
    }
}

async fn read_requests(connection: &Rc<Connection>, inbound: Inbound) -> End {
    let (shard, stream) = (&connection.shard, &connection.stream);
    let bytes_max = shard.config.socket_request_max_bytes as usize;
    let Inbound { mut assembler, mut frames, bytes, mut sasl, moves } = inbound;
    let mut received = connection.account.take(bytes);
    let (mut is_first, mut unidentified) = (moves == 0, connection.ticket.as_deref());
    let identify_by = shard.reactor.now() + IDENTIFY_TIMEOUT;
    loop {
        connection.account.set_receiving(!assembler.is_at_boundary());
        while let Some(frame) = frames.pop_front() {
            if let Some(to) = connection.peer.affinity.destination()
                && Box::pin(drain_for_migration(connection, sasl.as_deref())).await
            {
                frames.push_front(frame);
                let inbound = Inbound { assembler, frames, bytes: received.bytes(), sasl, moves };
                return End::Migrates(to, Box::new(inbound));
            }
            // The four bytes of its length came with it.
            drop(received.split(4));
            let request = received.split(frame.len());
            if let Some(ticket) = unidentified.take()
                && let Err(refusal) = Box::pin(ticket.identify(Some(&frame))).await
            {
                return End::Refused(refusal.to_string());
            }
            if let Some(sasl) = &mut sasl
                && !authenticate(connection, sasl, &frame).await
            {
                continue;
            }
            if std::mem::take(&mut is_first) {
                if is_preamble(&frame) && connection.login_limits.get().is_none() {
                    if connection.ticket.as_deref().is_some_and(Ticket::is_proxied) {
                        return End::Refused("a node must not connect through a proxy".into());
                    }
                    let link = Link::resume(stream.clone(), assembler, frames);
                    return End::Peer(frame, Box::new(link), sasl);
                }
                shard.lifecycle.serving_gate.pass().await;
            }
            if let Err(reason) = begin(connection, frame, request).await {
                return End::Refused(reason);
            }
        }
        connection.account.wait_to_read(&shard.reactor).await;
        let limits = connection.login_limits.get();
        assembler.set_max_bytes(limits.map_or(bytes_max, |limits| limits.frame_bytes));
        let read = stream.read_frames(&mut assembler, |frame| frames.push_back(frame));
        let read = match await_identity(connection, read, identify_by).await {
            Ok(read) => read,
            Err(refusal) => return End::Refused(refusal.to_string()),
        };
        let Ok((len @ 1.., framed)) = read else { return End::Gone };
        connection.account.progressed(shard.reactor.now());
        shard.metrics.bytes_received.add(len as u64);
        received.grow(len);
        if let Err(error) = framed {
            return End::Refused(explain_frame_error(error));
        }
    }
}

/// Waits until all responses are sent, if the connection can move. Returns whether it can.
async fn drain_for_migration(connection: &Connection, sasl: Option<&Authentication>) -> bool {
    let is_possible = || migration::is_possible(&connection.shard, &connection.peer, sasl);
    if connection.others_in_flight.get() > 0 || !is_possible() {
        return false;
    }
    while connection.is_answering.get() || !connection.answers.borrow().is_empty() {
        connection.popped.notified().await;
    }
    is_possible()
}

/// Awaits `read`. A connection that may be a node's counts as a client's from `deadline` on.
async fn await_identity<T>(
    connection: &Connection,
    read: impl Future<Output = T>,
    deadline: Instant,
) -> Result<T, Refusal> {
    let mut read = pin!(read);
    if let Some(ticket) = connection.ticket.as_ref().filter(|ticket| ticket.is_deferred()) {
        let silence = Box::pin(connection.shard.reactor.sleep_until(deadline));
        match race(read.as_mut(), silence).await {
            Either::First(read) => return Ok(read),
            Either::Second(()) => Box::pin(ticket.identify(None)).await?,
        }
    }
    Ok(read.await)
}

/// Shows `frame` to the SASL state machine. Returns whether it is a request to serve.
async fn authenticate(connection: &Connection, sasl: &mut Authentication, frame: &Bytes) -> bool {
    let shard = &connection.shard;
    let (response, failure) = match sasl.on_frame(frame).await {
        Step::Pass => return true,
        Step::Respond(response) => (response, None),
        Step::Fail { response, reason } => (response, Some(reason)),
    };
    let queue = |answer, frame: &[u8]| {
        let started = Started::Done(Cell::new(Some(answer)));
        let measured = shard.metrics.begin(frame, shard.reactor.now());
        let _request = Rc::new(connection.account.take(0));
        connection.push(Pending { started, measured, _request });
    };
    wait_for_room(connection).await;
    let has_response = !response.is_empty();
    if has_response {
        queue(Answer::Send(response.into_iter().map(Part::from).collect()), frame);
    }
    if let Some(reason) = failure {
        if has_response {
            // kafka-python discards a response that it reads together with the end of the stream.
            let _ = shard.reactor.timeout(FAILED_LOGIN_LINGER, connection.stream.read()).await;
        }
        queue(Answer::Close(reason), &[]);
        // The writer ends the connection once it has sent the response.
        return pending().await;
    }
    if sasl.is_authenticated() {
        connection.login_limits.set(None);
    }
    false
}

async fn wait_for_room(connection: &Connection) {
    let requests_max = connection.shard.config.connection_requests_max as usize;
    while connection.answers.borrow().len() >= requests_max {
        connection.popped.notified().await;
    }
}

/// Begins the request in `frame`, whose bytes `held` has, and queues its answer.
async fn begin(
    connection: &Connection,
    frame: Bytes,
    held: MemoryReservation,
) -> Result<(), String> {
    let held = Rc::new(held);
    wait_for_room(connection).await;
    let shard = &connection.shard;
    if let Some(until) = connection.peer.paused_until.take() {
        shard.reactor.sleep_until(until).await;
    }
    let client = apis::Client { peer: &connection.peer, listener: &connection.listener };
    let measured = shard.metrics.begin(&frame, shard.reactor.now());
    let started = apis::start(shard, &client, &held, frame).await?;
    connection.push(Pending { started, measured, _request: held });
    Ok(())
}

async fn write_answers(connection: Rc<Connection>) {
    loop {
        let mut parts = Vec::new();
        let next = next_answers(&connection, &mut parts).await;
        // Responses before a close are still sent: the last one may say why.
        let sent = send(&connection, parts).await;
        if let Some(began) = connection.produced_at.take() {
            let shard = &connection.shard;
            shard.metrics.end_stage(ProduceStage::Send, began, shard.reactor.now());
        }
        if let Err(reason) = next {
            connection.refused.replace(Some(reason));
            return;
        }
        if sent.is_err() {
            return connection.stream.shutdown();
        }
    }
}

/// Every answer that is ready at the front of the queue, at least one: they leave in one vectored send.
async fn next_answers(connection: &Connection, parts: &mut Vec<Part>) -> Result<(), String> {
    loop {
        let pushed = connection.pushed.notified();
        let front = connection.answers.borrow_mut().pop_front();
        connection.is_answering.set(front.is_some());
        let Some(mut front) = front else {
            connection.refused.take().map_or(Ok(()), Err)?;
            connection.popped.notify_all();
            pushed.await;
            continue;
        };
        let answer = poll_fn(|cx| front.started.poll(cx)).await;
        take(connection, front, answer, parts)?;
        add_ready(connection, parts).await?;
        if !parts.is_empty() {
            return Ok(());
        }
    }
}

/// Adds the answers that are ready behind the first, up to a bound: what a client does not read must not pile up here.
async fn add_ready(connection: &Connection, parts: &mut Vec<Part>) -> Result<(), String> {
    poll_fn(|cx| {
        while parts.iter().map(Part::len).sum::<usize>() < SEND_BYTES {
            // It is out of the queue while it is polled: what that starts may look at the queue.
            let next = connection.answers.borrow_mut().pop_front();
            let Some(mut next) = next else { break };
            let Poll::Ready(answer) = next.started.poll(cx) else {
                connection.answers.borrow_mut().push_front(next);
                break;
            };
            take(connection, next, answer, parts)?;
        }
        Poll::Ready(Ok(()))
    })
    .await
}

fn take(
    connection: &Connection,
    pending: Pending,
    answer: Answer,
    parts: &mut Vec<Part>,
) -> Result<(), String> {
    let shard = &connection.shard;
    let now = shard.reactor.now();
    shard.metrics.end(&pending.measured, now);
    if pending.measured.is_produce() && matches!(answer, Answer::Send(_)) {
        connection.produced_at.set(connection.produced_at.get().or(Some(now)));
    }
    let is_other = usize::from(!pending.measured.is_produce());
    connection.others_in_flight.set(connection.others_in_flight.get() - is_other);
    drop(pending);
    connection.popped.notify_all();
    match answer {
        Answer::Send(answer) => parts.extend(answer),
        Answer::Nothing => {}
        Answer::Close(reason) => return Err(reason),
    }
    Ok(())
}

async fn send(connection: &Connection, mut parts: Vec<Part>) -> io::Result<()> {
    let account = &connection.account;
    let bytes: usize = parts.iter().map(Part::len).sum();
    // What lies in a file is in the page cache, not here.
    let held = account.take(parts.iter().map(Part::memory_bytes).sum());
    account.set_sending(true);
    let mut sent = Ok(());
    // A large answer leaves in pieces, so that a client that takes it slowly is seen to take it.
    while sent.is_ok() && !parts.is_empty() {
        sent = connection.stream.write_parts(piece(&mut parts)).await;
        account.progressed(connection.shard.reactor.now());
    }
    account.set_sending(false);
    drop(held);
    connection.shard.metrics.bytes_sent.add(bytes as u64);
    sent
}

/// Takes at most [`PIECE_BYTES`] from the front of `parts`.
fn piece(parts: &mut Vec<Part>) -> Vec<Part> {
    let mut room = PIECE_BYTES;
    let whole = parts.iter().take_while(|part| {
        let fits = part.len() <= room;
        room -= part.len().min(room);
        fits
    });
    let whole = whole.count();
    if whole == parts.len() {
        return std::mem::take(parts);
    }
    let rest = parts.split_off(whole);
    let mut piece = std::mem::replace(parts, rest);
    let taken: usize = piece.iter().map(Part::len).sum();
    if taken < PIECE_BYTES {
        piece.push(parts[0].split_to(PIECE_BYTES - taken));
    }
    piece
}
