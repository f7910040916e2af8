//! DescribeAcls (key 29): lists the ACLs that match a filter (KIP-140, KIP-290).

use crate::ErrorCode;

message! {
    /// The request.
    struct DescribeAclsRequest<'a> {
        resource_type_filter: i8 => since(0);
        resource_name_filter: Option<&'a str> = Some("") => since(0).nullable_since(0);
        pattern_type_filter: i8 = 3 => since(1);
        principal_filter: Option<&'a str> = Some("") => since(0).nullable_since(0);
        host_filter: Option<&'a str> = Some("") => since(0).nullable_since(0);
        operation: i8 => since(0);
        permission_type: i8 => since(0);
    }

    /// The response.
    struct DescribeAclsResponse<'a> {
        throttle_time_ms: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> = Some("") => since(0).nullable_since(0);
        resources: Vec<DescribeAclsResource<'a>> => since(0);
    }

    /// An element of `resources` of [`DescribeAclsResponse`].
    struct DescribeAclsResource<'a> {
        resource_type: i8 => since(0);
        resource_name: &'a str => since(0);
        pattern_type: i8 = 3 => since(1);
        acls: Vec<AclDescription<'a>> => since(0);
    }

    /// An element of `acls` of [`DescribeAclsResource`].
    struct AclDescription<'a> {
        principal: &'a str => since(0);
        host: &'a str => since(0);
        operation: i8 => since(0);
        permission_type: i8 => since(0);
    }
}
