//! `ringlane cluster rebalance --disks`. The command plans, and hands all moves of a plan to the
//! brokers at once. They finish by themselves, and a later plan counts them at their targets.

mod follow;
mod report;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use report::{Directory, Move, Report};
use ringlane_balancer::disks::{DescribeHomes, Homes, Layout, Obstacle};
use ringlane_batch::PartitionIndex;
use ringlane_client::configs::Resource;
use ringlane_client::log_dirs::{self, LogDir};
use ringlane_client::{Client, Error, NodeId, balance, cluster, manage};
use ringlane_command::failure::Failure;
use ringlane_command::output::eprint_line;
use ringlane_controller::DIRECTORY_NAME;
use ringlane_storage::can_have_copy;
use ringlane_wire::ErrorCode;
use serde_json::Value;

use super::How;
use crate::topic::moves::{check_permission, cordoned_brokers, move_logs};

const THROTTLE_SETTING: &str = "replica.alter.log.dirs.io.max.bytes.per.second";
const FULLNESS_SETTING: &str = "ringlane.balance.disk.max.percent";
/// For brokers that lack that setting.
const DEFAULT_MAX_PERCENT: u64 = 85;

/// Finished moves free space, which may allow more.
const PLANS_MAX: usize = 3;
/// A broker handles the moves of a request one by one, and must respond before the timeout.
const MOVES_PER_REQUEST: usize = 500;

const AGAIN: &str =
    "the accepted moves continue; run the command again to follow them and plan the rest";

pub(super) async fn rebalance(
    client: Client,
    throttle: Option<i64>,
    how: How,
) -> Result<(), Failure> {
    let mut report = plan(&client).await?;
    if how.dry_run {
        if let Some(rate) = throttle {
            report.throttles.values_mut().for_each(|own| *own = rate.unsigned_abs());
        }
        return report.print(how.json, &report.dry_run_summary());
    }
    set_throttle(&client, throttle).await?;
    if how.no_wait {
        start(&client, &report.moves).await.map_err(|failure| failure.and(AGAIN))?;
        let summary = match report.moves.len() {
            0 => "nothing to move".to_owned(),
            count => format!("accepted {count} moves; run the command again to follow them"),
        };
        return report.print(how.json, &summary);
    }
    if !report.moves.is_empty() && throttle.map_or(report.is_paused(), |rate| rate == 0) {
        eprint_line("the throttle is 0, so the moves are paused; raise it with --throttle");
    }
    let mut done = Vec::new();
    for _ in 0..PLANS_MAX {
        if report.moves.is_empty() {
            break;
        }
        start(&client, &report.moves).await.map_err(|failure| failure.and(AGAIN))?;
        let ended = follow::until_done(&client, report.moves, done.len()).await;
        done.extend(ended.map_err(|failure| failure.and(AGAIN))?);
        let earlier = report.directories;
        report = plan(&client).await?;
        report.start_from(&earlier);
    }
    if !report.moves.is_empty() {
        report.notes.push("more logs can be moved; run the command again".to_owned());
    }
    let summary = format!("the rebalance has ended: {} logs changed directories", done.len());
    let is_drained = !report.has_undrained && report.moves.iter().all(|it| !it.is_drain());
    report.moves = done;
    report.print(how.json, &summary)?;
    if !is_drained {
        return Err("a cordoned directory still has logs; see the notes".to_owned().into());
    }
    check_down(&client, &report.down).await
}

/// Fails if one of the brokers that are `down` may have a directory to drain.
async fn check_down(client: &Client, down: &[NodeId]) -> Result<(), Failure> {
    let cordoned = if down.is_empty() { Vec::new() } else { cordoned_brokers(client).await? };
    cordoned.iter().find(|id| down.contains(id)).map_or(Ok(()), |id| {
        Err(format!("broker {id} is down, so its cordoned directories are not drained; start it")
            .into())
    })
}

