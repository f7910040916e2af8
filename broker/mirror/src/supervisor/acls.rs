//! Copies the ACLs that applications need. Rights to administer the source never become rights to
//! administer this cluster. A mirror deletes only ACLs that it has created.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use ringlane_client::mirror::Spec;
use ringlane_controller::{ClusterImage, RecordChange, RecordKind, RecordValue, Transition};

use super::plan::{Planned, source_names};
use super::round::Round;
use crate::error::Result;
use crate::host::Acl;
use crate::lineage::Lineage;
use crate::source::admin;
use crate::stored::{self, Phase};

const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;
const TRANSACTIONAL_ID: i8 = 5;
const PREFIXED: i8 = 4;
const IDEMPOTENT_WRITE: i8 = 12;
const DENY: i8 = 2;
const SCHEMAS_TOPIC: &str = "_schemas";
const CHANGES_AT_ONCE: usize = 2000;

/// The topics that a mirror's ACLs are for, by the source's names.
pub(crate) struct Scope<'a> {
    spec: &'a Spec,
    copied: BTreeSet<String>,
    conflicts: BTreeSet<String>,
}

impl<'a> Scope<'a> {
    pub(crate) fn new(round: &'a Round, plan: &[Planned]) -> Self {
        let own = stored::unpromoted(&round.host.image(), &round.name);
        let mut copied = source_names(plan, false);
        copied.extend(own.into_iter().map(|linked| linked.link.source_name));
        Self { spec: &round.mirror.spec, copied, conflicts: source_names(plan, true) }
    }

    /// Returns what an ACL of the source becomes here.
    pub(crate) fn translate(&self, acl: &Acl) -> Vec<Acl> {
        let Spec { prefix, topics, exclude, .. } = self.spec;
        let renamed = |name: &String| Acl { name: format!("{prefix}{name}"), ..acl.clone() };
        let is_whole = prefix.is_empty() && topics.is_empty() && exclude.is_empty();
        let is_copied = match acl.resource_type {
            TOPIC if is_whole => acl.pattern == PREFIXED || !self.conflicts.contains(&acl.name),
            // It would also open the topics that have nothing to do with this source.
            TOPIC if is_wildcard(acl) => return self.copied.iter().map(renamed).collect(),
            // A denial narrows the ACLs of a topic, which are copied. An allowing ACL may itself be
            // narrowed by those of a topic that is not.
            TOPIC if is_on_subjects(acl) => {
                acl.permission == DENY && prefix.is_empty() && covers_any(acl, &self.copied)
            }
            TOPIC => covers_any(acl, &self.copied),
            _ => prefix.is_empty() && !is_administrative(acl),
        };
        is_copied.then(|| renamed(&acl.name)).into_iter().collect()
    }
}

pub(crate) fn is_administrative(acl: &Acl) -> bool {
    !matches!(
        (acl.resource_type, acl.operation),
        (TOPIC | GROUP | TRANSACTIONAL_ID, _) | (CLUSTER, IDEMPOTENT_WRITE)
    )
}

fn is_wildcard(acl: &Acl) -> bool {
    acl.pattern != PREFIXED && acl.name == "*"
}

/// The schema registry's subject `S` is the topic resource `@S`.
fn is_on_subjects(acl: &Acl) -> bool {
    acl.resource_type == TOPIC && acl.name.starts_with('@')
}

/// Returns whether an ACL names one of `topics`, in full or by a prefix, or subjects in one.
fn covers_any(acl: &Acl, topics: &BTreeSet<String>) -> bool {
    if is_on_subjects(acl) {
        return topics.contains(SCHEMAS_TOPIC);
    }
    let next = topics.range::<str, _>((Bound::Included(&*acl.name), Bound::Unbounded)).next();
    let rest = next.and_then(|next| next.strip_prefix(&acl.name));
    acl.resource_type == TOPIC
        && rest.is_some_and(|rest| rest.is_empty() || acl.pattern == PREFIXED)
}

pub(super) async fn sync(round: &Round, plan: &[Planned], lineage: &Lineage) -> Result<()> {
    let host = &round.host;
    if round.mirror.spec.skips_acls || !host.enforces_acls() {
        return Ok(());
    }
    let Some(mut theirs) = admin::acls(&round.source).await? else { return Ok(()) };
    theirs.retain(|acl| host.acl_key(acl).is_some_and(|key| !lineage.acls.contains(&key)));
    let scope = Scope::new(round, plan);
    let wanted = theirs.iter().flat_map(|acl| scope.translate(acl));
    let wanted = wanted.filter_map(|acl| Some((host.acl_key(&acl)?, acl))).collect();
    let mut changes = changes(&host.image(), &round.name, &wanted);
    // Between two commands, nobody may have more rights than before or after.
    changes.sort_by_key(|(widens, _)| *widens);
    for chunk in changes.chunks(CHANGES_AT_ONCE) {
        let records = chunk.iter().flat_map(|(_, records)| records.clone()).collect();
        round.commit(Transition { records, ..Transition::default() }).await?;
    }
    Ok(())
}

