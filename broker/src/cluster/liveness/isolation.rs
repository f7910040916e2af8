//! Tells a broker that is cut off from one whose controllers are merely down.
//!
//! Either way its heartbeats fail. A cut-off broker is replaced and never learns of it, so it must
//! send its clients away. During a controller outage nobody is replaced, so it must keep serving.
//! A broker that the controller has fenced because its metadata is behind counts as cut off.
//! This is about availability only: leader epochs and the ISR protect the data in both cases.

use std::rc::Rc;
use std::time::Duration;

use ringlane_controller::BrokerId;
use ringlane_reactor::{Either, join_all, race};
use ringlane_sorted::SortedSet;
use tracing::{info, warn};

use crate::peers::{Standing, ask_standing, endpoint};
use crate::shard::{DiskState, Shard};

/// The pause between two surveys of the other nodes, for each [`BROKERS_PER_INTERVAL`] brokers. All
/// of them ask at the same time when the controllers are overloaded.
const SURVEY_INTERVAL: Duration = Duration::from_secs(1);
const BROKERS_PER_INTERVAL: usize = 20;

/// What the other nodes said.
struct Survey {
    /// The active controller has fenced this broker because its metadata is behind.
    is_behind: bool,
    /// How many voters there are, with this node if it is one.
    voter_count: usize,
    voters: Vec<Standing>,
    brokers: Vec<(BrokerId, Standing)>,
}

impl Survey {
    /// Returns the brokers that may have taken over from this one.
    fn successors(&self) -> SortedSet<BrokerId> {
        let mut all = self.voters.iter().chain(self.brokers.iter().map(|(_, standing)| standing));
        let is_fenced = self.is_behind || all.any(|standing| *standing == Standing::Fenced);
        let silent = self.voters.iter().filter(|standing| **standing == Standing::Silent).count();
        let may_have_quorum = silent * 2 > self.voter_count;
        let may_lead = |standing| is_fenced || may_have_quorum && standing == Standing::Silent;
        self.brokers.iter().filter(|(_, standing)| may_lead(*standing)).map(|(id, _)| *id).collect()
    }
}

/// Watches this broker's session, on the controller's shard.
pub(crate) async fn watch(shard: &Rc<Shard>) {
    loop {
        race(watch_session(shard), wait_for_hang(shard, true)).await;
        // Others take over its partitions, and it cannot store the metadata that says so.
        let image = shard.controller().image();
        let others = image.brokers().map(|broker| broker.id).filter(|id| *id != shard.broker());
        publish(shard, others.collect()).await;
        wait_for_hang(shard, false).await;
        publish(shard, SortedSet::new()).await;
    }
}

/// Waits until all disks hang, including the one with the metadata, or until that has ended.
async fn wait_for_hang(shard: &Shard, is_hung: bool) {
    let hangs = &shard.logs.disks.hangs;
    let mut directories = shard.config.log_directories();
    directories.push(shard.config.metadata_directory());
    while directories.iter().all(|path| hangs.state(path) >= DiskState::Hung) != is_hung {
        hangs.changed().await;
    }
}

async fn watch_session(shard: &Rc<Shard>) {
    let timeout = Duration::from_millis(shard.config.broker_session_timeout_ms.max(1) as u64);
    loop {
        if !super::has_others(shard) {
            race(shard.cluster.liveness.renewed.notified(), shard.controller().changed()).await;
            continue;
        }
        let mut renewed = shard.cluster.liveness.renewed.notified();
        if let Either::First(()) = race(&mut renewed, shard.reactor.sleep(timeout)).await {
            continue;
        }
        race(renewed, survey_repeatedly(shard)).await;
        if shard.cluster.isolation.is_isolated() {
            publish(shard, SortedSet::new()).await;
        }
        info!("the session with the active controller is restored");
    }
}

