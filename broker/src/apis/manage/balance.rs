//! The calls of the balancer: for operators, and between brokers.

use std::collections::BTreeMap;

use ringlane_acl::Resource;
use ringlane_balancer::disks::{DescribeHomes, Homes};
use ringlane_balancer::health::{blocked_by_lag, is_any_in_maintenance};
use ringlane_balancer::manual::{self, Action};
use ringlane_balancer::{
    ChangeError, Checkpoint, DescribeCatchUps, MEASURING_WINDOW, Measure, Report, Survey,
};
use ringlane_batch::PartitionIndex;
use ringlane_client::balance::{CatchUp, Change, Describe, DryRun, Plan, SetCore, Status};
use ringlane_client::log_dirs::DescribeDeletions;
use ringlane_config::cordons;
use ringlane_controller::{
    BalanceStep, BrokerId, ClusterImage, Command, CommandError, Extension, Outcome, Reassignment,
};
use ringlane_wire::ErrorCode;
use serde_json::{Value, json};

use super::preconditions::Failure;
use crate::apis::admin::alter_replica_log_dirs::move_throttled;
use crate::apis::{Request, errors};
use crate::balancing::{self, health, survey};
use crate::cluster::{self, Mode};
use crate::shard::log_dirs;

/// How often a change is tried while the balancer's own steps come between.
const ATTEMPTS_MAX: usize = 20;

pub(super) async fn change(request: &Request, action: Action) -> Result<Value, Failure> {
    match action {
        Action::Change(change) => {
            let result = submit(request, &|image| ringlane_balancer::change(image, change)).await;
            audited(request, json!(change), result).map(Value::from)
        }
        Action::Throttle(targets) => throttle(request, targets).await.map(|()| Value::Null),
        Action::MoveLogs(path, logs) => Ok(move_throttled(request, &path, &logs).await.into()),
        Action::ListCordoned => {
            let image = request.shard.image.current();
            let ids = image.brokers().map(|broker| broker.id);
            Ok(ids.filter(|id| cordons::is_any_stored(&image, *id)).map(|id| id.0).collect())
        }
    }
}

/// Marks reassignments that the client is about to request, unless one of them would be refused.
async fn throttle(request: &Request, targets: Vec<(String, i32, Vec<i32>)>) -> Result<(), Failure> {
    let (shard, image) = (&request.shard, request.shard.image.current());
    let asked = targets.into_iter().map(|(topic, partition, brokers)| Reassignment {
        topic,
        partition: PartitionIndex(partition),
        brokers: Some(ringlane_admin::brokers_of(request, &image, &brokers)),
    });
    let asked: Vec<_> = asked.collect();
    let command = Command::Reassign { may_change_replication: true, reassignments: asked.clone() };
    let outcome = cluster::forward(shard, Mode::Validate, command).await;
    let results = if let Ok(Outcome::Reassigned(results)) = outcome { results } else { Vec::new() };
    if let Some((it, why)) = asked.iter().zip(results).find_map(|(it, r)| Some((it, r.err()?))) {
        let text = format!("{:.249}-{}: {why}", it.topic, it.partition.0);
        return Err((errors::of_command(&why), text));
    } else if !manual::has_copies(&image, &asked) {
        return Ok(());
    }
    let survey = survey::take(shard, &image, false).await;
    let marks = |image: &ClusterImage| {
        Ok(BalanceStep { records: manual::mark(image, &survey, &asked), actions: Vec::new() })
    };
    let change = json!({ "throttle_reassignments": asked.len() });
    audited(request, change, submit(request, &marks).await).map(drop)
}

pub(super) async fn set_core(request: &Request, asked: SetCore) -> Result<u64, Failure> {
    let step = |image: &ClusterImage| ringlane_balancer::set_core(image, &asked);
    audited(request, json!({ "set_core": asked }), submit(request, &step).await)
}

fn audited(request: &Request, change: Value, result: Result<u64, Failure>) -> Result<u64, Failure> {
    let code = result.as_ref().map_or_else(|failure| failure.0, |_| ErrorCode::NONE);
    request.audit(Resource::CLUSTER, code, || json!({ "balance": change }));
    result
}

