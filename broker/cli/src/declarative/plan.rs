//! Compares the files with the cluster, and returns the steps in a safe order: access is granted
//! before any is revoked, and deletions come last.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_acl::{Acl, Operation, PatternType, Permission, ResourceType};
use ringlane_client::NewTopic;
use ringlane_properties::Secret;
use ringlane_sasl::scram::Hash;

use super::model::{Declared, Found, Login, Topic, User, has_prefix};
use super::{passwords, survey};
use crate::failure::Failure;

/// One request, or a few that belong together.
#[derive(Clone, Debug)]
pub(super) enum Step {
    CreateTopic(NewTopic),
    AlterTopic(TopicChange),
    Grant(Acl),
    /// `login` is `None` for a new credential.
    SetPassword {
        user: String,
        hash: Hash,
        password: Secret,
        login: Option<Login>,
    },
    SetQuota {
        user: String,
        key: String,
        before: Option<f64>,
        after: Option<f64>,
    },
    DeleteCredential {
        user: String,
        hash: Hash,
    },
    Revoke(Acl),
    DeleteTopic(String),
}

#[derive(Clone, Debug)]
pub(super) struct TopicChange {
    pub(super) name: String,
    pub(super) set: Vec<(String, String)>,
    pub(super) unset: Vec<String>,
    pub(super) partitions: Option<i32>,
    pub(super) replicas: Option<i16>,
    before: Topic,
}

/// Returns the steps. `prefixes` select what is deleted if the files lack it.
pub(super) fn plan(
    declared: &Declared,
    found: &Found,
    prefixes: &[String],
) -> Result<Vec<Step>, Failure> {
    let mut steps = Vec::new();
    for (name, wanted) in &declared.topics {
        match found.topics.get(name) {
            // Strimzi's older operators wrote resources for the internal topics, too.
            _ if is_internal(name, found) => {}
            Some(topic) => steps.extend(alteration(name, topic, wanted)?.map(Step::AlterTopic)),
            None => steps.push(Step::CreateTopic(NewTopic {
                name: name.clone(),
                partition_count: wanted.partitions,
                replication_factor: wanted.replicas,
                configs: wanted.config.clone().into_iter().collect(),
            })),
        }
    }
    let nobody = User::default();
    for (name, wanted) in &declared.users {
        if !wanted.acls.is_empty() && !found.has_authorizer {
            let remedy = "set authorizer.class.name on the brokers, or remove spec.authorization";
            return Err(
                format!("{name} has ACLs, but the cluster has no authorizer: {remedy}").into()
            );
        }
        let user = found.users.get(name).unwrap_or(&nobody);
        steps.extend(password_steps(name, user, declared, found)?);
        if declared.loses_password(name, user) && !is_protected(name, user, found) {
            steps.extend(deletions(name, user));
        }
        steps.extend(access_steps(name, user, wanted));
    }
    for (name, user) in found.users.iter().filter(|(name, user)| {
        let is_selected = prefixes.iter().any(|prefix| has_prefix(name, prefix));
        (is_selected && !declared.has_user(name) || declared.replaces(name))
            && !is_protected(name, user, found)
    }) {
        steps.extend(deletions(name, user));
        steps.extend(access_steps(name, user, &nobody));
    }
    let pruned = found.names.keys().filter(|name| {
        let is_declared =
            declared.topics.contains_key(*name) || declared.paused_topics.contains(*name);
        let is_selected = prefixes.iter().any(|prefix| name.starts_with(prefix));
        is_selected
            && !is_declared
            && !is_internal(name, found)
            && *name != ringlane_registry::TOPIC
    });
    steps.extend(pruned.cloned().map(Step::DeleteTopic));
    steps.sort_by_key(Step::phase);
    Ok(steps)
}

fn deletions(name: &str, user: &User) -> Vec<Step> {
    let delete = |hash: &Hash| Step::DeleteCredential { user: name.to_owned(), hash: *hash };
    user.mechanisms.iter().map(delete).collect()
}

fn is_internal(name: &str, found: &Found) -> bool {
    const KAFKAS: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];
    KAFKAS.contains(&name) || found.names.get(name) == Some(&true)
}

/// Returns whether a user is a super user, or may be the principal of nodes.
fn is_protected(name: &str, user: &User, found: &Found) -> bool {
    let is_of_node = |acl: &Acl| {
        (acl.resource_type, acl.permission) == (ResourceType::Cluster, Permission::Allow)
            && [Operation::ClusterAction, Operation::All].contains(&acl.operation)
    };
    found.super_users.contains(name) || user.acls.iter().any(is_of_node)
}

