//! Gives the partitions of a shard their roles: who leads, who follows whom.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::PartitionIndex;
use ringlane_controller::{ClusterImage, Topic};
use ringlane_reactor::Queue;
use tracing::warn;

use super::{mirroring, remote_heads, unfinished_resets};
use crate::coordinator::{
    OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, group_config, group_metadata,
    transaction_config,
};
use crate::partition::{Assignment, Partition};
use crate::replication;
use crate::shard::Shard;

const BACKOFF: Duration = Duration::from_secs(1);

/// Takes the roles that `image` gives to the partitions that are open here, and makes it the newest
/// image of the shard. It skips the partitions that the image does not change.
pub(super) fn take_roles(shard: &Rc<Shard>, image: &Arc<ClusterImage>) {
    let before = shard.image.current();
    shard.image.set(image.clone());
    remote_heads::take_all(shard, &before, image);
    shard.groups.set_metadata(|| group_metadata(shard.settings(image), image.clone()));
    forget_offsets(shard, &before, image);
    let throttle = || shard.settings(image).balance_throttled_rate;
    shard.replication.throttles.balancer.update(image, shard.broker(), throttle);
    let is_cluster = image.brokers().len() > 1 || before.brokers().len() > 1;
    let have_brokers_changed = !image.brokers().eq(before.brokers());
    if is_cluster && have_brokers_changed {
        shard.cluster.brokers_changed_at.set(Some(shard.reactor.now()));
    }
    // All of these decide `min.insync.replicas`, and the brokers also whom a partition can follow.
    let mut scopes = image.brokers().map(|broker| Some(broker.id)).chain([None]);
    let affects_all = have_brokers_changed
        || image.metadata_level() != before.metadata_level()
        || scopes.any(|scope| image.broker_configs(scope) != before.broker_configs(scope));
    let mut has_changed = affects_all || before.topics().len() != image.topics().len();
    for topic in image.topics() {
        let old = before.topic_by_id(topic.id).filter(|_| !affects_all);
        if old.is_some_and(|old| Arc::ptr_eq(old, topic)) {
            continue;
        }
        has_changed |= old.is_none();
        let old = old.filter(|old| old.configs == topic.configs);
        for (index, state) in (0..).map(PartitionIndex).zip(&topic.partitions) {
            if old.and_then(|old| old.partition(index)) != Some(state)
                && let Some(partition) = shard.partitions.find((topic.id, index))
            {
                take_role(shard, image, topic, &partition);
                has_changed = true;
            }
        }
    }
    if is_cluster && has_changed {
        replication::follow(shard);
        shard.replication.isr_may_expand.notify_all();
    }
}

/// Deletes the committed offsets of deleted topics, before any commit to a new topic of the name.
fn forget_offsets(shard: &Shard, before: &ClusterImage, image: &ClusterImage) {
    let deleted = before.topics().filter(|topic| image.topic_by_id(topic.id).is_none());
    let names: Vec<&str> = deleted.map(|topic| topic.name.as_str()).collect();
    if !names.is_empty() {
        shard.groups.forget_topics(&names);
    }
}

/// Applies all of `image` to a partition that this shard has just opened or adopted.
pub(super) fn take_first_role(
    shard: &Rc<Shard>,
    image: &ClusterImage,
    topic: &Topic,
    partition: &Rc<Partition>,
) {
    remote_heads::take(shard, image, partition);
    take_role(shard, image, topic, partition);
}

/// Gives a partition the role that `image` has for it.
pub(super) fn take_role(
    shard: &Rc<Shard>,
    image: &ClusterImage,
    topic: &Topic,
    partition: &Rc<Partition>,
) {
    let Some(state) = topic.partition(partition.key.1) else { return };
    if partition.is_being_cut()
        || !unfinished_resets::admit(partition, state.leader_epoch)
        || !mirroring::admit(shard, image, partition)
    {
        return take_role_later(shard, partition.clone());
    }
    // A replica that is about to change cores neither leads nor follows on the old one.
    let here = shard.reactor.shard().0;
    let has_moved = state.core_on(shard.broker()).is_some_and(|core| core.0 != here);
    shard.share.expect_role(partition.key, has_moved && state.leader == Some(shard.broker()));
    let idle = has_moved.then(|| ringlane_controller::Partition { leader: None, ..state.clone() });
    let state = idle.as_ref().unwrap_or(state);
    let min_in_sync = image.min_in_sync_of(topic, state);
    let assignment = Assignment { own: shard.broker(), state, min_in_sync };
    if state.isr.contains(&shard.broker()) && image.is_live(shard.broker()) {
        partition.in_sync_at.set(image.version());
    }
    if remote_heads::must_restart(partition, state.leader == Some(shard.broker())) {
        return restart_log(shard, assignment, partition.clone());
    }
    let has_skipped_epoch = state.leader_epoch.0 > partition.leader_epoch().0 + 1;
    if partition.update(assignment) {
        replication::await_followers(shard, image, partition);
        abandon_copy(shard, partition);
        take_office(shard, image, partition);
    } else if has_skipped_epoch && partition.leads() && has_coordinator(partition) {
        // Another broker may have led in between. Its markers would fence those of a coordinator
        // that kept its old epoch, and their transactions would never end.
        resign(shard, partition);
        take_office(shard, image, partition);
    }
    remote_heads::end_uploaded_transactions(shard, partition);
}

