//! Connects the broker to the controller. It gives every image to every shard. It answers a command
//! only when every shard has applied its outcome, so clients find the answer true.
//!
//! An image is taken in two steps. First every shard takes the roles of its partitions, which needs
//! no disk: an election never waits for one (`roles.rs`). Then logs are opened, created and removed
//! (`logs.rs`).

pub(crate) mod calls;
pub(crate) mod clock_steps;
pub(crate) mod clocks;
pub(crate) mod credentials;
pub(crate) mod features;
mod forwarding;
mod handover;
mod internal_topics;
pub(crate) mod leadership;
pub(crate) mod liveness;
mod log_ends;
mod logs;
pub(crate) mod mirroring;
mod new_topics;
pub(crate) mod nodes;
mod opening;
mod placing;
pub(crate) mod preferred_leaders;
pub(crate) mod producer_ids;
mod recreating;
pub(crate) mod remote_heads;
mod replaced_images;
mod roles;
pub(crate) mod topic_creation;
pub(crate) mod topic_rules;
mod unfinished_resets;
mod unsynced;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_admin::rules;
use ringlane_controller::{
    BrokerId, ClusterImage, Command, Controller, ControllerError, Extension, Outcome, TopicDelta,
};
use ringlane_reactor::{Instant, Queue};
use tracing::error;

pub(crate) use self::forwarding::OnFailover;
use self::replaced_images::ReplacedImages;
use crate::shard::{CONTROLLER_SHARD, Shard};

pub(crate) use internal_topics::grow_internal_topics;
pub(crate) use log_ends::report_log_ends;
pub(crate) use new_topics::unmark_old_topics;
pub(crate) use recreating::recreate_log;
pub(crate) use ringlane_admin::{ControllerUnavailable, Mode};
pub(crate) use unsynced::confirm_synced_topics;

/// How often to look whether there is space for logs that found none.
const SPACE_INTERVAL: Duration = Duration::from_secs(1);
/// A broker that is cut off has noticed by then: its default session has ended, and it has surveyed
/// the other nodes twice. The first survey may come before they know that it was fenced.
const SETTINGS_TIMEOUT: Duration = Duration::from_secs(8);
const SETTINGS_BACKOFF: Duration = Duration::from_millis(500);

/// Runs on the controller's shard as long as it lives: gives every new image to every shard.
pub(crate) async fn publish(shard: Rc<Shard>) {
    let _logs = shard.reactor.spawn(Queue::Controller, keep_logs(shard.clone()));
    let replaced = ReplacedImages::default();
    loop {
        let changed = shard.controller().changed();
        let image = shard.controller().image();
        let version = image.version();
        if version == shard.image.roles_everywhere() {
            changed.await;
            continue;
        }
        let acls = shard.authorizer.refresh(&image);
        // All shards have the same image here, so they can share one comparison.
        let before = shard.image.current();
        let deltas = compare(&shard, &before, &image, |_| true).await;
        shard.cluster.new_topics.note(&image, shard.reactor.now());
        let shared = deltas.clone();
        let has_new_credentials = credentials::differ(&before, &image);
        let take = move |shard: &Rc<Shard>| {
            shard.authorizer.install(&acls);
            roles::take_roles(shard, &image, &shared);
            if has_new_credentials {
                shard.sasl.credentials_changed.notify_all();
            }
            std::future::ready(())
        };
        shard.router.call_all(&shard, take).await;
        shard.image.note_roles(version);
        replaced.release(&shard.reactor, before, deltas);
    }
}

/// Returns the topics that differ and are `wanted`.
async fn compare(
    shard: &Shard,
    before: &ClusterImage,
    image: &ClusterImage,
    wanted: impl Fn(&TopicDelta) -> bool,
) -> Arc<[TopicDelta]> {
    let mut deltas = Vec::new();
    for delta in TopicDelta::each_between(before, image) {
        deltas.extend(wanted(&delta).then_some(delta));
        shard.reactor.yield_if_due().await;
    }
    deltas.into()
}

/// Returns whether `broker` may have to open, change or remove a log of the topic.
fn concerns(delta: &TopicDelta, broker: BrokerId) -> bool {
    let mut partitions = delta.old.iter().chain(&delta.new).flat_map(|topic| &topic.partitions);
    delta.new.is_none() || partitions.any(|partition| partition.is_on(broker))
}

