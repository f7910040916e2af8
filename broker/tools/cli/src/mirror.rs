//! `ringlane mirror`: copies of another cluster's topics with the same offsets.

mod arguments;
mod reports;

use std::time::Duration;

use arguments::{Changes, Definition, Topics};
use clap::{Args, Subcommand};
use ringlane_client::manage::{self, Call};
use ringlane_client::mirror::{
    Alter, Audit, Change, Check, Create, GroupAudit, MirrorStatus, Omissions, Promote, Severity,
    Status, TopicState, Verify, VerifyGroups,
};
use ringlane_client::{Client, Error};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{eprint_line, print, print_json};
use ringlane_reactor::Queue;
use ringlane_wire::ErrorCode;
use serde_json::{Value, json};

/// How long `create` waits for the first topics.
const FIRST_STATUS_TIMEOUT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(100);
/// How often a promotion says what it waits for.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);
const VERIFIED_AT_ONCE: usize = 8;

/// Copy another cluster's topics with the same offsets: to move from Kafka, or for disaster
/// recovery.
///
/// The brokers copy records, settings, ACLs and group offsets, and never write to the source.
/// Copies are read-only until they are promoted. --bootstrap names the cluster that holds them.
#[derive(Args, Clone)]
#[command(after_help = "To move from Kafka:
  ringlane mirror check --source kafka1:9092
  ringlane mirror create old --source kafka1:9092
  ringlane mirror status
  ringlane mirror verify old
  (stop the applications)
  ringlane mirror promote old
  (start them with the new bootstrap.servers)")]
pub struct Mirror {
    #[command(subcommand)]
    action: Action,
    /// Print JSON.
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Args, Clone)]
struct Name {
    /// The mirror's name.
    name: String,
}

#[derive(Subcommand, Clone)]
enum Action {
    /// Report what would block a migration or behave differently after it. Changes nothing, and
    /// fails if data would be missing.
    Check(Definition),
    /// Start copying. An existing topic with records is never overwritten.
    Create {
        /// A name for the mirror.
        name: String,
        #[command(flatten)]
        definition: Definition,
    },
    /// Show the lag of each mirrored topic, and the reason for each stopped one.
    #[command(visible_alias = "list")]
    Status {
        /// Only this mirror.
        name: Option<String>,
        /// Show each partition.
        #[arg(long)]
        partitions: bool,
    },
    /// Read both clusters, and compare the committed records, and the offsets and settings of
    /// groups.
    ///
    /// Fails with the first offset whose record differs or exists on only one side. After a
    /// promotion, it also finds records that producers still wrote to the source, even in new
    /// topics and partitions.
    Verify {
        #[command(flatten)]
        topics: Topics,
        /// The width of the time windows, such as 30s, 10m, 1h or 1d.
        #[arg(long, value_name = "TIME", default_value = "1h", value_parser = arguments::millis)]
        window: i64,
    },
    /// Wait until everything is copied, then make the topics writable.
    ///
    /// Stop the source's producers and consumers first. Transactions that stay open there are
    /// aborted in the copy. Without --topics, the mirror ends. The command waits for at most
    /// --timeout.
    Promote {
        #[command(flatten)]
        topics: Topics,
        /// Promote what has been copied without waiting, and report what may be missing. Use this
        /// if the source is lost.
        #[arg(long)]
        force: bool,
    },
    /// Stop copying until `resume`. Retention keeps deleting records on the source meanwhile.
    Pause(Name),
    /// Continue copying.
    Resume {
        /// The mirror's name.
        name: String,
        /// Accept the loss of records that the source deleted before they were copied, and of
        /// tombstones that it may have purged.
        #[arg(long)]
        skip_trimmed: bool,
    },
    /// Change the throttle, the selected topics and groups, tiering, or the source's address or
    /// credentials.
    Alter {
        /// The mirror's name.
        name: String,
        #[command(flatten)]
        changes: Changes,
    },
    /// End a mirror and erase its credentials. Its topics stay, and are read-only unless promoted.
    Delete(Name),
}