fn has_coordinator(partition: &Partition) -> bool {
    [OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_STATE_TOPIC].contains(&&*partition.topic)
}

/// Records that a replica was elected, uncleanly, before it had copied a compacted log. Its own
/// records must not count as those that it was waiting for.
fn abandon_copy(shard: &Shard, partition: &Rc<Partition>) {
    let end = partition.log.log_end().offset();
    if !partition.leads() || partition.log.required_end() <= end {
        return;
    }
    let (partition, reactor) = (partition.clone(), shard.reactor.clone());
    let abandon = async move {
        let epoch = partition.leader_epoch();
        while let Err(error) = partition.log.abandon_copy(end).await
            && partition.log.is_offline().is_none()
        {
            let (topic, index) = (&partition.topic, partition.key.1.0);
            warn!(%topic, partition = index, "cannot end an incomplete copy, and retries: {error}");
            reactor.sleep(BACKOFF).await;
            if !partition.has_led_since(epoch) {
                return;
            }
        }
    };
    shard.reactor.spawn(Queue::Replication, abandon).detach();
}

/// Leaves a replica without a role until its log continues the uploaded records.
fn restart_log(shard: &Rc<Shard>, assignment: Assignment<'_>, partition: Rc<Partition>) {
    let state = &ringlane_controller::Partition { leader: None, ..assignment.state.clone() };
    partition.update(Assignment { state, ..assignment });
    let task_shard = shard.clone();
    let restart = async move {
        remote_heads::restart(&task_shard, &partition).await;
        take_role_later(&task_shard, partition);
    };
    shard.reactor.spawn(Queue::Replication, restart).detach();
}

/// Gives a partition the role that the newest image has for it, once its log has been cut.
fn take_role_later(shard: &Rc<Shard>, partition: Rc<Partition>) {
    let task_shard = shard.clone();
    let later = async move {
        unfinished_resets::complete(&task_shard, &partition).await;
        mirroring::rewind(&task_shard, &partition).await;
        partition.cut_ended().await;
        let image = task_shard.image.current();
        let topic = image.topic_by_id(partition.key.0).filter(|_| !partition.is_gone());
        let Some(topic) = topic else { return };
        take_role(&task_shard, &image, topic, &partition);
        replication::follow(&task_shard);
        task_shard.replication.isr_may_expand.notify_all();
    };
    shard.reactor.spawn(Queue::Replication, later).detach();
}

/// Begins or ends the coordination of what an internal topic's partition holds, with its lead.
fn take_office(shard: &Shard, image: &ClusterImage, partition: &Rc<Partition>) {
    let (reactor, config) = (&shard.reactor, &shard.config);
    match (&*partition.topic, partition.leads()) {
        (OFFSETS_TOPIC, true) => {
            let metadata = group_metadata(shard.settings(image), shard.image.current());
            shard.groups.elect(reactor, (group_config(config), metadata), partition);
        }
        (TRANSACTIONS_TOPIC, true) => {
            let settings = transaction_config(config, image);
            shard.transactions.coordinators.elect(reactor, settings, partition);
        }
        (SHARE_STATE_TOPIC, true) => shard.share.coordinators.elect(reactor, (), partition),
        _ => resign(shard, partition),
    }
}

/// Ends the coordination of what `partition` holds, if it holds anything of that kind.
pub(super) fn resign(shard: &Shard, partition: &Partition) {
    shard.groups.resign(partition.key);
    shard.share.resign(partition.key);
    shard.transactions.coordinators.resign(partition.key);
}
