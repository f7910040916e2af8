//! Drives a TLS handshake. The shard moves the bytes, and a worker thread does the cryptography.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use ringlane_reactor::{Instant, Reactor, Stream as Socket};

use super::context::TlsContext;
use super::session::Session;
use super::turns::{Turn, Turns};
use crate::diagnosis::explain;
use crate::error::Error;
use crate::stream::Stream;

/// What a peer may send before its handshake is complete.
const RECEIVED_BYTES_MAX: usize = 128 << 10;

/// How long a server waits for a rejected client to close.
const LINGER: Duration = Duration::from_millis(500);

pub(crate) async fn connect(
    reactor: &Reactor,
    context: &TlsContext,
    socket: Socket,
    host: &str,
    mut deadline: Instant,
) -> Result<Stream, Error> {
    let session = context.client_session(host, reactor.wall_clock_ms())?;
    let turns = Turns::default();
    match complete(reactor, &socket, session, Vec::new(), &turns, &mut deadline).await {
        Ok((session, early)) => Ok(Stream::encrypted(socket, session, early)),
        Err(Error::Io(error)) => {
            let hint = "check that this listener uses SSL or SASL_SSL";
            let text = format!("the TLS handshake was interrupted ({error}); {hint}");
            Err(io::Error::new(error.kind(), text).into())
        }
        Err(error) => Err(error),
    }
}

/// Returns the established session, and the plaintext that arrived with its handshake. `received`
/// has the first bytes of the handshake, if the caller has read any.
///
/// Time spent waiting for a worker moves `deadline`. Otherwise an overloaded server would begin
/// every handshake just before it expires, and complete none.
pub(super) async fn complete(
    reactor: &Reactor,
    socket: &Socket,
    mut session: Box<Session>,
    mut received: Vec<u8>,
    turns: &Turns,
    deadline: &mut Instant,
) -> Result<(Box<Session>, Vec<u8>), Error> {
    let (ticket, mut total) = (turns.ticket(), 0);
    until(reactor, *deadline, flush(socket, &mut session)).await?;
    loop {
        if total > RECEIVED_BYTES_MAX {
            return Err(Error::Tls(format!(
                "the peer sent over {RECEIVED_BYTES_MAX} bytes without \
                completing the handshake"
            )));
        }
        if received.is_empty() {
            until(reactor, *deadline, receive(socket, &mut received)).await?;
        }
        let time_left = *deadline - reactor.now();
        let turn = if total == 0 {
            first_turn(turns, ticket, socket, &mut received).await?
        } else {
            turns.wait(ticket).await
        };
        total += received.len();
        let mut records = std::mem::take(&mut received);
        let step = move || (process(&mut session, &mut records), session);
        let plaintext;
        (plaintext, session) = reactor.compute(step).await?;
        drop(turn);
        *deadline = reactor.now() + time_left;
        let flushed = until(reactor, *deadline, flush(socket, &mut session)).await;
        if plaintext.is_err() && session.is_server() {
            linger(reactor, socket).await;
        }
        let plaintext = plaintext?;
        flushed?;
        if !session.state().is_handshaking() {
            return Ok((session, plaintext));
        }
    }
}

/// Keeps reading while it waits, so that a client that gives up costs no signature.
async fn first_turn<'a>(
    turns: &'a Turns,
    ticket: u64,
    socket: &Socket,
    received: &mut Vec<u8>,
) -> io::Result<Turn<'a>> {
    let mut turn = pin!(turns.wait(ticket));
    let mut failure = pin!(async {
        while received.len() <= RECEIVED_BYTES_MAX {
            receive(socket, received).await?;
        }
        Err(io::ErrorKind::InvalidData.into())
    });
    poll_fn(|cx| match turn.as_mut().poll(cx) {
        Poll::Ready(turn) => Poll::Ready(Ok(turn)),
        Poll::Pending => failure.as_mut().poll(cx),
    })
    .await
}

