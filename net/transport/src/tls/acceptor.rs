//! The server side of TLS for one listener on one shard.

use std::cell::RefCell;
use std::sync::Arc;

use ringlane_reactor::{Instant, LocalFuture, Notify, Reactor, Stream as Socket};
use rustls::pki_types::CertificateDer;

use super::context::TlsContext;
use super::handshake::complete;
use super::turns::Turns;
use crate::certificate::CertificateSummary;
use crate::error::Error;
use crate::stream::Stream;

/// Turns accepted sockets into TLS streams.
pub struct Acceptor {
    context: RefCell<TlsContext>,
    renewed: Notify,
    turns: Turns,
}

/// A connection whose TLS handshake is complete.
pub struct Accepted {
    /// The encrypted stream.
    pub stream: Stream,
    /// The subject of the client's verified certificate, if it sent one.
    pub subject: Option<String>,
    /// That certificate's chain, for [`Acceptor::distrusted`].
    pub chain: Option<ClientChain>,
}

/// The certificates that a client has presented. Clones are cheap, and may go to other shards.
#[derive(Clone)]
pub struct ClientChain {
    certificates: Arc<[CertificateDer<'static>]>,
    accepted_by: TlsContext,
    accepted_ms: i64,
}

impl Acceptor {
    /// `context` must have been built for [`crate::TlsRole::Server`].
    pub fn new(context: TlsContext) -> Self {
        Self { context: RefCell::new(context), renewed: Notify::new(), turns: Turns::default() }
    }

    /// The context for new connections.
    pub fn context(&self) -> TlsContext {
        self.context.borrow().clone()
    }

    /// Uses `context` for new connections, and for [`Self::distrusted`].
    pub fn set_context(&self, context: TlsContext) {
        self.context.replace(context);
        self.renewed.notify_all();
    }

    /// Returns once a new trust store rejects `chain`. The time of the handshake counts, so the
    /// expiry of a certificate ends no connection.
    #[inline(never)]
    pub fn distrusted<'a>(
        &'a self,
        reactor: &'a Reactor,
        mut chain: ClientChain,
    ) -> LocalFuture<'a, ()> {
        Box::pin(async move {
            loop {
                let (renewed, context) = (self.renewed.notified(), self.context());
                if !context.trusts_same_as(&chain.accepted_by) {
                    let (context, chain) = (context.clone(), chain.clone());
                    let check =
                        move || context.accepts_client(&chain.certificates, chain.accepted_ms);
                    if !reactor.compute_anyway(check).await {
                        return;
                    }
                }
                chain.accepted_by = context;
                renewed.await;
            }
        })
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
            let accepted_by = self.context();
            let session = accepted_by.server_session(reactor.wall_clock_ms())?;
            let (session, early) =
                complete(reactor, &socket, session, received, &self.turns, deadline).await?;
            let malformed = || Error::Tls("the peer's certificate is malformed".into());
            let subject = match session.state().peer_certificates() {
                Some([leaf, ..]) => {
                    Some(CertificateSummary::of(leaf).ok_or_else(malformed)?.subject)
                }
                _ => None,
            };
            let presented = session.state().peer_certificates().filter(|_| subject.is_some());
            let chain = presented.map(|certificates| ClientChain {
                certificates: certificates.into(),
                accepted_by,
                accepted_ms: reactor.wall_clock_ms(),
            });
            Ok(Accepted { stream: Stream::encrypted(socket, session, early), subject, chain })
        })
    }
}
