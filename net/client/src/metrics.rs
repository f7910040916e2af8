//! A broker's metrics over the Kafka protocol, for a client whose login is of no use over HTTP.

use serde::{Deserialize, Serialize};

use crate::manage::Call;

/// The first line of a page that lacks the series with names.
pub const WITHHELD: &str = "# The series that name topics, groups or users need a login with \
    Describe on the cluster, or ringlane.metrics.allowed.users.";

/// Asks for the whole page of `/metrics`. It needs Describe on the cluster.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ReadMetrics {}

impl Call for ReadMetrics {
    const NAME: &str = "metrics.read";
    type Response = String;
}
