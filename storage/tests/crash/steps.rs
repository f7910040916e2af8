//! Collects the steps that the write path reports, so that a test can demand that its seeds reach
//! them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Once;

use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

const ROUTES: [&str; 5] = ["plain", "buffered", "queued", "cached", "direct"];
const OTHERS: [&str; 7] = [
    "background-write",
    "direct-write",
    "group-sync",
    "remainder",
    "remainder-recovered",
    "sync-entry",
    "sync-entry-recovered",
];

thread_local! {
    static REACHED: RefCell<BTreeSet<String>> = RefCell::default();
}

/// Every test calls this before its first step. Otherwise `tracing` may note for good that nobody
/// listens to that step.
pub(crate) fn collect() {
    static INSTALL: Once = Once::new();
    INSTALL.call_once(|| {
        let filter = Targets::new().with_target("ringlane_storage::write_once", Level::TRACE);
        let subscriber = tracing_subscriber::registry().with(Steps).with(filter);
        tracing::subscriber::set_global_default(subscriber).expect("there is no other");
    });
}

/// Returns the steps, and the changes between two routes, that this thread has not reached.
pub(crate) fn unreached() -> Vec<String> {
    let changes = ROUTES.iter().flat_map(|from| ROUTES.map(|to| format!("route {from}>{to}")));
    let all = changes.chain(OTHERS.map(str::to_owned));
    REACHED.with_borrow(|reached| all.filter(|step| !reached.contains(step)).collect())
}

struct Steps;

impl<S: Subscriber> Layer<S> for Steps {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        event.record(&mut Self);
    }
}

impl Visit for Steps {
    fn record_str(&mut self, _: &Field, step: &str) {
        REACHED.with_borrow_mut(|reached| reached.insert(step.to_owned()));
    }

    fn record_debug(&mut self, _: &Field, _: &dyn fmt::Debug) {}
}
