//! The server side of TLS for one listener on one shard.

use std::cell::RefCell;

use ringlane_reactor::{Instant, LocalFuture, Reactor, Stream as Socket};

use super::context::TlsContext;
use super::handshake::complete;
use super::turns::Turns;
use crate::certificate::CertificateSummary;
use crate::error::Error;
use crate::stream::Stream;

/// Turns accepted sockets into TLS streams.
pub struct Acceptor {
    context: RefCell<TlsContext>,
    turns: Turns,
}

/// A connection whose TLS handshake is complete.
#[non_exhaustive]
pub struct Accepted {
    /// The encrypted stream.
    pub stream: Stream,
    /// The subject of the client's verified certificate, if it sent one.
    pub subject: Option<String>,
}

impl Acceptor {
    /// `context` must have been built for [`crate::TlsRole::Server`].
    pub fn new(context: TlsContext) -> Self {
        Self { context: RefCell::new(context), turns: Turns::default() }
    }

    /// The context for new connections.
    pub fn context(&self) -> TlsContext {
        self.context.borrow().clone()
    }

    /// Uses `context` for new connections. Open ones are not affected.
    pub fn set_context(&self, context: TlsContext) {
        self.context.replace(context);
    }

    /// Performs the handshake by `deadline`, which moves by the time spent waiting for a worker.
    ///
    /// # Errors
    /// [`Error::Tls`] if either side rejects the other; [`Error::Io`] if the client leaves, or
    /// with `TimedOut` if it is too slow.
    pub fn accept<'a>(
        &'a self,
        reactor: &'a Reactor,
        socket: Socket,
        deadline: &'a mut Instant,
    ) -> LocalFuture<'a, Result<Accepted, Error>> {
        self.accept_with(reactor, socket, Vec::new(), deadline)
    }

    /// Like [`Acceptor::accept`], for a handshake whose first bytes have been read as `received`.
    ///
    /// # Errors
    /// As that function.
    #[inline(never)]
    pub fn accept_with<'a>(
        &'a self,
        reactor: &'a Reactor,
        socket: Socket,
        received: Vec<u8>,
        deadline: &'a mut Instant,
    ) -> LocalFuture<'a, Result<Accepted, Error>> {
        Box::pin(async move {
            let session = self.context().server_session(reactor.wall_clock_ms())?;
            let (session, early) =
                complete(reactor, &socket, session, received, &self.turns, deadline).await?;
            let malformed = || Error::Tls("the peer's certificate is malformed".into());
            let subject = match session.state().peer_certificates() {
                Some([leaf, ..]) => {
                    Some(CertificateSummary::of(leaf).ok_or_else(malformed)?.subject)
                }
                _ => None,
            };
            Ok(Accepted { stream: Stream::encrypted(socket, session, early), subject })
        })
    }
}
