//! Which resources an ACL applies to, and where a denial limits what another ACL allows.

use std::collections::BTreeSet;
use std::ops::Bound;

use crate::host::Acl;

pub(crate) const TOPIC: i8 = 2;
pub(super) const GROUP: i8 = 3;
pub(super) const CLUSTER: i8 = 4;
pub(super) const TRANSACTIONAL_ID: i8 = 5;
pub(super) const LITERAL: i8 = 3;
pub(super) const PREFIXED: i8 = 4;
pub(super) const DENY: i8 = 2;

pub(super) const ALL: i8 = 2;
const READ: i8 = 3;
const WRITE: i8 = 4;
const DELETE: i8 = 6;
const ALTER: i8 = 7;
pub(super) const DESCRIBE: i8 = 8;
const DESCRIBE_CONFIGS: i8 = 10;
const ALTER_CONFIGS: i8 = 11;
pub(super) const IDEMPOTENT_WRITE: i8 = 12;

pub(super) const EVERYONE: &str = "User:*";
pub(crate) const SCHEMAS_TOPIC: &str = "_schemas";

/// Topics, by their names in this cluster.
pub(crate) type Names = BTreeSet<String>;

pub(crate) fn is_administrative(acl: &Acl) -> bool {
    !matches!(
        (acl.resource_type, acl.operation),
        (TOPIC | GROUP | TRANSACTIONAL_ID, _) | (CLUSTER, IDEMPOTENT_WRITE)
    )
}

pub(crate) fn is_denial(acl: &Acl) -> bool {
    acl.permission == DENY
}

pub(super) fn is_wildcard(acl: &Acl) -> bool {
    acl.pattern != PREFIXED && acl.name == "*"
}

pub(super) fn is_pattern(acl: &Acl) -> bool {
    acl.pattern == PREFIXED || is_wildcard(acl)
}

/// The schema registry's subject `S` is the topic resource `@S`.
pub(super) fn is_on_subjects(acl: &Acl) -> bool {
    acl.resource_type == TOPIC && acl.name.starts_with('@')
}

pub(super) fn on(acl: &Acl, pattern: i8, name: impl Into<String>) -> Acl {
    Acl { pattern, name: name.into(), ..acl.clone() }
}

fn is_match(acl: &Acl, name: &str) -> bool {
    is_wildcard(acl) || acl.name == name || acl.pattern == PREFIXED && name.starts_with(&acl.name)
}

/// Returns the `topics` that an ACL applies to.
pub(crate) fn covered<'a>(acl: &'a Acl, topics: &'a Names) -> impl Iterator<Item = &'a String> {
    let first = if is_wildcard(acl) { "" } else { &acl.name };
    let rest = topics.range::<str, _>((Bound::Included(first), Bound::Unbounded));
    rest.take_while(|name| acl.resource_type == TOPIC && is_match(acl, name))
}

/// Returns whether an ACL applies to one of `topics`, or to subjects that are stored in one.
pub(super) fn covers_any(acl: &Acl, topics: &Names) -> bool {
    if is_on_subjects(acl) {
        return topics.contains(SCHEMAS_TOPIC);
    }
    covered(acl, topics).next().is_some()
}

/// Returns an ACL for each of `topics` that `acl` applies to.
pub(super) fn narrow(acl: &Acl, topics: &Names) -> Vec<Acl> {
    let mut all: Vec<_> = covered(acl, topics).map(|name| on(acl, LITERAL, name)).collect();
    // An ACL that allows on all subjects could lose the denials on their topics.
    if is_wildcard(acl) && is_denial(acl) && topics.contains(SCHEMAS_TOPIC) {
        all.push(on(acl, PREFIXED, "@"));
    }
    all
}

/// Returns the parts of `denial` that take away from what `grant` allows. Each is for the narrower
/// of both patterns and principals, so it denies as little else as it can.
pub(super) fn limits(denial: &Acl, grant: &Acl) -> Vec<Acl> {
    let (own, other) = (&denial.principal, &grant.principal);
    let is_same_principal = own == other || own == EVERYONE || other == EVERYONE;
    if denial.resource_type != grant.resource_type
        || !is_same_principal
        || !is_denied(grant.operation, denial.operation)
    {
        return Vec::new();
    }
    let mut denial = denial.clone();
    if own == EVERYONE {
        denial.principal.clone_from(other);
    }
    if denial.resource_type == CLUSTER {
        denial.operation = grant.operation;
    }
    let is_direct = is_on_subjects(&denial) == is_on_subjects(grant)
        || is_wildcard(&denial)
        || is_wildcard(grant);
    if is_direct {
        return Vec::from_iter(intersection(&denial, grant));
    }
    // A subject in a context has the topic's name after the context's.
    if denial.name.starts_with("@:") {
        return vec![denial];
    }
    let grants = subjects(grant);
    let parts = subjects(&denial)
        .into_iter()
        .flat_map(|denial| grants.iter().filter_map(move |grant| intersection(&denial, grant)));
    parts.collect()
}

/// A grant implies the right to describe. A denial implies nothing.
fn is_denied(granted: i8, denied: i8) -> bool {
    granted == denied
        || matches!(
            (granted, denied),
            (ALL, _)
                | (_, ALL)
                | (READ | WRITE | DELETE | ALTER, DESCRIBE)
                | (ALTER_CONFIGS, DESCRIBE_CONFIGS)
        )
}

/// Returns `acl` for the names that `other` also applies to.
fn intersection(acl: &Acl, other: &Acl) -> Option<Acl> {
    let includes = |wide: &Acl, narrow: &Acl| {
        is_wildcard(wide)
            || !is_wildcard(narrow)
                && is_match(wide, &narrow.name)
                && (is_pattern(wide) || !is_pattern(narrow))
    };
    if includes(other, acl) {
        return Some(acl.clone());
    }
    includes(acl, other).then(|| on(acl, other.pattern, &other.name))
}

/// The subjects `T-key` and `T-value` also follow the ACLs of the topic `T`.
fn subjects(acl: &Acl) -> Vec<Acl> {
    let name = &acl.name;
    match acl.pattern {
        _ if is_on_subjects(acl) => vec![acl.clone()],
        PREFIXED => vec![on(acl, PREFIXED, format!("@{name}"))],
        _ => ["key", "value"].map(|part| on(acl, LITERAL, format!("@{name}-{part}"))).into(),
    }
}
