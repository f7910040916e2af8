//! `ringlane group`: administers classic, consumer, share and streams groups.

mod config;
mod describe;
mod offsets_file;
mod reset;

use std::time::Duration;

use clap::{Args, Subcommand};
use ringlane_client::groups::{self, GroupType, Summary, TotalLag, causes};
use ringlane_client::{Admin, Client};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, print, print_json, print_line};
use ringlane_properties::rounded::duration;
use ringlane_reactor::Queue;
use serde_json::json;

use crate::delete::delete_each;

/// A group's lag that is not known within this time is shown as `-`.
const LAG_TIMEOUT: Duration = Duration::from_secs(10);
const LAGS_AT_ONCE: usize = 32;

/// List, describe, configure, reset and delete consumer, share and streams groups.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane group list
  ringlane group list --type share
  ringlane group describe billing
  ringlane group describe billing --members
  ringlane group describe billing shipping --json
  ringlane group reset billing --to earliest                  reprocess all records
  ringlane group reset billing --topic orders --to 2026-05-01T00:00:00Z --dry-run
  ringlane group reset billing --topic orders -p 3 --to +1    skip one record
  ringlane group reset billing-v2 --from-group billing
  ringlane group config jobs --set share.auto.offset.reset=earliest
  ringlane group delete-offsets billing --topic refunds
  ringlane group delete billing")]
pub struct Group {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    List(List),
    Describe(describe::Describe),
    Config(config::Config),
    Reset(reset::Reset),
    DeleteOffsets(DeleteOffsets),
    Delete(Delete),
}

/// List the groups, each with its lag: the records that it has yet to commit, and their age.
#[derive(Args, Clone)]
struct List {
    /// Only groups of this type: classic, consumer, share or streams.
    #[arg(long = "type", value_name = "TYPE")]
    kind: Option<GroupType>,
    /// As JSON.
    #[arg(long)]
    json: bool,
    /// Include the lag in the JSON output. This takes several requests for each group.
    #[arg(long, requires = "json")]
    lag: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Delete a group's offsets in topics that it no longer reads.
#[derive(Args, Clone)]
struct DeleteOffsets {
    /// The group's id.
    group: String,
    /// The topic. May be given more than once.
    #[arg(long = "topic", value_name = "TOPIC", required = true)]
    topics: Vec<String>,
    #[command(flatten)]
    connect: Connect,
}

/// Delete groups that have no members, with their committed offsets.
#[derive(Args, Clone)]
struct Delete {
    /// The ids of the groups.
    #[arg(required = true)]
    groups: Vec<String>,
    #[command(flatten)]
    connect: Connect,
}

impl Group {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        match self.command {
            Command::List(args) => args.connect.clone().run(move |c| list(c, args.clone())),
            Command::Describe(args) => {
                args.connect.clone().run(move |c| describe::run(c, args.clone()))
            }
            Command::Config(args) => {
                args.connect.clone().run(move |c| config::run(c, args.clone()))
            }
            Command::DeleteOffsets(args) => {
                args.connect.clone().run(move |c| delete_offsets(c, args.clone()))
            }
            Command::Reset(args) => {
                args.connect.clone().run(move |client| reset::reset(client, args.clone()))
            }
            Command::Delete(args) => args.connect.clone().run(move |c| delete(c, args.clone())),
        }
    }
}

/// What `describe --json` prints.
pub(crate) async fn description(client: &Client, id: &str) -> Result<serde_json::Value, Failure> {
    let group = describe::existing(client, id).await?;
    let rows = groups::progress(client, &group).await?;
    Ok(describe::as_json(&group, &rows, &causes::blockers(client, &rows).await))
}

fn listing_json(group: &Summary) -> serde_json::Value {
    let mut row =
        json!({ "group": group.id, "state": group.state, "protocol": group.protocol_type });
    // The row of a classic group stays as earlier releases printed it.
    if group.kind != GroupType::Classic {
        row["type"] = json!(group.kind);
    }
    row
}

async fn list(client: Client, args: List) -> Result<(), Failure> {
    let mut groups = groups::list(&client).await?;
    groups.retain(|group| args.kind.is_none_or(|kind| kind == group.kind));
    if args.json && !args.lag {
        return print_json(&groups.iter().map(listing_json).collect());
    }
    let lags = lags(&client, &groups).await;
    if args.json {
        let row = |(group, TotalLag { lag, behind_ms, .. }): (&Summary, TotalLag)| {
            let mut row = listing_json(group);
            (row["lag"], row["behind_ms"]) = (json!(lag), json!(behind_ms));
            row
        };
        return print_json(&groups.iter().zip(lags).map(row).collect());
    }
    let mut table = Table::new(&["GROUP", "STATE", "PROTOCOL", "TYPE", "LAG", "BEHIND"]);
    for (group, TotalLag { lag, behind_ms, .. }) in groups.into_iter().zip(lags) {
        let lag = lag.map_or("-".into(), |lag| lag.to_string());
        let protocol =
            if group.protocol_type.is_empty() { "-".into() } else { group.protocol_type };
        let behind = behind_ms.map_or("-".into(), duration);
        table.row(vec![group.id, group.state, protocol, group.kind.to_string(), lag, behind]);
    }
    print(table.text())
}

/// Counts the partitions whose lag is known.
async fn lags(client: &Client, groups: &[Summary]) -> Vec<TotalLag> {
    let (own, deadline) = (client.clone(), client.reactor().now() + LAG_TIMEOUT);
    let lag = async move |id: String| {
        let sum = async {
            let group = groups::describe(&own, &id).await.ok()??;
            Some(TotalLag::of(&groups::progress(&own, &group).await.ok()?))
        };
        let left = deadline.saturating_since(own.reactor().now());
        own.reactor().timeout(left, sum).await.ok().flatten().unwrap_or_default()
    };
    let ids = groups.iter().map(|group| group.id.clone()).collect();
    client.reactor().for_each(Queue::Client, LAGS_AT_ONCE, ids, lag).await
}

async fn delete_offsets(client: Client, args: DeleteOffsets) -> Result<(), Failure> {
    let group = describe::existing(&client, &args.group).await?;
    for topic in &args.topics {
        groups::delete_offsets(&client, &group.id, group.kind, topic).await?;
        print_line(format!("deleted the offsets of {} in {topic}", group.id))?;
    }
    Ok(())
}

async fn delete(client: Client, args: Delete) -> Result<(), Failure> {
    let admin = Admin::new(&client);
    delete_each(&client, &args.groups, async |group: &str| admin.delete_group(group).await).await
}
