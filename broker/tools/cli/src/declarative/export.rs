//! Describes a topic or a user as one of Strimzi's resources, and a rule as one of its own kind.

use std::collections::BTreeMap;

use ringlane_acl::{Acl, PatternType, Permission, ResourceType};
use ringlane_client::rules::Rule;
use ringlane_sasl::scram::Hash;
use serde_json::{Value, json};

use super::model::{CERTIFICATE_PREFIX, CLUSTER_LABEL, QUOTAS, Topic, User};
use super::rules;

fn resource(kind: &str, name: &str, cluster: Option<&str>, spec: Value) -> Value {
    let mut metadata = json!({ "name": name });
    if let Some(cluster) = cluster {
        metadata["labels"] = json!({ CLUSTER_LABEL: cluster });
    }
    json!({ "apiVersion": "kafka.strimzi.io/v1", "kind": kind, "metadata": metadata, "spec": spec })
}

pub(super) fn topic(name: &str, topic: &Topic, cluster: Option<&str>) -> Value {
    let mut spec = json!({ "partitions": topic.partitions });
    if let Some(replicas) = topic.replicas {
        spec["replicas"] = replicas.into();
    }
    if !topic.config.is_empty() {
        spec["config"] = json!(topic.config);
    }
    let kubernetes_name = kubernetes_name(name);
    if kubernetes_name != name {
        spec["topicName"] = name.into();
    }
    resource("KafkaTopic", &kubernetes_name, cluster, spec)
}

pub(super) fn rule(rule: &Rule, cluster: Option<&str>) -> Value {
    let name = kubernetes_name(&format!("{}topics", rule.prefix));
    let mut resource = resource(rules::KIND, &name, cluster, rules::spec(rule));
    resource["apiVersion"] = rules::API_VERSION.into();
    resource
}

/// Returns `name` if Kubernetes takes it, or else a similar one that a checksum keeps unique.
fn kubernetes_name(name: &str) -> String {
    let is_letter = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit();
    let is_label = |label: &str| {
        label.starts_with(is_letter)
            && label.ends_with(is_letter)
            && label.chars().all(|it| is_letter(it) || it == '-')
    };
    if name.split('.').all(is_label) {
        return name.to_owned();
    }
    let similar = name.to_ascii_lowercase().replace(|it| !is_letter(it), "-");
    let unique = format!("{similar:.200}-{:08x}", crc32c::crc32c(name.as_bytes()));
    unique.trim_start_matches('-').to_owned()
}

/// `principal` is the name after `User:`.
pub(super) fn user(principal: &str, user: &User, cluster: Option<&str>) -> Value {
    let (mut name, mut spec) = (principal, json!({}));
    let common_name = principal.strip_prefix(CERTIFICATE_PREFIX).filter(|it| !it.contains(','));
    if user.mechanisms.contains(&Hash::Sha512) {
        spec["authentication"] = json!({ "type": "scram-sha-512" });
    } else if let Some(common_name) = common_name.filter(|it| !it.is_empty()) {
        (name, spec["authentication"]) = (common_name, json!({ "type": "tls-external" }));
    }
    let mut rules = BTreeMap::<_, (&Acl, Vec<&str>)>::new();
    for acl in &user.acls {
        let key = (acl.resource_type, &acl.resource_name, acl.pattern, acl.permission, &acl.host);
        rules.entry(key).or_insert((acl, Vec::new())).1.push(acl.operation.name());
    }
    if !rules.is_empty() {
        let acls =
            Vec::from_iter(rules.values().map(|(acl, operations)| acl_rule(acl, operations)));
        spec["authorization"] = json!({ "type": "simple", "acls": acls });
    }
    for (field, key) in QUOTAS {
        if let Some(&value) = user.quotas.get(key) {
            let is_whole = value == (value as i64) as f64;
            spec["quotas"][field] = if is_whole { json!(value as i64) } else { json!(value) };
        }
    }
    resource("KafkaUser", name, cluster, spec)
}

fn acl_rule(acl: &Acl, operations: &[&str]) -> Value {
    let (first, rest) = acl.resource_type.name().split_at(1);
    let kind = first.to_ascii_lowercase() + rest;
    let mut rule = json!({ "resource": { "type": kind }, "operations": operations });
    if acl.resource_type != ResourceType::Cluster {
        rule["resource"]["name"] = acl.resource_name.as_str().into();
    }
    if acl.pattern == PatternType::Prefixed {
        rule["resource"]["patternType"] = "prefix".into();
    }
    if acl.permission == Permission::Deny {
        rule["type"] = "deny".into();
    }
    if acl.host != ringlane_acl::WILDCARD {
        rule["host"] = acl.host.as_str().into();
    }
    rule
}
