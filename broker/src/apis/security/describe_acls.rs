//! DescribeAcls (KIP-140, KIP-290): the ACLs in force on this broker that match a filter.

use ringlane_acl::{Acl, Operation};
use ringlane_wire::messages::delete_acls::DeleteAclsFilter;
use ringlane_wire::messages::describe_acls::{
    AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse,
};

use super::acls;
use crate::apis::{Handled, Request};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: DescribeAclsRequest = request.decode()?;
    let filter = DeleteAclsFilter {
        resource_type_filter: message.resource_type_filter,
        resource_name_filter: message.resource_name_filter,
        pattern_type_filter: message.pattern_type_filter,
        principal_filter: message.principal_filter,
        host_filter: message.host_filter,
        operation: message.operation,
        permission_type: message.permission_type,
    };
    let filter = acls::admit(&request, Operation::Describe).and_then(|()| acls::filter(&filter));
    let index = request.shard.authorizer.acls();
    let found = filter.as_ref().map(|filter| index.matching(filter)).unwrap_or_default();
    let patterns = found.chunk_by(|a, b| (a.resource(), a.pattern) == (b.resource(), b.pattern));
    let (error_code, error_message) = acls::status(&filter);
    request.answer(&DescribeAclsResponse {
        error_code,
        error_message,
        resources: patterns.map(resource).collect(),
        ..Default::default()
    })
}

fn resource<'a>(acls: &[&'a Acl]) -> DescribeAclsResource<'a> {
    let entries = acls.iter().map(|&acl| AclDescription {
        principal: &acl.principal,
        host: &acl.host,
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
    });
    DescribeAclsResource {
        resource_type: acls[0].resource_type.code(),
        resource_name: &acls[0].resource_name,
        pattern_type: acls[0].pattern.code(),
        acls: entries.collect(),
    }
}
