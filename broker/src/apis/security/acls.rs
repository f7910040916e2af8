//! What the three ACL APIs share: their first checks, and the codes of filters.

use ringlane_acl::{
    AclFilter, Operation, PatternFilter, PatternType, Permission, Resource, ResourceType,
};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::delete_acls::DeleteAclsFilter;

use crate::apis::{Request, errors};

/// The most ACLs that one request creates or deletes, as in Kafka.
pub(super) const CHANGES_MAX: usize = 10_000;

/// In a filter, the code for every value.
const ANY: i8 = 1;
/// The code of [`PatternFilter::Match`].
const MATCH: i8 = 2;

pub(super) type Error = (ErrorCode, String);

/// Requires an authorizer, and `operation` on the cluster.
pub(super) fn admit(request: &Request, operation: Operation) -> Result<(), Error> {
    if !request.shard.authorizer.is_enabled() {
        let text = "No authorizer is configured; set authorizer.class.name on every node.";
        return Err((ErrorCode::SECURITY_DISABLED, text.to_owned()));
    }
    request.require(operation, Resource::CLUSTER).map_err(errors::with_message)
}

/// Returns the error code and the message of a response.
pub(super) fn status<T>(result: &Result<T, Error>) -> (ErrorCode, Option<&str>) {
    result.as_ref().err().map_or((ErrorCode::NONE, None), |(code, text)| (*code, Some(text)))
}

/// Converts the code in the field `name`.
pub(super) fn coded<T>(name: &str, code: i8, parse: fn(i8) -> Option<T>) -> Result<T, Error> {
    parse(code).ok_or_else(|| (ErrorCode::INVALID_REQUEST, format!("Invalid {name} {code}")))
}

fn coded_or_any<T>(name: &str, code: i8, parse: fn(i8) -> Option<T>) -> Result<Option<T>, Error> {
    (code != ANY).then(|| coded(name, code, parse)).transpose()
}

pub(super) fn filter<'a>(wire: &DeleteAclsFilter<'a>) -> Result<AclFilter<'a>, Error> {
    let kind = wire.resource_type_filter;
    Ok(AclFilter {
        resource_type: coded_or_any("resource type", kind, ResourceType::from_code)?,
        pattern: match wire.pattern_type_filter {
            ANY => PatternFilter::Any,
            MATCH => PatternFilter::Match,
            code => PatternFilter::Is(coded("pattern type", code, PatternType::from_code)?),
        },
        resource_name: wire.resource_name_filter,
        principal: wire.principal_filter,
        host: wire.host_filter,
        operation: coded_or_any("operation", wire.operation, Operation::from_code)?,
        permission: coded_or_any("permission type", wire.permission_type, Permission::from_code)?,
    })
}