/// Returns the records for each ACL that comes or goes, and whether that widens someone's rights.
fn changes(
    image: &ClusterImage,
    name: &str,
    wanted: &BTreeMap<Vec<u8>, Acl>,
) -> Vec<(bool, Vec<RecordChange>)> {
    let (acls, owners) = (RecordKind::ACLS, RecordKind::MIRROR_ACLS);
    let marker = |owner: &str, key: &[u8]| [owner.as_bytes(), &[0], key].concat();
    let owns = |owner: &str, key: &[u8]| image.record(owners, &marker(owner, key)).is_some();
    let is_shared = |key: &[u8]| stored::mirror_names(image).any(|it| it != name && owns(it, key));
    // A promoted topic is administered here, and the source may be closing it to its clients.
    let promoted = stored::topics_of(image, name).into_iter();
    let promoted = promoted.filter(|it| it.link.phase == Phase::Promoted);
    let promoted = promoted.map(|it| it.topic.name.clone()).collect();
    let mut changes = Vec::new();
    for (key, acl) in wanted.iter().filter(|(_, acl)| !covers_any(acl, &promoted)) {
        if image.record(acls, key).is_none() || !owns(name, key) && is_shared(key) {
            let empty = RecordValue { version: 0, bytes: Vec::new() };
            let own = RecordChange::put(owners, marker(name, key), stored::encode(acl));
            changes.push((
                acl.permission != DENY,
                vec![own, RecordChange::put(acls, key.clone(), empty)],
            ));
        }
    }
    for (marker, value) in image.records(owners) {
        let (owner, key) = stored::acl_owner(marker);
        let gone = (owner == name && !wanted.contains_key(key)).then(|| stored::decode(value));
        if let Some(acl) = gone.flatten().filter(|acl| !covers_any(acl, &promoted)) {
            let mut records = vec![RecordChange::delete(owners, marker.to_vec())];
            records.extend((!is_shared(key)).then(|| RecordChange::delete(acls, key.to_vec())));
            changes.push((acl.permission == DENY, records));
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(prefix: &str, resource_type: i8, pattern: i8, name: &str) -> Vec<String> {
        let mut spec = Spec::default();
        spec.prefix = prefix.to_owned();
        let copied = ["orders".to_owned(), "users".to_owned()].into();
        let scope = Scope { spec: &spec, copied, conflicts: ["taken".to_owned()].into() };
        let acl = Acl { resource_type, pattern, name: name.to_owned(), ..Acl::default() };
        scope.translate(&acl).into_iter().map(|acl| acl.name).collect()
    }

    #[test]
    fn a_source_grants_nothing_outside_its_prefix() {
        assert_eq!(names("eu.", TOPIC, 3, "*"), ["eu.orders", "eu.users"]);
        assert_eq!(names("eu.", TOPIC, PREFIXED, "ord"), ["eu.ord"]);
        assert!(names("eu.", TOPIC, 3, "ord").is_empty());
        assert!(names("eu.", GROUP, 3, "*").is_empty());
    }

    #[test]
    fn a_denial_on_a_subject_comes_along_with_the_registry() {
        let is_copied = |prefix: &str, topic: &str, permission| {
            let mut spec = Spec::default();
            (spec.prefix, spec.topics) = (prefix.to_owned(), vec![topic.to_owned()]);
            let (copied, conflicts) = ([topic.to_owned()].into(), [].into());
            let name = "@orders-value".to_owned();
            let acl = Acl { resource_type: TOPIC, pattern: 3, name, permission, ..Acl::default() };
            !Scope { spec: &spec, copied, conflicts }.translate(&acl).is_empty()
        };
        assert!(is_copied("", SCHEMAS_TOPIC, DENY));
        assert!(!is_copied("", SCHEMAS_TOPIC, 3));
        assert!(!is_copied("", "orders", DENY));
        assert!(!is_copied("eu.", SCHEMAS_TOPIC, DENY));
    }

    #[test]
    fn a_source_grants_nothing_on_the_cluster_or_on_a_topic_in_conflict() {
        assert_eq!(names("", GROUP, 3, "*"), ["*"]);
        assert!(names("", CLUSTER, 3, "kafka-cluster").is_empty());
        assert!(names("", TOPIC, 3, "taken").is_empty());
    }
}
