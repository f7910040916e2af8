//! `ringlane cluster rebalance`, `decommission`, `maintenance` and `moves`. The cluster does the
//! work, so interrupting a command interrupts nothing.

mod disks;
mod text;
pub(super) mod watch;

use clap::{Args, Subcommand};
use ringlane_client::balance::{self, Change};
use ringlane_client::{Client, Error, manage};
use ringlane_command::amounts::{self};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{print, print_json, print_line};
use ringlane_properties::Unit;
use serde_json::json;

use super::quorum;
use crate::topic::moves::check_permission;

#[derive(Subcommand)]
pub(super) enum Command {
    Rebalance(Rebalance),
    Decommission(Decommission),
    Maintenance(Maintenance),
    Moves(Moves),
    #[command(name = "set-shard", alias = "set-core")]
    SetCore(SetCore),
}

/// Even out replicas, leaders and shards, for example after adding a broker.
///
/// The plan considers racks, disk use, and write rates, which are sampled for three seconds. The
/// command shows the progress until the rebalance ends. If you interrupt the command, the rebalance
/// continues.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane cluster rebalance --dry-run
  ringlane cluster rebalance --throttle 100MiB
  ringlane cluster rebalance --shards            also on a single broker
  ringlane cluster rebalance --disks --throttle 100MiB
  ringlane cluster rebalance --cancel")]
pub(super) struct Rebalance {
    /// Only move partitions between the shards of their brokers, which copies no data.
    #[arg(long = "shards", alias = "cores")]
    cores: bool,
    /// Only move logs between the log directories of each broker, to drain cordoned directories,
    /// relieve full ones, and spread leaders and replicas. With this flag, --throttle sets
    /// replica.alter.log.dirs.io.max.bytes.per.second, which overrides the balancer's throttle, and
    /// --cancel cancels all moves between directories.
    #[arg(long, conflicts_with = "cores")]
    disks: bool,
    /// End the rebalance, and revert the moves that have not finished.
    #[arg(long, conflicts_with_all = ["cores", "dry_run"])]
    cancel: bool,
    #[command(flatten)]
    throttle: Throttle,
    #[command(flatten)]
    how: How,
}

/// Move all replicas off a broker, live or dead, and remove it from the cluster.
///
/// When the broker is empty, stop it and run the command again, which unregisters it. The exit code
/// is 1 if partitions cannot leave; each is listed with the reason, and the cluster keeps trying.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane cluster decommission 4 --dry-run
  ringlane cluster decommission 4
  ringlane cluster decommission 4 --cancel")]
pub(super) struct Decommission {
    /// The broker's node.id.
    id: i32,
    /// Return the broker to service, and revert the moves that have not finished.
    #[arg(long, conflicts_with = "dry_run")]
    cancel: bool,
    #[command(flatten)]
    throttle: Throttle,
    #[command(flatten)]
    how: How,
}

/// Move leadership off a broker, and wait until it can be stopped without an outage.
///
/// Its replicas stay, and are not replaced however long it is down. It stays in maintenance across
/// restarts, until --end. The exit code is 1 if stopping it would cause an outage of a partition,
/// or leave the controller quorum without a majority. Each such partition is listed with the
/// reason.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane cluster maintenance 2 --dry-run
  ringlane cluster maintenance 2 && ssh kafka2 reboot
  ringlane cluster maintenance 2 --end")]
pub(super) struct Maintenance {
    /// The broker's node.id.
    id: i32,
    /// End the maintenance, and wait until the broker leads its partitions again.
    #[arg(long, visible_alias = "cancel", conflicts_with = "dry_run")]
    end: bool,
    #[command(flatten)]
    how: How,
}

/// Show the load of each broker, the progress of all moves, and why a partition is stuck.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane cluster moves
  ringlane cluster moves --wait
  ringlane cluster moves --throttle 20MiB        slow the running moves down")]
pub(super) struct Moves {
    /// Show the progress until no partition is being reassigned. This does not wait for replicas
    /// that are only catching up, for example after a restart.
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    throttle: Throttle,
    /// As JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Move one replica to another shard of its broker. No data is copied.
///
/// `rebalance --shards` chooses such moves by load, and may undo this one.
#[derive(Args)]
#[command(after_help = "Example:
  ringlane cluster set-shard orders 3 --broker 1 --shard 0")]
pub(super) struct SetCore {
    /// The topic.
    topic: String,
    /// The partition.
    partition: i32,
    /// The node.id of the replica's broker.
    #[arg(long, value_name = "ID")]
    broker: i32,
    /// The shard, counted from 0.
    #[arg(long = "shard", alias = "core", value_name = "SHARD")]
    core: u16,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Args, Clone, Copy)]
struct Throttle {
    /// Bytes per second that each broker sends and receives for moves: 20MiB, 1GB, `none`, or 0 to
    /// pause. It sets ringlane.balance.throttled.rate for the cluster, so later moves use it too.
    #[arg(long, value_name = "RATE", value_parser = parse_rate)]
    throttle: Option<i64>,
}

