//! The SASL state of one connection. It sees every frame first, and lets through only ApiVersions
//! before a login, and nothing after the session has expired.
//!
//! A login is a SaslHandshake, followed by tokens: in SaslAuthenticate requests after version 1,
//! and in bare frames after version 0. A client re-authenticates by doing the same again
//! (KIP-368). Responses join the connection's ordinary queue, so those to earlier requests keep
//! flowing meanwhile (KAFKA-19561).

mod bearer;
mod exchange;
mod framing;
mod outcome;
mod scram;

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use exchange::Exchange;
use framing::{Frame, Reply};
use outcome::{Failure, Login, Progress};
use ringlane_acl::Principal;
use ringlane_reactor::Instant;
use ringlane_sasl::Mechanism;
use ringlane_wire::{ApiKey, ErrorCode};

use crate::apis::Peer;
use crate::peers::is_preamble;
use crate::security::sasl::Listener;
use crate::security::{Proof, Session};
use crate::shard::Shard;

/// The longest login takes six: two ApiVersions, the handshake, and three Kerberos tokens.
const FRAMES_BEFORE_LOGIN_MAX: u8 = 10;

/// Keeps deadlines from overflowing, here and in clients that convert them to nanoseconds.
const SESSION_MS_MAX: i64 = 10 * 365 * 86_400_000;

pub(super) const OUTDATED: &str =
    "the client logged in while this node was starting, with a credential that is no longer valid";

/// What the connection does with a frame.
pub(super) enum Step {
    /// Serves it as usual.
    Pass,
    /// Queues this response, which may be empty.
    Respond(Vec<Bytes>),
    /// Queues this response, which may be empty, and closes once it is sent.
    Fail { response: Vec<Bytes>, reason: String },
}

/// The SASL state of a connection.
pub(super) struct Authentication {
    shard: Rc<Shard>,
    listener: Rc<Listener>,
    peer: Rc<Peer>,
    frames_before_login: u8,
    /// Whether the handshake had version 0.
    has_bare_tokens: bool,
    exchange: Option<Box<Exchange>>,
    is_authenticated: bool,
    session_end: Option<Instant>,
    is_provisional: bool,
}

/// A complete login, on its way to another shard.
#[derive(Clone, Copy)]
pub(super) struct DetachedLogin {
    has_bare_tokens: bool,
    session_end: Option<Instant>,
}

impl Authentication {
    pub(super) fn new(shard: &Rc<Shard>, listener: &Rc<str>, peer: &Rc<Peer>) -> Self {
        Self {
            shard: shard.clone(),
            listener: shard.sasl.listener(listener),
            peer: peer.clone(),
            frames_before_login: 0,
            has_bare_tokens: false,
            exchange: None,
            is_authenticated: false,
            session_end: None,
            is_provisional: false,
        }
    }

    /// Returns `None` while a login or its confirmation is under way.
    pub(super) fn detach(&self) -> Option<DetachedLogin> {
        let Self { has_bare_tokens, session_end, .. } = *self;
        (self.is_authenticated && self.exchange.is_none() && !self.is_provisional)
            .then_some(DetachedLogin { has_bare_tokens, session_end })
    }

    /// Continues a login of another shard.
    pub(super) fn attach(shard: &Rc<Shard>, peer: &Rc<Peer>, login: DetachedLogin) -> Self {
        let DetachedLogin { has_bare_tokens, session_end } = login;
        let new = Self::new(shard, &peer.session().listener, peer);
        Self { is_authenticated: true, has_bare_tokens, session_end, ..new }
    }

    /// Returns whether the first login has succeeded.
    pub(super) fn is_authenticated(&self) -> bool {
        self.is_authenticated
    }

    /// Decides what becomes of the next frame.
    pub(super) async fn on_frame(&mut self, frame: &Bytes) -> Step {
        let key = framing::api_key(frame);
        let is_login = match key {
            _ if !self.is_authenticated => true,
            Some(ApiKey::SaslHandshake) => self.session_end.is_some() && !self.has_bare_tokens,
            Some(ApiKey::SaslAuthenticate) => self.exchange.is_some(),
            _ => false,
        };
        // The rare paths are boxed, so that an idle connection does not hold their state.
        if is_login {
            return Box::pin(self.log_in(frame)).await;
        }
        if self.is_provisional && !is_preamble(frame) && !Box::pin(self.confirm()).await {
            return close(OUTDATED);
        }
        if self.session_end.is_some_and(|end| end <= self.shard.reactor.now()) {
            self.shard.metrics.sasl_sessions_expired.increment();
            return close("its SASL session expired without re-authentication");
        }
        Step::Pass
    }

    /// Returns whether the login is valid. For a provisional one, that waits for current metadata.
    pub(super) async fn confirm(&mut self) -> bool {
        let is_provisional = std::mem::take(&mut self.is_provisional);
        let proof = self.peer.proof.borrow().clone().filter(|_| is_provisional);
        let Some(Proof::Password(proof)) = proof.as_deref() else { return true };
        scram::confirm(&self.shard, proof).await
    }

