//! Lists, creates and deletes ACLs. The page names the protocol's codes.

use ringlane_wire::ErrorCode;
use ringlane_wire::messages::create_acls::AclCreation;
use ringlane_wire::messages::delete_acls::DeleteAclsFilter;
use ringlane_wire::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use serde::{Deserialize, Serialize};

use crate::context::{Context, Reply};
use crate::error::ApiError;
use crate::json::Json;

const ANY: i8 = 1;
const MATCH: i8 = 2;

#[derive(Serialize, Deserialize)]
struct Acl<Text> {
    principal: Text,
    host: Text,
    resource_type: i8,
    resource_name: Text,
    pattern: i8,
    operation: i8,
    permission: i8,
}

/// Responds with `null` if the cluster has no authorizer.
pub(super) async fn list(context: Context) -> Reply {
    let request = DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    let frame = context.any_broker().await?.call(&request).await?;
    let response = frame.decode::<DescribeAclsRequest<'_>>()?;
    if response.error_code == ErrorCode::SECURITY_DISABLED {
        return Ok(Json::of(&()));
    }
    frame.check(response.error_code, "", response.error_message)?;
    let acls = response.resources.iter().flat_map(|resource| {
        resource.acls.iter().map(|acl| Acl {
            principal: acl.principal,
            host: acl.host,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            pattern: resource.pattern_type,
            operation: acl.operation,
            permission: acl.permission_type,
        })
    });
    Ok(Json::of(&acls.collect::<Vec<_>>()))
}

pub(super) async fn create(context: Context) -> Reply {
    let acl: Acl<String> = context.body()?;
    let creations = vec![AclCreation {
        resource_type: acl.resource_type,
        resource_name: &acl.resource_name,
        resource_pattern_type: acl.pattern,
        principal: &acl.principal,
        host: &acl.host,
        operation: acl.operation,
        permission_type: acl.permission,
    }];
    let frame = context.any_broker().await?.call(&CreateAclsRequest { creations }).await?;
    for result in frame.decode::<CreateAclsRequest<'_>>()?.results {
        frame.check(result.error_code, "", result.error_message)?;
    }
    Ok(Json::done())
}

pub(super) async fn delete(context: Context) -> Reply {
    let acl: Acl<String> = context.body()?;
    if [acl.resource_type, acl.operation, acl.permission].contains(&ANY) || acl.pattern <= MATCH {
        return Err(ApiError::invalid("Name exactly one ACL."));
    }
    let filters = vec![DeleteAclsFilter {
        resource_type_filter: acl.resource_type,
        resource_name_filter: Some(&acl.resource_name),
        pattern_type_filter: acl.pattern,
        principal_filter: Some(&acl.principal),
        host_filter: Some(&acl.host),
        operation: acl.operation,
        permission_type: acl.permission,
    }];
    let frame = context.any_broker().await?.call(&DeleteAclsRequest { filters }).await?;
    for result in frame.decode::<DeleteAclsRequest<'_>>()?.filter_results {
        frame.check(result.error_code, "", result.error_message)?;
        for deleted in result.matching_acls {
            frame.check(deleted.error_code, "", deleted.error_message)?;
        }
    }
    Ok(Json::done())
}