/// Has every shard open and remove logs as the newest image says, and has those whose logs found no
/// space try again.
async fn keep_logs(shard: Rc<Shard>) {
    let mut next_try: Option<Instant> = None;
    loop {
        let moved = shard.image.moved();
        let image = shard.image.current();
        let now = shard.reactor.now();
        let are_roles_taken = image.version() <= shard.image.roles_everywhere();
        let is_waiting = if image.version() > shard.image.logs_everywhere() && are_roles_taken {
            settle_once(&shard, image).await
        } else if shard.image.take_creation_request() || next_try.is_some_and(|at| at <= now) {
            next_try = None;
            create_again(&shard).await
        } else {
            match next_try {
                // The change is looked for either way.
                Some(at) => _ = shard.reactor.timeout(at - now, moved).await,
                None => moved.await,
            }
            continue;
        };
        let is_waiting = is_waiting || shard.logs.handovers.has_pending();
        next_try = is_waiting.then(|| next_try.unwrap_or(shard.reactor.now() + SPACE_INTERVAL));
    }
}

/// Returns whether logs wait for space still.
async fn create_again(shard: &Rc<Shard>) -> bool {
    if shard.logs.handovers.has_pending() {
        Box::pin(handover::run(shard, &shard.image.settled())).await;
    }
    let create = |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move {
            logs::create_again(&shard).await;
            shard.partitions.wait_for_space()
        }
    };
    shard.router.call_all(shard, create).await.contains(&true)
}

/// Returns whether logs wait for space now.
async fn settle_once(shard: &Rc<Shard>, image: Arc<ClusterImage>) -> bool {
    let version = image.version();
    if let Some(recovered) = shard.logs.disks.image_at_recovery.take()
        && recovered.version() < version
    {
        let deltas = compare(shard, &recovered, &image, |it| concerns(it, shard.broker())).await;
        Box::pin(logs::remove_recovered(shard, &image, &deltas)).await;
    }
    let before = shard.image.settled();
    let deltas = compare(shard, &before, &image, |delta| concerns(delta, shard.broker())).await;
    let hands_over = logs::has_changed_cores(shard, &deltas) || shard.logs.handovers.has_pending();
    // Removals must not wait for the handover: a later image may bring a replica back. And no shard
    // may find a deleted topic's directory in the place of a new one.
    if hands_over || logs::has_reused_name(&deltas, &image) {
        let (new, deltas) = (image.clone(), deltas.clone());
        let vacate =
            move |shard: &Rc<Shard>| logs::vacate(shard.clone(), new.clone(), deltas.clone());
        shard.router.call_all(shard, vacate).await;
    }
    if hands_over {
        Box::pin(handover::run(shard, &image)).await;
    }
    let places = placing::places(shard, &before, &image, &deltas).await;
    let shared = deltas.clone();
    let settle = move |shard: &Rc<Shard>| {
        let (shard, image, places) = (shard.clone(), image.clone(), places.clone());
        let deltas = shared.clone();
        async move {
            shard.replication.throttles.set_rates(&shard.settings(&image), &image);
            logs::settle(&shard, &image, &deltas, &places).await;
            shard.image.settle(image);
            shard.partitions.wait_for_space()
        }
    };
    let is_waiting = shard.router.call_all(shard, settle).await.contains(&true);
    shard.image.note_logs(version);
    is_waiting
}

/// Gives the controller the command that `build` makes on the controller's shard, as far as it
/// keeps the rules for topics.
///
/// # Errors
/// When the controller cannot decide it.
pub(crate) async fn decide(
    shard: &Rc<Shard>,
    how: (Mode, OnFailover),
    build: impl FnOnce(&Controller) -> Command + Send + 'static,
) -> Result<Outcome, ControllerUnavailable> {
    let job = move |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move {
            let command = build(shard.controller());
            let has_rules =
                rules::concerns(&shard.controller().image(), &command, topic_rules::is_exempt);
            let result = match has_rules {
                true => Box::pin(topic_rules::propose(&shard, how, command)).await,
                false => forwarding::propose(&shard, how, command, Vec::new()).await,
            };
            match result {
                Ok(outcome) if how.0 == Mode::Validate => Ok(outcome),
                result => published(&shard, result).await,
            }
        }
    };
    shard.router.call(shard, CONTROLLER_SHARD, job).await
}

