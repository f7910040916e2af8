//! `cordoned.log.dirs` (KIP-1066): the log directories that get no new replicas.

use std::path::{Path, PathBuf};

use ringlane_controller::{ALL_CORDONED, BrokerId, ClusterImage, ConfigChange, is_cordoned};

use crate::BrokerConfig;

/// The setting that lists the directories which take no new logs.
pub const SETTING: &str = "cordoned.log.dirs";

fn entries(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|entry| !entry.is_empty())
}

/// Clients see absolute paths, so an entry may be one although `log.dirs` is relative.
fn names(entry: &str, directory: &Path) -> bool {
    let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf());
    entry == "*" || absolute(Path::new(entry)) == absolute(directory)
}

fn select(value: &str, directories: &[PathBuf]) -> Vec<bool> {
    directories.iter().map(|path| entries(value).any(|entry| names(entry, path))).collect()
}

/// Returns for each directory of `log.dirs` whether it is cordoned. A stored entry whose directory
/// has left `log.dirs` is ignored.
pub fn of(settings: &BrokerConfig) -> Vec<bool> {
    select(&settings.cordoned_log_dirs, &settings.log_directories())
}

/// Returns whether the metadata says that any directory of `broker` is cordoned.
pub fn is_any_stored(image: &ClusterImage, broker: BrokerId) -> bool {
    let value = image.broker_configs(Some(broker)).get(SETTING);
    is_cordoned(image, broker) || value.is_some_and(|value| entries(value).count() > 0)
}

/// Checks a value of the setting.
///
/// # Errors
/// What is wrong with it.
pub fn check(value: &str, directories: &[PathBuf]) -> Result<(), String> {
    if entries(value).any(|entry| entry == "*") && entries(value).count() > 1 {
        return Err("* stands for all log directories, and must be the only entry".to_owned());
    }
    let unknown = entries(value).find(|entry| !directories.iter().any(|path| names(entry, path)));
    unknown.map_or(Ok(()), |entry| Err(format!("{entry} is not in log.dirs")))
}

/// Returns whether `value` leaves no directory for new replicas.
pub fn covers_all(value: &str, directories: &[PathBuf]) -> bool {
    !value.is_empty() && !select(value, directories).contains(&false)
}

/// Returns whether `other` has every entry of `value`, as it is written.
pub fn is_subset(value: &str, other: &str) -> bool {
    entries(value).all(|entry| entries(other).any(|it| it == entry))
}

/// Returns the change of this broker's stored settings that tells the others about [`covers_all`].
pub fn announcement(covers_all: bool) -> ConfigChange {
    let key = ALL_CORDONED.to_owned();
    match covers_all {
        true => ConfigChange::Set { key, value: "true".to_owned() },
        false => ConfigChange::Delete { key },
    }
}

#[test]
fn entries_are_directories_of_log_dirs_or_one_star() {
    let directories = ["/a", "/b/"].map(PathBuf::from);
    assert_eq!(select(" /b , /gone", &directories), [false, true]);
    let values = ["", "/a/", "/b,/a", "*", "*,/a", "/c"];
    let valid = values.map(|value| check(value, &directories).is_ok());
    assert_eq!(valid, [true, true, true, true, false, false]);
    let all = values.map(|value| covers_all(value, &directories));
    assert_eq!(all, [false, false, true, true, true, false]);
    assert_eq!(values.map(|it| is_subset(it, "/a, /b")), [true, false, true, false, false, false]);
}
