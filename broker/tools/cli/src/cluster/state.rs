//! What `ringlane cluster status` found, in words and as JSON.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_client::cluster::{
    ClusterDescription, ControllerDescription, QuorumDescription, Reassignment,
};
use ringlane_client::health::{Fault, FaultKind};
use ringlane_client::{NodeId, PartitionInfo};
use ringlane_command::escape;
use ringlane_command::output::{Table, list};
use serde_json::{Value, json};

use super::quorum::{Voter, VoterState};
use super::racks;

/// So many partitions are shown unless all are wanted.
const SHOWN: usize = 20;

/// A cluster at one moment.
pub(super) struct State {
    pub(super) cluster: ClusterDescription,
    pub(super) partitions: BTreeMap<(String, i32), PartitionInfo>,
    /// `min.insync.replicas` of the topics that have fewer replicas in sync than replicas.
    pub(super) min_in_sync: BTreeMap<String, usize>,
    /// Those of these topics that also need a majority of their replicas in sync.
    pub(super) by_majority: Vec<String>,
    pub(super) quorum: Option<QuorumDescription>,
    pub(super) voters: Vec<Voter>,
    pub(super) moving: Vec<Reassignment>,
    /// Brokers that count as live, but did not respond to this command.
    pub(super) unreachable: BTreeSet<NodeId>,
    pub(super) in_maintenance: BTreeSet<NodeId>,
    /// The brokers' own judgement. Kafka and older releases have none.
    pub(super) reported: Vec<Fault>,
    /// Whether they have given one, so that a fault that it lacks does not exist.
    pub(super) is_judged: bool,
    /// The release of each broker that reports one.
    pub(super) versions: BTreeMap<NodeId, ringlane_client::cluster::Build>,
}

/// What a partition lacks, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Problem {
    NoLeader,
    FaultyLeader,
    BelowMinIsr,
    BelowMajority,
    OutOfSync,
}

impl Problem {
    fn words(self) -> &'static str {
        match self {
            Self::NoLeader => "no leader",
            Self::FaultyLeader => "disk fault on the leader",
            Self::BelowMinIsr => "below min.insync.replicas",
            Self::BelowMajority => "below the majority (ringlane.commit)",
            Self::OutOfSync => "out of sync",
        }
    }
}

/// A partition that needs attention.
struct Case<'a> {
    problem: Problem,
    topic: &'a str,
    partition: i32,
    info: &'a PartitionInfo,
}

impl Case<'_> {
    fn missing(&self) -> Vec<NodeId> {
        let is_missing = |replica: &&NodeId| !self.info.isr.contains(replica);
        self.info.replicas.iter().filter(is_missing).copied().collect()
    }

    /// Returns whether the replica on `id` is out of sync, although there is a leader to follow.
    fn is_missed(&self, id: NodeId) -> bool {
        self.problem != Problem::NoLeader && self.missing().contains(&id)
    }

    fn json(&self) -> Value {
        let PartitionInfo { leader, replicas, isr, .. } = self.info;
        json!({
            "topic": self.topic, "partition": self.partition, "leader": leader,
            "replicas": replicas, "isr": isr, "out_of_sync": self.missing(),
        })
    }
}

/// What a broker does for partitions.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Load {
    leaders: usize,
    replicas: usize,
    out_of_sync: usize,
}

impl State {
    /// Returns whether no controller is active. Nobody fences brokers or shrinks ISRs then.
    pub(super) fn lacks_controller(&self) -> bool {
        self.quorum.as_ref().is_some_and(|quorum| quorum.active.is_none())
    }

    /// Returns whether a voter could not be judged, as during an election.
    pub(super) fn has_unknown_voter(&self) -> bool {
        self.voters.iter().any(|voter| voter.state == VoterState::Unknown)
    }

