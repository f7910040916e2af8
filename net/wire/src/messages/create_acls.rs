//! CreateAcls (key 30): adds ACLs (KIP-140, KIP-290).

use crate::ErrorCode;

message! {
    /// The request.
    struct CreateAclsRequest<'a> {
        creations: Vec<AclCreation<'a>> => since(0);
    }

    /// An element of `creations` of [`CreateAclsRequest`].
    struct AclCreation<'a> {
        resource_type: i8 => since(0);
        resource_name: &'a str => since(0);
        resource_pattern_type: i8 = 3 => since(1);
        principal: &'a str => since(0);
        host: &'a str => since(0);
        operation: i8 => since(0);
        permission_type: i8 => since(0);
    }

    /// The response.
    struct CreateAclsResponse<'a> {
        throttle_time_ms: i32 => since(0);
        results: Vec<AclCreationResult<'a>> => since(0);
    }

    /// An element of `results` of [`CreateAclsResponse`].
    struct AclCreationResult<'a> {
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> = Some("") => since(0).nullable_since(0);
    }
}
