//! Copies the ACLs that applications need. Rights to administer the source never become rights to
//! administer this cluster. A mirror deletes only ACLs that a mirror of its source has created.

pub(crate) mod patterns;
mod scope;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use ringlane_client::mirror::{MirrorState, Spec};
use ringlane_controller::{ClusterImage, RecordChange, RecordKind, RecordValue};

use super::plan::{Action, Planned};
use super::round::Round;
use crate::error::Result;
use crate::host::{Acl, AclChange};
use crate::lineage::Lineage;
use crate::source::admin;
use crate::stored::{self, Phase, acl_marker};
use patterns::{DESCRIBE, Names, TOPIC, covers_any, is_denial};
use scope::Acls;
pub(crate) use scope::{Scope, Wanted};

const CHANGES_AT_ONCE: usize = 2000;

/// The records for one ACL.
struct Step {
    /// `None` if only its owner changes.
    change: Option<AclChange>,
    records: Vec<RecordChange>,
}

/// Who has created the ACLs of this cluster.
struct Owners<'a> {
    image: &'a ClusterImage,
    name: &'a str,
    /// Deleted mirrors of the same source. Their ACLs would otherwise never be revoked.
    predecessors: BTreeSet<String>,
}

/// `note` gets the source's ACLs, including those that are not copied.
pub(super) async fn sync(
    round: &Round,
    plan: &[Planned],
    lineage: &Lineage,
    note: &dyn Fn(&[Acl]),
) -> Result<()> {
    let host = &round.host;
    if round.mirror.spec.skips_acls || !host.enforces_acls() {
        return Ok(());
    }
    let Some(mut theirs) = admin::acls(&round.source).await? else { return Ok(()) };
    note(&theirs);
    withhold_own_grants(round, &mut theirs);
    theirs.retain(|acl| host.acl_key(acl).is_some_and(|key| !lineage.acls.contains(&key)));
    let image = host.image();
    let owners = Owners::new(&image, round);
    let scope = owners.scope(round, plan);
    let mut steps = owners.steps(round, &scope, &scope.translate(&theirs).acls);
    steps.sort_by_key(|step| step.change.as_ref().map(rank));
    for chunk in steps.chunks(CHANGES_AT_ONCE) {
        let records = chunk.iter().flat_map(|step| step.records.clone()).collect();
        let changes = chunk.iter().filter_map(|step| step.change.clone()).collect();
        round.commit_acls(records, changes).await?;
    }
    Ok(())
}

/// Returns whether `acl` allows something to the mirror's own user, who has no business here.
pub(crate) fn is_own_grant(round: &Round, acl: &Acl) -> bool {
    !is_denial(acl) && round.source.is_own(&acl.principal)
}

/// Removes the grants of the mirror's own user, which may read everything. Where a resource without
/// ACLs is open to everyone, they become Describe, which keeps it closed to the others.
pub(crate) fn withhold_own_grants(round: &Round, theirs: &mut Vec<Acl>) {
    if round.host.allows_everyone_without_acls() {
        let own = theirs.iter_mut().filter(|acl| is_own_grant(round, acl));
        own.for_each(|acl| acl.operation = DESCRIBE);
    } else {
        theirs.retain(|acl| !is_own_grant(round, acl));
    }
}

/// Returns what [`sync`] would work on.
pub(crate) fn scope(round: &Round, plan: &[Planned]) -> Scope {
    Owners::new(&round.host.image(), round).scope(round, plan)
}

/// Between two commands, nobody may have a right that they have neither before nor after. So
/// denials come first and go last. Grants come before others go, because a resource without ACLs
/// may be open to everyone.
fn rank(change: &AclChange) -> u8 {
    match (change.is_created, is_denial(&change.acl)) {
        (true, true) => 0,
        (true, false) => 1,
        (false, false) => 2,
        (false, true) => 3,
    }
}

impl<'a> Owners<'a> {
    fn new(image: &'a ClusterImage, round: &'a Round) -> Self {
        let source = &round.mirror.source_cluster_id;
        let deleted = stored::mirror_names(image).filter(|name| {
            stored::mirror(image, name)
                .is_ok_and(|it| it.state == MirrorState::Deleted && it.source_cluster_id == *source)
        });
        let predecessors = deleted.map(str::to_owned).chain([stored::former_owner(source)]);
        Self { image, name: &round.name, predecessors: predecessors.collect() }
    }

    fn owns(&self, owner: &str, key: &[u8]) -> bool {
        self.image.record(RecordKind::MIRROR_ACLS, &acl_marker(owner, key)).is_some()
    }

    fn is_shared(&self, key: &[u8]) -> bool {
        let mut others = stored::mirror_names(self.image);
        others.any(|it| it != self.name && !self.predecessors.contains(it) && self.owns(it, key))
    }

