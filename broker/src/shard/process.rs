//! What a broker has only if it runs in a process of its own: its log, and its host.

use std::collections::VecDeque;
use std::sync::Arc;

use ringlane_client::support::{Host, ProcessDescription};
use ringlane_config::loggers::LogFilter;
use ringlane_reactor::SharedCell;

const WARNINGS_MAX: usize = 200;
const WARNING_CHARS_MAX: usize = 1000;

/// See the module.
#[derive(Clone)]
pub struct Process {
    /// Lets clients see and change what it logs.
    pub log_filter: LogFilter,
    /// What it has warned of.
    pub warnings: RecentWarnings,
    /// Where it runs.
    pub host: Host,
}

impl Process {
    pub(crate) fn describe(&self) -> ProcessDescription {
        ProcessDescription { host: self.host.clone(), warnings: self.warnings.lines() }
    }
}

/// The latest warnings and errors of the log.
#[derive(Clone, Default)]
pub struct RecentWarnings(Arc<SharedCell<VecDeque<String>>>);

impl RecentWarnings {
    /// Keeps the beginning of `line`, in place of the oldest one if there are many.
    pub fn push(&self, line: &str) {
        let line = format!("{line:.WARNING_CHARS_MAX$}");
        self.0.with(|lines| {
            if lines.len() == WARNINGS_MAX {
                lines.pop_front();
            }
            lines.push_back(line);
        });
    }

    fn lines(&self) -> Vec<String> {
        self.0.with(|lines| lines.iter().cloned().collect())
    }
}

#[test]
fn only_the_beginnings_of_the_latest_warnings_are_kept() {
    let warnings = RecentWarnings::default();
    (0..300).for_each(|number| warnings.push(&format!("{number} {}", "é".repeat(2000))));
    let lines = warnings.lines();
    assert_eq!((lines.len(), &lines[0][..4], lines[0].chars().count()), (200, "100 ", 1000));
}
