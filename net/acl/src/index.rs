//! All ACLs, indexed by resource and principal, so that a lookup reads only those that apply.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Bound;
use std::sync::Arc;

use crate::acl::{Acl, AclFilter, WILDCARD};
use crate::network::Network;
use crate::resource::{PatternType, Resource, ResourceType};

const EVERY_PRINCIPAL: &str = "User:*";

/// Who wants access.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Subject<'a> {
    /// Such as `User:alice`.
    pub principal: &'a str,
    /// Where it connects from. With `None`, only ACLs for every host apply.
    pub address: Option<IpAddr>,
}

/// An ACL with its host parsed.
#[derive(Debug)]
struct Rule {
    acl: Acl,
    /// `None` for the wildcard, and for a host name, which matches nobody, as in Kafka.
    network: Option<Network>,
}

impl Rule {
    fn new(acl: Acl) -> Self {
        Self { network: Network::parse(&acl.host), acl }
    }

    fn matches_host(&self, address: Option<IpAddr>) -> bool {
        match (self.network, address) {
            (Some(network), Some(address)) => network.contains(address),
            _ => self.acl.host == WILDCARD,
        }
    }
}

/// The rules of one resource pattern, sorted, and so grouped by principal. Never empty.
type Rules = Arc<Vec<Arc<Rule>>>;

type ByName = BTreeMap<Arc<[u8]>, Rules>;

/// A set of ACLs. A clone shares the ACLs themselves.
#[derive(Clone, Debug, Default)]
pub struct AclIndex {
    tables: BTreeMap<(ResourceType, PatternType), ByName>,
}

impl AclIndex {
    /// Adds an ACL, unless it is present.
    pub fn insert(&mut self, acl: Acl) {
        let table = self.tables.entry((acl.resource_type, acl.pattern)).or_default();
        let rules = table.entry(acl.resource_name.as_bytes().into()).or_default();
        if let Err(at) = rules.binary_search_by(|rule| rule.acl.cmp(&acl)) {
            Arc::make_mut(rules).insert(at, Arc::new(Rule::new(acl)));
        }
    }

    /// Removes an ACL, if it is present.
    pub fn remove(&mut self, acl: &Acl) {
        let Some(table) = self.tables.get_mut(&(acl.resource_type, acl.pattern)) else { return };
        let name = acl.resource_name.as_bytes();
        let Some(rules) = table.get_mut(name) else { return };
        if let Ok(at) = rules.binary_search_by(|rule| rule.acl.cmp(acl)) {
            Arc::make_mut(rules).remove(at);
        }
        if rules.is_empty() {
            table.remove(name);
        }
    }

    /// Returns the ACLs that `filter` selects. Those of one resource pattern are adjacent.
    pub fn matching(&self, filter: &AclFilter<'_>) -> Vec<&Acl> {
        let patterns: Vec<&Rules> = match filter.resource_name {
            Some(name) => {
                let kinds = ResourceType::VALUES.iter();
                kinds.flat_map(|&kind| self.patterns_of(Resource { kind, name })).collect()
            }
            None => self.tables.values().flat_map(BTreeMap::values).collect(),
        };
        let rules = patterns.into_iter().flat_map(|rules| match filter.principal {
            Some(principal) => of_principal(rules, principal),
            None => rules.as_slice(),
        });
        rules.map(|rule| &rule.acl).filter(|acl| filter.matches(acl)).collect()
    }

    /// Returns whether any ACL, for whichever principal, applies to the resource.
    pub(crate) fn has_acls(&self, resource: Resource<'_>) -> bool {
        self.patterns_of(resource).next().is_some()
    }

    /// Returns the ACLs that apply to both, those with the most specific name first.
    pub(crate) fn applying<'a>(
        &'a self,
        subject: Subject<'_>,
        resource: Resource<'_>,
    ) -> impl Iterator<Item = &'a Acl> {
        self.patterns_of(resource).flat_map(move |rules| of_subject(rules, subject))
    }

    /// Returns the subject's ACLs on all resources of a type. Linear in the number of patterns.
    pub(crate) fn of_type<'a>(
        &'a self,
        subject: Subject<'_>,
        kind: ResourceType,
    ) -> impl Iterator<Item = &'a Acl> {
        let tables = self.tables.iter().filter(move |((own, _), _)| *own == kind);
        let patterns = tables.flat_map(|(_, table)| table.values());
        patterns.flat_map(move |rules| of_subject(rules, subject))
    }

    fn patterns_of<'a>(&'a self, resource: Resource<'_>) -> impl Iterator<Item = &'a Rules> {
        let table = |pattern| self.tables.get(&(resource.kind, pattern));
        let literal = |name: &str| table(PatternType::Literal)?.get(name.as_bytes());
        let wildcard = literal(WILDCARD).filter(|_| resource.name != WILDCARD);
        let prefixed = table(PatternType::Prefixed).map(|table| prefixes(table, resource.name));
        literal(resource.name).into_iter().chain(prefixed.into_iter().flatten()).chain(wildcard)
    }
}

impl FromIterator<Acl> for AclIndex {
    fn from_iter<I: IntoIterator<Item = Acl>>(acls: I) -> Self {
        let mut index = Self::default();
        acls.into_iter().for_each(|acl| index.insert(acl));
        index
    }
}

/// Returns the entries whose keys are prefixes of `name`, the longest first. If the closest smaller
/// key is no prefix, no prefix in the table is longer than what that key shares with the name.
fn prefixes<'a>(table: &'a ByName, name: &str) -> impl Iterator<Item = &'a Rules> {
    let mut rest = name.as_bytes();
    std::iter::from_fn(move || {
        while !rest.is_empty() {
            let up_to = (Bound::Unbounded, Bound::Included(rest));
            let (key, rules) = table.range::<[u8], _>(up_to).next_back()?;
            let shared = key.iter().zip(rest).take_while(|(a, b)| a == b).count();
            if shared == key.len() {
                rest = &rest[..shared.saturating_sub(1)];
                return Some(rules);
            }
            rest = &rest[..shared];
        }
        None
    })
}

fn of_subject<'a>(rules: &'a Rules, subject: Subject<'_>) -> impl Iterator<Item = &'a Acl> {
    let own = of_principal(rules, subject.principal);
    let rules = own.iter().chain(of_principal(rules, EVERY_PRINCIPAL));
    rules.filter(move |rule| rule.matches_host(subject.address)).map(|rule| &rule.acl)
}

fn of_principal<'a>(rules: &'a Rules, principal: &str) -> &'a [Arc<Rule>] {
    let rules = &rules[rules.partition_point(|rule| rule.acl.principal.as_str() < principal)..];
    &rules[..rules.partition_point(|rule| rule.acl.principal == principal)]
}
