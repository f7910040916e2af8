//! Elections as commands bring them about: wherever brokers or settings have changed, and where an
//! operator asks.

use ringlane_batch::PartitionIndex;

use crate::apply::{reassignment, unclean};
use crate::balancing::BrokerMode;
use crate::command::PartitionId;
use crate::features::MetadataLevel;
use crate::image::{BrokerId, ClusterImage, Partition, Topic};
use crate::leader_election::{self, Brokers, Rules};
use crate::log_ends::{Election, has_outdated_isr};
use crate::outcome::CommandError;
use crate::slack::{self, slack_of};
use crate::unsynced::is_unsynced;

/// Settings of topics by which elections are decided.
const DECIDING: [&str; 3] =
    ["min.insync.replicas", "unclean.leader.election.enable", "ringlane.durable"];

/// Decides elections from metadata level 7 on.
const COMMIT: &str = "ringlane.commit";

/// Brokers register with this setting: [`AFTER_CRASH`] or [`AFTER_STOP`]. Earlier releases do not,
/// and `Rules::waits_for_eligible` holds once all do: images must be equal while two releases
/// share a cluster.
pub const BEGAN: &str = "ringlane.began";
/// The process before did not close its logs.
pub const AFTER_CRASH: &str = "after crash";
/// It did, or there was none.
pub const AFTER_STOP: &str = "after stop";

/// A broker that has just registered again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Restart {
    pub(super) broker: BrokerId,
    /// Whether the process before it stopped in order.
    pub(super) is_clean: bool,
}

/// The brokers of an image, one of which may have restarted.
pub(super) struct Electorate<'a> {
    pub(super) image: &'a ClusterImage,
    pub(super) restart: Option<Restart>,
}

impl Brokers for Electorate<'_> {
    fn is_eligible(&self, broker: BrokerId) -> bool {
        self.image.is_eligible(broker)
    }

    fn is_live(&self, broker: BrokerId) -> bool {
        self.image.is_live(broker)
    }

    fn is_in_maintenance(&self, broker: BrokerId) -> bool {
        BrokerMode::Maintenance.is_on(self.image, broker)
    }

    fn has_restarted(&self, broker: BrokerId) -> bool {
        self.restart.is_some_and(|restart| restart.broker == broker)
    }

    fn has_crashed(&self, broker: BrokerId) -> bool {
        self.restart.is_some_and(|restart| restart.broker == broker && !restart.is_clean)
    }

    fn began_after_crash(&self, broker: BrokerId) -> bool {
        let began = self.image.broker(broker).and_then(|broker| broker.settings.get(BEGAN));
        began.is_some_and(|began| began == AFTER_CRASH)
    }
}

/// Returns the rules for a partition of `topic`.
pub(super) fn rules(
    image: &ClusterImage,
    topic: &Topic,
    id: PartitionId,
    partition: &Partition,
) -> Rules {
    let has_slack = slack_of(image, id) > 0;
    let is_durable = image.is_durable(topic);
    let mut unsynced = partition
        .isr
        .iter()
        .chain(&partition.elr)
        .filter(|broker| is_unsynced(image, **broker, topic.id));
    let has_unsynced_isr = unsynced.clone().any(|broker| partition.isr.contains(broker));
    // A broker epoch is the version of the command that registers it.
    let is_restarting = |id: &BrokerId| {
        image.broker(*id).is_some_and(|it| it.epoch.unsigned_abs() == image.version())
    };
    let all_know_it = || image.brokers().all(|broker| broker.settings.contains_key(BEGAN));
    Rules {
        min_in_sync: image.min_in_sync_of(topic, partition),
        // From level 2 on, `unclean.rs` compares the logs first.
        allow_unclean: image.metadata_level() < MetadataLevel::V2
            && image.allows_unclean_leader(topic),
        survives_crash: is_durable && !unsynced.any(is_restarting),
        waits_for_eligible: (!is_durable || has_unsynced_isr) && all_know_it(),
        retains_eligible: image.metadata_level() >= MetadataLevel::V3,
        has_slack,
        needs_log_ends: has_slack,
        awaits_handover: has_slack && image.metadata_level() >= MetadataLevel::V8,
    }
}

