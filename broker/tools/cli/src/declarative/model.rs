//! Topics and users, as the files declare them and as the cluster has them.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_acl::Acl;
use ringlane_client::managed::Names;
use ringlane_client::rules::Rule;
use ringlane_properties::Secret;
use ringlane_sasl::scram::Hash;

/// The fields of a KafkaUser's `quotas`, and Kafka's names for them.
pub(super) const QUOTAS: [(&str, &str); 4] = [
    ("producerByteRate", "producer_byte_rate"),
    ("consumerByteRate", "consumer_byte_rate"),
    ("requestPercentage", "request_percentage"),
    ("controllerMutationRate", "controller_mutation_rate"),
];

/// A user with a certificate has this before its name.
pub(super) const CERTIFICATE_PREFIX: &str = "CN=";

pub(super) const CLUSTER_LABEL: &str = "strimzi.io/cluster";

/// A count that a file leaves out is the broker's default at creation, and stays afterwards.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Topic {
    pub(super) partitions: Option<i32>,
    /// In the cluster, `None` if the partitions differ in it.
    pub(super) replicas: Option<i16>,
    pub(super) config: BTreeMap<String, String>,
    /// In the cluster, the topic's own settings that `config` lacks because no file can have them.
    pub(super) skipped: Vec<String>,
}

#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct User {
    /// The SCRAM mechanisms for which it has a credential.
    pub(super) mechanisms: BTreeSet<Hash>,
    pub(super) acls: BTreeSet<Acl>,
    /// By Kafka's name.
    pub(super) quotas: BTreeMap<String, f64>,
}

/// Where the password of a SCRAM user comes from.
#[derive(Clone, Debug)]
pub(super) struct Password {
    /// The name of a Kubernetes Secret, and a key in it.
    pub(super) source: (String, String),
    /// Whether the KafkaUser names that Secret itself.
    pub(super) is_referenced: bool,
    /// That of the KafkaUser, if it has one.
    pub(super) namespace: Option<String>,
    /// `None` if neither that nor a variable has it.
    pub(super) value: Option<Secret>,
}

/// What the files say. Users are keyed by their principal's name, such as `alice` or `CN=bob`.
#[derive(Clone, Debug, Default)]
pub(super) struct Declared {
    pub(super) topics: BTreeMap<String, Topic>,
    pub(super) users: BTreeMap<String, User>,
    pub(super) rules: Vec<Rule>,
    pub(super) passwords: BTreeMap<String, Password>,
    /// What must not be deleted because a resource names it, also one that is skipped.
    pub(super) named: Names,
    /// What the files give up, so that it stays when its resource is removed.
    pub(super) unmanaged: Names,
    /// What is skipped.
    pub(super) notes: Vec<String>,
}

impl Declared {
    /// Returns whether `principal` is what a declared user would be with another authentication.
    pub(super) fn replaces(&self, principal: &str) -> bool {
        let certified = format!("{CERTIFICATE_PREFIX}{principal}");
        let other = principal.strip_prefix(CERTIFICATE_PREFIX).unwrap_or(&certified);
        self.users.contains_key(other) && !self.users.contains_key(principal)
    }

    /// Returns whether `existing` has Strimzi's SCRAM login, and is declared without it.
    pub(super) fn loses_password(&self, principal: &str, existing: &User) -> bool {
        self.users.get(principal).is_some_and(|wanted| wanted.mechanisms.is_empty())
            && existing.mechanisms.contains(&Hash::Sha512)
    }
}

/// What a login with a declared password has shown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Login {
    Accepted,
    Refused,
    /// The listener has no SCRAM-SHA-512, or it may be an old password that is about to expire.
    Unknown,
}

/// What the cluster has.
#[derive(Clone, Debug, Default)]
pub(super) struct Found {
    /// Those of the declared topics that exist.
    pub(super) topics: BTreeMap<String, Topic>,
    /// The names of all topics, and whether each is internal.
    pub(super) names: BTreeMap<String, bool>,
    pub(super) users: BTreeMap<String, User>,
    /// Known only if the files have a rule.
    pub(super) rules: Vec<Rule>,
    pub(super) has_authorizer: bool,
    /// Known only if a user may be deleted.
    pub(super) super_users: BTreeSet<String>,
    pub(super) logins: BTreeMap<String, Login>,
    /// What earlier runs have managed. `None` if the cluster keeps no such record.
    pub(super) managed: Option<Names>,
}

/// What a run may delete.
#[derive(Clone, Debug, Default)]
pub(super) struct Scope {
    /// They select what is deleted if the files lack it.
    pub(super) prefixes: Vec<String>,
    /// Whether that includes what no run has managed.
    pub(super) takes_unmanaged: bool,
    /// The files are those of an earlier revision. Nothing is done that cannot be undone.
    pub(super) is_rollback: bool,
}

/// Returns whether the user of a principal's name begins with `prefix`.
pub(super) fn has_prefix(principal: &str, prefix: &str) -> bool {
    principal.strip_prefix(CERTIFICATE_PREFIX).unwrap_or(principal).starts_with(prefix)
}