    async fn log_in(&mut self, frame: &Bytes) -> Step {
        self.frames_before_login += u8::from(!self.is_authenticated);
        if self.frames_before_login > FRAMES_BEFORE_LOGIN_MAX {
            return self
                .fail(None, Vec::new(), "too many requests before SASL authentication completed")
                .await;
        }
        let (response, problem) =
            match (Frame::parse(frame, self.has_bare_tokens), self.exchange.take()) {
                (Ok(Frame::ApiVersions), None) => return Step::Pass,
                (Ok(Frame::Handshake(reply, name)), None) => {
                    return self.handshake(reply, name).await;
                }
                (Ok(Frame::Token(reply, token)), Some(exchange)) => {
                    return self.advance(exchange, reply, token).await;
                }
                (Ok(Frame::Handshake(reply, _) | Frame::Token(reply, _)), exchange) => {
                    let reason = "a login takes exactly one SaslHandshake, before SaslAuthenticate";
                    let response = reply.error(ErrorCode::ILLEGAL_SASL_STATE, reason);
                    return self.fail(exchange.as_deref(), response, reason).await;
                }
                (Ok(Frame::ApiVersions), Some(_)) => (
                    framing::refuse_api_versions(frame),
                    "ApiVersions after SaslHandshake".to_owned(),
                ),
                (Err(problem), _) => (Vec::new(), problem),
            };
        self.fail(None, response, &problem).await
    }

    async fn handshake(&mut self, reply: Reply, name: &str) -> Step {
        let names = self.listener.mechanism_names();
        let Some(index) = names.iter().position(|enabled| *enabled == name) else {
            let response = reply.handshake(ErrorCode::UNSUPPORTED_SASL_MECHANISM, &names);
            let reason =
                format!("mechanism {:?} is not one of {}", shorten(name), names.join(", "));
            return self.fail(None, response, &reason).await;
        };
        self.has_bare_tokens = reply.version() == 0;
        if self.is_authenticated && self.has_bare_tokens {
            let response = reply.handshake(ErrorCode::ILLEGAL_SASL_STATE, &names);
            return self.fail(None, response, "re-authentication needs SaslHandshake v1").await;
        }
        if !self.listener.serves_nodes {
            self.shard.lifecycle.serving_gate.pass().await;
        }
        self.exchange = Some(Box::new(Exchange::new(self.listener.enabled[index].clone())));
        Step::Respond(reply.handshake(ErrorCode::NONE, &names))
    }

    async fn advance(&mut self, mut exchange: Box<Exchange>, reply: Reply, token: &[u8]) -> Step {
        let session = self.peer.session();
        let mechanism = exchange.enabled.mechanism;
        let failure = match exchange.step(&self.shard, &session.listener, token).await {
            Ok(Progress::Challenge(token)) => {
                self.exchange = Some(exchange);
                return Step::Respond(reply.token(&token, 0));
            }
            Ok(Progress::Complete(login)) => {
                let is_same = session.principal.name() == login.user
                    && session.mechanism == Some(mechanism.name());
                if !self.is_authenticated || is_same {
                    return self.succeed(&exchange, reply, login);
                }
                Failure::IdentityChanged
            }
            Err(failure) => failure,
        };
        let message = failure.message_for_client(mechanism, self.is_authenticated);
        let response =
            message.map(|text| reply.error(ErrorCode::SASL_AUTHENTICATION_FAILED, &text));
        self.fail(Some(&exchange), response.unwrap_or_default(), &failure.to_string()).await
    }

    fn succeed(&mut self, exchange: &Exchange, reply: Reply, login: Login) -> Step {
        let (shard, enabled) = (&self.shard, &exchange.enabled);
        let session = Session {
            principal: Principal::user(&login.user),
            mechanism: Some(enabled.mechanism.name()),
            is_token: login.is_token,
            ..Session::clone(&self.peer.session())
        };
        shard.audit.login(&session);
        self.peer.set_session(session);
        if std::mem::replace(&mut self.is_authenticated, true) {
            shard.metrics.sasl_reauthentications.increment();
        } else {
            shard.metrics.sasl_logins.increment();
        }
        let left_ms = login.expiry_ms.map(|end| end.saturating_sub(shard.reactor.wall_clock_ms()));
        let lifetime_ms = left_ms.into_iter().chain(enabled.session_ms_max).min();
        // 0 would mean that the session never ends.
        let lifetime_ms = lifetime_ms.map(|ms| ms.clamp(1, SESSION_MS_MAX));
        self.session_end =
            lifetime_ms.map(|ms| shard.reactor.now() + Duration::from_millis(ms.unsigned_abs()));
        self.is_provisional = login.is_provisional;
        self.peer.proof.replace(login.proof);
        // Without SaslAuthenticate, a Kerberos client expects no response to its last token.
        if self.has_bare_tokens && enabled.mechanism == Mechanism::Gssapi {
            return Step::Respond(Vec::new());
        }
        Step::Respond(reply.token(&login.last_token, lifetime_ms.unwrap_or(0)))
    }

    /// Records the failure, and delays the response to slow down clients that retry (KIP-306).
    async fn fail(&self, exchange: Option<&Exchange>, response: Vec<Bytes>, reason: &str) -> Step {
        let shard = &self.shard;
        let mechanism = exchange.map_or("SASL", |exchange| exchange.enabled.mechanism.name());
        let user = exchange.and_then(|exchange| exchange.claimed_user.as_deref()).map(shorten);
        // The Kerberos library quotes names from the client's ticket.
        let reason = shorten(reason).replace(char::is_control, " ");
        shard.audit.login_failed(&self.peer.session(), mechanism, user, &reason);
        if self.is_authenticated {
            shard.metrics.sasl_reauthentications_failed.increment();
        } else {
            shard.metrics.sasl_logins_failed.increment();
        }
        shard.reactor.sleep(self.listener.failure_delay).await;
        let of_user = user.map(|user| format!(" of {user:?}")).unwrap_or_default();
        Step::Fail { response, reason: format!("{mechanism} login{of_user} failed: {reason}") }
    }
}

fn close(reason: &str) -> Step {
    Step::Fail { response: Vec::new(), reason: reason.to_owned() }
}

/// Bounds what an unauthenticated client can put into the logs.
fn shorten(text: &str) -> &str {
    text.char_indices().nth(256).map_or(text, |(end, _)| &text[..end])
}