async fn receive(socket: &Socket, received: &mut Vec<u8>) -> io::Result<()> {
    let chunk = socket.read().await?;
    received.extend_from_slice(&chunk);
    if chunk.is_empty() { Err(closed()) } else { Ok(()) }
}

async fn until(
    reactor: &Reactor,
    deadline: Instant,
    step: impl Future<Output = io::Result<()>>,
) -> io::Result<()> {
    reactor.timeout(deadline - reactor.now(), step).await.map_err(|_| io::ErrorKind::TimedOut)?
}

/// Feeds `records` to the handshake, and returns the plaintext that follows its end.
fn process(session: &mut Session, records: &mut [u8]) -> Result<Vec<u8>, Error> {
    let mut plaintext = Vec::new();
    let decrypted = session.decrypt(records, &mut |bytes| plaintext.extend_from_slice(bytes));
    decrypted.map_err(|error| Error::Tls(explain(&error)))?;
    Ok(plaintext)
}

async fn flush(socket: &Socket, session: &mut Session) -> io::Result<()> {
    let records = session.take_records();
    if records.is_empty() { Ok(()) } else { socket.write_all(vec![records.into()]).await }
}

/// Closing with unread data resets the connection, and the client would lose the alert.
async fn linger(reactor: &Reactor, socket: &Socket) {
    let discard = async {
        let mut total = 0;
        while total < RECEIVED_BYTES_MAX
            && let Ok(len @ 1..) = socket.read().await.map(|chunk| chunk.len())
        {
            total += len;
        }
    };
    let _ = reactor.timeout(LINGER, discard).await;
}

fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "the peer closed the connection")
}

#[cfg(test)]
mod tests {
    use ringlane_properties::Properties;
    use ringlane_reactor::sim::{Options, Simulation};
    use ringlane_reactor::{AddressReservation, Queue};

    use super::*;
    use crate::{TlsRole, TlsSource};

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns after how many seconds a handshake with a deadline of 2 fails, if the workers are
    /// busy for 10 and the peer sends one byte and closes after `patience`.
    async fn fails_after(reactor: Reactor, patience: u32) -> u64 {
        let source = TlsSource::read(&reactor, &Properties::default()).await.unwrap();
        let context = TlsContext::build(&reactor, source, TlsRole::Client).await.unwrap();
        let address = ([10, 0, 0, 1], 9093).into();
        let listener = reactor.listen(&AddressReservation::simulated(address), 1).unwrap();
        let socket = reactor.connect(address).await.unwrap();
        let (began, turns) = (reactor.now(), std::rc::Rc::new(Turns::default()));
        let _peer = reactor.spawn(Queue::Client, async move {
            let peer = listener.accept().await.unwrap();
            peer.write_all(vec![vec![0x16].into()]).await.unwrap();
            Reactor::current().sleep(patience * SECOND).await;
        });
        let _crowd = [(); 100].map(|()| {
            let (turns, ticket) = (turns.clone(), turns.ticket());
            reactor.spawn(Queue::Client, async move {
                let _turn = turns.wait(ticket).await;
                Reactor::current().sleep_until(began + 10 * SECOND).await;
            })
        });
        reactor.sleep(SECOND / 10).await;
        let session = context.client_session("localhost", 0).unwrap();
        let deadline = &mut (began + 2 * SECOND);
        let completed = complete(&reactor, &socket, session, Vec::new(), &turns, deadline);
        assert!(completed.await.is_err());
        (reactor.now() - began).as_secs_f64().round() as u64
    }

    #[test]
    fn a_queued_handshake_keeps_its_time_and_ends_when_the_peer_leaves() {
        for (patience, seconds) in [(60, 12), (5, 5)] {
            let mut simulation = Simulation::new(Options::seed(1));
            let host = simulation.host("host", [10, 0, 0, 1].into(), 1);
            assert_eq!(simulation.block_on(host, move |it| fails_after(it, patience)), seconds);
        }
    }
}
