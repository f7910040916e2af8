//! `ringlane group reset`: a group goes on from another place.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::{ArgGroup, Args};
use ringlane_client::groups::reset::{Move, committed, consequences, measure};
use ringlane_client::groups::{self, GroupType};
use ringlane_client::{Client, GroupOffset, OffsetAt, Position};
use ringlane_command::connect::Connect;
use ringlane_command::failure::{Failure, Named};
use ringlane_command::hint;
use ringlane_command::output::{Table, eprint_line, print, print_json, print_line};
use ringlane_command::position::{self, IsolationLevel, Place};
use serde_json::json;

use super::{describe, offsets_file};
use crate::question::{cluster_of, confirm, must_ask};

#[derive(Clone, Copy)]
enum Target {
    Place(Place),
    /// So many records after the committed offset.
    Skip(u32),
}

fn target(text: &str) -> Result<Target, Box<dyn std::error::Error + Send + Sync>> {
    match text.strip_prefix('+').map(str::parse) {
        Some(Ok(count @ 1..)) => Ok(Target::Skip(count)),
        Some(_) => Err("expected the number of records to skip, as in +1".into()),
        None => Ok(Target::Place(position::parse(text)?)),
    }
}

/// Set the offsets of a group that has no members.
///
/// The command shows how many offsets the group skips or repeats. At a terminal, it asks first.
#[derive(Args, Clone)]
#[command(group = ArgGroup::new("source").required(true))]
pub(super) struct Reset {
    /// The group's id.
    group: String,
    /// The new position: `earliest`, `latest`, an offset, `-5` for the last five records of each
    /// partition, `-15m` for 15 minutes ago (s, m, h or d), a time (RFC 3339), or `@` and
    /// milliseconds since 1970. An offset that is out of range is clamped to the start or end of
    /// the log. `+1` skips the next record of the partitions that --partition names.
    #[arg(long, value_name = "POSITION", value_parser = target)]
    #[arg(allow_hyphen_values = true, group = "source")]
    to: Option<Target>,
    /// The isolation level that the group reads with. It determines which records --to counts.
    #[arg(long, value_name = "LEVEL", default_value = "read_uncommitted", ignore_case = true)]
    isolation_level: IsolationLevel,
    /// Copy the offsets of this group.
    #[arg(long, value_name = "GROUP", group = "source")]
    from_group: Option<String>,
    /// Take the offsets from lines of TOPIC,PARTITION,OFFSET, as `kafka-consumer-groups.sh
    /// --export` writes them, or from the output of `ringlane group describe --json`.
    #[arg(long, value_name = "FILE", group = "source")]
    from_file: Option<PathBuf>,
    /// The topic. May be given more than once [default: all topics with committed offsets].
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Only this partition. May be given more than once.
    #[arg(long = "partition", short, value_name = "PARTITION", requires = "topics")]
    partitions: Vec<i32>,
    /// Create a share group if the group does not exist yet.
    #[arg(long)]
    share: bool,
    /// Show what would change, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation before the group skips or repeats records.
    #[arg(long, short)]
    yes: bool,
    /// As JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
}

pub(super) async fn reset(client: Client, args: Reset) -> Result<(), Failure> {
    let group = &args.group;
    let described = groups::describe(&client, group).await?;
    if described.is_none()
        && let Some(meant) = hint::nearest(&client, Named::Group, group).await
    {
        eprint_line(format!(
            "ringlane: the group {group} does not exist yet; did you mean {meant}?"
        ));
    }
    let (kind, members) = match described {
        Some(described) => (described.kind, described.members.len()),
        None if args.share => (GroupType::Share, 0),
        None => (GroupType::Classic, 0),
    };
    if args.share && kind != GroupType::Share {
        return Err(Failure::Usage(format!("{group} is a {kind} group; omit --share")));
    }
    if members > 0 {
        return Err(Failure::Failed(format!(
            "the group {group} has active members ({members}): stop them before you reset its \
             offsets; `ringlane group describe {group}` shows them"
        )));
    }
    let committed = committed(&client, group, kind).await?;
    let moved = match args.to {
        Some(Target::Place(to)) => positions(&client, &args, to.fixed(&client), &committed).await?,
        Some(Target::Skip(count)) => skips(&client, &args, count, &committed).await?,
        None => copies(&client, &args).await?,
    };
    let moves = measure(&client, &committed, &moved).await?;
    if !args.dry_run {
        if must_ask(args.yes) {
            confirm(&cluster_of(&client), &consequences(group, &moves))?;
        }
        groups::set_offsets(&client, group, kind, &moved).await?;
    }
    show(&args, &moves)
}

