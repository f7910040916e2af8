//! Turns Strimzi's resources into what they declare. The fields are those of its CRDs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ringlane_acl::{Acl, PatternType, Permission, Resource, ResourceType};
use ringlane_properties::Secret;
use ringlane_sasl::scram::Hash;
use serde_json::Value;

use super::model::{CERTIFICATE_PREFIX, CLUSTER_LABEL, Declared, Password, QUOTAS, Topic, User};
use super::yaml::Document;
use crate::failure::Failure;

const VERSIONS: [&str; 4] = ["v1", "v1beta2", "v1beta1", "v1alpha1"];

/// The values of the Secrets among the files, by name and key, each with its namespace.
pub(super) type Secrets = BTreeMap<(String, String), Vec<(Option<String>, Secret)>>;

/// A value, and where it stands.
#[derive(Clone)]
struct Field<'a> {
    place: &'a str,
    path: String,
    value: &'a Value,
}

impl<'a> Field<'a> {
    fn error(&self, problem: impl Display) -> Failure {
        let path = if self.path.is_empty() { "the document" } else { &self.path[1..] };
        format!("{}: {path} {problem}", self.place).into()
    }

    fn get(&self, key: &str) -> Self {
        Self { place: self.place, path: format!("{}.{key}", self.path), value: &self.value[key] }
    }

    /// Returns the entries of a mapping, which may be absent.
    fn entries(&self) -> Result<Vec<(&'a str, Self)>, Failure> {
        match self.value {
            Value::Null => Ok(Vec::new()),
            Value::Object(fields) => Ok(fields.keys().map(|key| (&**key, self.get(key))).collect()),
            _ => Err(self.error("must be a mapping")),
        }
    }

    /// Returns the fields that a mapping may have, and refuses any other.
    fn fields<const N: usize>(&self, known: [&str; N]) -> Result<[Self; N], Failure> {
        match self.entries()?.into_iter().find(|(key, _)| !known.contains(key)) {
            Some((_, field)) => {
                Err(field.error(format!("is unknown; known: {}", known.join(", "))))
            }
            None => Ok(known.map(|key| self.get(key))),
        }
    }

    fn items(&self) -> Result<Vec<Self>, Failure> {
        let item = |(at, value)| Self { path: format!("{}[{at}]", self.path), value, ..*self };
        match self.value {
            Value::Null => Ok(Vec::new()),
            Value::Array(items) => Ok(items.iter().enumerate().map(item).collect()),
            _ => Err(self.error("must be a list")),
        }
    }

    fn text(&self) -> Result<Option<&'a str>, Failure> {
        match self.value {
            Value::Null => Ok(None),
            Value::String(text) => Ok(Some(text)),
            _ => Err(self.error("must be one value")),
        }
    }

    fn required(&self) -> Result<&'a str, Failure> {
        self.text()?.filter(|text| !text.is_empty()).ok_or_else(|| self.error("is missing"))
    }

    fn positive<T: FromStr + PartialOrd + Default>(&self) -> Result<Option<T>, Failure> {
        let parse = |text: &str| text.parse().ok().filter(|number| *number > T::default());
        let number = |text| parse(text).ok_or_else(|| self.error("must be a number above 0"));
        self.text()?.map(number).transpose()
    }

    fn parsed<T: FromStr<Err: Display>>(&self) -> Result<T, Failure> {
        self.required()?.parse().map_err(|error| self.error(format!("is invalid: {error}")))
    }
}

