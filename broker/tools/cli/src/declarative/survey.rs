//! Reads the topics and users of the cluster.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_client::cluster::{self, Reassignment};
use ringlane_client::configs::Resource;
use ringlane_client::managed::{ListManaged, Names};
use ringlane_client::rules::ListRules;
use ringlane_client::users::ListRotatingUsers;
use ringlane_client::{
    Admin, Client, ConfigResource, ConfigSource, Connection, Error, ScramUsers, TopicInfo, manage,
    route,
};
use ringlane_command::failure::Failure;
use ringlane_properties::Secret;
use ringlane_reactor::join_bounded;
use ringlane_sasl::scram::Hash;
use ringlane_wire::ErrorCode;

use super::model::{Declared, Found, Login, Topic, User, has_prefix};
use crate::{acl, quota};

const AT_ONCE: usize = 32;

/// Reassignment tools set and remove these, so files neither have nor undo them.
const THROTTLES: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

/// Reads what a plan for `declared` needs. A kind that the files lack needs no permission.
pub(super) async fn compare(
    client: &Client,
    declared: &Declared,
    prefixes: &[String],
) -> Result<Found, Failure> {
    let mut found = Found { managed: managed(client).await?, ..Found::default() };
    if !declared.topics.is_empty() || !prefixes.is_empty() {
        (found.topics, found.names) =
            topics(client, &|name| declared.topics.contains_key(name)).await?;
    }
    if !declared.rules.is_empty() {
        found.rules = manage::call(client, &ListRules {}).await?;
    }
    if declared.users.is_empty() {
        // Only to name the users that stay, which is no reason to fail.
        let mut managed = found.managed.iter().flat_map(|names| &names.users);
        if managed.any(|name| prefixes.iter().any(|prefix| has_prefix(name, prefix))) {
            found.users = users(client).await.unwrap_or_default().0;
        }
        return Ok(found);
    }
    (found.users, found.has_authorizer) = users(client).await?;
    let mut existing = found.users.iter();
    if !prefixes.is_empty()
        || existing.any(|(name, it)| declared.replaces(name) || declared.loses_password(name, it))
    {
        found.super_users = super_users(client).await?;
    }
    let rotating = rotating_users(client).await?;
    for (name, password) in &declared.passwords {
        let exists = found.users.get(name).is_some_and(|it| it.mechanisms.contains(&Hash::Sha512));
        if let Some(password) = password.value.as_ref().filter(|_| exists) {
            let login = match log_in(client, name, password).await {
                Login::Accepted if rotating.contains(name) => Login::Unknown,
                login => login,
            };
            found.logins.insert(name.clone(), login);
        }
    }
    Ok(found)
}

async fn managed(client: &Client) -> Result<Option<Names>, Error> {
    match manage::call(client, &ListManaged::default()).await {
        Err(error) if error.is_unsupported() => Ok(None),
        listed => listed.map(Some),
    }
}

/// Returns the wanted topics that are not internal, and of all topics whether they are internal.
pub(super) async fn topics(
    client: &Client,
    is_wanted: &dyn Fn(&str) -> bool,
) -> Result<(BTreeMap<String, Topic>, BTreeMap<String, bool>), Failure> {
    let all = client.all_topics().await?;
    let moving = match cluster::reassignments(client).await {
        // A user who manages only some topics may lack Describe on the cluster.
        Err(error) if error.code() == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => Vec::new(),
        moving => moving?,
    };
    let wanted = all.iter().filter(|topic| !topic.is_internal && is_wanted(&topic.name));
    let described = wanted.map(|topic| Box::pin(describe(client, topic, &moving)));
    let topics = join_bounded(AT_ONCE, described).await.into_iter().collect::<Result<_, _>>()?;
    Ok((topics, all.iter().map(|topic| (topic.name.to_string(), topic.is_internal)).collect()))
}

