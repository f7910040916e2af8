//! Which replicas of a partition are in sync, which are eligible although they are not (KIP-966),
//! and who leads. A pure function of the partition and of what is known of its brokers.

use ringlane_batch::LeaderEpoch;

use crate::image::{BrokerId, Partition};

/// What an election asks of the brokers.
pub(crate) trait Brokers {
    /// Whether it is alive and not about to stop.
    fn is_eligible(&self, broker: BrokerId) -> bool;
    /// Whether it is alive.
    fn is_live(&self, broker: BrokerId) -> bool;
    /// Whether it shall lead only where no other in-sync replica can.
    fn is_in_maintenance(&self, _broker: BrokerId) -> bool {
        false
    }
    /// Whether it has just come back as another process.
    fn has_restarted(&self, broker: BrokerId) -> bool;
    /// Whether the process before that one ended without closing its logs.
    fn has_crashed(&self, broker: BrokerId) -> bool;
    /// The same of the process that it has now, however long ago that began.
    fn began_after_crash(&self, broker: BrokerId) -> bool;
}

/// What an election asks of the topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Rules {
    /// The high watermark stands still while fewer replicas are in sync (`min.insync.replicas`).
    pub(crate) min_in_sync: usize,
    /// A replica that may lack committed records leads where no other is alive
    /// (`unclean.leader.election.enable`).
    pub(crate) allow_unclean: bool,
    /// A replica that has just restarted keeps all that it acknowledged through a crash.
    pub(crate) survives_crash: bool,
    /// The last replica in sync may have lost records in a crash, and does not lead then while an
    /// eligible one may have them. In earlier releases it does.
    pub(crate) waits_for_eligible: bool,
    /// A lower `min_in_sync` does not empty the ELR of a leaderless partition, which commits
    /// nothing. Below metadata level 3 it does.
    pub(crate) retains_eligible: bool,
    /// Under quorum commit, a replica that leaves the ISR may have records that some in it lack. It
    /// joins the ELR however large the ISR is.
    pub(crate) has_slack: bool,
    /// No replica is known to have every committed record, so none is elected before they have
    /// reported their log ends.
    pub(crate) needs_log_ends: bool,
    /// A leader that is shutting down leads until it has named a successor. Below metadata level 8
    /// its partitions become leaderless instead.
    pub(crate) awaits_handover: bool,
}

/// Returns the state of `partition` after brokers or rules have changed, `None` when it stays.
///
/// A broker that is not eligible leaves the ISR, unless it would be the last one: somebody must
/// know the committed records. While fewer than `min_in_sync` are left nothing is committed, so
/// those that left still have all of it, and stay eligible.
///
/// A broker that has restarted counts as gone before it came. Another in-sync replica takes over.
/// Where there is none it leads again, under a new leader epoch, because the end of its log may
/// differ from what it was (KIP-101).
pub(crate) fn reconsider(
    partition: &Partition,
    brokers: &impl Brokers,
    rules: Rules,
) -> Option<Partition> {
    let mut after = partition.clone();
    let is_steady = |broker| is_steady(brokers, broker);
    let serves = |broker| brokers.is_live(broker) && !brokers.has_restarted(broker);
    let handing_over = partition.leader.filter(|leader| rules.awaits_handover && serves(*leader));
    if partition.isr.iter().any(|&broker| is_steady(broker)) {
        after.isr.retain(|&broker| is_steady(broker) || handing_over == Some(broker));
    } else if partition.isr.iter().any(|&broker| has_all(brokers, rules, broker)) {
        after.isr.retain(|&broker| has_all(brokers, rules, broker));
    }
    let keeps_leading = partition.leader.filter(|it| serves(*it) && after.isr.contains(it));
    let leader = keeps_leading.or_else(|| successor(partition, &after, brokers, rules));
    settle(partition, after, leader, brokers, rules)
}

/// Whether `broker` may stay in an ISR beside others.
pub(crate) fn is_steady(brokers: &impl Brokers, broker: BrokerId) -> bool {
    brokers.is_eligible(broker) && !brokers.has_restarted(broker)
}

/// Whether [`reconsider`] is certain to change nothing, which holds for most partitions of a large
/// cluster. `unsteady` has, in order, the brokers that fail [`is_steady`].
pub(crate) fn stays_under_any_rules(partition: &Partition, unsteady: &[BrokerId]) -> bool {
    partition.elr.is_empty()
        && partition.leader.is_some_and(|leader| partition.isr.contains(&leader))
        && partition.isr.iter().all(|broker| unsteady.binary_search(broker).is_err())
}

