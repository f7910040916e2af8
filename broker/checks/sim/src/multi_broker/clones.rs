//! Restored copies of brokers that run on spare hosts beside their originals, as in a drill. Their
//! settings name only the spare hosts, and the bucket of the original.
//!
//! Invariant: a copy and an original never dial each other, and a copy changes no object.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ringlane_reactor::sim::CrashKind;

use super::backups::Backup;
use super::object_store::READ_ONLY_KEY;
use super::{Brokers, CONTROLLER_PORT};
use crate::client::Client;
use crate::member::Member;

/// How long the operator of the drill tries to delete all topics.
const DELETION_MAX: Duration = Duration::from_secs(5);

/// A spare host for each controller of a cluster.
pub(super) struct Clones {
    pub(super) members: Vec<Member>,
    pub(super) settings: Vec<String>,
    /// The nodes whose copies are on their spare hosts.
    nodes: Vec<i32>,
}

/// No broker changes its address often enough to get this one, and the certificate has it.
fn spare_ip(node: i32) -> IpAddr {
    IpAddr::from([10, 8, 0, node as u8])
}

impl Clones {
    pub(super) fn new(brokers: &mut Brokers) -> Self {
        let controllers = brokers.controllers();
        let spare = |node| {
            let mut member = Member::new(&mut brokers.simulation, Some(200 + node), 1);
            brokers.simulation.set_ip(member.host, spare_ip(node));
            let original = &brokers.members[node as usize - 1];
            member.address = SocketAddr::new(spare_ip(node), original.address.port());
            member.name = original.name.as_ref().map(|_| spare_ip(node).to_string());
            member
        };
        let members = controllers.map(spare).collect();
        Self { members, settings: Vec::new(), nodes: Vec::new() }
    }

    /// Replaces the copies with snapshots of `nodes`, without starting them.
    pub(super) fn restore(&mut self, brokers: &mut Brokers, nodes: Vec<i32>) {
        self.stop(brokers);
        let voter = |node| format!("{node}@{}:{CONTROLLER_PORT}", spare_ip(node));
        let voters = Vec::from_iter(brokers.controllers().map(voter)).join(",");
        let own_key =
            |it: &String| it.replace("access.key.id=id", &format!("access.key.id={READ_ONLY_KEY}"));
        self.settings = brokers.settings.iter().map(own_key).collect();
        self.settings.push(format!("controller.quorum.voters={voters}"));
        for &node in &nodes {
            let member = &mut self.members[node as usize - 1];
            member.data.push_str("-again");
            member.has_second = brokers.member(node).has_second;
            for (name, bytes) in Backup::take(brokers, node).0 {
                let path = format!("{}{name}", member.data);
                brokers.simulation.write_file(member.host, path, &bytes).expect("an empty disk");
            }
        }
        self.nodes = nodes;
    }

    /// Starts the copies, or restarts them.
    pub(super) fn boot(&mut self, brokers: &mut Brokers) {
        self.stop(brokers);
        for &node in &self.nodes {
            self.members[node as usize - 1].boot(&mut brokers.simulation, node, &self.settings);
        }
    }

    /// Deletes all topics of the copies, if they have formed a cluster. Returns whether they have.
    pub(super) fn delete_topics(&self, brokers: &mut Brokers) -> bool {
        let Some(member) = self.members.iter().find(|it| it.is_ready()) else { return false };
        let address = member.address;
        brokers.client(async move |client| {
            let mut client = Client::new(client.reactor(), address);
            let reactor = client.reactor().clone();
            let delete = async {
                let Ok(partitions) = client.partitions().await else { return false };
                for partition in partitions.iter().filter(|it| it.partition == 0) {
                    // Internal topics are refused.
                    let _ = client.delete_topic(&partition.topic).await;
                }
                true
            };
            reactor.timeout(DELETION_MAX, delete).await.unwrap_or(false)
        })
    }

    /// Kills the copies.
    ///
    /// # Panics
    /// When a copy and an original have dialed each other.
    pub(super) fn stop(&self, brokers: &mut Brokers) {
        for copy in &self.members {
            brokers.simulation.crash(copy.host, CrashKind::Process);
            for (original, simulation) in brokers.members.iter().map(|it| (it, &brokers.simulation))
            {
                let (a, b) = (copy.host, original.host);
                let have_met = simulation.has_dialed(a, b) || simulation.has_dialed(b, a);
                assert!(
                    !have_met,
                    "copies stay apart: {} has met {}",
                    copy.address, original.address
                );
            }
        }
    }
}
