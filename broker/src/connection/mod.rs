//! One client connection: frames in, responses out in the order of the requests. This file reads
//! and begins the requests. `order` says when one may begin, and `responses` sends its response.

mod admission;
mod authentication;
mod closing;
pub(crate) mod delegation;
mod flow;
pub(crate) mod limits;
pub(crate) mod listener;
mod logins;
mod migration;
mod node_addresses;
mod order;
mod peer;
pub(crate) mod priority;
mod proxy;
mod reception;
mod responses;
mod revocation;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::VecDeque;
use std::future::{pending, poll_fn};
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use ringlane_isr::{Sent, Window, WindowLimits};
use ringlane_reactor::{
    Either, Instant, Notify, Part, Queue, ShardId, Stream as Socket, Task, race,
};
use ringlane_transport::Stream;
use ringlane_wire::frame::FrameAssembler;
use tracing::{debug, info};

use crate::apis::{self, Peer, ResponseAction, Started};
use crate::peers::{Link, is_preamble};
use crate::quota::connection_limits::LimitReached;
use crate::shard::Shard;
use crate::shard::clients::activity::{Activity, Closure, FirstResponse};
use crate::shard::clients::open_connections::Registration;
use crate::shard::memory::{Account, MemoryReservation, Pool};
use crate::shard::metrics::Measured;
use admission::{LOGIN_TIMEOUT, LoginLimits};
use authentication::{Authentication, Step};
use limits::{IDENTIFY_TIMEOUT, Ticket};
use logins::PendingLogin;
use migration::{Inbound, Migration};
use order::Kind;
use proxy::{Proxied, explain_frame_error};
use reception::Reception;

/// The length that precedes a frame.
const LENGTH_BYTES: usize = 4;

/// How long a rejected client has to read its error and close first.
const FAILED_LOGIN_LINGER: Duration = Duration::from_secs(1);

/// Why a connection ended, other than by its client's wish.
enum End {
    /// The client closed it, or its network did.
    Gone,
    /// The client broke the protocol, or asked for the close with its request.
    Refused(String),
    /// The broker closed it, for example because it was idle or stalled.
    Closed(Closure),
    /// The peer is a broker, and this was its first frame.
    Peer(Bytes, Box<Link>, Option<Box<Authentication>>),
    /// It is idle, and continues on that shard.
    Migrates(ShardId, Box<Inbound>),
}

/// What the two tasks of a connection share.
///
/// Contract: the reader pushes answers and waits at the bound on requests in flight; the writer
/// pops them.
struct Connection {
    shard: Rc<Shard>,
    stream: Stream,
    /// The name of the listener that accepted it.
    listener: Rc<str>,
    account: Rc<Account>,
    activity: Rc<Activity>,
    peer: Rc<Peer>,
    answers: RefCell<VecDeque<Pending>>,
    pushed: Notify,
    popped: Notify,
    /// When the first produce response of the next send was ready.
    produced_at: Cell<Option<Instant>>,
    /// When the last produce response was sent.
    produced_last: Cell<Option<Instant>>,
    /// Why a request has closed it.
    refused: RefCell<Option<String>>,
    /// Until the SASL login is complete.
    login: RefCell<Option<Login>>,
    /// Closes it when the credential of its last login is revoked.
    revocation: RefCell<Option<Task<()>>>,
    /// `None` once it has moved from the shard that accepted it.
    ticket: Option<Rc<Ticket>>,
    /// Whether the reader is in the middle of submitting a produce's batches.
    is_appending: Cell<bool>,
    /// Set while the writer has sent everything, and the queue is empty.
    idle_writer: RefCell<Option<Waker>>,
    /// The requests of [`Kind::Waiting`] that have no result yet.
    waiting: Cell<usize>,
    /// Bounds the bytes of the produces that have no result yet.
    window: RefCell<Window>,
    /// Known from the first produce on.
    is_from_node: OnceCell<bool>,
}

/// A login that is not complete.
struct Login {
    limits: LoginLimits,
    pending: PendingLogin,
}

