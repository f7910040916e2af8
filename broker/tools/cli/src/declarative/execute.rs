//! Has the cluster validate a plan, and carries it out.

use ringlane_acl::Acl;
use ringlane_acl::matching::{self, NeverMatches};
use ringlane_client::rules::{Rule, SetRule};
use ringlane_client::{Admin, Client, ConfigChange, ConfigResource, Error, ScramUsers, manage};
use ringlane_command::failure::Failure;
use ringlane_command::output::{eprint_line, overwrite_line};
use ringlane_wire::ErrorCode;

use super::plan::Plan;
use super::step::{Step, TopicChange};
use super::{outages, rules};
use crate::topic::{replicas, validate};
use crate::user::{ITERATIONS_DEFAULT, delete_one};
use crate::{acl, quota};

/// Keeps one request small.
const ACLS_AT_ONCE: usize = 500;

/// Returns the warnings of the steps, or the first error of one. A rollback leaves a step with
/// either out of the plan instead.
pub(super) async fn validate(
    client: &Client,
    plan: &mut Plan,
    is_rollback: bool,
) -> Result<Vec<String>, Failure> {
    let mut warnings = Vec::new();
    let mut left_out = Vec::new();
    let new_rules = Vec::from_iter(plan.steps.iter().filter_map(Step::rule));
    for (at, step) in plan.steps.iter().enumerate() {
        overwrite_line(&format!("validating {} of {}", at + 1, plan.steps.len()));
        let obstacle = match validate_step(client, step, &new_rules).await {
            Ok(own) if !is_rollback || own.is_empty() => {
                warnings.extend(own);
                continue;
            }
            Ok(own) => own.join("; "),
            Err(failure) if is_rollback => failure.to_string(),
            Err(failure) => return Err(failure),
        };
        let [action, kind, name, _] = &step.rows()[0];
        plan.notes.push(format!("the rollback does not {action} the {kind} {name}: {obstacle}"));
        left_out.push(at);
    }
    left_out.into_iter().rev().for_each(|at| drop(plan.steps.remove(at)));
    overwrite_line("");
    rules::check(client, &plan.steps).await?;
    Ok(warnings)
}

/// Checks a step. Kafka's API has a dry run only for those of topics and quotas.
async fn validate_step(
    client: &Client,
    step: &Step,
    new_rules: &[&Rule],
) -> Result<Vec<String>, Failure> {
    // The cluster judges by its present rules. `rules::check` has the new ones.
    let judged = |topic: &str, result: Result<(), Error>| match result {
        Err(error)
            if error.code() == Some(ErrorCode::POLICY_VIOLATION)
                && new_rules.iter().any(|rule| topic.starts_with(&rule.prefix)) =>
        {
            Ok(())
        }
        result => result,
    };
    let refuse = |error: NeverMatches| {
        let [_, kind, name, change] = &step.rows()[0];
        Failure::from(format!("the {kind} of {name:?} ({change}): {error}"))
    };
    match step {
        Step::Grant(acl) => matching::check_acl(acl).map_err(refuse)?,
        Step::SetPassword { user, login: None, .. } => {
            matching::check_user(user).map_err(refuse)?
        }
        Step::SetRule { after, .. } => {
            manage::call(client, &SetRule { rule: after.clone(), validate_only: true }).await?;
        }
        Step::CreateTopic(topic) => judged(&topic.name, validate::creation(client, topic).await)?,
        Step::AlterTopic(change) => {
            validate_change(client, change, judged).await?;
            return Ok(outages::warnings(client, change).await?);
        }
        Step::SetQuota { user, key, after, .. } => {
            quota::alter_user(client, user, (key, *after), true).await?;
        }
        _ => {}
    }
    Ok(Vec::new())
}

