//! The steps of a plan: their order, and their rows in the output.

use std::collections::BTreeMap;

use ringlane_acl::{Acl, PatternType, Permission};
use ringlane_client::NewTopic;
use ringlane_client::loss::Change;
use ringlane_client::rules::Rule;
use ringlane_properties::Secret;
use ringlane_sasl::scram::Hash;

use super::model::{Login, Topic};

/// One request, or a few that belong together.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// An empty rule deletes the old one.
    SetRule {
        before: Option<Rule>,
        after: Rule,
    },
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
    pub(super) before: Topic,
}

impl TopicChange {
    pub(super) fn lines(&self) -> Vec<String> {
        let Topic { partitions, replicas, config, .. } = &self.before;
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
            // The plan has the rules first, and keeps the order within a phase.
            Self::SetRule { .. } | Self::CreateTopic(_) | Self::AlterTopic(_) => 0,
            Self::Grant(acl) => 1 + u8::from(acl.permission == Permission::Allow),
            Self::SetQuota { after: Some(_), .. } => 3,
            Self::SetPassword { .. } => 4,
            Self::DeleteCredential { .. } => 5,
            Self::Revoke(acl) => 6 + u8::from(acl.permission == Permission::Deny),
            Self::SetQuota { after: None, .. } => 8,
            Self::DeleteTopic(_) => 9,
        }
    }

    /// Returns the rule that the step sets.
    pub(super) fn rule(&self) -> Option<&Rule> {
        if let Self::SetRule { after, .. } = self { Some(after) } else { None }
    }

    /// Returns the change that the step makes, if that may delete records.
    pub(super) fn change(&self) -> Option<Change<'_>> {
        match self {
            Self::AlterTopic(TopicChange { name, set, unset, .. }) => {
                Some(Change::Alter { topic: name, set, unset })
            }
            Self::DeleteTopic(name) => Some(Change::Delete(name)),
            _ => None,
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
            Self::SetRule { before, after } => {
                let (action, change) = match before {
                    None => ("create", after.to_string()),
                    Some(before) if after.is_empty() => ("delete", before.to_string()),
                    Some(before) => ("alter", format!("{before} -> {after}")),
                };
                row(action, "rule", &crate::rule::shown(&after.prefix), change)
            }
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
                row("set", "user", user, "password (cannot be compared on this listener)".into())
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
