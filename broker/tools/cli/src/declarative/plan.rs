//! Compares the files with the cluster, and returns the steps in a safe order: access is granted
//! before any is revoked, and deletions come last.

use std::collections::BTreeSet;

use ringlane_client::NewTopic;
use ringlane_client::managed::Names;
use ringlane_client::rules::Rule;
use ringlane_command::failure::Failure;
use ringlane_sasl::scram::Hash;

use super::model::{Declared, Found, Login, Scope, Topic, User};
use super::pruning::{self, Verdict};
use super::step::{Step, TopicChange};
use super::{passwords, rollback, survey};

#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    /// What is skipped, spared, or cannot be made equal.
    pub(super) notes: Vec<String>,
    /// What is no longer managed afterwards.
    pub(super) released: Names,
}

pub(super) fn plan(declared: &Declared, found: &Found, scope: &Scope) -> Result<Plan, Failure> {
    let mut plan = Plan { released: declared.unmanaged.clone(), ..Plan::default() };
    plan.rules(declared, found, scope);
    for (name, wanted) in &declared.topics {
        plan.topic(name, wanted, found, scope)?;
    }
    for (name, wanted) in &declared.users {
        match plan.user(name, wanted, declared, found, scope) {
            Err(failure) if scope.is_rollback => plan.notes.push(format!("left out: {failure}")),
            planned => planned?,
        }
    }
    plan.prune(declared, found, scope);
    plan.released.topics.retain(|name| !declared.topics.contains_key(name));
    plan.released.users.retain(|name| !declared.users.contains_key(name));
    plan.steps.sort_by_key(Step::phase);
    Ok(plan)
}

impl Plan {
    /// A rule protects the cluster, so only a resource without bounds deletes it.
    fn rules(&mut self, declared: &Declared, found: &Found, scope: &Scope) {
        for rule in &declared.rules {
            let before = found.rules.iter().find(|it| it.prefix == rule.prefix).cloned();
            if before.as_ref() != Some(rule).filter(|rule| !rule.is_empty()) {
                self.steps.push(Step::SetRule { before, after: rule.clone() });
            }
        }
        for Rule { prefix, .. } in &found.rules {
            let is_selected = scope.prefixes.iter().any(|it| prefix.starts_with(it));
            if is_selected && declared.rules.iter().all(|it| it.prefix != *prefix) {
                self.notes.push(format!(
                    "the rule for {prefix} stays: `ringlane rule delete` deletes it"
                ));
            }
        }
    }

    fn topic(
        &mut self,
        name: &str,
        wanted: &Topic,
        found: &Found,
        scope: &Scope,
    ) -> Result<(), Failure> {
        // Strimzi's older operators wrote resources for the internal topics, too.
        if pruning::is_internal(name, found) {
            self.notes.push(format!("the topic {name} is internal, and its resource is skipped"));
            return Ok(());
        }
        let Some(topic) = found.topics.get(name) else {
            self.steps.push(Step::CreateTopic(NewTopic {
                name: name.to_owned(),
                partition_count: wanted.partitions,
                replication_factor: wanted.replicas,
                configs: wanted.config.clone().into_iter().collect(),
            }));
            return Ok(());
        };
        for key in wanted.config.keys().filter(|key| survey::is_throttle(key)) {
            self.notes.push(format!("{key} of {name} is skipped, because reassignments set it"));
        }
        let mut change = alteration(name, topic, wanted);
        if scope.is_rollback {
            self.notes.extend(rollback::restrict(&mut change));
        } else {
            check(&change, wanted)?;
        }
        self.steps.extend((!change.lines().is_empty()).then_some(Step::AlterTopic(change)));
        Ok(())
    }

    fn user(
        &mut self,
        name: &str,
        wanted: &User,
        declared: &Declared,
        found: &Found,
        scope: &Scope,
    ) -> Result<(), Failure> {
        if !wanted.acls.is_empty() && !found.has_authorizer {
            let remedy = "set authorizer.class.name on the brokers, or remove spec.authorization";
            return Err(
                format!("{name} has ACLs, but the cluster has no authorizer: {remedy}").into()
            );
        }
        let nobody = User::default();
        let user = found.users.get(name).unwrap_or(&nobody);
        self.steps.extend(password_steps(name, user, declared, found)?);
        if declared.loses_password(name, user) {
            match pruning::protection(name, user, found, scope) {
                Some(why) => self.notes.push(format!("the password of {name} stays: {why}")),
                None => self.steps.extend(deletions(name, user)),
            }
        }
        self.steps.extend(access_steps(name, user, wanted));
        Ok(())
    }

    fn prune(&mut self, declared: &Declared, found: &Found, scope: &Scope) {
        for (name, user) in &found.users {
            let Some(verdict) = pruning::of_user(name, user, declared, found, scope) else {
                continue;
            };
            if let Verdict::Spare(why) | Verdict::Release(why) = verdict {
                self.notes.push(format!("the user {name} stays: {why}"));
            } else {
                self.steps.extend(deletions(name, user));
                self.steps.extend(access_steps(name, user, &User::default()));
            }
            if !matches!(verdict, Verdict::Spare(_)) {
                self.released.users.insert(name.clone());
            }
        }
        for name in found.names.keys() {
            let Some(verdict) = pruning::of_topic(name, declared, found, scope) else { continue };
            if let Verdict::Spare(why) | Verdict::Release(why) = verdict {
                self.notes.push(format!("the topic {name} stays: {why}"));
            } else {
                self.steps.push(Step::DeleteTopic(name.clone()));
            }
            if matches!(verdict, Verdict::Release(_)) {
                self.released.topics.insert(name.clone());
            }
        }
    }
}

