//! Settings: the two tables, and how they are filled from `server.properties` and the command line.
//!
//! `ringlane::config` re-exports this crate. Hidden items are for the broker only.

#[doc(hidden)]
pub mod aliases;
#[doc(hidden)]
pub mod alterable;
#[cfg(test)]
mod bounds;
mod broker;
mod cluster;
mod commit;
#[doc(hidden)]
pub mod connections;
mod container;
#[doc(hidden)]
pub mod cordons;
mod disk_profile;
mod environment;
mod error;
mod given;
mod group;
mod group_values;
#[doc(hidden)]
pub mod http;
mod implied;
#[doc(hidden)]
pub mod kafka_only;
mod level_refusal;
mod listeners;
mod load;
#[doc(hidden)]
pub mod log_claim;
pub mod loggers;
mod other_keys;
#[doc(hidden)]
pub mod pattern;
mod policy;
#[doc(hidden)]
pub mod portable;
#[doc(hidden)]
pub mod proxies;
#[doc(hidden)]
pub mod schemas;
mod security;
#[doc(hidden)]
pub mod stored_names;
pub(crate) mod table;
#[doc(hidden)]
pub mod tiering;
mod topic;
pub(crate) mod value;
mod write_once;

pub use aliases::StartupValues;
pub use broker::BrokerConfig;
pub use commit::CommitMode;
#[doc(hidden)]
pub use commit::{check_commit, check_page_cache_default};
pub use connections::{AddressOverrides, ListenerLimits};
#[doc(hidden)]
pub use container::default_request_memory;
pub use environment::{Environment, FROM_ENV};
pub use error::ConfigError;
pub use group::GroupSettings;
pub use group_values::{DEAD_LETTERS_TOPIC, OffsetReset, Words};
#[doc(hidden)]
pub use level_refusal::level_refusal;
pub use listeners::Served;
pub use load::{Loaded, load, load_with_environment};
pub use policy::{CleanupPolicy, CompressionType, RACK_AWARE_SELECTOR, ThrottledReplicas};
pub use schemas::SubjectStrategy;
#[doc(hidden)]
pub use security::security_setting;
pub use security::{SECURITY_SETTINGS, SecuritySetting};
pub use table::Setting;
pub use tiering::store_config;
#[doc(hidden)]
pub use topic::HIDDEN_TOPIC_KEYS;
pub use topic::{TopicConfig, broker_synonym};
pub use value::{Endpoint, Type};
pub use write_once::{DriveSpeed, write_once_config};
