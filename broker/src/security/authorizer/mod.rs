//! A shard's authorizer. The controller's shard keeps an index of the image's ACL records up to
//! date, and all shards share it.

mod cache;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::sync::Arc;

use cache::Cache;
use ringlane_acl::{Acl, AclIndex, Decision, Operation, Operations, Policy, Resource, Subject};
use ringlane_config::BrokerConfig;
use ringlane_controller::{ClusterImage, RecordKind, RecordTable};

use crate::security::Session;

/// The ACLs at one point in time.
#[derive(Clone, Default)]
pub(crate) struct AclSnapshot {
    /// Rises with every change.
    generation: u64,
    index: Arc<AclIndex>,
}

/// Decides what sessions may do. Without `authorizer.class.name` it allows everything.
#[derive(Default)]
pub(crate) struct Authorizer {
    policy: Option<Policy>,
    acls: RefCell<AclSnapshot>,
    /// On the controller's shard: the records that `acls` reflects.
    records: RefCell<RecordTable>,
    cache: RefCell<Cache>,
}

impl Authorizer {
    /// Returns an authorizer that has no ACLs yet.
    pub(crate) fn new(config: &BrokerConfig) -> Self {
        let policy = || Policy::new(config.super_users(), config.allows_everyone_if_no_acl_found());
        Self { policy: config.has_authorizer().then(policy), ..Self::default() }
    }

    /// Returns whether ACLs are enforced.
    pub(crate) fn is_enabled(&self) -> bool {
        self.policy.is_some()
    }

    /// Returns the ACLs in force.
    pub(crate) fn acls(&self) -> Arc<AclIndex> {
        self.acls.borrow().index.clone()
    }

    /// Returns a number that changes whenever the ACLs do.
    pub(crate) fn generation(&self) -> u64 {
        self.acls.borrow().generation
    }

    /// On the controller's shard: takes the ACLs of the controller's newest image.
    pub(crate) fn refresh(&self, image: &ClusterImage) -> AclSnapshot {
        let (new, mut acls) = (image.record_table(RecordKind::ACLS), self.acls.borrow_mut());
        if self.is_enabled() && !new.is_same(&self.records.borrow()) {
            let old = self.records.replace(new.clone());
            let index = Arc::make_mut(&mut acls.index);
            old.keys_not_in(&new).filter_map(Acl::from_key).for_each(|acl| index.remove(&acl));
            new.keys_not_in(&old).filter_map(Acl::from_key).for_each(|acl| index.insert(acl));
            acls.generation += 1;
        }
        acls.clone()
    }

    /// Puts a result of [`Self::refresh`] into force here, unless a later one already is.
    pub(crate) fn install(&self, acls: &AclSnapshot) {
        if acls.generation > self.generation() {
            self.acls.replace(acls.clone());
        }
    }

    /// Returns what the session may do with the resource.
    pub(crate) fn allowed(&self, session: &Session, resource: Resource<'_>) -> Operations {
        let Some(policy) = &self.policy else { return Operations::ALL };
        let subject = subject(session);
        let decide = || policy.allowed(&self.acls.borrow().index, subject, resource);
        self.cache.borrow_mut().get_or_insert(self.generation(), subject, resource, decide)
    }

    /// Passes the rule that decides an access to `inspect`.
    pub(crate) fn explain<T>(
        &self,
        session: &Session,
        operation: Operation,
        resource: Resource<'_>,
        inspect: impl FnOnce(Decision<'_>) -> T,
    ) -> T {
        let Some(policy) = &self.policy else { return inspect(Decision::Unprotected) };
        inspect(policy.decide(&self.acls(), subject(session), operation, resource))
    }

    /// As [`Policy::may_write_any_topic`].
    pub(crate) fn may_write_any_topic(&self, session: &Session) -> bool {
        let policy = self.policy.as_ref();
        policy.is_none_or(|policy| policy.may_write_any_topic(&self.acls(), subject(session)))
    }
}

fn subject(session: &Session) -> Subject<'_> {
    Subject { principal: session.principal.as_str(), address: Some(session.address.ip()) }
}
