//! Creates, describes and deletes ACLs.

use ringlane_acl::{
    Acl, AclFilter, Operation, PatternFilter, PatternType, Permission, ResourceType,
};
use ringlane_wire::messages::create_acls::AclCreation;
use ringlane_wire::messages::delete_acls::DeleteAclsFilter;
use ringlane_wire::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use serde::{Deserialize, Serialize};

use crate::connection::Connection;
use crate::error::Error;

/// Codes that only filters have.
const ANY: i8 = 1;
const MATCH: i8 = 2;

const SUBJECT: &str = "the ACLs";

/// An ACL with the protocol's codes. Unlike [`Acl`], it can hold those of a later Kafka.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AclBinding {
    /// Such as `User:alice`.
    pub principal: String,
    /// An address, a network or `*`.
    pub host: String,
    /// The code of a [`ResourceType`].
    pub resource_type: i8,
    /// A name, a prefix or `*`.
    pub resource_name: String,
    /// The code of a [`PatternType`].
    pub pattern: i8,
    /// The code of an [`Operation`].
    pub operation: i8,
    /// The code of a [`Permission`].
    pub permission: i8,
}

impl AclBinding {
    fn new(codes: [i8; 4], texts: [&str; 3]) -> Self {
        let [resource_type, pattern, operation, permission] = codes;
        let [resource_name, principal, host] = texts.map(str::to_owned);
        Self { principal, host, resource_type, resource_name, pattern, operation, permission }
    }

    /// Returns `None` if a code is unknown, or is one that only filters have.
    pub fn decode(self) -> Option<Acl> {
        Some(Acl {
            resource_type: ResourceType::from_code(self.resource_type)?,
            pattern: PatternType::from_code(self.pattern)?,
            resource_name: self.resource_name,
            principal: self.principal,
            host: self.host,
            operation: Operation::from_code(self.operation)?,
            permission: Permission::from_code(self.permission)?,
        })
    }
}

impl From<&Acl> for AclBinding {
    fn from(acl: &Acl) -> Self {
        let (kind, pattern) = (acl.resource_type.code(), acl.pattern.code());
        let codes = [kind, pattern, acl.operation.code(), acl.permission.code()];
        Self::new(codes, [&acl.resource_name, &acl.principal, &acl.host])
    }
}

/// The ACLs of a cluster, through one of its brokers. No call is retried. Each one fails with
/// SECURITY_DISABLED if the cluster has no authorizer.
pub struct Acls<'a> {
    connection: &'a Connection,
}

impl<'a> Acls<'a> {
    /// Sends its requests over `connection`.
    pub fn new(connection: &'a Connection) -> Self {
        Self { connection }
    }

    /// Creates ACLs.
    ///
    /// # Errors
    /// The first refusal. The other ACLs may have been created.
    pub async fn create(&self, acls: &[AclBinding]) -> Result<(), Error> {
        let creations = acls.iter().map(|acl| AclCreation {
            resource_type: acl.resource_type,
            resource_name: &acl.resource_name,
            resource_pattern_type: acl.pattern,
            principal: &acl.principal,
            host: &acl.host,
            operation: acl.operation,
            permission_type: acl.permission,
        });
        let request = CreateAclsRequest { creations: creations.collect() };
        let frame = self.connection.call(&request).await?;
        for result in frame.decode::<CreateAclsRequest<'_>>()?.results {
            frame.check(result.error_code, SUBJECT, result.error_message)?;
        }
        Ok(())
    }

    /// Returns the ACLs that `filter` selects.
    ///
    /// # Errors
    /// `Refused`: CLUSTER_AUTHORIZATION_FAILED without Describe on the cluster.
    pub async fn describe(&self, filter: &AclFilter<'_>) -> Result<Vec<AclBinding>, Error> {
        let filter = encode(filter);
        let request = DescribeAclsRequest {
            resource_type_filter: filter.resource_type_filter,
            resource_name_filter: filter.resource_name_filter,
            pattern_type_filter: filter.pattern_type_filter,
            principal_filter: filter.principal_filter,
            host_filter: filter.host_filter,
            operation: filter.operation,
            permission_type: filter.permission_type,
        };
        let (frame, mut found) = (self.connection.call(&request).await?, Vec::new());
        let response = frame.decode::<DescribeAclsRequest<'_>>()?;
        frame.check(response.error_code, SUBJECT, response.error_message)?;
        for on in response.resources {
            for acl in on.acls {
                let codes = [on.resource_type, on.pattern_type, acl.operation, acl.permission_type];
                found.push(AclBinding::new(codes, [on.resource_name, acl.principal, acl.host]));
            }
        }
        Ok(found)
    }

    /// Deletes the ACLs that any of `filters` selects, and returns them.
    ///
    /// # Errors
    /// The first refusal. The other ACLs may have been deleted.
    pub async fn delete(&self, filters: &[AclFilter<'_>]) -> Result<Vec<AclBinding>, Error> {
        let request = DeleteAclsRequest { filters: filters.iter().map(encode).collect() };
        let (frame, mut deleted) = (self.connection.call(&request).await?, Vec::new());
        for result in frame.decode::<DeleteAclsRequest<'_>>()?.filter_results {
            frame.check(result.error_code, SUBJECT, result.error_message)?;
            for it in result.matching_acls {
                frame.check(it.error_code, SUBJECT, it.error_message)?;
                let codes = [it.resource_type, it.pattern_type, it.operation, it.permission_type];
                deleted.push(AclBinding::new(codes, [it.resource_name, it.principal, it.host]));
            }
        }
        Ok(deleted)
    }
}

fn encode<'a>(filter: &AclFilter<'a>) -> DeleteAclsFilter<'a> {
    DeleteAclsFilter {
        resource_type_filter: filter.resource_type.map_or(ANY, ResourceType::code),
        resource_name_filter: filter.resource_name,
        pattern_type_filter: match filter.pattern {
            PatternFilter::Is(pattern) => pattern.code(),
            PatternFilter::Match => MATCH,
            _ => ANY,
        },
        principal_filter: filter.principal,
        host_filter: filter.host,
        operation: filter.operation.map_or(ANY, Operation::code),
        permission_type: filter.permission.map_or(ANY, Permission::code),
    }
}