    /// Returns what keeps the cluster from being healthy, the worst first.
    pub(super) fn faults(&self) -> Vec<String> {
        let controller = self.lacks_controller().then(|| "no controller is active".to_owned());
        let brokers = self.loads().into_keys().filter_map(|id| {
            let [.., state] = self.words(id);
            (state != "live").then(|| format!("broker {id} is {state}"))
        });
        let voters =
            self.voters.iter().filter(|_| !self.lacks_controller()).filter_map(Voter::fault);
        let cases = self.cases().len();
        let partitions = (cases > 0).then(|| format!("{} degraded", count(cases, "partition")));
        let hidden = self.hidden_faults().map(|fault| fault.text.clone());
        controller
            .into_iter()
            .chain(brokers)
            .chain(voters)
            .chain(partitions)
            .chain(hidden)
            .collect()
    }

    /// Returns the reported faults that Kafka's APIs do not reveal.
    fn hidden_faults(&self) -> impl Iterator<Item = &Fault> {
        self.reported.iter().filter(|fault| match fault.kind {
            FaultKind::BrokerUnhealthy | FaultKind::FaultyLeader => true,
            FaultKind::Lagging | FaultKind::Other => true,
            FaultKind::BrokerSilent => fault.node.is_none_or(|id| !self.unreachable.contains(&id)),
            _ => false,
        })
    }

    /// Returns whether lagging replicas are the only fault. They may catch up by themselves.
    pub(super) fn has_only_lag(&self) -> bool {
        let lagging = self.hidden_faults().filter(|fault| fault.kind == FaultKind::Lagging);
        (1..).contains(&self.faults().len()) && lagging.count() == self.faults().len()
    }

    /// Returns whether a restart of the node can cause no outage, because it serves nobody.
    pub(super) fn is_dead(&self, id: NodeId) -> bool {
        match self.cluster.brokers.iter().find(|broker| broker.id == id) {
            // Without a controller, nobody fences a dead broker.
            Some(it) => it.is_fenced || self.lacks_controller() && self.unreachable.contains(&id),
            None => self.voters.iter().any(|it| it.id == id && it.state == VoterState::Down),
        }
    }

    /// Returns whether a broker that runs has a fault that its restart may repair.
    pub(super) fn is_sick(&self, id: NodeId) -> bool {
        let is_own = |fault: &Fault| fault.node == Some(id) && fault.kind != FaultKind::Lagging;
        let is_faulty_leader =
            |case: &Case| case.problem == Problem::FaultyLeader && case.info.leader == Some(id);
        let Some(load) = self.loads().remove(&id) else { return false };
        !self.is_dead(id)
            && !self.lacks_controller()
            && (self.unreachable.contains(&id)
                || self.reported.iter().any(is_own)
                || load.out_of_sync > 0 && self.cases().iter().any(|case| case.is_missed(id))
                || self.cases().iter().any(is_faulty_leader))
    }

    /// Returns a degraded partition that is still served, and would not be without broker `id`.
    pub(super) fn degraded_needing(&self, id: NodeId) -> Option<String> {
        let has_disk_fault = self.partitions.values().any(|info| info.offline.contains(&id))
            || self
                .reported
                .iter()
                .any(|it| (it.kind, it.node) == (FaultKind::FaultyLeader, Some(id)));
        let is_needed = |case: &&Case| {
            let left = case.info.isr.len().saturating_sub(1);
            let minimum = self.min_in_sync.get(case.topic).copied().unwrap_or(1);
            let needs_majority = self.by_majority.iter().any(|topic| topic == case.topic);
            case.info.isr.contains(&id)
                && match case.problem {
                    Problem::NoLeader | Problem::FaultyLeader => false,
                    // It is still read. But when all disks are full, one broker has to be first.
                    Problem::BelowMinIsr | Problem::BelowMajority => left == 0 && !has_disk_fault,
                    Problem::OutOfSync => {
                        left < minimum || needs_majority && left <= case.info.replicas.len() / 2
                    }
                }
        };
        self.cases().iter().find(is_needed).map(|case| format!("{}-{}", case.topic, case.partition))
    }

