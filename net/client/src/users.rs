//! The calls about SCRAM users for which Kafka has no API. Those that [`crate::ScramUsers`] makes
//! need Alter on the cluster, and the list needs Describe.

use serde::{Deserialize, Serialize};

use crate::manage::Call;

/// Asks what a change or the deletion of a user has to know.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DescribeUser {
    /// The user's name.
    pub user: String,
}

impl Call for DescribeUser {
    const NAME: &str = "users.describe";
    type Response = UserInfo;
}

/// A user, without any secret.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct UserInfo {
    /// One for each of the user's credentials.
    pub salts: Vec<Salt>,
    /// What is revoked together with the last credential.
    pub dependents: Dependents,
}

/// How a password is salted. The broker sends the same to whoever begins a login.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Salt {
    /// The mechanism's number in Kafka's admin APIs.
    pub mechanism: i8,
    /// The salt itself.
    pub bytes: Vec<u8>,
    /// The number of PBKDF2 iterations.
    pub iterations: u32,
}

/// The other ways in that a user has.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Dependents {
    /// The number of delegation tokens that the user owns or has requested.
    pub tokens: usize,
    /// The webhook endpoints that write as the user.
    pub endpoints: Vec<String>,
}

/// Changes a password, and lets no earlier one last longer than the call says. With the current
/// password, it does only the latter. It has no `Debug`, to stay out of logs.
#[derive(Clone, Serialize, Deserialize)]
pub struct RotatePassword {
    /// The user's name.
    pub user: String,
    /// The new password, salted with each of the user's present salts that is to be changed.
    pub passwords: Vec<(Salt, Vec<u8>)>,
    /// How long the old password stays valid.
    pub keep_old_ms: i64,
}

impl Call for RotatePassword {
    const NAME: &str = "users.rotate";
    type Response = ();
}

/// Asks which users can still log in with an old password.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListRotatingUsers {}

impl Call for ListRotatingUsers {
    const NAME: &str = "users.rotating";
    type Response = Vec<String>;
}