async fn validate_change(
    client: &Client,
    change: &TopicChange,
    judged: impl Fn(&str, Result<(), Error>) -> Result<(), Error>,
) -> Result<(), Failure> {
    let TopicChange { name, set, unset, .. } = change;
    if !set.is_empty() || !unset.is_empty() {
        judged(name, validate::settings(client, name, set, unset).await)?;
    }
    if let Some(count) = change.partitions {
        judged(name, validate::partitions(client, name, count).await)?;
    }
    if let Some(factor) = change.replicas {
        let minimum = replicas::new_minimum(client, set, unset, false).await;
        replicas::plan_factor(client, std::slice::from_ref(name), factor as usize, minimum).await?;
    }
    Ok(())
}

/// Stops at the first failure. Another run goes on from there, because it plans again.
pub(super) async fn carry_out(client: &Client, steps: &[Step]) -> Result<(), Failure> {
    let are_batched = |a: &Step, b: &Step| acl_of(a).is_some() && a.phase() == b.phase();
    let mut done = 0;
    for batch in steps.chunk_by(are_batched).flat_map(|all| all.chunks(ACLS_AT_ONCE)) {
        overwrite_line(&format!("applying {} of {}", done + 1, steps.len()));
        let stopped = format!(
            "{done} of {} steps were done; run the command again to apply the rest",
            steps.len()
        );
        take(client, batch).await.map_err(|failure| failure.and(&stopped))?;
        done += batch.len();
    }
    overwrite_line("");
    Ok(())
}

fn acl_of(step: &Step) -> Option<&Acl> {
    if let Step::Grant(acl) | Step::Revoke(acl) = step { Some(acl) } else { None }
}

/// `batch` is one step, or several that all grant or all revoke.
async fn take(client: &Client, batch: &[Step]) -> Result<(), Failure> {
    let (admin, users) = (Admin::new(client), ScramUsers::new(client));
    let acls = batch.iter().filter_map(acl_of);
    match &batch[0] {
        Step::SetRule { after, .. } => {
            manage::call(client, &SetRule { rule: after.clone(), validate_only: false }).await?;
        }
        Step::CreateTopic(topic) => _ = admin.create_topic(topic).await?,
        Step::AlterTopic(change) => alter(client, change).await?,
        Step::Grant(_) => acl::requests::create(client, &Vec::from_iter(acls.cloned())).await?,
        Step::Revoke(_) => {
            acl::requests::delete(client, &Vec::from_iter(acls.map(Acl::filter))).await?;
        }
        Step::SetPassword { user, hash, password, .. } => {
            users.set(user, &[(*hash, ITERATIONS_DEFAULT)], password.expose(), drop).await?;
        }
        Step::SetQuota { user, key, after, .. } => {
            quota::alter_user(client, user, (key, *after), false).await?;
        }
        Step::DeleteCredential { user, hash } => delete_one(&users, user, Some(*hash)).await?,
        Step::DeleteTopic(name) => admin.delete_topic(name).await?,
    }
    Ok(())
}

async fn alter(client: &Client, change: &TopicChange) -> Result<(), Failure> {
    let (admin, name) = (Admin::new(client), &change.name);
    let set = change.set.iter().cloned().map(|(key, value)| ConfigChange::Set(key, value));
    let changes: Vec<_> =
        set.chain(change.unset.iter().cloned().map(ConfigChange::Delete)).collect();
    if !changes.is_empty() {
        admin.alter_configs(&ConfigResource::Topic(name.clone()), &changes).await?;
    }
    if let Some(count) = change.partitions {
        admin.create_partitions(name, count).await?;
    }
    if let Some(factor) = change.replicas {
        let minimum = replicas::new_minimum(client, &change.set, &change.unset, false).await;
        let names = std::slice::from_ref(name);
        let moves = replicas::plan_factor(client, names, factor as usize, minimum).await?;
        replicas::start(client, &moves, minimum).await?;
        eprint_line(format!(
            "the replicas of {name} are changing; `ringlane cluster moves` shows the progress"
        ));
    }
    Ok(())
}