#[derive(Default)]
struct Reader {
    declared: Declared,
    secrets: Secrets,
    /// The values of the cluster label that have occurred.
    clusters: BTreeSet<String>,
    /// Those of the resources that `--cluster` has left out.
    other_clusters: BTreeSet<String>,
    /// Where each kind and name was declared.
    places: BTreeMap<(&'static str, String), String>,
}

/// Returns what the documents declare for `cluster`, or for the only cluster that they name.
pub(super) fn parse(
    documents: &[Document],
    cluster: Option<&str>,
) -> Result<(Declared, Secrets), Failure> {
    let mut reader = Reader::default();
    for Document { place, value } in documents {
        reader.resource(&Field { place, path: String::new(), value }, cluster)?;
    }
    // With --prune, a mistyped name would delete every topic that has the label.
    if let Some(wanted) = cluster.filter(|_| reader.clusters.is_empty())
        && let Some(other) = reader.other_clusters.first()
    {
        let problem = format!("--cluster: no resource has the label {CLUSTER_LABEL}={wanted}");
        return Err(format!("{problem}; some have {other}").into());
    }
    if reader.places.is_empty() {
        return Err("the files have no KafkaTopic and no KafkaUser to apply".to_owned().into());
    }
    Ok((reader.declared, reader.secrets))
}

impl Reader {
    fn resource(&mut self, resource: &Field<'_>, cluster: Option<&str>) -> Result<(), Failure> {
        resource.entries()?;
        let (kind, metadata) = (resource.get("kind").text()?, resource.get("metadata"));
        let version = resource.get("apiVersion");
        let strimzi = version.text()?.and_then(|it| it.strip_prefix("kafka.strimzi.io/"));
        match kind {
            Some("List" | "KafkaTopicList" | "KafkaUserList") => {
                let items = resource.get("items").items()?;
                return items.iter().try_for_each(|item| self.resource(item, cluster));
            }
            Some("Secret") => return self.secret(resource, cluster),
            Some("KafkaTopic" | "KafkaUser")
                if strimzi.is_some_and(|it| VERSIONS.contains(&it)) => {}
            Some("KafkaTopic" | "KafkaUser") => {
                return Err(
                    version.error("must be kafka.strimzi.io/v1 or kafka.strimzi.io/v1beta2")
                );
            }
            // With --prune, skipping a resource whose kind is mistyped would delete its topic.
            _ if strimzi.is_some() && kind.is_none_or(is_mistyped) => {
                return Err(resource.get("kind").error("must be KafkaTopic or KafkaUser"));
            }
            _ => {
                let kind = kind.unwrap_or("a document without a kind");
                self.declared.notes.push(format!("{}: {kind} is skipped", resource.place));
                return Ok(());
            }
        }
        if let Some(label) = metadata.get("labels").get(CLUSTER_LABEL).text()? {
            if cluster.is_some_and(|wanted| wanted != label) {
                self.other_clusters.insert(label.to_owned());
                return Ok(());
            }
            if self.clusters.insert(label.to_owned()) && self.clusters.len() > 1 {
                let all = Vec::from_iter(self.clusters.iter().map(String::as_str)).join(" and ");
                return Err(format!("the files are for {all}: choose one with --cluster").into());
            }
        }
        let [.., spec, _] =
            resource.fields(["apiVersion", "kind", "metadata", "spec", "status"])?;
        let (name, annotations) = (metadata.get("name").required()?, metadata.get("annotations"));
        let is_paused = annotations.get("strimzi.io/pause-reconciliation").text()? == Some("true")
            || annotations.get("strimzi.io/managed").text()? == Some("false");
        if is_paused {
            let note = format!("{}: {name} is paused or unmanaged, and stays as it is", spec.place);
            self.declared.notes.push(note);
        }
        if kind == Some("KafkaTopic") {
            self.topic(name, &spec, is_paused)
        } else {
            self.user(name, metadata.get("namespace").text()?, &spec, is_paused)
        }
    }

    fn claim(&mut self, kind: &'static str, name: &str, place: &str) -> Result<(), Failure> {
        match self.places.insert((kind, name.to_owned()), place.to_owned()) {
            Some(first) => Err(format!("{place}: the {kind} {name} is in {first} already").into()),
            None => Ok(()),
        }
    }