    /// The replicas that a move replaces do not raise the minimum, and those that it adds are not
    /// out of sync (KIP-352).
    fn problem(
        &self,
        topic: &str,
        info: &PartitionInfo,
        moving: Option<&Reassignment>,
    ) -> Option<Problem> {
        let replaced = moving.map_or(0, |it| it.adding.len().min(it.removing.len()));
        let adding = moving.into_iter().flat_map(|it| &it.adding);
        let joining = adding.filter(|id| !info.isr.contains(id)).count();
        let (replicas, in_sync) = (info.replicas.len(), info.isr.len());
        let least = self.min_in_sync.get(topic).copied().unwrap_or(1);
        let assigned = replicas.saturating_sub(replaced);
        let needs_majority = self.by_majority.iter().any(|other| other == topic);
        // Only the brokers know whether a topic grows by itself, which raises no minimum yet.
        let is_writable = joining > 0
            && in_sync + joining == replicas
            && self.is_judged
            && self.reported.iter().all(|fault| fault.kind != FaultKind::BelowMinimum);
        if info.leader.is_none() {
            Some(Problem::NoLeader)
        } else if is_writable {
            None
        } else if in_sync < least.min(assigned) {
            Some(Problem::BelowMinIsr)
        } else if needs_majority && in_sync <= assigned / 2 {
            Some(Problem::BelowMajority)
        } else {
            (in_sync + joining < replicas).then_some(Problem::OutOfSync)
        }
    }

