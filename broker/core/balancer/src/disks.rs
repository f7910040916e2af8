//! Plans moves of logs between the log directories of one broker. The command line carries them out
//! with AlterReplicaLogDirs, because a log's directory is not in the metadata.

mod spread;

use std::collections::{BTreeMap, BTreeSet};

use ringlane_client::PartitionInfo;
use ringlane_client::log_dirs::LogDir;
use ringlane_client::manage::Call;
use serde::{Deserialize, Serialize};

/// Directories count as one volume if their capacity is equal and their free space differs by no
/// more than this. DescribeLogDirs does not name volumes, and a wrong guess only delays moves.
const SAME_VOLUME_BYTES: u64 = 64 << 20;

/// Asks a broker for its [`Homes`]. Needs Describe on the cluster.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct DescribeHomes {}

impl Call for DescribeHomes {
    const NAME: &str = "balance.homes";
    type Response = Homes;
}

/// By topic and partition, the home directory of the replica's core, as an index into `log.dirs`.
pub type Homes = BTreeMap<String, BTreeMap<i32, usize>>;

/// Why a log changes its directory.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// Its directory has too many leaders of its topic.
    Topic,
    /// Its directory has too many leaders.
    Leader,
    /// Its directory has too many replicas.
    Replica,
    /// Its directory is cordoned.
    Cordon,
    /// Its volume is fuller than the limit.
    Space,
    /// Another directory, such as a new one, has less than half of its share of the bytes.
    Bytes,
}

/// A change of a log's directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Move {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The directory before, as an index into the broker's directories.
    pub from: usize,
    /// The directory afterwards.
    pub to: usize,
    /// `None` for a move that is already running.
    pub reason: Option<Reason>,
    /// The size of the log.
    pub size_bytes: u64,
}

/// What a directory holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
pub struct Load {
    /// How many replicas it has.
    pub replicas: u64,
    /// How many of them are preferred leaders.
    pub leaders: u64,
    /// Their size.
    pub size_bytes: u64,
}

/// Why a plan misses a goal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Obstacle {
    /// The directory of this index is offline, so the broker starts no move.
    Offline(usize),
    /// The directory of this index stays above a limit. Its logs cannot move, or fit nowhere.
    Crowded(usize),
    /// The cordoned directory of this index keeps logs that cannot move, or fit nowhere.
    Undrained(usize),
}

/// What evens out the directories of a broker.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Plan {
    /// The running moves and the new ones, by topic and partition.
    pub moves: Vec<Move>,
    /// The load of each directory now, and after the moves.
    pub loads: Vec<(Load, Load)>,
    /// What limits the plan.
    pub obstacles: Vec<Obstacle>,
}

#[derive(Clone, Debug)]
struct Directory {
    is_online: bool,
    is_cordoned: bool,
    /// The size of its volume, or 0 if that is unknown.
    capacity: u64,
    /// The bytes that it may still take.
    room: u64,
    /// The bytes by which its volume is above the limit.
    surplus: u64,
    /// The first directory of its volume.
    volume: usize,
}

#[derive(Clone, Debug)]
struct Log {
    topic: String,
    partition: i32,
    bytes: u64,
    directory: usize,
    /// The target of its running move, and the bytes that are there.
    copy: Option<(usize, u64)>,
    leads: bool,
    is_pinned: bool,
    home: Option<usize>,
}

/// The directories of a broker, and the logs in them.
#[derive(Clone, Debug)]
pub struct Layout {
    directories: Vec<Directory>,
    /// By topic and partition.
    logs: Vec<Log>,
}

impl Layout {
    /// Combines a broker's `directories`, in the order of `log.dirs`, with the cluster's
    /// `partitions`. Logs that are `pinned` or of an unknown partition stay where they are, and no
    /// volume is filled above `max_percent`.
    pub fn new(
        directories: &[LogDir],
        partitions: &BTreeMap<(String, i32), PartitionInfo>,
        pinned: &BTreeSet<(String, i32)>,
        homes: &Homes,
        max_percent: u64,
    ) -> Self {
        let all = || {
            let numbered = directories.iter().enumerate();
            numbered.flat_map(|(at, directory)| directory.logs.iter().map(move |log| (at, log)))
        };
        let copies: BTreeMap<_, _> = all()
            .filter(|(_, log)| log.future)
            .map(|(at, log)| ((&log.topic, log.partition), (at, log.bytes)))
            .collect();
        let logs = all().filter(|(_, log)| !log.future).map(|(directory, log)| {
            let key = (log.topic.clone(), log.partition);
            let leader = partitions.get(&key).and_then(|partition| partition.replicas.first());
            Log {
                partition: log.partition,
                bytes: log.bytes,
                directory,
                copy: copies.get(&(&log.topic, log.partition)).copied(),
                leads: leader == Some(&directories[directory].broker),
                is_pinned: leader.is_none() || pinned.contains(&key),
                home: homes.get(&log.topic).and_then(|own| own.get(&log.partition)).copied(),
                topic: key.0,
            }
        });
        let mut logs: Vec<_> = logs.collect();
        logs.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
        let spaces: Vec<_> =
            directories.iter().map(|it| it.total_bytes.zip(it.free_bytes)).collect();
        let directories = directories.iter().enumerate().map(|(at, directory)| Directory {
            is_online: directory.online,
            is_cordoned: directory.cordoned,
            capacity: directory.total_bytes.unwrap_or(0),
            room: room(spaces[at], max_percent),
            surplus: surplus(spaces[at], max_percent),
            volume: volume(&spaces, at),
        });
        Self { directories: directories.collect(), logs }
    }

    /// Returns the moves that empty the cordoned directories, relieve the full ones, and bring each
    /// count within its limit: 1.25 times the mean, or the mean rounded up if that is more. Within
    /// those limits they fill a directory that has less than half of its share of the bytes.
    pub fn plan(&self) -> Plan {
        let (places, obstacles) = spread::spread(self);
        let mut loads = vec![<(Load, Load)>::default(); self.directories.len()];
        let mut moves = Vec::new();
        for (log, (to, reason)) in self.logs.iter().zip(places) {
            loads[log.directory].0.add(log);
            loads[to].1.add(log);
            if to != log.directory {
                let (topic, partition, from) = (log.topic.clone(), log.partition, log.directory);
                moves.push(Move { topic, partition, from, to, reason, size_bytes: log.bytes });
            }
        }
        Plan { moves, loads, obstacles }
    }
}

impl Load {
    fn add(&mut self, log: &Log) {
        self.replicas += 1;
        self.leaders += u64::from(log.leads);
        self.size_bytes = self.size_bytes.saturating_add(log.bytes);
    }
}

/// The total and the free bytes of a directory's volume, if the broker reports them.
type Space = Option<(u64, u64)>;

fn reserve(total: u64, max_percent: u64) -> u64 {
    (u128::from(total) * u128::from(100 - max_percent.min(100)) / 100) as u64
}

fn room(space: Space, max_percent: u64) -> u64 {
    space.map_or(0, |(total, free)| free.saturating_sub(reserve(total, max_percent)))
}

fn surplus(space: Space, max_percent: u64) -> u64 {
    space.map_or(0, |(total, free)| reserve(total, max_percent).saturating_sub(free))
}

fn volume(spaces: &[Space], at: usize) -> usize {
    let is_same = |other: &Space| {
        let both = other.zip(spaces[at]);
        both.is_some_and(|(a, b)| a.0 == b.0 && a.1.abs_diff(b.1) <= SAME_VOLUME_BYTES)
    };
    spaces.iter().position(is_same).unwrap_or(at)
}

#[cfg(test)]
mod tests;
