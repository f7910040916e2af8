//! A mirror's ACLs in the broker's types, and their changes in the audit log.

use std::rc::Rc;
use std::time::Duration;

use ringlane_acl::{Acl, Operation, PatternType, Permission, ResourceType};
use ringlane_controller::{Extension, Outcome};
use ringlane_mirror::AclChange;
use ringlane_wire::ErrorCode;

use crate::cluster::{self, ControllerUnavailable};
use crate::shard::Shard;

/// How long a change waits for room in the audit log's queue. A revocation must not wait for ever.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
const QUEUE_POLL: Duration = Duration::from_millis(50);

/// Returns `None` for an ACL that is not valid here.
pub(super) fn from_codes(acl: &ringlane_mirror::Acl) -> Option<Acl> {
    let acl = Acl {
        resource_type: ResourceType::from_code(acl.resource_type)?,
        pattern: PatternType::from_code(acl.pattern)?,
        resource_name: acl.name.clone(),
        principal: acl.principal.clone(),
        host: acl.host.clone(),
        operation: Operation::from_code(acl.operation)?,
        permission: Permission::from_code(acl.permission)?,
    };
    acl.validate().is_ok().then_some(acl)
}

pub(super) fn to_codes(acl: Acl) -> ringlane_mirror::Acl {
    ringlane_mirror::Acl {
        resource_type: acl.resource_type.code(),
        pattern: acl.pattern.code(),
        name: acl.resource_name,
        principal: acl.principal,
        host: acl.host,
        operation: acl.operation.code(),
        permission: acl.permission.code(),
    }
}

/// Waits until the audit log has written most of the earlier changes, so that none is dropped.
pub(super) async fn wait_for_audit_log(shard: &Shard) {
    let deadline = shard.reactor.now() + QUEUE_TIMEOUT;
    while shard.audit.has_backlog() && shard.reactor.now() < deadline {
        shard.reactor.sleep(QUEUE_POLL).await;
    }
}

/// Submits the command that makes `changes`, and audits them unless it is refused.
pub(super) async fn submit(
    shard: Rc<Shard>,
    extension: Extension,
    mirror: String,
    changes: Vec<AclChange>,
) -> Result<Outcome, ControllerUnavailable> {
    let outcome = cluster::submit_extension(&shard, extension).await;
    let result = match &outcome {
        Ok(Outcome::Refused(_)) => return outcome,
        Ok(_) => ErrorCode::NONE,
        Err(_) => ErrorCode::REQUEST_TIMED_OUT,
    };
    for change in changes {
        let api = if change.is_created { "CreateAcls" } else { "DeleteAcls" };
        if let Some(acl) = from_codes(&change.acl) {
            shard.audit.mirrored_acl(&mirror, api, &acl, result);
        }
    }
    outcome
}