#[derive(Args, Clone)]
struct How {
    /// Show what would happen, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Return as soon as the cluster has accepted the change.
    #[arg(long, conflicts_with = "dry_run")]
    no_wait: bool,
    /// Print the plan, or the final status, as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Command {
    pub(super) fn run(self) -> Result<(), Failure> {
        let (change, throttle, how) = match self {
            Self::Rebalance(Rebalance { disks: true, cancel: true, throttle, how, .. }) => {
                let How { connect, json, .. } = how;
                return connect.run(move |client| disks::cancel(client, throttle.throttle, json));
            }
            Self::Rebalance(Rebalance { disks: true, throttle, how, .. }) => {
                let (connect, rate) = (how.connect.clone(), throttle.throttle);
                return connect.run(move |client| disks::rebalance(client, rate, how.clone()));
            }
            Self::Rebalance(Rebalance { cores, cancel, throttle, how, disks: false }) => {
                let start = if cores { Change::RebalanceCores } else { Change::Rebalance };
                (if cancel { Change::CancelRebalance } else { start }, throttle.throttle, how)
            }
            Self::Decommission(Decommission { id, cancel, throttle, how }) => {
                let change = if cancel { Change::CancelDecommission } else { Change::Decommission };
                (change(id), throttle.throttle, how)
            }
            Self::Maintenance(Maintenance { id, end, how }) => {
                let change = if end { Change::EndMaintenance } else { Change::StartMaintenance };
                (change(id), None, how)
            }
            Self::SetCore(SetCore { topic, partition, broker, core, connect }) => {
                let call = balance::SetCore { topic, partition, broker, core };
                return connect.run(move |client| set_core(client, call.clone()));
            }
            Self::Moves(Moves { wait, throttle, json, connect }) => {
                return connect.run(move |client| moves(client, throttle.throttle, wait, json));
            }
        };
        how.connect.clone().run(move |client| carry_out(client, change, throttle, how.clone()))
    }
}

async fn carry_out(
    client: Client,
    change: Change,
    throttle: Option<i64>,
    how: How,
) -> Result<(), Failure> {
    let before = balance::status(&client).await.map_err(explain)?;
    if how.dry_run {
        let plan = balance::plan(&client, change).await.map_err(explain)?;
        let rate = throttle.map(i64::unsigned_abs).or(before.throttle_bytes_per_second);
        if how.json { print_json(&json!(plan)) } else { print(text::plan(&plan, rate)) }?;
        let count = plan.blocked.len();
        if count > 0 {
            let blocked = format!("blocked replicas: {count}");
            let Change::StartMaintenance(id) = change else { return Err(blocked.into()) };
            return Err(format!("broker {id} cannot be stopped safely; {blocked}").into());
        }
        let Change::StartMaintenance(id) = change else { return Ok(()) };
        quorum::check_majority(&quorum::voters(&client).await?, &before.brokers, id)
            .map_err(|why| format!("broker {id} cannot be stopped safely: {why}"))?;
        let verdict = format!("broker {id} can be stopped safely once it is in maintenance");
        return if how.json { Ok(()) } else { print_line(verdict) };
    }
    if let Some(rate) = throttle {
        // The throttle must precede the first move, but not outlast a refusal.
        check_permission(&client).await?;
        let is_unknown = |id| !before.brokers.iter().any(|broker| broker.id == id);
        if matches!(change, Change::Decommission(_))
            || matches!(change, Change::CancelDecommission(id) if is_unknown(id))
        {
            balance::plan(&client, change).await.map_err(explain)?;
        }
        balance::set_throttle(&client, rate).await?;
    }
    let version = balance::change(&client, change).await.map_err(explain)?;
    if !how.no_wait {
        return watch::until_done(&client, Some(change), version, how.json).await;
    }
    if how.json {
        return print_json(&json!(balance::status(&client).await?));
    }
    print("accepted; `ringlane cluster moves` shows the progress\n")
}

async fn moves(client: Client, rate: Option<i64>, wait: bool, json: bool) -> Result<(), Failure> {
    let mut status = balance::status(&client).await.map_err(explain)?;
    if let Some(rate) = rate {
        balance::set_throttle(&client, rate).await?;
        status = balance::status(&client).await?;
    }
    if wait {
        return watch::until_done(&client, None, 0, json).await;
    }
    if json { print_json(&json!(status)) } else { print(text::status(&status)) }
}

async fn set_core(client: Client, call: balance::SetCore) -> Result<(), Failure> {
    manage::call(&client, &call).await.map_err(explain)?;
    let balance::SetCore { topic, partition, broker, core } = call;
    print_line(format!("{topic}-{partition} is assigned to shard {core} of broker {broker}"))
}

/// The balancer's own messages name the cause and the remedy.
pub(super) fn explain(error: Error) -> Failure {
    use ringlane_wire::ErrorCode as Code;
    match (error.code(), error) {
        (_, Error::Unsupported { address, .. }) => {
            format!("{address} has no balancer: it is not Ringlane, or an older release").into()
        }
        (Some(Code::INVALID_REQUEST | Code::BROKER_ID_NOT_REGISTERED), Error::Refused(refusal)) => {
            refusal.message.unwrap_or_default().into()
        }
        (_, error) => error.into(),
    }
}

pub(crate) fn parse_rate(text: &str) -> Result<i64, String> {
    let text = text.trim_end_matches("/s");
    if text.eq_ignore_ascii_case("none") {
        return Ok(i64::MAX);
    }
    let plain = text.trim().parse::<f64>().ok().filter(|rate| rate.is_finite() && *rate >= 0.0);
    let rate = plain.map(|rate| rate as i64).or_else(|| amounts::read(Unit::RATE, text).ok());
    rate.ok_or_else(|| "expected bytes per second, such as 20MiB or 1GB, or `none`".to_owned())
}

#[cfg(test)]
mod tests {
    use super::parse_rate;

    #[test]
    fn a_rate_takes_units() {
        for (text, rate) in [("0", 0), ("1.5M", 3 << 19), ("2 MB/s", 2_000_000), ("none", i64::MAX)]
        {
            assert_eq!(parse_rate(text), Ok(rate));
        }
        assert!(["", "-1", "nan", "5Mbit"].iter().all(|text| parse_rate(text).is_err()));
    }
}
