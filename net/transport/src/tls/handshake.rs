//! Drives a TLS handshake. The shard moves the bytes, and a worker thread does the cryptography.

use std::io;
use std::time::Duration;

use ringlane_reactor::{Reactor, Stream as Socket};
use rustls::Connection;

use super::context::TlsContext;
use super::turns::Turns;
use crate::diagnosis::explain;
use crate::error::Error;
use crate::stream::{Stream, take_records};

/// What a peer may send before its handshake is complete.
const RECEIVED_BYTES_MAX: usize = 128 << 10;

/// How long a server waits for a rejected client to close.
const LINGER: Duration = Duration::from_millis(500);

pub(crate) async fn connect(
    reactor: &Reactor,
    context: &TlsContext,
    socket: Socket,
    host: &str,
) -> Result<Stream, Error> {
    let connection = Box::new(context.client_connection(host, reactor.wall_clock_ms())?);
    match complete(reactor, &socket, connection, &Turns::default()).await {
        Ok((connection, early)) => Ok(Stream::encrypted(socket, connection, early)),
        Err(Error::Io(error)) => {
            let hint = "check that this listener uses SSL or SASL_SSL";
            let text = format!("the TLS handshake was interrupted ({error}); {hint}");
            Err(io::Error::new(error.kind(), text).into())
        }
        Err(error) => Err(error),
    }
}

/// Returns the established connection, and the bytes that arrived after its handshake.
pub(super) async fn complete(
    reactor: &Reactor,
    socket: &Socket,
    mut connection: Box<Connection>,
    turns: &Turns,
) -> Result<(Box<Connection>, Vec<u8>), Error> {
    let (ticket, mut total, mut received) = (turns.ticket(), 0, Vec::new());
    flush(socket, &mut connection).await?;
    while connection.is_handshaking() {
        if total > RECEIVED_BYTES_MAX {
            return Err(Error::Tls(format!("the peer sent over {RECEIVED_BYTES_MAX} bytes")));
        }
        received = socket.read().await?.to_vec();
        if received.is_empty() {
            return Err(closed());
        }
        total += received.len();
        let step = move || (process(&mut connection, &received), connection);
        let (turn, rest);
        turn = turns.wait(ticket).await;
        (rest, connection) = reactor.compute(step).await?;
        drop(turn);
        let flushed = flush(socket, &mut connection).await;
        if rest.is_err() && matches!(*connection, Connection::Server(_)) {
            linger(reactor, socket).await;
        }
        received = rest?;
        flushed?;
    }
    Ok((connection, received))
}

/// Feeds `received` to the handshake, and returns what is left over once that is complete.
fn process(connection: &mut Connection, mut received: &[u8]) -> Result<Vec<u8>, Error> {
    while connection.is_handshaking() && !received.is_empty() {
        if connection.read_tls(&mut received).map_err(|error| Error::Tls(error.to_string()))? == 0 {
            return Err(closed());
        }
        connection.process_new_packets().map_err(|error| Error::Tls(explain(&error)))?;
    }
    Ok(received.to_vec())
}

async fn flush(socket: &Socket, connection: &mut Connection) -> io::Result<()> {
    let mut records = Vec::new();
    take_records(connection, &mut records);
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

fn closed() -> Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "the peer closed the connection").into()
}
