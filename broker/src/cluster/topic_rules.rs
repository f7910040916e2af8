//! Proposes a client's command that the rules for topics concern (`ringlane_admin::rules`).

use ringlane_admin::Mode;
use ringlane_admin::rules::{Screen, Screened};
use ringlane_config::DEAD_LETTERS_TOPIC;
use ringlane_controller::{Command, CommandError, ControllerError, Outcome};

use super::forwarding::{self, OnFailover};
use crate::coordinator::internal_topic;
use crate::shard::Shard;

/// A command is repeated only because another broker's has succeeded.
const ATTEMPTS_MAX: usize = 100;

/// Returns whether no rule holds for a topic, because the brokers create it for themselves.
pub(crate) fn is_exempt(name: &str) -> bool {
    internal_topic(name).is_some() || [ringlane_registry::TOPIC, DEAD_LETTERS_TOPIC].contains(&name)
}

/// Like [`forwarding::propose`], with POLICY_VIOLATION for the items that break a rule.
pub(super) async fn propose(
    shard: &Shard,
    how: (Mode, OnFailover),
    command: Command,
) -> Result<Outcome, ControllerError> {
    let controller = shard.controller();
    if how.0 == Mode::Carry {
        // Another broker may have changed a topic or a rule a moment ago.
        forwarding::propose(shard, how, super::NO_CHANGE, Vec::new()).await?;
    }
    let before = controller.image();
    // This broker's commands would only refuse each other.
    let mut turn = match how.0 {
        Mode::Carry => Some(shard.cluster.budget_turn.acquire().await),
        Mode::Validate => None,
    };
    for attempt in 0..ATTEMPTS_MAX {
        let (image, whole) = (controller.image(), command.clone());
        let (settings, is_large) = (shard.settings(&image), image.is_large());
        let screen = move || Screen::new((&image, &settings), is_exempt, Vec::new()).command(whole);
        let Screened { command: rest, errors, guards } =
            shard.reactor.offload(is_large, screen).await;
        turn.take_if(|_| guards.is_empty());
        // An empty command need not be written.
        let mode = if errors.has_all() { Mode::Validate } else { how.0 };
        let outcome = forwarding::propose(shard, (mode, how.1), rest, guards).await?;
        if outcome != Outcome::Refused(CommandError::InvalidUpdateVersion) {
            let mut outcome = errors.merge(outcome);
            if attempt > 0 {
                // The conflict may have been with its own first copy, before a failover.
                forwarding::credit_first_attempt(
                    &command,
                    (&before, &controller.image()),
                    &mut outcome,
                );
            }
            return Ok(outcome);
        }
    }
    Err(ControllerError::Refused("other brokers keep changing topics under the same rule".into()))
}
