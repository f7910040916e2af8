//! Notices the end of the process that started `ringlane dev`.
//!
//! `PR_SET_PDEATHSIG` does not do: it fires when the starting thread ends, as the threads of test
//! runners do. The parent's id changes only when its whole process has ended.

use std::os::unix::process::parent_id;
use std::path::Path;

use ringlane_reactor::read_to_string;

/// The id of the process that started this one. `None` if it had ended before this one looked.
#[derive(Clone, Copy)]
pub(super) struct Parent(Option<u32>);

impl Parent {
    pub(super) fn of_this_process() -> Self {
        let id = parent_id();
        let is_orphan = Stat::read("self").is_some_and(|own| {
            Stat::read(&own.parent.to_string()).is_some_and(|parent| is_adopted(own, parent))
        });
        Self((!is_orphan).then_some(id))
    }

    pub(super) fn has_ended(self) -> bool {
        self.0 != Some(parent_id())
    }
}

/// A process's ids in `/proc/PID/stat`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Stat {
    process: u32,
    parent: u32,
    session: u32,
}

impl Stat {
    fn read(process: &str) -> Option<Self> {
        Self::parse(&read_to_string(&Path::new("/proc").join(process).join("stat")).ok()?)
    }

    fn parse(text: &str) -> Option<Self> {
        let process = text.split(' ').next()?.parse().ok()?;
        // The name before these fields may contain anything.
        let fields: Vec<&str> = text.rsplit_once(") ")?.1.split(' ').collect();
        let number = |at: usize| fields.get(at)?.parse().ok();
        Some(Self { process, parent: number(1)?, session: number(3)? })
    }
}

/// A process is in the session of the one that started it, unless it leads a new session.
fn is_adopted(own: Stat, parent: Stat) -> bool {
    own.session != own.process && own.session != parent.session
}

#[test]
fn a_parent_in_another_session_has_adopted_the_process() {
    let stat = |text| Stat::parse(text).expect("ids");
    assert_eq!(stat("70 (a) b) S 60 70 50 0"), Stat { process: 70, parent: 60, session: 50 });
    let (init, runner) = (stat("1 (init) S 0 1 1 0"), stat("60 (java) S 50 60 50 0"));
    assert!(is_adopted(stat("70 (ringlane) R 1 60 50 0"), init));
    assert!(!is_adopted(stat("70 (ringlane) R 60 60 50 0"), runner));
    assert!(!is_adopted(stat("70 (ringlane) R 60 70 70 0"), runner), "after setsid");
    assert!(!is_adopted(stat("70 (ringlane) R 1 1 1 0"), init), "a container's first process");
}
