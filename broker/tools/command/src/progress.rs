//! What a long command tells on standard error: how far it is, and in the end what it has done.

use std::cell::Cell;
use std::io::{self, IsTerminal};
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Queue, Reactor, Task};

use crate::output::{eprint_line, overwrite_line};

/// Nothing is told before.
const QUIET: Duration = Duration::from_secs(2);
const INTERVAL: Duration = Duration::from_secs(1);

/// Counts records, and tells about them once it takes long.
pub struct Progress {
    counts: Rc<Counts>,
    _task: Task<()>,
}

#[derive(Default)]
struct Counts {
    records: Cell<u64>,
    bytes: Cell<u64>,
    told: Cell<bool>,
}

impl Progress {
    /// Counts from now on; `verb` is what happened to the records, as in "produced". With
    /// `is_hidden` only the end is told: the terminal belongs to the records.
    pub fn new(reactor: &Reactor, verb: &'static str, is_hidden: bool) -> Self {
        let counts = Rc::new(Counts::default());
        let (own, of) = (reactor.clone(), counts.clone());
        let task = reactor.spawn(Queue::Background, async move {
            own.sleep(QUIET).await;
            // A log file is not written over: it gets the end alone.
            while !is_hidden && io::stderr().is_terminal() {
                of.told.set(true);
                overwrite_line(&format!("{verb} {}", of.text()));
                own.sleep(INTERVAL).await;
            }
        });
        Self { counts, _task: task }
    }

    /// One record more, of this many bytes.
    pub fn add(&self, bytes: usize) {
        self.counts.records.set(self.counts.records.get() + 1);
        self.counts.bytes.set(self.counts.bytes.get() + bytes as u64);
    }

    /// Records so far.
    pub fn records(&self) -> u64 {
        self.counts.records.get()
    }

    /// Tells the end: `verb`, how much, and `what`.
    pub fn end(self, verb: &str, what: &str) {
        let text = self.counts.text();
        drop(self);
        eprint_line(format!("{verb} {text} {what}"));
    }
}

/// Leaves an empty line for what is said next.
impl Drop for Progress {
    fn drop(&mut self) {
        if self.counts.told.get() {
            overwrite_line("");
        }
    }
}

impl Counts {
    fn text(&self) -> String {
        let (records, bytes) = (self.records.get(), self.bytes.get());
        let noun = if records == 1 { "record" } else { "records" };
        format!("{records} {noun}, {}", in_units(bytes))
    }
}

/// Formats a number of bytes for people.
pub fn in_units(bytes: u64) -> String {
    match bytes {
        0..10_000 => format!("{bytes} bytes"),
        10_000..10_000_000 => format!("{:.1} KiB", bytes as f64 / 1024.0),
        _ => format!("{:.1} MiB", bytes as f64 / (1 << 20) as f64),
    }
}
