//! The kinds of faults and operations in a cluster's run, and which of them a seed switches on.

use std::fmt;

use clap::ValueEnum;
use ringlane_reactor::Rng;

/// A fault, or an ordinary operation that removes or moves data.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, ValueEnum)]
pub enum Fault {
    /// A broker's process is killed.
    Kill,
    /// A host loses power.
    PowerCut,
    /// A broker shuts down cleanly, or is killed if its disk is too slow for that.
    Stop,
    /// Two brokers are partitioned, in one direction or both.
    Partition,
    /// A broker reaches no other broker, but clients reach it.
    Isolation,
    /// Nothing leaves or reaches a broker.
    Stall,
    /// The connections between two brokers drop everything, without a reset.
    Silence,
    /// The round trip between brokers rises to at most 200 ms.
    Latency,
    /// Lookups of a broker's name take seconds.
    SlowDns,
    /// A broker returns with another IP address.
    NewAddress,
    /// A controller is removed from the voters, or added again.
    VoterChange,
    /// A wall clock jumps.
    ClockJump,
    /// A disk becomes slow.
    SlowDisk,
    /// A disk is replaced by an empty one.
    LostDisk,
    /// A broker's directories are replaced by an older copy.
    Restore,
    /// A broker is started on the directory of another cluster.
    ForeignDirectory,
    /// A bit flips in a closed segment, and often in its transaction index.
    Damage,
    /// A disk fills up (ENOSPC).
    FullDisk,
    /// A broker cannot open files (EMFILE).
    NoDescriptors,
    /// Writes, syncs or reads fail (EIO).
    IoError,
    /// A client deletes records before any offset.
    DeleteRecords,
    /// Retention removes segments, by size or age.
    Retention,
    /// Compaction removes records, tombstones and transaction markers.
    Compaction,
    /// Partitions move between brokers.
    Reassignment,
    /// Logs move between a broker's directories.
    LogMove,
    /// The authorizer is on, and access to topics is granted and revoked.
    AclChange,
    /// The balancer moves replicas between brokers and cores, and leaders for maintenance.
    Balancing,
    /// Topics that were created with `ringlane.durable=false` change that setting back and forth.
    DurabilityChange,
    /// A broker runs without one of its two disks, which is then mounted again.
    Unmount,
    /// The replicas of one topic run in turns, and each is elected without the other's records.
    UncleanElection,
    /// A disk stops responding: its writes and syncs neither end nor fail.
    HungDisk,
    /// Topics change `ringlane.commit` and `min.insync.replicas` back and forth.
    CommitChange,
    /// Some logs of a stopped broker move to other volumes, behind links.
    LinkedLogs,
    /// A log directory is removed under its running broker.
    RemovedDirectory,
    /// One broker, the controllers or all brokers are short of CPU, and their tasks queue. Or only
    /// those of one broker's clients do.
    SlowCpu,
    /// A firewall drops the connections that go to a broker, or those that come from it.
    Firewall,
    /// A firewall drops only the new connections of one direction.
    NewConnectionsBlocked,
    /// Reads return fewer bytes than there are, and one read of a startup may fail.
    BadReads,
    /// A firewall refuses the connections of one direction, which looks like an exit.
    ConnectionsRefused,
    /// A snapshot of one node runs on a spare host, with settings that name only spare hosts.
    ClonedNode,
    /// Snapshots of all controllers run that way, and their operator deletes all topics.
    ClonedCluster,
    /// The links into or out of a broker are narrow, and have a deep queue.
    NarrowLink,
    /// The links of a broker pass small packets and drop full ones.
    LargePacketsDropped,
    /// The route to a broker becomes longer or shorter, several times.
    RouteChange,
    /// A flow that slows down only on a loss fills the narrow links into or out of a broker.
    CompetingFlow,
    /// Several hosts lose power, and one returns on a snapshot that is seconds old. At first no
    /// other broker can connect to it.
    RecentSnapshot,
}

/// The name on the command line.
impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

impl Fault {
    /// Whether records survive it only on other replicas.
    pub(crate) fn destroys_a_replica(self) -> bool {
        matches!(
            self,
            Self::LostDisk
                | Self::Restore
                | Self::Damage
                | Self::Unmount
                | Self::RemovedDirectory
                | Self::RecentSnapshot
        )
    }

    /// Whether it goes on during the whole run, rather than being injected at one moment.
    pub(crate) fn is_continuous(self) -> bool {
        matches!(
            self,
            Self::DeleteRecords
                | Self::Retention
                | Self::Compaction
                | Self::Reassignment
                | Self::Balancing
                | Self::LogMove
                | Self::AclChange
                | Self::DurabilityChange
                | Self::CommitChange
        )
    }

    /// It is switched on in one of so many runs.
    fn rarity(self) -> u64 {
        match self {
            Self::Kill | Self::PowerCut | Self::Stop | Self::DeleteRecords | Self::Compaction => 2,
            Self::Balancing | Self::UncleanElection | Self::RemovedDirectory => 4,
            Self::ClonedNode | Self::ClonedCluster => 4,
            _ => 3,
        }
    }

    /// The kinds that `seed` switches on. Each is left out of many runs, so that none hides what
    /// another would show.
    pub fn of_seed(seed: u64) -> Vec<Self> {
        let mut rng = Rng::new(seed ^ 0x6661_756c_7473);
        let all = Self::value_variants().iter().copied();
        all.filter(|fault| rng.one_in(fault.rarity())).collect()
    }
}
