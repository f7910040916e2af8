//! Copies a broker's log directories and puts them back, as an operator does.

use std::collections::BTreeMap;

use super::Brokers;

/// The files of a broker, by what their paths have after the name of its first log directory.
#[derive(Clone)]
pub struct Backup(pub BTreeMap<String, Vec<u8>>);

impl Backup {
    /// Copies all log directories of `node`. If the broker runs, this is an atomic snapshot.
    pub fn take(brokers: &Brokers, node: i32) -> Self {
        let (member, simulation) = (brokers.member(node), &brokers.simulation);
        let read = |path: String| {
            let name = path.strip_prefix(&member.data)?.to_owned();
            Some((name, simulation.read_file(member.host, &path).ok()?))
        };
        Self(simulation.files(member.host).into_iter().filter_map(read).collect())
    }

    /// Replaces the log directories of `node` with the copy.
    ///
    /// # Panics
    /// When the broker runs.
    pub fn restore(&self, brokers: &mut Brokers, node: i32) {
        self.restore_part(brokers, node, "");
    }

    /// Replaces only the files whose names start with `prefix`.
    ///
    /// # Panics
    /// When the broker runs.
    pub fn restore_part(&self, brokers: &mut Brokers, node: i32, prefix: &str) {
        let current = Self::take(brokers, node);
        let retained = current.0.iter().filter(|(name, _)| !name.starts_with(prefix));
        let restored = self.0.iter().filter(|(name, _)| name.starts_with(prefix));
        brokers.lose_disk(node);
        let (host, data) = (brokers.member(node).host, brokers.member(node).data.clone());
        for (name, bytes) in retained.chain(restored) {
            let path = format!("{data}{name}");
            brokers.simulation.write_file(host, path, bytes).expect("the new disk is empty");
        }
    }
}
