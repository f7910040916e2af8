//! `ringlane topic`: topics are created, listed, described, altered and deleted.

mod delete_records;
mod listing;
pub(crate) mod moves;
mod placement;
pub(crate) mod replicas;
pub(crate) mod validate;

use std::cell::Cell;

use clap::{ArgGroup, Args, Subcommand};
use ringlane_client::configs::Resource;
use ringlane_client::loss::{self, Change};
use ringlane_client::rules::PlannedTopic;
use ringlane_client::{
    Admin, Client, ConfigChange, ConfigEntry, ConfigResource, ConfigSource, Error, NewTopic,
    Position,
};
use ringlane_command::amounts::convert_settings;
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::key_value;
use ringlane_command::output::{Table, eprint_line, list, print, print_json, print_line};
use ringlane_command::selection::Topics;
use ringlane_properties::{Unit, did_you_mean};
use ringlane_wire::ErrorCode;
use serde_json::json;

use crate::delete::delete_each;
use crate::question;

/// Create, list, describe, alter and delete topics.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane topic create orders --partitions 12
  ringlane topic create audit --config retention.ms=30d
  ringlane topic list
  ringlane topic describe orders --json
  ringlane topic alter orders --partitions 24 --set max.message.bytes=10MiB
  ringlane topic alter orders --unset max.message.bytes
  ringlane topic alter orders audit --replication-factor 3
  ringlane topic delete-records orders --before 2026-05-01T00:00:00Z
  ringlane topic delete --regex 'test-.*' --dry-run
  ringlane topic delete orders audit")]
pub struct Topic {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Create(Create),
    List(listing::List),
    Describe(Describe),
    Alter(Alter),
    Reassign(replicas::Reassign),
    DeleteRecords(delete_records::DeleteRecords),
    Delete(Delete),
}

