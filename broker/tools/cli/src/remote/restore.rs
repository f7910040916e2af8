//! `ringlane remote restore`: creates the topics of a store in a new cluster.

mod pass;
mod takeover;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clap::Args;
use pass::Results;
use ringlane_client::remote::{self, ListTopics, PollTakeOver, Restored, TakeOverReport};
use ringlane_client::{Client, ClientConfig, manage};
use ringlane_command::amounts::convert_settings;
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, eprint_line, print, print_json};
use ringlane_command::progress::in_units;
use serde_json::json;

const HINT: &str = "`ringlane remote restore --dry-run` lists the stored topics";

/// A leader compares its logs with the store every 30 s by default.
const CONTINUATION_TIME: Duration = Duration::from_secs(45);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Restore topics from the remote store into a new cluster, with their offsets.
///
/// Start the new cluster with the ringlane.remote.url of the lost one, and run this before clients
/// connect. No record is copied. Records that were not uploaded, consumer groups, users and ACLs
/// are not restored.
///
/// --take-over first checks every topic, and changes nothing unless all can be restored. A cluster
/// that was started from a backup adopts the later retention, partitions and deletions of its
/// tiered topics. The command can be repeated.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  ringlane remote restore --dry-run                   what the store has
  ringlane remote restore --take-over --dry-run       what a takeover would change
  ringlane remote restore --take-over                 every topic
  ringlane remote restore orders --take-over --config retention.ms=-1")]
pub(super) struct Restore {
    /// The topics [default: all].
    topics: Vec<String>,
    /// Confirm that the cluster that wrote the store is gone. This cluster becomes its owner.
    #[arg(long)]
    take_over: bool,
    /// Take the store over although some topics cannot be restored completely.
    #[arg(long, requires = "take_over")]
    accept_gaps: bool,
    /// The replication factor [default: the original one, limited to the number of brokers].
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
    pub(super) fn run(mut self) -> Result<(), Failure> {
        convert_settings(&mut self.configs)?;
        let timeout = self.connect.timeout();
        // A request waits for the store, so repeating it would only start that wait again.
        let patient = move |config: &mut ClientConfig| config.request_timeout = timeout;
        self.connect.clone().run_with(patient, move |client| self.clone().restore(client))
    }

    async fn restore(self, client: Client) -> Result<(), Failure> {
        let names = self.names(&client).await?;
        let (mut report, mut failures) = (TakeOverReport::default(), None);
        if self.take_over {
            let call = PollTakeOver {
                topics: Some(self.topics.clone()).filter(|topics| !topics.is_empty()),
                restore: self.template(self.dry_run),
                accept_gaps: self.accept_gaps,
                timeout_ms: self.connect.timeout().as_millis() as u64,
                attempt: client.reactor().random_u64(),
            };
            report = takeover::run(&client, &call).await?;
        }
        let mut topics = report.topics;
        if !self.take_over {
            (topics, failures) = self.pass(&client, &names, self.dry_run).await;
        } else if report.is_taken {
            failures = self.create_absent(&client, &mut topics).await;
            failures = failures.or(self.wait_until_continued(&client, &mut topics).await);
        }
        if topics.is_empty() && (!self.take_over || report.was_owner && report.changes.is_empty()) {
            let none = "the remote store has no topics; check ringlane.remote.url";
            return Err(failures.unwrap_or_else(|| none.to_owned().into()));
        }
        for topic in &topics {
            for warning in &topic.warnings {
                eprint_line(format!("Warning: {}: {warning}", topic.topic));
            }
        }
        let printed =
            if self.json { print_json(&json!(topics)) } else { print(self.table(&topics)) };
        failures.map_or(printed, Err)
    }

