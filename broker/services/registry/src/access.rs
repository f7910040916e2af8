//! What the registry asks the broker about permissions, and tells its audit log.

use std::net::SocketAddr;

use ringlane_client::manage::Call;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The sender of a request.
#[derive(Clone, Debug)]
pub struct Caller {
    /// As in ACLs: `User:alice`.
    pub principal: String,
    /// Where the HTTP request came from.
    pub address: SocketAddr,
}

/// What a caller does with a subject.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    /// Reads its schemas and settings.
    Read,
    /// Adds a version.
    Register,
    /// Deletes versions.
    Delete,
    /// Changes its compatibility level or mode.
    Configure,
}

/// The broker's authorizer and audit log. Subjects are qualified, as in `:.prod:orders-value`.
/// Without one, the whole registry is meant.
pub trait Access {
    /// Decides, and records nothing.
    fn is_allowed(&self, caller: &Caller, action: Action, subject: Option<&str>) -> bool;

    /// Records a denial. Returns the missing permission, for the caller.
    fn deny(&self, caller: &Caller, action: Action, subject: Option<&str>) -> String;

    /// Records a change, or the attempt at one.
    fn audit(&self, caller: &Caller, subject: Option<&str>, has_succeeded: bool, details: Value);

    /// Returns the context that a topic's settings name for its schemas, such as `.prod`.
    fn context_of(&self, _topic: &str) -> Option<String> {
        None
    }

    /// Returns the id of the cluster that stores the schemas.
    fn cluster_id(&self) -> Option<String> {
        None
    }
}

/// Asks a broker for the principal of the connection.
#[derive(Serialize, Deserialize)]
pub struct WhoAmI {}

impl Call for WhoAmI {
    const NAME: &str = "session.principal";
    type Response = String;
}