/// Create topics.
#[derive(Args, Clone)]
struct Create {
    /// The names: letters, digits, '.', '_' and '-'.
    #[arg(required = true, value_name = "TOPIC")]
    names: Vec<String>,
    /// Do not fail if the topic already exists, and leave it unchanged.
    #[arg(long)]
    if_not_exists: bool,
    /// The number of partitions [default: the broker's num.partitions].
    #[arg(long, short, value_name = "COUNT")]
    partitions: Option<i32>,
    /// How many brokers hold each partition [default: 3, or default.replication.factor].
    ///
    /// In a smaller cluster the default is the number of brokers, and grows as brokers join.
    #[arg(long, short, value_name = "COUNT")]
    replication_factor: Option<i16>,
    /// A topic setting, such as retention.ms=7d. May be given more than once.
    #[arg(long = "config", short, value_name = "KEY=VALUE", value_parser = key_value)]
    configs: Vec<(String, String)>,
    /// Check each topic, also against the rules, and create nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Show topics: their partitions with leader, replicas and offsets, and their settings.
#[derive(Args, Clone)]
struct Describe {
    #[command(flatten)]
    topics: Topics,
    /// Also the settings that have their default value.
    #[arg(long)]
    defaults: bool,
    /// As JSON, with all settings. Several topics or --regex give an array.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Change the partition count, the replication factor or the settings of topics.
#[derive(Args, Clone)]
#[command(group(ArgGroup::new("change").required(true).multiple(true).args(["partitions", "replication_factor", "set", "unset"])))]
struct Alter {
    #[command(flatten)]
    topics: Topics,
    /// Increase the number of partitions to this. Records with a key may then go to other
    /// partitions than before.
    #[arg(long, short, value_name = "COUNT")]
    partitions: Option<i32>,
    /// The new replication factor. New replicas are copied in the background, at the rate that
    /// `ringlane cluster moves --throttle` sets.
    #[arg(long, short, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
    /// Set a value, such as retention.bytes=1GiB. May be given more than once.
    #[arg(long, visible_alias = "config", value_name = "KEY=VALUE", value_parser = key_value)]
    set: Vec<(String, String)>,
    /// Reset a setting to its default. May be given more than once.
    #[arg(long, alias = "delete-config", value_name = "KEY")]
    unset: Vec<String>,
    /// Check the change, say what it would delete, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation before a change that deletes records.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Delete topics with all their records.
#[derive(Args, Clone)]
struct Delete {
    #[command(flatten)]
    topics: Topics,
    /// Show the topics, and delete nothing.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation before deleting records.
    #[arg(long, short)]
    yes: bool,
    /// Allow deleting internal topics, such as __consumer_offsets, which holds the committed
    /// offsets of all groups.
    #[arg(long)]
    internal: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Topic {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        match self.command {
            Command::Create(mut args) => {
                convert_settings(&mut args.configs)?;
                args.connect.clone().run(move |client| create(client, args.clone()))
            }
            Command::List(args) => args.connect.clone().run(move |c| listing::run(c, args.clone())),
            Command::Describe(args) => {
                args.connect.clone().run(move |client| describe(client, args.clone()))
            }
            Command::Alter(mut args) => {
                convert_settings(&mut args.set)?;
                args.connect.clone().run(move |c| alter(c, args.clone()))
            }
            Command::Reassign(args) => {
                args.connect.clone().run(move |c| replicas::reassign(c, args.clone()))
            }
            Command::DeleteRecords(args) => {
                args.connect.clone().run(move |c| delete_records::run(c, args.clone()))
            }
            Command::Delete(args) => args.connect.clone().run(move |c| delete(c, args.clone())),
        }
    }
}

async fn create(client: Client, args: Create) -> Result<(), Failure> {
    if args.dry_run && args.names.len() > 1 {
        // Together they may exceed a budget that each keeps.
        let existing = client.all_topics().await?;
        let new = args.names.iter().filter(|name| existing.iter().all(|it| *it.name != ***name));
        let planned = |name: &String| PlannedTopic {
            name: name.clone(),
            partitions: args.partitions,
            replicas: args.replication_factor,
            set: args.configs.clone(),
            unset: Vec::new(),
        };
        validate::by_rules(&client, Vec::new(), new.map(planned).collect()).await?;
    }
    for name in &args.names {
        create_one(&client, name, &args).await?;
    }
    Ok(())
}

async fn create_one(client: &Client, name: &str, args: &Create) -> Result<(), Failure> {
    let topic = NewTopic {
        name: name.to_owned(),
        partition_count: args.partitions,
        replication_factor: args.replication_factor,
        configs: args.configs.clone(),
    };
    let result = match args.dry_run {
        true => validate::creation(client, &topic).await.map(|()| None),
        false => Admin::new(client).create_topic(&topic).await.map(Some),
    };
    let created = match result {
        Err(error)
            if args.if_not_exists && error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) =>
        {
            return print_line(format!("{name} exists"));
        }
        created => created?,
    };
    let Some(created) = created else { return print_line(format!("would create {name}")) };
    let count = created.partition_count;
    let partitions = if count == 1 { "partition" } else { "partitions" };
    print_line(format!("created {} with {count} {partitions}, id {}", topic.name, created.id))
}

async fn describe(client: Client, args: Describe) -> Result<(), Failure> {
    let mut objects = Vec::new();
    for (index, name) in args.topics.resolve(&client).await?.iter().enumerate() {
        if index > 0 && !args.json {
            print("\n")?;
        }
        objects.extend(describe_one(&client, name, &args).await?);
    }
    if args.json && (args.topics.regex || args.topics.names.len() > 1) {
        return print_json(&objects.into());
    }
    objects.iter().try_for_each(print_json)
}

/// A leader that waits for a second replica after a crash reports no end offset for minutes.
const END_OFFSET_WAIT: std::time::Duration = std::time::Duration::from_secs(15);

/// Prints a topic's tables or, with `--json`, returns its object.
async fn describe_one(
    client: &Client,
    name: &str,
    args: &Describe,
) -> Result<Option<serde_json::Value>, Failure> {
    let topic = client.topic(name).await?;
    let led = topic.partitions.iter().enumerate().filter(|(_, info)| info.leader.is_some());
    let led: Vec<i32> = led.map(|(index, _)| index as i32).collect();
    let wanted = |position| led.iter().map(move |&index| (index, position)).collect::<Vec<_>>();
    let starts = client.list_offsets(name, &wanted(Position::Earliest)).await?;
    let latest = wanted(Position::Latest);
    let ends = client.reactor().timeout(END_OFFSET_WAIT, client.list_offsets(name, &latest)).await;
    let ends = ends.unwrap_or_else(|_| {
        ringlane_command::output::eprint_line(format!(
            "Warning: the end offsets of {name} are unknown, because a leader does not report its \
             own, as while it waits after a crash; `ringlane cluster status` names the cause."
        ));
        Ok(Vec::new())
    })?;
    let offset = |list: &[ringlane_client::OffsetAt], index: usize| {
        list.iter().find(|at| at.partition == index as i32).map(|at| at.offset)
    };
    let resource = ConfigResource::Topic(name.to_owned());
    let configs = Admin::new(client).describe_configs(&resource).await?;
    let partitions = topic.partitions.iter().enumerate();
    if args.json {
        let partitions = partitions.map(|(index, info)| {
            json!({
                "partition": index, "leader": info.leader, "leader_epoch": info.leader_epoch,
                "replicas": info.replicas, "isr": info.isr,
                "start_offset": offset(&starts, index), "end_offset": offset(&ends, index),
            })
        });
        return Ok(Some(json!({
            "name": &*topic.name, "id": topic.id.to_string(), "internal": topic.is_internal,
            "partitions": partitions.collect::<Vec<_>>(),
            "configs": configs.iter().map(config_json).collect::<Vec<_>>(),
        })));
    }
    let mut table = Table::new(&["PARTITION", "LEADER", "REPLICAS", "ISR", "START", "END"]);
    let or_none = |number: Option<i64>| number.map_or("none".into(), |n: i64| n.to_string());
    for (index, info) in partitions {
        table.row(vec![
            index.to_string(),
            or_none(info.leader.map(i64::from)),
            list(&info.replicas),
            list(&info.isr),
            or_none(offset(&starts, index)),
            or_none(offset(&ends, index)),
        ]);
    }
    print(format!("{}, id {}\n\n{}", topic.name, topic.id, table.text()))?;
    print_configs(&configs, args.defaults).map(|()| None)
}

fn source(entry: &ConfigEntry) -> &'static str {
    match entry.source {
        ConfigSource::Topic => "topic",
        ConfigSource::DynamicBroker | ConfigSource::StaticBroker => "broker",
        ConfigSource::Default => "default",
        ConfigSource::Other(_) => "other",
    }
}

fn config_json(entry: &ConfigEntry) -> serde_json::Value {
    json!({ "name": entry.name, "value": entry.value, "source": source(entry) })
}

fn print_configs(configs: &[ConfigEntry], defaults: bool) -> Result<(), Failure> {
    let mut table = Table::new(&["SETTING", "VALUE", "SET BY"]);
    let mut shown =
        configs.iter().filter(|e| defaults || e.source != ConfigSource::Default).peekable();
    if shown.peek().is_none() {
        return print("\nall settings have their defaults (--defaults shows them)\n");
    }
    for entry in shown {
        let value = entry.value.clone().unwrap_or_default();
        table.row(vec![entry.name.clone(), value, source(entry).to_owned()]);
    }
    print(format!("\n{}", table.text()))
}

async fn alter(client: Client, args: Alter) -> Result<(), Failure> {
    let names = args.topics.resolve_for_change(&client).await?;
    // A misspelt name fails before any topic is changed.
    for name in &names {
        client.topic(name).await?;
    }
    warn_of_unknown_keys(&client, &names[0], &args.unset).await;
    let minimum = match args.replication_factor {
        Some(_) => replicas::new_minimum(&client, &args.set, &args.unset, false).await,
        None => None,
    };
    let (set, unset) = (&args.set[..], &args.unset[..]);
    let changes = Vec::from_iter(names.iter().map(|topic| Change::Alter { topic, set, unset }));
    if args.dry_run {
        validate_all(&client, &names, &args, minimum).await?;
        names.iter().try_for_each(|name| print_line(format!("would alter {name}")))?;
        let losses = loss::estimate(&client, &changes).await;
        return losses.iter().try_for_each(|loss| print_line(loss.sentence()));
    }
    if args.partitions.is_some() || !args.set.is_empty() || !args.unset.is_empty() {
        validate_all(&client, &names, &args, minimum).await?;
        question::ask_about_loss(&client, args.yes, &changes).await?;
        for name in &names {
            alter_one(&client, name, args.clone()).await?;
        }
    }
    match args.replication_factor {
        Some(factor) => replicas::set_factor(&client, &names, factor.into(), minimum).await,
        None => Ok(()),
    }
}

/// A broker accepts the removal of an unknown setting, which would hide a typo.
async fn warn_of_unknown_keys(client: &Client, topic: &str, keys: &[String]) {
    if keys.is_empty() {
        return;
    }
    let resource = ConfigResource::Topic(topic.to_owned());
    let Ok(known) = Admin::new(client).describe_configs(&resource).await else { return };
    for key in keys.iter().filter(|key| !known.iter().any(|it| it.name == **key)) {
        let hint = did_you_mean(key, known.iter().map(|it| it.name.as_str()));
        eprint_line(format!("ringlane: warning: {topic} has no setting {key}{hint}"));
    }
}

/// Checks each step of a command that has several.
async fn validate_all(
    client: &Client,
    names: &[String],
    args: &Alter,
    minimum: Option<usize>,
) -> Result<(), Failure> {
    let has_settings = !args.set.is_empty() || !args.unset.is_empty();
    if args.dry_run || names.len() > 1 || has_settings && args.partitions.is_some() {
        for name in names {
            if has_settings {
                validate::settings(client, name, &args.set, &args.unset).await?;
            }
            if let Some(count) = args.partitions {
                validate::partitions(client, name, count).await?;
            }
        }
    }
    if let Some(factor) = args.replication_factor {
        replicas::plan_factor(client, names, factor.into(), minimum).await?;
        moves::check_permission(client).await?;
    }
    Ok(())
}

async fn alter_one(client: &Client, name: &str, args: Alter) -> Result<(), Failure> {
    let admin = Admin::new(client);
    let set = args.set.into_iter().map(|(key, value)| ConfigChange::Set(key, value));
    let changes: Vec<_> = set.chain(args.unset.into_iter().map(ConfigChange::Delete)).collect();
    if !changes.is_empty() {
        admin.alter_configs(&ConfigResource::Topic(name.to_owned()), &changes).await?;
    }
    if let Some(count) = args.partitions {
        let done = if changes.is_empty() { "" } else { "the topic's settings were changed" };
        let altered = admin.create_partitions(name, count).await;
        altered.map_err(|error| Failure::from(error).and(done))?;
    }
    print_line(format!("altered {name}"))
}

async fn delete(client: Client, args: Delete) -> Result<(), Failure> {
    let admin = Admin::new(&client);
    let names = args.topics.resolve_for_change(&client).await?;
    let check = async |name: &str| {
        client.refresh(&[name]).await?;
        let is_internal = client.known_topic(name).is_some_and(|topic| topic.is_internal);
        if is_internal && !args.internal {
            return Err(Error::Invalid(format!(
                "{name} is an internal topic: deleting it loses the state of groups or \
                 transactions; add --internal to delete it anyway"
            )));
        }
        Ok(())
    };
    if args.dry_run {
        for name in &names {
            check(name).await?;
            print_line(format!("would delete {name}"))?;
        }
        return Ok(());
    }
    let changes = Vec::from_iter(names.iter().map(|name| Change::Delete(name)));
    question::ask_about_loss(&client, args.yes, &changes).await?;
    let (has_deleted, has_tiered) = (Cell::new(false), Cell::new(false));
    let delete = async |name: &str| {
        check(name).await?;
        let is_tiered = has_tiered.get() || loss::is_tiered(&client, name).await;
        admin.delete_topic(name).await?;
        has_deleted.set(true);
        has_tiered.set(is_tiered);
        Ok(())
    };
    let outcome = delete_each(&client, &names, delete).await;
    if has_deleted.get()
        && let Some(delay) = delete_delay(&client).await
    {
        let records = match has_tiered.get() {
            true => "reads what they hold, but records that were only in the remote store are lost",
            false => "reads the records back",
        };
        eprint_line(format!(
            "the files stay on the brokers' disks for {delay} (log.segment.delete.delay.ms), \
             unless a disk fills up; until then, `ringlane log dump --export --deleted` {records}"
        ));
    }
    outcome
}

/// Returns in words how long a broker keeps deleted files. `None` if it keeps none or does not say.
async fn delete_delay(client: &Client) -> Option<String> {
    let broker = *ringlane_client::route::live_brokers(client).await.ok()?.first()?;
    let settings = Resource::broker(Some(broker)).describe(client).await.ok()?;
    let setting = settings.iter().find(|row| row["name"] == "log.segment.delete.delay.ms")?;
    let ms = setting["value"].as_str()?.parse().ok().filter(|ms| *ms > 0)?;
    Some(Unit::MS.describe(ms))
}
