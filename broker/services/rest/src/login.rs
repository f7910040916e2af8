//! Finds out who has sent a request: by its password or token, or else by its certificate.

use std::future::pending;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::manage;
use ringlane_http::http::header::AUTHORIZATION;
use ringlane_http::{Peer, Request};
use ringlane_reactor::Instant;
use ringlane_registry::WhoAmI;
use ringlane_service::{LoginError, Sessions};

use crate::caller::{ANONYMOUS, Caller};
use crate::error::{self, Error, Result};
use crate::host::Identity;
use crate::service::Service;

const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

fn peer_of(request: &Request) -> &Peer {
    request.extensions().get().expect("the server names the peer")
}

/// Returns the sender's address as ACLs name it.
pub(crate) fn address_of(request: &Request) -> SocketAddr {
    let address = peer_of(request).address;
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

pub(crate) async fn caller(service: &Service, request: &Request) -> Result<Rc<Caller>> {
    let (peer, address) = (peer_of(request), address_of(request));
    let subject = peer.subject.as_ref().filter(|_| service.config.takes_certificates);
    let sessions = service.config.sessions.as_ref();
    let with_login = sessions.filter(|sessions| sessions.cluster().needs_login());
    let header = request.headers().get(AUTHORIZATION).filter(|_| with_login.is_some());
    let (principal, mechanism) = match (with_login, subject) {
        (_, Some(subject)) if header.is_none() => {
            let unmapped = || {
                Error::new(
                    error::UNAUTHENTICATED,
                    "No rule of ssl.principal.mapping.rules maps the certificate to a name.",
                )
            };
            (service.host.principal_of(subject).ok_or_else(unmapped), "SSL")
        }
        (Some(sessions), _) => {
            let is_bearer = header.and_then(|value| value.as_bytes().get(..6));
            let is_bearer = is_bearer.is_some_and(|scheme| scheme.eq_ignore_ascii_case(b"bearer"));
            let mechanism = if is_bearer { "HTTP-BEARER" } else { "HTTP-BASIC" };
            (Box::pin(log_in(sessions, request)).await, mechanism)
        }
        (None, _) if sessions.is_some() => {
            let principal = ANONYMOUS.to_owned();
            return Ok(service.caller(Identity { principal, address }, None));
        }
        (None, _) => {
            return Err(Error::new(error::UNAUTHENTICATED, "Present a client certificate."));
        }
    };
    // Many clients send their credentials only once they were asked for them.
    if let Err(Error { code: error::UNAUTHENTICATED, message }) = &principal
        && (header.is_some() || subject.is_some())
    {
        service.host.audit_failed_login(address, mechanism, message);
    }
    Ok(service.caller(Identity { principal: principal?, address }, Some(mechanism)))
}

async fn log_in(sessions: &Sessions, request: &Request) -> Result<String> {
    let session = sessions.authenticate_in_turn(request).await.map_err(|error| match error {
        LoginError::Required | LoginError::Rejected => Error::new(error::UNAUTHENTICATED, error),
        LoginError::Busy => Error::new(error::TOO_MANY, error),
        _ => Error::new(error::RETRIABLE, error),
    })?;
    if let Some(principal) = session.principal.get() {
        return Ok(principal.clone());
    }
    // Only the broker knows whom a token or a mapping rule stands for.
    let principal = manage::call(&session.client, &WhoAmI {}).await?;
    Ok(session.principal.get_or_init(|| principal).clone())
}

/// Returns once the user behind `principal` is deleted, if it has a password now.
pub(crate) async fn deleted(service: &Service, principal: &str) {
    let sessions = service.config.sessions.as_ref();
    let has_password = |user: &&str| sessions.is_some_and(|it| it.cluster().has_password(user));
    let Some(user) = principal.strip_prefix("User:").filter(has_password) else {
        return pending().await;
    };
    while has_password(&user) {
        service.reactor.sleep(RECHECK_INTERVAL).await;
    }
}

/// Ends a stream whose token has expired, or whose password was changed.
pub(crate) struct Recheck {
    request: Request,
    due: Instant,
}

impl Recheck {
    pub(crate) fn new(service: &Service, request: Request) -> Self {
        Self { request, due: service.reactor.now() + RECHECK_INTERVAL }
    }

    pub(crate) async fn check(&mut self, service: &Service) -> Result<()> {
        if service.reactor.now() >= self.due {
            Box::pin(caller(service, &self.request)).await?;
            self.due = service.reactor.now() + RECHECK_INTERVAL;
        }
        Ok(())
    }
}
