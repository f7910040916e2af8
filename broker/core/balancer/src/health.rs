//! Judges whether a cluster is healthy, and whether lagging replicas keep a broker from stopping.
//! `cluster status`, `maintenance`, `cluster restart`, the probes and the metrics all ask here.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_client::balance::Blocked;
use ringlane_client::health::{Fault, FaultKind};
use ringlane_client::manage::Call;
use ringlane_controller::{BrokerId, ClusterImage, Partition, PartitionId, Topic};
use serde::{Deserialize, Serialize};

use crate::leaders::{displaced_leader, in_maintenance};
use crate::state::{BLOCKED_MAX, State, partition, topic_name};

/// Asks a broker for its [`Condition`].
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct DescribeCondition {}

impl Call for DescribeCondition {
    const NAME: &str = "health.condition";
    type Response = Condition;
}

/// What a broker knows of itself and of its followers beyond the cluster image.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Condition {
    /// Why it fails its own health check.
    pub problem: Option<String>,
    /// The followers of its partitions that commits pass by.
    pub lags: Vec<Lag>,
    /// Whether it is shutting down. Without a controller, the image cannot say so.
    pub is_stopping: bool,
    /// The partitions that it leads and cannot serve. A single broker's image has no faults.
    pub unserved: Vec<Unserved>,
}

/// A partition whose leader refuses writes, reads or a follower.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Unserved {
    topic: String,
    index: i32,
    cause: Cause,
}

impl Unserved {
    /// Returns the report of one partition.
    pub fn new(topic: String, index: PartitionIndex, cause: Cause) -> Self {
        Self { topic, index: index.0, cause }
    }
}

/// Why a leader cannot serve a partition.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The log cannot be used.
    Offline,
    /// Its disk does not respond.
    Hung,
    /// Appends fail for lack of space or file descriptors.
    Full,
    /// Some records cannot be read.
    Damaged,
    /// After a crash, it waits for another replica to confirm its log.
    Unconfirmed,
    /// It has appended to a log that lacked committed records, and a follower keeps those.
    Forked,
    /// A cause that only a newer release knows.
    #[serde(other)]
    Other,
}

/// A member of an ISR that lacks committed records.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Lag {
    topic: u128,
    index: i32,
    follower: i32,
    ms: u64,
}

impl Lag {
    /// Returns the lag of `follower` in a partition.
    pub fn new(id: PartitionId, follower: BrokerId, lag: Duration) -> Self {
        let (topic, ms) = (u128::from_be_bytes(id.topic.0), lag.as_millis() as u64);
        Self { topic, index: id.partition.0, follower: follower.0, ms }
    }

    fn id(&self) -> PartitionId {
        let topic = TopicId(self.topic.to_be_bytes());
        PartitionId { topic, partition: PartitionIndex(self.index) }
    }

    fn seconds(&self) -> f64 {
        self.ms as f64 / 1000.0
    }
}

/// What the brokers that were asked have reported: `None` if one did not respond.
pub type Conditions = BTreeMap<BrokerId, Option<Condition>>;

/// What a node knows of the controllers.
#[derive(Clone, Debug, Default)]
pub struct Controllers {
    /// Whether one is active.
    pub has_active: bool,
    /// The voters that do not respond to it.
    pub down: Vec<i32>,
}

/// Returns how many replicas are not in sync. One that a move is adding never was (KIP-352).
pub fn out_of_sync(state: &Partition) -> usize {
    let joining = state.adding.iter().filter(|broker| !state.isr.contains(broker)).count();
    state.replicas.len().saturating_sub(state.isr.len() + joining)
}

/// Returns the worst fault of a partition.
pub fn fault_of(image: &ClusterImage, topic: &Topic, state: &Partition) -> Option<FaultKind> {
    let in_sync = state.isr.len();
    if state.leader.is_none() {
        Some(FaultKind::NoLeader)
    } else if in_sync < state.replicas.len() && in_sync < image.min_in_sync_of(topic, state) {
        Some(FaultKind::BelowMinimum)
    } else {
        (out_of_sync(state) > 0).then_some(FaultKind::OutOfSync)
    }
}

/// Returns what keeps the cluster from being healthy, the worst first.
pub fn judge(
    image: &ClusterImage,
    controllers: &Controllers,
    conditions: &Conditions,
) -> Vec<Fault> {
    let mut faults = partition_faults(image);
    let mut add = |kind, node, text| faults.push(Fault::new(kind, node, text));
    if !controllers.has_active {
        add(FaultKind::NoController, None, "no controller is active".to_owned());
    }
    for &id in &controllers.down {
        add(FaultKind::VoterDown, Some(id), format!("voter {id} is down"));
    }
    for broker in image.brokers() {
        let id = broker.id.0;
        match conditions.get(&broker.id) {
            _ if broker.fenced => {
                add(FaultKind::BrokerDown, Some(id), format!("broker {id} is fenced"));
            }
            Some(None) => {
                add(FaultKind::BrokerSilent, Some(id), format!("broker {id} does not respond"));
            }
            // Without a controller, every broker has that problem.
            Some(Some(Condition { problem: Some(why), .. })) if controllers.has_active => {
                add(FaultKind::BrokerUnhealthy, Some(id), format!("broker {id} reports: {why}"));
            }
            _ => {}
        }
    }
    let mut by_follower = BTreeMap::<i32, (usize, f64)>::new();
    for lag in lags(conditions) {
        let (count, longest) = by_follower.entry(lag.follower).or_default();
        (*count, *longest) = (*count + 1, longest.max(lag.seconds()));
    }
    for (id, (count, seconds)) in by_follower {
        let text = format!("broker {id} lags by up to {seconds:.1} s in {}", partitions(count));
        add(FaultKind::Lagging, Some(id), text);
    }
    for (broker, condition) in conditions {
        faults.extend(condition.iter().flat_map(|known| leader_faults(*broker, &known.unserved)));
    }
    faults.sort_by_key(|fault| FaultKind::KNOWN.iter().position(|kind| *kind == fault.kind));
    faults
}