    fn secret(&mut self, resource: &Field<'_>, cluster: Option<&str>) -> Result<(), Failure> {
        let metadata = resource.get("metadata");
        let label = metadata.get("labels").get(CLUSTER_LABEL).text()?;
        let is_for_another = cluster.zip(label).is_some_and(|(wanted, label)| wanted != label);
        let Some(name) = metadata.get("name").text()?.filter(|_| !is_for_another) else {
            return Ok(());
        };
        // Its ciphertext, which anybody can read in git, would become the password.
        if !resource.get("sops").value.is_null() {
            self.declared
                .notes
                .push(format!("{}: {name} is encrypted, and skipped", resource.place));
            return Ok(());
        }
        let mut values = BTreeMap::new();
        for (key, field) in resource.get("data").entries()? {
            // Other keys may hold anything, such as a key store.
            let bytes = STANDARD.decode(field.text()?.unwrap_or_default().trim()).ok();
            values.extend(bytes.and_then(|it| String::from_utf8(it).ok()).map(|text| (key, text)));
        }
        for (key, field) in resource.get("stringData").entries()? {
            values.insert(key, field.text()?.unwrap_or_default().to_owned());
        }
        let namespace = metadata.get("namespace").text()?.map(str::to_owned);
        for (key, text) in values {
            let all = self.secrets.entry((name.into(), key.into())).or_default();
            all.push((namespace.clone(), Secret::new(text)));
        }
        Ok(())
    }

    fn topic(&mut self, name: &str, spec: &Field<'_>, is_paused: bool) -> Result<(), Failure> {
        let [topic_name, partitions, replicas, config] =
            spec.fields(["topicName", "partitions", "replicas", "config"])?;
        let name = topic_name.text()?.unwrap_or(name);
        self.claim("topic", name, spec.place)?;
        let (partitions, replicas) = (partitions.positive()?, replicas.positive()?);
        let mut topic = Topic { partitions, replicas, config: BTreeMap::new() };
        for (key, field) in config.entries()? {
            let value = if field.value.is_array() {
                let items =
                    field.items()?.iter().map(Field::required).collect::<Result<Vec<_>, _>>();
                Some(items?.join(","))
            } else {
                field.text()?.map(str::to_owned)
            };
            topic.config.extend(value.map(|value| (key.to_owned(), value)));
        }
        if is_paused {
            self.declared.paused_topics.insert(name.to_owned());
        } else {
            self.declared.topics.insert(name.to_owned(), topic);
        }
        Ok(())
    }

    fn user(
        &mut self,
        name: &str,
        namespace: Option<&str>,
        spec: &Field<'_>,
        is_paused: bool,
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
        self.claim("user", &principal, spec.place)?;
        let [authorizer, acls] = authorization.fields(["type", "acls"])?;
        if !authorization.value.is_null() && authorizer.required()? != "simple" {
            return Err(authorizer.error("must be simple"));
        }
        for rule in acls.items()? {
            user.acls.extend(acls_of(&principal, &rule)?);
        }
        for ((_, key), field) in QUOTAS.iter().zip(quotas.fields(QUOTAS.map(|(field, _)| field))?) {
            user.quotas.extend(field.positive()?.map(|value: f64| ((*key).to_owned(), value)));
        }
        let Declared { users, passwords, paused_users, notes, .. } = &mut self.declared;
        if is_paused {
            paused_users.insert(principal);
            return Ok(());
        }
        if kind == Some("tls") {
            notes.push(format!(
                "{}: no certificate is issued; it must name {principal}",
                spec.place
            ));
        }
        if !template.value.is_null() {
            notes.push(format!("{}: spec.template is skipped, as no Secret is made", spec.place));
        }
        if let Some(source) = source {
            let namespace = namespace.map(str::to_owned);
            passwords.insert(principal.clone(), Password { source, namespace, value: None });
        }
        users.insert(principal, user);
        Ok(())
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
