//! DeleteAcls (key 31): removes the ACLs that match filters (KIP-140, KIP-290).

use crate::ErrorCode;

message! {
    /// The request.
    struct DeleteAclsRequest<'a> {
        filters: Vec<DeleteAclsFilter<'a>> => since(0);
    }

    /// An element of `filters` of [`DeleteAclsRequest`].
    struct DeleteAclsFilter<'a> {
        resource_type_filter: i8 => since(0);
        resource_name_filter: Option<&'a str> = Some("") => since(0).nullable_since(0);
        pattern_type_filter: i8 = 3 => since(1);
        principal_filter: Option<&'a str> = Some("") => since(0).nullable_since(0);
        host_filter: Option<&'a str> = Some("") => since(0).nullable_since(0);
        operation: i8 => since(0);
        permission_type: i8 => since(0);
    }

    /// The response.
    struct DeleteAclsResponse<'a> {
        throttle_time_ms: i32 => since(0);
        filter_results: Vec<DeleteAclsFilterResult<'a>> => since(0);
    }

    /// An element of `filter_results` of [`DeleteAclsResponse`].
    struct DeleteAclsFilterResult<'a> {
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> = Some("") => since(0).nullable_since(0);
        matching_acls: Vec<DeleteAclsMatchingAcl<'a>> => since(0);
    }

    /// An element of `matching_acls` of [`DeleteAclsFilterResult`].
    struct DeleteAclsMatchingAcl<'a> {
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> = Some("") => since(0).nullable_since(0);
        resource_type: i8 => since(0);
        resource_name: &'a str => since(0);
        pattern_type: i8 = 3 => since(1);
        principal: &'a str => since(0);
        host: &'a str => since(0);
        operation: i8 => since(0);
        permission_type: i8 => since(0);
    }
}