async fn describe(
    client: &Client,
    topic: &TopicInfo,
    moving: &[Reassignment],
) -> Result<(String, Topic), Error> {
    let name = topic.name.to_string();
    let entries = Admin::new(client).describe_configs(&ConfigResource::Topic(name.clone())).await?;
    let (mut config, mut skipped) = (BTreeMap::new(), Vec::new());
    for entry in entries.into_iter().filter(|entry| entry.source == ConfigSource::Topic) {
        match entry.value.filter(|_| !entry.is_read_only && !is_throttle(&entry.name)) {
            Some(value) => _ = config.insert(entry.name, value),
            None => skipped.push(entry.name),
        }
    }
    let mut counts = Vec::from_iter(topic.partitions.iter().map(|it| it.replicas.len()));
    for moved in moving.iter().filter(|it| it.topic == name) {
        if let Some(count) = counts.get_mut(moved.partition as usize) {
            *count = moved.replicas.len().saturating_sub(moved.removing.len());
        }
    }
    let replicas = counts.first().filter(|first| counts.iter().all(|count| count == *first));
    let (partitions, replicas) = (Some(counts.len() as i32), replicas.map(|count| *count as i16));
    Ok((name, Topic { partitions, replicas, config, skipped }))
}

pub(super) fn is_throttle(setting: &str) -> bool {
    THROTTLES.contains(&setting)
}

/// Returns every user with a credential, an ACL or a quota, and whether there is an authorizer.
pub(super) async fn users(client: &Client) -> Result<(BTreeMap<String, User>, bool), Failure> {
    let mut users = BTreeMap::<String, User>::new();
    for credential in ScramUsers::new(client).list().await? {
        users.entry(credential.user).or_default().mechanisms.insert(credential.hash);
    }
    for (user, key, value) in quota::of_users(client).await? {
        users.entry(user).or_default().quotas.insert(key, value);
    }
    let acls = acl::requests::all(client).await?;
    for acl in acls.iter().flatten() {
        if let Some(user) = acl.principal.strip_prefix("User:") {
            users.entry(user.to_owned()).or_default().acls.insert(acl.clone());
        }
    }
    Ok((users, acls.is_some()))
}

/// Returns the principals with ACLs that no KafkaUser can stand for, such as groups.
pub(super) async fn other_principals(client: &Client) -> Result<BTreeSet<String>, Failure> {
    let principals = acl::requests::all(client).await?.into_iter().flatten().map(|it| it.principal);
    Ok(principals.filter(|it| it.strip_prefix("User:").is_none_or(str::is_empty)).collect())
}

/// Returns the super users of all live brokers.
async fn super_users(client: &Client) -> Result<BTreeSet<String>, Failure> {
    let mut users = BTreeSet::new();
    for broker in route::live_brokers(client).await? {
        let settings = Resource::broker(Some(broker)).describe(client).await?;
        let listed = settings.iter().find(|row| row["name"] == "super.users");
        // Kafka reports the setting without its value.
        let listed = listed.and_then(|row| row["value"].as_str()).unwrap_or_default();
        if listed == ringlane_properties::HIDDEN {
            return Err(
                format!("broker {broker} hides super.users, so users cannot be pruned").into()
            );
        }
        let principals = listed.split(';').map(str::trim);
        users.extend(principals.filter_map(|it| it.strip_prefix("User:")).map(str::to_owned));
    }
    Ok(users)
}

async fn rotating_users(client: &Client) -> Result<Vec<String>, Error> {
    match manage::call(client, &ListRotatingUsers {}).await {
        Err(error) if error.is_unsupported() => Ok(Vec::new()),
        listed => listed,
    }
}

/// A credential cannot be read, so only a login shows whether it has this password.
async fn log_in(client: &Client, user: &str, password: &Secret) -> Login {
    let brokers = client.brokers();
    let controller = brokers.iter().find(|broker| Some(broker.id) == client.controller());
    let Some(broker) = controller.filter(|_| client.dialer().protocol().has_sasl()) else {
        return Login::Unknown;
    };
    let dialer = client.dialer().clone().with_password(Some(Hash::Sha512), user, password.expose());
    match Connection::open_with(client.reactor(), &broker.address, client.config(), &dialer).await {
        Ok(_) => Login::Accepted,
        Err(error) if error.code() == Some(ErrorCode::SASL_AUTHENTICATION_FAILED) => Login::Refused,
        Err(_) => Login::Unknown,
    }
}
