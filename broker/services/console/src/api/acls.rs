//! Lists, creates and deletes ACLs. The page names the protocol's codes.

use ringlane_acl::{AclFilter, matching};
use ringlane_client::{AclBinding, Acls};
use ringlane_wire::ErrorCode;

use crate::context::{Context, Reply};
use crate::error::ApiError;
use crate::json::Json;

/// Responds with `null` if the cluster has no authorizer.
pub(super) async fn list(context: Context) -> Reply {
    match Acls::new(&context.client.any_broker().await?).describe(&AclFilter::default()).await {
        Err(error) if error.code() == Some(ErrorCode::SECURITY_DISABLED) => Ok(Json::of(&())),
        acls => Ok(Json::of(&acls?)),
    }
}

pub(super) async fn create(context: Context) -> Reply {
    let acl: AclBinding = context.body()?;
    // The broker accepts host names, and reports an invalid ACL itself.
    if let Some(acl) = acl.clone().decode().filter(|acl| acl.validate().is_ok()) {
        matching::check_acl(&acl).map_err(|error| ApiError::invalid(error.remedy()))?;
    }
    Acls::new(&context.client.any_broker().await?).create(&[acl]).await?;
    Ok(Json::done())
}

pub(super) async fn delete(context: Context) -> Reply {
    let acl: AclBinding = context.body()?;
    let acl = acl
        .decode()
        .ok_or_else(|| ApiError::invalid("The request must specify exactly one ACL."))?;
    Acls::new(&context.client.any_broker().await?).delete(&[acl.filter()]).await?;
    Ok(Json::done())
}
