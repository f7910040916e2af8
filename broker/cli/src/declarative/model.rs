//! Topics and users, as the files declare them and as the cluster has them.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_acl::Acl;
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
    pub(super) passwords: BTreeMap<String, Password>,
    /// Paused and unmanaged resources, which are neither changed nor deleted.
    pub(super) paused_topics: BTreeSet<String>,
    pub(super) paused_users: BTreeSet<String>,
    pub(super) notes: Vec<String>,
}

impl Declared {
    pub(super) fn has_user(&self, principal: &str) -> bool {
        self.users.contains_key(principal) || self.paused_users.contains(principal)
    }

    /// Returns whether `principal` is what a declared user would be with another authentication.
    pub(super) fn replaces(&self, principal: &str) -> bool {
        let certified = format!("{CERTIFICATE_PREFIX}{principal}");
        let other = principal.strip_prefix(CERTIFICATE_PREFIX).unwrap_or(&certified);
        self.users.contains_key(other) && !self.has_user(principal)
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
    /// The listener has no SCRAM-SHA-512.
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
    pub(super) has_authorizer: bool,
    /// Known only if a user may be deleted.
    pub(super) super_users: BTreeSet<String>,
    pub(super) logins: BTreeMap<String, Login>,
}

/// Returns whether the user of a principal's name begins with `prefix`.
pub(super) fn has_prefix(principal: &str, prefix: &str) -> bool {
    principal.strip_prefix(CERTIFICATE_PREFIX).unwrap_or(principal).starts_with(prefix)
}
