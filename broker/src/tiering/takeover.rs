//! Takes a store over in two steps. The first compares all topics with the store, and changes
//! nothing. The second happens only if no topic has a gap, and ends with the claim that lets this
//! cluster write and delete.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::remote::{PollTakeOver, TakeOverReport};
use ringlane_config::TopicConfig;
use ringlane_controller::{ClusterImage, Command, Topic};
use ringlane_reactor::Queue;
use ringlane_remote::{Deletions, Error, catalog};
use tracing::info;

use super::later_changes::{self, Changes};
use super::survey::{Finding, Survey};
use super::{ownership, restore};
use crate::cluster;
use crate::shard::Shard;
use crate::shard::tiering::TakeoverPlan;

const TOPICS_AT_ONCE: usize = 4;

/// Returns what the takeover would do. `progress` counts the topics that are done, and all.
pub(crate) async fn plan(
    shard: &Rc<Shard>,
    call: PollTakeOver,
    progress: Rc<Cell<(u64, u64)>>,
) -> Result<TakeoverPlan, Error> {
    let unavailable = |_| Error::NotCommitted("it is unavailable".to_owned());
    cluster::catch_up(shard).await.map_err(unavailable)?;
    let (standing, store) = (ownership::standing(shard).await?, ownership::cache(shard)?.store());
    let (stored, deletions) = (catalog::topic_names(store).await?, Deletions::load(store).await?);
    let image = shard.image.current();
    let wanted = BTreeSet::from_iter(call.topics.clone().unwrap_or_else(|| stored.clone()));
    // The store's retention and uploads concern these, whether they are wanted or not.
    let mut names = wanted.clone();
    names.extend(stored.into_iter().filter(|name| image.topic(name).is_some()));
    names.extend(image.topics().filter(|it| is_tiered(shard, it)).map(|it| it.name.clone()));
    progress.set((0, names.len() as u64));
    let timeout = Duration::from_millis(call.timeout_ms);
    let (shared, restore) = (shard.clone(), call.restore);
    let survey = Rc::new(Survey { shard: shared, restore, wanted, standing, deletions, timeout });
    let own = survey.clone();
    let examine = async move |name: String| {
        let finding = own.examine(&name).await;
        progress.update(|(done, all)| (done + 1, all));
        (name, finding)
    };
    let names = Vec::from_iter(names);
    let findings = shard.reactor.for_each(Queue::Replication, TOPICS_AT_ONCE, names, examine).await;
    let (mut plan, mut image) = (TakeoverPlan::default(), (*shard.image.current()).clone());
    plan.report.was_owner = standing.is_owner;
    for (name, finding) in findings {
        let added = finding.and_then(|it| add(&survey, &mut plan, &mut image, &name, it));
        if let Err(error) = added {
            plan.report.gaps.push((name.clone(), error.to_string()));
            let is_at_risk = |it: &&Topic| call.accept_gaps && is_tiered(shard, it);
            let own = image.topic(&name).map(|it| &**it).filter(is_at_risk);
            if let Some(own) = own.filter(|_| standing.is_copy && !standing.is_owner) {
                add_changes(&mut plan, &name, Changes::keeping_all(own));
            }
        }
        shard.reactor.yield_if_due().await;
    }
    Ok(plan)
}

fn is_tiered(shard: &Shard, topic: &Topic) -> bool {
    TopicConfig::resolve(&shard.current_settings(), &topic.configs).remote_storage_enable
}

/// Adds a topic to the plan and to the `image` that the plan leads to, if the controller would
/// accept all its commands.
fn add(
    survey: &Survey,
    plan: &mut TakeoverPlan,
    image: &mut ClusterImage,
    name: &str,
    finding: Finding,
) -> Result<(), Error> {
    let Finding { changes, gaps, mut summary, absent } = finding;
    let mut next = changes.commands.iter().try_fold(image.clone(), rehearse)?;
    if let Some(stored) = absent {
        let topic = restore::new_topic(&survey.shard, &next, &stored, &survey.restore)?;
        next = rehearse(next, &Command::CreateTopics(vec![topic.clone()]))?;
        summary = Some(restore::summary_of_new(&next, &stored, &topic));
        // The others are created by calls of their own. This one's clients must not find its name
        // free, and create it.
        plan.replacements.extend(image.topic(name).map(|_| (topic, stored)));
    }
    *image = next;
    add_changes(plan, name, changes);
    plan.report.gaps.extend(gaps.into_iter().map(|gap| (name.to_owned(), gap)));
    plan.report.topics.extend(summary);
    Ok(())
}

fn add_changes(plan: &mut TakeoverPlan, name: &str, changes: Changes) {
    plan.commands.extend(changes.commands);
    plan.report.changes.extend(changes.notes.into_iter().map(|note| (name.to_owned(), note)));
}

fn rehearse(image: ClusterImage, command: &Command) -> Result<ClusterImage, Error> {
    let version = image.version() + 1;
    let (next, outcome) = ringlane_controller::apply(image, version, command);
    later_changes::refusal(outcome).map_or(Ok(next), |error| Err(Error::Config(error.to_string())))
}

/// Carries `plan` out, unless `call` is a dry run or does not accept its gaps.
pub(crate) async fn finish(
    shard: &Rc<Shard>,
    call: &PollTakeOver,
    plan: TakeoverPlan,
) -> Result<TakeOverReport, Error> {
    let TakeoverPlan { commands, replacements, mut report } = plan;
    if call.restore.dry_run || !report.gaps.is_empty() && !call.accept_gaps {
        return Ok(report);
    }
    let adopt = async {
        later_changes::submit_all(shard, commands).await?;
        for (topic, stored) in replacements {
            restore::submit_new(shard, topic, *stored).await?;
        }
        Ok(())
    };
    ownership::take_over(shard, Box::pin(adopt)).await?;
    for (topic, change) in &report.changes {
        info!(%topic, "this cluster has taken the remote store over: {change}");
    }
    report.is_taken = true;
    Ok(report)
}
