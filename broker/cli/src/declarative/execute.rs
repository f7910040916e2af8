//! Has the cluster validate a plan, and carries it out.

use ringlane_acl::Acl;
use ringlane_client::{Admin, Client, ConfigChange, ConfigResource, ScramUsers};

use super::plan::{Step, TopicChange};
use crate::failure::Failure;
use crate::output::{overwrite_line, tell};
use crate::topic::{replicas, validate};
use crate::user::ITERATIONS_DEFAULT;
use crate::{acl, quota};

/// Keeps one request small.
const ACLS_AT_ONCE: usize = 500;

/// Checks the steps for which Kafka's API has a dry run: those of topics and quotas.
pub(super) async fn validate(client: &Client, steps: &[Step]) -> Result<(), Failure> {
    for (at, step) in steps.iter().enumerate() {
        overwrite_line(&format!("validating {} of {}", at + 1, steps.len()));
        match step {
            Step::CreateTopic(topic) => validate::creation(client, topic).await?,
            Step::AlterTopic(change) => validate_change(client, change).await?,
            Step::SetQuota { user, key, after, .. } => {
                quota::alter_user(client, user, (key, *after), true).await?;
            }
            _ => {}
        }
    }
    overwrite_line("");
    Ok(())
}

async fn validate_change(client: &Client, change: &TopicChange) -> Result<(), Failure> {
    let TopicChange { name, set, unset, .. } = change;
    if !set.is_empty() || !unset.is_empty() {
        validate::settings(client, name, set, unset).await?;
    }
    if let Some(count) = change.partitions {
        validate::partitions(client, name, count).await?;
    }
    if let Some(factor) = change.replicas {
        let minimum = replicas::new_minimum(client, set, unset).await;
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
        let stopped =
            format!("{done} of {} steps were done; run it again for the rest", steps.len());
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
        Step::CreateTopic(topic) => _ = admin.create_topic(topic).await?,
        Step::AlterTopic(change) => alter(client, change).await?,
        Step::Grant(_) => acl::requests::create(client, &Vec::from_iter(acls.cloned())).await?,
        Step::Revoke(_) => {
            acl::requests::delete(client, &Vec::from_iter(acls.map(Acl::filter))).await?;
        }
        Step::SetPassword { user, hash, password, .. } => {
            users.set(user, *hash, password.expose(), ITERATIONS_DEFAULT).await?;
        }
        Step::SetQuota { user, key, after, .. } => {
            quota::alter_user(client, user, (key, *after), false).await?;
        }
        Step::DeleteCredential { user, hash } => users.delete(user, *hash).await?,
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
        let minimum = replicas::new_minimum(client, &change.set, &change.unset).await;
        let names = std::slice::from_ref(name);
        let moves = replicas::plan_factor(client, names, factor as usize, minimum).await?;
        replicas::start(client, &moves, minimum).await?;
        tell(format!(
            "the replicas of {name} are changing; `ringlane cluster moves` shows how far"
        ));
    }
    Ok(())
}
