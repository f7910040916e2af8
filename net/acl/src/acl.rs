//! One ACL, its form as a metadata record, and the filters that select ACLs.

use std::fmt;

use ipnet::IpNet;
use serde_json::{Value, json};

use crate::principal::Principal;
use crate::resource::{Operation, Operations, PatternType, Permission, Resource, ResourceType};

/// As a literal resource name, every resource of the type; as a host, every address.
pub const WILDCARD: &str = "*";

/// Allows or denies one operation on matching resources to a principal that connects from a host.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Acl {
    /// The type of the resources.
    pub resource_type: ResourceType,
    /// How `resource_name` is compared.
    pub pattern: PatternType,
    /// A name, a prefix, or [`WILDCARD`].
    pub resource_name: String,
    /// Such as `User:alice`. `User:*` is every principal.
    pub principal: String,
    /// An IP address, a network in CIDR notation, or [`WILDCARD`].
    pub host: String,
    /// The operation.
    pub operation: Operation,
    /// Whether it is allowed or denied.
    pub permission: Permission,
}

/// Why an ACL cannot be created. The administrator who asked is at fault.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum InvalidAcl {
    /// The named part is empty.
    #[error("the {0} of an ACL must not be empty")]
    Empty(&'static str),
    /// The named part does not fit into a string of the protocol.
    #[error("the {0} of an ACL must be at most 32767 bytes")]
    TooLong(&'static str),
    /// The cluster has another name.
    #[error("the name of the cluster resource must be kafka-cluster")]
    ClusterName,
    /// The principal has no type.
    #[error("a principal must be a type, a colon and a name, such as User:alice")]
    Principal,
    /// The host has a slash, but is no network.
    #[error("a host with a slash must be in CIDR notation, such as 10.1.0.0/16 or fd00::/8")]
    Network,
}

impl Acl {
    /// Checks an ACL before it is created.
    ///
    /// # Errors
    /// The first part that is invalid.
    pub fn validate(&self) -> Result<(), InvalidAcl> {
        for (part, text) in ["resource name", "principal", "host"].into_iter().zip(self.texts()) {
            if text.is_empty() {
                return Err(InvalidAcl::Empty(part));
            }
            i16::try_from(text.len()).map_err(|_| InvalidAcl::TooLong(part))?;
        }
        if self.resource_type == ResourceType::Cluster && self.resource() != Resource::CLUSTER {
            return Err(InvalidAcl::ClusterName);
        }
        if self.host.contains('/') && self.host.parse::<IpNet>().is_err() {
            return Err(InvalidAcl::Network);
        }
        Principal::parse(&self.principal).map(drop).ok_or(InvalidAcl::Principal)
    }

    /// Returns the filter that selects this ACL and no other.
    pub fn filter(&self) -> AclFilter<'_> {
        AclFilter {
            resource_type: Some(self.resource_type),
            pattern: PatternFilter::Is(self.pattern),
            resource_name: Some(&self.resource_name),
            principal: Some(&self.principal),
            host: Some(&self.host),
            operation: Some(self.operation),
            permission: Some(self.permission),
        }
    }

    /// Returns its resource type and name.
    pub fn resource(&self) -> Resource<'_> {
        Resource { kind: self.resource_type, name: &self.resource_name }
    }

    /// Returns the operations that it decides. A grant implies the right to describe; a denial
    /// implies nothing.
    pub fn operations(&self) -> Operations {
        use Operation::*;
        match (self.permission, self.operation) {
            (_, All) => Operations::ALL,
            (Permission::Allow, own @ (Read | Write | Delete | Alter)) => {
                Operations::of(&[own, Describe])
            }
            (Permission::Allow, AlterConfigs) => Operations::of(&[AlterConfigs, DescribeConfigs]),
            (_, own) => Operations::of(&[own]),
        }
    }

    /// Returns its form in the audit log and in the output of commands.
    pub fn to_json(&self) -> Value {
        json!({
            "permission": self.permission.name(),
            "principal": self.principal,
            "host": self.host,
            "operation": self.operation.name(),
            "resource_type": self.resource_type.name(),
            "pattern": self.pattern.name(),
            "resource_name": self.resource_name,
        })
    }

    fn texts(&self) -> [&str; 3] {
        [&self.resource_name, &self.principal, &self.host]
    }

    /// Returns the record key of a valid ACL: the codes of resource type, pattern, operation and
    /// permission, then resource name, principal and host, each after its length (big-endian u16).
    ///
    /// # Panics
    /// If [`Self::validate`] finds a text too long.
    pub fn to_key(&self) -> Vec<u8> {
        let (kind, pattern) = (self.resource_type as u8, self.pattern as u8);
        let mut key = vec![kind, pattern, self.operation as u8, self.permission as u8];
        for text in self.texts() {
            key.extend(u16::try_from(text.len()).expect("the ACL was validated").to_be_bytes());
            key.extend(text.as_bytes());
        }
        key
    }

    /// Reads [`Self::to_key`]. Returns `None` for codes that only a later release knows.
    pub fn from_key(key: &[u8]) -> Option<Self> {
        let (codes, mut rest) = key.split_first_chunk::<4>()?;
        let [kind, pattern, operation, permission] = codes.map(u8::cast_signed);
        let mut text = || {
            let (length, after) = rest.split_first_chunk()?;
            let (text, after) = after.split_at_checked(u16::from_be_bytes(*length).into())?;
            rest = after;
            String::from_utf8(text.to_vec()).ok()
        };
        Some(Self {
            resource_type: ResourceType::from_code(kind)?,
            pattern: PatternType::from_code(pattern)?,
            resource_name: text()?,
            principal: text()?,
            host: text()?,
            operation: Operation::from_code(operation)?,
            permission: Permission::from_code(permission)?,
        })
    }
}

impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { permission, operation, .. } = self;
        let (principal, host) = (self.principal.escape_debug(), self.host.escape_debug());
        let prefixed = if self.pattern == PatternType::Prefixed { " (prefixed)" } else { "" };
        let resource = self.resource();
        write!(f, "{permission} {principal} from {host} {operation} on {resource}{prefixed}")
    }
}

/// How a filter compares resource names.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum PatternFilter {
    /// ACLs with that name, of either pattern type.
    #[default]
    Any,
    /// ACLs that apply to the resource of that name, also by prefix or wildcard.
    Match,
    /// ACLs with that name and this pattern type.
    Is(PatternType),
}

/// Selects ACLs. `None` matches every value; principals and hosts are compared as text.
#[derive(Clone, Copy, Debug, Default)]
pub struct AclFilter<'a> {
    /// The type of the resources.
    pub resource_type: Option<ResourceType>,
    /// How `resource_name` is compared.
    pub pattern: PatternFilter,
    /// The name.
    pub resource_name: Option<&'a str>,
    /// The principal.
    pub principal: Option<&'a str>,
    /// The host.
    pub host: Option<&'a str>,
    /// The operation.
    pub operation: Option<Operation>,
    /// The permission.
    pub permission: Option<Permission>,
}

impl AclFilter<'_> {
    /// Returns whether it selects `acl`.
    pub fn matches(&self, acl: &Acl) -> bool {
        self.resource_type.is_none_or(|kind| kind == acl.resource_type)
            && self.operation.is_none_or(|operation| operation == acl.operation)
            && self.permission.is_none_or(|permission| permission == acl.permission)
            && self.principal.is_none_or(|principal| principal == acl.principal)
            && self.host.is_none_or(|host| host == acl.host)
            && self.matches_name(acl)
    }

    fn matches_name(&self, acl: &Acl) -> bool {
        let own = acl.resource_name.as_str();
        match (self.pattern, self.resource_name) {
            (PatternFilter::Is(pattern), _) if pattern != acl.pattern => false,
            (_, None) => true,
            (PatternFilter::Match, Some(name)) => match acl.pattern {
                PatternType::Literal => own == name || own == WILDCARD,
                PatternType::Prefixed => name.starts_with(own),
            },
            (_, Some(name)) => own == name,
        }
    }
}