/// Returns a note if a cordoned directory has the controller's data, which no move takes along.
fn metadata_note(directories: &[LogDir], settings: &[Value]) -> Option<String> {
    let named = settings.iter().find(|row| row["name"] == "metadata.log.dir")?["value"].as_str();
    let holder = match named.filter(|path| !path.is_empty()) {
        // The setting may be relative to the broker's working directory.
        Some(path) => directories.iter().find(|it| Path::new(&it.path).ends_with(path)),
        None => directories.first(),
    };
    holder.filter(|directory| directory.cordoned).map(|LogDir { path, broker, .. }| {
        format!(
            "{path} of broker {broker} still has the controller's data; before you remove it, stop \
             the broker and move {DIRECTORY_NAME} to the new metadata.log.dir, by default the \
             first of log.dirs"
        )
    })
}

/// Sends every log that is being copied to the directory where it is.
pub(super) async fn cancel(
    client: Client,
    throttle: Option<i64>,
    json: bool,
) -> Result<(), Failure> {
    let mut report = plan(&client).await?;
    report.moves.retain(|it| it.reason.is_none());
    let back = report.moves.iter().map(|it| Move { to: it.from.clone(), ..it.clone() });
    request(&client, back.collect::<Vec<_>>().iter()).await?;
    set_throttle(&client, throttle).await?;
    let summary = format!("cancelled {} moves between directories", report.moves.len());
    Report { moves: report.moves, ..Report::default() }.print(json, &summary)
}

async fn set_throttle(client: &Client, rate: Option<i64>) -> Result<(), Error> {
    let Some(rate) = rate else { return Ok(()) };
    check_permission(client).await?;
    let set = [(THROTTLE_SETTING.to_owned(), rate.to_string())];
    Resource::broker(None).alter(client, &set, &[]).await
}

async fn plan(client: &Client) -> Result<Report, Failure> {
    let partitions = cluster::partitions(client).await?;
    // The size of a log that is being reassigned says little, and the log may be about to leave.
    let reassigned = cluster::reassignments(client).await?;
    let mut pinned: BTreeSet<_> =
        reassigned.into_iter().map(|it| (it.topic, it.partition)).collect();
    let is_too_long =
        |(topic, index): &&(String, i32)| !can_have_copy(topic, PartitionIndex(*index));
    pinned.extend(partitions.keys().filter(is_too_long).cloned());
    let (mut report, mut hidden) = (Report::default(), BTreeSet::new());
    for broker in cluster::describe(client).await?.brokers {
        let id = broker.id;
        if broker.is_fenced {
            report.down.push(id);
            report
                .notes
                .push(format!("broker {id} is down; run the command again when it is back"));
            continue;
        }
        let directories = log_dirs::describe(client, id).await?;
        let logs = directories.iter().flat_map(|directory| &directory.logs);
        let unknown = logs.filter(|it| !partitions.contains_key(&(it.topic.clone(), it.partition)));
        hidden.extend(unknown.map(|log| log.topic.clone()));
        let settings = Resource::broker(Some(id)).describe(client).await?;
        let number = |name: &str| {
            let row = settings.iter().find(|row| row["name"] == name)?;
            row["value"].as_str()?.parse::<u64>().ok()
        };
        let is_set =
            settings.iter().any(|it| it["name"] == THROTTLE_SETTING && it["source"] != "default");
        let fallback = number(balance::THROTTLE_SETTING).filter(|_| !is_set);
        report.throttles.extend(fallback.or(number(THROTTLE_SETTING)).map(|rate| (id, rate)));
        let percent = number(FULLNESS_SETTING).unwrap_or(DEFAULT_MAX_PERCENT);
        let homes = homes(client, id).await?;
        let layout = Layout::new(&directories, &partitions, &pinned, &homes, percent);
        add(&mut report, &directories, &layout, percent);
        report.notes.extend(metadata_note(&directories, &settings));
    }
    if let Some(first) = hidden.first() {
        report.notes.push(format!(
            "{} topics are not moved, such as {first}: they have just been created or deleted, or \
             you lack Describe permission on them",
            hidden.len()
        ));
    }
    Ok(report)
}

