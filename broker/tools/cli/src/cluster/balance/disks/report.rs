//! A plan for log directories, or its result, as tables and as JSON.

use std::collections::BTreeMap;

use ringlane_balancer::disks::{Load, Reason};
use ringlane_client::NodeId;
use ringlane_command::failure::Failure;
use ringlane_command::output::{print, print_json};
use ringlane_properties::rounded::size;
use serde_json::{Value, json};

use crate::cluster::balance::text::{change, duration, remarks, section};

#[derive(Clone)]
pub(super) struct Move {
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) broker: NodeId,
    pub(super) from: String,
    pub(super) to: String,
    /// `None` if it was running before the plan.
    pub(super) reason: Option<Reason>,
    pub(super) size_bytes: u64,
}

impl Move {
    pub(super) fn is_drain(&self) -> bool {
        self.reason == Some(Reason::Cordon)
    }

    fn reason(&self) -> Value {
        self.reason.map_or("running".into(), |reason| json!(reason))
    }
}

pub(super) struct Directory {
    pub(super) broker: NodeId,
    pub(super) path: String,
    pub(super) before: Load,
    pub(super) after: Load,
}

#[derive(Default)]
pub(super) struct Report {
    pub(super) moves: Vec<Move>,
    pub(super) directories: Vec<Directory>,
    pub(super) notes: Vec<String>,
    /// The bytes per second of each broker.
    pub(super) throttles: BTreeMap<NodeId, u64>,
    /// A cordoned directory keeps logs after the moves.
    pub(super) has_undrained: bool,
    /// The brokers that the plan leaves out.
    pub(super) down: Vec<NodeId>,
}

impl Report {
    /// Compares the directories as they are now with what they were in the `earlier` plan.
    pub(super) fn start_from(&mut self, earlier: &[Directory]) {
        for own in &mut self.directories {
            let old = earlier.iter().find(|it| it.broker == own.broker && it.path == own.path);
            own.after = own.before;
            own.before = old.map_or(own.before, |old| old.before);
        }
    }

    pub(super) fn is_paused(&self) -> bool {
        self.moves.iter().any(|it| self.throttles.get(&it.broker) == Some(&0))
    }

    pub(super) fn dry_run_summary(&self) -> String {
        let mut copied = BTreeMap::<NodeId, u64>::new();
        self.moves.iter().for_each(|it| *copied.entry(it.broker).or_default() += it.size_bytes);
        let times = copied.iter().filter_map(|(broker, bytes)| {
            let rate = *self.throttles.get(broker)?;
            Some((bytes.checked_div(rate)?, rate))
        });
        let time = match times.max() {
            Some((_, rate)) if rate == i64::MAX.unsigned_abs() => ", without a throttle".to_owned(),
            Some((seconds, rate)) => duration(seconds, rate).unwrap_or_default(),
            None => String::new(),
        };
        let (count, bytes) = (self.moves.len(), size(copied.values().sum::<u64>()));
        format!("dry run: {count} logs to move between directories, {bytes} to copy{time}")
    }

    pub(super) fn print(&self, json: bool, summary: &str) -> Result<(), Failure> {
        if json { print_json(&self.json()) } else { print(format!("{}{summary}\n", self.tables())) }
    }

    fn json(&self) -> Value {
        let moves = self.moves.iter().map(|it| {
            json!({
                "topic": it.topic, "partition": it.partition, "broker": it.broker, "from": it.from,
                "to": it.to, "reason": it.reason(), "size_bytes": it.size_bytes,
            })
        });
        let directories = self.directories.iter().map(|it| {
            json!({
                "broker": it.broker, "directory": it.path, "before": it.before, "after": it.after,
            })
        });
        let (moves, directories): (Value, Value) = (moves.collect(), directories.collect());
        json!({ "moves": moves, "directories": directories, "notes": self.notes })
    }

    fn tables(&self) -> String {
        let head = ["PARTITION", "BROKER", "FROM", "TO", "REASON", "SIZE"];
        let moves = section(&head, &self.moves, |it| {
            let name = format!("{}-{}", it.topic, it.partition);
            let reason = it.reason().as_str().unwrap_or_default().to_owned();
            let (from, to) = (it.from.clone(), it.to.clone());
            vec![name, it.broker.to_string(), from, to, reason, size(it.size_bytes)]
        });
        let head = ["BROKER", "DIRECTORY", "REPLICAS", "LEADERS", "SIZE"];
        let directories = section(&head, &self.directories, |it| {
            let cell = |show: fn(&Load) -> String| change(show(&it.before), show(&it.after));
            vec![
                it.broker.to_string(),
                it.path.clone(),
                cell(|load| load.replicas.to_string()),
                cell(|load| load.leaders.to_string()),
                cell(|load| size(load.size_bytes)),
            ]
        });
        moves + &directories + &remarks(&[], &self.notes)
    }
}
