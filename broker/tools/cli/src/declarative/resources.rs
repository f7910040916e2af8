//! Turns Strimzi's resources into what they declare. The fields are those of its CRDs.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_acl::{Acl, PatternType, Permission, Resource, ResourceType};
use ringlane_command::failure::Failure;
use ringlane_command::output::eprint_line;
use ringlane_properties::{in_unit_of_setting, months_warning};
use ringlane_sasl::scram::Hash;
use serde_json::Value;

use super::field::Field;
use super::model::{CERTIFICATE_PREFIX, CLUSTER_LABEL, Declared, Password, QUOTAS, Topic, User};
use super::rules;
use super::secrets::{self, SecretResource};
use super::yaml::Document;

const VERSIONS: [&str; 4] = ["v1", "v1beta2", "v1beta1", "v1alpha1"];

const LISTS: [&str; 3] = ["List", "KafkaTopicList", "KafkaUserList"];

/// What the annotations say of a resource.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Managed,
    Paused,
    Unmanaged,
}

#[derive(Default)]
struct Reader {
    declared: Declared,
    secrets: Vec<SecretResource>,
    /// The values of the cluster label that have occurred.
    clusters: BTreeSet<String>,
    /// The names of the resources that `--cluster` has left out, by their label.
    other_clusters: BTreeMap<String, Vec<String>>,
    /// Whether a topic, a user or a rule is for this cluster.
    has_resource: bool,
    /// Where each kind and name was declared.
    places: BTreeMap<(&'static str, String), String>,
}

/// Returns what the documents declare for `cluster`, or for the only cluster that they name.
pub(super) fn parse(
    documents: &[Document],
    cluster: Option<&str>,
) -> Result<(Declared, Vec<SecretResource>), Failure> {
    let mut reader = Reader::default();
    for document in documents {
        let kind = document.value["kind"].as_str().unwrap_or_default();
        let is_read = ["KafkaTopic", "KafkaUser", "Secret", rules::KIND].contains(&kind)
            || LISTS.contains(&kind);
        if let Some(error) = document.repeated.clone().filter(|_| is_read) {
            return Err(error.into());
        }
        reader.resource(&Field::of(document), cluster)?;
    }
    // With --prune, a mistyped name would delete every topic that has the label.
    if let Some(wanted) = cluster.filter(|_| reader.clusters.is_empty())
        && let Some(other) = reader.other_clusters.keys().next()
    {
        let problem = format!("--cluster: no resource has the label {CLUSTER_LABEL}={wanted}");
        return Err(format!("{problem}; some have {other}").into());
    }
    if !reader.has_resource {
        return Err("the files have no KafkaTopic and no KafkaUser to apply".to_owned().into());
    }
    for (label, names) in &reader.other_clusters {
        let names = names.join(", ");
        reader
            .declared
            .notes
            .push(format!("skipped because they have the label {CLUSTER_LABEL}={label}: {names}"));
    }
    Ok((reader.declared, reader.secrets))
}

impl Reader {
    fn resource(&mut self, resource: &Field<'_>, cluster: Option<&str>) -> Result<(), Failure> {
        resource.entries()?;
        let version = resource.get("apiVersion");
        let strimzi = version.text()?.and_then(|it| it.strip_prefix("kafka.strimzi.io/"));
        match resource.get("kind").text()? {
            Some(kind) if LISTS.contains(&kind) => {
                let items = resource.get("items").items()?;
                items.iter().try_for_each(|item| self.resource(item, cluster))
            }
            Some("Secret") => secrets::read(resource, cluster).map(|it| self.secrets.extend(it)),
            Some(kind @ ("KafkaTopic" | "KafkaUser"))
                if strimzi.is_some_and(|it| VERSIONS.contains(&it)) =>
            {
                self.declare(resource, kind, cluster)
            }
            Some(rules::KIND) if version.text()? == Some(rules::API_VERSION) => {
                self.declare(resource, rules::KIND, cluster)
            }
            Some(rules::KIND) => Err(version.error(format!("must be {}", rules::API_VERSION))),
            // A rule that is skipped would leave the cluster unprotected.
            _ if version.text()? == Some(rules::API_VERSION) => {
                Err(resource.get("kind").error(format!("must be {}", rules::KIND)))
            }
            Some("KafkaTopic" | "KafkaUser") => {
                Err(version.error("must be kafka.strimzi.io/v1 or kafka.strimzi.io/v1beta2"))
            }
            // With --prune, skipping a resource whose kind is mistyped would delete its topic.
            kind if kind.map_or(strimzi.is_some() || has_name(resource.value), is_mistyped) => {
                Err(resource.get("kind").error("must be KafkaTopic or KafkaUser"))
            }
            kind => {
                let kind = kind.unwrap_or("a document without a kind");
                if holds_resource(resource.value) {
                    let remedy = "render it with its own tool and apply the output, or use a List";
                    return Err(format!(
                        "{}: {kind} contains nested topics or users: {remedy}",
                        resource.place
                    )
                    .into());
                }
                self.declared.notes.push(format!("{}: {kind} is skipped", resource.place));
                Ok(())
            }
        }
    }