/// Older releases do not tell, and then no directory is preferred.
async fn homes(client: &Client, broker: NodeId) -> Result<Homes, Error> {
    match manage::call_node(client, broker, &DescribeHomes::default()).await {
        Err(Error::Unsupported { .. }) => Ok(Homes::new()),
        Err(error) if error.code() == Some(ErrorCode::UNSUPPORTED_VERSION) => Ok(Homes::new()),
        result => result,
    }
}

/// Adds the plan for one broker.
fn add(report: &mut Report, directories: &[LogDir], layout: &Layout, percent: u64) {
    let plan = layout.plan();
    let remaining: Vec<_> = plan.loads.iter().map(|(_, after)| after.replicas).collect();
    report.moves.extend(plan.moves.into_iter().map(|it| Move {
        broker: directories[it.from].broker,
        from: directories[it.from].path.clone(),
        to: directories[it.to].path.clone(),
        topic: it.topic,
        partition: it.partition,
        reason: it.reason,
        size_bytes: it.size_bytes,
    }));
    report.directories.extend(directories.iter().zip(plan.loads).map(|(it, (before, after))| {
        Directory { broker: it.broker, path: it.path.clone(), before, after }
    }));
    let name = |at: usize| format!("{} of broker {}", directories[at].path, directories[at].broker);
    let has_open = directories.iter().any(|it| !it.cordoned);
    let keeps_logs = |(it, load): (&LogDir, u64)| it.cordoned && load > 0;
    report.has_undrained |= directories.iter().zip(remaining).any(keeps_logs);
    report.notes.extend(plan.obstacles.iter().map(|obstacle| match *obstacle {
        Obstacle::Offline(at) => format!(
            "{} is offline, so no log is moved on that broker; repair the directory, or remove it \
             from log.dirs",
            name(at)
        ),
        Obstacle::Crowded(at) => format!(
            "{} remains overloaded: its logs are already moving, or would fill the other \
             directories above {percent}%; wait, free space, or raise {FULLNESS_SETTING}",
            name(at)
        ),
        Obstacle::Undrained(at) if has_open => format!(
            "{} is cordoned but still has logs: they are being reassigned, or would fill the \
             other directories above {percent}%; wait, free space, or raise {FULLNESS_SETTING}",
            name(at)
        ),
        Obstacle::Undrained(at) => format!(
            "{} keeps its logs, because all directories of that broker are cordoned; to empty a \
             broker, use `ringlane cluster decommission`",
            name(at)
        ),
    }));
}

/// Requests the moves that are not running yet.
async fn start(client: &Client, moves: &[Move]) -> Result<(), Failure> {
    request(client, moves.iter().filter(|it| it.reason.is_some())).await
}

/// Requests all `moves`, also after the broker has refused one.
async fn request(client: &Client, moves: impl Iterator<Item = &Move>) -> Result<(), Failure> {
    let mut by_target = BTreeMap::<(NodeId, &str), Vec<&Move>>::new();
    moves.for_each(|it| by_target.entry((it.broker, &it.to)).or_default().push(it));
    let mut refusals = Vec::new();
    for ((broker, path), moves) in by_target {
        for some in moves.chunks(MOVES_PER_REQUEST) {
            let logs: Vec<_> = some.iter().map(|it| (it.topic.clone(), it.partition)).collect();
            refusals.extend(move_logs(client, broker, path, &logs).await?);
        }
    }
    let more = match refusals.len() {
        0 => return Ok(()),
        1 => String::new(),
        count => format!("{} more moves were refused", count - 1),
    };
    Err(Failure::from(refusals.swap_remove(0)).and(&more))
}
