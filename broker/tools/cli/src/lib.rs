//! The administrative commands of the `ringlane` binary. No record passes through them, so they
//! are compiled without optimisation, beside the broker.

mod acl;
mod broker;
mod client_metrics;
mod cluster;
mod configs;
mod debug;
mod declarative;
mod delete;
mod generate;
mod group;
mod kafka_tool;
mod linked;
mod loss;
mod mirror;
pub mod owner;
pub mod position;
mod profile;
pub mod progress;
mod question;
mod quota;
mod remote;
mod rows;
mod schema;
mod security;
pub mod selection;
mod token;
mod top;
mod topic;
pub mod topic_name;
mod transaction;
mod tune;
mod user;
mod webhook;

pub use acl::Acls;
pub use broker::Broker;
pub use client_metrics::ClientMetrics;
pub use cluster::Cluster;
pub use debug::Diagnostics;
pub use declarative::{Apply, Export};
pub use generate::Completion;
pub use generate::ManPages;
pub use group::Group;
pub use kafka_tool::KafkaTool;
pub use linked::{BrokerLibrary, NodeSettings, Rejection};
pub use mirror::Mirror;
pub use profile::Profile;
pub use quota::Quota;
pub use remote::Remote;
pub use ringlane_command::{
    amounts, connect, escape, failure, hint, input, key_value, output, registry,
};
pub use schema::Schema;
pub use security::Security;
pub use token::Token;
pub use top::Top;
pub use topic::Topic;
pub use transaction::Transaction;
pub use tune::Tune;
pub use user::User;
pub use webhook::Webhook;
