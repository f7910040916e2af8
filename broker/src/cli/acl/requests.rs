//! The three ACL requests, in terms of [`Acl`].

use std::collections::BTreeSet;

use ringlane::security::{
    Acl, AclFilter, Operation, PatternFilter, PatternType, Permission, ResourceType,
};
use ringlane_client::{Answer, Client, NodeId};
use ringlane_wire::Request;
use ringlane_wire::messages::create_acls::AclCreation;
use ringlane_wire::messages::delete_acls::DeleteAclsFilter;
use ringlane_wire::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use crate::cli::failure::Failure;

/// Codes that only filters have.
const ANY: i8 = 1;
const MATCH: i8 = 2;

const SUBJECT: &str = "the ACLs";

/// Returns the broker to ask. A Ringlane broker names itself as the controller.
pub(super) fn broker(client: &Client) -> Result<NodeId, Failure> {
    client.controller().ok_or_else(|| Failure::Failed("the cluster has no live broker".into()))
}

pub(super) async fn call(client: &Client, request: &impl Request) -> Result<Answer, Failure> {
    Ok(client.connection(broker(client)?).await?.call(request).await?)
}

pub(super) async fn create(client: &Client, acls: &[Acl]) -> Result<(), Failure> {
    let creations = acls.iter().map(|acl| AclCreation {
        resource_type: acl.resource_type.code(),
        resource_name: &acl.resource_name,
        resource_pattern_type: acl.pattern.code(),
        principal: &acl.principal,
        host: &acl.host,
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
    });
    let frame = call(client, &CreateAclsRequest { creations: creations.collect() }).await?;
    for result in frame.decode::<CreateAclsRequest<'_>>()?.results {
        frame.check(result.error_code, SUBJECT, result.error_message)?;
    }
    Ok(())
}

pub(super) async fn describe(
    client: &Client,
    filters: &[AclFilter<'_>],
) -> Result<Vec<Acl>, Failure> {
    let mut found = BTreeSet::new();
    for filter in filters.iter().map(encode) {
        let request = DescribeAclsRequest {
            resource_type_filter: filter.resource_type_filter,
            resource_name_filter: filter.resource_name_filter,
            pattern_type_filter: filter.pattern_type_filter,
            principal_filter: filter.principal_filter,
            host_filter: filter.host_filter,
            operation: filter.operation,
            permission_type: filter.permission_type,
        };
        let frame = call(client, &request).await?;
        let response = frame.decode::<DescribeAclsRequest<'_>>()?;
        frame.check(response.error_code, SUBJECT, response.error_message)?;
        for on in response.resources {
            for acl in on.acls {
                let codes = [on.resource_type, on.pattern_type, acl.operation, acl.permission_type];
                found.insert(decode(codes, [on.resource_name, acl.principal, acl.host])?);
            }
        }
    }
    Ok(found.into_iter().collect())
}

/// Returns the ACLs that were deleted.
pub(super) async fn delete(
    client: &Client,
    filters: &[AclFilter<'_>],
) -> Result<Vec<Acl>, Failure> {
    let request = DeleteAclsRequest { filters: filters.iter().map(encode).collect() };
    let (frame, mut deleted) = (call(client, &request).await?, BTreeSet::new());
    for result in frame.decode::<DeleteAclsRequest<'_>>()?.filter_results {
        frame.check(result.error_code, SUBJECT, result.error_message)?;
        for acl in result.matching_acls {
            frame.check(acl.error_code, SUBJECT, acl.error_message)?;
            let codes = [acl.resource_type, acl.pattern_type, acl.operation, acl.permission_type];
            deleted.insert(decode(codes, [acl.resource_name, acl.principal, acl.host])?);
        }
    }
    Ok(deleted.into_iter().collect())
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

fn decode(codes: [i8; 4], texts: [&str; 3]) -> Result<Acl, String> {
    let [kind, pattern, operation, permission] = codes;
    let [resource_name, principal, host] = texts.map(str::to_owned);
    let unknown = "the cluster has a kind of ACL that this release does not know; use a newer one";
    Ok(Acl {
        resource_type: ResourceType::from_code(kind).ok_or(unknown)?,
        pattern: PatternType::from_code(pattern).ok_or(unknown)?,
        resource_name,
        principal,
        host,
        operation: Operation::from_code(operation).ok_or(unknown)?,
        permission: Permission::from_code(permission).ok_or(unknown)?,
    })
}
