//! Tiered storage (KIP-405): joins `ringlane-remote` to partitions, settings and the controller.
//! `docs/internals/services.md` explains why nothing is lost.

mod admission;
mod copies;
mod deleted_topics;
mod heads;
mod later_changes;
mod local;
pub(crate) mod log_checks;
pub(crate) mod origin;
pub(crate) mod ownership;
pub(crate) mod restore;
mod rounds;
pub(crate) mod scans;
pub(crate) mod status;
mod survey;
pub(crate) mod takeover;

pub(crate) use admission::check_topic;
pub(crate) use local::{DeleteError, delete_records_before, producers_at};
pub(crate) use rounds::run;