    /// Returns the partitions that need attention, the worst first.
    fn cases(&self) -> Vec<Case<'_>> {
        let moving: BTreeMap<_, _> =
            self.moving.iter().map(|it| ((&it.topic, it.partition), it)).collect();
        let unserved: BTreeSet<_> = self.reported.iter().flat_map(|it| &it.partitions).collect();
        let found = self.partitions.iter().filter_map(|(name, info)| {
            let (topic, partition) = name;
            // Older brokers report nothing, but list a leader with an offline log as offline.
            let is_faulty = |leader| info.offline.contains(&leader) || unserved.contains(name);
            let problem = if info.leader.is_some_and(is_faulty) {
                Problem::FaultyLeader
            } else {
                self.problem(topic, info, moving.get(&(topic, *partition)).copied())?
            };
            Some(Case { problem, topic, partition: *partition, info })
        });
        let mut cases: Vec<_> = found.collect();
        cases.sort_by_key(|case| case.problem);
        cases
    }

    /// Returns what each broker does, also those that have replicas and are not registered.
    fn loads(&self) -> BTreeMap<NodeId, Load> {
        let registered = self.cluster.brokers.iter().map(|broker| (broker.id, Load::default()));
        let mut loads: BTreeMap<NodeId, Load> = registered.collect();
        let moving: BTreeMap<_, _> =
            self.moving.iter().map(|it| ((&it.topic, it.partition), &it.adding)).collect();
        for ((topic, partition), info) in &self.partitions {
            let adding = moving.get(&(topic, *partition));
            for replica in &info.replicas {
                let is_added = adding.is_some_and(|adding| adding.contains(replica));
                let load = loads.entry(*replica).or_default();
                load.replicas += 1;
                load.leaders += usize::from(info.leader == Some(*replica));
                load.out_of_sync += usize::from(!info.isr.contains(replica) && !is_added);
            }
        }
        loads
    }

    /// Returns address, rack and state of a broker.
    fn words(&self, id: NodeId) -> [&str; 3] {
        match self.cluster.brokers.iter().find(|broker| broker.id == id) {
            Some(broker) => {
                let state = if broker.is_fenced {
                    "fenced"
                } else if self.unreachable.contains(&id) {
                    "unreachable"
                } else {
                    "live"
                };
                [&broker.address, broker.rack.as_deref().unwrap_or("-"), state]
            }
            None => ["-", "-", "missing"],
        }
    }

    /// Returns the tables for people; `all` shows every partition that needs attention.
    pub(super) fn text(&self, all: bool) -> String {
        let count = count(self.partitions.len(), "partition");
        let id = escape::line(&self.cluster.id);
        let mut text = format!("cluster {id}, {count}\n\n{}", self.brokers());
        for id in &self.in_maintenance {
            text.push_str(&format!(
                "broker {id} is in maintenance, which pauses rebalances: `ringlane cluster \
                 maintenance {id} --end` ends it\n"
            ));
        }
        if let Some(quorum) = &self.quorum {
            text.push_str(&format!("\n{}", controllers(quorum, &self.voters)));
        }
        if !self.moving.is_empty() {
            text.push_str(&format!("\n{}", moving(&self.moving)));
        }
        let crowded = racks::crowded(&self.cluster, &self.partitions, &self.moving);
        if !crowded.is_empty() {
            let shown = if all { crowded.len() } else { SHOWN };
            text.push_str(&format!("\n{}", racks::text(&crowded, shown)));
        }
        let cases = self.cases();
        let hidden: String = self.hidden_faults().map(|it| escape::line(&it.text) + "\n").collect();
        if !cases.is_empty() || !self.lacks_controller() && hidden.is_empty() {
            text.push_str(&format!("\n{}", attention(&cases, all)));
        }
        if !hidden.is_empty() {
            text.push_str(&format!("\n{hidden}"));
        }
        if self.lacks_controller() {
            text.push_str("\nthe state of the replicas is unknown: the tables may be outdated\n");
        }
        text
    }

    fn brokers(&self) -> String {
        let head =
            ["BROKER", "ADDRESS", "RACK", "STATE", "LEADS", "REPLICAS", "OUT OF SYNC", "VERSION"];
        let mut table = Table::new(&head);
        for (id, load) in self.loads() {
            let words = self.words(id).map(str::to_owned);
            let counts = [load.leaders, load.replicas, load.out_of_sync].map(|n| n.to_string());
            let version = self.versions.get(&id).map_or("-".to_owned(), ToString::to_string);
            table.row([&[id.to_string()][..], &words, &counts, &[version]].concat());
        }
        table.text()
    }

    /// Returns the same for programs.
    pub(super) fn json(&self) -> Value {
        let brokers = self.loads().into_iter().map(|(id, load)| {
            let broker = self.cluster.brokers.iter().find(|broker| broker.id == id);
            let build = self.versions.get(&id);
            json!({
                "id": id, "address": broker.map(|broker| &*broker.address),
                "rack": broker.and_then(|broker| broker.rack.as_deref()),
                "fenced": broker.is_none_or(|broker| broker.is_fenced),
                "leaders": load.leaders, "replicas": load.replicas,
                "out_of_sync": load.out_of_sync, "version": build.map(|build| &build.version),
                "commit": build.and_then(|build| build.commit.as_ref()),
            })
        });
        let cases = self.cases();
        let with = |problem: Problem| -> Vec<Value> {
            cases.iter().filter(|case| case.problem == problem).map(Case::json).collect()
        };
        let moving = self.moving.iter().map(|moving| {
            json!({
                "topic": moving.topic, "partition": moving.partition,
                "replicas": moving.replicas, "adding": moving.adding, "removing": moving.removing,
            })
        });
        let crowded = racks::crowded(&self.cluster, &self.partitions, &self.moving);
        json!({
            "cluster": self.cluster.id,
            "healthy": self.faults().is_empty(),
            "faults": self.reported,
            "unreachable": self.unreachable,
            "in_maintenance": self.in_maintenance,
            "brokers": brokers.collect::<Vec<_>>(),
            "quorum": self.quorum.as_ref().map(|quorum| quorum_json(quorum, &self.voters)),
            "partitions": {
                "count": self.partitions.len(),
                "without_leader": with(Problem::NoLeader),
                "faulty_leader": with(Problem::FaultyLeader),
                "below_min_isr": ([Problem::BelowMinIsr, Problem::BelowMajority].map(with).concat()),
                "out_of_sync": with(Problem::OutOfSync),
            },
            "in_too_few_racks": racks::json(&crowded),
            "moving": moving.collect::<Vec<_>>(),
        })
    }
}

fn count(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Returns the worst state of the voters with this id.
fn voter_state(voters: &[Voter], id: NodeId) -> &'static str {
    let states = voters.iter().filter(|voter| voter.id == id).map(|voter| voter.state);
    states.max_by_key(|state| *state != VoterState::Live).unwrap_or(VoterState::Unknown).word()
}