    fn declare(
        &mut self,
        resource: &Field<'_>,
        kind: &str,
        cluster: Option<&str>,
    ) -> Result<(), Failure> {
        let (metadata, is_topic) = (resource.get("metadata"), kind == "KafkaTopic");
        if let Some(label) = metadata.get("labels").get(CLUSTER_LABEL).text()? {
            if cluster.is_some_and(|wanted| wanted != label) {
                if kind != rules::KIND {
                    self.remember_names(resource.value, is_topic);
                }
                let name = metadata.get("name").text()?.unwrap_or(resource.place).to_owned();
                self.other_clusters.entry(label.to_owned()).or_default().push(name);
                return Ok(());
            }
            if self.clusters.insert(label.to_owned()) && self.clusters.len() > 1 {
                let all = Vec::from_iter(self.clusters.iter().map(String::as_str)).join(" and ");
                return Err(format!(
                    "the files are for the clusters {all}: choose one with --cluster"
                )
                .into());
            }
        }
        let [.., spec, _] =
            resource.fields(["apiVersion", "kind", "metadata", "spec", "status"])?;
        let name = metadata.get("name").required()?;
        if name.contains("${") || name.contains("{{") {
            return Err(metadata.get("name").error("has a placeholder; expand the template first"));
        }
        let mode = mode(&metadata.get("annotations").resolved())?;
        if mode != Mode::Managed {
            let note =
                format!("{}: {name} is paused or unmanaged, and is left unchanged", spec.place);
            self.declared.notes.push(note);
        }
        self.has_resource = true;
        if kind == rules::KIND {
            let rule = rules::parse(&spec)?;
            self.claim("rule for", &crate::rule::shown(&rule.prefix), spec.place)?;
            self.declared.rules.extend((mode == Mode::Managed).then_some(rule));
            Ok(())
        } else if is_topic {
            self.remember_names(resource.value, true);
            self.topic(name, &spec, mode)
        } else {
            self.user(name, metadata.get("namespace").text()?, &spec, mode)
        }
    }

    /// The names of a topic differ after a mistake in `topicName`, which Strimzi does not follow.
    fn remember_names(&mut self, resource: &Value, is_topic: bool) {
        let Some(name) = resource["metadata"]["name"].as_str() else { return };
        let named = &mut self.declared.named;
        if is_topic {
            let others = ["spec", "status"].map(|part| resource[part]["topicName"].as_str());
            named.topics.extend(others.into_iter().flatten().chain([name]).map(str::to_owned));
        } else {
            named.users.extend([name.to_owned(), format!("{CERTIFICATE_PREFIX}{name}")]);
        }
    }