/// The offsets of `to` in the topics that were named, or in those with committed offsets.
async fn positions(
    client: &Client,
    args: &Reset,
    to: Place,
    committed: &BTreeMap<(String, i32), i64>,
) -> Result<Vec<GroupOffset>, Failure> {
    let mut topics: BTreeSet<String> = args.topics.iter().cloned().collect();
    if topics.is_empty() {
        topics.extend(committed.keys().map(|(topic, _)| topic.clone()));
    }
    if topics.is_empty() {
        return Err(Failure::Usage(format!(
            "the group {} has no committed offsets: specify a topic with --topic",
            args.group
        )));
    }
    let (topics, mut moved) = (Vec::from_iter(topics), Vec::new());
    to.check("--to", client, &topics).await?;
    for topic in &topics {
        moved.extend(places(client, args, to, topic).await?);
    }
    Ok(moved)
}

/// The offsets after the next `count` records. Without a commit, those are the first of the log.
async fn skips(
    client: &Client,
    args: &Reset,
    count: u32,
    committed: &BTreeMap<(String, i32), i64>,
) -> Result<Vec<GroupOffset>, Failure> {
    if args.partitions.is_empty() {
        let remedy = format!("`ringlane group describe {}` shows where it is stuck", args.group);
        return Err(Failure::Usage(format!(
            "--to +{count} needs --topic and --partition; {remedy}"
        )));
    }
    let mut moved = Vec::new();
    for topic in BTreeSet::from_iter(&args.topics) {
        let from = BTreeSet::from_iter(&args.partitions).into_iter().map(|&partition| {
            let offset = committed.get(&(topic.clone(), partition)).copied().unwrap_or(0);
            OffsetAt { partition, offset, timestamp: -1 }
        });
        for from in groups::clamp_to_log(client, topic, &Vec::from_iter(from)).await? {
            let offset = position::skip(args.isolation_level.into(), client, &from, count).await?;
            let Some(offset) = offset else {
                let place = format!("{topic}-{} from offset {}", from.partition, from.offset);
                return Err(format!("there are too few records in {place} to skip {count}").into());
            };
            moved.push(GroupOffset { offset, ..from });
        }
    }
    Ok(moved)
}

/// The offsets of another group or a file, as far as --topic and --partition select them.
async fn copies(client: &Client, args: &Reset) -> Result<Vec<GroupOffset>, Failure> {
    let mut all = Vec::new();
    if let Some(path) = &args.from_file {
        all = offsets_file::read(path, &args.group)?;
    } else if let Some(id) = &args.from_group {
        all = groups::offsets(client, id, describe::existing(client, id).await?.kind).await?;
    }
    let mut topics: BTreeMap<String, BTreeMap<i32, Position>> = BTreeMap::new();
    for GroupOffset { topic, partition, offset } in all {
        if (args.topics.is_empty() || args.topics.contains(&topic))
            && (args.partitions.is_empty() || args.partitions.contains(&partition))
        {
            topics.entry(topic).or_default().insert(partition, Position::Offset(offset));
        }
    }
    if topics.is_empty() {
        return Err(format!("there are no offsets to copy to the group {}", args.group).into());
    }
    let mut moved = Vec::new();
    for (topic, wanted) in topics {
        let wanted = client.list_offsets(&topic, &Vec::from_iter(wanted)).await?;
        moved.extend(groups::clamp_to_log(client, &topic, &wanted).await?);
    }
    Ok(moved)
}

/// Where the group goes on in a topic.
async fn places(
    client: &Client,
    args: &Reset,
    to: Place,
    topic: &str,
) -> Result<Vec<GroupOffset>, Failure> {
    let all = 0..client.topic(topic).await?.partitions.len() as i32;
    let partitions: Vec<i32> =
        if args.partitions.is_empty() { all.collect() } else { args.partitions.clone() };
    let wanted = to.find_as(args.isolation_level.into(), client, topic, &partitions).await?;
    Ok(groups::clamp_to_log(client, topic, &wanted).await?)
}

fn show(args: &Reset, moves: &[Move]) -> Result<(), Failure> {
    if args.json {
        let row = |it: &Move| {
            json!({
                "topic": it.to.topic, "partition": it.to.partition, "committed": it.to.offset,
                "before": it.before, "skipped": it.skipped(), "repeated": it.repeated(),
            })
        };
        return print_json(&moves.iter().map(row).collect());
    }
    let mut table =
        Table::new(&["TOPIC", "PARTITION", "BEFORE", "COMMITTED", "SKIPPED", "REPEATED"]);
    for it in moves {
        let numbers = [it.before, Some(it.to.offset), it.skipped(), it.repeated()]
            .map(|number| number.map_or("-".into(), |number| number.to_string()));
        table.row([&[it.to.topic.clone(), it.to.partition.to_string()], &numbers[..]].concat());
    }
    let group = &args.group;
    let what = match args.dry_run {
        true => format!(
            "dry run: the offsets of {group} would be reset to the values in the COMMITTED \
             column"
        ),
        false => format!("reset the offsets of {group}"),
    };
    print_line(what)?;
    print(format!("\n{}", table.text()))
}
