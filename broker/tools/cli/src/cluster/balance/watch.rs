//! Follows a change of the balancer to its end.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal};
use std::time::Duration;

use ringlane_client::Client;
use ringlane_client::balance::{
    self, Blocked, BrokerState, BrokerStatus, Change, Move, Reason, Status,
};
use ringlane_command::failure::Failure;
use ringlane_command::output::{eprint_line, overwrite_line, print, print_json};
use ringlane_reactor::Instant;
use serde_json::json;

use super::text;
use crate::cluster::quorum;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The time between progress lines that go to a file.
pub(super) const LINE_INTERVAL: Duration = Duration::from_secs(5);
/// An obstacle that lasts this long ends the command. A restart of a broker takes less.
pub(in crate::cluster) const PATIENCE: Duration = Duration::from_secs(10);

enum Verdict {
    Going,
    Blocked(String),
    Failed(String),
    Done(String),
}

/// Waits for `change`, which the metadata `version` includes, or without one for all moves.
pub(super) async fn until_done(
    client: &Client,
    change: Option<Change>,
    version: u64,
    json: bool,
) -> Result<(), Failure> {
    let (status, result) = follow(client, change, version, PATIENCE).await?;
    if json { print_json(&json!(status)) } else { print(text::tables(&status)) }?;
    let mut summary = result?;
    if let Some(change) = change {
        summary.push_str(&conclude(client, &status, change).await?);
    }
    if json { Ok(()) } else { print(summary + "\n") }
}

/// Makes `change` and waits for its end, without output but the progress. An obstacle may last for
/// `patience`.
pub(in crate::cluster) async fn apply(
    client: &Client,
    change: Change,
    patience: Duration,
) -> Result<(), Failure> {
    let (version, reactor) = (balance::change(client, change).await?, client.reactor());
    let deadline = reactor.now() + patience;
    loop {
        let (status, result) = follow(client, Some(change), version, patience).await?;
        result?;
        match conclude(client, &status, change).await {
            // A voter of a busy host may lag for a moment.
            Err(_) if reactor.now() < deadline => reactor.sleep(POLL_INTERVAL).await,
            concluded => return concluded.map(drop),
        }
    }
}

/// Returns the last status, and the summary or the obstacle.
async fn follow(
    client: &Client,
    change: Option<Change>,
    version: u64,
    patience: Duration,
) -> Result<(Status, Result<String, String>), Failure> {
    let (reactor, mut progress) = (client.reactor(), Progress::default());
    let (mut unblocked_at, mut is_first) = (reactor.now(), true);
    let end = loop {
        let status = balance::status(client).await?;
        match if status.version < version { Verdict::Going } else { judge(&status, change) } {
            Verdict::Going => unblocked_at = reactor.now(),
            Verdict::Blocked(_) if reactor.now() < unblocked_at + patience => {}
            Verdict::Blocked(why) | Verdict::Failed(why) => break (status, Err(why)),
            Verdict::Done(summary) => break (status, Ok(summary)),
        }
        // The first status is from before the balancer has reacted.
        if !std::mem::take(&mut is_first) {
            progress.show(&status, reactor.now());
        }
        reactor.sleep(POLL_INTERVAL).await;
    };
    overwrite_line("");
    Ok(end)
}

fn judge(status: &Status, change: Option<Change>) -> Verdict {
    let unless = |is_going: bool, summary: String| {
        if is_going { Verdict::Going } else { Verdict::Done(summary) }
    };
    let leaving = status.brokers.iter().find(|it| it.state == BrokerState::Decommissioning);
    match change {
        Some(Change::Decommission(id)) => judge_decommission(status, id),
        Some(Change::StartMaintenance(id)) => judge_maintenance(status, id),
        Some(Change::EndMaintenance(id) | Change::CancelDecommission(id)) => {
            judge_return(status, id)
        }
        Some(Change::CancelRebalance) => {
            let optional = [Reason::Disk, Reason::Rack, Reason::Load];
            let is_reverting = status.moves.iter().any(|it| optional.contains(&it.reason));
            unless(is_reverting, "no rebalance is running any more".to_owned())
        }
        _ if status.paused.is_some() && status.moves.is_empty() => Verdict::Blocked(
            "the rebalance is paused; it resumes by itself, and --cancel ends it".to_owned(),
        ),
        Some(_) => unless(status.rebalancing, text::completed(status)),
        None => match leaving {
            Some(broker) => judge_decommission(status, broker.id),
            None => unless(text::is_busy(status), text::summary(status)),
        },
    }
}