    fn scope(&self, round: &Round, plan: &[Planned]) -> Scope {
        let Spec { prefix, topics, exclude, .. } = &round.mirror.spec;
        let is_whole = prefix.is_empty() && topics.is_empty() && exclude.is_empty();
        let copied = self.copied(prefix, plan);
        let mut scope = Scope { prefix: prefix.clone(), is_whole, copied, ..Scope::default() };
        let mut has_moved_before = false;
        for topic in self.image.topics().filter(|topic| !scope.copied.contains(&topic.name)) {
            let link = stored::link(self.image, topic.id).filter(|link| {
                let is_own = link.mirror == self.name && link.phase == Phase::Promoted;
                let is_left = link.mirror.is_empty() || self.predecessors.contains(&link.mirror);
                link.source_cluster_id == round.mirror.source_cluster_id && (is_own || is_left)
            });
            has_moved_before |= link.as_ref().is_some_and(|link| link.mirror != self.name);
            let names = if link.is_some() { &mut scope.promoted } else { &mut scope.unrelated };
            names.insert(topic.name.clone());
        }
        // The applications of topics that have moved still need their groups.
        let inherits_groups = prefix.is_empty() && !has_moved_before;
        for (key, _) in self.image.records(RecordKind::ACLS) {
            let Some(acl) = round.host.acl_of_key(key) else { continue };
            let is_in_scope = match acl.resource_type {
                TOPIC => covers_any(&acl, &scope.copied),
                _ => inherits_groups,
            };
            let is_mirrored = self.owns(self.name, key)
                || is_in_scope && self.predecessors.iter().any(|owner| self.owns(owner, key));
            let acls = if is_mirrored { &mut scope.mirrored_acls } else { &mut scope.local_acls };
            acls.insert(acl);
        }
        scope
    }

    /// A skipped topic that exists here may be an unrelated one, whatever the reason for skipping.
    fn copied(&self, prefix: &str, plan: &[Planned]) -> Names {
        let planned = plan.iter().filter(|it| {
            !matches!(it.action, Action::Skip(_)) || self.image.topic(&it.name).is_none()
        });
        let linked = stored::unpromoted(self.image, self.name);
        let linked = linked.iter().map(|it| (&it.topic.name, &it.link.source_name));
        let all = planned.map(|it| (&it.name, &it.source_name)).chain(linked);
        // On the way back from a prefixed copy, this name means another topic at the source.
        let same = all.filter(|(name, source_name)| name.strip_prefix(prefix) == Some(source_name));
        same.map(|(name, _)| name.clone()).collect()
    }

    fn steps(&self, round: &Round, scope: &Scope, wanted: &Acls) -> Vec<Step> {
        let (acls, owners) = (RecordKind::ACLS, RecordKind::MIRROR_ACLS);
        let markers = self.image.records(owners).map(|(marker, _)| stored::acl_owner(marker));
        let own = markers.filter(|(owner, _)| *owner == self.name);
        let own: Acls = own.filter_map(|(_, key)| round.host.acl_of_key(key)).collect();
        let all: BTreeSet<&Acl> = wanted.iter().chain(&own).chain(&scope.mirrored_acls).collect();
        let steps = all.into_iter().filter_map(|acl| {
            let key = round.host.acl_key(acl)?;
            let exists = self.image.record(acls, &key).is_some();
            let is_mirrored = scope.mirrored_acls.contains(acl);
            let is_owned = wanted.contains(acl) && (!exists || is_mirrored || self.is_shared(&key));
            let (marker, mut records) = (acl_marker(self.name, &key), Vec::new());
            match (own.contains(acl), is_owned) {
                (false, true) => {
                    records.push(RecordChange::put(owners, marker, stored::encode(acl)))
                }
                (true, false) => records.push(RecordChange::delete(owners, marker)),
                _ => {}
            }
            let former = self.predecessors.iter().filter(|it| is_mirrored && self.owns(it, &key));
            records
                .extend(former.map(|owner| RecordChange::delete(owners, acl_marker(owner, &key))));
            let is_created = is_owned && !exists;
            let is_deleted = exists && !wanted.contains(acl) && !self.is_shared(&key);
            if is_created {
                let empty = RecordValue { version: 0, bytes: Vec::new() };
                records.push(RecordChange::put(acls, key, empty));
            } else if is_deleted {
                records.push(RecordChange::delete(acls, key));
            }
            let change =
                (is_created || is_deleted).then(|| AclChange { acl: acl.clone(), is_created });
            (!records.is_empty()).then_some(Step { change, records })
        });
        steps.collect()
    }
}