    /// Creates those of `topics` that the cluster lacked before its takeover.
    async fn create_absent(&self, client: &Client, topics: &mut Vec<Restored>) -> Option<Failure> {
        let absent = topics.iter().filter(|topic| !topic.existed).map(|topic| topic.topic.clone());
        let (mut created, failures) = self.pass(client, &Vec::from_iter(absent), false).await;
        // The takeover itself has created those that replace a topic of the backup.
        created.iter_mut().for_each(|topic| topic.existed = false);
        topics.retain(|topic| topic.existed);
        topics.extend(created);
        topics.sort_by(|one, other| one.topic.cmp(&other.topic));
        failures
    }

    /// Waits until the partitions of a backup continue after their original's uploads. A record
    /// that is produced earlier prevents that.
    async fn wait_until_continued(
        &self,
        client: &Client,
        topics: &mut [Restored],
    ) -> Option<Failure> {
        let (reactor, mut least) = (client.reactor(), usize::MAX);
        let mut deadline = reactor.now();
        loop {
            let behind = || topics.iter().filter(|topic| !topic.behind.is_empty());
            let count: usize = behind().map(|topic| topic.behind.len()).sum();
            if count == 0 {
                return None;
            } else if count < least {
                eprint_line(format!(
                    "Waiting for the logs of {count} partitions to resume at the end of their \
                     restored records."
                ));
                (least, deadline) =
                    (count, reactor.now() + CONTINUATION_TIME.max(self.connect.timeout()));
            } else if reactor.now() >= deadline {
                let line = |Restored { topic, behind, .. }: &Restored| {
                    format!(
                        "the logs of partitions {behind:?} of {topic} have not resumed at the end \
                         of their restored records; `ringlane remote status` says why"
                    )
                };
                return Some(Failure::Lines(behind().map(line).collect()));
            }
            let names = Vec::from_iter(behind().map(|topic| topic.topic.clone()));
            reactor.sleep(POLL_INTERVAL).await;
            for again in self.pass(client, &names, true).await.0 {
                let known = topics.iter_mut().find(|topic| topic.topic == again.topic);
                known.into_iter().for_each(|known| known.behind.clone_from(&again.behind));
            }
        }
    }

    async fn names(&self, client: &Client) -> Result<Vec<String>, Failure> {
        let stored = BTreeSet::from_iter(manage::call(client, &ListTopics {}).await?);
        if let Some(name) = self.topics.iter().find(|name| !stored.contains(*name)) {
            return Err(format!("the remote store has no topic {name}; {HINT}").into());
        }
        let is_wanted = |name: &String| self.topics.is_empty() || self.topics.contains(name);
        Ok(stored.into_iter().filter(is_wanted).collect())
    }

    /// Returns the topics that succeeded, and a line for each reason why others did not.
    async fn pass(
        &self,
        client: &Client,
        names: &[String],
        dry_run: bool,
    ) -> (Vec<Restored>, Option<Failure>) {
        self.split(pass::run(client, &self.template(dry_run), names, self.connect.timeout()).await)
    }

    fn template(&self, dry_run: bool) -> remote::Restore {
        let mut call = remote::Restore::default();
        (call.replication_factor, call.dry_run) = (self.replication_factor, dry_run);
        call.configs.extend(self.configs.clone());
        call
    }

    fn split(&self, results: Results) -> (Vec<Restored>, Option<Failure>) {
        let (mut topics, mut failed) = (Vec::new(), BTreeMap::<String, Vec<String>>::new());
        for (name, result) in results {
            let reason = match result {
                Ok(None) if !self.topics.is_empty() => {
                    format!("the remote store has no topic {name}; {HINT}")
                }
                Ok(topic) => {
                    topics.extend(topic);
                    continue;
                }
                Err(reason) => reason,
            };
            failed.entry(reason).or_default().push(name);
        }
        let line = |(reason, names): (&String, &Vec<String>)| {
            format!("cannot restore {}: {reason}", names.join(", "))
        };
        (topics, (!failed.is_empty()).then(|| Failure::Lines(failed.iter().map(line).collect())))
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
