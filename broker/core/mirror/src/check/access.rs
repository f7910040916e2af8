//! Checks who could do more or less after the move: ACLs, users, tokens and quotas.

use std::collections::BTreeSet;

use ringlane_client::mirror::Severity;

use super::brokers::Settings;
use super::{Local, Report, list};
use crate::host::Acl;
use crate::source::{admin, uncopied};
use crate::supervisor::acls::patterns::{Names, covered, is_denial};
use crate::supervisor::acls::{self, Scope, Wanted};
use crate::supervisor::left_out;
use crate::supervisor::plan::Planned;
use crate::supervisor::round::Round;
use crate::supervisor::tiering::is_true;

const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";
const SUPER_USERS: &str = "super.users";

pub(super) async fn check(
    report: &mut Report,
    round: &Round,
    plan: &[Planned],
    local: &Local,
    settings: &Settings,
) {
    for (subject, text) in uncopied::read(&round.source).await {
        report.warn(subject, text);
    }
    let (host, is_open) = (&round.host, is_true(local.0.get(ALLOW_EVERYONE)));
    if round.mirror.spec.skips_acls {
        return;
    }
    let mut theirs = match admin::acls(&round.source).await {
        Ok(Some(_)) if !host.enforces_acls() => {
            return report.warn("ACLs", left_out::UNPROTECTED);
        }
        Ok(None) if host.enforces_acls() && !is_open => {
            let text =
                "the source has no authorizer, so its applications need ACLs on this cluster";
            return report.warn("ACLs", text);
        }
        Ok(None) => return,
        Ok(Some(theirs)) => theirs,
        Err(error) => {
            let severity = if host.enforces_acls() { Severity::Error } else { Severity::Warning };
            let text = format!(
                "{error}; without that permission, the source may also hide groups from the mirror"
            );
            return report.add(severity, "ACLs", text);
        }
    };
    left_out::acls(round, &theirs).into_iter().for_each(|text| report.warn("ACLs", text));
    acls::withhold_own_grants(round, &mut theirs);
    theirs.retain(|acl| host.acl_key(acl).is_some());
    let scope = acls::scope(round, plan);
    let wanted = scope.translate(&theirs);
    report.0.acls = wanted.acls.len();
    overlaps(report, &scope, &wanted);
    policy(report, &scope, &wanted, local, settings);
}

fn principals<'a>(acls: impl Iterator<Item = &'a Acl>) -> Option<String> {
    list(BTreeSet::from_iter(acls.map(|acl| &acl.principal)))
}

fn topics<'a>(acls: impl Iterator<Item = &'a Acl>, among: &'a Names) -> BTreeSet<&'a String> {
    acls.flat_map(|acl| covered(acl, among)).collect()
}

/// Reports where the ACLs of one cluster would apply to the topics of the other.
fn overlaps(report: &mut Report, scope: &Scope, wanted: &Wanted) {
    let mut own = scope.unrelated.clone();
    own.retain(|name| !name.starts_with("__"));
    let new = || wanted.acls.difference(&scope.local_acls);
    for (verb, denies) in [("allow", false), ("deny", true)] {
        let acls = new().filter(|acl| is_denial(acl) == denies);
        let acls: Vec<_> = acls.filter(|acl| covered(acl, &own).next().is_some()).collect();
        let found = principals(acls.iter().copied()).zip(list(topics(acls.into_iter(), &own)));
        if let Some((principals, topics)) = found {
            let text = format!(
                "copied ACLs that {verb} {principals} also apply to this cluster's own topics \
                 {topics}"
            );
            report.warn("ACLs", text);
        }
    }
    if let Some(names) = principals(wanted.narrowed.iter()) {
        let text = format!(
            "wildcard or prefixed ACLs of {names} are copied as one ACL per mirrored topic, \
             because the Deny ACLs that limit them would override ACLs of this cluster; topics \
             created after the migration need new ACLs"
        );
        report.warn("ACLs", text);
    }
    let others = scope.local_acls.difference(&wanted.acls);
    let others: Vec<_> =
        others.filter(|acl| covered(acl, &scope.copied).next().is_some()).collect();
    let found =
        principals(others.iter().copied()).zip(list(topics(others.into_iter(), &scope.copied)));
    if let Some((principals, topics)) = found {
        let text = format!(
            "this cluster has ACLs of {principals} that the source lacks, and they apply to \
             {topics}"
        );
        report.warn("ACLs", text);
    }
}

/// Reports the settings that decide beside the ACLs. Kafka shows only whether they are set.
fn policy(report: &mut Report, scope: &Scope, wanted: &Wanted, local: &Local, theirs: &Settings) {
    let given = |key: &str| theirs.get(key).filter(|it| !it.is_default).map(|it| it.value.as_ref());
    let (is_open, setting) = (is_true(local.0.get(ALLOW_EVERYONE)), given(ALLOW_EVERYONE));
    let guarded = topics(wanted.acls.iter().chain(&scope.local_acls), &scope.copied);
    let bare = list(scope.copied.iter().filter(|name| !guarded.contains(name)));
    let such = bare.map(|names| format!(", such as {names},")).unwrap_or_default();
    if is_open && !is_true(setting.flatten()) {
        let text = format!(
            "{ALLOW_EVERYONE} is true here, so resources without ACLs{such} are open to everyone; \
             check that the source has the same value"
        );
        report.warn("ACLs", text);
    } else if !is_open && setting.is_some_and(|value| value.is_none() || is_true(value)) {
        let text = format!(
            "the source sets {ALLOW_EVERYONE}, which is false here, so resources without \
             ACLs{such} are closed to all but super users"
        );
        report.warn("ACLs", text);
    }
    let own = local.0.get(SUPER_USERS).map_or("", String::as_str);
    let is_missing = |user: &str| !own.split(';').any(|it| it.trim() == user.trim());
    if given(SUPER_USERS).is_some_and(|users| users.is_none_or(|it| it.split(';').any(is_missing)))
    {
        report.warn(
            "ACLs",
            "the source's super.users have no ACLs to copy; compare super.users on both clusters",
        );
    }
}
