//! `ringlane group`: administers classic, consumer, share and streams groups.

mod config;
mod describe;
mod reset;

use clap::{Args, Subcommand};
use ringlane_client::groups::{self, GroupType, Summary};
use ringlane_client::{Admin, Client};
use serde_json::json;

use crate::connect::Connect;
use crate::delete::delete_each;
use crate::failure::Failure;
use crate::output::{Table, print, print_json, print_line};

/// List, describe, configure, reset and delete consumer, share and streams groups.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane group list
  ringlane group list --type share
  ringlane group describe billing
  ringlane group describe billing --members
  ringlane group describe billing --json
  ringlane group reset billing --to earliest                  reads all again
  ringlane group reset billing --topic orders --to 2026-05-01T00:00:00Z --dry-run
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

/// List the groups.
#[derive(Args, Clone)]
struct List {
    /// Only groups of this type: classic, consumer, share or streams.
    #[arg(long = "type", value_name = "TYPE")]
    kind: Option<GroupType>,
    /// As JSON.
    #[arg(long)]
    json: bool,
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

/// Delete groups that have no members, with what they committed.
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
    if args.json {
        return print_json(&groups.iter().map(listing_json).collect());
    }
    let mut table = Table::new(&["GROUP", "STATE", "PROTOCOL", "TYPE"]);
    for group in groups {
        let protocol =
            if group.protocol_type.is_empty() { "-".into() } else { group.protocol_type };
        table.row(vec![group.id, group.state, protocol, group.kind.to_string()]);
    }
    print(table.text())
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
    delete_each(&args.groups, async |group: &str| admin.delete_group(group).await).await
}
