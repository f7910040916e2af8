//! The parts of the broker that log, and how much each says. Clients see and change that while the
//! broker runs (KIP-412).

use std::sync::Arc;

/// Returns the directives of a filter, such as `info,openraft=error`.
pub type ReadFilter = dyn Fn() -> String + Send + Sync;

/// Replaces them, or says what is wrong with the new ones.
pub type WriteFilter = dyn Fn(&str) -> Result<(), String> + Send + Sync;

/// The filter of the process's log, which belongs to whoever made the log.
#[derive(Clone)]
pub struct LogFilter {
    /// Returns its directives.
    pub read: Arc<ReadFilter>,
    /// Replaces them.
    pub write: Arc<WriteFilter>,
}

/// The logger of all that no other one covers.
pub const ROOT: &str = "root";

/// All loggers: the crates that have something to say.
pub const LOGGERS: &[&str] = &[
    "glommio",
    "openraft",
    "ringlane",
    "ringlane_controller",
    "ringlane_coordinator",
    "ringlane_mirror",
    "ringlane_http",
    "ringlane_reactor",
    "ringlane_registry",
    "ringlane_remote",
    "ringlane_service",
    "ringlane_storage",
    ROOT,
];

/// Kafka's names of levels, with ours.
const LEVELS: &[(&str, &str)] = &[
    ("TRACE", "trace"),
    ("DEBUG", "debug"),
    ("INFO", "info"),
    ("WARN", "warn"),
    ("ERROR", "error"),
    // Nothing here is worse than an error.
    ("FATAL", "error"),
];

/// Returns our name of one of Kafka's levels.
pub fn own_level(level: &str) -> Option<&'static str> {
    LEVELS.iter().find(|(kafkas, _)| *kafkas == level).map(|(_, own)| *own)
}

/// Splits a directive into its logger and its level.
fn split(directive: &str) -> (&str, &str) {
    directive.split_once('=').unwrap_or((ROOT, directive))
}

/// Returns Kafka's name of the level that `filter` gives a logger.
pub fn level(filter: &str, logger: &str) -> &'static str {
    // The longest directive that the logger's name begins with counts.
    let length = |own: &str| if own == ROOT { 0 } else { own.len() };
    let all = filter.split(',').map(split);
    let covering = all.filter(|(own, _)| *own == ROOT || logger.starts_with(own));
    let own = covering.max_by_key(|(own, _)| length(own)).map_or("error", |(_, level)| level);
    LEVELS.iter().find(|(_, level)| *level == own).map_or("ERROR", |(kafkas, _)| *kafkas)
}

/// Returns the filter with another level for a logger; `None`: that of the root.
pub fn with_level(filter: &str, logger: &str, level: Option<&str>) -> String {
    let others = filter.split(',').filter(|directive| split(directive).0 != logger);
    let own = level.map(|level| match logger {
        ROOT => level.to_owned(),
        _ => format!("{logger}={level}"),
    });
    others.chain(own.as_deref()).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_logger_has_its_own_level_or_that_of_the_root() {
        let filter = "info,openraft=error";
        assert_eq!((level(filter, "openraft"), level(filter, "ringlane")), ("ERROR", "INFO"));
        let filter = with_level(filter, "ringlane", Some("debug"));
        assert_eq!((level(&filter, "ringlane_storage"), level(&filter, ROOT)), ("DEBUG", "INFO"));
        let filter = with_level(&filter, ROOT, Some("warn"));
        let filter = with_level(&filter, "openraft", None);
        assert_eq!((level(&filter, "openraft"), level(&filter, "ringlane")), ("WARN", "DEBUG"));
    }
}
