//! `ringlane remote restore`: creates the topics of a store in a new cluster.

use clap::Args;
use ringlane_client::remote::{self, ListTopics, Restored, TakeOver};
use ringlane_client::{Client, manage};
use serde_json::json;

use crate::cli::connect::Connect;
use crate::cli::failure::Failure;
use crate::cli::output::{Table, print, print_json, tell};
use crate::cli::progress::in_units;

/// Restore topics from the remote store into a new cluster, with their offsets.
///
/// Start the new cluster with the ringlane.remote.url of the lost one, and run this before clients
/// connect. No record is copied, so it takes seconds. Records that were not uploaded, consumer
/// groups, users and ACLs are not restored. The command can be repeated.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  ringlane remote restore --dry-run                   what the store has
  ringlane remote restore --take-over                 every topic
  ringlane remote restore orders --take-over --config retention.ms=-1")]
pub(super) struct Restore {
    /// The topics [default: all].
    topics: Vec<String>,
    /// Confirm that the cluster that wrote the store is gone. This cluster becomes its owner.
    #[arg(long)]
    take_over: bool,
    /// Replicas of each partition [default: as before, but at most one for each broker].
    #[arg(long, value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// Replace a topic setting. Retention applies at once, so raise it here to keep old records.
    #[arg(long = "config", value_name = "KEY=VALUE", value_parser = setting)]
    configs: Vec<(String, String)>,
    /// Show what would be restored, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// As JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

fn setting(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

impl Restore {
    pub(super) fn run(self) -> Result<(), Failure> {
        self.connect.clone().run(move |client| self.clone().restore(client))
    }

    async fn restore(self, client: Client) -> Result<(), Failure> {
        let mut names = self.topics.clone();
        if names.is_empty() {
            names = manage::call(&client, &ListTopics {}).await?;
        }
        // A mistake in the arguments must not take the store from its owner.
        let mut topics = self.call_each(&client, &names, true).await?;
        if !self.dry_run {
            if self.take_over {
                manage::call(&client, &TakeOver {}).await?;
                tell("This cluster owns the remote store.");
            }
            topics = self.call_each(&client, &names, false).await?;
        }
        if topics.is_empty() {
            return Err("the remote store has no topics; check ringlane.remote.url"
                .to_owned()
                .into());
        }
        for topic in &topics {
            for warning in &topic.warnings {
                tell(format!("Warning: {}: {warning}", topic.topic));
            }
        }
        if self.json { print_json(&json!(topics)) } else { print(self.table(&topics)) }
    }

    async fn call_each(
        &self,
        client: &Client,
        names: &[String],
        dry_run: bool,
    ) -> Result<Vec<Restored>, Failure> {
        let (mut call, mut topics) = (remote::Restore::default(), Vec::new());
        (call.replication_factor, call.dry_run) = (self.replication_factor, dry_run);
        call.configs.extend(self.configs.clone());
        for name in names {
            call.topic.clone_from(name);
            let failed = |error| format!("cannot restore {name}: {}", Failure::from(error));
            let topic = manage::call(client, &call).await.map_err(failed)?;
            if topic.is_none() && !self.topics.is_empty() {
                let hint = "`ringlane remote restore --dry-run` lists those that it has";
                return Err(format!("the remote store has no topic {name}; {hint}").into());
            }
            topics.extend(topic);
        }
        Ok(topics)
    }

    fn table(&self, topics: &[Restored]) -> String {
        let mut table =
            Table::new(&["TOPIC", "PARTITIONS", "REPLICAS", "OFFSETS", "SIZE", "RESULT"]);
        let done = if self.dry_run { "would be restored" } else { "restored" };
        for topic in topics {
            table.row(vec![
                topic.topic.clone(),
                topic.offsets.len().to_string(),
                topic.replication_factor.to_string(),
                topic.offsets.iter().map(|(start, end)| end - start).sum::<i64>().to_string(),
                in_units(topic.bytes),
                if topic.existed { "already here" } else { done }.to_owned(),
            ]);
        }
        table.text()
    }
}