fn deletions(name: &str, user: &User) -> Vec<Step> {
    let delete = |hash: &Hash| Step::DeleteCredential { user: name.to_owned(), hash: *hash };
    user.mechanisms.iter().map(delete).collect()
}

fn alteration(name: &str, topic: &Topic, wanted: &Topic) -> TopicChange {
    let set = wanted.config.iter().filter(|(key, value)| {
        !survey::is_throttle(key) && topic.config.get(*key).is_none_or(|has| !is_same(has, value))
    });
    TopicChange {
        name: name.to_owned(),
        set: set.map(|(key, value)| (key.clone(), value.clone())).collect(),
        unset: topic.config.keys().filter(|it| !wanted.config.contains_key(*it)).cloned().collect(),
        partitions: wanted.partitions.filter(|_| wanted.partitions != topic.partitions),
        replicas: wanted.replicas.filter(|_| wanted.replicas != topic.replicas),
        before: topic.clone(),
    }
}

fn check(change: &TopicChange, wanted: &Topic) -> Result<(), Failure> {
    let TopicChange { name, before: topic, .. } = change;
    if let Some((has, wants)) = topic.partitions.zip(wanted.partitions)
        && wants < has
    {
        return Err(format!(
            "{name} has {has} partitions, and cannot have fewer: set spec.partitions to {has}"
        )
        .into());
    }
    let minimum =
        |topic: &Topic| topic.config.get("min.insync.replicas")?.trim().parse::<i16>().ok();
    if let Some((has, needed)) = topic.replicas.zip(minimum(wanted))
        && needed > has
        && wanted.replicas > topic.replicas
        && minimum(wanted) > minimum(topic)
    {
        return Err(format!(
            "{name} would reject writes until its new replicas are in sync: apply spec.replicas \
             first, and min.insync.replicas={needed} once `ringlane cluster moves` shows no move"
        )
        .into());
    }
    Ok(())
}

/// Kafka reports a value in its own notation, such as `0.5` for `0.50`.
fn is_same(a: &str, b: &str) -> bool {
    let is_same_item = |(a, b): (&str, &str)| match (a.parse::<i64>(), b.parse::<i64>()) {
        (Ok(a), Ok(b)) => a == b,
        _ if ["true", "false"].contains(&a) => a.eq_ignore_ascii_case(b),
        _ => a == b || a.parse::<f64>().is_ok_and(|a| b.parse() == Ok(a)),
    };
    let [a, b] = [a, b].map(|list| Vec::from_iter(list.split(',').map(str::trim)));
    a.len() == b.len() && a.into_iter().zip(b).all(is_same_item)
}

/// The old password must not stay valid with another mechanism. SCRAM-SHA-512 comes last, because
/// the next run compares only that.
fn password_steps(
    name: &str,
    user: &User,
    declared: &Declared,
    found: &Found,
) -> Result<Vec<Step>, Failure> {
    let Some(password) = declared.passwords.get(name) else { return Ok(Vec::new()) };
    let (login, (secret, key)) = (found.logins.get(name).copied(), &password.source);
    match &password.value {
        Some(_) if login == Some(Login::Accepted) => Ok(Vec::new()),
        Some(password) => {
            let others = user.mechanisms.iter().copied().filter(|hash| *hash != Hash::Sha512);
            let set = |hash| {
                let existing = user.mechanisms.contains(&hash).then_some(Login::Refused);
                let (user, password) = (name.to_owned(), password.clone());
                Step::SetPassword { user, hash, password, login: login.or(existing) }
            };
            Ok(others.chain([Hash::Sha512]).map(set).collect())
        }
        None if user.mechanisms.contains(&Hash::Sha512) => Ok(Vec::new()),
        None => Err(format!(
            "the new user {name} needs a password: set {}, or put it into DIR/{secret}/{key} and \
             add --secrets DIR",
            passwords::variable(name)
        )
        .into()),
    }
}

fn access_steps(name: &str, user: &User, wanted: &User) -> Vec<Step> {
    let grants = wanted.acls.difference(&user.acls).cloned().map(Step::Grant);
    let revocations = user.acls.difference(&wanted.acls).cloned().map(Step::Revoke);
    let keys: BTreeSet<_> = user.quotas.keys().chain(wanted.quotas.keys()).collect();
    let quotas = keys.into_iter().filter_map(|key| {
        let (before, after) = (user.quotas.get(key).copied(), wanted.quotas.get(key).copied());
        let (user, key) = (name.to_owned(), key.clone());
        (before != after).then_some(Step::SetQuota { user, key, before, after })
    });
    grants.chain(revocations).chain(quotas).collect()
}

#[cfg(test)]
mod tests;
