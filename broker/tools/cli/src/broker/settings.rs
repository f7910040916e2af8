//! `ringlane broker config` and `ringlane broker loggers`.

use clap::Args;
use ringlane_client::configs::Resource;
use ringlane_client::loss;
use ringlane_client::{Client, NodeId};
use ringlane_command::amounts::convert_settings;
use ringlane_command::failure::Failure;
use ringlane_command::output::{eprint_line, print_line};
use ringlane_command::{key_value, selection};
use ringlane_properties::{did_you_mean, nearest_name};
use serde_json::Value;

use super::controller::{self, Controller};
use crate::question;
use crate::rows::Rows;

/// Show broker settings, or change them without a restart.
///
/// Changes are stored in the cluster's metadata. A value for one broker overrides the value for
/// the cluster, which overrides the value given at startup. SOURCE says which one applies.
#[derive(Args, Clone)]
pub(super) struct Config {
    /// Show only these settings.
    #[arg(value_name = "KEY", conflicts_with_all = ["set", "unset"])]
    keys: Vec<String>,
    /// Also show the settings that have their default value.
    #[arg(long, conflicts_with_all = ["set", "unset"])]
    defaults: bool,
    /// Connect to one of these controller listeners, separated by commas, for when no broker
    /// accepts connections. It shows the values for the cluster, or with --broker for one node.
    #[arg(long, value_name = "HOST:PORT")]
    pub(super) bootstrap_controller: Option<String>,
    /// Do not ask for confirmation before a change that deletes records.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    scope: Scope,
}

/// Show log levels, or change them until the broker restarts.
///
/// KEY is a logger or `root`. VALUE is ERROR, WARN, INFO, DEBUG or TRACE.
#[derive(Args, Clone)]
pub(super) struct Loggers {
    #[command(flatten)]
    scope: Scope,
}

#[derive(Args, Clone)]
struct Scope {
    /// Only this broker, instead of all.
    #[arg(long, value_name = "ID")]
    broker: Option<NodeId>,
    /// Set a value. May be given more than once.
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value, conflicts_with = "json")]
    set: Vec<(String, String)>,
    /// Remove a value that was set with --set. May be given more than once.
    #[arg(long, value_name = "KEY", conflicts_with = "json")]
    unset: Vec<String>,
    #[command(flatten)]
    rows: Rows,
}

impl Scope {
    fn altered(&self) -> String {
        self.broker.map_or("altered all brokers".into(), |id| format!("altered broker {id}"))
    }

    fn change(&self) -> loss::Defaults<'_> {
        loss::Defaults { broker: self.broker, set: &self.set, unset: &self.unset }
    }

    fn has_changes(&self) -> bool {
        !self.set.is_empty() || !self.unset.is_empty()
    }

    /// Checks `keys` and its own against `settings`, which are all of one node. Brokers store
    /// unknown keys without an error, so a typo would go unnoticed.
    fn check_keys(&self, keys: &[String], settings: &[Value]) -> Result<(), Failure> {
        for key in keys.iter().chain(self.set.iter().map(|(key, _)| key)) {
            check_known(key, settings)?;
        }
        for key in self.unset.iter().filter(|key| check_known(key, settings).is_err()) {
            let hint = did_you_mean(key, settings.iter().filter_map(|row| row["name"].as_str()));
            eprint_line(format!("warning: there is no broker setting {key}{hint}"));
        }
        Ok(())
    }

    /// Changes `target`. `described` is a node that says which settings have no effect.
    async fn alter(
        &self,
        client: &Client,
        target: Resource,
        described: Option<Resource>,
    ) -> Result<(), Failure> {
        let set = self.set.iter().map(|(key, _)| key.as_str()).collect();
        let ignored = match described {
            Some(node) => node.without_effect(client, set).await?,
            None => Vec::new(),
        };
        target.alter(client, &self.set, &self.unset).await?;
        for key in ignored {
            eprint_line(format!("warning: {key} is stored, but has no effect in Ringlane"));
        }
        print_line(self.altered())
    }
}