fn quorum_json(quorum: &QuorumDescription, states: &[Voter]) -> Value {
    let observer = |it: &ControllerDescription| json!({ "id": it.id, "log_end": it.log_end });
    let voter = |it: &ControllerDescription| json!({ "id": it.id, "log_end": it.log_end, "state": voter_state(states, it.id) });
    json!({
        "active": quorum.active, "epoch": quorum.epoch,
        "voters": quorum.voters.iter().map(voter).collect::<Vec<_>>(),
        "observers": quorum.observers.iter().map(observer).collect::<Vec<_>>(),
    })
}

fn controllers(quorum: &QuorumDescription, states: &[Voter]) -> String {
    let mut table = Table::new(&["CONTROLLER", "ROLE", "LOG END", "STATE"]);
    let voters = quorum.voters.iter().map(|it| (it, "voter", voter_state(states, it.id)));
    let observers = quorum.observers.iter().map(|it| (it, "observer", "-"));
    for (controller, role, state) in voters.chain(observers) {
        let role = if quorum.active == Some(controller.id) { "active" } else { role };
        let log_end = controller.log_end.map_or("-".into(), |end| end.to_string());
        table.row(vec![controller.id.to_string(), role.to_owned(), log_end, state.to_owned()]);
    }
    let mut text = table.text();
    if quorum.active.is_none() {
        text.push_str("no controller is active: start more of the voters\n");
    }
    text
}

fn moving(all: &[Reassignment]) -> String {
    let mut table = Table::new(&["MOVING", "REPLICAS", "ADDING", "REMOVING"]);
    for moving in all {
        let name = format!("{}-{}", moving.topic, moving.partition);
        let brokers = [&moving.replicas, &moving.adding, &moving.removing].map(|ids| or_none(ids));
        table.row([vec![name], brokers.to_vec()].concat());
    }
    table.text()
}

fn or_none(ids: &[NodeId]) -> String {
    if ids.is_empty() { "-".into() } else { list(ids) }
}

fn attention(cases: &[Case], all: bool) -> String {
    if cases.is_empty() {
        return "all replicas are in sync\n".into();
    }
    let shown = if all { cases.len() } else { cases.len().min(SHOWN) };
    let mut table = Table::new(&["PARTITION", "NEEDS ATTENTION", "LEADER", "REPLICAS", "IN SYNC"]);
    for case in &cases[..shown] {
        table.row(vec![
            format!("{}-{}", case.topic, case.partition),
            case.problem.words().to_owned(),
            case.info.leader.map_or("none".into(), |leader| leader.to_string()),
            or_none(&case.info.replicas),
            or_none(&case.info.isr),
        ]);
    }
    let mut text = table.text();
    if shown < cases.len() {
        text.push_str(&format!("and {} more: --all shows them\n", cases.len() - shown));
    }
    text
}

#[cfg(test)]
mod tests {
    use ringlane_client::cluster::BrokerDescription;

    use super::*;

    fn partition(leader: Option<NodeId>, isr: &[NodeId]) -> PartitionInfo {
        PartitionInfo { leader, replicas: vec![1, 2, 3], isr: isr.to_vec(), ..Default::default() }
    }

    fn state(partitions: Vec<PartitionInfo>) -> State {
        let broker = |id: NodeId| BrokerDescription {
            id,
            address: format!("kafka{id}:9092").into(),
            rack: None,
            is_fenced: id == 2,
        };
        let named = (0..).map(|index| ("t".to_owned(), index)).zip(partitions);
        State {
            cluster: ClusterDescription { id: "c".into(), brokers: vec![broker(1), broker(2)] },
            partitions: named.collect(),
            min_in_sync: BTreeMap::from([("t".to_owned(), 2)]),
            by_majority: Vec::new(),
            quorum: None,
            voters: Vec::new(),
            moving: Vec::new(),
            unreachable: BTreeSet::new(),
            in_maintenance: BTreeSet::new(),
            reported: Vec::new(),
            is_judged: false,
            versions: BTreeMap::new(),
        }
    }

