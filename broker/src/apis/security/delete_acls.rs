//! DeleteAcls (KIP-140, KIP-290): removes the ACLs that match any of the filters, atomically.

use ringlane_acl::{Acl, AclIndex, Operation};
use ringlane_controller::{RecordChange, RecordKind};
use ringlane_sorted::SortedSet;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::delete_acls::{
    DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsRequest,
    DeleteAclsResponse,
};

use super::acls::{self, CHANGES_MAX, Error};
use crate::apis::{Handled, Request, metadata_records};

/// What one filter selects.
type Matches = Result<Vec<Acl>, Error>;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: DeleteAclsRequest = request.decode()?;
    let deleted = delete(&request, &message.filters).await;
    let filter_results = match &deleted {
        Ok(all) => all.iter().map(result).collect(),
        Err(_) => {
            let ((error_code, error_message), matching_acls) = (acls::status(&deleted), Vec::new());
            let failed = DeleteAclsFilterResult { error_code, error_message, matching_acls };
            vec![failed; message.filters.len()]
        }
    };
    request.answer(&DeleteAclsResponse { filter_results, ..Default::default() })
}

async fn delete(
    request: &Request,
    filters: &[DeleteAclsFilter<'_>],
) -> Result<Vec<Matches>, Error> {
    acls::admit(request, Operation::Alter)?;
    // Another broker may just have created an ACL. An empty change makes this one catch up, so that
    // a revocation does not miss it.
    metadata_records::alter(request, Vec::new()).await?;
    let (index, mut room) = (request.shard.authorizer.acls(), CHANGES_MAX);
    let mut all = Vec::with_capacity(filters.len());
    for filter in filters {
        all.push(select(&index, filter, &mut room));
        // A filter without a name reads every ACL.
        request.shard.reactor.yield_now().await;
    }
    let selected: SortedSet<&Acl> = all.iter().flatten().flatten().collect();
    if selected.is_empty() {
        return Ok(all);
    }
    let changes = selected.iter().map(|acl| RecordChange::delete(RecordKind::ACLS, acl.to_key()));
    let stored = metadata_records::alter(request, changes.collect()).await;
    for acl in selected {
        request.audit(acl.resource(), acls::status(&stored).0, || acl.to_json());
    }
    stored.map(|()| all)
}

fn select(index: &AclIndex, filter: &DeleteAclsFilter<'_>, room: &mut usize) -> Matches {
    let found = index.matching(&acls::filter(filter)?);
    *room = room.checked_sub(found.len()).ok_or_else(|| {
        let text = format!("A request can delete at most {CHANGES_MAX} ACLs; narrow the filter.");
        (ErrorCode::INVALID_REQUEST, text)
    })?;
    Ok(found.into_iter().cloned().collect())
}

fn result(matches: &Matches) -> DeleteAclsFilterResult<'_> {
    let (error_code, error_message) = acls::status(matches);
    let matching_acls = matches.iter().flatten().map(|acl| DeleteAclsMatchingAcl {
        error_code: ErrorCode::NONE,
        error_message: None,
        resource_type: acl.resource_type.code(),
        resource_name: &acl.resource_name,
        pattern_type: acl.pattern.code(),
        principal: &acl.principal,
        host: &acl.host,
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
    });
    DeleteAclsFilterResult { error_code, error_message, matching_acls: matching_acls.collect() }
}
