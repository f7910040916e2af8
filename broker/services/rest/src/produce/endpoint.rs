//! `POST /endpoints/NAME`: a webhook whose sender has no login, but the endpoint's secret.

use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::webhooks::{Scheme, Secret};
use ringlane_http::Request;

use super::webhook::{Stored, Webhook};
use crate::body::{self, Body};
use crate::caller::Caller;
use crate::deliveries::{self, Outcome};
use crate::endpoint::Endpoint;
use crate::error::{self, Error, Result};
use crate::host::Identity;
use crate::service::Service;
use crate::signature::Signature;
use crate::{login, waiting};

/// For the audit log.
const MECHANISM: &str = "HTTP-ENDPOINT";
/// Anyone can hold memory with a body that is not verified yet. GitHub itself waits only 10 s.
const UNVERIFIED_TIMEOUT: Duration = Duration::from_secs(15);

/// A request to the endpoint `name`, which may not exist.
pub(crate) struct Delivery<'a> {
    service: &'a Service,
    request: &'a Request,
    address: SocketAddr,
    name: &'a str,
    /// The segments after the name.
    path: &'a [&'a str],
    /// Why the sender has not proven the secret of an endpoint that exists.
    rejection: Cell<Option<&'static str>>,
    is_proven: Cell<bool>,
}

/// Counts a request when it is dropped, because the server drops the handler of a stalled upload.
struct Tally<'a> {
    delivery: &'a Delivery<'a>,
    /// `None` if there is no such endpoint.
    created_ms: Option<i64>,
    /// `None` once the record is stored.
    cause: Option<String>,
}

impl Drop for Tally<'_> {
    fn drop(&mut self) {
        let Delivery { service, name, rejection, is_proven, .. } = self.delivery;
        let Some(created_ms) = self.created_ms else { return };
        let outcome = match (self.cause.take(), rejection.get()) {
            (None, _) => Outcome::Stored,
            (_, Some(reason)) => Outcome::Rejected(format!("403 {reason}")),
            (Some(cause), None) if is_proven.get() => Outcome::Failed(cause),
            (Some(cause), None) => Outcome::Rejected(cause),
        };
        let endpoint = ((*name).to_owned(), created_ms);
        service.deliveries.count(endpoint, outcome, service.reactor.wall_clock_ms());
    }
}