async fn submit(
    request: &Request,
    build: &dyn Fn(&ClusterImage) -> Result<BalanceStep, ChangeError>,
) -> Result<u64, Failure> {
    let shard = &request.shard;
    for _ in 0..ATTEMPTS_MAX {
        let step = build(&shard.image.current()).map_err(failure)?;
        match cluster::submit_extension(shard, Extension::Balance(step)).await {
            Ok(Outcome::Done) => return Ok(shard.image.current().version()),
            Ok(Outcome::Refused(CommandError::InvalidUpdateVersion)) => {}
            Ok(Outcome::Refused(why)) => return Err((errors::of_command(&why), why.to_string())),
            _ => break,
        }
    }
    let text = "No active controller responded; the change may still take effect.";
    Err((ErrorCode::REQUEST_TIMED_OUT, text.to_owned()))
}

pub(super) async fn plan(request: &Request, DryRun(change): DryRun) -> Result<Plan, Failure> {
    let shard = &request.shard;
    let (mut image, mut surveys) = (shard.image.current(), <[Survey; 2]>::default());
    ringlane_balancer::change(&image, change).map_err(failure)?;
    let mut lagging = Vec::new();
    if let Change::StartMaintenance(id) = change {
        let conditions = health::conditions(shard, &image).await;
        lagging = blocked_by_lag(&image, &conditions, Some(BrokerId(id)));
    } else {
        surveys[0] = survey::take(shard, &image, false).await;
        shard.reactor.sleep(MEASURING_WINDOW).await;
        image = shard.image.current();
        surveys[1] = survey::take(shard, &image, false).await;
    }
    let settings = balancing::settings(shard, &image);
    let plan = move || ringlane_balancer::dry_run(&image, &settings, &surveys, change);
    let planned = shard.reactor.compute(plan).await;
    let planned = planned.map_err(|error| (ErrorCode::UNKNOWN_SERVER_ERROR, error.to_string()))?;
    let mut plan = planned.map_err(failure)?;
    plan.waits_for_lag = plan.blocked.is_empty() && !lagging.is_empty();
    plan.blocked.extend(lagging);
    Ok(plan)
}

pub(super) async fn status(request: &Request, _: Describe) -> Result<Status, Failure> {
    let (shard, image) = (&request.shard, request.shard.image.current());
    let survey = survey::take(shard, &image, true).await;
    let mut status =
        ringlane_balancer::status(&image, &balancing::settings(shard, &image), &survey);
    status.catching_up = survey::catch_ups(shard, &image).await;
    if is_any_in_maintenance(&image) {
        let conditions = health::conditions(shard, &image).await;
        status.blocked.extend(blocked_by_lag(&image, &conditions, None));
    }
    Ok(status)
}

pub(super) async fn homes(request: &Request, _: DescribeHomes) -> Result<Homes, Failure> {
    let (shard, image) = (&request.shard, request.shard.image.current());
    let (broker, directories) = (shard.broker(), shard.config.log_directories().len());
    let core_count = image.broker(broker).map_or(1, |own| usize::from(own.core_count));
    let of_cores = log_dirs::Homes::new(&shard.logs.numa_nodes.borrow(), core_count, directories);
    let mut homes = Homes::new();
    for topic in image.topics() {
        for (index, partition) in (0..).zip(&topic.partitions) {
            if let Some(core) = partition.core_on(broker)
                && let Some(home) = of_cores.of(usize::from(core.0))
            {
                homes.entry(topic.name.clone()).or_default().insert(index, home);
            }
        }
    }
    Ok(homes)
}

pub(super) async fn measure(request: &Request, call: Measure) -> Result<Report, Failure> {
    Ok(survey::report(&request.shard, call).await)
}

pub(super) async fn catch_ups(
    request: &Request,
    _: DescribeCatchUps,
) -> Result<Vec<CatchUp>, Failure> {
    Ok(survey::own_catch_ups(&request.shard).await)
}

pub(super) async fn deletions(
    request: &Request,
    _: DescribeDeletions,
) -> Result<BTreeMap<String, u64>, Failure> {
    let devices = request.shard.partitions.devices();
    Ok(devices.map(|(path, it)| (path.display().to_string(), it.deletion_backlog())).collect())
}

pub(super) async fn checkpoint(request: &Request, _: Checkpoint) -> Result<(), Failure> {
    survey::checkpoint(&request.shard).await.map_err(|why| (ErrorCode::KAFKA_STORAGE_ERROR, why))
}

fn failure(error: ChangeError) -> Failure {
    let code = match error {
        ChangeError::UnknownBroker(_) => ErrorCode::BROKER_ID_NOT_REGISTERED,
        _ => ErrorCode::INVALID_REQUEST,
    };
    (code, error.to_string())
}