    fn claim(&mut self, kind: &'static str, name: &str, place: &str) -> Result<(), Failure> {
        match self.places.insert((kind, name.to_owned()), place.to_owned()) {
            Some(first) => {
                Err(format!("{place}: the {kind} {name} is already defined in {first}").into())
            }
            None => Ok(()),
        }
    }

    fn topic(&mut self, name: &str, spec: &Field<'_>, mode: Mode) -> Result<(), Failure> {
        let [topic_name, partitions, replicas, config] =
            spec.fields(["topicName", "partitions", "replicas", "config"])?;
        let name = topic_name.text()?.unwrap_or(name);
        if mode == Mode::Unmanaged {
            self.declared.unmanaged.topics.insert(name.to_owned());
        } else {
            self.claim("topic", name, spec.place)?;
        }
        let (partitions, replicas) = (partitions.positive()?, replicas.positive()?);
        let mut topic = Topic { partitions, replicas, ..Topic::default() };
        for (key, field) in config.entries()? {
            // A version such as 3.0 is no number, and no setting is a list of numbers.
            let is_text = key == "message.format.version" || field.value.is_array();
            let field = if is_text { field } else { field.resolved() };
            let value = if field.value.is_array() {
                let items =
                    field.items()?.iter().map(Field::required).collect::<Result<Vec<_>, _>>();
                Some(items?.join(","))
            } else {
                field.text()?.map(str::to_owned)
            };
            let text = value.as_deref().unwrap_or_default();
            if let Some(warning) = months_warning(key, text) {
                eprint_line(format!("ringlane: warning: {name}: {warning}"));
            }
            let number = in_unit_of_setting(key, text);
            let number = number.map_err(|problem| field.error(problem))?;
            let value = number.map(|number| number.to_string()).or(value);
            topic.config.extend(value.map(|value| (key.to_owned(), value)));
        }
        if mode == Mode::Managed {
            self.declared.topics.insert(name.to_owned(), topic);
        }
        Ok(())
    }

    fn user(
        &mut self,
        name: &str,
        namespace: Option<&str>,
        spec: &Field<'_>,
        mode: Mode,
    ) -> Result<(), Failure> {
        let [authentication, authorization, quotas, template] =
            spec.fields(["authentication", "authorization", "quotas", "template"])?;
        let [kind, password, ..] =
            authentication.fields(["type", "password", "validityDays", "renewalDays"])?;
        let kind = (!authentication.value.is_null()).then(|| kind.required()).transpose()?;
        let (mut user, mut source) = (User::default(), None);
        let principal = match kind {
            None => name.to_owned(),
            Some("scram-sha-512") => {
                user.mechanisms.insert(Hash::Sha512);
                source = Some(password_source(name, &password)?);
                name.to_owned()
            }
            Some("tls" | "tls-external") => format!("{CERTIFICATE_PREFIX}{name}"),
            Some(_) => {
                let problem = "must be scram-sha-512, tls or tls-external";
                return Err(authentication.get("type").error(problem));
            }
        };
        if mode == Mode::Unmanaged {
            self.declared.unmanaged.users.insert(principal.clone());
        } else {
            self.claim("user", &principal, spec.place)?;
        }
        let [authorizer, acls] = authorization.fields(["type", "acls"])?;
        if !authorization.value.is_null() && authorizer.required()? != "simple" {
            return Err(authorizer.error("must be simple"));
        }
        for rule in acls.items()? {
            user.acls.extend(acls_of(&principal, &rule)?);
        }
        for ((_, key), field) in QUOTAS.iter().zip(quotas.fields(QUOTAS.map(|(field, _)| field))?) {
            let value = match in_unit_of_setting(key, field.text()?.unwrap_or_default()) {
                Ok(Some(rate @ 1..)) => Some(rate as f64),
                _ => field.positive()?,
            };
            user.quotas.extend(value.map(|value| ((*key).to_owned(), value)));
        }
        let Declared { users, passwords, named, notes, .. } = &mut self.declared;
        if mode != Mode::Managed {
            named.users.extend([name.to_owned(), format!("{CERTIFICATE_PREFIX}{name}")]);
            return Ok(());
        }
        if kind == Some("tls") {
            notes.push(format!(
                "{}: no certificate is issued; the user's own certificate must have the subject \
                 {principal}",
                spec.place
            ));
        }
        if !template.value.is_null() {
            notes.push(format!(
                "{}: spec.template is skipped, because no Secret is created",
                spec.place
            ));
        }
        if let Some(source) = source {
            let namespace = namespace.map(str::to_owned);
            let is_referenced = !password.value.is_null();
            let password = Password { source, is_referenced, namespace, value: None };
            passwords.insert(principal.clone(), password);
        }
        users.insert(principal, user);
        Ok(())
    }
}

fn mode(annotations: &Field<'_>) -> Result<Mode, Failure> {
    let is = |key, wanted: &str| {
        let text = annotations.get(key).text()?;
        Ok::<_, Failure>(text.is_some_and(|text| text.trim().eq_ignore_ascii_case(wanted)))
    };
    Ok(if is("strimzi.io/managed", "false")? {
        Mode::Unmanaged
    } else if is("strimzi.io/pause-reconciliation", "true")? {
        Mode::Paused
    } else {
        Mode::Managed
    })
}

fn has_name(resource: &Value) -> bool {
    resource["metadata"]["name"].is_string()
}

/// Returns whether a topic or a user is nested in another kind, such as a template.
fn holds_resource(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(holds_resource),
        Value::Object(fields) => {
            has_name(value) && ["KafkaTopic", "KafkaUser"].iter().any(|kind| value["kind"] == *kind)
                || fields.values().any(holds_resource)
        }
        _ => false,
    }
}