/// Whether a partition waits for others because `broker` may lack records since a crash.
pub(super) fn is_in_doubt(image: &ClusterImage, broker: BrokerId) -> bool {
    let electorate = Electorate { image, restart: None };
    if !electorate.began_after_crash(broker) {
        return false;
    }
    image.topics().any(|topic| {
        let mut leaderless =
            (0..).zip(&topic.partitions).filter(|(_, state)| state.leader.is_none());
        leaderless.any(|(index, partition)| {
            let id = PartitionId { topic: topic.id, partition: PartitionIndex(index) };
            let rules = rules(image, topic, id, partition);
            leader_election::is_in_doubt(partition, &electorate, rules, broker)
        })
    })
}

/// Whether the partition has no leader although its ISR may name live brokers, which may lack
/// committed records. Only an ordinary or an unclean election may end that.
pub(super) fn distrusts_isr(image: &ClusterImage, id: PartitionId, partition: &Partition) -> bool {
    has_outdated_isr(image, id)
        || partition.leader.is_none() && image.metadata_level() >= MetadataLevel::V3
}

/// Holds an ordinary election, and completes a reassignment that waited only for the winner.
/// Returns `None` if nothing changes.
pub(super) fn reconsider(
    id: PartitionId,
    partition: &Partition,
    electorate: &Electorate<'_>,
    rules: Rules,
) -> Option<Partition> {
    if partition.leader.is_none() && has_outdated_isr(electorate.image, id) {
        return None;
    }
    let elected = leader_election::reconsider(partition, electorate, rules)?;
    Some(reassignment::after_election(electorate.image, id, elected))
}

/// Elects leaders anew wherever the state of brokers or settings asks for it.
pub(super) fn reconsider_all(image: &mut ClusterImage, restart: Option<Restart>) {
    let deciding = image.without_topics();
    let electorate = Electorate { image: &deciding, restart };
    let all = deciding.brokers().map(|broker| broker.id);
    let unsteady = Vec::from_iter(all.filter(|id| !leader_election::is_steady(&electorate, *id)));
    image.change_topics(|topic| {
        let mut changed: Option<Topic> = None;
        for (index, partition) in (0..).zip(&topic.partitions) {
            let id = PartitionId { topic: topic.id, partition: PartitionIndex(index) };
            let elect =
                || reconsider(id, partition, &electorate, rules(&deciding, topic, id, partition));
            if leader_election::stays_under_any_rules(partition, &unsteady) {
                debug_assert_eq!(elect(), None);
            } else if let Some(elected) = elect() {
                changed.get_or_insert_with(|| topic.clone()).partitions[index as usize] = elected;
            }
        }
        changed
    });
}

/// Whether elections are decided by one of `keys`.
pub(super) fn depend_on<'a>(level: MetadataLevel, mut keys: impl Iterator<Item = &'a str>) -> bool {
    keys.any(|key| DECIDING.contains(&key) || key == COMMIT && level >= MetadataLevel::V7)
}

/// Returns the topic and its partition, in Kafka's words where they are not there.
pub(super) fn find(image: &ClusterImage, id: PartitionId) -> Result<(&Topic, usize), CommandError> {
    let topic = image.topic_by_id(id.topic).ok_or(CommandError::UnknownTopicId)?;
    topic.partition(id.partition).ok_or_else(CommandError::unknown_topic)?;
    Ok((topic, id.partition.0 as usize))
}

/// Puts one changed partition into the image.
pub(super) fn put(image: &mut ClusterImage, id: PartitionId, partition: Partition) {
    image.put_partition(id, partition);
}

