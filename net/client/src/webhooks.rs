//! The calls that manage webhook endpoints, at which a sender without a login writes to one topic.
//! A change needs Alter on the cluster, as that of a SCRAM credential does.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::manage::Call;

/// How a sender proves that it has an endpoint's secret.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Scheme {
    /// The secret is a segment of the URL.
    #[default]
    Url,
    /// `X-Hub-Signature-256` has an HMAC of the body.
    GitHub,
    /// `Stripe-Signature` has a time, and an HMAC of that time and the body.
    Stripe,
    /// `Authorization: Bearer` has the secret.
    Bearer,
    /// `X-Gitlab-Token` has the secret.
    GitLab,
    /// Standard Webhooks: `webhook-signature` has an HMAC of an id, a time and the body.
    Standard,
}

impl Scheme {}

/// The secret of an endpoint. The caller chooses it, so that a call can be retried.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

/// An endpoint, without its secret.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct EndpointInfo {
    /// The segment after `/endpoints/` in its URL.
    pub name: String,
    /// The topic that it writes to.
    pub topic: String,
    /// Whom it writes as: `User:github`.
    pub principal: String,
    /// How senders authenticate.
    pub scheme: Scheme,
    /// When its secret was set.
    pub secret_time_ms: i64,
    /// Until when an earlier secret is accepted, if one still is.
    pub old_expiry_time_ms: Option<i64>,
    /// Whether the ACLs let the principal write to the topic, leaving aside those for one host.
    pub may_write: bool,
    /// Whether the topic was deleted, and does not exist now.
    #[serde(default)]
    pub is_topic_missing: bool,
}

/// Creates an endpoint. It succeeds if exactly this endpoint exists.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CreateEndpoint {
    /// Letters, digits, `-`, `_` and `.`.
    pub name: String,
    /// A topic that exists.
    pub topic: String,
    /// As in ACLs.
    pub principal: String,
    /// How senders authenticate.
    pub scheme: Scheme,
    /// At least 16 bytes.
    pub secret: Secret,
}

impl Call for CreateEndpoint {
    const NAME: &str = "webhook.create";
    type Response = EndpointInfo;
}

/// Replaces the secret of an endpoint.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RotateEndpoint {
    /// The endpoint.
    pub name: String,
    /// The new secret.
    pub secret: Secret,
    /// How long the replaced secret stays valid.
    pub keep_old_ms: i64,
}

impl Call for RotateEndpoint {
    const NAME: &str = "webhook.rotate";
    type Response = EndpointInfo;
}

/// Deletes an endpoint. The response says whether it existed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RevokeEndpoint {
    /// The endpoint.
    pub name: String,
}

impl Call for RevokeEndpoint {
    const NAME: &str = "webhook.revoke";
    type Response = bool;
}

/// Asks for all endpoints. It needs Describe on the cluster.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ListEndpoints {
    /// Without this, a broker of release 0.9.0 leaves out the schemes that 0.7.0 lacked.
    #[serde(default)]
    pub knows_all_schemes: bool,
}

impl Default for ListEndpoints {
    fn default() -> Self {
        Self { knows_all_schemes: true }
    }
}

impl Call for ListEndpoints {
    const NAME: &str = "webhook.list";
    type Response = Vec<EndpointInfo>;
}

/// Asks one broker where it serves endpoints, and what they have got since it started. It needs
/// Describe on the cluster.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct DescribeDeliveries {}

impl Call for DescribeDeliveries {
    const NAME: &str = "webhook.deliveries";
    type Response = BrokerDeliveries;
}

/// The response to [`DescribeDeliveries`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct BrokerDeliveries {
    /// What comes before `/endpoints/`. `None` if the broker serves no endpoints.
    pub url: Option<String>,
    /// By the endpoint's name.
    pub endpoints: BTreeMap<String, Deliveries>,
}

/// What has become of the requests to one endpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deliveries {
    /// Those whose record was acknowledged.
    pub stored: u64,
    /// Those that have not proven the secret. Anyone can send them.
    pub rejected: u64,
    /// The others.
    pub failed: u64,
    /// When the latest was stored.
    pub last_stored_time_ms: Option<i64>,
    /// When the latest has failed.
    pub last_error_time_ms: Option<i64>,
    /// Its status and cause, such as `413 too large`. It quotes nothing of the request.
    pub last_error: Option<String>,
    /// When the latest was rejected.
    pub last_rejection_time_ms: Option<i64>,
    /// Its status and cause, such as `403 wrong signature`.
    pub last_rejection: Option<String>,
}

impl Deliveries {
    /// Adds those of another shard or broker.
    pub fn add(&mut self, other: &Self) {
        self.stored += other.stored;
        self.rejected += other.rejected;
        self.failed += other.failed;
        self.last_stored_time_ms = self.last_stored_time_ms.max(other.last_stored_time_ms);
        if other.last_error_time_ms > self.last_error_time_ms {
            self.last_error_time_ms = other.last_error_time_ms;
            self.last_error.clone_from(&other.last_error);
        }
        if other.last_rejection_time_ms > self.last_rejection_time_ms {
            self.last_rejection_time_ms = other.last_rejection_time_ms;
            self.last_rejection.clone_from(&other.last_rejection);
        }
    }
}