fn is_mistyped(kind: &str) -> bool {
    let kind = kind.to_ascii_lowercase();
    ["kafkatopic", "kafkauser"].iter().any(|known| strsim::levenshtein(known, &kind) <= 2)
}

/// Without a reference, it is the Secret that Strimzi generates for the user.
fn password_source(user: &str, password: &Field<'_>) -> Result<(String, String), Failure> {
    if password.value.is_null() {
        return Ok((user.to_owned(), "password".to_owned()));
    }
    let [from] = password.fields(["valueFrom"])?;
    let [reference] = from.fields(["secretKeyRef"])?;
    let [name, key, _] = reference.fields(["name", "key", "optional"])?;
    Ok((name.required()?.to_owned(), key.required()?.to_owned()))
}

fn acls_of(principal: &str, rule: &Field<'_>) -> Result<Vec<Acl>, Failure> {
    let [permission, resource, host, operations, operation] =
        rule.fields(["type", "resource", "host", "operations", "operation"])?;
    let [kind, name, pattern] = resource.fields(["type", "name", "patternType"])?;
    let resource_type: ResourceType = kind.parsed()?;
    let (resource_name, pattern) = match pattern.text()? {
        _ if resource_type == ResourceType::Cluster => {
            (Resource::CLUSTER.name, PatternType::Literal)
        }
        None | Some("literal") => (name.required()?, PatternType::Literal),
        Some("prefix") => (name.required()?, PatternType::Prefixed),
        Some(_) => return Err(pattern.error("must be literal or prefix")),
    };
    let permission =
        if permission.value.is_null() { Permission::Allow } else { permission.parsed()? };
    let mut all = operations.items()?;
    // `v1beta2` also has the singular.
    all.extend((!operation.value.is_null()).then_some(operation));
    if all.is_empty() {
        return Err(operations.error("is missing"));
    }
    let acl = |operation: &Field<'_>| {
        let acl = Acl {
            resource_type,
            pattern,
            resource_name: resource_name.to_owned(),
            principal: format!("User:{principal}"),
            host: host.text()?.unwrap_or(ringlane_acl::WILDCARD).to_owned(),
            operation: operation.parsed()?,
            permission,
        };
        acl.validate().map(|()| acl).map_err(|error| rule.error(format!("is invalid: {error}")))
    };
    all.iter().map(acl).collect()
}
