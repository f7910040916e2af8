//! The audit log: logins, denials and administration, as JSON lines. A shard only queues its
//! events; one task collects them and writes the file.

mod file;
mod queue;
#[cfg(test)]
mod tests;

use std::cell::{Cell, RefCell};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

pub(crate) use file::AuditFile;
pub(crate) use queue::Event;
use queue::{EventQueue, Kind, clip};
use ringlane_acl::{Acl, Operation, Resource};
use ringlane_config::BrokerConfig;
use ringlane_reactor::{Instant, Reactor};
use ringlane_wire::ErrorCode;
use serde_json::{Value, json};
use tracing::info;

use crate::security::Session;

/// The broker's own log gets at most one denial of each shard in this time.
const DENIAL_LOG_INTERVAL: Duration = Duration::from_secs(1);

/// The request that an event is about.
#[derive(Clone, Copy)]
pub(crate) struct Origin<'a> {
    pub(crate) session: &'a Session,
    pub(crate) api: &'static str,
    pub(crate) client_id: &'a str,
}

impl Origin<'_> {
    fn fields(self, resource: Resource<'_>) -> Value {
        let mut fields = session_fields(self.session);
        fields["api"] = self.api.into();
        fields["client_id"] = self.client_id.into();
        fields["resource_type"] = resource.kind.name().into();
        fields["resource_name"] = resource.name.into();
        fields
    }
}

/// A shard's end of the audit log.
pub(crate) struct Audit {
    reactor: Reactor,
    is_enabled: bool,
    queue: RefCell<EventQueue>,
    denial_logged_at: Cell<Option<Instant>>,
}

impl Audit {
    /// Returns an audit log that records nothing unless `config` names a file.
    pub(crate) fn new(reactor: &Reactor, config: &BrokerConfig) -> Self {
        Self {
            reactor: reactor.clone(),
            is_enabled: AuditFile::configured(config).is_some(),
            queue: RefCell::default(),
            denial_logged_at: Cell::default(),
        }
    }

    /// Returns whether events are recorded.
    pub(crate) fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// Records the login that established `session`.
    pub(crate) fn login(&self, session: &Session) {
        self.push(Kind::Login, None, || session_fields(session));
    }

    /// Records a failed login. `reason` must not quote a credential.
    pub(crate) fn login_failed(
        &self,
        session: &Session,
        mechanism: &str,
        claimed_user: Option<&str>,
        reason: &str,
    ) {
        self.push(Kind::LoginFailed, None, || {
            let mut fields = session_fields(session);
            fields["mechanism"] = mechanism.into();
            fields["claimed_user"] = claimed_user.into();
            fields["reason"] = reason.into();
            fields
        });
    }

    /// Records a denied access. Clients retry, so repetitions are counted in one line.
    pub(crate) fn denied(
        &self,
        origin: Origin<'_>,
        operation: Operation,
        resource: Resource<'_>,
        reason: impl Fn() -> String,
    ) {
        let (principal, peer) = (origin.session.principal.as_str(), origin.session.address);
        let (now, api) = (self.reactor.now(), origin.api);
        if self.denial_logged_at.get().is_none_or(|at| now - at >= DENIAL_LOG_INTERVAL) {
            self.denial_logged_at.set(Some(now));
            let resource = Resource { name: clip(resource.name), ..resource };
            let principal = clip(principal).escape_debug();
            info!(%peer, "{api}: {principal} is denied {operation} on {resource}: {}", reason());
        }
        if !self.is_enabled {
            return;
        }
        // A request may be denied once for each partition, so a long name must cost no more.
        let identity = (clip(principal), peer, api, operation, resource.kind, clip(resource.name));
        let identity = BuildHasherDefault::<DefaultHasher>::new().hash_one(identity);
        self.push(Kind::Denied, Some(identity), || {
            let mut fields = origin.fields(resource);
            fields["operation"] = operation.name().into();
            fields["reason"] = reason().into();
            fields
        });
    }

    /// Records the result of an administrative request. `details` must hold no secret.
    pub(crate) fn administration(
        &self,
        origin: Origin<'_>,
        resource: Resource<'_>,
        result: ErrorCode,
        details: impl FnOnce() -> Value,
    ) {
        self.change(result, || {
            let mut fields = origin.fields(resource);
            fields["details"] = details();
            fields
        });
    }

    /// Records that a mirror has changed an ACL, as the `api` that a client would have used.
    pub(crate) fn mirrored_acl(&self, mirror: &str, api: &str, acl: &Acl, result: ErrorCode) {
        self.change(result, || {
            json!({
                "principal": format!("Mirror:{mirror}"),
                "api": api,
                "resource_type": acl.resource_type.name(),
                "resource_name": acl.resource_name,
                "details": acl.to_json(),
            })
        });
    }

    fn change(&self, result: ErrorCode, fields: impl FnOnce() -> Value) {
        let kind = match result {
            ErrorCode::NONE => Kind::Change,
            ErrorCode::REQUEST_TIMED_OUT => Kind::ChangeTimedOut,
            _ => Kind::ChangeFailed,
        };
        self.push(kind, None, || {
            let mut fields = fields();
            if !result.is_none() {
                fields["error"] = result.name().into();
            }
            fields
        });
    }

    /// Returns whether so many changes are queued that a large one could be dropped.
    pub(crate) fn has_backlog(&self) -> bool {
        self.queue.borrow().is_half_full(Kind::Change)
    }

    /// Removes the queued events.
    pub(crate) fn take(&self) -> Vec<Event> {
        self.queue.borrow_mut().take(self.reactor.wall_clock_ms())
    }

    /// Returns how many events found the queue full since startup.
    pub(crate) fn dropped_count(&self) -> u64 {
        self.queue.borrow().dropped_count()
    }

    fn push(&self, kind: Kind, identity: Option<u64>, fields: impl FnOnce() -> Value) {
        if self.is_enabled {
            self.queue.borrow_mut().push(kind, identity, self.reactor.wall_clock_ms(), fields);
        }
    }
}

fn session_fields(session: &Session) -> Value {
    json!({
        "principal": session.principal.as_str(),
        "host": session.address.ip().to_canonical().to_string(),
        "port": session.address.port(),
        "listener": &*session.listener,
        "mechanism": session.mechanism,
        "token": session.is_token,
    })
}