/// The broker's reason says it all, without the API and the code.
async fn call<C: Call>(client: &Client, call: &C) -> Result<C::Response, Failure> {
    manage::call(client, call).await.map_err(|error| match error {
        Error::Refused(it) if it.code == ErrorCode::INVALID_REQUEST => {
            Failure::Failed(it.message.unwrap_or_default())
        }
        Error::Unsupported { address, .. } => Failure::Failed(format!(
            "{address} does not support mirrors; --bootstrap must name the destination Ringlane \
             cluster"
        )),
        error => error.into(),
    })
}

async fn status(client: &Client, name: &str) -> Result<MirrorStatus, Failure> {
    Ok(call(client, &Status { name: Some(name.to_owned()) }).await?.pop().unwrap_or_default())
}

impl Mirror {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        self.connect.clone().run(move |client| Box::pin(self.clone().act(client)))
    }

    fn show(&self, json: &Value, text: String) -> Result<(), Failure> {
        if self.json { print_json(json) } else { print(text) }
    }

    async fn act(self, client: Client) -> Result<(), Failure> {
        let (name, changes, verb) = match &self.action {
            Action::Check(definition) => return self.check(&client, definition).await,
            Action::Create { name, definition } => {
                return self.create(&client, name, definition).await;
            }
            Action::Verify { topics, window } => {
                return self.verify(&client, topics, *window).await;
            }
            Action::Promote { topics, force } => {
                return self.promote(&client, topics, *force).await;
            }
            Action::Status { name, partitions } => {
                let all = call(&client, &Status { name: name.clone() }).await?;
                return self.show(&json!(all), reports::statuses(&all, *partitions));
            }
            Action::Pause(Name { name }) => (name, vec![Change::Pause], "paused"),
            Action::Delete(Name { name }) => (name, vec![Change::Delete], "deleted"),
            Action::Alter { name, changes } => (name, changes.list(&client).await?, "altered"),
            Action::Resume { name, skip_trimmed } => {
                let skip = skip_trimmed.then_some(Change::SkipTrimmed);
                (name, skip.into_iter().chain([Change::Resume]).collect(), "resumed")
            }
        };
        call(&client, &Alter { name: name.clone(), changes }).await?;
        if matches!(self.action, Action::Delete(_)) && status(&client, name).await.is_ok() {
            eprint_line(format!("ringlane: {}", reports::remains(name)));
        }
        self.show(&json!({ "name": name, "result": verb }), format!("{verb} mirror {name}\n"))
    }

    async fn check(&self, client: &Client, definition: &Definition) -> Result<(), Failure> {
        let checked = call(client, &Check { spec: definition.spec(client).await? }).await?;
        self.show(&json!(checked), reports::checked(&checked))?;
        if checked.findings.iter().any(|finding| finding.severity == Severity::Error) {
            return Err("not everything could be mirrored: see the errors".to_owned().into());
        }
        Ok(())
    }

    async fn create(&self, client: &Client, name: &str, from: &Definition) -> Result<(), Failure> {
        call(client, &Create { name: name.to_owned(), spec: from.spec(client).await? }).await?;
        let deadline = client.reactor().now() + FIRST_STATUS_TIMEOUT;
        let mut first = status(client, name).await?;
        let has_skipped =
            |it: &MirrorStatus| it.topics.iter().any(|topic| topic.state == TopicState::Skipped);
        while first.lag.is_none() && !has_skipped(&first) && client.reactor().now() < deadline {
            client.reactor().sleep(POLL).await;
            first = status(client, name).await?;
        }
        self.show(&json!(first), format!("created {}", reports::status(&first, false)))
    }

    async fn promote(&self, client: &Client, topics: &Topics, force: bool) -> Result<(), Failure> {
        let promote = Promote { name: topics.name.clone(), topics: topics.patterns(), force };
        let began = client.reactor().now();
        let (mut told, mut told_at) = (String::new(), began);
        loop {
            let (promotion, now) = (call(client, &promote).await?, client.reactor().now());
            if promotion.is_done {
                return self.show(&json!(promotion), reports::promotion(&promotion, force));
            }
            let reason = promotion.waiting_for.unwrap_or_else(|| "the source is slow".to_owned());
            if now - began >= self.connect.timeout() {
                let remedy = "try again, or use --force if the source is gone";
                let failure = Failure::from(format!(
                    "the mirror was not promoted within --timeout: {reason}"
                ));
                return Err(failure.and(remedy));
            }
            if reason != told && now - told_at >= PROGRESS_INTERVAL {
                eprint_line(format!("ringlane: waiting: {reason}"));
                (told, told_at) = (reason, now);
            }
        }
    }

    async fn verify(
        &self,
        client: &Client,
        topics: &Topics,
        window_ms: i64,
    ) -> Result<(), Failure> {
        let (mut calls, mut problems) = (Vec::new(), Vec::new());
        let mut all = status(client, &topics.name).await?.topics;
        match call(client, &Omissions { name: topics.name.clone() }).await {
            Ok(omitted) => all.extend(omitted),
            Err(why) => problems.push(format!("cannot list the source's topics: {why}")),
        }
        for mut topic in topics.select(all)? {
            // A partition that was added here after the promotion is no copy.
            topic.partitions.retain(|it| topic.state != TopicState::Promoted || it.end.is_some());
            let skipped = topic.error.filter(|_| topic.partitions.is_empty());
            problems
                .extend(skipped.map(|reason| format!("{} is not mirrored: {reason}", topic.name)));
            calls.extend(topic.partitions.iter().map(|it| {
                let (topic, token) = (topic.name.clone(), client.reactor().random_u64());
                (client.clone(), Verify { topic, partition: it.partition, window_ms, token })
            }));
        }
        let results =
            client.reactor().for_each(Queue::Client, VERIFIED_AT_ONCE, calls, audit).await;
        let audits = results.into_iter().filter_map(|it| it.map_err(|why| problems.push(why)).ok());
        let audits: Vec<_> = audits.collect();
        problems.extend(audits.iter().filter_map(reports::difference));
        let groups = audit_groups(client, topics).await;
        problems.extend(groups.differences);
        groups
            .warnings
            .iter()
            .for_each(|warning| eprint_line(format!("ringlane: warning: {warning}")));
        let json = json!({
            "equal": problems.is_empty(),
            "problems": problems,
            "warnings": groups.warnings,
            "partitions": audits,
        });
        self.show(&json, reports::audits(&audits))?;
        if problems.is_empty() { Ok(()) } else { Err(Failure::Lines(problems)) }
    }
}

/// A failure counts as a difference, unless the cluster is too old to compare groups.
async fn audit_groups(client: &Client, topics: &Topics) -> GroupAudit {
    let (name, token) = (topics.name.clone(), client.reactor().random_u64());
    let (verify, mut audit) =
        (VerifyGroups { name, topics: topics.patterns(), token }, GroupAudit::default());
    let error = loop {
        match manage::call(client, &verify).await {
            Ok(Some(audit)) => return audit,
            Ok(None) => {}
            Err(error) => break error,
        }
    };
    let is_old = error.code() == Some(ErrorCode::UNSUPPORTED_VERSION);
    let reason = match error {
        Error::Refused(it) if it.message.is_some() => it.message.unwrap_or_default(),
        error => error.to_string(),
    };
    let list = if is_old { &mut audit.warnings } else { &mut audit.differences };
    list.push(format!("the groups could not be verified: {reason}"));
    audit
}

async fn audit((client, verify): (Client, Verify)) -> Result<Audit, String> {
    let failed = |why| format!("{}-{} is not verified: {why}", verify.topic, verify.partition);
    loop {
        if let Some(audit) = call(&client, &verify).await.map_err(failed)? {
            return Ok(audit);
        }
    }
}
