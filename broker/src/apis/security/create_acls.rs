//! CreateAcls (KIP-140, KIP-290): adds the valid ACLs of a request atomically. Adding one that
//! exists succeeds.

use ringlane_acl::matching::{self, NeverMatches};
use ringlane_acl::{Acl, Operation, PatternType, Permission, ResourceType};
use ringlane_controller::{RecordChange, RecordKind, RecordValue};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::create_acls::{
    AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse,
};

use super::acls::{self, CHANGES_MAX, Error, coded};
use crate::apis::{Handled, Request, metadata_records};
use crate::security::enforcement;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: CreateAclsRequest = request.decode()?;
    let created = create(&request, &message.creations).await;
    let results = (0..message.creations.len()).map(|at| {
        let (error_code, error_message) = match &created {
            Ok(results) => acls::status(&results[at]),
            Err(_) => acls::status(&created),
        };
        AclCreationResult { error_code, error_message }
    });
    request.answer(&CreateAclsResponse { results: results.collect(), ..Default::default() })
}

async fn create(
    request: &Request,
    creations: &[AclCreation<'_>],
) -> Result<Vec<Result<(), Error>>, Error> {
    acls::admit(request, Operation::Alter)?;
    if creations.len() > CHANGES_MAX {
        let text = format!("A request can create at most {CHANGES_MAX} ACLs.");
        return Err((ErrorCode::POLICY_VIOLATION, text));
    }
    enforcement::check_new_acls(&request.shard.image.current())
        .map_err(|broker| (ErrorCode::POLICY_VIOLATION, broker.to_string()))?;
    let parsed: Vec<Result<Acl, Error>> = creations.iter().map(parse).collect();
    let changes: Vec<RecordChange> = parsed.iter().flatten().map(record).collect();
    let stored =
        if changes.is_empty() { Ok(()) } else { metadata_records::alter(request, changes).await };
    for acl in parsed.iter().flatten() {
        request.audit(acl.resource(), acls::status(&stored).0, || acl.to_json());
    }
    Ok(parsed.into_iter().map(|acl| acl.and_then(|_| stored.clone())).collect())
}

fn parse(wire: &AclCreation<'_>) -> Result<Acl, Error> {
    let acl = Acl {
        resource_type: coded("resource type", wire.resource_type, ResourceType::from_code)?,
        pattern: coded("pattern type", wire.resource_pattern_type, PatternType::from_code)?,
        resource_name: wire.resource_name.to_owned(),
        principal: wire.principal.to_owned(),
        host: wire.host.to_owned(),
        operation: coded("operation", wire.operation, Operation::from_code)?,
        permission: coded("permission type", wire.permission_type, Permission::from_code)?,
    };
    acl.validate().map_err(|error| (ErrorCode::INVALID_REQUEST, error.to_string()))?;
    match matching::check_acl(&acl) {
        // The tests of Kafka's own tool create ACLs for host names.
        Ok(()) | Err(NeverMatches::HostName) => Ok(acl),
        Err(error) => Err((ErrorCode::INVALID_REQUEST, error.to_string())),
    }
}

fn record(acl: &Acl) -> RecordChange {
    RecordChange::put(RecordKind::ACLS, acl.to_key(), RecordValue { version: 0, bytes: Vec::new() })
}
