//! APIs with which clients push their own metrics (KIP-714).

pub(super) mod client_metrics;
pub(super) mod get_telemetry_subscriptions;
pub(super) mod push_telemetry;
