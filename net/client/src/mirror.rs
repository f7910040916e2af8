//! The calls that manage mirrors: read-only copies of another cluster's topics, with the same
//! offsets. Send them with [`manage::call`].

mod reports;

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::error::Error;
use crate::manage::{self, Call};

pub use reports::{
    Audit, Checked, Difference, Finding, GroupAudit, MirrorState, MirrorStatus, PartitionStatus,
    PromotedPartition, Promotion, Severity, Tally, TopicState, TopicStatus, Window,
};

/// Returns the status of every mirror.
///
/// # Errors
/// As [`manage::call`]. The caller needs Describe on the cluster.
pub async fn status(client: &Client) -> Result<Vec<MirrorStatus>, Error> {
    manage::call(client, &Status { name: None }).await
}

/// Client properties for the source, with key stores inline. No response contains them.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Credentials(pub BTreeMap<String, String>);

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

/// What a mirror copies, and from where.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Spec {
    /// `host:port` of the source's brokers.
    pub source: Vec<String>,
    /// How the brokers of this cluster log in there.
    pub credentials: Credentials,
    /// Regular expressions for whole topic names. Empty selects all.
    pub topics: Vec<String>,
    /// Regular expressions for topics to leave out.
    pub exclude: Vec<String>,
    /// Goes before the name of each copy.
    pub prefix: String,
    /// Regular expressions for the groups whose offsets follow. Empty selects all.
    pub groups: Vec<String>,
    /// No group offsets are copied.
    pub skips_groups: bool,
    /// No ACLs are copied.
    pub skips_acls: bool,
    /// Replicas of new topics. `None` takes the source's, as far as there are brokers.
    pub replication_factor: Option<i16>,
    /// Bytes per second for the whole cluster. 0 means no limit.
    pub throttle: u64,
    /// On the way back, records that the source never received may be saved and truncated.
    pub truncates: bool,
    /// On the way back, the source's log starts and retention also apply to older records here.
    pub deletes_history: bool,
    /// Regular expressions for groups to leave out.
    pub exclude_groups: Vec<String>,
    /// A partition that the source has trimmed past always continues at its log start.
    pub skips_trimmed: bool,
    /// Tiers the copies that are not compacted.
    pub tiering: Option<Tiering>,
}

/// What a tiered copy keeps on its brokers' disks. `None` takes the value of the source's topic if
/// that is tiered, and else the brokers' default.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Tiering {
    /// Its `local.retention.ms`.
    pub local_retention_ms: Option<i64>,
    /// Its `local.retention.bytes`.
    pub local_retention_bytes: Option<i64>,
}

/// Reports what would not work. Changes nothing.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Check {
    /// The mirror to be.
    pub spec: Spec,
}

/// Creates a mirror. Repeating it with the same spec succeeds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Create {
    /// Its name.
    pub name: String,
    /// What it copies.
    pub spec: Spec,
}

/// Changes a mirror.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Alter {
    /// The mirror.
    pub name: String,
    /// Applied together.
    pub changes: Vec<Change>,
}

/// One change of a mirror.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// Stops copying.
    Pause,
    /// Continues copying.
    Resume,
    /// Partitions that the source has trimmed past continue at its log start.
    SkipTrimmed,
    /// Stops for good and erases the credentials. Topics stay as they are.
    Delete,
    /// Sets [`Spec::throttle`].
    Throttle(u64),
    /// Sets [`Spec::source`], which must lead to the same cluster.
    Source(Vec<String>),
    /// Sets [`Spec::credentials`].
    Credentials(Credentials),
    /// Sets [`Spec::topics`]. Existing mirror topics stay.
    Topics(Vec<String>),
    /// Sets [`Spec::exclude`]. Existing mirror topics stay.
    Exclude(Vec<String>),
    /// Sets [`Spec::truncates`].
    Truncate,
    /// Sets [`Spec::deletes_history`].
    DeleteHistory,
    /// Sets [`Spec::skips_acls`]. The ACLs that were copied stay.
    SkipAcls,
    /// Sets [`Spec::groups`], and clears [`Spec::skips_groups`]. Offsets that were copied stay.
    Groups(Vec<String>),
    /// Sets [`Spec::exclude_groups`]. Offsets that were copied stay.
    ExcludeGroups(Vec<String>),
    /// Sets [`Spec::skips_groups`]. Offsets that were copied stay.
    SkipGroups,
    /// Sets [`Spec::skips_trimmed`].
    AlwaysSkipTrimmed(bool),
    /// Sets [`Spec::tiering`]. Copies that are tiered stay so.
    Tiering(Option<Tiering>),
}

/// Describes mirrors.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Status {
    /// One mirror, or all.
    pub name: Option<String>,
}

/// Makes mirror topics writable. Repeat it until [`Promotion::is_done`]: the cluster gives up a few
/// seconds after the last call.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Promote {
    /// The mirror.
    pub name: String,
    /// Regular expressions for the names of the copies. Empty selects all, and ends the mirror.
    pub topics: Vec<String>,
    /// Does not wait for the source.
    pub force: bool,
}

/// Compares one partition with its source. Repeat it until it returns an [`Audit`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Verify {
    /// The name of the copy.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The width of the time windows. It is doubled until at most 256 remain.
    pub window_ms: i64,
    /// A random number that identifies this comparison.
    pub token: u64,
}

/// Finds the source's records in topics and partitions that a promotion did not include, and that
/// no [`Verify`] therefore covers. Each result has the reason as its error, and no partitions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Omissions {
    /// The mirror.
    pub name: String,
}

/// Compares the offsets and settings of groups with the source's. Repeat it until it returns a
/// [`GroupAudit`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct VerifyGroups {
    /// The mirror.
    pub name: String,
    /// Regular expressions for the names of the copies whose groups count. Empty selects all.
    pub topics: Vec<String>,
    /// A random number that identifies this comparison.
    pub token: u64,
}

macro_rules! calls {
    ($($call:ty: $name:literal => $response:ty;)*) => {
        $(impl Call for $call {
            const NAME: &'static str = $name;
            type Response = $response;
        })*
    };
}

calls! {
    Check: "mirror.check" => Checked;
    Create: "mirror.create" => ();
    Alter: "mirror.alter" => ();
    Status: "mirror.status" => Vec<MirrorStatus>;
    Promote: "mirror.promote" => Promotion;
    Verify: "mirror.verify" => Option<Audit>;
    VerifyGroups: "mirror.verify_groups" => Option<GroupAudit>;
    Omissions: "mirror.omissions" => Vec<TopicStatus>;
}