fn alteration(name: &str, topic: &Topic, wanted: &Topic) -> Result<Option<TopicChange>, Failure> {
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
            "{name} would take no writes until its new replicas are in sync: apply spec.replicas \
             first, and min.insync.replicas={needed} once `ringlane cluster moves` shows no move"
        )
        .into());
    }
    let set = wanted.config.iter().filter(|(key, value)| {
        !survey::is_throttle(key) && topic.config.get(*key).is_none_or(|has| !is_same(has, value))
    });
    let change = TopicChange {
        name: name.to_owned(),
        set: set.map(|(key, value)| (key.clone(), value.clone())).collect(),
        unset: topic.config.keys().filter(|it| !wanted.config.contains_key(*it)).cloned().collect(),
        partitions: wanted.partitions.filter(|_| wanted.partitions != topic.partitions),
        replicas: wanted.replicas.filter(|_| wanted.replicas != topic.replicas),
        before: topic.clone(),
    };
    Ok((!change.lines().is_empty()).then_some(change))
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

impl TopicChange {
    fn lines(&self) -> Vec<String> {
        let Topic { partitions, replicas, config } = &self.before;
        let settings = self.set.iter().map(|(key, value)| (key, Some(value)));
        let settings = settings.chain(self.unset.iter().map(|key| (key, None)));
        let settings: BTreeMap<_, _> = settings.collect();
        let replicas = replicas.map_or("mixed".to_owned(), |count| count.to_string());
        let counts = [
            self.partitions.map(|count| transition("partitions", *partitions, Some(count))),
            self.replicas.map(|count| format!("replicas: {replicas} -> {count}")),
        ];
        let settings = settings.into_iter().map(|(key, it)| transition(key, config.get(key), it));
        counts.into_iter().flatten().chain(settings).collect()
    }
}

fn transition<T: ToString>(name: &str, before: Option<T>, after: Option<T>) -> String {
    let [before, after] = [before, after].map(|it| it.map_or("unset".into(), |it| it.to_string()));
    format!("{name}: {before} -> {after}")
}

impl Step {
    /// At no moment does a user have more than it had before or will have afterwards, so denials
    /// are added first and removed last. A credential goes before the ACLs of its user, because the
    /// cluster refuses to delete the nodes' own.
    pub(super) fn phase(&self) -> u8 {
        match self {
            Self::CreateTopic(_) | Self::AlterTopic(_) => 0,
            Self::Grant(acl) => 1 + u8::from(acl.permission == Permission::Allow),
            Self::SetQuota { after: Some(_), .. } => 3,
            Self::SetPassword { .. } => 4,
            Self::DeleteCredential { .. } => 5,
            Self::Revoke(acl) => 6 + u8::from(acl.permission == Permission::Deny),
            Self::SetQuota { after: None, .. } => 8,
            Self::DeleteTopic(_) => 9,
        }
    }

    /// Returns whether the cluster is known to differ from the files here.
    pub(super) fn is_drift(&self) -> bool {
        !matches!(self, Self::SetPassword { login: Some(Login::Unknown), .. })
    }

    /// Returns the action, the kind, the name and the change, once for each thing that changes.
    pub(super) fn rows(&self) -> Vec<[String; 4]> {
        let row = |action: &str, kind: &str, name: &str, change: String| {
            [action.to_owned(), kind.to_owned(), name.to_owned(), change]
        };
        let of_acl = |action, acl: &Acl| {
            let user = acl.principal.strip_prefix("User:").unwrap_or(&acl.principal);
            let prefix = if acl.pattern == PatternType::Prefixed { "prefix " } else { "" };
            let Acl { permission, operation, resource_type, resource_name, host, .. } = acl;
            let rule =
                format!("{permission} {operation} on {resource_type} {prefix}{resource_name}");
            row(action, "acl", user, if host == "*" { rule } else { format!("{rule} from {host}") })
        };
        vec![match self {
            Self::CreateTopic(topic) => {
                let partitions = topic.partition_count.map(|it| format!("partitions={it}"));
                let replicas = topic.replication_factor.map(|it| format!("replicas={it}"));
                let settings = topic.configs.iter().map(|(key, value)| format!("{key}={value}"));
                let all = Vec::from_iter(partitions.into_iter().chain(replicas).chain(settings));
                row("create", "topic", &topic.name, all.join(" "))
            }
            Self::AlterTopic(change) => {
                let lines = change.lines().into_iter();
                return lines.map(|line| row("alter", "topic", &change.name, line)).collect();
            }
            Self::Grant(acl) => of_acl("create", acl),
            Self::Revoke(acl) => of_acl("delete", acl),
            Self::SetPassword { user, hash, login: None, .. } => {
                row("create", "user", user, hash.mechanism_name().into())
            }
            Self::SetPassword { user, hash, .. } if self.is_drift() => {
                row("alter", "user", user, format!("password for {}", hash.mechanism_name()))
            }
            Self::SetPassword { user, .. } => {
                row("set", "user", user, "password, which this listener cannot compare".into())
            }
            Self::SetQuota { user, key, before, after } => {
                row("alter", "quota", user, transition(key, *before, *after))
            }
            Self::DeleteCredential { user, hash } => {
                row("delete", "user", user, hash.mechanism_name().into())
            }
            Self::DeleteTopic(name) => row("delete", "topic", name, "with all its records".into()),
        }]
    }
}

#[cfg(test)]
mod tests;