impl Connection {
    fn push(
        &self,
        mut started: Started,
        measured: Measured,
        sent: Option<Sent>,
        request: Rc<MemoryReservation>,
    ) {
        let kind = Kind::of(&started, measured.is_produce());
        if let Some(count) = self.in_flight(kind) {
            count.set(count.get() + 1);
        }
        // The writer would only poll the request, so it stays asleep until that has its result.
        // A bulk read must wait for the writer's turn, though.
        if let Some(writer) = self.idle_writer.take()
            && (self.peer.priority.get() == Queue::Bulk
                || started.poll(&mut Context::from_waker(&writer)).is_ready())
        {
            writer.wake();
        }
        self.answers.borrow_mut().push_back(Pending {
            started,
            kind,
            measured,
            sent,
            _request: request,
        });
        self.pushed.notify_all();
    }

    /// Makes the connection end with the credential of its last login.
    fn watch_credential(&self) {
        let watch = self.peer.proof.borrow().clone().map(|proof| {
            let (shard, listener) = (self.shard.clone(), self.listener.clone());
            let activity = self.activity.clone();
            let watching = async move {
                activity.close(revocation::revoked(&shard, &listener, *proof, false).await);
            };
            self.shard.reactor.spawn(Queue::Client, watching)
        });
        self.revocation.replace(watch);
    }

    /// Returns whether its last request was a node's.
    fn serves_node(&self) -> bool {
        self.activity.first_response.get() != FirstResponse::NotRequested
            && self.peer.priority.get().serves_nodes()
    }

    fn login_limits(&self) -> Option<LoginLimits> {
        self.login.borrow().as_ref().map(|login| login.limits)
    }
}

/// An answer that is on its way, and the bytes of its request. They are held until then, or longer
/// by work that goes on without the connection.
struct Pending {
    started: Started,
    kind: Kind,
    measured: Measured,
    /// Of a produce: its place in the window.
    sent: Option<Sent>,
    _request: Rc<MemoryReservation>,
}

/// Serves `socket`, which came to `port`, until it ends.
async fn run(
    shard: Rc<Shard>,
    socket: Socket,
    port: listener::Port,
    ticket: Ticket,
    proxied: Option<Box<Proxied>>,
) {
    let address = proxied.as_ref().map_or_else(|| socket.peer(), |proxied| proxied.client);
    let client = Rc::new(port.peer(address));
    let listener = port.listener;
    let mut received = proxied.map(|proxied| proxied.received).unwrap_or_default();
    let protocol = shard.config.security_protocol(&listener);
    let mut login = protocol.is_secured().then(|| Login {
        limits: LoginLimits::new(&shard, &listener),
        pending: PendingLogin::begin(&shard),
    });
    let stream = match login.as_mut().filter(|_| protocol.has_tls()) {
        Some(Login { limits, pending }) => {
            let received = std::mem::take(&mut received);
            Box::pin(admission::accept_tls(&shard, socket, received, &client, limits, pending))
                .await
        }
        None => Some(socket.into()),
    };
    let Some(stream) = stream else { return };
    let (login, ticket) = (login.filter(|_| protocol.has_sasl()), Rc::new(ticket));
    let limits = login.as_ref().map(|login| login.limits);
    let Some(inbound) = first_inbound(&shard, &client, limits, received) else {
        return stream.shutdown();
    };
    serve_everywhere(shard, stream, client, login, Some(ticket), inbound).await;
}