/// Whether a replica that had every committed record still has it.
fn has_all(brokers: &impl Brokers, rules: Rules, broker: BrokerId) -> bool {
    rules.survives_crash || !brokers.has_crashed(broker)
}

/// Whether the last replica in sync may lack records since a crash, and another may have them all.
/// Nobody leads until that one is back, or has crashed, too.
pub(crate) fn is_in_doubt(
    partition: &Partition,
    brokers: &impl Brokers,
    rules: Rules,
    broker: BrokerId,
) -> bool {
    let is_last = partition.leader.is_none() && partition.isr == [broker];
    let may_lack = rules.waits_for_eligible && brokers.began_after_crash(broker);
    is_last && may_lack && !partition.elr.is_empty()
}

/// Returns the replica that should lead `after` where the leader is gone. Outside of the ISR only
/// where nobody in it is alive, or to be trusted.
fn successor(
    before: &Partition,
    after: &Partition,
    brokers: &impl Brokers,
    rules: Rules,
) -> Option<BrokerId> {
    let first = |is_candidate: &dyn Fn(BrokerId) -> bool| {
        let mut replicas = after.replicas.iter().map(|replica| replica.broker);
        replicas.find(|&broker| is_candidate(broker))
    };
    let was_in_sync = |broker: BrokerId| after.isr.contains(&broker);
    let in_sync = |broker| was_in_sync(broker) && !is_in_doubt(before, brokers, rules, broker);
    let steady = |broker| is_steady(brokers, broker);
    let unclean = |broker| rules.allow_unclean && brokers.is_eligible(broker);
    first(&|broker| in_sync(broker) && steady(broker) && !brokers.is_in_maintenance(broker))
        .or_else(|| first(&|broker| in_sync(broker) && steady(broker)))
        .or_else(|| first(&|broker| in_sync(broker) && brokers.is_live(broker)))
        .or_else(|| first(&|broker| after.elr.contains(&broker) && brokers.is_eligible(broker)))
        .or_else(|| first(&|broker| was_in_sync(broker) && unclean(broker)))
        .or_else(|| first(&unclean))
}

/// Returns `after`, led by `leader`, with its epochs and eligible replicas; `None` when it equals
/// `before`.
pub(crate) fn settle(
    before: &Partition,
    mut after: Partition,
    leader: Option<BrokerId>,
    brokers: &impl Brokers,
    rules: Rules,
) -> Option<Partition> {
    let continues = |leader| before.leader == Some(leader) && !brokers.has_restarted(leader);
    let leader = leader.filter(|leader| !rules.needs_log_ends || continues(*leader));
    let is_unclean =
        leader.is_some_and(|leader| !after.isr.contains(&leader) && !after.elr.contains(&leader));
    if let Some(leader) = leader.filter(|leader| !after.isr.contains(leader)) {
        after.isr = vec![leader];
    }
    after.leader = leader;
    after.elr = if is_unclean { Vec::new() } else { eligible(before, &after, brokers, rules) };
    let leads_anew = leader.is_some_and(|leader| brokers.has_restarted(leader));
    if after.leader != before.leader || leads_anew {
        after.leader_epoch = LeaderEpoch(after.leader_epoch.0 + 1);
    }
    if after == *before {
        return None;
    }
    after.partition_epoch += 1;
    let leads_in_sync = |leader| after.is_on(leader) && after.isr.contains(&leader);
    assert!(after.leader.is_none_or(leads_in_sync), "a leader is a replica in sync");
    Some(after)
}

/// Returns the replicas that are not in sync and have every committed record all the same.
fn eligible(
    before: &Partition,
    after: &Partition,
    brokers: &impl Brokers,
    rules: Rules,
) -> Vec<BrokerId> {
    let is_retained = rules.retains_eligible && before.leader.is_none() && after.leader.is_none();
    if after.isr.len() >= rules.min_in_sync && !is_retained && !rules.has_slack {
        return Vec::new();
    }
    let was_eligible =
        |broker: BrokerId| before.isr.contains(&broker) || before.elr.contains(&broker);
    let replicas = after.replicas.iter().map(|replica| replica.broker);
    let replicas = replicas.filter(|broker| !after.isr.contains(broker));
    let has_all = |b| has_all(brokers, rules, b) && !is_in_doubt(before, brokers, rules, b);
    replicas.filter(|&b| was_eligible(b) && has_all(b)).collect()
}

#[cfg(test)]
mod tests;