async fn survey_repeatedly(shard: &Rc<Shard>) {
    let mut published = None;
    while super::has_others(shard) {
        let successors = survey(shard).await.successors();
        if published.as_ref() != Some(&successors) {
            let cause = super::waiting::cause(shard);
            if successors.is_empty() && shard.cluster.liveness.metadata_fault.get().is_some() {
                warn!("this broker will be fenced if it misses a metadata update: {cause}");
            } else if successors.is_empty() {
                warn!(
                    "heartbeats to the controller are failing, so leaders and ISRs cannot change: \
                     {cause}"
                );
            } else {
                let ids: Vec<i32> = successors.iter().map(|broker| broker.0).collect();
                warn!(
                    "this broker is cut off from the cluster and stops serving the partitions \
                     that brokers {ids:?} may have taken over: {cause}"
                );
            }
            publish(shard, successors.clone()).await;
            published = Some(successors);
        }
        let intervals = shard.controller().image().brokers().len().div_ceil(BROKERS_PER_INTERVAL);
        shard.reactor.sleep(SURVEY_INTERVAL * intervals.max(1) as u32).await;
    }
}

/// Asks the voters and the watched brokers. Those include every broker whose replication with this
/// one has failed, and only such a broker can have taken over a partition unseen.
async fn survey(shard: &Rc<Shard>) -> Survey {
    let (image, quorum) = (shard.controller().image(), shard.controller().quorum());
    let members = quorum.members.iter().filter(|voter| voter.votes).map(|voter| &voter.member);
    let voter_count = members.clone().count();
    let voters = members.map(|member| (BrokerId(member.node), member.endpoints.first()));
    let mut nodes: Vec<_> = voters.filter(|(id, _)| *id != shard.broker()).collect();
    let other_voters = nodes.len();
    let watched: SortedSet<_> = shard.cluster.liveness.peers.borrow().keys().copied().collect();
    nodes.extend(watched.iter().copied().map(|id| (id, endpoint(&image, &shard.config, id, None))));
    let asked = nodes.iter().map(|(id, at)| Box::pin(ask_standing(shard, *id, *at)));
    let mut voters = join_all(asked.collect()).await;
    let standings = nodes[other_voters..].iter().zip(voters.split_off(other_voters));
    let unreachable = shard.cluster.liveness.unreachable();
    let brokers = standings.map(|((id, _), standing)| match standing {
        // Open connections, and so replication, outlive a failure of the name server.
        Standing::Silent if !unreachable.contains(id) => (*id, Standing::Unchanged),
        _ => (*id, standing),
    });
    let others = image.brokers().map(|broker| broker.id).filter(|id| *id != shard.broker());
    let unasked = others.filter(|id| !watched.contains(id)).map(|id| {
        // Its replication may have failed during the survey.
        (id, if unreachable.contains(&id) { Standing::Silent } else { Standing::Unchanged })
    });
    let is_behind = shard.cluster.liveness.is_behind();
    Survey { is_behind, voter_count, voters, brokers: brokers.chain(unasked).collect() }
}

async fn publish(shard: &Rc<Shard>, successors: SortedSet<BrokerId>) {
    let set = move |shard: &Rc<Shard>| {
        shard.cluster.isolation.set(successors.clone());
        if shard.cluster.isolation.is_isolated() {
            // Waiting produces, fetches and joins would keep their clients until they time out.
            shard.clients.open.close_established("this broker is cut off from the cluster");
        }
        std::future::ready(())
    };
    shard.router.call_all(shard, set).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use Standing::{Down, Fenced, Silent, Unchanged};

    /// With three voters, and the other brokers 2 and 3.
    fn successors(voters: &[Standing], brokers: [Standing; 2]) -> Vec<i32> {
        let brokers = (2..).map(BrokerId).zip(brokers).collect();
        let survey = Survey { is_behind: false, voter_count: 3, voters: voters.to_vec(), brokers };
        survey.successors().iter().map(|broker| broker.0).collect()
    }

    #[test]
    fn a_silent_majority_may_have_elected_silent_brokers() {
        assert_eq!(successors(&[Silent; 2], [Silent; 2]), [2, 3]);
        assert_eq!(successors(&[Silent; 3], [Unchanged, Silent]), [3]);
    }

    #[test]
    fn one_node_that_saw_the_fencing_is_enough() {
        assert_eq!(successors(&[Silent; 3], [Fenced, Unchanged]), [2, 3]);
    }

    #[test]
    fn a_controller_outage_replaces_nobody() {
        assert!(successors(&[Silent; 3], [Unchanged; 2]).is_empty());
        assert!(successors(&[Down; 2], [Down; 2]).is_empty());
        assert!(successors(&[Down, Silent], [Down, Silent]).is_empty());
    }
}