    #[test]
    fn the_worst_comes_first_and_what_is_well_is_left_out() {
        let state = state(vec![
            partition(Some(1), &[1, 2, 3]),
            partition(Some(1), &[1, 3]),
            partition(Some(1), &[1]),
            partition(None, &[2]),
        ]);
        let text = state.text(false);
        let found = text.split("IN SYNC\n").nth(1).expect("a table");
        assert_eq!(
            found.lines().map(|line| line.split("  ").next().expect("a name")).collect::<Vec<_>>(),
            ["t-3", "t-2", "t-1"]
        );
        assert!(
            text.contains("t-2        below min.insync.replicas  1       1,2,3     1\n"),
            "{text}"
        );
        let json = state.json();
        assert_eq!(json["partitions"]["without_leader"][0]["out_of_sync"], json!([1, 3]));
        assert_eq!(json["partitions"]["out_of_sync"][0]["partition"], 1);
    }

    #[test]
    fn brokers_are_shown_with_what_they_do_and_missing_ones_too() {
        let text = state(vec![partition(Some(1), &[1, 2])]).text(false);
        for line in [
            "1       kafka1:9092  -     live     1      1         0",
            "2       kafka2:9092  -     fenced   0      1         0",
            "3       -            -     missing  0      1         1",
        ] {
            assert!(text.contains(line), "{text}");
        }
    }

    #[test]
    fn without_a_controller_no_replica_is_called_in_sync() {
        let mut state = state(vec![partition(Some(1), &[1, 2, 3])]);
        let (voters, observers) = Default::default();
        state.quorum = Some(QuorumDescription { active: None, epoch: 1, voters, observers });
        state.unreachable.insert(1);
        let text = state.text(false);
        assert!(!text.contains("in sync") && !text.contains(" live "), "{text}");
        assert_eq!(state.faults()[..2], ["no controller is active", "broker 1 is unreachable"]);
        assert_eq!(state.json()["healthy"], false);
    }

    #[test]
    fn a_growing_partition_is_below_its_minimum_unless_the_brokers_deny_it() {
        let mut state = state(vec![partition(Some(1), &[1])]);
        let (topic, replicas, adding) = ("t".into(), vec![1, 2, 3], vec![2, 3]);
        state.moving =
            vec![Reassignment { topic, partition: 0, replicas, adding, removing: Vec::new() }];
        assert_eq!(state.cases().len(), 1);
        state.is_judged = true;
        assert_eq!(state.cases().len(), 0);
    }

    #[test]
    fn a_replica_that_a_move_adds_is_not_out_of_sync() {
        let mut state = state(vec![partition(Some(1), &[1, 2]), partition(Some(1), &[1, 3])]);
        let adds_3 = |partition| Reassignment {
            topic: "t".into(),
            partition,
            replicas: vec![1, 2, 3],
            adding: vec![3],
            removing: Vec::new(),
        };
        state.moving = vec![adds_3(0), adds_3(1)];
        assert_eq!(Vec::from_iter(state.cases().iter().map(|case| case.partition)), [1]);
        assert_eq!([2, 3].map(|id| state.loads()[&id].out_of_sync), [1, 0]);
    }

    #[test]
    fn a_missing_majority_is_not_blamed_on_min_insync_replicas() {
        let two_of_four =
            PartitionInfo { replicas: vec![1, 2, 3, 4], ..partition(Some(1), &[1, 3]) };
        let mut state = state(vec![two_of_four]);
        state.by_majority.push("t".to_owned());
        assert!(state.text(false).contains("t-0        below the majority"));
        assert_eq!(state.json()["partitions"]["below_min_isr"][0]["partition"], 0);
    }

    #[test]
    fn a_lagging_broker_is_a_fault_although_it_is_in_every_isr() {
        let mut state = state(Vec::new());
        state.cluster.brokers.pop();
        state.reported.push(Fault::new(FaultKind::Lagging, Some(1), "broker 1 lags".to_owned()));
        assert!(state.faults() == ["broker 1 lags"] && state.has_only_lag());
        assert!(state.text(false).ends_with("\nbroker 1 lags\n"));
        state.unreachable.insert(1);
        assert!(!state.has_only_lag() && !state.is_dead(1));
    }

