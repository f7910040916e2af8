//! Kafka's ACLs, and the rules by which they decide an access. The broker enforces them, the client
//! administers them, and `ringlane acl explain` applies the same rules.

mod acl;
mod index;
pub mod matching;
mod network;
mod policy;
mod principal;
mod resource;

pub use acl::{Acl, AclFilter, InvalidAcl, PatternFilter, WILDCARD};
pub use index::{AclIndex, Subject};
pub use network::Network;
pub use policy::{Decision, Policy};
pub use principal::Principal;
pub use resource::{Operation, Operations, PatternType, Permission, Resource, ResourceType};
