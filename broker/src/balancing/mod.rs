//! Runs the state machine of the crate `broker/core/balancer`, on the lowest live broker.

mod cordons;
mod growth;
pub(crate) mod health;
pub(crate) mod survey;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_balancer::{Balancer, Next, Settings, manual};
use ringlane_controller::{
    BalanceAction, BalanceStep, ClusterImage, Command, Extension, Outcome, Reassignment,
};
use tracing::{debug, info};

use crate::shard::Shard;
pub(crate) use growth::grow_topics;

/// Brokers take their new roles in the pause after a step.
const STEP_PAUSE: Duration = Duration::from_millis(100);

pub(crate) fn settings(shard: &Shard, image: &ClusterImage) -> Settings {
    let (config, mut settings) = (shard.settings(image), Settings::default());
    let duration = |ms: i64| Duration::from_millis(ms.unsigned_abs());
    settings.continuous = config.balance_continuous;
    settings.interval = duration(config.balance_interval_ms);
    settings.dead_broker_timeout = duration(config.balance_dead_broker_ms);
    settings.disk_max_percent = config.balance_disk_max_percent.unsigned_abs().into();
    settings.moves_max = config.balance_moves_max.unsigned_abs() as usize;
    let rate = config.balance_throttled_rate;
    settings.throttle = (rate < i64::MAX).then_some(rate.unsigned_abs());
    settings
}

/// Runs on the controller's shard as long as it lives.
pub(crate) async fn run(shard: Rc<Shard>) {
    let mut balancer = Balancer::default();
    loop {
        let (changed, image) = (shard.controller().changed(), shard.controller().image());
        if cordons::announce(&shard, &image).await {
            continue;
        }
        let is_runner = Balancer::runner(&image) == Some(shard.broker());
        if !is_runner {
            balancer = Balancer::default();
            changed.await;
            continue;
        }
        let settings = settings(&shard, &image);
        let next;
        let (basis, now) = (image.clone(), survey::now(&shard));
        let decide = move || (balancer.next(&basis, &settings, now), balancer);
        (next, balancer) = shard.reactor.offload(image.is_large(), decide).await;
        match next {
            Next::Idle => changed.await,
            Next::Wait(time) => shard.reactor.sleep(time).await,
            Next::Survey => {
                balancer = Box::pin(plan(&shard, image, settings, balancer)).await;
                let redirects = balancer.take_redirects(&shard.controller().image());
                Box::pin(redirect(&shard, redirects)).await;
            }
            Next::Submit(step) => {
                if !Box::pin(submit(&shard, &image, step)).await {
                    balancer.replan();
                }
                shard.reactor.sleep(STEP_PAUSE).await;
            }
        }
    }
}

async fn plan(
    shard: &Rc<Shard>,
    image: Arc<ClusterImage>,
    settings: Settings,
    mut balancer: Balancer,
) -> Balancer {
    let survey = survey::take(shard, &image, false).await;
    let planned = shard.reactor.blocking(move || {
        balancer.surveyed(&image, &settings, survey);
        balancer
    });
    let planned = planned.await;
    shard.reactor.sleep(STEP_PAUSE).await;
    // Without a thread it starts over, as after a failover.
    planned.unwrap_or_default()
}

/// After a failure the next plan has the same redirects.
async fn redirect(shard: &Rc<Shard>, reassignments: Vec<Reassignment>) {
    if reassignments.is_empty() {
        return;
    }
    let records = manual::carry_over(&shard.controller().image(), &reassignments);
    if !records.is_empty() {
        let marks = Extension::Balance(BalanceStep { records, actions: Vec::new() });
        if !matches!(shard.controller().submit_extension(marks).await, Ok(Outcome::Done)) {
            return debug!(
                "the balancer could not throttle the reassignments that it redirects, and will \
                 plan again"
            );
        }
    }
    let command =
        Command::Reassign { may_change_replication: true, reassignments: reassignments.clone() };
    let results = match crate::cluster::submit(shard, command).await {
        Ok(Outcome::Reassigned(results)) => results,
        _ => {
            return debug!(
                "the balancer could not redirect reassignments to other brokers, and will plan \
                 again"
            );
        }
    };
    for (Reassignment { topic, partition, brokers }, result) in
        reassignments.into_iter().zip(results)
    {
        let (partition, to) =
            (partition.0, Vec::from_iter(brokers.iter().flatten().map(|id| id.0)));
        match result {
            Ok(()) => info!(
                topic,
                partition,
                ?to,
                "the balancer changed the target replicas of a reassignment"
            ),
            Err(error) => debug!(
                topic,
                partition,
                ?error,
                "the balancer could not change the target replicas of a reassignment"
            ),
        }
    }
}

/// Returns whether the step was applied.
async fn submit(shard: &Rc<Shard>, image: &ClusterImage, mut step: BalanceStep) -> bool {
    let broker_of = |action: &BalanceAction| match action {
        BalanceAction::MoveCore(replica, _) => Some(replica.broker),
        _ => None,
    };
    let brokers = step.actions.iter().filter_map(|(_, action)| broker_of(action)).collect();
    let prepared = survey::checkpoint_brokers(shard, brokers).await;
    step.actions.retain(|(_, action)| broker_of(action).is_none_or(|it| prepared.contains(&it)));
    let outcome = shard.controller().submit_extension(Extension::Balance(step.clone())).await;
    let is_applied = matches!(outcome, Ok(Outcome::Done));
    if is_applied {
        log(image, &step);
    } else {
        debug!(
            ?outcome,
            "the controller did not apply a step of the balancer, which will plan again"
        );
    }
    is_applied
}

fn log(image: &ClusterImage, step: &BalanceStep) {
    for (id, action) in &step.actions {
        let topic = image.topic_by_id(id.topic).map(|topic| topic.name.as_str());
        let partition = id.partition.0;
        match action {
            BalanceAction::Start { from, to } if from != to => {
                let [from, to] = [from, to].map(|all| Vec::from_iter(all.iter().map(|id| id.0)));
                info!(
                    topic,
                    partition,
                    ?from,
                    ?to,
                    "the balancer started a partition reassignment"
                );
            }
            BalanceAction::Revert(_) => {
                info!(topic, partition, "the balancer is reverting a partition reassignment")
            }
            _ => {}
        }
    }
}
