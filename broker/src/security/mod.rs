//! Who a client is, what it may do, and the record of both.

mod acl;
pub(crate) mod audit;
mod authorizer;
mod principal;
mod resource;
pub(crate) mod sasl;

pub use acl::{Acl, AclFilter, InvalidAcl, PatternFilter, WILDCARD};
pub(crate) use audit::Audit;
pub(crate) use authorizer::Authorizer;
pub use authorizer::{AclIndex, Decision, Policy, Subject};
pub use principal::Principal;
pub(crate) use principal::Session;
pub use resource::{Operation, Operations, PatternType, Permission, Resource, ResourceType};