/// Returns one fault for each cause that keeps `broker` from serving partitions that it leads.
pub fn leader_faults(broker: BrokerId, unserved: &[Unserved]) -> Vec<Fault> {
    let mut by_cause = BTreeMap::<Cause, BTreeSet<(String, i32)>>::new();
    for Unserved { topic, index, cause } in unserved {
        by_cause.entry(*cause).or_default().insert((topic.clone(), *index));
    }
    let fault = |(cause, affected): (Cause, BTreeSet<_>)| {
        let reason = match cause {
            Cause::Offline => "with an offline log",
            Cause::Hung => "on a hung disk",
            Cause::Full => "on a full disk",
            Cause::Damaged => "with damaged records",
            Cause::Unconfirmed => {
                "without taking writes, until another replica confirms the log after a crash; \
                 start the brokers that are down"
            }
            Cause::Forked => {
                "without committed records that another replica keeps, as after a restored \
                 snapshot; its log names them and the remedy"
            }
            Cause::Other => "with a disk fault",
        };
        let text = format!("broker {} leads {} {reason}", broker.0, partitions(affected.len()));
        let mut fault = Fault::new(FaultKind::FaultyLeader, Some(broker.0), text);
        // Commands show these as having a disk fault. The others show as out of sync.
        if !matches!(cause, Cause::Unconfirmed | Cause::Forked) {
            fault.partitions.extend(affected);
        }
        fault
    };
    by_cause.into_iter().map(fault).collect()
}

fn partition_faults(image: &ClusterImage) -> Vec<Fault> {
    let mut counts = BTreeMap::<FaultKind, usize>::new();
    for topic in image.topics() {
        let kinds = topic.partitions.iter().filter_map(|state| fault_of(image, topic, state));
        kinds.for_each(|kind| *counts.entry(kind).or_default() += 1);
    }
    let fault = |(kind, count)| {
        let lack = match kind {
            FaultKind::NoLeader => "without a leader",
            FaultKind::BelowMinimum => "with too few replicas in sync to commit",
            _ => "with replicas out of sync",
        };
        Fault::new(kind, None, format!("{} {lack}", partitions(count)))
    };
    counts.into_iter().map(fault).collect()
}

fn partitions(count: usize) -> String {
    format!("{count} partition{}", if count == 1 { "" } else { "s" })
}

fn lags(conditions: &Conditions) -> impl Iterator<Item = &Lag> {
    conditions.values().flatten().flat_map(|condition| &condition.lags)
}

/// Returns whether lagging replicas could hold up a maintenance that has begun, or its end.
pub fn is_any_in_maintenance(image: &ClusterImage) -> bool {
    !in_maintenance(image).is_empty() || !State::of(image).returning.is_empty()
}

/// Returns the partitions whose producers would wait for a lagging replica if the brokers in
/// maintenance and `stopping` stopped, and those that a returning broker lags too much to lead.
pub fn blocked_by_lag(
    image: &ClusterImage,
    conditions: &Conditions,
    stopping: Option<BrokerId>,
) -> Vec<Blocked> {
    let away: BTreeSet<_> = in_maintenance(image).into_iter().chain(stopping).collect();
    let returning = if stopping.is_none() { State::of(image).returning } else { BTreeSet::new() };
    let mut by_partition = BTreeMap::<PartitionId, Vec<&Lag>>::new();
    lags(conditions).for_each(|lag| by_partition.entry(lag.id()).or_default().push(lag));
    let mut blocked = Vec::new();
    for (id, lags) in by_partition {
        let Some((topic, state)) = image.topic_by_id(id.topic).zip(partition(image, id)) else {
            continue;
        };
        let mut block = |broker: i32, reason: String| {
            let (topic, partition) = (topic_name(image, id), id.partition.0);
            blocked.push(Blocked { topic, partition, broker, reason });
        };
        let lag_of = |broker: BrokerId| lags.iter().find(|lag| lag.follower == broker.0);
        let left = state.isr.iter().filter(|broker| !away.contains(broker));
        let prompt = left.clone().filter(|broker| lag_of(**broker).is_none()).count();
        if let Some(lag) = left.copied().find_map(lag_of)
            && prompt < image.min_in_sync_of(topic, state)
        {
            let (follower, seconds) = (lag.follower, lag.seconds());
            let reason = format!(
                "its producers would wait for broker {follower}, which lags by {seconds:.1} s; \
                 wait until that has caught up"
            );
            let needed = state.isr.iter().filter(|broker| away.contains(broker));
            needed.for_each(|broker| block(broker.0, reason.clone()));
        }
        if let Some(lag) = displaced_leader(state).and_then(lag_of)
            && returning.contains(&lag.follower)
        {
            let seconds = lag.seconds();
            block(
                lag.follower,
                format!(
                    "this replica lags by {seconds:.1} s, and becomes the leader once it keeps up"
                ),
            );
        }
    }
    blocked.truncate(BLOCKED_MAX);
    blocked
}
