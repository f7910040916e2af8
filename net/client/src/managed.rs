//! The cluster's record of the topics and users that `ringlane apply` manages, and may prune.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::manage::Call;

/// Topics and users.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Names {
    /// The topics.
    pub topics: BTreeSet<String>,
    /// The users' principals, without `User:`.
    pub users: BTreeSet<String>,
}

/// Asks for the managed topics that the caller may describe and, with Describe on the cluster, for
/// the managed users.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct ListManaged {}

impl Call for ListManaged {
    const NAME: &str = "managed.list";
    type Response = Names;
}

/// Changes the record. A topic's entry ends with the topic, and does not pass to a new one with the
/// same name.
///
/// An entry allows a deletion, so a topic needs Delete, and a user Alter on the cluster. The
/// response has the names that were left as they are for lack of that permission.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AlterManaged {
    /// What is managed from now on. Topics that do not exist are left out.
    pub adopt: Names,
    /// What is no longer managed.
    pub release: Names,
}

impl Call for AlterManaged {
    const NAME: &str = "managed.alter";
    type Response = Names;
}