/// Makes the preferred replica the leader, or with `unclean` a live replica where none leads.
pub(super) fn elect(
    image: &mut ClusterImage,
    unclean: bool,
    id: PartitionId,
) -> Result<(), CommandError> {
    let (topic, index) = find(image, id)?;
    if unclean && image.metadata_level() >= MetadataLevel::V2 {
        return unclean::elect(image, id);
    }
    let partition = &topic.partitions[index];
    let electorate = Electorate { image, restart: None };
    let rules = rules(image, topic, id, partition);
    let changed = if unclean {
        if partition.leader.is_some() {
            return Err(CommandError::ElectionNotNeeded);
        }
        let rules = Rules { allow_unclean: true, ..rules };
        leader_election::reconsider(partition, &electorate, rules)
            .filter(|changed| changed.leader.is_some())
            .ok_or(CommandError::EligibleLeadersNotAvailable)?
    } else {
        let preferred = partition.replicas[0].broker;
        if partition.leader == Some(preferred) {
            return Err(CommandError::ElectionNotNeeded);
        }
        let is_in_sync = partition.isr.contains(&preferred) && !distrusts_isr(image, id, partition);
        if !is_in_sync || !image.is_eligible(preferred) || electorate.is_in_maintenance(preferred) {
            return Err(CommandError::PreferredLeaderNotAvailable);
        }
        if rules.needs_log_ends {
            name_successor(image, id, preferred);
            return Ok(());
        }
        leader_election::settle(partition, partition.clone(), Some(preferred), &electorate, rules)
            .expect("another leader is a change")
    };
    put(image, id, changed);
    Ok(())
}

/// Under quorum commit, asks the leader to hand over once `successor` has every committed record.
pub(super) fn name_successor(image: &mut ClusterImage, id: PartitionId, successor: BrokerId) {
    let (topic, index) = find(image, id).expect("the partition was found before");
    let mut state = topic.partitions[index].clone();
    if slack::successor_of(image, id, state.leader_epoch) != Some(successor) {
        slack::store_successor(image, id, state.leader_epoch, successor);
        // Brokers look only at partitions whose state has changed.
        state.partition_epoch += 1;
        put(image, id, state);
    }
}

/// Elects a member that the reports prove to have every committed record. Returns whether it did.
pub(super) fn elect_by_log_ends(image: &mut ClusterImage, election: &Election) -> bool {
    let id = election.id;
    let Ok((topic, index)) = find(image, id) else { return false };
    let before = &topic.partitions[index];
    if before.leader.is_some() || election.has_outdated_isr || slack_of(image, id) == 0 {
        return false;
    }
    let Some(leader) = slack::winner(image, election, before) else { return false };
    let mut after = before.clone();
    after.isr.retain(|broker| *broker == leader || image.is_eligible(*broker));
    if !after.isr.contains(&leader) {
        after.isr.push(leader);
    }
    let rules = Rules { needs_log_ends: false, ..rules(image, topic, id, before) };
    let electorate = Electorate { image, restart: None };
    let elected = leader_election::settle(before, after, Some(leader), &electorate, rules);
    let mut elected = elected.expect("a leader is a change");
    drop_eligible(image, id, &mut elected, rules);
    put(image, id, elected);
    true
}

/// From metadata level 8 on, empties the ELR of a partition that has just got a leader, if its ISR
/// can commit alone. The leader would otherwise commit nothing until it had proposed that, because
/// every member must acknowledge in its epoch. The slack stays, so the invariants still hold.
pub(super) fn drop_eligible(
    image: &ClusterImage,
    id: PartitionId,
    elected: &mut Partition,
    rules: Rules,
) {
    let is_enough = elected.isr.len() >= rules.min_in_sync.max(slack_of(image, id) + 1);
    if is_enough && image.metadata_level() >= MetadataLevel::V8 {
        elected.elr.clear();
    }
}