/// Proposes a command of the broker itself, and waits until it is in force on this broker. The
/// rules for topics do not hold: a mirror or a restore that obeyed them would lose records.
///
/// # Errors
/// As [`decide`].
pub(crate) async fn submit(
    shard: &Rc<Shard>,
    command: Command,
) -> Result<Outcome, ControllerUnavailable> {
    let job = move |shard: &Rc<Shard>| {
        let (shard, how) = (shard.clone(), (Mode::Carry, OnFailover::Fail));
        async move {
            published(&shard, forwarding::propose(&shard, how, command, Vec::new()).await).await
        }
    };
    shard.router.call(shard, CONTROLLER_SHARD, job).await
}

/// Like [`decide`], for a client's request.
///
/// # Errors
/// As [`decide`].
pub(crate) async fn forward(
    shard: &Rc<Shard>,
    mode: Mode,
    command: Command,
) -> Result<Outcome, ControllerUnavailable> {
    decide(shard, (mode, OnFailover::Resend), move |_| command).await
}

/// Like [`forward`], for an [`Extension`].
///
/// # Errors
/// As [`decide`].
pub(crate) async fn forward_extension(
    shard: &Rc<Shard>,
    extension: Extension,
) -> Result<Outcome, ControllerUnavailable> {
    let job = move |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move {
            let submit = async || shard.controller().submit_extension(extension.clone()).await;
            published(&shard, forwarding::submit(&shard, submit).await).await
        }
    };
    shard.router.call(shard, CONTROLLER_SHARD, job).await
}

/// A command that changes nothing, and that controllers of every release know.
pub(crate) const NO_CHANGE: Command = Command::DeleteTopics(Vec::new());

/// Waits until this broker has applied every command that was committed before the call.
///
/// # Errors
/// As [`decide`].
pub(crate) async fn catch_up(shard: &Rc<Shard>) -> Result<(), ControllerUnavailable> {
    submit(shard, NO_CHANGE).await.map(drop)
}

/// Like [`catch_up`], for requests that any client can send. Each is a write to the metadata log,
/// so the requests of a shard share one at each interval. Returns whether it has succeeded.
pub(crate) async fn catch_up_with_others(shard: &Rc<Shard>) -> bool {
    const INTERVAL: Duration = Duration::from_millis(100);
    let (last, asked_at) = (&shard.cluster.catch_up, shard.reactor.now());
    loop {
        let now = shard.reactor.now();
        match last.get() {
            Some((began, true)) if began > asked_at => return true,
            Some((began, _)) if now < began + INTERVAL => shard.reactor.sleep(INTERVAL / 10).await,
            _ if now > asked_at + SETTINGS_TIMEOUT => return false,
            _ => {
                last.set(Some((now, false)));
                let has_succeeded = catch_up(shard).await.is_ok();
                if last.get() == Some((now, false)) {
                    last.set(Some((now, has_succeeded)));
                }
                return has_succeeded;
            }
        }
    }
}

/// Waits for the latest settings, before a step that cannot be undone. Returns whether this broker
/// has them, or the controllers are down: then no setting changes, and the broker must go on.
pub(crate) async fn confirm_settings(shard: &Rc<Shard>) -> bool {
    let caught_up = Box::pin(async {
        while catch_up(shard).await.is_err() {
            shard.reactor.sleep(SETTINGS_BACKOFF).await;
        }
    });
    shard.reactor.timeout(SETTINGS_TIMEOUT, caught_up).await.is_ok()
        || !shard.cluster.isolation.is_isolated()
}

/// Like [`submit`], for an [`Extension`].
///
/// # Errors
/// As [`decide`].
pub(crate) async fn submit_extension(
    shard: &Rc<Shard>,
    extension: Extension,
) -> Result<Outcome, ControllerUnavailable> {
    let job = move |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move { published(&shard, shard.controller().submit_extension(extension).await).await }
    };
    shard.router.call(shard, CONTROLLER_SHARD, job).await
}

/// Waits until every shard has applied the command that had this result.
async fn published(
    shard: &Shard,
    result: Result<Outcome, ControllerError>,
) -> Result<Outcome, ControllerUnavailable> {
    let outcome = result.map_err(|error| {
        error!("cannot commit a metadata change: {error}");
        ControllerUnavailable
    })?;
    shard.image.wait_for_logs(shard.controller().image().version()).await;
    Ok(outcome)
}