async fn describe(
    client: &Client,
    brokers: &[NodeId],
    resource: fn(NodeId) -> Resource,
) -> Result<Vec<Value>, Failure> {
    let mut rows = Vec::new();
    for &broker in brokers {
        for mut row in resource(broker).describe(client).await? {
            row["broker"] = broker.into();
            rows.push(row);
        }
    }
    Ok(rows)
}

impl Config {
    pub(super) async fn run_at_controller(
        self,
        client: Client,
        addresses: Vec<String>,
    ) -> Result<(), Failure> {
        let Self { keys, defaults, mut scope, yes, .. } = self;
        convert_settings(&mut scope.set)?;
        let controller = Controller::connect(&client, &addresses).await?;
        let (own, target) =
            (controller.own_settings(&client).await, controller.resource(scope.broker));
        match &own {
            Some((_, settings)) => scope.check_keys(&keys, settings)?,
            None if scope.has_changes() => {
                eprint_line(
                    "warning: the controller does not list its settings, so no name is checked",
                );
            }
            None => {}
        }
        if scope.has_changes() {
            question::ask_without_brokers(&addresses, yes, scope.change())?;
            let described = own.map(|(id, _)| controller.resource(Some(id)));
            return scope.alter(&client, target, described).await;
        }
        let rows = target.describe(&client).await?;
        if !controller::is_complete(&rows) {
            eprint_line("these are the stored values, without startup values and defaults");
        }
        scope.rows.print("name source value", shown(rows, &keys, defaults))
    }

    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        let Self { keys, defaults, mut scope, yes, .. } = self;
        convert_settings(&mut scope.set)?;
        let brokers = selection::brokers(client, scope.broker).await?;
        let asked = if scope.has_changes() { &brokers[..1] } else { &brokers[..] };
        let rows = describe(client, asked, |id| Resource::broker(Some(id))).await?;
        scope.check_keys(&keys, &rows)?;
        if scope.has_changes() {
            question::ask_about_loss(client, yes, &[loss::Change::Defaults(scope.change())])
                .await?;
            let described = Some(Resource::broker(Some(asked[0])));
            return scope.alter(client, Resource::broker(scope.broker), described).await;
        }
        scope.rows.print("broker name source value", shown(rows, &keys, defaults))
    }
}

fn shown(mut rows: Vec<Value>, keys: &[String], defaults: bool) -> Vec<Value> {
    if keys.is_empty() {
        rows.retain(|row| defaults || row["source"] != "default");
    } else {
        rows.retain(|row| keys.iter().any(|key| row["name"] == *key));
    }
    rows
}

fn check_known(key: &str, settings: &[Value]) -> Result<(), Failure> {
    // Kafka describes listener overrides and throttles only once they are set.
    if key.starts_with("listener.name.") || key.ends_with(".replication.throttled.rate") {
        return Ok(());
    }
    let names = settings.iter().filter_map(|row| row["name"].as_str());
    let by_edits = || names.clone().min_by_key(|name| strsim::levenshtein(name, key));
    match nearest_name(key, names.clone()).or_else(by_edits) {
        Some(nearest) if nearest != key => {
            Err(format!("there is no broker setting {key}; the closest match is {nearest}").into())
        }
        _ => Ok(()),
    }
}

impl Loggers {
    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        let mut scope = self.scope;
        let brokers = selection::brokers(client, scope.broker).await?;
        if !scope.has_changes() {
            let rows = describe(client, &brokers, Resource::loggers).await?;
            return scope.rows.print("broker name value", rows);
        }
        scope.set.iter_mut().for_each(|(_, level)| level.make_ascii_uppercase());
        for id in brokers {
            Resource::loggers(id).alter(client, &scope.set, &scope.unset).await?;
            print_line(format!("altered the loggers of broker {id}"))?;
        }
        Ok(())
    }
}