fn judge_decommission(status: &Status, id: i32) -> Verdict {
    // A move of the balancer may free the disk space that a blocked replica needs.
    let matters =
        |it: &&Move| it.reason != Reason::Manual || it.from.contains(&id) || it.to.contains(&id);
    let moves: Vec<_> = status.moves.iter().filter(matters).collect();
    let is_blocked = status.blocked.iter().any(|blocked| blocked.broker == id)
        && (status.queued_moves == 0 || moves.iter().any(|it| it.reason != Reason::Manual))
        && moves.iter().all(|moving| moving.stuck.is_some());
    match status.brokers.iter().find(|broker| broker.id == id).map(|broker| broker.state) {
        Some(BrokerState::Decommissioning) if is_blocked => Verdict::Blocked(format!(
            "broker {id} still has the listed replicas; the cluster moves them as soon as it can"
        )),
        Some(BrokerState::Decommissioning) => Verdict::Going,
        Some(BrokerState::Decommissioned) | None => {
            Verdict::Done(format!("broker {id} has no replicas"))
        }
        Some(_) => Verdict::Failed("the decommission was cancelled".to_owned()),
    }
}

fn judge_maintenance(status: &Status, id: i32) -> Verdict {
    let found =
        status.brokers.iter().find(|it| it.id == id && it.state == BrokerState::Maintenance);
    let Some(broker) = found else {
        return Verdict::Failed(
            "the broker's maintenance was ended while this command was waiting".into(),
        );
    };
    // A broker that has just died is in the ISRs until it is fenced.
    let is_silent =
        |it: &&BrokerStatus| it.id != id && it.live && it.replicas > 0 && it.size_bytes.is_none();
    if status.blocked.iter().any(|blocked| blocked.broker == id) {
        Verdict::Blocked(format!(
            "broker {id} is in maintenance, but stopping it would cause an outage of the listed \
             partitions; --end ends the maintenance"
        ))
    } else if let Some(silent) = status.brokers.iter().find(is_silent) {
        Verdict::Blocked(format!(
            "broker {id} is in maintenance, but broker {} does not respond; --end ends the \
             maintenance",
            silent.id
        ))
    } else if broker.leaders > 0 {
        Verdict::Going
    } else {
        Verdict::Done(format!("broker {id} leads no partitions, and can be stopped"))
    }
}

fn judge_return(status: &Status, id: i32) -> Verdict {
    let Some(broker) = status.brokers.iter().find(|broker| broker.id == id) else {
        return Verdict::Failed(format!("broker {id} was unregistered"));
    };
    let mut off = status.moves.iter().filter(|it| it.from.contains(&id) && !it.to.contains(&id));
    let lagging = status.blocked.iter().find(|blocked| blocked.broker == id);
    match broker.state {
        BrokerState::Returning if broker.live => match lagging {
            Some(Blocked { topic, partition, reason, .. }) => {
                Verdict::Blocked(format!("broker {id} does not lead {topic}-{partition}: {reason}"))
            }
            None => Verdict::Going,
        },
        BrokerState::Returning => {
            Verdict::Blocked(format!("broker {id} is down; it leads again once it is started"))
        }
        BrokerState::Active if off.any(|it| it.reason == Reason::Decommission) => Verdict::Going,
        BrokerState::Active => Verdict::Done(format!("broker {id} is in service")),
        state => Verdict::Failed(format!("the state of broker {id} is still {state}")),
    }
}

/// Takes the last step of a change, and returns what the operator has left to do.
async fn conclude(client: &Client, status: &Status, change: Change) -> Result<String, Failure> {
    let (Change::Decommission(id) | Change::StartMaintenance(id)) = change else {
        return Ok(String::new());
    };
    let voters = quorum::voters(client).await?;
    let majority = quorum::check_majority(&voters, &status.brokers, id);
    if change == Change::StartMaintenance(id) {
        majority.map_err(|why| format!("broker {id} is in maintenance, but {why}"))?;
        return Ok(String::new());
    }
    let mut rest = match status.brokers.iter().find(|broker| broker.id == id) {
        Some(broker) if broker.live => {
            majority
                .map_err(|why| format!("broker {id} has no replicas, but do not stop it: {why}"))?;
            "; stop it, and run this command again to unregister it".to_owned()
        }
        Some(_) => {
            balance::unregister(client, id).await?;
            ", and is unregistered".to_owned()
        }
        None => String::new(),
    };
    if voters.iter().any(|voter| voter.id == id) {
        rest +=
            &format!("\nit is still a controller voter: run `ringlane cluster voters remove {id}`");
    }
    Ok(rest)
}

/// Writes the progress, and each obstacle once, to standard error.
#[derive(Default)]
struct Progress {
    obstacles: BTreeSet<String>,
    next_line: Option<Instant>,
}

impl Progress {
    fn show(&mut self, status: &Status, now: Instant) {
        let stuck = status.moves.iter().filter_map(|it| {
            Some(format!("{}-{} is stuck: {}", it.topic, it.partition, it.stuck.as_ref()?))
        });
        let blocked = status
            .blocked
            .first()
            .map(|it| format!("some partitions still depend on broker {}", it.broker));
        let before = std::mem::replace(&mut self.obstacles, stuck.chain(blocked).collect());
        self.obstacles.difference(&before).for_each(eprint_line);
        if io::stderr().is_terminal() {
            overwrite_line(&text::progress(status));
        } else if now >= *self.next_line.get_or_insert(now + LINE_INTERVAL) {
            self.next_line = None;
            eprint_line(text::progress(status));
        }
    }
}
