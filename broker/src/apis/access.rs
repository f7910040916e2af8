//! How handlers authorize a request, and record what it changed.

use std::pin::Pin;
use std::task::{Context, Poll};

use ringlane_acl::{Operation, Resource, ResourceType};
use ringlane_reactor::{Meter, Queue, Reactor, Task};
use ringlane_wire::ErrorCode;
use serde_json::Value;

use super::{Handled, LocalFuture, Request, Started};
use crate::security::audit::Origin;

/// Authorized operations that the client did not ask for (KIP-430).
const NOT_REQUESTED: i32 = i32::MIN;

impl Request {
    /// Returns whether the principal may do this, and records nothing: for listings, and for
    /// permissions that another one can replace.
    pub(super) fn is_allowed(&self, operation: Operation, resource: Resource<'_>) -> bool {
        debug_assert!(
            self.api.permissions.contains(&(operation, resource.kind)),
            "the row of {:?} does not declare {operation} on {}",
            self.api.key,
            resource.kind
        );
        let authorizer = &self.shard.authorizer;
        !authorizer.is_enabled()
            || self.peer.is_own_broker
            || authorizer.allowed(&self.session, resource).contains(operation)
    }

    /// Like [`Self::is_allowed`], and audits a denial.
    pub(super) fn authorize(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let is_allowed = self.is_allowed(operation, resource);
        if !is_allowed {
            self.record_denial(operation, resource);
        }
        is_allowed
    }

    /// Like [`Self::authorize`], with Kafka's error for that type of resource.
    pub(super) fn require(
        &self,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), ErrorCode> {
        if self.authorize(operation, resource) { Ok(()) } else { Err(denial(resource.kind)) }
    }

    /// Requires Write on a transactional id, and notes that the connection uses it.
    pub(super) fn require_transactional_id(&self, id: &str) -> Result<(), ErrorCode> {
        self.require(Operation::Write, Resource::transactional_id(id))?;
        self.peer.usage.borrow_mut().note_transactional_id(id);
        Ok(())
    }

    /// Requires `operation` on the cluster, which covers all topics, or else on `topic`.
    pub(super) fn require_on_cluster_or_topic(
        &self,
        operation: Operation,
        topic: &str,
    ) -> Result<(), ErrorCode> {
        if self.is_allowed(operation, Resource::CLUSTER) {
            return Ok(());
        }
        self.require(operation, Resource::topic(topic))
    }

    /// Returns the authorized operations of a response (KIP-430).
    pub(super) fn authorized_operations(&self, is_requested: bool, resource: Resource<'_>) -> i32 {
        if !is_requested {
            return NOT_REQUESTED;
        }
        if resource == Resource::CLUSTER && !self.is_allowed(Operation::Describe, resource) {
            return 0;
        }
        self.shard.authorizer.allowed(&self.session, resource).bits_for(resource.kind)
    }

    /// Records the result of a change to `resource`. A denial is already recorded.
    pub(super) fn audit(
        &self,
        resource: Resource<'_>,
        result: ErrorCode,
        details: impl FnOnce() -> Value,
    ) {
        debug_assert!(self.api.is_audited, "the row of {:?} lacks `audited`", self.api.key);
        if result == ErrorCode::NONE && super::destruction::may_destroy(self.api.key) {
            let details = details();
            if let Some(what) = super::destruction::describe(self.api.key, resource.name, &details)
            {
                let principal = self.session.principal.as_str().escape_debug();
                tracing::info!("{principal} at {} {what}", self.session.address);
            }
            self.shard.audit.administration(self.origin(), resource, result, || details);
        } else if !ResourceType::VALUES.iter().any(|&kind| denial(kind) == result) {
            self.shard.audit.administration(self.origin(), resource, result, details);
        }
    }

    #[cold]
    fn record_denial(&self, operation: Operation, resource: Resource<'_>) {
        let (shard, session) = (&self.shard, &self.session);
        shard.metrics.authorization_denials.increment();
        let reason = || shard.authorizer.explain(session, operation, resource, |it| it.to_string());
        shard.audit.denied(self.origin(), operation, resource, reason);
    }

    fn origin(&self) -> Origin<'_> {
        Origin { session: &self.session, api: self.api.key.name(), client_id: &self.client_id }
    }
}

fn denial(kind: ResourceType) -> ErrorCode {
    match kind {
        ResourceType::Topic => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ResourceType::Group => ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ResourceType::TransactionalId => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ResourceType::DelegationToken | ResourceType::User => {
            ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED
        }
        _ => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
    }
}

/// Runs a handler to its end even if its connection closes. A change that was submitted takes
/// effect anyway, so a client could otherwise keep it out of the audit log by disconnecting.
pub(super) async fn uncancellable(reactor: &Reactor, handler: LocalFuture<Handled>) -> Handled {
    let own = reactor.clone();
    let whole = async move {
        handler.await.map(|started| match started {
            Started::Waiting(rest) => Started::Waiting(Box::pin(Detaching::spawn(&own, rest))),
            other => other,
        })
    };
    Detaching::spawn(reactor, whole).await
}

/// A task that continues when its handle is dropped.
struct Detaching<T: 'static>(Option<Task<T>>);

impl<T> Detaching<T> {
    fn spawn(reactor: &Reactor, work: impl Future<Output = T> + 'static) -> Self {
        Self(Some(
            reactor.spawn(
                Queue::current().inherited(),
                Meter::follow(Meter::current(), Box::pin(work)),
            ),
        ))
    }
}

impl<T> Future for Detaching<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        Pin::new(self.get_mut().0.as_mut().expect("only `drop` takes the task")).poll(cx)
    }
}

impl<T> Drop for Detaching<T> {
    fn drop(&mut self) {
        if let Some(task) = self.0.take() {
            task.detach();
        }
    }
}
