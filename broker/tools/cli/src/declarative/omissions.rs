//! Names what the cluster has and `ringlane export` does not print.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_client::configs::{self, CLIENT_METRICS, GROUP, Resource};
use ringlane_client::{Client, Error, route};
use ringlane_command::failure::Failure;
use ringlane_sasl::scram::Hash;
use ringlane_wire::ErrorCode;

use super::model::{QUOTAS, Topic, User};
use super::survey;
use crate::{quota, token};

/// One note for each kind of omission that occurs.
#[derive(Default)]
pub(super) struct Notes(pub(super) Vec<String>);

impl Notes {
    fn add(&mut self, what: &str, names: impl IntoIterator<Item = impl ToString>, why: &str) {
        let names = BTreeSet::from_iter(names.into_iter().map(|name| name.to_string()));
        if !names.is_empty() {
            let names = Vec::from_iter(names).join(", ");
            self.0.push(format!("{what} {names} are left out: {why}"));
        }
    }

    /// The export does not depend on `listed`, so a failure is only one more note.
    fn add_listed(&mut self, what: &str, listed: Result<Vec<String>, Error>, why: &str) {
        // A listener without logins refuses to list tokens, even if they are turned off.
        const ABSENT: [ErrorCode; 2] = [
            ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED,
            ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
        ];
        match listed {
            Ok(names) => self.add(&format!("{what} of"), names, why),
            Err(error) if error.code().is_some_and(|code| ABSENT.contains(&code)) => {}
            Err(error) if error.is_unsupported() => {}
            Err(error) => {
                self.0.push(format!("{what} are left out, and cannot be listed: {error}"))
            }
        }
    }

    /// `names` are those of all selected topics, and `exported` has some of them.
    pub(super) fn topics<'a>(
        &mut self,
        exported: &BTreeMap<String, Topic>,
        names: impl Iterator<Item = &'a String>,
    ) {
        let rest = names.filter(|name| !exported.contains_key(*name));
        let (schemas, internal): (Vec<_>, Vec<_>) =
            rest.partition(|name| *name == ringlane_registry::TOPIC);
        self.add("the internal topics", internal, "the brokers create them");
        self.add("the topic and the schemas of", schemas, "`ringlane mirror` copies them");
        let uneven = exported.iter().filter(|(_, topic)| topic.replicas.is_none());
        let why = "their partitions have different numbers of replicas, so a new topic gets the \
             brokers' default";
        self.add("the replication factors of", uneven.map(|(name, _)| name), why);
        let mut skipped = BTreeMap::<&str, Vec<&String>>::new();
        for (name, topic) in exported {
            topic.skipped.iter().for_each(|key| skipped.entry(key).or_default().push(name));
        }
        for (key, names) in skipped {
            let why = match survey::is_throttle(key) {
                true => "reassignments set them",
                false => "the cluster hides them, or reports them as read-only",
            };
            self.add(&format!("the values of {key} on"), names, why);
        }
    }

    pub(super) fn users(&mut self, exported: &BTreeMap<String, User>) {
        let with = |hash| exported.iter().filter(move |it| it.1.mechanisms.contains(&hash));
        let why = "they cannot be read from the cluster, so supply them when `ringlane apply` \
             creates these users";
        self.add("the passwords of", with(Hash::Sha512).map(|it| it.0), why);
        let why = "a KafkaUser has only SCRAM-SHA-512, so add them with `ringlane user`";
        self.add("the SCRAM-SHA-256 logins of", with(Hash::Sha256).map(|it| it.0), why);
        let quotas = exported.iter().flat_map(|(name, user)| {
            let others = user.quotas.keys().filter(|key| QUOTAS.iter().all(|it| it.1 != *key));
            others.map(move |key| format!("{key} of {name}"))
        });
        self.add("the quotas", quotas, "a KafkaUser has no field for them");
    }

    /// Adds the ACLs and the quotas that belong to no single user.
    pub(super) async fn shared_access(&mut self, client: &Client) -> Result<(), Failure> {
        for principal in survey::other_principals(client).await? {
            self.add("the ACLs of", [principal], "a KafkaUser cannot express them");
        }
        let why = "a KafkaUser cannot express them, so set them with `ringlane quota set`";
        self.add_listed("the quotas", quota::other_entities(client).await, why);
        Ok(())
    }

    /// Adds what is neither a topic nor a user.
    pub(super) async fn other_kinds(&mut self, client: &Client) {
        let why = "`ringlane broker config` shows and sets them";
        self.add_listed("the live settings", altered_brokers(client).await, why);
        let why = "`ringlane group config` shows and sets them";
        self.add_listed("the group settings", configs::names(client, GROUP).await, why);
        let subscriptions = configs::names(client, CLIENT_METRICS).await;
        let why = "`ringlane client-metrics` shows and sets them";
        self.add_listed("the client metrics settings", subscriptions, why);
        let why = "their owners must create new tokens with `ringlane token create`";
        self.add_listed("the delegation tokens", token::owners(client).await, why);
    }
}

/// Returns the brokers whose settings were changed while they ran, each with those settings.
async fn altered_brokers(client: &Client) -> Result<Vec<String>, Error> {
    let mut altered = Vec::new();
    for id in route::live_brokers(client).await?.into_iter().map(Some).chain([None]) {
        let (owner, source) = match id {
            Some(id) => (format!("broker {id}"), "broker"),
            None => ("all brokers".to_owned(), "cluster"),
        };
        let rows = Resource::broker(id).describe(client).await?;
        let own = rows.iter().filter(|row| row["source"] == source);
        let keys = Vec::from_iter(own.filter_map(|row| row["name"].as_str())).join(", ");
        altered.extend((!keys.is_empty()).then(|| format!("{owner} ({keys})")));
    }
    Ok(altered)
}
