//! What the broker's HTTP services share.
//!
//! A service is a Kafka client and never sees a shard. It reaches the cluster through a [`Cluster`]
//! with its caller's own credentials, so the brokers apply their ACLs, quotas and audit log as for
//! any client. [`Sessions`] keeps those logins, and [`Guard`] keeps other web sites out.

mod cluster;
mod guard;
mod sessions;

pub use cluster::{Cluster, Credentials, LoginError, LoginQuota, PasswordStamp};
pub use guard::{Guard, Rejection, forwarded, public_authority};
pub use sessions::{Session, Sessions};
