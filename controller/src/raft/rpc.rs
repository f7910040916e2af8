//! The messages between controllers, and where they are sent.

pub(super) mod lineage;
pub(super) mod message;
pub(super) mod network;
pub(super) mod report;
pub(super) mod routes;
pub(super) mod trailer;
