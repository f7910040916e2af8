//! `ringlane group reset`: a group goes on from another place.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::{ArgGroup, Args};
use ringlane_client::groups::{self, GroupType};
use ringlane_client::{Client, GroupOffset, Position};
use serde_json::json;

use super::{describe, offsets_file};
use crate::connect::Connect;
use crate::failure::{Failure, Named};
use crate::hint;
use crate::output::{Table, print, print_json, print_line, tell};
use crate::position::{self, IsolationLevel, Place};

/// Set the offsets of a group that has no members.
#[derive(Args, Clone)]
#[command(group = ArgGroup::new("source").required(true))]
pub(super) struct Reset {
    /// The group's id.
    group: String,
    /// The new position: `earliest`, `latest`, an offset, `-5` for the last five records of each
    /// partition, `-15m` for 15 minutes ago (s, m, h or d), a time (RFC 3339), or `@` and
    /// milliseconds since 1970. An offset that is out of range is clamped to the start or end of
    /// the log.
    #[arg(long, value_name = "POSITION", value_parser = position::parse)]
    #[arg(allow_hyphen_values = true, group = "source")]
    to: Option<Place>,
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
        tell(format!("ringlane: the group {group} does not exist yet; did you mean {meant}?"));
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
    let committed = groups::offsets(&client, group, kind).await?;
    let committed = committed.into_iter().map(|at| ((at.topic, at.partition), at.offset));
    let committed: BTreeMap<(String, i32), i64> = committed.collect();
    let moved = match args.to {
        Some(to) => positions(&client, &args, to.fixed(&client), &committed).await?,
        None => copies(&client, &args).await?,
    };
    if !args.dry_run {
        groups::set_offsets(&client, group, kind, &moved).await?;
    }
    show(&args, &committed, &moved)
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

fn show(
    args: &Reset,
    committed: &BTreeMap<(String, i32), i64>,
    moved: &[GroupOffset],
) -> Result<(), Failure> {
    let was = |at: &GroupOffset| committed.get(&(at.topic.clone(), at.partition)).copied();
    if args.json {
        let place = |at: &GroupOffset| {
            json!({
                "topic": at.topic, "partition": at.partition, "committed": at.offset, "before": was(at),
            })
        };
        return print_json(&moved.iter().map(place).collect());
    }
    let mut table = Table::new(&["TOPIC", "PARTITION", "BEFORE", "COMMITTED"]);
    for at in moved {
        table.row(vec![
            at.topic.clone(),
            at.partition.to_string(),
            was(at).map_or("-".into(), |offset| offset.to_string()),
            at.offset.to_string(),
        ]);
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
