//! Lists the groups of every coordinator.

use std::collections::BTreeMap;

use ringlane_wire::messages::ListGroupsRequest;

use super::model::Summary;
use crate::client::Client;
use crate::error::Error;

/// Returns every group, ordered by id.
///
/// # Errors
/// When a broker does not respond: each coordinates some groups.
pub async fn list(client: &Client) -> Result<Vec<Summary>, Error> {
    let mut retry = client.call_retry();
    loop {
        // A broker that has just started loads its groups first.
        match list_once(client).await {
            Ok(groups) => return Ok(groups),
            Err(error) => retry.after(error).await?,
        }
    }
}

async fn list_once(client: &Client) -> Result<Vec<Summary>, Error> {
    client.refresh(&[]).await?;
    let request = ListGroupsRequest::default();
    let mut groups = BTreeMap::new();
    for broker in client.brokers() {
        let answer = client.connection(broker.id).await?.call(&request).await?;
        let response = answer.decode::<ListGroupsRequest<'_>>()?;
        answer.check(response.error_code, "", None)?;
        for group in &response.groups {
            let summary = Summary {
                id: group.group_id.to_owned(),
                kind: group.group_type.parse().unwrap_or_default(),
                state: group.group_state.to_owned(),
                protocol_type: group.protocol_type.to_owned(),
            };
            groups.insert(summary.id.clone(), summary);
        }
    }
    Ok(groups.into_values().collect())
}