/// Serves a connection until it ends, on whichever shards it moves to. Its ticket stays here.
async fn serve_everywhere(
    shard: Rc<Shard>,
    stream: Stream,
    client: Rc<Peer>,
    login: Option<Login>,
    ticket: Option<Rc<Ticket>>,
    inbound: Inbound,
) {
    let mut next = serve(shard.clone(), stream, client, login, ticket.clone(), inbound).await;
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
    Some(Inbound {
        assembler,
        frames,
        bytes: received.len(),
        sasl,
        moves: 0,
        home: shard.reactor.shard(),
    })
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
    login: Option<Login>,
    ticket: Option<Rc<Ticket>>,
    inbound: Inbound,
) -> Option<Box<Migration>> {
    let (peer, listener) = (client.address, client.session().listener.clone());
    if shard.config.connection_migration && shard.reactor.shard_count() > 1 {
        client.affinity.start(shard.reactor.now(), inbound.moves, stream.is_encrypted());
    }
    let counted = shard.metrics.connect();
    let account = shard.clients.memory.open();
    let open = shard.clients.open.register(account.clone(), stream.clone(), shard.reactor.now());
    client.connect(&open.1, shard.reactor.now());
    let connection = Rc::new(Connection {
        shard: shard.clone(),
        stream,
        listener,
        account,
        activity: open.1.clone(),
        peer: client,
        login: RefCell::new(login),
        revocation: RefCell::default(),
        ticket,
        is_appending: Cell::new(false),
        idle_writer: RefCell::default(),
        waiting: Cell::new(0),
        window: RefCell::new(Window::new(&WindowLimits::PRODUCES, shard.reactor.now())),
        is_from_node: OnceCell::new(),
        answers: RefCell::default(),
        pushed: Notify::new(),
        popped: Notify::new(),
        produced_at: Cell::default(),
        produced_last: Cell::default(),
        refused: RefCell::default(),
    });
    if inbound.moves > 0 {
        connection.activity.first_response.set(FirstResponse::Sent);
    }
    connection.watch_credential();
    let end = match exchange(&connection, open, inbound).await {
        // Brokers are not bounded as clients are: an overload must not shrink the ISR.
        End::Peer(preamble, link, sasl) => {
            drop(counted);
            let (session, proof) =
                (connection.peer.session(), connection.peer.proof.borrow().clone());
            connection.revocation.take();
            // Boxed, because a client's connection needs a fifth of its memory.
            let ticket = connection.ticket.clone().expect("a first frame precedes any move");
            // Its descriptor would stay open after the link has moved to another shard.
            drop(connection);
            Box::pin(peer::serve(shard, session, sasl, proof, &preamble, *link, &ticket)).await;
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

/// Reads requests and sends responses until one side ends that.
async fn exchange(connection: &Rc<Connection>, open: Registration, inbound: Inbound) -> End {
    let reactor = &connection.shard.reactor;
    // Dropped with this function, and with it whatever the client still waits for.
    let (own, priority) = (connection.clone(), Queue::current());
    let writer =
        async move { priority::respond(&own.peer, responses::write_responses(own.clone())).await };
    connection.peer.priority.set(priority);
    let mut writer = reactor.spawn(priority, writer);
    let interrupted = async {
        match race(told_to_close(connection), &mut writer).await {
            Either::First(end) => end,
            // Without it nothing is answered any more, and the reader may be waiting for that.
            Either::Second(()) => End::Gone,
        }
    };
    let (Either::First(end) | Either::Second(end)) = {
        let mut reader = pin!(read_requests(connection, inbound));
        race(poll_fn(|cx| connection.peer.measure(|| reader.as_mut().poll(cx))), interrupted).await
    };
    drop(open);
    if matches!(end, End::Closed(_) | End::Refused(_)) {
        let is_urgent = matches!(end, End::Closed(Closure { is_urgent: true, .. }));
        race(Box::pin(closing::finish_produces(connection, is_urgent)), &mut writer).await;
    }
    end
}

/// Ready when the broker wants to close the connection, and its reader can be dropped.
async fn told_to_close(connection: &Connection) -> End {
    if let Some(limits) = connection.login_limits()
        && let Either::First(reason) =
            Box::pin(race(login_failure(connection, limits), connection.activity.closed())).await
    {
        connection.stream.shutdown();
        return End::Refused(reason);
    }
    let closure = connection.activity.closed().await;
    if closure.is_urgent {
        Box::pin(closing::finish_first_request(connection)).await;
    } else {
        Box::pin(closing::finish_credential_change(connection)).await;
    }
    // Some of its batches would be appended without a response. Only a full mailbox prolongs this.
    while connection.is_appending.get() {
        connection.pushed.notified().await;
    }
    End::Closed(closure)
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
        (End::Closed(Closure { reason, .. }), None) => {
            shard.metrics.connections_closed.increment();
            info!(%peer, "connection closed: {reason}");
        }
        (End::Gone | End::Peer(..) | End::Migrates(..), None) => debug!(%peer, "connection ended"),
    }
}

/// Returns why the connection may not go on with its login. Never ready once that is complete.
async fn login_failure(connection: &Connection, limits: LoginLimits) -> String {
    let shard = &connection.shard;
    let evicted = poll_fn(|cx| match &mut *connection.login.borrow_mut() {
        Some(login) => Pin::new(&mut login.pending.evicted).poll(cx),
        None => Poll::Pending,
    });
    let timed_out = async {
        let Some(deadline) = limits.deadline else { return pending().await };
        shard.reactor.sleep_until(deadline).await;
        if connection.login_limits().is_none() {
            pending::<()>().await;
        }
    };
    let mut reason = match race(evicted, timed_out).await {
        Either::First(_) => logins::EVICTED.to_owned(),
        Either::Second(()) => format!("no SASL login within {LOGIN_TIMEOUT}"),
    };
    if !shard.lifecycle.serving_gate.is_open() {
        reason.push_str(": this node is still starting, and may be waiting for a quorum");
    }
    reason
}

/// So many reads of a new connection do not read ahead. After a restart, all producers send their
/// first large request at once, and a busy shard would take in much of each before it counts any.
const FIRST_READS: u8 = 4;

async fn read_requests(connection: &Rc<Connection>, inbound: Inbound) -> End {
    let Connection { shard, stream, activity, .. } = &**connection;
    let bytes_max = shard.config.socket_request_max_bytes as usize;
    let Inbound { mut assembler, mut frames, bytes, mut sasl, moves, home } = inbound;
    let mut reception = Reception::new(connection, bytes);
    let (mut is_first, mut unidentified) = (moves == 0, connection.ticket.as_deref());
    let mut first_reads = if moves == 0 { FIRST_READS } else { 0 };
    let identify_by = shard.reactor.now() + IDENTIFY_TIMEOUT;
    loop {
        while let Some(frame) = frames.pop_front() {
            activity.end_frame(frame.len());
            if priority::follow(connection, &frame) {
                priority::step_back(shard).await;
            }
            if let Some(to) = connection.peer.affinity.destination(shard, home)
                && Box::pin(drain_for_migration(connection, sasl.as_deref())).await
            {
                frames.push_front(frame);
                let bytes = reception.bytes;
                return End::Migrates(
                    to,
                    Box::new(Inbound { assembler, frames, bytes, sasl, moves, home }),
                );
            }
            let held = reception.take(LENGTH_BYTES + frame.len());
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
                if is_preamble(&frame) && connection.login_limits().is_none() {
                    if connection.ticket.as_deref().is_some_and(Ticket::is_proxied) {
                        return End::Refused("a node must not connect through a proxy".into());
                    }
                    stream.set_read_ahead(true);
                    assembler.set_frugal(false);
                    let link = Link::resume(stream.clone(), assembler, frames);
                    return End::Peer(frame, Box::new(link), sasl);
                }
                shard.lifecycle.serving_gate.pass().await;
                if let Some((id, body)) = delegation::request_in(&frame) {
                    // The node's own login is over, and with it the need to renew that.
                    sasl = None;
                    if let Err(error) = Box::pin(delegation::accept(connection, id, body)).await {
                        return End::Refused(error.to_string());
                    }
                    continue;
                }
            }
            if let Err(reason) = begin(connection, frame, held).await {
                return End::Refused(reason);
            }
            shard.reactor.yield_if_due().await;
        }
        if connection.is_held_back() {
            if shard.clients.memory.is_half_full() {
                stream.set_read_ahead(false);
            }
            connection.hold_back().await;
        }
        let has_room = reception.admit(assembler.missing_bytes()).await;
        stream.set_read_ahead(has_room && first_reads == 0);
        assembler.set_frugal(!has_room || first_reads > 0);
        first_reads = first_reads.saturating_sub(1);
        let limits = connection.login_limits();
        assembler.set_max_bytes(limits.map_or(bytes_max, |limits| limits.frame_bytes));
        let read = stream.read_frames(&mut assembler, |frame| frames.push_back(frame));
        let read = reception.read(pin!(await_identity(connection, read, identify_by))).await;
        let read = match read {
            Ok(read) => read,
            Err(refusal) => return End::Refused(refusal.to_string()),
        };
        let Ok((len, framed)) = read else { return End::Gone };
        if len == 0 {
            drop((assembler, reception));
            Box::pin(closing::finish_responses(connection)).await;
            return End::Gone;
        }
        reception.receive(len, assembler.spare_bytes());
        shard.metrics.bytes_received.add(len as u64);
        if let Err(error) = framed {
            return End::Refused(explain_frame_error(error));
        }
    }
}

/// Waits until all responses are sent, if the connection can move. Returns whether it can.
async fn drain_for_migration(connection: &Connection, sasl: Option<&Authentication>) -> bool {
    let is_possible = || migration::is_possible(&connection.peer, sasl);
    if connection.waiting.get() > 0 || !is_possible() {
        return false;
    }
    while connection.idle_writer.borrow().is_none() {
        connection.popped.notified().await;
    }
    is_possible()
}

/// Awaits `read`. A connection that may be a node's counts as a client's from `deadline` on.
async fn await_identity<T>(
    connection: &Connection,
    read: impl Future<Output = T>,
    deadline: Instant,
) -> Result<T, LimitReached> {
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
        let started = Started::Done(answer);
        let measured = shard.metrics.begin(frame, shard.reactor.now());
        connection.push(
            started,
            measured,
            None,
            Rc::new(connection.account.take(Pool::Requests, 0)),
        );
    };
    wait_for_room(connection).await;
    let has_response = !response.is_empty();
    if has_response {
        queue(ResponseAction::Send(response.into_iter().map(Part::from).collect()), frame);
    }
    if let Some(reason) = failure {
        if has_response {
            // kafka-python discards a response that it reads together with the end of the stream.
            let _ = shard.reactor.timeout(FAILED_LOGIN_LINGER, connection.stream.read()).await;
        }
        queue(ResponseAction::Close(reason), &[]);
        // The writer ends the connection once it has sent the response.
        return pending().await;
    }
    if sasl.is_authenticated() {
        connection.login.take();
        connection.watch_credential();
    }
    false
}