    #[test]
    fn a_leader_with_a_disk_fault_is_named_although_its_isr_is_complete() {
        let alone = PartitionInfo { replicas: vec![1], ..partition(Some(1), &[1]) };
        let offline = PartitionInfo { offline: vec![1], ..alone.clone() };
        let mut state = state(vec![alone.clone(), offline, alone]);
        state.cluster.brokers.pop();
        assert_eq!(state.faults(), ["1 partition degraded"]);
        let mut full = Fault::new(FaultKind::FaultyLeader, Some(1), "it is full".to_owned());
        full.partitions.push(("t".to_owned(), 2));
        state.reported.push(full);
        assert_eq!(state.faults(), ["2 partitions degraded", "it is full"]);
        assert!(state.text(false).contains("t-2        disk fault on the leader"));
        assert_eq!(state.json()["partitions"]["faulty_leader"][0]["partition"], 1);
        assert!(state.is_sick(1) && state.degraded_needing(1).is_none());
    }

    #[test]
    fn a_sick_broker_is_needed_only_where_it_is_in_sync_and_others_are_not() {
        let mut state = state(vec![partition(Some(1), &[1, 3]), partition(Some(1), &[1, 2, 3])]);
        state.cluster.brokers[1].is_fenced = false;
        assert_eq!([1, 2].map(|id| state.is_sick(id)), [false, true]);
        assert_eq!([1, 2].map(|id| state.degraded_needing(id)), [Some("t-0".to_owned()), None]);
    }

    #[test]
    fn the_last_replica_in_sync_may_restart_only_for_a_disk_fault_of_its_broker() {
        let last = partition(Some(1), &[1]);
        assert!(state(vec![last.clone()]).degraded_needing(1).is_some());
        let full = PartitionInfo { offline: vec![1, 3], ..partition(Some(2), &[2]) };
        assert_eq!(state(vec![last, full]).degraded_needing(1), None);
    }

    #[test]
    fn a_voter_that_is_no_broker_counts() {
        let mut state = state(Vec::new());
        state.cluster.brokers.pop();
        let voters = [1, 9].map(|id| ControllerDescription { id, log_end: Some(5) }).to_vec();
        state.quorum =
            Some(QuorumDescription { active: Some(1), epoch: 1, voters, observers: Vec::new() });
        state.voters = vec![
            Voter { id: 1, state: VoterState::Live },
            Voter { id: 9, state: VoterState::Down },
        ];
        assert_eq!(state.faults(), ["voter 9 is down"]);
        assert!(state.text(false).contains("9           voter   5        down\n"));
        assert_eq!(state.json()["quorum"]["voters"][1]["state"], "down");
    }

    #[test]
    fn a_partition_that_could_span_more_racks_is_named_and_is_no_fault() {
        let on =
            |ids: &[NodeId]| PartitionInfo { replicas: ids.to_vec(), ..partition(Some(1), ids) };
        let mut state = state(vec![on(&[1, 3]), on(&[1, 2]), on(&[1, 2, 3]), on(&[1])]);
        let broker = |(id, rack): (NodeId, &str)| BrokerDescription {
            id,
            rack: Some(rack.into()),
            ..state.cluster.brokers[0].clone()
        };
        state.cluster.brokers = [(1, "a"), (2, "a"), (3, "b")].map(broker).to_vec();
        let named =
            json!([{ "topic": "t", "partition": 1, "replicas": [1, 2], "racks": ["a", "a"] }]);
        assert_eq!(state.json()["in_too_few_racks"], named);
        assert!(state.text(false).contains("1,2       a,a\n") && state.faults().is_empty());
    }

    #[test]
    fn a_well_cluster_says_so_and_a_long_list_is_cut() {
        assert!(state(vec![partition(Some(1), &[1, 2, 3])]).text(false).ends_with("in sync\n"));
        let many = state(vec![partition(None, &[]); SHOWN + 5]);
        assert!(many.text(false).ends_with("\nand 5 more: --all shows them\n"));
        assert_eq!(many.text(true).matches("no leader").count(), SHOWN + 5);
    }
}