impl<'a> Delivery<'a> {
    pub(crate) fn new(
        (service, request): (&'a Service, &'a Request),
        name: &'a str,
        path: &'a [&'a str],
    ) -> Self {
        let (address, rejection) = (login::address_of(request), Cell::new(None));
        Self { service, request, address, name, path, rejection, is_proven: Cell::new(false) }
    }

    /// Returns the endpoint as it is now, if its token is right. A signature is yet to be checked.
    pub(crate) fn check_head(&self) -> Result<Endpoint> {
        // An unknown name is not logged, because it may be a secret in the wrong place.
        let Some(endpoint) = self.service.host.endpoint(self.name) else {
            self.service.host.audit_failed_login(self.address, MECHANISM, "no such endpoint");
            return Err(forbidden());
        };
        if endpoint.takes_token() {
            self.check_token(&endpoint)?;
        }
        Ok(endpoint)
    }

    /// Returns the secret that the request has sent, and the path below the endpoint's.
    fn check_token(&self, endpoint: &Endpoint) -> Result<(&'a str, &'a [&'a str])> {
        let header = |name| self.request.headers().get(name)?.to_str().ok();
        let sent = match endpoint.scheme {
            Scheme::Url => self.path.split_first().map(|(token, below)| (*token, below)),
            Scheme::Bearer => header("authorization").and_then(bearer).zip(Some(self.path)),
            Scheme::GitLab => header("x-gitlab-token").zip(Some(self.path)),
            _ => None,
        };
        match sent {
            Some((token, _))
                if !endpoint.has_token(token, self.service.reactor.wall_clock_ms()) =>
            {
                Err(self.reject("wrong secret"))
            }
            sent => sent.ok_or_else(|| self.reject("missing secret")),
        }
    }

    /// Stores the request, and counts it for its endpoint.
    pub(crate) async fn produce(&self, body: &mut Body) -> Result<Stored> {
        let created_ms = self.service.host.endpoint(self.name).map(|it| it.creation_time_ms);
        let mut tally = Tally { delivery: self, created_ms, cause: Some("503 unfinished".into()) };
        let stored = self.store(body).await;
        tally.cause = stored.as_ref().err().map(deliveries::cause);
        stored
    }

    async fn store(&self, body: &mut Body) -> Result<Stored> {
        body::check_transfer_coding(self.request)?;
        if !matches!(self.request.method().as_str(), "POST" | "PUT") {
            return Err(Error::wrong_method());
        }
        match self.check_head()? {
            endpoint if endpoint.takes_token() => self.produce_with_token(&endpoint, body).await,
            endpoint => self.produce_signed(endpoint.scheme, body).await,
        }
    }

    async fn produce_with_token(&self, endpoint: &Endpoint, body: &mut Body) -> Result<Stored> {
        let (token, below) = self.check_token(endpoint)?;
        self.is_proven.set(true);
        let (service, caller) = (self.service, self.caller(endpoint));
        let webhook = Webhook::describe(self.request, below, Some(body))?;
        let account = caller.accounts.bytes.for_topic(&endpoint.topic);
        let body = body.read(&account, service.config.body_bytes_max).await?;
        // A slow upload must not outlast a revocation.
        let now = self.check_head()?;
        if (now.scheme, &now.topic, &now.principal)
            != (endpoint.scheme, &endpoint.topic, &endpoint.principal)
        {
            return Err(self.reject("revoked secret"));
        }
        webhook.store((service, &caller), &endpoint.topic, body, Some(token)).await
    }

    /// The body is not decompressed, because the signature covers the bytes that were sent.
    async fn produce_signed(&self, scheme: Scheme, body: &mut Body) -> Result<Stored> {
        let service = self.service;
        let signature = Signature::parse(scheme, self.request.headers());
        let signature = signature.ok_or_else(|| self.reject("missing or malformed signature"))?;
        let account =
            service.budgets.unverified(self.name, self.address.ip(), body.raw().remaining());
        let reading = body.read(&account, service.config.body_bytes_max);
        let late = |_| {
            Error::new(error::RETRIABLE, "The request body arrived too slowly. Nothing was stored.")
        };
        let read = service.reactor.timeout(UNVERIFIED_TIMEOUT, reading).await;
        let (value, mut unverified) = read.map_err(late)??;
        // A slow upload must not outlast a revocation.
        let (endpoint, now_ms) = (self.check_head()?, service.reactor.wall_clock_ms());
        let keys = endpoint.verifiers(now_ms).filter(|_| endpoint.scheme == scheme);
        let keys: Vec<Secret> = keys.cloned().collect();
        let (is_expired, len_bytes) = (signature.is_expired(now_ms), value.len());
        let verify = move || (keys.into_iter().find(|key| signature.is_of(key, &value)), value);
        let (key, value) = service.convert(len_bytes, verify).await?;
        let key = key.ok_or_else(|| self.reject("wrong signature"))?;
        if is_expired {
            let message =
                "The signature's timestamp is more than five minutes from the broker's time. Check \
                 the clocks.".to_owned();
            return Err(Error { message, ..self.reject("expired signature") });
        }
        self.is_proven.set(true);
        let caller = self.caller(&endpoint);
        let mut charge = caller.accounts.bytes.for_topic(&endpoint.topic).force(0);
        // It may wait for an offline topic, and another endpoint may need the overdraft.
        unverified.settle();
        waiting::grow(&mut charge, len_bytes).await?;
        drop(unverified);
        let webhook = Webhook::describe(self.request, self.path, None)?;
        webhook.store((service, &caller), &endpoint.topic, (value, charge), Some(&key.0)).await
    }

    fn caller(&self, endpoint: &Endpoint) -> Rc<Caller> {
        let identity = Identity { principal: endpoint.principal.clone(), address: self.address };
        self.service.caller(identity, Some(MECHANISM))
    }

    /// Only the audit log and `webhook list` get the reason.
    fn reject(&self, reason: &'static str) -> Error {
        self.rejection.set(Some(reason));
        let reason = format!("{reason} for the endpoint {}", self.name);
        self.service.host.audit_failed_login(self.address, MECHANISM, &reason);
        forbidden()
    }
}

/// Returns the token in the value of an `Authorization` header (RFC 6750).
fn bearer(value: &str) -> Option<&str> {
    let (scheme, token) = value.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

fn forbidden() -> Error {
    Error::new(
        error::FORBIDDEN,
        "The endpoint does not exist, or the secret or signature is wrong.",
    )
}
