//! The three ACL requests, in terms of [`Acl`].

use std::collections::BTreeSet;

use ringlane_acl::{Acl, AclFilter};
use ringlane_client::{AclBinding, Acls, Client, Connection, NodeId};
use ringlane_command::failure::Failure;
use ringlane_wire::ErrorCode;

/// Returns the broker to ask. A Ringlane broker names itself as the controller.
pub(super) fn broker(client: &Client) -> Result<NodeId, Failure> {
    client.controller().ok_or_else(|| Failure::Failed("the cluster has no live broker".into()))
}

pub(super) async fn connection(client: &Client) -> Result<Connection, Failure> {
    Ok(client.connection(broker(client)?).await?)
}

pub(crate) async fn create(client: &Client, acls: &[Acl]) -> Result<(), Failure> {
    let bindings: Vec<_> = acls.iter().map(AclBinding::from).collect();
    Ok(Acls::new(&connection(client).await?).create(&bindings).await?)
}

pub(super) async fn describe(
    client: &Client,
    filters: &[AclFilter<'_>],
) -> Result<Vec<Acl>, Failure> {
    let mut found = Vec::new();
    for filter in filters {
        found.extend(Acls::new(&connection(client).await?).describe(filter).await?);
    }
    decode(found)
}

/// Returns all ACLs, or `None` if the cluster has no authorizer.
pub(crate) async fn all(client: &Client) -> Result<Option<Vec<Acl>>, Failure> {
    match Acls::new(&connection(client).await?).describe(&AclFilter::default()).await {
        Err(error) if error.code() == Some(ErrorCode::SECURITY_DISABLED) => Ok(None),
        found => decode(found?).map(Some),
    }
}

/// Returns the ACLs that were deleted.
pub(crate) async fn delete(
    client: &Client,
    filters: &[AclFilter<'_>],
) -> Result<Vec<Acl>, Failure> {
    decode(Acls::new(&connection(client).await?).delete(filters).await?)
}

/// Returns each ACL once, in order.
fn decode(bindings: Vec<AclBinding>) -> Result<Vec<Acl>, Failure> {
    let acls: Option<BTreeSet<Acl>> = bindings.into_iter().map(AclBinding::decode).collect();
    let unknown =
        "the cluster has a kind of ACL that this release does not know; use a newer `ringlane`";
    Ok(acls.ok_or_else(|| unknown.to_owned())?.into_iter().collect())
}
