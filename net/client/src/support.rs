//! What a bug report needs of a broker's process, and only that process knows.

use serde::{Deserialize, Serialize};

use crate::manage::Call;

/// Asks a broker about itself. It needs Alter on the cluster, because a log may name anything.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct DescribeProcess {}

impl Call for DescribeProcess {
    const NAME: &str = "process.describe";
    type Response = ProcessDescription;
}

/// The response to [`DescribeProcess`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProcessDescription {
    /// As the broker found it at startup.
    pub host: Host,
    /// The latest warnings and errors of its log, the oldest first.
    pub warnings: Vec<String>,
}

/// The machine or container of a broker.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Host {
    /// As `uname -r` prints it.
    pub kernel: String,
    /// Such as `x86_64`.
    pub architecture: String,
    /// How many CPUs the broker may run on.
    pub cpus: usize,
    /// How many of them its cgroup may keep busy.
    pub cpu_quota: Option<f64>,
    /// The lower of the host's memory and the cgroup's limit.
    pub memory_bytes: Option<u64>,
}
