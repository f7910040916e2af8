//! The rules of Kafka's StandardAuthorizer, as plain functions over settings and ACLs.

use std::collections::BTreeSet;
use std::fmt;

use crate::acl::{Acl, WILDCARD};
use crate::index::{AclIndex, Subject};
use crate::resource::{Operation, Operations, PatternType, Permission, Resource, ResourceType};

/// The settings that decide beside the ACLs.
#[derive(Clone, Debug, Default)]
pub struct Policy {
    super_users: BTreeSet<String>,
    allows_without_acls: bool,
}

/// The rule that decided an access.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Decision<'a> {
    /// Allowed by `super.users`.
    SuperUser,
    /// Allowed or denied by this ACL.
    Acl(&'a Acl),
    /// Allowed by `allow.everyone.if.no.acl.found`.
    Unprotected,
    /// Denied, because nothing allows it.
    NotAllowed,
}

impl Decision<'_> {
    /// Returns whether the access is allowed.
    pub fn is_allowed(self) -> bool {
        match self {
            Self::SuperUser | Self::Unprotected => true,
            Self::Acl(acl) => acl.permission == Permission::Allow,
            Self::NotAllowed => false,
        }
    }
}

impl fmt::Display for Decision<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SuperUser => f.write_str("the principal is in super.users"),
            Self::Acl(acl) => write!(f, "an ACL says: {acl}"),
            Self::Unprotected => {
                f.write_str("the resource has no ACL, and allow.everyone.if.no.acl.found is true")
            }
            Self::NotAllowed => f.write_str("no ACL allows it"),
        }
    }
}

impl Policy {
    /// Takes the entries of `super.users`, and `allow.everyone.if.no.acl.found`.
    pub fn new<'a>(super_users: impl IntoIterator<Item = &'a str>, allows_everyone: bool) -> Self {
        let super_users = super_users.into_iter().map(|user| user.trim().to_owned()).collect();
        Self { super_users, allows_without_acls: allows_everyone }
    }

    /// Decides one access, and says by which rule.
    pub fn decide<'a>(
        &self,
        acls: &'a AclIndex,
        subject: Subject<'_>,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Decision<'a> {
        if let Some(decision) = self.exemption(acls, subject, resource) {
            return decision;
        }
        let applying = acls.applying(subject, resource);
        let deciding = applying.filter(|acl| acl.operations().contains(operation));
        let strongest = deciding.min_by_key(|acl| acl.permission == Permission::Allow);
        strongest.map_or(Decision::NotAllowed, Decision::Acl)
    }

    /// Returns every operation that [`Self::decide`] allows.
    pub fn allowed(
        &self,
        acls: &AclIndex,
        subject: Subject<'_>,
        resource: Resource<'_>,
    ) -> Operations {
        if self.exemption(acls, subject, resource).is_some() {
            return Operations::ALL;
        }
        let (mut allowed, mut denied) = (Operations::default(), Operations::default());
        for acl in acls.applying(subject, resource) {
            match acl.permission {
                Permission::Allow => allowed = allowed.union(acl.operations()),
                Permission::Deny => denied = denied.union(acl.operations()),
            }
        }
        allowed.difference(denied)
    }

    /// Returns whether some topic could exist that the subject may write to (KIP-679).
    pub fn may_write_any_topic(&self, acls: &AclIndex, subject: Subject<'_>) -> bool {
        let may_write = |name: &str| {
            self.allowed(acls, subject, Resource::topic(name)).contains(Operation::Write)
        };
        // No topic has a NUL in its name, so only prefixes and the wildcard apply to such names.
        let is_usable = |acl: &Acl| match acl.pattern {
            PatternType::Literal => acl.resource_name != WILDCARD && may_write(&acl.resource_name),
            PatternType::Prefixed => may_write(&format!("{}\0", acl.resource_name)),
        };
        let grants_write = |acl: &&Acl| {
            acl.permission == Permission::Allow && acl.operations().contains(Operation::Write)
        };
        may_write("\0")
            || acls.of_type(subject, ResourceType::Topic).filter(grants_write).any(is_usable)
    }

    fn exemption(
        &self,
        acls: &AclIndex,
        subject: Subject<'_>,
        resource: Resource<'_>,
    ) -> Option<Decision<'static>> {
        if self.super_users.contains(subject.principal) {
            return Some(Decision::SuperUser);
        }
        (self.allows_without_acls && !acls.has_acls(resource)).then_some(Decision::Unprotected)
    }
}
