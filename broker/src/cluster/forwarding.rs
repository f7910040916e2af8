//! Carries a client's command across a failover of the controller. As a Kafka broker does, it sends
//! the command again, although the old controller may have committed it.

use std::cell::Cell;
use std::time::Duration;

use ringlane_admin::Mode;
use ringlane_controller::{
    ClusterImage, Command, CommandError, Controller, ControllerError, CreatedTopic, Extension,
    GuardedCommand, Misplaced, Outcome, RecordChange, avoid_cordoned, new_topics,
};

use crate::coordinator::internal_topic;
use crate::shard::Shard;

/// Covers an election after the longest lease.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(12);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// What happens to a command to which the active controller does not respond.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OnFailover {
    /// It fails, and the caller decides.
    Fail,
    /// It is sent once more, to the next active controller.
    Resend,
}

/// Calls `submit` on the controller's shard. It is never repeated at the same controller, where the
/// first copy could still take effect after the client's next command.
pub(super) async fn submit(
    shard: &Shard,
    submit: impl AsyncFn() -> Result<Outcome, ControllerError>,
) -> Result<Outcome, ControllerError> {
    let (term, began) = (shard.controller().quorum().term, shard.reactor.now());
    let result = submit().await;
    if !matches!(result, Err(ControllerError::Unanswered(_))) {
        return result;
    }
    while shard.reactor.now() < began + SUCCESSOR_TIMEOUT {
        let quorum = shard.controller().quorum();
        if quorum.term > term && quorum.active.is_some() {
            return submit().await;
        }
        shard.reactor.sleep(POLL_INTERVAL).await;
    }
    result
}

/// Gives the controller `command`, changed so that it adds no replica to a cordoned broker. With
/// `guards`, it is refused whole unless those succeed.
pub(super) async fn propose(
    shard: &Shard,
    how: (Mode, OnFailover),
    command: Command,
    guards: Vec<RecordChange>,
) -> Result<Outcome, ControllerError> {
    let places = matches!(command, Command::CreateTopics(_) | Command::CreatePartitions(_));
    let original = places.then(|| command.clone());
    let mut outcome = place_and_submit(shard, how, command, guards).await?;
    if let Some((misplaced, again)) = original.and_then(|it| Misplaced::find(it, &outcome)) {
        // The guards have succeeded for these items too.
        let second = Box::pin(place_and_submit(shard, how, again, Vec::new())).await?;
        misplaced.merge(&mut outcome, second);
    }
    Ok(outcome)
}

async fn place_and_submit(
    shard: &Shard,
    (mode, on_failover): (Mode, OnFailover),
    command: Command,
    mut guards: Vec<RecordChange>,
) -> Result<Outcome, ControllerError> {
    let controller = shard.controller();
    let is_internal =
        |name: &str| internal_topic(name).is_some() || name == ringlane_registry::TOPIC;
    let (command, errors) = avoid_cordoned(&controller.image(), command, is_internal);
    guards.extend(new_topics::marks(&controller.image(), &command));
    let outcome = match (mode, on_failover) {
        (Mode::Validate, _) => controller.validate(&command),
        (Mode::Carry, OnFailover::Fail) => submit_once(controller, command, guards).await?,
        (Mode::Carry, OnFailover::Resend) => submit_command(shard, &command, &guards).await?,
    };
    Ok(errors.merge(outcome))
}

async fn submit_once(
    controller: &Controller,
    command: Command,
    guards: Vec<RecordChange>,
) -> Result<Outcome, ControllerError> {
    if guards.is_empty() {
        return controller.submit(command).await;
    }
    controller.submit_extension(Extension::Guarded(GuardedCommand { guards, command })).await
}

/// Like [`submit`]. A change of topics does not fail because its own first copy has succeeded.
async fn submit_command(
    shard: &Shard,
    command: &Command,
    guards: &[RecordChange],
) -> Result<Outcome, ControllerError> {
    let (controller, attempts) = (shard.controller(), Cell::new(0));
    // Other commands can replace much of a large image, which its last owner would have to free.
    let changes_topics = matches!(
        command,
        Command::CreateTopics(_) | Command::DeleteTopics(_) | Command::CreatePartitions(_)
    );
    let before = changes_topics.then(|| controller.image());
    let attempt = async || {
        attempts.update(|count| count + 1);
        submit_once(controller, command.clone(), guards.to_vec()).await
    };
    let mut outcome = submit(shard, attempt).await?;
    if let Some(before) = before.filter(|_| attempts.get() > 1) {
        credit_first_attempt(command, (&before, &controller.image()), &mut outcome);
    }
    Ok(outcome)
}

/// Replaces the errors of a repeated command where the images show that it has had its effect.
pub(super) fn credit_first_attempt(
    command: &Command,
    (before, after): (&ClusterImage, &ClusterImage),
    outcome: &mut Outcome,
) {
    match (command, outcome) {
        (Command::CreateTopics(topics), Outcome::TopicsCreated(results)) => {
            for (new, result) in topics.iter().zip(results).filter(|(_, result)| result.is_err()) {
                // The id was drawn for this request, so no other client's topic has it.
                let Some(topic) = after.topic_by_id(new.id) else { continue };
                *result = Ok(CreatedTopic {
                    name: topic.name.clone(),
                    id: topic.id,
                    partition_count: topic.partitions.len() as i32,
                    replication_factor: topic.partitions[0].replicas.len() as i16,
                });
            }
        }
        (Command::DeleteTopics(ids), Outcome::TopicsDeleted(results)) => {
            for (id, result) in ids.iter().zip(results) {
                if let (Err(CommandError::UnknownTopicId), Some(topic)) =
                    (&result, before.topic_by_id(*id))
                {
                    *result = Ok(topic.name.clone());
                }
            }
        }
        (Command::CreatePartitions(topics), Outcome::PartitionsCreated(results)) => {
            for (new, result) in topics.iter().zip(results) {
                let [old, now] = [before, after].map(|image| {
                    image.topic(&new.topic).map(|topic| topic.partitions.len() as i32)
                });
                if old.is_some_and(|count| count < new.total_count) && now == Some(new.total_count)
                {
                    *result = Ok(());
                }
            }
        }
        _ => {}
    }
}