async fn wait_for_room(connection: &Connection) {
    let requests_max = connection.shard.config.connection_requests_max as usize;
    while connection.answers.borrow().len() >= requests_max {
        connection.popped.notified().await;
    }
}

/// Begins the request in `frame` when it is its turn, and queues its answer.
async fn begin(
    connection: &Connection,
    frame: Bytes,
    mut held: MemoryReservation,
) -> Result<(), String> {
    let shard = &connection.shard;
    wait_for_room(connection).await;
    order::wait_for_turn(connection, &frame).await;
    priority::begin(connection, &frame);
    if let Some(until) = connection.peer.paused_until.take() {
        shard.reactor.sleep_until(until).await;
    }
    if connection.activity.is_closing() || connection.refused.borrow().is_some() {
        return pending().await;
    }
    let client = apis::Client { peer: &connection.peer, listener: &connection.listener };
    let now = shard.reactor.coarse_now();
    let measured = shard.metrics.begin(&frame, now);
    let first_response = &connection.activity.first_response;
    if first_response.get() == FirstResponse::NotRequested && !measured.is_handshake() {
        first_response.set(FirstResponse::Owed);
    }
    let sent = measured.is_produce().then(|| connection.count_produce(&frame, now)).flatten();
    if measured.is_produce() {
        held.count_as_produce();
    }
    let held = Rc::new(held);
    connection.is_appending.set(measured.is_produce());
    let started = apis::start(shard, &client, &held, frame).await;
    connection.is_appending.set(false);
    connection.push(started?, measured, sent, held);
    Ok(())
}
